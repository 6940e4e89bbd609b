//! The arguments of `check`, for a saved run or an imported history.

use std::path::PathBuf;

use clap::builder::BoolishValueParser;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};
use paxosctl_engine::system::Claim;
use paxosctl_engine::workload::{JepsenWorkload, Model, Workload};
use paxosctl_judge::linearizability::{self, FailedCas, Lock, ModelKind, ModelOptions, NilRead};

use super::Report;
use super::report::ReportParser;
use super::transactions::TransactionArgs;

#[derive(Debug, Clone, Args)]
pub struct CheckArgs {
    /// The directory of a saved run; or, with --model, history files
    #[arg(value_name = "RUN_DIR|FILE", required = true)]
    pub paths: Vec<PathBuf>,
    /// Report format, and optionally the file to write it to; repeatable [default: table]
    #[arg(long = "report", value_name = "KIND[=PATH]", value_parser = ReportParser)]
    pub reports: Vec<Report>,
    /// Show the evidence of every check and all violations of a saved run
    #[arg(long)]
    pub verbose: bool,
    /// Check history files (EDN, JSON or Jepsen log lines) against this model
    #[arg(short, long, value_enum)]
    pub model: Option<HistoryModel>,
    #[command(flatten)]
    pub transactions: TransactionArgs,
    /// The consistency claim to check, as in a plan [default: linearizable; durable for set-full]
    #[arg(long, value_name = "WHAT", value_parser = claims(), requires = "model")]
    pub claims: Option<Claim>,
    #[command(flatten)]
    pub jepsen: JepsenArgs,
    /// Initial value, in EDN or JSON, such as 0 or '"x"' [default: nil]
    #[arg(
        long,
        value_name = "VALUE",
        requires = "model",
        allow_negative_numbers = true
    )]
    pub initial: Option<String>,
    /// Meaning of a read that returned nil
    #[arg(long, value_name = "WHAT", value_enum, default_value_t = NilReadArg::Absent, requires = "model")]
    pub nil_read: NilReadArg,
    /// Meaning of a cas that completed with :fail
    #[arg(long, value_name = "WHAT", value_enum, default_value_t = FailedCasArg::Nothing, requires = "model")]
    pub failed_cas: FailedCasArg,
    /// Whether values are [key value] tuples, as with jepsen.independent [default: detected]
    #[arg(
        long,
        value_name = "yes|no",
        requires = "model",
        value_parser = BoolishValueParser::new(),
        hide_possible_values = true
    )]
    pub keys_in_values: Option<bool>,
    /// Time limit of the search; beyond it the verdict is `unknown` (exit code 4)
    #[arg(long, value_name = "N", default_value_t = 60, requires = "model")]
    pub budget_seconds: u64,
    /// Memory limit of the search in MiB; beyond it the verdict is `unknown`
    #[arg(long, value_name = "MIB", default_value_t = 2048, requires = "model")]
    pub budget_memory: u64,
}

/// Model-specific options, named as in elle-cli.
#[derive(Debug, Clone, Args)]
pub struct JepsenArgs {
    /// long-fork: number of keys per read [default: any]
    #[arg(short, long, value_name = "N", requires = "model")]
    pub group_size: Option<usize>,
    /// bank: total of all balances [default: the total of the first read]
    #[arg(
        short = 'o',
        long,
        value_name = "N",
        requires = "model",
        allow_negative_numbers = true
    )]
    pub total_amount: Option<i64>,
    /// bank: allow negative balances
    #[arg(short = 'n', long, requires = "model")]
    pub allow_negative_balances: bool,
    /// Ignored; accepted for compatibility with elle-cli
    #[arg(long, requires = "model", hide = true)]
    pub max_transfer: Option<String>,
}

/// The models of `--model`. `commands::check_history::checker_for` selects the checker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum HistoryModel {
    /// read, write; initially nil
    Register,
    /// read, write, cas; initially nil
    #[value(alias = "knossos-cas-register")]
    CasRegister,
    /// get, put, append on strings; every key is initially ""
    Kv,
    /// append, read (the whole log, or its length); initially empty
    Log,
    /// add, read (all elements, in any order); initially empty
    #[value(alias = "jepsen-set")]
    Set,
    /// enqueue, dequeue; every element is dequeued once
    Queue,
    /// Like queue, in first-in, first-out order
    FifoQueue,
    /// Like set, but allows stale reads, and measures how long elements take to become visible
    #[value(alias = "jepsen-set-full")]
    SetFull,
    /// add (a number), read (the sum); initially 0
    #[value(alias = "jepsen-counter")]
    Counter,
    /// generate; no id is returned twice
    UniqueIds,
    /// transfer, read (all accounts); the total never changes
    #[value(alias = "jepsen-bank")]
    Bank,
    /// Single-key writes and multi-key reads; all reads agree on the order of writes
    #[value(alias = "jepsen-long-fork")]
    LongFork,
    /// add, read (last to first); no element is visible without its predecessors
    Sequential,
    /// write, read (all); no write is visible without those acknowledged before it began
    Comments,
    /// acquire, release; one holder at a time, and any process may release
    #[value(alias = "knossos-mutex")]
    Mutex,
    /// Like mutex, but only the holder may release
    OwnerMutex,
    /// Like owner-mutex, but the holder may acquire again, and must release as often
    ReentrantMutex,
    /// Like owner-mutex; every acquire returns a fencing token higher than all earlier ones
    FencedMutex,
    /// Like fenced-mutex, but the holder may acquire again, and gets the same token
    ReentrantFencedMutex,
    /// Elle's list-append: transactions of append and r (the whole list)
    #[value(alias = "elle-list-append")]
    ListAppend,
    /// Elle's rw-register: transactions of w and r; every value is written once
    #[value(alias = "elle-rw-register")]
    RwRegister,
    /// send, poll, txn, read: an exported run of the kafka workload
    Kafka,
    /// send, poll, read: an exported run of the watch workload
    Watch,
}

impl HistoryModel {
    /// Whether stdout gets a table for a single file. Other models print only the verdict, as elle-cli does.
    pub fn has_table(self) -> bool {
        use HistoryModel::{CasRegister, Counter, Kafka, Kv, Log, Queue, Register, Set, Watch};
        matches!(
            self,
            Register | CasRegister | Kv | Log | Set | Queue | Counter | Kafka | Watch
        )
    }
}

/// Parser for `--claims`. Isolation levels have their own option.
fn claims() -> impl TypedValueParser<Value = Claim> {
    let names = PossibleValuesParser::new(Claim::all().map(Claim::as_str));
    names.map(|name| {
        Claim::all()
            .find(|claim| claim.as_str() == name)
            .unwrap_or_default()
    })
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum FailedCasArg {
    /// It had no effect, like any failed operation
    Nothing,
    /// It found a different value, unless its error mentions a connection or a timeout
    Mismatch,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum NilReadArg {
    /// The key had no value
    Absent,
    /// The value is unknown and matches any state, as in Knossos
    Unknown,
}

impl CheckArgs {
    /// The workload whose checkers apply to this history; `None` if the linearizability search applies.
    ///
    /// # Errors
    /// The claim does not fit the model.
    pub fn workload(&self, model: HistoryModel) -> Result<Option<Workload>, String> {
        let is_durable = self.claims.is_some_and(Claim::allows_stale_reads);
        let jepsen = match model {
            HistoryModel::UniqueIds => Some(JepsenWorkload::UniqueIds),
            HistoryModel::FifoQueue => Some(JepsenWorkload::FifoQueue),
            HistoryModel::SetFull => Some(JepsenWorkload::SetFull),
            HistoryModel::Bank => Some(JepsenWorkload::Bank {
                total: self.jepsen.total_amount,
                allows_negative: self.jepsen.allow_negative_balances,
            }),
            // elle-cli uses 0 for "not given".
            HistoryModel::LongFork => Some(JepsenWorkload::LongFork {
                group: self.jepsen.group_size.filter(|size| *size > 0),
            }),
            HistoryModel::Sequential => Some(JepsenWorkload::Sequential),
            HistoryModel::Comments => Some(JepsenWorkload::Comments),
            _ => None,
        };
        if let Some(jepsen) = jepsen {
            return Ok(Some(Workload::Foreign(jepsen)));
        }
        Ok(Some(Workload::Planned(match model {
            HistoryModel::Set => Model::Set,
            HistoryModel::Queue => Model::Queue,
            HistoryModel::Counter => Model::Counter,
            HistoryModel::Mutex
            | HistoryModel::OwnerMutex
            | HistoryModel::ReentrantMutex
            | HistoryModel::FencedMutex
            | HistoryModel::ReentrantFencedMutex
                if self.claims == Some(Claim::Fenced) =>
            {
                Model::Mutex
            }
            HistoryModel::Kafka => Model::Stream,
            HistoryModel::Watch => Model::Watch,
            HistoryModel::Log if is_durable => Model::Log,
            HistoryModel::Register | HistoryModel::CasRegister if is_durable => Model::Register,
            HistoryModel::Kv if is_durable => {
                return Err("--model kv supports only --claims linearizable".into());
            }
            _ => return Ok(None),
        })))
    }

    /// # Errors
    /// The claim cannot be checked for this model.
    pub fn validate_claim(&self, model: HistoryModel) -> Result<(), String> {
        let (claim, models) = match self.claims {
            Some(claim @ Claim::Ordered(_)) => (claim, "register, cas-register, set and log"),
            Some(claim @ Claim::AtLeastOnce) => (claim, "set, log, queue and kafka"),
            Some(claim @ Claim::Fenced) => (claim, "mutex, fenced-mutex and the other locks"),
            _ => return Ok(()),
        };
        match self.workload(model) {
            Ok(Some(Workload::Planned(model))) if claim.applies_to(model) => Ok(()),
            _ => Err(format!(
                "--claims {} applies only to --model {models}",
                claim.as_str()
            )),
        }
    }

    /// The system's consistency claim. As in Jepsen, stale reads in `set-full` are violations only if requested.
    pub fn claim_for(&self, workload: &Workload) -> Claim {
        match (self.claims, workload) {
            (Some(claims), _) => claims,
            (None, Workload::Foreign(JepsenWorkload::SetFull)) => Claim::Durable,
            (None, _) => Claim::Linearizable,
        }
    }

    /// # Errors
    /// An option was given that only applies to the linearizability search on registers, kv and logs.
    pub fn reject_model_options(&self) -> Result<(), String> {
        let given = self.initial.is_some()
            || self.nil_read != NilReadArg::Absent
            || self.failed_cas != FailedCasArg::Nothing;
        match given {
            true => Err(
                "--initial, --nil-read and --failed-cas apply only to linearizability checks of registers, kv \
                 and logs"
                    .into(),
            ),
            false => Ok(()),
        }
    }

    /// The semantics of the history's operations, from the model and its options.
    ///
    /// # Errors
    /// `--initial` is not a valid state of the model.
    pub fn model_options(&self, model: HistoryModel) -> Result<ModelOptions, String> {
        let model = match model {
            HistoryModel::Register => ModelKind::Register,
            HistoryModel::CasRegister => ModelKind::CasRegister,
            HistoryModel::Kv => ModelKind::KeyValue,
            HistoryModel::Mutex => ModelKind::Mutex(Lock::Plain),
            HistoryModel::OwnerMutex => ModelKind::Mutex(Lock::Owned),
            HistoryModel::ReentrantMutex | HistoryModel::ReentrantFencedMutex => {
                ModelKind::Mutex(Lock::Reentrant)
            }
            HistoryModel::FencedMutex => ModelKind::Mutex(Lock::Fenced),
            _ => ModelKind::Log,
        };
        if matches!(model, ModelKind::Mutex(_)) {
            self.reject_model_options()?;
        }
        let mut options = ModelOptions {
            failed_cas: match self.failed_cas {
                FailedCasArg::Nothing => FailedCas::Nothing,
                FailedCasArg::Mismatch => FailedCas::Mismatch,
            },
            nil_read: match self.nil_read {
                NilReadArg::Absent => NilRead::Absent,
                NilReadArg::Unknown => NilRead::Unknown,
            },
            keys_in_values: self.keys_in_values,
            ..model.into()
        };
        if let Some(initial) = &self.initial {
            options.initial = linearizability::initial(model, initial)
                .map_err(|reason| format!("--initial {initial}: {reason}"))?;
        }
        Ok(options)
    }
}
