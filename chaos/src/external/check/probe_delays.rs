//! Keeps a system from being blamed for a schedule that a slow probe has changed.
//!
//! Nothing is injected or healed while a probe looks for a fault's target. A late heal prolongs an outage, and a late fault may meet
//! other traffic than planned. Safety must hold under any schedule, and recovery is measured from the actual heal.

use paxosctl_text::{sanitize, time};

use super::Context;
use crate::check::starvation::withdraw;
use crate::check_spec::Timing;
use crate::result::{CheckResult, FaultRow, Outcome};

/// Withdraws the violations of expectations that hold only for the planned schedule.
pub(super) fn withdraw_violations(context: &Context, checks: &mut [CheckResult]) {
    let delays = context.circumstances.probe_delays.iter();
    let Some(longest) = delays.max_by_key(|it| it.delay_us) else {
        return;
    };
    for check in checks {
        let spec = check.spec();
        let needs_schedule = matches!(
            spec.timing,
            Timing::Service | Timing::Outage | Timing::AckLatency | Timing::StableLatency
        );
        if needs_schedule
            && check.outcome == Outcome::Violated
            && !context.plan.expect.accepts(spec.name)
        {
            let problem = check
                .damage
                .as_ref()
                .map_or("a limit was missed", |it| &it.summary);
            let reason = format!(
                "{problem}, but the probe for the target of {} delayed the schedule by {}",
                sanitize(&longest.fault),
                time(longest.delay_us)
            );
            withdraw(check, Outcome::Inconclusive, reason);
        }
    }
}

/// Adds each delay to the row of its injection.
pub(super) fn annotate(context: &Context, rows: &mut [FaultRow]) {
    for row in rows {
        let delays = context.circumstances.probe_delays.iter();
        let own = delays.filter(|it| it.fault == row.fault && it.firing == row.firing);
        if let Some(delay_us) = own.map(|it| it.delay_us).max() {
            row.effect += &format!("; its probe delayed the schedule by {}", time(delay_us));
        }
    }
}
