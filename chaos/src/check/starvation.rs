//! Keeps a system from being blamed for a machine that gave it too little CPU time.
//!
//! A violation that waiting could undo is withdrawn if the run was *starved* while the time limit ran: it lost a notable
//! share of that period to other work, and less than the limit remained. A system that had the whole limit in spite of
//! the machine is accused, and so is one whose plan expects the violation.
//!
//! A run that is inconclusive for another reason keeps its checks, and names the machine if that is the likely cause.

use std::time::Duration;

use super::fault_effective::has_misdirected_fault;
use super::time_limits::time_limit;
use super::{CheckBase, Doubt, FaultImpact};
use crate::check::spec::{CheckSpec, Timing};
use crate::saved::history::{Phase, micros};
use crate::saved::record::CpuWait;
use crate::saved::result::ReasonCode::Starved;
use crate::saved::result::{
    CheckResult, InconclusiveCause, MachineDelays, Outcome, RunResult, describe_wait,
};

/// The share of a period that must be lost to excuse a missed limit. Reports show the delay from this share on.
pub(super) const STARVED_SHARE: f64 = 0.1;
/// The same for a check that does not tell by how much its limit was missed, and for a lack of evidence.
const SEVERELY_STARVED_SHARE: f64 = 0.25;
/// Requests queue up behind a delay, so latency grows by this multiple of the lost share.
const QUEUEING_FACTOR: f64 = 2.0;

/// Withdraws the violations that starvation explains. `reads_end_us` is the end of the final reads, if the run went on after them.
pub(super) fn doubts(
    base: &CheckBase,
    reads_end_us: Option<u64>,
    result: &RunResult,
) -> Vec<Doubt> {
    let run = Starvation {
        base,
        waits: &base.circumstances.cpu_waits,
        reads_end_us,
        result,
    };
    let doubts = result.checks.iter().filter_map(|check| {
        let text = describe(&run.excuse(check)?);
        Some(Doubt::withdrawing(Starved, &check.property, text))
    });
    doubts.collect()
}

/// The run's delays, if they are notable or made one of the `checks` inconclusive.
pub(super) fn delays(base: &CheckBase, checks: &[CheckResult]) -> Option<MachineDelays> {
    let circumstances = base.circumstances;
    let whole = CpuWait::total(&circumstances.cpu_waits, 0, base.record.end_us);
    let is_starved = |check: &CheckResult| check.cause == Some(InconclusiveCause::Starved);
    let is_notable = whole.share() >= STARVED_SHARE
        || circumstances.fault_delay_us.is_some()
        || checks.iter().any(is_starved);
    is_notable.then(|| MachineDelays {
        cpu_wait_us: whole.waited_us,
        fault_delay_us: circumstances.fault_delay_us.unwrap_or(0),
    })
}

pub(super) fn describe(lost: &CpuWait) -> String {
    let wait = describe_wait(lost.waited_us, lost.to_us - lost.from_us);
    format!("the machine was overloaded: {wait}")
}

/// Gives a severely starved run the machine as a provisional reason, which `decide_verdict` keeps only if the run's checks agree.
pub(super) fn suspect(base: &CheckBase, impact: &dyn FaultImpact, result: &mut RunResult) {
    if result.lost_share() >= SEVERELY_STARVED_SHARE && !has_misdirected_fault(base, impact) {
        result.reasons.extend(result.overload_reason());
    }
}

/// The loss within a period, if it was starved and left less than the limit.
pub(super) fn within(
    base: &CheckBase,
    (from_us, to_us): (u64, u64),
    limit_us: u64,
) -> Option<CpuWait> {
    let lost = CpuWait::total(&base.circumstances.cpu_waits, from_us, to_us);
    (lost.share() >= STARVED_SHARE && lost.usable_us() < limit_us).then_some(lost)
}

struct Starvation<'a> {
    base: &'a CheckBase<'a>,
    waits: &'a [CpuWait],
    /// The end of the final reads, if the run went on after them.
    reads_end_us: Option<u64>,

    result: &'a RunResult,
}

impl Starvation<'_> {
    fn whole(&self) -> CpuWait {
        CpuWait::total(self.waits, 0, self.base.record.end_us)
    }

    /// The loss of time that explains every violation of a check.
    fn excuse(&self, check: &CheckResult) -> Option<CpuWait> {
        let (spec, record) = (check.spec(), self.base.record);
        let limit = time_limit(spec, self.base.plan, Duration::from_micros(record.end_us));
        let limit = limit.filter(|_| check.outcome == Outcome::Violated)?;
        let is_of_closing_phase = |check: &CheckResult| {
            let mut times_us = check
                .violations
                .iter()
                .filter_map(|violation| violation.at_us);
            let ready_us = record.phase(Phase::Converged);
            times_us.any(|at_us| ready_us.is_some_and(|it| it < at_us) && at_us < record.end_us)
        };
        match spec.timing {
            // The closing phase has periods of its own, and excuses those itself.
            Timing::Readiness if is_of_closing_phase(check) => None,
            Timing::Readiness => {
                let phases = [Phase::Converged, Phase::FinalReads];
                self.after_healing(limit, phases.into_iter().find_map(|it| record.phase(it)))
            }
            Timing::Lag => self.after_healing(limit, self.reads_end_us),
            Timing::Watches => self.after_healing(limit, None),
            Timing::AckLatency => self.latency(spec.name),
            // With a quorum throughout, no notification was due.
            _ if spec.name == "told-no-majority" && self.base.gaps.no_quorum.is_empty() => None,
            Timing::StableLatency | Timing::Service | Timing::Scripted | Timing::ScriptedRead => {
                Some(self.whole()).filter(|lost| lost.share() >= SEVERELY_STARVED_SHARE)
            }
            // These checks examine several periods, and excuse each separately.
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
        let has_expired = record.end_us.saturating_sub(from_us) >= micros(limit);
        let lost = within(
            self.base,
            (from_us, until_us.unwrap_or(record.end_us)),
            micros(limit),
        );
        lost.filter(|_| has_expired)
    }

    /// The median depends on the whole run, and a higher percentile on its worst moment.
    fn latency(&self, name: &str) -> Option<CpuWait> {
        let (limits, measured) = (
            self.base.plan.expect.ack_latency,
            self.result.traffic.latency?,
        );
        let index =
            CheckSpec::timed_by(Timing::AckLatency).position(|known| known.name() == name)?;
        let limit = [limits.p50, limits.p95, limits.p99, limits.max][index]?;
        let measured_us = [
            measured.p50_us,
            measured.p95_us,
            measured.p99_us,
            measured.max_us,
        ][index];
        let samples = self.waits.iter().copied();
        let lost = match index {
            0 => self.whole(),
            _ => samples.max_by_key(|sample| sample.waited_us)?,
        };
        let own_us = measured_us as f64 * (1.0 - QUEUEING_FACTOR * lost.share());
        let own_us = match index {
            0 => own_us,
            // A short overload cannot explain a much longer wait.
            _ => own_us.max(measured_us as f64 - QUEUEING_FACTOR * self.whole().waited_us as f64),
        };
        (lost.share() >= STARVED_SHARE && own_us < micros(limit) as f64).then_some(lost)
    }
}
