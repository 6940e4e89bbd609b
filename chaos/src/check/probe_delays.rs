//! Keeps a verdict from resting on a schedule that a slow probe has changed.
//!
//! Nothing is injected or healed while a probe looks for a fault's target. A late heal prolongs an outage, and a late fault may meet
//! other traffic than planned. Safety must hold under any schedule, and recovery is measured from the actual heal.

use paxosctl_text::{sanitize, time};

use super::CheckBase;
use super::starvation::withdraw;
use crate::check_spec::Timing;
use crate::history::Injection;
use crate::record::ProbeDelay;
use crate::result::{CheckResult, FaultRow, Outcome};

fn describe(delay: &ProbeDelay) -> String {
    format!(
        "the probe for the target of {} delayed the schedule by {}",
        sanitize(&delay.fault),
        time(delay.delay_us)
    )
}

/// Describes the first change of the schedule that may have affected this period.
pub(super) fn disturbance(base: &CheckBase, (from_us, to_us): (u64, u64)) -> Option<String> {
    let mut delays = base.circumstances.probe_delays.iter();
    delays
        .find(|it| {
            it.at_us < to_us && from_us <= it.until_us && (it.is_overtaken || it.meets_other_steps)
        })
        .map(describe)
}

/// The problem of an injection that was delayed past the beginning or the end of some traffic.
pub(super) fn reordering(base: &CheckBase, injection: &Injection) -> Option<String> {
    let mut delays = base.circumstances.probe_delays.iter();
    let delay = delays.find(|it| {
        it.is_overtaken && it.fault == injection.fault && it.firing == injection.number
    })?;
    Some(format!(
        "it met other traffic than planned, because {}",
        describe(delay)
    ))
}

/// Withdraws the violations of limits on the whole run. Outages are excused one by one, where they are found.
pub(crate) fn withdraw_violations(base: &CheckBase, checks: &mut [CheckResult]) {
    let Some(cause) = disturbance(base, (0, u64::MAX)) else {
        return;
    };
    for check in checks {
        let spec = check.spec();
        let needs_schedule = matches!(
            spec.timing,
            Timing::Service | Timing::AckLatency | Timing::StableLatency
        );
        if needs_schedule
            && check.outcome == Outcome::Violated
            && !base.plan.expect.accepts(spec.name)
        {
            let problem = check
                .damage
                .as_ref()
                .map_or("a limit was missed", |it| &it.summary);
            withdraw(
                check,
                Outcome::Inconclusive,
                format!("{problem}, but {cause}"),
            );
        }
    }
}

/// Adds each delay to the row of its injection.
pub(crate) fn annotate(base: &CheckBase, rows: &mut [FaultRow]) {
    for row in rows {
        let delays = base.circumstances.probe_delays.iter();
        let own = delays.filter(|it| it.fault == row.fault && it.firing == row.firing);
        let delay_us = own.map(|it| it.delay_us).fold(0, u64::saturating_add);
        if delay_us > 0 {
            row.effect += &format!("; delayed by its probe for {}", time(delay_us));
        }
    }
}
