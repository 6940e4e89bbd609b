//! A run is inconclusive if the checks of its claim examined nothing (P6).
//!
//! Other checks may be skipped in a run that passes: a log that nobody reads twice has no `reordered` to test. The
//! checks that decide the claim itself may not, or the pass would say nothing about what the system promises.
//!
//! A read counts as a comparison only if the session guarantee constrains it:
//!
//! | claim | reads that count |
//! |---|---|
//! | `read-your-writes` | reads of a key that the session wrote earlier |
//! | `monotonic-reads` | reads of a written key that the session read earlier |
//! | `monotonic-writes` | reads that return a write which followed another write in its session |
//! | `writes-follow-reads` | reads that return a write which followed a read in its session |
//! | `sequential` | reads of a written key |
//!
//! For registers, `monotonic-writes` and `writes-follow-reads` also count the reader's later reads.

use paxosctl_judge::workloads::{OpKind, Operation, steps};

use super::context::Context;
use crate::check::{EvidenceGap, Relevance};
use crate::saved::result::ReasonCode::NothingCompared;
use crate::saved::result::{CheckResult, Outcome};
use crate::workload::ModelExt;

/// The gap in the first check of the claim, if all of them were skipped.
pub(super) fn gap<'a>(
    context: &Context,
    checks: impl Iterator<Item = &'a CheckResult>,
) -> Option<EvidenceGap> {
    let model = context.plan.workload;
    if model.spec().runs_commands {
        return super::commands::gap(checks);
    }
    let ids = context.claim.deciding_checks(model);
    let deciding = Vec::from_iter(checks.filter(|check| ids.contains(&check.id())));
    let first = deciding.first()?;
    let is_untested = (deciding.iter()).all(|check| check.outcome == Outcome::NotJudged);
    is_untested.then(|| EvidenceGap {
        check: first.id(),
        reason: NothingCompared,
        text: format!("the claim was not tested: {}", first.evidence),
        relevance: Relevance::IfChecksPass,
    })
}

/// Whether there are writes, and every read ended before the first of them was called.
pub(super) fn reads_precede_writes(context: &Context) -> bool {
    let history = &context.history.asked;
    let is_read = |operation: &Operation| match operation.function {
        OpKind::Txn => steps(&context.workload, operation).all(|(op_name, ..)| {
            matches!(
                history.values.json(op_name).as_str(),
                Some("r" | ":r" | "read" | ":read")
            )
        }),
        function => function == OpKind::Read,
    };
    let Some(write) = history
        .operations
        .iter()
        .find(|operation| !is_read(operation))
    else {
        return false;
    };
    let observes = |operation: &Operation| match operation.function {
        OpKind::Txn => context.plan.workload.has_transactions() || is_read(operation),
        function => function.returns_value() || function == OpKind::Cas,
    };
    let mut later = history.operations.iter().rev();
    !later.any(|one| one.is_ok() && one.returned_us >= write.called_us && observes(one))
}
