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
const TOLERANCE: Duration = Duration::from_millis(500);

impl Delays<'_> {
    /// The problem of an injection that ran at the wrong time, or made traffic do so.
    pub(in crate::check) fn displacement(&self, injection: &Injection) -> Option<String> {
        let shift = self.shift(injection.fault, injection.number)?;
        // Nobody chose the time of a random fault.
        for wait in shift
            .waits
            .iter()
            .filter(|_| shift.fault.drawn_by.is_none())
        {
            if self.misses_moment(shift, wait) {
                return Some(wait.to_string());
            }
            if let Some(other) = self.crossed_fault(wait, &moved(wait, wait.due_us)) {
                return Some(format!(
                    "{wait}, and a step of {} was due meanwhile",
                    sanitize(&other.id)
                ));
            }
        }
        if self.crosses_traffic(shift) {
            return Some(format!(
                "it may have met other traffic than planned: {}",
                self.describe(shift)
            ));
        }
        let own = Some((injection.fault, injection.number));
        let mut delays = self.base.circumstances.step_delays.iter();
        let traffic =
            delays.find(|it| it.blocked_by.injection() == own && self.displaces_traffic(it));
        traffic.map(StepDelay::to_string)
    }

    pub(super) fn misses_moment(&self, shift: &Shift, wait: &StepDelay) -> bool {
        let (fault, blocker) = (shift.fault, self.blocker(wait));
        if let PlanStep::Heal { .. } = wait.step {
            // A procedure that has fallen behind overlaps its own steps.
            let was_to_follow = |it: &Shift| wait.due_us < it.start.start + micros(StepDelay::MIN);
            let is_in_sequence = is_procedure_step(fault)
                && (!shift.start.is_empty() || blocker.is_some_and(was_to_follow));
            return !is_in_sequence
                && wait.delay_us >= micros(TOLERANCE.max(fault.lasts.unwrap_or_default() / 4));
        }
        // A plan that gives a fault the time of an operator action puts the two in sequence.
        let time = |it: &Shift| {
            (
                it.fault.when.clone(),
                it.fault.injection_time(it.injection.number),
            )
        };
        let is_in_sequence = is_procedure_step(fault)
            || blocker
                .is_some_and(|it| it.injection.is_operator_action() && time(it) == time(shift));
        follows_report(fault) || (!is_in_sequence && wait.delay_us >= micros(TOLERANCE))
    }

    /// A third, planned fault that was due to begin or to be healed in a period across which a wait has moved its step.
    fn crossed_fault(&self, wait: &StepDelay, period: &Range<u64>) -> Option<&Fault> {
        let involved = [wait.step.injection(), wait.blocked_by.injection()];
        let is_traffic = wait.step.injection().is_none();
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
            self.crossed_fault(wait, &period).is_some()
                || all.iter().any(|it| is_inside(&period, micros(it.at)))
        })
    }
}

/// The period across which a wait has moved this moment.
fn moved(wait: &StepDelay, from_us: u64) -> Range<u64> {
    from_us..from_us.saturating_add(wait.delay_us)
}

/// Whether the fault follows output or an assertion. Neither holds the server, which soon leaves the state that the plan aims at.
fn follows_report(fault: &Fault) -> bool {
    fault.when.as_ref().is_some_and(|it| {
        it.awaited_text().is_some() || matches!(it.activity(), Some(Activity::Reaches(_)))
    })
}

/// Whether the fault is something that an operator does once the previous step has ended, as in a rolling restart.
fn is_procedure_step(fault: &Fault) -> bool {
    use FaultEffect::{Members, Restart, Step, Stop, Upgrade};
    let event = fault.when.as_ref().map(|it| &it.event);
    matches!(
        fault.spec.effect(),
        Stop | Restart | Upgrade(_) | Step(_) | Members(_)
    ) && matches!(
        event,
        None | Some(TriggerEvent::After(_) | TriggerEvent::Acked(_))
    )
}
