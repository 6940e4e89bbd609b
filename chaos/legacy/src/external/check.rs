//! Checks the run of an external system from its history alone.

use std::marker::PhantomData;
use std::ops::Deref;

use paxosctl_engine as engine;
use self_cell::self_cell;

use crate::check::CheckBase;
use crate::external::OpHistory;
use crate::internal::{Convert, released};
use crate::plan::Plan;
use crate::report::{CountedResult, RunResult};
use crate::workload::Workload;

/// The history and the plan, with derived data, shared by the checks and the report.
pub struct Context<'a> {
    cell: ContextCell,
    base: CheckBase<'a>,
}

type EngineContext<'a> = engine::external::check::Context<'a>;

self_cell!(
    struct ContextCell {
        owner: (engine::external::OpHistory, engine::plan::Plan),
        #[covariant]
        dependent: EngineContext,
    }
);

impl<'a> Context<'a> {
    /// Computes the derived data.
    pub fn new(history: &'a OpHistory, plan: &'a Plan) -> Context<'a> {
        let owner = (history.to_engine(), plan.to_engine());
        Context {
            cell: ContextCell::new(owner, |(history, plan)| EngineContext::new(history, plan)),
            base: CheckBase(PhantomData),
        }
    }

    pub(crate) fn engine(&self) -> &EngineContext<'_> {
        self.cell.borrow_dependent()
    }
}

impl<'a> Deref for Context<'a> {
    type Target = CheckBase<'a>;

    fn deref(&self) -> &CheckBase<'a> {
        &self.base
    }
}

crate::checker::forward_checker!(Context);

/// Checks a run against its plan.
pub fn judge(history: &OpHistory, plan: &Plan) -> RunResult {
    released(engine::external::check::judge(
        &history.to_engine(),
        &plan.to_engine(),
    ))
}

/// Like `judge`, with a context that the caller can reuse.
pub fn judge_context(context: &Context) -> RunResult {
    released(engine::external::check::judge_context(context.engine()))
}

/// Checks an imported history, of which only the operations and their workload are known.
pub fn judge_operations(context: &Context, workload: &Workload) -> RunResult {
    released(engine::external::check::judge_operations(
        context.engine(),
        &workload.clone().into(),
    ))
}

/// As `judge_operations`, with the number of comparisons of each check. A history in which no check made any is
/// inconclusive.
pub fn judge_operations_counted(context: &Context, requested: &Workload) -> CountedResult {
    released(engine::external::check::judge_operations(
        context.engine(),
        &requested.clone().into(),
    ))
}
