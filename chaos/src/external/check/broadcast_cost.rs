//! Broadcast cost checks, as in Maelstrom's exercises: the latency until set elements are in every read (`expect:
//! stable_latency`), and the messages between servers per operation (`messages_per_op`).

use paxosctl_judge::workloads::{self, Amount};

use super::context::Context;
use crate::check::Findings;
use crate::check::ack_latency::{check_limits, latency, once_each};
use crate::check::spec::Timing;
use crate::plan::AckLatency;
use crate::saved::result::ReasonCode::{EndedEarly, NoTraffic};
use crate::saved::result::{CheckId, CheckResult, Stable};

pub(super) fn check(context: &Context) -> Vec<CheckResult> {
    let wanted = context.plan.expect.stable_latency;
    let measured = (wanted != AckLatency::default()).then(|| measure(context));
    let times_us = measured
        .flatten()
        .map_or(Vec::new(), |stable| stable.times_us);
    let mut checks = check_limits(
        context,
        Timing::StableLatency,
        wanted,
        "element",
        once_each(&times_us),
    );
    checks.extend(check_messages(context));
    checks
}

/// The stable latencies of a set's elements; `None` if there are none.
pub(super) fn stable(context: &Context) -> Option<Stable> {
    let stable = measure(context)?;
    Some(Stable {
        latency: latency(&stable.times_us)?,
        stale: stable.stale,
    })
}

fn measure(context: &Context) -> Option<workloads::Stable> {
    // The final reads do not show how soon an element became visible.
    let mut operations = context.history.asked.operations.iter();
    operations.find(|op| op.function.is_read_only() && !context.workload.is_final(op))?;
    Some(workloads::stable(&context.workload))
}

fn check_messages(context: &Context) -> Option<CheckResult> {
    let limit = context.plan.expect.messages_per_op?;
    let mut findings = Findings::new(context, CheckId::MessagesPerOp);
    let operations = context.history.asked.operations.iter();
    let operations = operations
        .filter(|op| !context.workload.is_final(op))
        .count();
    let counts = context.history.messages.as_ref();
    let Some(counts) = counts.filter(|_| operations > 0) else {
        let (code, reason) = match operations {
            0 => (NoTraffic, "no operation was invoked"),
            _ => (EndedEarly, "the run ended before messages were counted"),
        };
        findings.undecided(code, reason.to_owned());
        return Some(findings.finish(0, String::new()));
    };
    let per_op = counts.between_servers as f64 / operations as f64;
    let sign = if per_op > limit { ">" } else { "≤" };
    if per_op > limit {
        findings.violate_with(None, || {
            format!(
                "servers sent each other {per_op:.2} messages per operation; the limit is {limit}"
            )
        });
        let predicate =
            format!("went between servers: {per_op:.2} per operation, above the limit of {limit}");
        findings.set_amount(Amount::new(counts.between_servers, "message", &predicate));
    }
    Some(findings.finish(1, format!("{per_op:.2} {sign} {limit}")))
}
