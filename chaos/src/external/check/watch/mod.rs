//! Checks the `watch` workload.
//!
//! Acknowledgements, events and reads all report that some change has some revision. Together they give the known part
//! of the feed, against which each watch and each read is compared. No rule depends on anything that is not known:
//!
//! - A gap is a *known* change that a watch went past, so unused revisions are not gaps.
//! - An indeterminate write is required only once something has reported it, and may explain one change.
//! - A watch owes nothing beyond its last event or progress notification, so lag and interruptions violate nothing.
//!   For the same reason, a watch that falls silent for good goes unnoticed.

mod deliveries;
mod feed;
mod revisions;
mod snapshots;

use super::context::Context;
use crate::check::Findings;
use crate::result::{CheckResult, OpDamage};
use feed::Feed;

pub(super) fn check(context: &Context) -> Vec<CheckResult> {
    let feed = Feed::new(&context.history.asked);
    if let Some(&index) = feed.malformed.first() {
        let operation = context
            .workload
            .describe_op(context.workload.operation(index));
        let mut findings = Findings::new(context, "revisions");
        findings.undecided(format!(
            "not an operation of the watch workload: {operation}"
        ));
        return vec![findings.finish(0, String::new())];
    }
    let mut checks = Vec::from(revisions::check(context, &feed));
    checks.extend(deliveries::check(context, &feed));
    checks.push(snapshots::check(context, &feed));
    checks
}

/// An operation that shows a violation, with the relevant part of its response. A whole poll is too long to print.
struct Witness {
    operation: u32,
    text: String,
}

/// Adds a violation by the first witness.
fn violate(context: &Context, findings: &mut Findings, message: String, witnesses: &[Witness]) {
    let operations: Vec<u32> = witnesses.iter().map(|it| it.operation).collect();
    context.mark(&operations[..1], OpDamage::Other);
    let mut violation = context.violation(message, &operations);
    for row in &mut violation.operations {
        row.what.clone_from(&witnesses[row.nearness as usize].text);
    }
    findings.violate(|| violation);
}
