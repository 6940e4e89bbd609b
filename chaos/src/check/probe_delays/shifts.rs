//! Bounds how far slow probes have shifted each injection and its heal.
//!
//! The history has only the intervals of the probes. A step is shifted if it was due during one, or if it depends on a shifted
//! step: a heal on its injection, and a triggered fault on the faults that may have caused its event. The history lacks the
//! times of events, so the shift of a triggered fault is an upper bound.

use std::ops::Range;

use crate::check::CheckBase;
use crate::history::{Injection, micros};
use crate::plan::{Arming, Fault, TriggerEvent};
use crate::record::ProbeDelay;

/// The shift of one injection. Each range runs from the earliest time of a step without the probes to its actual time.
pub(super) struct Shift<'a> {
    pub injection: &'a Injection<'a>,
    pub fault: &'a Fault,
    pub start: Range<u64>,
    /// `None` if only the end of the run healed the fault.
    pub heal: Option<Range<u64>>,
}

impl Shift<'_> {
    /// The steps that were shifted.
    pub fn moved_steps(&self) -> impl Iterator<Item = &Range<u64>> {
        let steps = [&self.start].into_iter().chain(&self.heal);
        steps.filter(|it| !it.is_empty())
    }

    /// The largest shift of a step.
    pub fn max_us(&self) -> u64 {
        let lengths = self.moved_steps().map(|it| it.end - it.start);
        lengths.max().unwrap_or(0)
    }

    /// Whether the trigger waits for the end of this fault, so that the two keep their distance.
    pub fn follows(&self, fault: &Fault) -> bool {
        let event = self.fault.when.as_ref().map(|it| &it.event);
        matches!(event, Some(TriggerEvent::After(id)) if *id == fault.id)
    }
}

/// The shift of every injection, in order of their start. Empty if no probe was slow.
pub(super) fn shifts<'a>(base: &'a CheckBase) -> Vec<Shift<'a>> {
    let mut shifts = Vec::new();
    let probes = &base.circumstances.probe_delays;
    if probes.is_empty() {
        return shifts;
    }
    for injection in &base.injections {
        let Some(fault) = base.fault_of(injection) else {
            continue;
        };
        let begun_us = injection.begun_us();
        let earliest_us = match fault.when {
            None => {
                let due_us = micros(fault.injection_time(injection.number));
                wait_start(probes, due_us, begun_us)
            }
            Some(_) => earliest_triggered(base, injection, fault, &shifts),
        };
        let healed_us = (injection.heal_started_us()).filter(|_| injection.heals_itself());
        let heal = healed_us.map(|healed_us| match fault.lasts.map(micros) {
            Some(lasts_us) if earliest_us < begun_us => {
                earliest_us.saturating_add(lasts_us)..healed_us
            }
            Some(lasts_us) => {
                wait_start(probes, begun_us.saturating_add(lasts_us), healed_us)..healed_us
            }
            None => healed_us.saturating_sub(begun_us - earliest_us)..healed_us,
        });
        shifts.push(Shift {
            injection,
            fault,
            start: earliest_us..begun_us,
            heal,
        });
    }
    shifts
}

/// The time from which a step waited for these probes; `started_us` if it did not.
fn wait_start<'a>(
    probes: impl IntoIterator<Item = &'a ProbeDelay>,
    due_us: u64,
    started_us: u64,
) -> u64 {
    let probes = probes.into_iter().filter(|it| due_us < it.to_us);
    probes.fold(started_us, |start_us, it| {
        start_us.min(due_us.max(it.from_us))
    })
}

/// The earliest time at which a triggered fault would have been injected without the probes.
fn earliest_triggered(
    base: &CheckBase,
    injection: &Injection,
    fault: &Fault,
    earlier: &[Shift],
) -> u64 {
    let begun_us = injection.begun_us();
    let Some(trigger) = &fault.when else {
        return begun_us;
    };
    let offset_us = micros(fault.injection_time(injection.number));
    // The time before which the trigger could not fire because of an earlier injection, if it waits for that injection.
    let awaited_us = |shift: &Shift| {
        let is_awaited = (fault.rearms() && shift.fault.id == fault.id)
            || matches!(&trigger.event, TriggerEvent::After(id) if *id == shift.fault.id);
        let is_arming = shift.injection.number == 1
            && matches!(&trigger.from, Some(Arming::Fault(id)) if *id == shift.fault.id);
        match (is_awaited, is_arming) {
            (true, _) => Some(shift.heal.as_ref().unwrap_or(&shift.start).end),
            (_, true) => Some(shift.start.end),
            _ => None,
        }
    };
    let from_us = match trigger.from {
        Some(Arming::Time(time)) => micros(time),
        _ => 0,
    };
    let armed_us = earlier
        .iter()
        .filter_map(awaited_us)
        .fold(from_us, u64::max);

    let probes = &base.circumstances.probe_delays;
    let is_own = |probe: &ProbeDelay| probe.is_for(injection.fault, injection.number);
    let before_start = (probes.iter()).filter(|it| is_own(it) || just_precedes(base, it, begun_us));
    let due_us = wait_start(before_start, armed_us.saturating_add(offset_us), begun_us);
    let seen_us = due_us.saturating_sub(offset_us);
    let before_seen = probes.iter().filter(|it| just_precedes(base, it, seen_us));
    let fired_us = wait_start(before_seen, armed_us, seen_us);

    // Any fault may cause an event of a server.
    let is_server_event = !matches!(
        trigger.event,
        TriggerEvent::Acked(_) | TriggerEvent::After(_)
    );
    let causes = earlier.iter().filter(|shift| {
        awaited_us(shift).is_some() || (is_server_event && shift.start.end <= seen_us)
    });
    let inherited_us = causes.map(Shift::max_us).max().unwrap_or(0);
    let earliest_us = fired_us.saturating_sub(inherited_us).max(from_us);
    earliest_us.saturating_add(offset_us).min(due_us)
}

/// Whether a step at this time follows a probe and its injection so closely that it may have waited for them.
fn just_precedes(base: &CheckBase, probe: &ProbeDelay, at_us: u64) -> bool {
    let own = (base.injections.iter()).find(|it| probe.is_for(it.fault, it.number));
    let resumed_us = own.map_or(0, Injection::in_force_us).max(probe.to_us);
    let margin_us = probe.to_us.saturating_sub(probe.from_us);
    (probe.to_us..=resumed_us.saturating_add(margin_us)).contains(&at_us)
}
