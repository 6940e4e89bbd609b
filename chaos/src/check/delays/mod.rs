//! Keeps a verdict from resting on a schedule that delays have changed.
//!
//! Nothing is injected or healed during a probe for a fault's target, an operator action in the foreground, or a wait for a shutdown.
//! A late heal prolongs an outage, and a late fault may meet another state or other traffic than planned. Recovery is measured from
//! the actual heal, so only another fault can disturb it.

mod aggravation;
mod displacement;
mod durations;
mod operations;
mod shifts;

use std::ops::Range;

use paxosctl_text::{sanitize, time};

use super::CheckBase;
use super::starvation::withdraw_because;
use crate::check_spec::Timing;
use crate::history::micros;
use crate::plan::{Traffic, TrafficAction};
use crate::record::{PlanStep, ProbeDelay, StepDelay};
use crate::result::{CheckResult, FaultRow, Outcome};
use displacement::is_procedure_step;
use shifts::{Shift, shifts};

/// The assumed upper bound of a failover. Acknowledgements do not show its end, because other shards or roles keep serving.
const FAILOVER_US: u64 = 10_000_000;

/// The schedule of a run, as far as delays have changed it.
pub(crate) struct Delays<'a> {
    base: &'a CheckBase<'a>,
    shifts: Vec<Shift<'a>>,
    expects_reads: bool,
}

impl<'a> Delays<'a> {
    pub fn new(base: &'a CheckBase<'a>) -> Self {
        Delays {
            base,
            shifts: shifts(base),
            expects_reads: base.plan.expects_reads(),
        }
    }

    fn shift(&self, fault: &str, firing: u32) -> Option<&Shift<'a>> {
        let mut shifts = self.shifts.iter();
        shifts.find(|it| it.injection.fault == fault && it.injection.number == firing)
    }

    /// The injection that a step waited for.
    fn blocker(&self, wait: &StepDelay) -> Option<&Shift<'a>> {
        let (fault, firing) = wait.blocked_by.injection()?;
        self.shift(fault, firing)
    }

    /// Whether an injection or its heal has moved past the beginning or the end of some traffic. So has an injection whose
    /// distance from an end has more than doubled, such as a crash just after the last write.
    fn crosses_traffic(&self, shift: &Shift) -> bool {
        let crosses = |at_us| shift.moved_steps().any(|step| is_inside(step, at_us));
        let Range { start, end } = shift.start;
        let just_before = start.saturating_sub(end - start)..end;
        let may_aim_at_burst = shift.waits.is_empty() || !is_procedure_step(shift.fault);
        let is_far = end - start >= micros(ProbeDelay::MIN);
        self.base.plan.traffic.iter().any(|traffic| {
            let end_us = micros(traffic.ends());
            // More frequent bursts are a steady load.
            let mut bursts = bursts(traffic, micros(ProbeDelay::MIN)).filter(|_| may_aim_at_burst);
            crosses(micros(traffic.at))
                || crosses(end_us)
                || bursts.any(|at_us| crosses(at_us) || (is_far && is_inside(&just_before, at_us)))
                || (is_far && is_inside(&just_before, end_us))
        })
    }

    /// The time from the first step that has moved until the end of the failover. Another step within this span met the
    /// injection at another stage than planned.
    fn span(&self, shift: &Shift) -> Option<Range<u64>> {
        let (from_us, injection) = (shift.moved_steps().next()?.start, shift.injection);
        let healed_us = injection.healed_us().filter(|_| shift.heal.is_some());
        let ready_us = self.base.restart_readiness(injection).ready_us.unwrap_or(0);
        let over_us = healed_us.map_or(shift.start.end, |it| it.saturating_add(ready_us));
        Some(from_us..over_us.saturating_add(FAILOVER_US))
    }

    /// Whether another fault began or healed in this period or a failover earlier, or was planned to.
    fn meets_other_fault(&self, shift: &Shift, period: &Range<u64>) -> bool {
        let period = period.start.saturating_sub(FAILOVER_US)..period.end;
        let keeps_distance = |other: &Shift| {
            (other.follows(shift.fault) || shift.follows(other.fault))
                && other.max_us().abs_diff(shift.max_us()) < micros(ProbeDelay::MIN)
        };
        let others =
            (self.shifts.iter()).filter(|it| !std::ptr::eq(*it, shift) && !keeps_distance(it));
        let mut steps = others.flat_map(Shift::steps);
        steps.any(|it| period.contains(&it.start) || period.contains(&it.end))
    }

    fn meets_traffic(&self, shift: &Shift, period: &Range<u64>) -> bool {
        let traffic = self.base.plan.traffic.iter();
        let mut starts = traffic.flat_map(|it| bursts(it, 0).chain([micros(it.at)]));
        self.crosses_traffic(shift) || starts.any(|at_us| is_inside(period, at_us))
    }

    /// Describes the first delay that may explain a missed expectation. Its limit ran out at the end of `period`.
    pub(super) fn excuse(&self, timing: Timing, period: Range<u64>) -> Option<String> {
        let depends_on_traffic = timing != Timing::Recovery;
        let explains = |shift: &&Shift| {
            let overlaps = |span: &Range<u64>| span.start < period.end && period.start < span.end;
            let Some(span) = self.span(shift).filter(overlaps) else {
                return false;
            };
            // The outage has delayed the fault, not the reverse. A repair might have ended it.
            if shift.has_awaited(&PlanStep::TargetSelection)
                && period.end <= shift.start.end
                && timing.limits_outages()
                && !shift.fault.spec.effect().is_instantaneous()
            {
                return false;
            }
            let span = span.start..span.end.min(period.end);
            let is_prolonged = shift
                .waits
                .iter()
                .any(|it| matches!(it.step, PlanStep::Heal { .. }) && period.start < it.begun_us());
            self.meets_other_fault(shift, &span)
                || (depends_on_traffic && (is_prolonged || self.meets_traffic(shift, &span)))
        };
        if let Some(shift) = self.shifts.iter().find(explains) {
            return Some(self.describe(shift));
        }
        if !depends_on_traffic {
            return None;
        }
        // A scripted step may need all the time that the plan leaves after an earlier one.
        let is_scripted = matches!(timing, Timing::Scripted | Timing::ScriptedRead);
        let wait = self.traffic_delays().find(|wait| {
            let mut times = self.base.plan.traffic.iter().map(|it| micros(it.at));
            let near = wait.due_us..period.end.min(wait.begun_us().saturating_add(FAILOVER_US));
            // The system's own slow response excuses no lack of service.
            let is_self_inflicted = matches!(wait.blocked_by, PlanStep::Operation { .. });
            wait.due_us < period.end
                && (is_scripted || !is_self_inflicted)
                && ((is_scripted
                    && (times.any(|it| is_inside(&near, it)) || self.reordering(wait).is_some()))
                    || self.displaces_traffic(wait))
        });
        wait.map(StepDelay::to_string)
    }

    /// Withdraws the violations of expectations that depend on the schedule. Outages are excused one by one, where they are found.
    pub fn withdraw_violations(&self, checks: &mut [CheckResult]) {
        self.withdraw_each(checks, |check| {
            let spec = check.spec();
            match spec.timing {
                Timing::Service | Timing::AckLatency | Timing::StableLatency => {
                    self.excuse(spec.timing, 0..u64::MAX)
                }
                Timing::Scripted | Timing::ScriptedRead => {
                    self.excuse(spec.timing, 0..check.observed_us())
                }
                _ => self.changed_overlap(check),
            }
        });
    }

    /// Withdraws the violations that follow faults which a delay has made harsher.
    pub fn withdraw_aggravated(&self, checks: &mut [CheckResult]) {
        self.withdraw_each(checks, |check| {
            if check.spec().timing.limits_outages() {
                return None;
            }
            self.aggravation(check)
        });
    }

    /// Describes the longest delay of a planned fault or of traffic.
    pub fn longest(&self) -> Option<String> {
        let planned = || self.shifts.iter().filter(|it| it.fault.drawn_by.is_none());
        let waits = planned().filter_map(Shift::longest_wait);
        let wait = self
            .traffic_delays()
            .chain(waits)
            .max_by_key(|it| it.delay_us);
        // A wait names its cause, unlike the shifts that it passes on.
        let min_us = wait.map_or(micros(StepDelay::MIN), |it| {
            it.delay_us.saturating_add(micros(ProbeDelay::MIN))
        });
        let shift = planned()
            .filter(|it| it.max_us() >= min_us)
            .max_by_key(|it| it.max_us());
        shift
            .map(|it| self.describe_shift(it))
            .or(wait.map(StepDelay::to_string))
    }

    fn traffic_delays(&self) -> impl Iterator<Item = &StepDelay> {
        let delays = self.base.circumstances.step_delays.iter();
        delays.filter(|it| it.step.injection().is_none())
    }

    /// For an expectation on the time during a fault: describes a delay that has changed which other faults were active.
    fn changed_overlap(&self, check: &CheckResult) -> Option<String> {
        if !["no-ack-during", "nothing-chosen-during"].contains(&check.spec().name) {
            return None;
        }
        let passes_other = |shift: &&Shift| {
            let others = self.shifts.iter().filter(|it| !std::ptr::eq(*it, *shift));
            let mut steps = others.flat_map(Shift::steps);
            steps.any(|other| {
                shift
                    .moved_steps()
                    .any(|it| it.start <= other.end && other.end < it.end)
            })
        };
        self.shifts
            .iter()
            .find(passes_other)
            .map(|it| self.describe(it))
    }

    fn withdraw_each(
        &self,
        checks: &mut [CheckResult],
        cause: impl Fn(&CheckResult) -> Option<String>,
    ) {
        for check in checks {
            if check.outcome == Outcome::Violated
                && !self.base.plan.expect.accepts(check.spec().name)
                && let Some(cause) = cause(check)
            {
                withdraw_because(check, &cause);
            }
        }
    }

    /// Adds the delays of each injection to its row.
    pub fn annotate(&self, rows: &mut [FaultRow]) {
        for row in rows {
            let Some(shift) = self.shift(&row.fault, row.firing) else {
                continue;
            };
            let waited_us = shift
                .waits
                .first()
                .map_or(0, |it| it.delay_us + micros(ProbeDelay::MIN));
            let delay_us = shift.lateness_us();
            if delay_us > waited_us {
                row.effect += &format!(
                    "; delayed by {} for {}",
                    self.causes(),
                    amount(shift, delay_us)
                );
            }
            for wait in &shift.waits {
                row.effect += &format!("; {wait}");
            }
        }
    }

    /// The origin of the shifts that are not a step's own wait.
    fn causes(&self) -> &'static str {
        let circumstances = self.base.circumstances;
        match (
            &circumstances.probe_delays[..],
            &circumstances.step_delays[..],
        ) {
            (_, []) => "probes",
            ([], _) => "earlier faults",
            _ => "probes or earlier faults",
        }
    }

    fn describe(&self, shift: &Shift) -> String {
        shift
            .longest_wait()
            .map_or_else(|| self.describe_shift(shift), StepDelay::to_string)
    }

    fn describe_shift(&self, shift: &Shift) -> String {
        let step = if shift.start.is_empty() {
            "the end of "
        } else {
            ""
        };
        format!(
            "{} delayed {step}{} by {}",
            self.causes(),
            sanitize(shift.injection.fault),
            amount(shift, shift.max_us())
        )
    }
}

/// The times of a load's bursts, if they are more than `min_interval_us` apart.
fn bursts(traffic: &Traffic, min_interval_us: u64) -> impl Iterator<Item = u64> {
    let interval_us = match &traffic.what {
        TrafficAction::Load { load, .. } => load.burst.map(|it| it.every_ms.saturating_mul(1000)),
        _ => None,
    };
    let (from_us, to_us) = (micros(traffic.at), micros(traffic.ends()));
    let interval_us = interval_us.filter(|it| *it > min_interval_us);
    (interval_us.into_iter()).flat_map(move |it| (from_us..to_us).step_by(it as usize).skip(1))
}

fn is_inside(period: &Range<u64>, at_us: u64) -> bool {
    period.start < at_us && at_us < period.end
}

fn amount(shift: &Shift, delay_us: u64) -> String {
    match shift.fault.when {
        Some(_) => format!("up to {}", time(delay_us)),
        None => time(delay_us),
    }
}
