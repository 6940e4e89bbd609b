//! Keeps a verdict from resting on a schedule that a slow probe has changed.
//!
//! Nothing is injected or healed while a probe looks for a fault's target. A late heal prolongs an outage, and a late fault may meet
//! other traffic than planned. Safety must hold under any schedule, and recovery is measured from the actual heal.

mod shifts;

use std::ops::Range;

use paxosctl_text::{sanitize, time};

use super::CheckBase;
use super::starvation::{missed_limit, withdraw};
use crate::check_spec::Timing;
use crate::history::{Injection, micros};
use crate::record::ProbeDelay;
use crate::result::{CheckResult, FaultRow, Outcome};
use shifts::{Shift, shifts};

/// The assumed upper bound of a failover.
const FAILOVER_US: u64 = 10_000_000;
/// A system that acknowledges this fast has recovered.
const PROMPT_ACK_US: u64 = 10_000;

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
            crosses(micros(traffic.at))
                || crosses(end_us)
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

    /// The time from the first step that has moved until the system had recovered, with the shift as a margin.
    fn span(&self, shift: &Shift) -> Option<Range<u64>> {
        let (from_us, injection) = (shift.moved_steps().next()?.start, shift.injection);
        let healed_us = injection.healed_us().filter(|_| shift.heal.is_some());
        let over_us = match healed_us {
            Some(healed_us) if !injection.is_operator_action() => {
                let ready_us = self.base.restart_readiness(injection).ready_us;
                self.recovered_us(healed_us.saturating_add(ready_us.unwrap_or(0)))
            }
            // The history does not show when the effect ends.
            _ => healed_us
                .unwrap_or(shift.start.end)
                .saturating_add(FAILOVER_US),
        };
        Some(from_us..over_us.saturating_add(shift.max_us()))
    }

    /// A failover may outlast the fault. It then reaches at least the next request, which is not acknowledged promptly.
    fn recovered_us(&self, ready_us: u64) -> u64 {
        let gaps = &self.base.gaps;
        let failed_over_us = ready_us.saturating_add(FAILOVER_US);
        let served_us = gaps.next_ack_us(ready_us).unwrap_or(u64::MAX);
        let mut starts = gaps.ack_required.iter().map(|(from_us, _)| *from_us);
        let asked_us = starts.find(|it| (ready_us..failed_over_us).contains(it));
        asked_us
            .filter(|it| it.saturating_add(PROMPT_ACK_US) < served_us)
            .unwrap_or(ready_us)
    }

    /// Whether a traffic item began within an injection's span, or another fault began or healed. That step met the
    /// injection at another stage than planned.
    fn meets_other_steps(&self, shift: &Shift, span: &Range<u64>) -> bool {
        let traffic = self.base.plan.traffic.iter().map(|it| micros(it.at));
        let others = (self.shifts.iter()).filter(|it| {
            !std::ptr::eq(*it, shift) && !it.follows(shift.fault) && !shift.follows(it.fault)
        });
        let steps = others.flat_map(|it| [&it.start].into_iter().chain(&it.heal));
        let mut times = traffic.chain(steps.map(|it| it.end));
        times.any(|at_us| is_inside(span, at_us))
    }

    /// Describes the first change of the schedule that may have affected this period.
    pub(super) fn disturbance(&self, (from_us, to_us): (u64, u64)) -> Option<String> {
        let disturbs = |shift: &&Shift| {
            self.span(shift).is_some_and(|span| {
                span.start < to_us
                    && from_us <= span.end.saturating_add(shift.max_us())
                    && (self.crosses_traffic(shift) || self.meets_other_steps(shift, &span))
            })
        };
        self.shifts.iter().find(disturbs).map(describe)
    }

    /// Withdraws the violations of limits on the whole run. Outages are excused one by one, where they are found.
    pub fn withdraw_violations(&self, checks: &mut [CheckResult]) {
        let Some(cause) = self.disturbance((0, u64::MAX)) else {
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
