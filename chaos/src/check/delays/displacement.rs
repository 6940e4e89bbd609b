//! Finds the injections that a delay has moved so far that the run no longer tests what the plan describes.

use std::ops::Range;
use std::time::Duration;

use paxosctl_text::sanitize;

use super::shifts::Shift;
use super::{Delays, is_inside};
use crate::fault::FaultEffect;
use crate::history::{Injection, micros};
use crate::plan::{Activity, Fault, TriggerEvent};
use crate::record::{PlanStep, StepDelay};

/// The wait from which a fault has missed its moment. A busy machine causes shorter ones.
pub(super) const TOLERANCE: Duration = Duration::from_millis(500);

/// The injection that waited and the one that it waited for; `None` stands for traffic.
type Parties<'a> = [Option<(&'a str, u32)>; 2];

impl Delays<'_> {
    /// The problem of an injection that ran at the wrong time, or made traffic do so.
    pub(in crate::check) fn displacement(&self, injection: &Injection) -> Option<String> {
        let shift = self
            .shift(injection.fault, injection.number)
            .filter(|it| !self.has_awaited_quorum(it))?;
        // Nobody chose the time of a random fault.
        for wait in shift
            .waits
            .iter()
            .filter(|_| shift.fault.drawn_by.is_none())
        {
            if self.misses_moment(shift, wait) || self.prolongs_fault(shift, wait) {
                return Some(wait.to_string());
            }
            if let Some(other) = self.crossed_fault(parties(wait), &moved(wait, wait.due_us)) {
                return Some(describe_crossing(wait, other));
            }
        }
        if let Some(problem) = self.mistimed_end(shift) {
            return Some(problem);
        }
        if let Some(other) = self.overtaker(shift) {
            let other = match other.id == shift.fault.id {
                true => "another firing".to_owned(),
                false => sanitize(&other.id),
            };
            return Some(format!(
                "{}, so a step of {other} overtook it or its heal",
                self.describe(shift)
            ));
        }
        if self.crosses_traffic(shift) {
            return Some(format!(
                "it may have met other traffic than planned: {}",
                self.describe(shift)
            ));
        }
        if self.is_displaced_by_probe(shift) {
            return Some(format!(
                "it may have missed its moment: {}",
                self.describe(shift)
            ));
        }
        let own = Some((injection.fault, injection.number));
        let mut delays = self.base.circumstances.step_delays.iter();
        let traffic =
            delays.find(|it| it.blocked_by.injection() == own && self.displaces_traffic(it));
        traffic.map(StepDelay::to_string)
    }

    /// Whether a membership change of the chat has spent the first half of its wait without a quorum, when it could not take effect.
    fn has_awaited_quorum(&self, shift: &Shift) -> bool {
        let mut outages = self.base.gaps.no_quorum.iter();
        matches!(shift.fault.spec.effect(), FaultEffect::Members(_))
            && shift.has_awaited(&PlanStep::MembershipChange)
            && outages.any(|(from_us, to_us)| {
                *from_us <= shift.start.start
                    && shift.start.start.midpoint(shift.start.end) < *to_us
            })
    }

    /// A plan that needs a probe for a target accepts its duration, unless the fault must follow an event or precede another fault.
    fn is_displaced_by_probe(&self, shift: &Shift) -> bool {
        let (fault, firing) = (shift.injection.fault, shift.injection.number);
        let mut probes = self.base.circumstances.probe_delays.iter();
        shift.fault.drawn_by.is_none()
            && probes.any(|it| {
                let crossed =
                    || self.crossed_fault([Some((fault, firing)); 2], &(it.from_us..it.to_us));
                it.is_for(fault, firing)
                    && it.to_us.saturating_sub(it.from_us) >= micros(StepDelay::MIN)
                    && (follows_report(shift.fault) || crossed().is_some())
            })
    }

    fn misses_moment(&self, shift: &Shift, wait: &StepDelay) -> bool {
        if let PlanStep::Heal { .. } = wait.step {
            return false;
        }
        if wait.blocked_by == PlanStep::TargetSelection {
            // The plan accepts this wait as it does a probe. But only a failpoint holds its server meanwhile.
            let activity = shift.fault.when.as_ref().and_then(|it| it.activity());
            return follows_report(shift.fault) || matches!(activity, Some(Activity::File(_)));
        }
        let is_in_sequence = is_procedure_step(shift.fault) || self.is_due_with_action(shift, wait);
        follows_report(shift.fault) || (!is_in_sequence && wait.delay_us >= micros(TOLERANCE))
    }

    /// Whether the plan gives an injection the time of the operator action that it waited for, and so puts the two in sequence.
    pub(super) fn is_due_with_action(&self, shift: &Shift, wait: &StepDelay) -> bool {
        let time = |it: &Shift| {
            (
                it.fault.when.clone(),
                it.fault.injection_time(it.injection.number),
            )
        };
        let is_companion =
            |it: &Shift| it.injection.is_operator_action() && time(it) == time(shift);
        let period = moved(wait, wait.due_us);
        let overlap_us = |it: &Shift| {
            it.injection
                .in_force_us()
                .min(period.end)
                .saturating_sub(it.start.end.max(period.start))
        };
        let own_us: u64 = self
            .shifts
            .iter()
            .filter(|it| is_companion(it))
            .map(overlap_us)
            .sum();
        // A wait for any other step is not part of the sequence.
        self.blocker(wait).is_some_and(is_companion)
            && wait.delay_us.saturating_sub(own_us) < micros(TOLERANCE)
    }

    /// A planned fault with a step that the plan puts after a step of this injection, but that came before it. Other steps go on while
    /// an injection is deferred, so even a procedure may then lose its order.
    fn overtaker(&self, shift: &Shift) -> Option<&Fault> {
        if shift.fault.drawn_by.is_some() || shift.lateness_us() < micros(StepDelay::MIN) {
            return None;
        }
        let is_deferred = shift.has_awaited(&PlanStep::TargetSelection)
            || shift.has_awaited(&PlanStep::MembershipChange);
        let overtakes =
            |step: &Range<u64>, own: &Range<u64>| own.start < step.start && step.end < own.end;
        let other = self.shifts.iter().find(|it| {
            !std::ptr::eq(*it, shift)
                && it.fault.drawn_by.is_none()
                && (is_deferred || !is_procedure_step(it.fault))
                && if self.base.plan.changes_members(shift.fault)
                    && self.base.plan.changes_members(it.fault)
                {
                    // They cannot overlap, so the plan gives only their order.
                    shift.due_us() < it.due_us() && it.start.end < shift.start.end
                } else {
                    it.timed_steps()
                        .any(|step| shift.timed_steps().any(|own| overtakes(step, own)))
                }
        });
        other.map(|it| it.fault)
    }

    /// A third, planned fault that was due to begin or to be healed in a period across which a wait has moved its step.
    pub(super) fn crossed_fault(&self, involved: Parties, period: &Range<u64>) -> Option<&Fault> {
        let is_traffic = involved[0].is_none();
        let crossed = self.shifts.iter().find(|it| {
            // A fault that waits for another has no time of its own, until it has begun.
            let is_dependent =
                it.fault.awaits_recovery() && it.start.end >= period.end && it.waits.is_empty();
            !involved.contains(&Some((it.injection.fault, it.injection.number)))
                && it.fault.drawn_by.is_none()
                && !is_dependent
                && (is_traffic || !is_procedure_step(it.fault))
                && it.steps().any(|step| is_inside(period, step.start))
        });
        crossed.map(|it| it.fault)
    }

    /// Whether the wait has moved the beginning or the end of some traffic past a fault or other traffic.
    pub(super) fn displaces_traffic(&self, wait: &StepDelay) -> bool {
        let all = &self.base.plan.traffic;
        let PlanStep::Traffic { index, .. } = wait.step else {
            return false;
        };
        let mut bounds = all.get(index).into_iter().flat_map(|it| [it.at, it.ends()]);
        bounds.any(|bound| {
            let period = moved(wait, micros(bound));
            self.crossed_fault(parties(wait), &period).is_some()
                || all.iter().any(|it| is_inside(&period, micros(it.at)))
        })
    }
}

pub(super) fn describe_crossing(wait: &StepDelay, fault: &Fault) -> String {
    format!(
        "{wait}, and a step of {} was due meanwhile",
        sanitize(&fault.id)
    )
}

pub(super) fn parties(wait: &StepDelay) -> Parties<'_> {
    [wait.step.injection(), wait.blocked_by.injection()]
}

/// The period across which a wait has moved this moment.
pub(super) fn moved(wait: &StepDelay, from_us: u64) -> Range<u64> {
    from_us..from_us.saturating_add(wait.delay_us)
}

/// Whether the fault follows output or an assertion. Neither holds the server, which soon leaves the state that the plan aims at.
fn follows_report(fault: &Fault) -> bool {
    fault.when.as_ref().is_some_and(|it| {
        it.awaited_text().is_some() || matches!(it.activity(), Some(Activity::Reaches(_)))
    })
}

/// Whether the fault is something that an operator does once the previous step has ended, as in a rolling restart.
pub(super) fn is_procedure_step(fault: &Fault) -> bool {
    let event = fault.when.as_ref().map(|it| &it.event);
    fault.spec.effect().is_maintenance()
        && matches!(
            event,
            None | Some(TriggerEvent::After(_) | TriggerEvent::Acked(_))
        )
}
