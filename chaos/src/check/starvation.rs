//! Keeps a system from being blamed for a machine that gave it too little CPU time.
//!
//! A violation that waiting could undo is withdrawn if the run was *starved* while the time limit ran: it lost a notable
//! share of that period to other work, and less than the limit remained. A system that had the whole limit in spite of
//! the machine is accused, and so is one whose plan expects the violation.

use paxosctl_text::time;

use super::CheckBase;
use super::ack_latency::PROPERTIES as ACK_LATENCY;
use crate::history::{Phase, micros};
use crate::record::{Circumstances, CpuWait};
use crate::result::{CheckResult, InconclusiveCause, MachineDelays, Outcome, RunResult};

/// The share of a period that must be lost to excuse a missed limit. Reports show the delay from this share on.
pub(super) const STARVED_SHARE: f64 = 0.1;
/// The same for a check that does not tell by how much its limit was missed.
const SEVERELY_STARVED_SHARE: f64 = 0.25;
/// Requests queue up behind a delay, so latency grows by this multiple of the lost share.
const QUEUEING_FACTOR: f64 = 2.0;

/// Checks that a lagging replica can violate, unless the claim forbids lag.
pub(super) const EXPLAINED_BY_LAG: [&str; 3] = ["lost", "agreement", "reordered"];
/// Other checks of the plan's time limits.
pub(super) const TIMED: [&str; 5] = [
    "acked",
    "seen-by",
    "learned",
    "told-no-majority",
    "rerouted",
];
pub(super) const STABLE_LATENCY: [&str; 4] = [
    "stable-latency-p50",
    "stable-latency-p95",
    "stable-latency-p99",
    "stable-latency-max",
];

/// Withdraws the violations that starvation explains, and enters the run's delays into the result. `may_lag` says
/// whether the claim allows replicas to lag until `settle` is over.
pub(crate) fn apply(
    base: &CheckBase,
    circumstances: &Circumstances,
    may_lag: bool,
    result: &mut RunResult,
) {
    let run = Starvation {
        base,
        waits: &circumstances.cpu_waits,
        may_lag,
        reads_end_us: circumstances
            .digests
            .as_ref()
            .map(|digests| digests.from_us),
        result,
    };
    let whole = run.whole();
    let excuses: Vec<Option<CpuWait>> = result.checks.iter().map(|it| run.excuse(it)).collect();
    for (check, lost) in result.checks.iter_mut().zip(&excuses) {
        if let Some(lost) = lost {
            blame_machine(check, lost);
        }
    }
    let is_notable = whole.share() >= STARVED_SHARE
        || circumstances.fault_delay_us.is_some()
        || excuses.iter().any(Option::is_some);
    result.machine = is_notable.then(|| MachineDelays {
        cpu_wait_us: whole.waited_us,
        fault_delay_us: circumstances.fault_delay_us.unwrap_or(0),
    });
}

/// Replaces a check's outcome, and forgets its violations.
pub(super) fn withdraw(check: &mut CheckResult, outcome: Outcome, reason: String) {
    (check.violations, check.more_violations) = (Vec::new(), 0);
    check.downgrade(outcome, reason);
}

fn blame_machine(check: &mut CheckResult, lost: &CpuWait) {
    let summary = check.damage.as_ref().map(|damage| damage.summary.as_str());
    let reason = format!(
        "{}, but the machine was overloaded: the run waited for a processor for {} of {}; \
         repeat it with fewer jobs, or on an idle machine",
        summary.unwrap_or("a limit was missed"),
        time(lost.waited_us),
        time(lost.to_us - lost.from_us)
    );
    withdraw(check, Outcome::Inconclusive, reason);
    check.cause = Some(InconclusiveCause::Starved);
}

struct Starvation<'a> {
    base: &'a CheckBase<'a>,
    waits: &'a [CpuWait],
    /// The end of the final reads, if the run went on after them.
    reads_end_us: Option<u64>,
    may_lag: bool,
    result: &'a RunResult,
}

impl Starvation<'_> {
    fn whole(&self) -> CpuWait {
        CpuWait::total(self.waits, 0, self.base.record.end_us)
    }

    /// The loss of time that explains every violation of a check.
    fn excuse(&self, check: &CheckResult) -> Option<CpuWait> {
        let (name, expect) = (check.property.as_str(), &self.base.plan.expect);
        if check.outcome != Outcome::Violated || expect.accepts(name) {
            return None;
        }
        match name {
            "settled" | "convergence" => {
                let phases = [Phase::Converged, Phase::FinalReads];
                self.after_healing(phases.into_iter().find_map(|it| self.base.record.phase(it)))
            }
            _ if self.may_lag && EXPLAINED_BY_LAG.contains(&name) => {
                self.after_healing(self.reads_end_us)
            }
            "recovered" => self.outages(check, micros(expect.recovered_within?)),
            "unavailable" => self.outages(check, micros(expect.unavailable_max?)),
            // With a quorum throughout, no notification was due.
            "told-no-majority" if self.base.gaps.no_quorum.is_empty() => None,
            _ if ACK_LATENCY.contains(&name) => self.latency(name),
            _ if TIMED.contains(&name)
                || STABLE_LATENCY.contains(&name)
                || (self.may_lag && name == "sees") =>
            {
                Some(self.whole()).filter(|lost| lost.share() >= SEVERELY_STARVED_SHARE)
            }
            _ => None,
        }
    }

    /// The loss within a period, if it was starved and left less than the limit.
    fn within(&self, from_us: u64, to_us: u64, limit_us: u64) -> Option<CpuWait> {
        let lost = CpuWait::total(self.waits, from_us, to_us);
        (lost.share() >= STARVED_SHARE && lost.usable_us() < limit_us).then_some(lost)
    }

    /// For the limit on convergence, which was met or given up at `until_us`, or else at the end of the run.
    fn after_healing(&self, until_us: Option<u64>) -> Option<CpuWait> {
        let (record, plan) = (self.base.record, self.base.plan);
        let healed_us = (record.phase(Phase::Drain)).or(record.phase(Phase::Heal))?;
        // The limit restarts if a load had to be stopped.
        let stopped_us = record.phase(Phase::Settle);
        let stopped_us = stopped_us.filter(|us| us.saturating_sub(healed_us) > micros(plan.settle));
        let limit = plan.expect.converged_within.unwrap_or(plan.settle);
        let from_us = stopped_us.unwrap_or(healed_us);
        // A run that gave up early, as after a crash, did not wait for the machine.
        let has_expired = record.end_us.saturating_sub(from_us) >= micros(limit);
        let lost = self.within(from_us, until_us.unwrap_or(record.end_us), micros(limit));
        lost.filter(|_| has_expired)
    }

    /// For violations that each begin a period without an acknowledgement.
    fn outages(&self, check: &CheckResult, limit_us: u64) -> Option<CpuWait> {
        let gaps = &self.base.gaps;
        let last_us = gaps.ack_required.last().map_or(0, |span| span.1);
        let excuses = check.violations.iter().map(|violation| {
            let from_us = violation.at_us?;
            let to_us = match self.result.write_stall {
                Some(stall) if stall.from_us <= from_us && check.property == "recovered" => {
                    stall.to_us
                }
                // An outage may begin with an acknowledgement.
                _ => gaps.next_ack_us(from_us + 1).unwrap_or(last_us),
            };
            self.within(from_us, to_us, limit_us)
        });
        excuses.collect::<Option<Vec<_>>>()?.into_iter().next()
    }

    /// The median depends on the whole run, and a higher percentile on its worst moment.
    fn latency(&self, name: &str) -> Option<CpuWait> {
        let (limits, measured) = (
            self.base.plan.expect.ack_latency,
            self.result.traffic.latency?,
        );
        let index = ACK_LATENCY.iter().position(|known| *known == name)?;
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
