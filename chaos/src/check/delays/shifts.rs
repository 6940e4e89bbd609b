//! Bounds how far delays have shifted each injection and its heal.
//!
//! The history has the long waits of steps, and the intervals of the probes. A step is shifted if it waited, if it was due during a
//! probe, or if it depends on a shifted step: a heal on its injection, a triggered fault on the faults that may have caused its event,
//! and a queued action on the actions ahead of it. The causes of events are unknown, so the shift of a triggered fault is an upper bound.

use std::ops::Range;

use crate::check::CheckBase;
use crate::history::{Injection, micros};
use crate::plan::{Arming, Fault, Trigger, TriggerEvent};
use crate::record::{Circumstances, PlanStep, ProbeDelay, StepDelay};

/// The shift of one injection. Each range runs from the earliest time of a step without the delays to its actual time.
pub(super) struct Shift<'a> {
    pub injection: &'a Injection<'a>,
    pub fault: &'a Fault,
    pub start: Range<u64>,
    /// The start of the heal, or the end of an operator action. `None` if only the end of the run healed the fault.
    pub heal: Option<Range<u64>>,
    /// The waits of its own steps.
    pub waits: Vec<&'a StepDelay>,
}

impl Shift<'_> {
    pub fn steps(&self) -> impl Iterator<Item = &Range<u64>> {
        [&self.start].into_iter().chain(&self.heal)
    }

    /// The steps whose time the plan gives. It does not time the end of an action or a restart.
    pub fn timed_steps(&self) -> impl Iterator<Item = &Range<u64>> {
        let has_timed_end =
            self.fault.lasts.is_some() || !self.fault.spec.effect().is_instantaneous();
        self.steps().take(1 + usize::from(has_timed_end))
    }

    /// The steps that were shifted.
    pub fn moved_steps(&self) -> impl Iterator<Item = &Range<u64>> {
        self.steps().filter(|it| !it.is_empty())
    }

    /// The time at which the injection was due. Unlike `start`, it also excludes the waits that are too short to be recorded.
    pub fn due_us(&self) -> u64 {
        match self.fault.when {
            None => micros(self.fault.injection_time(self.injection.number)),
            Some(_) => self.start.start,
        }
    }

    /// The shift of the injection's start.
    pub fn lateness_us(&self) -> u64 {
        self.start.end - self.start.start
    }

    pub fn longest_wait(&self) -> Option<&StepDelay> {
        self.waits.iter().copied().max_by_key(|it| it.delay_us)
    }

    pub fn has_awaited(&self, step: &PlanStep) -> bool {
        self.waits.iter().any(|it| it.blocked_by == *step)
    }

    /// The largest shift of a step.
    pub fn max_us(&self) -> u64 {
        let lengths = self.moved_steps().map(|it| it.end - it.start);
        lengths.max().unwrap_or(0)
    }

    /// Whether another injection may have waited for its turn behind this one, as operator actions do.
    fn may_have_queued(&self, other: &Injection) -> bool {
        let is_recent =
            |end: &Range<u64>| other.begun_us() < end.end.saturating_add(micros(ProbeDelay::MIN));
        self.injection.is_operator_action()
            && other.is_operator_action()
            && self.heal.as_ref().is_some_and(is_recent)
    }

    /// Whether the trigger waits for the end of this fault.
    pub fn follows(&self, fault: &Fault) -> bool {
        follows(self.fault, fault)
    }
}

fn follows(later: &Fault, earlier: &Fault) -> bool {
    let event = later.when.as_ref().map(|it| &it.event);
    matches!(event, Some(TriggerEvent::After(id)) if *id == earlier.id)
}

/// An interval in which the schedule waited for probes.
struct Blockage<'a> {
    period: Range<u64>,
    /// The time at which other steps could run again.
    resumed_us: u64,
    probe: &'a ProbeDelay,
}

impl<'a> Blockage<'a> {
    fn of_probe(base: &CheckBase, probe: &'a ProbeDelay) -> Self {
        let own = (base.injections.iter()).find(|it| probe.is_for(it.fault, it.number));
        Blockage {
            period: probe.from_us..probe.to_us,
            resumed_us: own.map_or(0, Injection::in_force_us).max(probe.to_us),
            probe,
        }
    }

    /// Whether a step at this time follows so closely that it may have waited.
    fn just_precedes(&self, at_us: u64) -> bool {
        let margin_us = self.period.end.saturating_sub(self.period.start);
        (self.period.end..=self.resumed_us.saturating_add(margin_us)).contains(&at_us)
    }
}

/// The shift of every injection, in order of their start. Empty if nothing was delayed.
pub(super) fn shifts<'a>(base: &'a CheckBase) -> Vec<Shift<'a>> {
    let Circumstances {
        probe_delays,
        step_delays,
        ..
    } = base.circumstances;
    if probe_delays.is_empty() && step_delays.is_empty() {
        return Vec::new();
    }
    let blockages = &Vec::from_iter(probe_delays.iter().map(|it| Blockage::of_probe(base, it)));
    let mut shifts = Vec::new();
    for injection in &base.injections {
        let Some(fault) = base.fault_of(injection) else {
            continue;
        };
        let begun_us = injection.begun_us();
        let earliest_us = match &fault.when {
            None => {
                let due_us = micros(fault.injection_time(injection.number));
                let inherited_us = inherited_lateness(begun_us.saturating_sub(due_us), &shifts);
                wait_start(blockages, due_us, begun_us).min(begun_us - inherited_us)
            }
            Some(trigger) => earliest_triggered(injection, fault, trigger, blockages, &shifts),
        };
        let own = Some((injection.fault, injection.number));
        let waits = Vec::from_iter(step_delays.iter().filter(|it| it.step.injection() == own));
        let wait = waits
            .iter()
            .find(|it| matches!(it.step, PlanStep::Injection { .. }));
        let start = wait.map_or(earliest_us..begun_us, |it| {
            // The history dates a queued action from the time at which it entered the queue.
            it.due_us.min(earliest_us)..begun_us.max(it.begun_us())
        });
        let mut heal = heal_shift(injection, fault, &start, blockages, &shifts);
        for wait in waits
            .iter()
            .filter(|it| matches!(it.step, PlanStep::Heal { .. }))
        {
            heal = heal.map(|it| {
                let end = it.end.max(wait.begun_us());
                it.start.min(end - wait.delay_us)..end
            });
        }
        shifts.push(Shift {
            injection,
            fault,
            start,
            heal,
            waits,
        });
    }
    shifts
}

/// The part of a planned fault's lateness that earlier shifts explain. The fault may have waited for its turn, or for the
/// election after a shifted fault.
fn inherited_lateness(late_us: u64, earlier: &[Shift]) -> u64 {
    if late_us < micros(ProbeDelay::MIN) {
        return 0;
    }
    late_us.min(earlier.iter().map(Shift::max_us).max().unwrap_or(0))
}

fn heal_shift(
    injection: &Injection,
    fault: &Fault,
    start: &Range<u64>,
    blockages: &[Blockage],
    earlier: &[Shift],
) -> Option<Range<u64>> {
    let started_us = injection.heal_started_us().or(injection.healed_us())?;
    let shift_us = start.end - start.start;
    let earliest_us = match fault.lasts.map(micros) {
        Some(lasts_us) if shift_us > 0 => start.start.saturating_add(lasts_us),
        Some(lasts_us) => wait_start(blockages, start.end.saturating_add(lasts_us), started_us),
        None => started_us.saturating_sub(shift_us),
    };
    if !injection.is_operator_action() {
        return injection.heals_itself().then_some(earliest_us..started_us);
    }
    let ended_us = injection.healed_us()?;
    let ahead = earlier.iter().filter(|it| it.may_have_queued(injection));
    let own_us = started_us.saturating_sub(earliest_us).max(shift_us);
    let late_us = ahead.map(Shift::max_us).fold(own_us, u64::max);
    Some(ended_us.saturating_sub(late_us)..ended_us)
}

/// The time from which a step waited for these blockages; `started_us` if it did not.
fn wait_start<'a>(
    blockages: impl IntoIterator<Item = &'a Blockage<'a>>,
    due_us: u64,
    started_us: u64,
) -> u64 {
    let starts = blockages
        .into_iter()
        .filter(|it| due_us < it.period.end)
        .map(|it| due_us.max(it.period.start));
    starts.fold(started_us, u64::min)
}

/// The earliest time at which a triggered fault would have been injected without the delays.
fn earliest_triggered(
    injection: &Injection,
    fault: &Fault,
    trigger: &Trigger,
    blockages: &[Blockage],
    earlier: &[Shift],
) -> u64 {
    let begun_us = injection.begun_us();
    let offset_us = micros(fault.injection_time(injection.number));
    // The time before which the trigger could not fire because of an earlier injection, if it waits for that injection.
    let awaited_us = |shift: &Shift| {
        let is_awaited =
            (fault.rearms() && shift.fault.id == fault.id) || follows(fault, shift.fault);
        let is_arming = shift.injection.number == 1
            && matches!(&trigger.from, Some(Arming::Fault(id)) if *id == shift.fault.id);
        match (is_awaited, is_arming) {
            (true, _) => Some(shift.heal.as_ref().unwrap_or(&shift.start).end),
            (_, true) => Some(shift.start.end),
            _ => None,
        }
    };
    let from_us = micros(trigger.earliest_arming());
    let armed_us = earlier
        .iter()
        .filter_map(awaited_us)
        .fold(from_us, u64::max);

    let is_own = |probe: &ProbeDelay| probe.is_for(injection.fault, injection.number);
    let before_start =
        (blockages.iter()).filter(|it| is_own(it.probe) || it.just_precedes(begun_us));
    let due_us = wait_start(before_start, armed_us.saturating_add(offset_us), begun_us);
    let seen_us = due_us.saturating_sub(offset_us);
    let before_seen = blockages.iter().filter(|it| it.just_precedes(seen_us));
    let fired_us = wait_start(before_seen, armed_us, seen_us);

    // Any fault may cause an event of a server.
    let is_server_event = !matches!(
        trigger.event,
        TriggerEvent::Acked(_) | TriggerEvent::After(_)
    );
    let causes = earlier.iter().filter(|shift| {
        awaited_us(shift).is_some()
            || shift.may_have_queued(injection)
            || (is_server_event && shift.start.end <= seen_us)
    });
    let inherited_us = causes.map(Shift::max_us).max().unwrap_or(0);
    let earliest_us = fired_us.saturating_sub(inherited_us).max(from_us);
    earliest_us.saturating_add(offset_us).min(due_us)
}
