//! Keeps a verdict from resting on a schedule that a slow probe has changed.
//!
//! Nothing is injected or healed while a probe looks for a fault's target. A late heal prolongs an outage, and a late fault may meet
//! other traffic than planned. Safety must hold under any schedule, and recovery is measured from the actual heal, so only another
//! fault can disturb it.

mod shifts;

use std::ops::Range;

use paxosctl_text::{sanitize, time};

use super::CheckBase;
use super::starvation::{missed_limit, withdraw};
use crate::check_spec::Timing;
use crate::history::{Injection, micros};
use crate::plan::{Traffic, TrafficAction};
use crate::record::ProbeDelay;
use crate::result::{CheckResult, FaultRow, Outcome};
use shifts::{Shift, shifts};

/// The assumed upper bound of a failover. Acknowledgements do not show its end, because other shards or roles keep serving.
const FAILOVER_US: u64 = 10_000_000;

/// The schedule of a run, as far as slow probes have changed it.
pub(crate) struct ProbeDelays<'a> {
    base: &'a CheckBase<'a>,
    shifts: Vec<Shift<'a>>,
}

impl<'a> ProbeDelays<'a> {
    pub fn new(base: &'a CheckBase<'a>) -> Self {
        ProbeDelays {
            base,
            shifts: shifts(base),
        }
    }

    fn shift(&self, fault: &str, firing: u32) -> Option<&Shift<'a>> {
        let mut shifts = self.shifts.iter();
        shifts.find(|it| it.injection.fault == fault && it.injection.number == firing)
    }

    /// Whether an injection or its heal has moved past the beginning or the end of some traffic. So has an injection whose
    /// distance from an end has more than doubled, such as a crash just after the last write.
    fn crosses_traffic(&self, shift: &Shift) -> bool {
        let crosses = |at_us| shift.moved_steps().any(|step| is_inside(step, at_us));
        let Range { start, end } = shift.start;
        let just_before = start.saturating_sub(end - start)..end;
        let is_far = end - start >= micros(ProbeDelay::MIN);
        self.base.plan.traffic.iter().any(|traffic| {
            let end_us = micros(traffic.ends());
            // More frequent bursts are a steady load.
            let mut bursts = bursts(traffic, micros(ProbeDelay::MIN));
            crosses(micros(traffic.at))
                || crosses(end_us)
                || bursts.any(|at_us| crosses(at_us) || (is_far && is_inside(&just_before, at_us)))
                || (is_far && is_inside(&just_before, end_us))
        })
    }

    /// The problem of an injection that has moved across traffic.
    pub(super) fn reordering(&self, injection: &Injection) -> Option<String> {
        let shift = self.shift(injection.fault, injection.number)?;
        self.crosses_traffic(shift).then(|| {
            format!(
                "it may have met other traffic than planned, because {}",
                describe(shift)
            )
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
        let mut steps = others.flat_map(|it| [&it.start].into_iter().chain(&it.heal));
        steps.any(|it| period.contains(&it.start) || period.contains(&it.end))
    }

    fn meets_traffic(&self, shift: &Shift, period: &Range<u64>) -> bool {
        let traffic = self.base.plan.traffic.iter();
        let mut starts = traffic.flat_map(|it| bursts(it, 0).chain([micros(it.at)]));
        self.crosses_traffic(shift) || starts.any(|at_us| is_inside(period, at_us))
    }

    /// Describes the first delay that may explain a missed limit. The limit ran out at the end of `period`.
    pub(super) fn excuse(&self, timing: Timing, period: Range<u64>) -> Option<String> {
        if !timing.limits_outages() {
            return None;
        }
        let depends_on_traffic = timing != Timing::Recovery;
        let explains = |shift: &&Shift| {
            let overlaps = |span: &Range<u64>| span.start < period.end && period.start < span.end;
            let Some(span) = self.span(shift).filter(overlaps) else {
                return false;
            };
            let span = span.start..span.end.min(period.end);
            self.meets_other_fault(shift, &span)
                || (depends_on_traffic && self.meets_traffic(shift, &span))
        };
        self.shifts.iter().find(explains).map(describe)
    }

    /// Withdraws the violations of limits on the whole run. Outages are excused one by one, where they are found.
    pub fn withdraw_violations(&self, checks: &mut [CheckResult]) {
        for check in checks {
            let spec = check.spec();
            let limits_whole_run = matches!(
                spec.timing,
                Timing::Service | Timing::AckLatency | Timing::StableLatency
            );
            if limits_whole_run
                && check.outcome == Outcome::Violated
                && !self.base.plan.expect.accepts(spec.name)
                && let Some(cause) = self.excuse(spec.timing, 0..u64::MAX)
            {
                let reason = format!("{}, but {cause}", missed_limit(check));
                withdraw(check, Outcome::Inconclusive, reason);
            }
        }
    }

    /// Adds the shift of each injection to its row.
    pub fn annotate(&self, rows: &mut [FaultRow]) {
        for row in rows {
            let shift = self.shift(&row.fault, row.firing);
            if let Some(shift @ Shift { start, .. }) = shift.filter(|it| !it.start.is_empty()) {
                let delay = amount(shift, start.end - start.start);
                row.effect += &format!("; delayed by probes for {delay}");
            }
        }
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

fn describe(shift: &Shift) -> String {
    let step = if shift.start.is_empty() {
        "the end of "
    } else {
        ""
    };
    format!(
        "slow probes delayed {step}{} by {}",
        sanitize(shift.injection.fault),
        amount(shift, shift.max_us())
    )
}
