//! Checks common to all systems: properties that need only the run record and the clients' response times, and the derivation of the verdict.

use std::marker::PhantomData;

use crate::history::RunRecord;
use crate::internal::{Convert, edit};
use crate::plan::Plan;
use crate::report::{CheckResult, RunResult};

#[doc(hidden)]
pub use crate::aliases::check::*;

/// System-independent facts about a run, computed before its checks.
pub struct CheckBase<'a>(pub(crate) PhantomData<&'a ()>);

/// Adds a check to an existing result and recomputes the verdict.
pub fn add(result: &mut RunResult, check: CheckResult, record: &RunRecord, plan: &Plan) {
    edit(result, |result| {
        result.add(check.into_engine(), record, &plan.to_engine())
    });
}

/// Prepends a check that reports that the history differs from the one that the run saved.
pub fn add_changed(result: &mut RunResult, record: &RunRecord, plan: &Plan) {
    edit(result, |result| {
        result.add_changed(record, &plan.to_engine())
    });
}
