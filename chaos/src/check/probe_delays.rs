//! Keeps a verdict from resting on a schedule that a slow probe has changed.
//!
//! Nothing is injected or healed while a probe looks for a fault's target. A late heal prolongs an outage, and a late fault may meet
//! other traffic than planned. Safety must hold under any schedule, and recovery is measured from the actual heal.

use paxosctl_text::{sanitize, time};
use std::ops::Range;

use super::CheckBase;
use super::starvation::withdraw;
use crate::check_spec::Timing;
use crate::history::{Injection, micros};
use crate::record::ProbeDelay;
use crate::result::{CheckResult, FaultRow, Outcome};

fn describe(delay: &ProbeDelay) -> String {
    format!(
        "probes, the last for {}, delayed the schedule by {}",
        sanitize(&delay.fault),
        time(delay.delay_us)
    )
}

/// Describes the first change of the schedule that may have affected this period.
pub(super) fn disturbance(base: &CheckBase, (from_us, to_us): (u64, u64)) -> Option<String> {
    let faults = base.injections.iter().map(Injection::begun_us);
    let steps = Vec::from_iter(faults.chain(base.plan.traffic.iter().map(|it| micros(it.at))));
    let is_disturbance = |delay: &&ProbeDelay| {
        let restarts = late_restarts(base, delay);
        let until_us = restarts
            .iter()
            .map(|it| it.end)
            .fold(delay.until_us, u64::max);
        let meets_restart = |at_us| restarts.iter().any(|it| it.contains(at_us));
        from_us <= until_us
            && (delay.is_overtaken || delay.meets_other_steps || steps.iter().any(meets_restart))
    };
    let delays = base.circumstances.probe_delays.iter();
    delays
        .filter(|it| it.at_us < to_us)
        .find(is_disturbance)
        .map(describe)
}

/// For each restart that this delay may have moved, the time until its servers were ready, with the delay as a margin.
fn late_restarts(base: &CheckBase, delay: &ProbeDelay) -> Vec<Range<u64>> {
    let restarts = base.injections.iter().filter_map(|injection| {
        let is_moved = (injection.fault == delay.fault && injection.number == delay.firing)
            || (delay.meets_other_steps
                && (delay.at_us..=delay.until_us).contains(&injection.heal_started_us()?));
        let healed_us = injection.healed_us().filter(|_| is_moved)?;
        let ready_us = healed_us + base.restart_readiness(injection).ready_us?;
        Some(healed_us..ready_us.saturating_add(delay.delay_us))
    });
    restarts.collect()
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
        if let Some(delay_us) = own.map(|it| it.delay_us).max() {
            row.effect += &format!("; delayed by probes for {}", time(delay_us));
        }
    }
}
