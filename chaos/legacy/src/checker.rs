//! Dispatches to each system's state tracker (during a run) and history checker (after it).

use std::io;
use std::io::Write;
use std::ops::Deref;

use paxosctl_engine as engine;
use paxosctl_tables::ServerId;
use self_cell::self_cell;

use crate::chat::check::{ChatContext, DiskLog};
use crate::chat::history::ChatHistory;
use crate::external::OpHistory;
use crate::external::check::Context;
use crate::history::RunRecord;
use crate::history::export::Format;
use crate::internal::{Convert, released};
use crate::plan::Plan;
use crate::report::{CheckResult, CountedCheck, CountedResult, RunResult, Timeline};
use crate::run::StateTracker;

/// The history of a run, parsed for the checks of its system.
pub trait ParsedHistory: Deref<Target = RunRecord> + Send {
    /// Derives the data that checking and reporting share.
    fn context<'a>(&'a self, plan: &'a Plan) -> Box<dyn RunChecker + 'a>;

    /// Exports the history in another tool's format.
    fn export(&self, format: Format, out: &mut dyn Write) -> io::Result<()>;

    /// Checks the servers' on-disk logs against the history. `None` if the system's logs cannot be read.
    fn disks(&self, logs: &dyn Fn() -> Vec<(ServerId, DiskLog)>) -> Option<CheckResult> {
        self.counted_disks(logs).map(CountedCheck::into_check)
    }

    /// As `ParsedHistory::disks`, with the number of comparisons.
    fn counted_disks(&self, _logs: &dyn Fn() -> Vec<(ServerId, DiskLog)>) -> Option<CountedCheck> {
        None
    }
}

impl ParsedHistory for ChatHistory {
    fn context<'a>(&'a self, plan: &'a Plan) -> Box<dyn RunChecker + 'a> {
        Box::new(ChatContext::new(self, plan))
    }

    fn export(&self, format: Format, out: &mut dyn Write) -> io::Result<()> {
        engine::checker::ParsedHistory::export(self, format, out)
    }

    fn counted_disks(&self, logs: &dyn Fn() -> Vec<(ServerId, DiskLog)>) -> Option<CountedCheck> {
        released(engine::checker::ParsedHistory::disks(self, logs))
    }
}

impl ParsedHistory for OpHistory {
    fn context<'a>(&'a self, plan: &'a Plan) -> Box<dyn RunChecker + 'a> {
        Box::new(Context::new(self, plan))
    }

    fn export(&self, format: Format, mut out: &mut dyn Write) -> io::Result<()> {
        crate::external::export::write(self, format, &mut out)
    }
}

/// A history that the engine has read.
pub(crate) struct EngineHistory(pub Box<dyn engine::checker::ParsedHistory>);

impl Deref for EngineHistory {
    type Target = RunRecord;

    fn deref(&self) -> &RunRecord {
        &self.0
    }
}

impl ParsedHistory for EngineHistory {
    fn context<'a>(&'a self, plan: &'a Plan) -> Box<dyn RunChecker + 'a> {
        let owner = (self, plan.to_engine());
        Box::new(EngineChecker::new(owner, |(history, plan)| {
            history.0.context(plan)
        }))
    }

    fn export(&self, format: Format, out: &mut dyn Write) -> io::Result<()> {
        self.0.export(format, out)
    }

    fn counted_disks(&self, logs: &dyn Fn() -> Vec<(ServerId, DiskLog)>) -> Option<CountedCheck> {
        released(self.0.disks(logs))
    }
}

type BoxedChecker<'a> = Box<dyn engine::checker::RunChecker + 'a>;

self_cell!(
    struct EngineChecker<'a> {
        owner: (&'a EngineHistory, engine::plan::Plan),
        #[covariant]
        dependent: BoxedChecker,
    }
);

impl EngineChecker<'_> {
    fn engine(&self) -> &dyn engine::checker::RunChecker {
        &**self.borrow_dependent()
    }
}

/// A parsed history and its plan, with the data derived from them.
pub trait RunChecker {
    /// Runs all checks, and fills the rows of the report.
    fn judge(&self) -> RunResult;

    /// As `RunChecker::judge`, with the number of comparisons of each check.
    fn judge_counted(&self) -> CountedResult {
        self.judge().into()
    }

    /// Builds the timeline of the run. `result` is the result of its checks.
    fn timeline(&self, result: &RunResult) -> Timeline;
}

/// Implements [`RunChecker`] for a type whose `engine` method returns the engine's checker.
macro_rules! forward_checker {
    ($checker:ident) => {
        impl $crate::checker::RunChecker for $checker<'_> {
            fn judge(&self) -> $crate::report::RunResult {
                self.judge_counted().into_result()
            }

            fn judge_counted(&self) -> $crate::report::CountedResult {
                $crate::internal::released(paxosctl_engine::checker::RunChecker::judge(
                    self.engine(),
                ))
            }

            fn timeline(&self, result: &$crate::report::RunResult) -> $crate::report::Timeline {
                let result = $crate::internal::Convert::to_engine(result);
                paxosctl_engine::checker::RunChecker::timeline(self.engine(), &result)
            }
        }
    };
}
pub(crate) use forward_checker;

forward_checker!(EngineChecker);

/// Creates the state tracker with which the run loop follows the plan's system.
pub fn state_tracker(plan: &Plan) -> Box<dyn StateTracker> {
    let tracker = engine::checker::state_tracker(&plan.to_engine());
    Box::new(crate::run::EngineTracker(tracker))
}
