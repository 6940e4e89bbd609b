//! Checks the `watch` workload.
//!
//! Acknowledgements, events and reads all report that some change has some revision. Together they give the known part
//! of the feed, against which each watch and each read is compared. No rule depends on anything that is not known:
//!
//! - A gap is a *known* change that a watch went past, so unused revisions are not gaps.
//! - An indeterminate write is required only once something has reported it, and may explain one change after its call.
//! - Until the final polls, a watch owes nothing beyond its last event or progress notification, so lag and interruptions
//!   violate nothing.

mod deliveries;
mod feed;
mod free_revisions;
mod hidden_deletes;
mod real_time;
mod revisions;
mod snapshots;
mod stalls;

use paxosctl_judge::workloads::OpKind;

use super::context::Context;
use crate::check::Findings;
use crate::saved::result::{CheckId, CheckResult, OpDamage, Outcome, ReasonCode};
use feed::{Change, Feed};
use free_revisions::FreeRevisions;

pub(super) fn check(context: &Context) -> Vec<CheckResult> {
    let feed = Feed::new(&context.history.asked);
    if let Some(&index) = feed.malformed.first() {
        let operation = context
            .workload
            .describe_op(context.workload.operation(index));
        let mut findings = Findings::new(context, CheckId::Revisions);
        findings.undecided(
            ReasonCode::MalformedResponse,
            format!("not an operation of the watch workload: {operation}"),
        );
        return vec![findings.finish(0, String::new())];
    }
    let mut checks = Vec::from(revisions::check(context, &feed));
    let is_violated = |check: &CheckResult| check.outcome == Outcome::Violated;
    let has_order = !checks.iter().any(is_violated);
    let mut free = FreeRevisions::new(&feed);
    let (lost, absences) = snapshots::check(context, &feed, &free);
    free.trust_watches(&feed);
    let undelivered = hidden_deletes::explain(context, &feed, &free, &absences, None).unexplained;
    let deliveries = deliveries::check(context, &feed, &undelivered);
    if deliveries.iter().any(is_violated) {
        free = FreeRevisions::new(&feed);
    }
    checks.extend(deliveries);
    checks.push(lost);
    if context.workload.is_linearizable() {
        checks.push(
            context
                .omitted(CheckId::Linearizable)
                .unwrap_or_else(|| match has_order {
                    true => real_time::check(context, &feed, &free, &absences),
                    false => Findings::new(context, CheckId::Linearizable)
                        .skipped("the revisions give no order"),
                }),
        );
    }
    checks.push(
        context
            .omitted(CheckId::WatchStall)
            .unwrap_or_else(|| stalls::check(context, &feed)),
    );
    checks
}

/// An operation that shows a violation, with the relevant part of its response. A whole poll is too long to print.
struct Witness {
    operation: u32,
    text: String,
}

impl Witness {
    fn of(context: &Context, index: u32) -> Witness {
        let (operation, values) = (
            context.workload.operation(index),
            &context.history.asked.values,
        );
        let (key, value) = (values.json(operation.key), values.json(operation.value));
        let change = |value| Change::new(key.as_str().unwrap_or_default(), value);
        let text = match operation.function {
            OpKind::Send if !operation.is_ok() => change(&value).to_string(),
            OpKind::Send if value[0].is_null() => {
                format!("{} → nothing deleted", change(&value[1]))
            }
            OpKind::Send => format!("{} → revision {}", change(&value[1]), value[0]),
            OpKind::Poll => "poll".to_owned(),
            _ => format!("read → revision {}", value["revision"]),
        };
        Witness {
            operation: index,
            text,
        }
    }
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
