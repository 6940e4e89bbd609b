//! Gives an exported run the same verdict as the run itself, even for models that have their own checker.
//!
//! Those checkers verify different properties from a run: their locks never expire, and isolation levels do not cover a
//! write that is missing from the final reads. So an export also goes through the run's checks, and if the two verdicts
//! differ, the report of those checks is shown instead.

use std::time::Instant;

use paxosctl_engine::system::Claim;
use paxosctl_engine::workload::{Model, Workload};
use paxosctl_judge::txn::Level;

use super::OutputStyle;
use super::input::Input;
use super::operations::OperationsRequest;
use crate::cli::{CheckArgs, HistoryModel};
use crate::commands::check_run;
use crate::exit::{Exit, Failure};

/// A run's checks, for a file that may be an export.
#[derive(Debug)]
pub struct RunChecks {
    model: Model,
    file: Input,
    request: OperationsRequest,
}

impl RunChecks {
    /// `None` if the options ask for something that no run is judged by.
    pub fn for_file(args: &CheckArgs, model: HistoryModel, file: &Input) -> Option<RunChecks> {
        let isolation = || {
            let levels = args.transactions.expected().levels;
            let level = levels
                .first()
                .copied()
                .or_else(|| Level::named("read-uncommitted"));
            level.map(Claim::Isolation)
        };
        let (model, claim) = match model {
            HistoryModel::Register | HistoryModel::CasRegister => {
                (Model::Register, Claim::Linearizable)
            }
            HistoryModel::Log => (Model::Log, Claim::Linearizable),
            HistoryModel::Mutex
            | HistoryModel::OwnerMutex
            | HistoryModel::ReentrantMutex
            | HistoryModel::FencedMutex
            | HistoryModel::ReentrantFencedMutex => (Model::Mutex, Claim::Linearizable),
            HistoryModel::ListAppend => (Model::ListAppend, isolation()?),
            HistoryModel::RwRegister => (Model::RwRegister, isolation()?),
            _ => return None,
        };
        if args.keys_in_values == Some(true) {
            return None;
        }
        let mut args = args.clone();
        (args.claims, args.keys_in_values) = (Some(claim), Some(false));
        let request = OperationsRequest::new(args, Workload::Planned(model), file).ok()?;
        Some(RunChecks {
            model,
            file: file.clone(),
            request,
        })
    }

    /// Shows the verdict of the run and returns it, if it replaces `outcome`: the verdict of the model's own checker,
    /// or `None` if that checker rejected the file.
    ///
    /// # Errors
    /// A report cannot be written.
    pub fn overrule(
        &self,
        outcome: Option<Exit>,
        begun: Instant,
        style: OutputStyle,
    ) -> Result<Option<Exit>, Failure> {
        let is_settled = match self.model {
            // The search is the same. But a run's registers have `cas`, which `--model register` rejects, and a run
            // with too many errors does not pass.
            Model::Register => outcome.is_some_and(|outcome| outcome != Exit::Success),
            Model::Mutex => false,
            _ => outcome == Some(Exit::Violated),
        };
        if is_settled || !self.file.may_be_export() {
            return Ok(None);
        }
        let checked = self.request.run_checks(begun).ok();
        let Some(checked) = checked.filter(|checked| checked.is_export) else {
            return Ok(None);
        };
        let run_exit = check_run::exit_status(&checked.result)?;
        // Transaction histories of Maelstrom nodes have no final reads, and their run does not require any.
        let needs_final_reads = self.model.has_transactions()
            && !checked.has_final_reads
            && run_exit == Exit::Inconclusive;
        let is_weaker = self.model.has_transactions() && Some(run_exit) < outcome;
        if Some(run_exit) == outcome || needs_final_reads || is_weaker {
            return Ok(None);
        }
        self.request.report(checked, style).map(Some)
    }
}
