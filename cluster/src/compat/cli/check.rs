//! The arguments of `check`, which the working type parses and interprets.
//!
//! [`HistoryModel`] lacks two models. Each is represented as a similar model with a reserved initial state.

use std::path::PathBuf;

use clap::{ArgMatches, Args, Command, FromArgMatches, Id, ValueEnum};
use paxosctl_chaos::internal::{Convert, released};
use paxosctl_chaos::system::Claim;
use paxosctl_chaos::workload::Workload;
use paxosctl_judge::linearizability::ModelOptions;

use super::{Report, TransactionArgs};
use crate::program::cli::{self as working, FailedCasArg, JepsenArgs, NilReadArg};

/// The initial state that makes [`HistoryModel::ReentrantMutex`] stand for `reentrant-fenced-mutex`.
const NO_TOKEN_YET: &str = "{:token nil}";

/// The initial state that makes [`HistoryModel::Log`] stand for `kafka`.
const NO_PARTITIONS: &str = "{:partitions nil}";

/// The initial state that makes [`HistoryModel::Log`] stand for `watch`.
const NO_REVISION: &str = "{:revision nil}";

#[derive(Debug, Clone)]
pub struct CheckArgs {
    /// The directory of a saved run; or, with --model, history files
    pub paths: Vec<PathBuf>,
    /// Report format, and optionally the file to write it to; repeatable [default: table]
    pub reports: Vec<Report>,
    /// Show the evidence of every check and all violations of a saved run
    pub verbose: bool,
    /// Check history files (EDN, JSON or Jepsen log lines) against this model
    pub model: Option<HistoryModel>,
    pub transactions: TransactionArgs,
    /// The consistency claim to check, as in a plan [default: linearizable; durable for set-full]
    pub claims: Option<Claim>,
    pub foreign: JepsenArgs,
    /// Initial value, in EDN or JSON, such as 0 or '"x"' [default: nil]
    pub initial: Option<String>,
    /// Meaning of a read that returned nil
    pub nil_read: NilReadArg,
    /// Meaning of a cas that completed with :fail
    pub failed_cas: FailedCasArg,
    /// Whether values are [key value] tuples, as with jepsen.independent [default: detected]
    pub keys_in_values: Option<bool>,
    /// Time limit of the search; beyond it the verdict is `unknown` (exit code 4)
    pub budget_seconds: u64,
    /// Memory limit of the search in MiB; beyond it the verdict is `unknown`
    pub budget_memory: u64,
}

/// The models of `--model`.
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
    /// Elle's list-append: transactions of append and r (the whole list)
    #[value(alias = "elle-list-append")]
    ListAppend,
    /// Elle's rw-register: transactions of w and r; every value is written once
    #[value(alias = "elle-rw-register")]
    RwRegister,
}

/// Generates the conversions of the models that both enums have.
macro_rules! convert_models {
    ($($model:ident)*) => {
        impl HistoryModel {
            fn into_working(self) -> working::HistoryModel {
                match self {
                    $(Self::$model => working::HistoryModel::$model,)*
                }
            }

            /// The model, and the reserved initial state that it needs to stand for `model`.
            fn from_working(model: working::HistoryModel) -> (Self, Option<&'static str>) {
                match model {
                    $(working::HistoryModel::$model => (Self::$model, None),)*
                    working::HistoryModel::ReentrantFencedMutex => (Self::ReentrantMutex, Some(NO_TOKEN_YET)),
                    working::HistoryModel::Kafka => (Self::Log, Some(NO_PARTITIONS)),
                    working::HistoryModel::Watch => (Self::Log, Some(NO_REVISION)),
                }
            }
        }
    };
}

convert_models! {
    Register CasRegister Kv Log Set Queue FifoQueue SetFull Counter UniqueIds Bank LongFork Sequential
    Comments Mutex OwnerMutex ReentrantMutex FencedMutex ListAppend RwRegister
}

impl HistoryModel {
    /// Whether stdout gets a table for a single file. Other models print only the verdict, as elle-cli does.
    pub fn has_table(self) -> bool {
        self.into_working().has_table()
    }
}

impl CheckArgs {
    /// The workload whose checkers apply to this history; `None` if the linearizability search applies.
    ///
    /// # Errors
    /// The claim does not fit the model.
    pub fn workload(&self, model: HistoryModel) -> Result<Option<Workload>, String> {
        match self
            .clone()
            .into_working()
            .workload(self.working_model(model))?
        {
            Some(workload) if !workload.model().is_released() => Err(format!(
                "the {} workload has no Rust API",
                workload.model().as_str()
            )),
            workload => Ok(workload.map(|it| it.base())),
        }
    }

    /// # Errors
    /// The claim cannot be checked for this model.
    pub fn validate_claim(&self, model: HistoryModel) -> Result<(), String> {
        self.clone()
            .into_working()
            .validate_claim(self.working_model(model))
    }

    /// The system's consistency claim. As in Jepsen, stale reads in `set-full` are violations only if requested.
    pub fn claim_for(&self, workload: &Workload) -> Claim {
        released(
            self.clone()
                .into_working()
                .claim_for(&workload.clone().into()),
        )
    }

    /// # Errors
    /// An option was given that only applies to the linearizability search on registers, kv and logs.
    pub fn reject_model_options(&self) -> Result<(), String> {
        self.clone().into_working().reject_model_options()
    }

    /// The semantics of the history's operations, from the model and its options.
    ///
    /// # Errors
    /// `--initial` is not a valid state of the model.
    pub fn model_options(&self, model: HistoryModel) -> Result<ModelOptions, String> {
        let mut args = self.clone().into_working();
        if args.model == Some(working::HistoryModel::Kafka) {
            // The search does not apply to `kafka`, so it sees the reserved state as an ordinary value.
            args.initial.clone_from(&self.initial);
        }
        args.model_options(model.into_working())
    }

    #[doc(hidden)]
    pub fn refuse_claim(&self, model: HistoryModel) -> Result<(), String> {
        self.validate_claim(model)
    }

    #[doc(hidden)]
    pub fn meaning(&self, model: HistoryModel) -> Result<ModelOptions, String> {
        self.model_options(model)
    }

    #[doc(hidden)]
    pub fn claimed(&self, workload: &Workload) -> Claim {
        self.claim_for(workload)
    }

    #[doc(hidden)]
    pub fn refuse_meanings(&self) -> Result<(), String> {
        self.reject_model_options()
    }

    /// The model that `self.model` and a reserved initial state stand for.
    fn encoded_model(&self) -> Option<working::HistoryModel> {
        match (self.model?, self.initial.as_deref()?) {
            (HistoryModel::ReentrantMutex, NO_TOKEN_YET) => {
                Some(working::HistoryModel::ReentrantFencedMutex)
            }
            (HistoryModel::Log, NO_PARTITIONS) => Some(working::HistoryModel::Kafka),
            (HistoryModel::Log, NO_REVISION) => Some(working::HistoryModel::Watch),
            _ => None,
        }
    }

    fn working_model(&self, model: HistoryModel) -> working::HistoryModel {
        let encoded = self.encoded_model().filter(|_| self.model == Some(model));
        encoded.unwrap_or(model.into_working())
    }

    pub(super) fn into_working(self) -> working::CheckArgs {
        let encoded = self.encoded_model();
        let CheckArgs {
            paths,
            reports,
            verbose,
            model,
            transactions,
            claims,
            foreign,
            initial,
            nil_read,
            failed_cas,
            keys_in_values,
            budget_seconds,
            budget_memory,
        } = self;
        let model = encoded.or(model.map(HistoryModel::into_working));
        let initial = initial.filter(|_| encoded.is_none());
        working::CheckArgs {
            paths,
            reports,
            verbose,
            model,
            transactions,
            claims: claims.into_engine(),
            jepsen: foreign,
            initial,
            nil_read,
            failed_cas,
            keys_in_values,
            budget_seconds,
            budget_memory,
        }
    }

    fn from_working(args: working::CheckArgs) -> CheckArgs {
        let working::CheckArgs {
            paths,
            reports,
            verbose,
            model,
            transactions,
            claims,
            jepsen,
            initial,
            nil_read,
            failed_cas,
            keys_in_values,
            budget_seconds,
            budget_memory,
        } = args;
        let (model, reserved) = model.map(HistoryModel::from_working).unzip();
        let initial = initial.or(reserved.flatten().map(str::to_owned));
        CheckArgs {
            paths,
            reports,
            verbose,
            model,
            transactions,
            claims: released(claims),
            foreign: jepsen,
            initial,
            nil_read,
            failed_cas,
            keys_in_values,
            budget_seconds,
            budget_memory,
        }
    }
}

impl Args for CheckArgs {
    fn group_id() -> Option<Id> {
        working::CheckArgs::group_id()
    }

    fn augment_args(command: Command) -> Command {
        working::CheckArgs::augment_args(command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        working::CheckArgs::augment_args_for_update(command)
    }
}

impl FromArgMatches for CheckArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<CheckArgs, clap::Error> {
        working::CheckArgs::from_arg_matches(matches).map(CheckArgs::from_working)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        let mut args = self.clone().into_working();
        args.update_from_arg_matches(matches)?;
        *self = CheckArgs::from_working(args);
        Ok(())
    }
}
