//! Dispatches to each system's state tracker (during a run) and history checker (after it).

use std::io::{self, Read, Write};
use std::ops::Deref;

use paxosctl_faults::ServerId;

use crate::chat::{self, check::DiskLog};
use crate::check::Examination;
use crate::external;
use crate::plan::Plan;
use crate::report::Timeline;
use crate::run::StateTracker;
use crate::saved::history::export::Format;
use crate::saved::history::{HistoryError, RunRecord};
use crate::saved::result::{CheckResult, RunResult};
use crate::system::{Layout, System};

/// Creates the state tracker with which the run loop follows the plan's system.
pub fn state_tracker(plan: &Plan) -> Box<dyn StateTracker> {
    match plan.system {
        System::Chat => Box::new(chat::ChatRunState::new(plan)),
        System::Described(_) => Box::new(external::ExternalRunState::new(plan)),
    }
}

/// The history of a run, parsed for the checks of its system.
pub trait ParsedHistory: Deref<Target = RunRecord> + Send {
    /// Derives the data that checking and reporting share.
    fn context<'a>(&'a self, plan: &'a Plan) -> Box<dyn RunChecker + 'a>;

    /// Exports the history in another tool's format.
    fn export(&self, format: Format, out: &mut dyn Write) -> io::Result<()>;

    /// Checks the servers' on-disk logs against the history. `None` if the system's logs cannot be read.
    fn disks(&self, _logs: &dyn Fn() -> Vec<(ServerId, DiskLog)>) -> Option<CheckResult> {
        None
    }
}

/// A parsed history and its plan, with the data derived from them.
pub trait RunChecker {
    /// Runs all checks, and fills the rows of the report.
    fn examine(&self) -> Examination<'_>;

    /// Builds the timeline of the run. `result` is the result of its checks.
    fn timeline(&self, result: &RunResult) -> Timeline;
}

impl System {
    /// Reads the history of a run.
    ///
    /// # Errors
    /// The history is unreadable or corrupt.
    pub fn read(&self, history: impl Read + Send) -> Result<Box<dyn ParsedHistory>, HistoryError> {
        Ok(match self {
            System::Chat => Box::new(chat::history::read(history)?),
            System::Described(_) => {
                let history = external::read(history)?;
                let layout = self.layout(history.header.servers.len() as u16);
                Box::new(ExternalHistory { history, layout })
            }
        })
    }
}

impl ParsedHistory for chat::history::ChatHistory {
    fn context<'a>(&'a self, plan: &'a Plan) -> Box<dyn RunChecker + 'a> {
        Box::new(chat::check::ChatContext::new(self, plan))
    }

    fn export(&self, format: Format, mut out: &mut dyn Write) -> io::Result<()> {
        chat::history::export::write(self, format, &mut out)
    }

    fn disks(&self, logs: &dyn Fn() -> Vec<(ServerId, DiskLog)>) -> Option<CheckResult> {
        Some(chat::check::disks(self, &logs()))
    }
}

impl RunChecker for chat::check::ChatContext<'_> {
    fn examine(&self) -> Examination<'_> {
        chat::check::examine(self, &mut |_, _| {})
    }

    fn timeline(&self, result: &RunResult) -> Timeline {
        chat::timeline(self, result)
    }
}

impl ParsedHistory for external::OpHistory {
    fn context<'a>(&'a self, plan: &'a Plan) -> Box<dyn RunChecker + 'a> {
        Box::new(external::check::Context::new(self, plan))
    }

    fn export(&self, format: Format, mut out: &mut dyn Write) -> io::Result<()> {
        external::export::write(self, format, &mut out)
    }
}

/// The history of an external system with its layout, which an export needs to count the servers as the run did.
struct ExternalHistory {
    history: external::OpHistory,
    layout: Layout,
}

impl Deref for ExternalHistory {
    type Target = RunRecord;

    fn deref(&self) -> &RunRecord {
        &self.history
    }
}

impl ParsedHistory for ExternalHistory {
    fn context<'a>(&'a self, plan: &'a Plan) -> Box<dyn RunChecker + 'a> {
        self.history.context(plan)
    }

    fn export(&self, format: Format, mut out: &mut dyn Write) -> io::Result<()> {
        external::export::write_in(&self.history, &self.layout, format, &mut out)
    }
}

impl RunChecker for external::check::Context<'_> {
    fn examine(&self) -> Examination<'_> {
        external::check::examine(self)
    }

    fn timeline(&self, result: &RunResult) -> Timeline {
        external::timeline(self, result)
    }
}
