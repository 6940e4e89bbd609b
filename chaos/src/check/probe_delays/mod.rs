//! Keeps a verdict from resting on a schedule that a slow probe has changed.
//!
//! Nothing is injected or healed while a probe looks for a fault's target. A late heal prolongs an outage, and a late fault may meet
//! other traffic than planned. Safety must hold under any schedule, and recovery is measured from the actual heal.
//!
//! The history has only the intervals of the probes. The steps that waited for them follow from the plan and the actions.

use std::ops::Range;

use paxosctl_text::{sanitize, time};

use super::CheckBase;
use super::starvation::{missed_limit, withdraw};
use crate::check_spec::Timing;
use crate::history::{Injection, micros};
use crate::record::ProbeDelay;
use crate::result::{CheckResult, FaultRow, Outcome};

/// A probe delay in the context of its run.
struct Delay<'a> {
    base: &'a CheckBase<'a>,
    probe: &'a ProbeDelay,
    /// The injection whose target the last probe looked for. An interrupted run may lack it.
    own: Option<&'a Injection<'a>>,
}

fn delays<'a>(base: &'a CheckBase) -> impl Iterator<Item = Delay<'a>> {
    let probes = base.circumstances.probe_delays.iter();
    probes.map(move |probe| Delay {
        base,
        probe,
        own: (base.injections.iter()).find(|it| probe.is_for(it.fault, it.number)),
    })
}

/// The start of an injection's heal, unless only the end of the run healed it.
fn planned_heal_us(injection: &Injection) -> Option<u64> {
    (injection.heal_started_us()).filter(|_| injection.heals_itself())
}

impl<'a> Delay<'a> {
    fn describe(&self) -> String {
        format!(
            "probes, the last for {}, delayed the schedule by {}",
            sanitize(&self.probe.fault),
            time(self.probe.delay_us)
        )
    }

    fn is_own(&self, injection: &Injection) -> bool {
        self.probe.is_for(injection.fault, injection.number)
    }

    fn others(&self) -> impl Iterator<Item = &'a Injection<'a>> {
        self.base.injections.iter().filter(|it| !self.is_own(it))
    }

    /// The part of the delay that a step waited through.
    fn wait(&self, due_us: u64, started_us: u64) -> Option<Range<u64>> {
        let wait = due_us.max(self.probe.from_us)..started_us.min(self.probe.to_us);
        (!wait.is_empty()).then_some(wait)
    }

    /// The part of the delay that an injection waited through.
    fn injection_wait(&self, injection: &Injection) -> Option<Range<u64>> {
        let probe = self.probe;
        if self.is_own(injection) {
            return Some(probe.from_us..probe.to_us);
        }
        let fault = self.base.fault_of(injection)?;
        // For a triggered fault, this counts from the trigger.
        let offset_us = micros(fault.injection_time(injection.number));
        let begun_us = injection.begun_us();
        if fault.when.is_none() {
            return self.wait(offset_us, begun_us);
        }
        // The history lacks the time of a trigger. If the fault or its trigger follows the probe closely, either may have been
        // due throughout.
        let resumed_us = self.own.map_or(0, Injection::in_force_us).max(probe.to_us);
        let soon_after = probe.to_us..=resumed_us.saturating_add(probe.delay_us);
        let seen_us = begun_us.saturating_sub(offset_us);
        (soon_after.contains(&begun_us) || soon_after.contains(&seen_us))
            .then_some(probe.from_us..probe.to_us)
    }

    /// The parts of the delay that an injection and its heal waited through.
    fn waits(&self, injection: &Injection) -> impl Iterator<Item = Range<u64>> + use<> {
        let lasts = self.base.fault_of(injection).and_then(|it| it.lasts);
        let heal = lasts.zip(planned_heal_us(injection));
        let heal_wait = heal.and_then(|(lasts, healed_us)| {
            self.wait(
                injection.begun_us().saturating_add(micros(lasts)),
                healed_us,
            )
        });
        self.injection_wait(injection).into_iter().chain(heal_wait)
    }

    /// Whether traffic was planned to begin or end during this wait.
    fn crosses_traffic(&self, wait: Range<u64>) -> bool {
        let traffic = self.base.plan.traffic.iter();
        let mut changes = traffic.flat_map(|it| [it.at, it.ends()]).map(micros);
        changes.any(|at_us| wait.start < at_us && at_us < wait.end)
    }

    /// Whether the probe held up another step, or moved its own heal close to one. The recovery moves with the heal, so a
    /// step shortly after the late heal is affected too.
    fn meets_other_steps(&self) -> bool {
        let probe = self.probe;
        let healed_us = self.own.and_then(planned_heal_us).unwrap_or(probe.to_us);
        let from_us = healed_us.saturating_sub(probe.delay_us);
        let near_heal =
            from_us.max(probe.from_us.saturating_add(1))..healed_us.saturating_add(probe.delay_us);
        let mut steps = self
            .starts()
            .chain(self.others().filter_map(planned_heal_us));
        steps.any(|at_us| near_heal.contains(&at_us))
            || self.others().any(|it| self.waits(it).next().is_some())
    }

    /// The starts of the traffic items and of the other injections.
    fn starts(&self) -> impl Iterator<Item = u64> {
        let traffic = self.base.plan.traffic.iter().map(|it| micros(it.at));
        traffic.chain(self.others().map(Injection::begun_us))
    }

    /// The time by which the delayed faults have healed, with a margin for their recovery.
    fn healed_by_us(&self) -> u64 {
        let injections = self.base.injections.iter();
        let delayed = injections.filter(|it| self.injection_wait(it).is_some());
        let heals = delayed.filter_map(planned_heal_us);
        let healed_us = heals.fold(self.probe.to_us, u64::max);
        healed_us.saturating_add(self.probe.delay_us.saturating_mul(2))
    }

    /// The time until a restarted injection's servers were ready, with the delay as a margin.
    fn restart(&self, injection: &Injection) -> Option<Range<u64>> {
        let healed_us = injection.healed_us()?;
        let ready_us = healed_us + self.base.restart_readiness(injection).ready_us?;
        Some(healed_us..ready_us.saturating_add(self.probe.delay_us))
    }

    /// The end of the period in which the run may have differed from its plan. `None` if the delay only shifted its own
    /// fault, far from any other step.
    fn disturbs_until_us(&self) -> Option<u64> {
        let (meets_other_steps, healed_by_us) = (self.meets_other_steps(), self.healed_by_us());
        let period = self.probe.from_us..=healed_by_us;
        let may_have_moved = |injection: &&Injection| {
            let heals_meanwhile =
                (injection.heal_started_us()).is_some_and(|it| period.contains(&it));
            self.is_own(injection) || (meets_other_steps && heals_meanwhile)
        };
        let moved = self.base.injections.iter().filter(may_have_moved);
        let restarts = Vec::from_iter(moved.filter_map(|it| self.restart(it)));
        let meets_restart = |at_us| restarts.iter().any(|it| it.contains(&at_us));
        let disturbs = meets_other_steps
            || self.crosses_traffic(self.probe.from_us..self.probe.to_us)
            || self.starts().any(meets_restart);
        disturbs.then(|| {
            restarts
                .iter()
                .map(|it| it.end)
                .fold(healed_by_us, u64::max)
        })
    }
}

/// Describes the first change of the schedule that may have affected this period.
pub(super) fn disturbance(base: &CheckBase, (from_us, to_us): (u64, u64)) -> Option<String> {
    delays(base)
        .filter(|it| it.probe.from_us < to_us)
        .find(|it| {
            it.disturbs_until_us()
                .is_some_and(|until_us| from_us <= until_us)
        })
        .map(|it| it.describe())
}

/// The problem of an injection that was delayed, or whose heal was, past the beginning or the end of some traffic.
pub(super) fn reordering(base: &CheckBase, injection: &Injection) -> Option<String> {
    let delay = delays(base).find(|it| it.waits(injection).any(|wait| it.crosses_traffic(wait)))?;
    Some(format!(
        "it may have met other traffic than planned, because {}",
        delay.describe()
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
            let reason = format!("{}, but {cause}", missed_limit(check));
            withdraw(check, Outcome::Inconclusive, reason);
        }
    }
}

/// Adds to the row of each injection the longest time that it waited for probes.
pub(crate) fn annotate(base: &CheckBase, rows: &mut [FaultRow]) {
    let delays = Vec::from_iter(delays(base));
    for row in rows {
        let mut injections = base.injections.iter();
        let Some(injection) =
            injections.find(|it| it.fault == row.fault && it.number == row.firing)
        else {
            continue;
        };
        let waits = delays.iter().filter_map(|delay| {
            let wait = delay.injection_wait(injection)?;
            let waited_us = wait.end.saturating_sub(wait.start);
            Some((waited_us.min(delay.probe.delay_us), delay.is_own(injection)))
        });
        let is_triggered = base.fault_of(injection).is_some_and(|it| it.when.is_some());
        if let Some((waited_us, is_own)) = waits.max() {
            let bound = if is_triggered && !is_own {
                "up to "
            } else {
                ""
            };
            row.effect += &format!("; delayed by probes for {bound}{}", time(waited_us));
        }
    }
}
