//! Keeps a system from being blamed for a machine that gave it too little CPU time.
//!
//! A violation with a [`Deadline`] of its own is weighed by [`LostTime`]. This module covers the checks that have one limit for the
//! whole run, such as a share of acknowledged requests, a percentile of latency, or the time in which replicas must converge.

use std::time::Duration;

use super::fault_effective::has_misdirected_fault;
use super::time_limits::time_limit;
use super::verdict::{LostTime, SEVERELY_STARVED_SHARE, STARVED_SHARE, describe_overload};
use super::{CheckBase, Deadline, Disturbance, FaultImpact};
use crate::check::spec::{CheckSpec, Timing};
use crate::saved::history::{Phase, micros};
use crate::saved::record::CpuWait;
use crate::saved::result::{CheckId, CheckResult, Latency, ReasonCode, Violation};

/// Requests queue up behind a delay, so latency grows by this multiple of the lost share.
const QUEUEING_FACTOR: f64 = 2.0;

pub(crate) fn lost_time<'a>(base: &CheckBase<'a>, impact: &dyn FaultImpact) -> LostTime<'a> {
    let mut lost = LostTime {
        waits: &base.circumstances.cpu_waits,
        run_us: base.record.end_us,
        fault_delay_us: base.circumstances.fault_delay_us,
        is_overloaded: false,
    };
    lost.is_overloaded =
        lost.whole_run().share() >= SEVERELY_STARVED_SHARE && !has_misdirected_fault(base, impact);
    lost
}

pub(super) fn disturbance<'a>(
    base: &'a CheckBase<'a>,
    lost: LostTime<'a>,
    reads_end_us: Option<u64>,
    latency: Option<Latency>,
    definite: Vec<CheckId>,
) -> Disturbance<'a> {
    let run = Starvation {
        base,
        lost,
        reads_end_us,
        latency,
        definite,
    };
    let explain = move |check: &CheckResult| Some(describe_overload(&run.excuse(check)?));
    Disturbance::new(ReasonCode::Starved, explain).sparing_expected()
}

struct Starvation<'a> {
    base: &'a CheckBase<'a>,
    lost: LostTime<'a>,
    /// The end of the final reads, if the run went on after them.
    reads_end_us: Option<u64>,
    latency: Option<Latency>,
    /// The checks that prompt errors alone violate.
    definite: Vec<CheckId>,
}

impl Starvation<'_> {
    /// The loss of time that explains every violation of a check.
    fn excuse(&self, check: &CheckResult) -> Option<CpuWait> {
        let (spec, record) = (check.spec(), self.base.record);
        let limit = time_limit(spec, self.base)?;
        let is_of_closing_phase = |check: &CheckResult| {
            let mut times_us = check
                .violations
                .iter()
                .filter_map(|violation| violation.at_us);
            let ready_us = record.phase(Phase::Converged);
            times_us.any(|at_us| ready_us.is_some_and(|it| it < at_us) && at_us < record.end_us)
        };
        let was_ready_in_time = || {
            let (healed_us, ready_us) = (record.phase(Phase::Heal), record.phase(Phase::Converged));
            let took_us = ready_us
                .zip(healed_us)
                .map(|(ready_us, healed_us)| ready_us.saturating_sub(healed_us));
            let is_of_traffic =
                |violation: &Violation| violation.at_us.is_some() && violation.at_us <= healed_us;
            took_us.is_some_and(|took_us| took_us <= micros(limit))
                && check.violations.iter().any(is_of_traffic)
        };
        match spec.timing {
            _ if self.definite.contains(&spec.id) => None,
            // The closing phase has deadlines of its own, and so has the recovery under load.
            Timing::Readiness if is_of_closing_phase(check) || was_ready_in_time() => None,
            Timing::Readiness => {
                let phases = [Phase::Converged, Phase::FinalReads];
                self.after_healing(limit, phases.into_iter().find_map(|it| record.phase(it)))
            }
            Timing::Lag => self.after_healing(limit, self.reads_end_us),
            Timing::Watches => self.after_healing(limit, None),
            Timing::AckLatency => self.latency(spec.id),
            // With a quorum throughout, no notification was due.
            _ if spec.id == CheckId::ToldNoMajority && self.base.gaps.no_quorum.is_empty() => None,
            Timing::StableLatency | Timing::Service | Timing::Scripted | Timing::ScriptedRead => {
                Some(self.lost.whole_run()).filter(|lost| lost.share() >= SEVERELY_STARVED_SHARE)
            }
            // Each violation of these checks has a deadline of its own.
            Timing::Recovery | Timing::Outage | Timing::Digests => None,
            Timing::Untimed | Timing::Watchdog | Timing::Retries => None,
        }
    }

    /// For the limit on convergence, which was met or given up at `until_us`, or else at the end of the run.
    fn after_healing(&self, limit: Duration, until_us: Option<u64>) -> Option<CpuWait> {
        let (record, plan) = (self.base.record, self.base.plan);
        let healed_us = (record.phase(Phase::Drain)).or(record.phase(Phase::Heal))?;
        // The limit restarts if a load had to be stopped.
        let stopped_us = record.phase(Phase::Settle);
        let stopped_us = stopped_us.filter(|us| us.saturating_sub(healed_us) > micros(plan.settle));

        let from_us = stopped_us.unwrap_or(healed_us);
        // A run that gave up early, as after a crash, did not wait for the machine.
        if record.end_us.saturating_sub(from_us) < micros(limit) {
            return None;
        }
        let period_us = (from_us, until_us.unwrap_or(record.end_us));
        self.lost.before(Deadline::new(period_us, micros(limit)))
    }

    /// The median depends on the whole run, and a higher percentile on its worst moment.
    fn latency(&self, check: CheckId) -> Option<CpuWait> {
        let (limits, measured) = (self.base.plan.expect.ack_latency, self.latency?);
        let index = CheckSpec::timed_by(Timing::AckLatency).position(|known| known == check)?;
        let limit = [limits.p50, limits.p95, limits.p99, limits.max][index]?;
        let measured_us = [
            measured.p50_us,
            measured.p95_us,
            measured.p99_us,
            measured.max_us,
        ][index];
        let samples = self.lost.waits.iter().copied();
        let lost = match index {
            0 => self.lost.whole_run(),
            _ => samples.max_by_key(|sample| sample.waited_us)?,
        };
        let own_us = measured_us as f64 * (1.0 - QUEUEING_FACTOR * lost.share());
        let own_us = match index {
            0 => own_us,
            // A short overload cannot explain a much longer wait.
            _ => own_us
                .max(measured_us as f64 - QUEUEING_FACTOR * self.lost.whole_run().waited_us as f64),
        };
        (lost.share() >= STARVED_SHARE && own_us < micros(limit) as f64).then_some(lost)
    }
}
