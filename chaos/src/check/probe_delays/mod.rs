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
            // A fault cannot be aimed at bursts that are more frequent than its delay.
            let mut bursts = bursts(traffic, shift.max_us());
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

    /// The starts and heals of the injections whose distance from this one may have changed.
    fn other_fault_steps(&self, shift: &Shift) -> impl Iterator<Item = u64> {
        let others = (self.shifts.iter()).filter(move |it| {
            !std::ptr::eq(*it, shift) && !it.follows(shift.fault) && !shift.follows(it.fault)
        });
        let steps = others.flat_map(|it| [&it.start].into_iter().chain(&it.heal));
        steps.map(|it| it.end)
    }

    /// Describes the first delay that may have caused an outage in this period, which ends when the limit was exceeded.
    pub(super) fn disturbance(&self, period: Range<u64>) -> Option<String> {
        let disturbs = |shift: &&Shift| {
            let Some(span) = self.span(shift) else {
                return false;
            };
            let traffic = self.base.plan.traffic.iter();
            let traffic = traffic.flat_map(|it| bursts(it, 0).chain([micros(it.at)]));
            let mut steps = traffic.chain(self.other_fault_steps(shift));
            let meets = |at_us| is_inside(&span, at_us) && at_us < period.end;
            span.start < period.end
                && period.start < span.end
                && (self.crosses_traffic(shift) || steps.any(meets))
        };
        self.shifts.iter().find(disturbs).map(describe)
    }

    /// Describes the first delay that may have moved another fault into this period of recovery.
    pub(super) fn interruption(&self, period: Range<u64>) -> Option<String> {
        let interrupts = |shift: &&Shift| {
            let is_moved_in =
                is_inside(&period, shift.start.end) && shift.start.start <= period.start;
            let meets = |span: Range<u64>| {
                let mut steps = self.other_fault_steps(shift);
                span.start <= period.start
                    && steps.any(|it| is_inside(&span, it) && is_inside(&period, it))
            };
            is_moved_in || self.span(shift).is_some_and(meets)
        };
        self.shifts.iter().find(interrupts).map(describe)
    }

    /// Withdraws the violations of limits on the whole run. Outages are excused one by one, where they are found.
    pub fn withdraw_violations(&self, checks: &mut [CheckResult]) {
        let Some(cause) = self.disturbance(0..u64::MAX) else {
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
                && !self.base.plan.expect.accepts(spec.name)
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
