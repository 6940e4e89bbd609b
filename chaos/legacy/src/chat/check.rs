//! Checkers for the chat's safety and liveness properties, which use only the history.

use std::marker::PhantomData;
use std::ops::Deref;
use std::time::Duration;

use paxosctl_engine as engine;
use paxosctl_tables::ServerId;
use self_cell::self_cell;

use crate::chat::history::ChatHistory;
use crate::check::CheckBase;
use crate::internal::{Convert, released};
use crate::plan::Plan;
use crate::report::{CheckResult, RunResult};

pub use paxosctl_engine::chat::check::DiskLog;

#[doc(hidden)]
pub use crate::aliases::chat_check::*;

/// The history and the plan with data derived from them, shared by the checks and the report.
pub struct ChatContext<'a> {
    cell: ContextCell<'a>,
    base: CheckBase<'a>,
}

type EngineContext<'a> = engine::chat::check::ChatContext<'a>;

self_cell!(
    struct ContextCell<'a> {
        owner: (&'a ChatHistory, engine::plan::Plan),
        #[covariant]
        dependent: EngineContext,
    }
);

impl<'a> ChatContext<'a> {
    /// Computes the derived data.
    pub fn new(history: &'a ChatHistory, plan: &'a Plan) -> ChatContext<'a> {
        let owner = (history, plan.to_engine());
        ChatContext {
            cell: ContextCell::new(owner, |(history, plan)| EngineContext::new(history, plan)),
            base: CheckBase(PhantomData),
        }
    }

    pub(crate) fn engine(&self) -> &EngineContext<'_> {
        self.cell.borrow_dependent()
    }
}

impl<'a> Deref for ChatContext<'a> {
    type Target = CheckBase<'a>;

    fn deref(&self) -> &CheckBase<'a> {
        &self.base
    }
}

crate::checker::forward_checker!(ChatContext);

/// Compares the logs now on disk with those in the history. The chosen index on a disk may lag behind the log that its
/// server served, since it is written lazily. But every reported acceptance and promise must be durable, chosen slots
/// must hold the same values, and an unreadable log is a violation. If there are no logs, only the history was kept,
/// and the check is skipped.
pub fn disks(history: &ChatHistory, logs: &[(ServerId, DiskLog)]) -> CheckResult {
    released(engine::chat::check::disks(history, logs))
}

/// Checks a run's history against its plan.
pub fn check_run(history: &ChatHistory, plan: &Plan) -> RunResult {
    released(engine::chat::check::check_run(history, &plan.to_engine()))
}

/// Like `check_run`, and calls `took` with the name and duration of each part. The parts of a long run are checked in
/// parallel.
pub fn check_timed(context: &ChatContext, took: &mut dyn FnMut(&str, Duration)) -> RunResult {
    released(engine::chat::check::check_timed(context.engine(), took))
}
