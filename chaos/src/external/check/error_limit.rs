//! The check `error-rate`: the plan's limit on the error rate after the last heal.
//!
//! The first half of the remaining traffic is left to the recovery, or `recovered_within` if that is longer.

use paxosctl_judge::workloads::{Amount, Operation};
use paxosctl_text::{count, percent, timestamp};

use super::context::Context;
use super::error_rate::is_error;
use crate::check::Findings;
use crate::saved::history::{Phase, micros};
use crate::saved::result::{CheckId, CheckResult, ReasonCode};

/// The plan's operations that were invoked in one period.
struct Sample {
    from_us: u64,
    operations: u64,
    errors: u64,
}

impl Sample {
    fn of(context: &Context, from_us: u64) -> Sample {
        // No answer is due from a server that is removed, or has not joined.
        let is_due = |operation: &&Operation| {
            let server = context.history.asked.server(operation);
            server.is_none_or(|it| !context.connectivity.is_absent(it, operation.called_us))
        };
        let operations = || {
            context
                .own_ops()
                .filter(|it| it.called_us >= from_us)
                .filter(is_due)
        };
        Sample {
            from_us,
            operations: operations().count() as u64,
            errors: operations().filter(|it| is_error(it)).count() as u64,
        }
    }

    fn after_recovery(context: &Context) -> Sample {
        let heals_us = context.injections.iter().filter_map(|it| it.healed_us());
        let healed_us = heals_us.max().unwrap_or(0);
        let end_us = context.own_ops().next_back().map_or(0, |it| it.called_us);
        let recovery_us = context.plan.expect.recovered_within.map_or(0, micros);
        Sample::of(
            context,
            healed_us + recovery_us.max(end_us.saturating_sub(healed_us) / 2),
        )
    }

    fn rate(&self) -> f64 {
        self.errors as f64 / self.operations.max(1) as f64
    }

    fn describe(&self) -> String {
        format!(
            "{} of {} ({}) from {} on ended in errors, with no fault active",
            self.errors,
            count(self.operations, "operation"),
            percent(self.errors, self.operations),
            timestamp(self.from_us)
        )
    }
}

pub(super) fn check(context: &Context) -> Option<CheckResult> {
    let limit = context.plan.expect.error_rate?;
    let mut findings = Findings::new(context, CheckId::ErrorRate);
    let sample = Sample::after_recovery(context);
    if sample.operations == 0 {
        let text = format!(
            "nothing was invoked from {} on, after the last recovery",
            timestamp(sample.from_us)
        );
        findings.undecided(ReasonCode::NoTrafficAtFault, text);
    } else if sample.rate() > limit {
        let limit = format!("{}%", (limit * 1e6).round() / 1e4);
        findings.violate_with(Some(sample.from_us), || {
            format!("{}; the limit is {limit}", sample.describe())
        });
        findings.extent.observe(
            context
                .history
                .phase(Phase::Heal)
                .unwrap_or(context.history.end_us),
        );
        findings.set_amount(
            Amount::new(sample.errors, "operation", "ended in errors").of(sample.operations),
        );
    }
    Some(findings.finish(sample.operations, sample.describe()))
}
