//! The check `error-rate`: the plan's limit on the error rate after the last heal.

use paxosctl_judge::workloads::{Amount, Operation};
use paxosctl_text::{count, percent, timestamp};

use super::context::Context;
use super::error_rate::is_error;
use super::load_limits::{Sample, calls_recovery_end_us, recovery_end_us};
use crate::check::Findings;
use crate::saved::history::Phase;
use crate::saved::result::{CheckId, CheckResult, ReasonCode};

/// The operations or calls after the recovery, and the time from which they were taken.
pub(super) fn sample(context: &Context) -> (Sample, u64) {
    let end_us = context
        .own_ops()
        .next_back()
        .map_or(0, |last| last.called_us);
    let from_us = recovery_end_us(context, end_us);
    // No answer is due from a server that is removed, or has not joined.
    let is_due = |operation: &&Operation| {
        let server = context.history.asked.server(operation);
        operation.called_us >= from_us
            && server
                .is_none_or(|server| !context.connectivity.is_absent(server, operation.called_us))
    };
    let operations = context.own_ops().filter(is_due);
    let operations = Sample::of_operations(context, operations.map(|own| (own, is_error(own))));
    let calls_us =
        (context.load_calls.as_ref()).map_or(0, |load| calls_recovery_end_us(context, load));
    match Sample::of_calls(context, calls_us) {
        Some(calls) if calls.is_worse_than(&operations) => (calls, calls_us),
        _ => (operations, from_us),
    }
}

pub(super) fn check(context: &Context) -> Option<CheckResult> {
    let limit = context.plan.expect.error_rate?;
    let mut findings = Findings::new(context, CheckId::ErrorRate);
    let (sample, from_us) = sample(context);
    let evidence = format!(
        "{} of {} ({}) from {} on ended in errors, with no fault active",
        sample.errors,
        count(sample.total, sample.unit),
        percent(sample.errors, sample.total),
        timestamp(from_us)
    );
    if sample.total == 0 {
        let text = format!(
            "nothing was invoked from {} on, after the last recovery",
            timestamp(from_us)
        );
        findings.undecided(ReasonCode::NoTrafficAtFault, text);
    } else if sample.rate() > limit {
        let limit = format!("{}%", (limit * 1e6).round() / 1e4);
        let first = sample.first_error.as_deref().unwrap_or_default();
        findings.violate_with(Some(from_us), || {
            format!("{evidence}; the limit is {limit}; the first is {first}")
        });
        let history = context.history;
        findings
            .extent
            .observe(history.phase(Phase::Heal).unwrap_or(history.end_us));
        findings.set_amount(
            Amount::new(sample.errors, sample.unit, "ended in errors").of(sample.total),
        );
    }
    Some(findings.finish(sample.total, evidence))
}
