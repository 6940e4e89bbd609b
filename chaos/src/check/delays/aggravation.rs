//! Finds the delays that have made faults harsher than planned, so that a correct system may not survive them.
//!
//! A system may tolerate only a short outage, or the loss of one server at a time. One step of a procedure may have to take effect
//! before the next.

use paxosctl_tables::link::LinkFault;
use paxosctl_text::sanitize;

use super::displacement::TOLERANCE;
use super::shifts::Shift;
use super::{Delays, FAILOVER_US};
use crate::check::presuppositions::unsafe_action;
use crate::check_spec::Timing;
use crate::fault::FaultEffect;
use crate::history::micros;
use crate::record::{PlanStep, StepDelay};
use crate::result::CheckResult;
use crate::under_test::ExitStatus;

impl Delays<'_> {
    /// Describes the first such delay that may explain a violation.
    pub(super) fn aggravation(&self, check: &CheckResult) -> Option<String> {
        if check.property == "nodes-alive" {
            return self.excuse_exits();
        }
        let observed_us = check.observed_us();
        // An outage cannot destroy a write that was acknowledged long after it.
        let last_write_us = check
            .damage
            .as_ref()
            .filter(|it| it.acknowledged)
            .and_then(|it| it.to_us)
            .unwrap_or(0);
        if let Some(cause) = self.changed_duration(observed_us, last_write_us) {
            return Some(cause);
        }
        let mut deaths = self.base.record.deaths.iter();
        if check.spec().timing == Timing::Readiness
            && deaths.any(|it| self.prolonged_hold(it.at_us).is_some())
            && let Some(cause) = self.excuse_exits()
        {
            return Some(cause);
        }
        let shifts = || self.shifts.iter().filter(|it| it.injection.was_attempted());
        shifts().filter(|it| it.max_us() > 0).find_map(|shift| {
            let other = shifts().find(|other| {
                [shift, *other]
                    .iter()
                    .any(|it| self.has_effect_at(it, last_write_us))
                    && self.collides(shift, other, observed_us)
            })?;
            let other = sanitize(other.injection.fault);
            Some(format!(
                "{}, which left less time before {other}",
                self.describe(shift)
            ))
        })
    }

    /// A server may exit by design after a long outage, as when its lease has expired. A crash is a bug under any schedule.
    fn excuse_exits(&self) -> Option<String> {
        let causes = self.base.record.deaths.iter().map(|death| {
            let status = ExitStatus::parse(&death.status);
            let is_deliberate =
                matches!(status, ExitStatus::Code(_)) && status.crash(&death.last_lines).is_none();
            self.changed_duration(death.at_us, death.at_us)
                .or_else(|| self.prolonged_hold(death.at_us))
                .filter(|_| is_deliberate)
        });
        let cause = causes.collect::<Option<Vec<_>>>()?.into_iter().next()?;
        self.base
            .circumstances
            .shutdown_crashes
            .is_empty()
            .then_some(cause)
    }

    /// Describes a recent wait during which a trigger held its server, like an unplanned disk stall.
    fn prolonged_hold(&self, at_us: u64) -> Option<String> {
        let shifts = self.shifts.iter().filter(|it| it.fault.holds_server());
        let wait = shifts.flat_map(|it| &it.waits).find(|it| {
            matches!(it.step, PlanStep::Injection { .. })
                && it.blocked_by.injection().is_some()
                && it.delay_us >= micros(TOLERANCE)
                && (it.due_us..it.begun_us().saturating_add(FAILOVER_US)).contains(&at_us)
        });
        wait.map(|it| format!("{it}, and its trigger held a server meanwhile"))
    }

    /// Describes the delay of a step that was due by `due_us`, and has made a planned fault much longer or shorter. The fault's effect must last until `until_us`.
    fn changed_duration(&self, due_us: u64, until_us: u64) -> Option<String> {
        let mut shifts = self.shifts.iter().filter(|it| {
            it.fault.drawn_by.is_none() && !is_mild(it) && self.has_effect_at(it, until_us)
        });
        shifts.find_map(|shift| {
            let wait = shift
                .waits
                .iter()
                .find(|it| it.due_us <= due_us && self.prolongs_fault(shift, it));
            let mistimed = || {
                self.mistimed_end(shift)
                    .filter(|_| shift.start.start <= due_us)
            };
            wait.map(|it| it.to_string()).or_else(mistimed)
        })
    }

    /// Whether the system may not have recovered from a fault by this time. An unsafe action can change it for good.
    fn has_effect_at(&self, shift: &Shift, at_us: u64) -> bool {
        unsafe_action(self.base.plan, shift.fault).is_some()
            || shift
                .injection
                .healed_us()
                .is_none_or(|it| at_us < it.saturating_add(FAILOVER_US))
    }

    /// Whether a delay has taken too much of the time between one fault and a later step of another.
    fn collides(&self, shift: &Shift, other: &Shift, observed_us: u64) -> bool {
        if std::ptr::eq(shift, other) {
            return false;
        }
        let is_hazardous = self.is_hazardous(shift) || self.is_hazardous(other);
        // Only the system's own shutdowns slow a rolling restart down.
        let is_rolling = is_graceful(shift)
            && is_graceful(other)
            && shift
                .waits
                .iter()
                .all(|it| self.blocker(it).is_some_and(is_graceful));
        let are_outages = ends_processes(shift) && ends_processes(other) && !is_rolling;
        // A plan does not time the end of an action or a restart.
        let planned_steps = if other.fault.lasts.is_some() { 2 } else { 1 };
        // A fault that this one waited for was planned to begin first.
        let mut blockers = shift.waits.iter().filter_map(|it| self.blocker(it));
        let was_ahead =
            other.start.end <= shift.start.end && blockers.any(|it| std::ptr::eq(it, other));
        let later_steps = || {
            other
                .steps()
                .take(planned_steps)
                .skip(usize::from(was_ahead))
                .filter(|it| it.end <= observed_us)
        };
        shift.moved_steps().any(|step| {
            later_steps().any(|later| {
                let planned_us = later.start.saturating_sub(step.start);
                let actual_us = later.end.saturating_sub(step.end);
                let lost_us = planned_us.saturating_sub(actual_us);
                let is_closer = lost_us >= micros(StepDelay::MIN) && actual_us < FAILOVER_US;
                let is_overtaken = planned_us > 0 && later.end < step.end;
                let is_too_close = (is_hazardous && lost_us >= planned_us / 4)
                    || (are_outages && *later == other.start && lost_us >= planned_us / 2);
                (is_closer || is_overtaken) && is_too_close
            })
        })
    }

    /// Whether a correct system may lose data if the fault comes at the wrong time.
    fn is_hazardous(&self, shift: &Shift) -> bool {
        let is_destructive =
            matches!(shift.fault.spec.effect(), FaultEffect::Damage(it) if it.is_permanent());
        // Random faults destroy the data of at most a minority.
        shift.fault.drawn_by.is_none()
            && (is_destructive || unsafe_action(self.base.plan, shift.fault).is_some())
    }
}

/// Whether the fault takes a server's volatile state. Among random faults, which keep no distance anyway, only a loss of data counts.
fn ends_processes(shift: &Shift) -> bool {
    match shift.fault.spec.effect() {
        FaultEffect::Damage(_) => true,
        _ if shift.fault.drawn_by.is_some() => false,
        FaultEffect::Machine(fault) => fault.is_fatal(),
        effect => effect.terminates_processes(),
    }
}

pub(super) fn is_graceful(shift: &Shift) -> bool {
    matches!(
        shift.fault.spec.effect(),
        FaultEffect::Stop | FaultEffect::Restart | FaultEffect::Upgrade(_)
    )
}

/// Whether all messages still arrive within any usual timeout, so that the fault causes no outage however long it lasts.
pub(super) fn is_mild(shift: &Shift) -> bool {
    const MAX_LATENCY_US: u64 = 20_000;
    match shift.fault.spec.effect() {
        FaultEffect::Links(LinkFault::Delay {
            by_us, jitter_us, ..
        }) => by_us + jitter_us <= MAX_LATENCY_US,
        FaultEffect::Links(LinkFault::Reorder { within_us }) => within_us <= MAX_LATENCY_US,
        FaultEffect::Links(LinkFault::Duplicate { .. }) => true,
        _ => false,
    }
}
