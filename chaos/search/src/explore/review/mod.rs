//! Records the result of each run: its coverage, its measurements, and whether its violation is a new finding.

pub(super) mod comparison;
pub(super) mod coverage;
pub(super) mod decisions;
mod findings;
mod overload;
pub(super) mod reached;
pub(super) mod recovery;
pub(super) mod saturation;
mod simulated;

use std::time::Duration;

use paxosctl_text::count;

use super::Explorer;
use super::corpus::ledger::AimOutcome;
use super::modes::Mode;
use super::summary::evidence::Symptom;
use super::summary::obligations::Need;
use super::summary::{Ending, KindStatus};
use super::trial::{Attempt, Purpose, Trial};
use paxosctl_engine::check::spec::{self, CheckSpec};
use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::result::{CheckId, CheckResult, Outcome, RunResult, Verdict};
use paxosctl_engine::system::{Claim, Release};
use paxosctl_engine::workload::ModelExt;
use recovery::with_traffic_until_settled;

/// A run with fewer acknowledged writes proves nothing.
const MIN_ACKNOWLEDGED: u64 = 5;

/// Whether the run had enough traffic to prove anything. A long load and a singleton driver have few or no operations, so the check of
/// the traffic decides for commands.
fn has_traffic(trial: &Trial, result: &RunResult) -> bool {
    let holds = |check: &CheckResult| check.outcome == Outcome::Holds;
    result.traffic.acked >= MIN_ACKNOWLEDGED
        || (trial.candidate.workload.spec().runs_commands
            && result.check(CheckId::Traffic).is_some_and(holds))
}

/// The caller's follow-up actions for a recorded run.
#[derive(Debug, Clone, Default)]
pub struct Recorded {
    /// The index of the first finding that the run shows for the first time.
    pub new_finding: Option<usize>,
    /// Whether the report refers to the run's directory.
    pub keeps_run: bool,
    /// A trial that decides what the run left open.
    pub retry: Option<Trial>,
}

impl Explorer {
    /// Records a finished run. `took` is its whole duration, and `is_overloaded` says whether the machine had far more
    /// work than cores meanwhile; it is needed only for a run that has not measured that itself.
    pub fn record(
        &mut self,
        trial: &Trial,
        plan: &Plan,
        result: &RunResult,
        took: Duration,
        is_overloaded: bool,
    ) -> Recorded {
        if let Purpose::Comparison(index, release) = trial.purpose {
            return self.record_comparison(trial, index, release, result);
        }
        let mut recorded = self.tally(trial, plan, result, took, is_overloaded);
        recorded.keeps_run |= self.note_undecided_run(trial, result, took);
        if matches!(result.verdict, Verdict::Pass | Verdict::Inconclusive) {
            self.note_inherited_run(trial, plan, result);
            recorded.retry = recorded.retry.or_else(|| self.repeat_inherited(trial));
        }
        recorded
    }

    fn tally(
        &mut self,
        trial: &Trial,
        plan: &Plan,
        result: &RunResult,
        took: Duration,
        is_overloaded: bool,
    ) -> Recorded {
        if result.verdict == Verdict::CouldNotRun {
            if let Some(recorded) = self.repeat_failed_start(trial, is_overloaded) {
                return recorded;
            }
            self.record_failure(trial, &result.first_reason());
            return Recorded {
                keeps_run: trial.purpose == Purpose::Baseline,
                ..Recorded::default()
            };
        }
        let is_violated = result.violated().next().is_some();
        if result.verdict == Verdict::Interrupted && !is_violated {
            self.review_cancelled(trial, result);
            return Recorded::default();
        }
        self.note_tried(trial, Some(result));
        self.report.activity.panics.add(result);
        let has_evidence = self.count(trial, plan, result, took);
        if self.is_claimed(trial) {
            self.durations.add(trial, took);
            self.count_events(trial, plan, result, has_evidence);
        }
        if let Some(recorded) = self.repeat_starved(trial, result) {
            self.screenings.unserved.remove(&trial.name);
            return recorded;
        }
        // A client may well exit on an operation that it does not know.
        let servers = plan.servers();
        let mut accused = result.violations().flat_map(|violation| &violation.servers);
        if result
            .violated()
            .all(|name| CheckId::named(name) == CheckId::NodesAlive)
            && !accused.any(|node| servers.contains(node))
            && let Some(recorded) = self.record_unserved(trial, result)
        {
            return recorded;
        }
        if self.screenings.replaced.contains_key(&trial.first_name) {
            if has_evidence && !is_violated {
                self.accept_screening(trial, plan, result);
            } else {
                self.reject_screening(trial);
                if !is_violated {
                    (self.report.evidence).clear_suspicion(Some(&trial.first_name));
                    return Recorded::default();
                }
                self.note_violated_screening(trial);
            }
        }
        self.count_decisions(trial, plan, result);
        self.note_kind(trial, plan, result);
        (self.report.evidence).clear_suspicion(Some(&trial.first_name));
        self.measure_restart(trial, result);
        match trial.purpose {
            Purpose::Baseline => self.profile.timing.overhead = took.saturating_sub(trial.length()),
            Purpose::Failover(_) => {
                let outages = plan.faults.iter().filter_map(|fault| fault.lasts);
                self.profile.timing.longest_outage =
                    outages.fold(self.profile.timing.longest_outage, Duration::max);
            }
            Purpose::Variant if trial.candidate.mode != Mode::Plain => {
                self.record_mode(trial, !is_violated)
            }
            Purpose::Variant if has_evidence && !is_violated => {
                if !self.profile.workloads.contains(&trial.candidate.workload) {
                    self.profile.workloads.push(trial.candidate.workload);
                }
                self.profile.sizes.push(trial.candidate.servers);
            }
            _ => {}
        }
        let is_first = trial.attempt == Attempt::First;
        if !is_violated {
            if let Purpose::Alone(kind) = trial.purpose {
                self.attempts.failures_alone.remove(kind);
            }
            if self.tries_workload(trial) && is_first && !has_traffic(trial, result) {
                return Recorded {
                    retry: Some(self.with_longer_traffic(trial)),
                    ..Recorded::default()
                };
            }
            let lacks_traffic = !has_evidence && result.verdict != Verdict::Pass;
            if lacks_traffic && matches!(trial.purpose, Purpose::Baseline | Purpose::Variant) {
                let reason = result.first_reason();
                let subject = self.variant_name(trial);
                (self.report).add_note(format!(
                    "{subject} is inconclusive without faults: {reason}"
                ));
            }
            return Recorded {
                retry: self.follow_up(trial, result, is_overloaded),
                ..Recorded::default()
            };
        }
        // Replicas that have not settled may also differ.
        let is_late = |check: &str| CheckSpec::named(check).timing == spec::Timing::Readiness;
        let may_be_lag =
            |check: &str| CheckSpec::named(check).waits_for_settle(Claim::allows_lag(plan));
        let is_doubtful = result.violated().any(is_late) && result.violated().all(may_be_lag);
        let has_usual_limit = is_first || trial.attempt == Attempt::MoreTraffic;
        if is_doubtful && is_overloaded && has_usual_limit && self.is_claimed(trial) {
            self.report.add_note(format!(
                "{} did not recover in time on an overloaded machine, and was repeated with a longer limit",
                trial.name
            ));
            let retry = Trial {
                name: format!("{}-again", trial.name),
                attempt: Attempt::MoreTime,
                ..trial.with_longer_settle(3)
            };
            if !self.tries_other_size(trial) {
                self.suspect(trial, Symptom::LateRecovery, Some(&retry));
            }
            return Recorded {
                retry: Some(retry),
                keeps_run: false,
                new_finding: None,
            };
        }
        match trial.candidate.release {
            Release::Current => self.record_violation(trial, plan, result),
            Release::Previous => self.record_violated_upgrade(trial, plan, result),
        }
    }

    /// The fastest restart of a run is the least likely to have waited for other faults.
    fn measure_restart(&mut self, trial: &Trial, result: &RunResult) {
        let restarts = result.faults.iter().filter_map(|fault| fault.ready_us);
        let Some(fastest_us) = restarts.min().filter(|us| *us > 0) else {
            return;
        };
        let (fastest, timing) = (Duration::from_micros(fastest_us), &mut self.profile.timing);
        if trial.measures_failover() || self.report.restart_us.is_none() {
            // The first measurement replaces an inherited time.
            let earlier = Duration::from_micros(self.report.restart_us.unwrap_or(0));
            timing.restart = earlier.max(fastest);
            self.report.restart_us = Some(micros(timing.restart));
        }
        if self.is_claimed(trial) && result.violated().next().is_none() {
            self.profile.timing.recent_restart = self.durations.add_restart(fastest);
        }
    }

    /// Records the times that [`super::measure_failover`] found in a trial, if its purpose was to measure them.
    pub fn record_failover(&mut self, trial: &Trial, times: &[Duration]) {
        let Purpose::Failover(kind) = trial.purpose else {
            return;
        };
        let time = match self.profile.subject.has_leader() {
            // Each measurement is an upper bound.
            true => times.iter().min().copied(),
            // Losing a follower costs no time. If one fault shows no failover, that server was the leader.
            false
                if times.len() + self.profile.subject.spared(trial.candidate.servers).len()
                    < usize::from(trial.candidate.servers) =>
            {
                None
            }
            false => times.iter().max().copied(),
        };
        match kind {
            _ if *kind == paxosctl_engine::fault::partition::PARTITION => {
                self.profile.timing.after_partition = time
            }
            _ => self.profile.timing.after_crash = time,
        }
        self.corpus.ledger.times = Some(self.saved_times());
        if self.report.pace_us[0] > 0 {
            self.finish_measurement();
        }
    }

    /// Enters the pace into the report, once the failover time is measured.
    pub fn finish_measurement(&mut self) {
        let timing = self.profile.timing;
        self.report.failover_us = timing.after_crash.or(timing.after_partition).map(micros);
        let (low, high) = timing.pace();
        let high = timing.slow_pace().unwrap_or(high);
        self.report.pace_us = [low, high].map(|seconds| (seconds * 1e6) as u64);
    }

    /// Records a trial that could not be run. What calibration cannot run is left out of the search.
    pub fn record_failure(&mut self, trial: &Trial, reason: &str) {
        self.note_tried(trial, None);
        let aims = trial.candidate.aims();
        let aims = Vec::from_iter(aims.map(|(_, aim)| (aim, AimOutcome::NeverFired)));
        // The next sweep would otherwise begin with the same pair, and fail likewise.
        if !aims.is_empty() {
            self.corpus.ledger.add_sweep(&aims, false);
        }
        let first_line = reason.lines().next().unwrap_or_default();
        let first_line = first_line.trim_start_matches("error: ");
        let note = match trial.purpose {
            Purpose::Baseline => {
                self.report.ending = Ending::CouldNotRun;
                // The notes are then the reasons for the verdict.
                self.report.notes.clear();
                return self.report.add_note(reason.to_owned());
            }
            Purpose::Variant => {
                if trial.candidate.mode != Mode::Plain {
                    self.record_mode(trial, false);
                }
                format!("{} is left out: {first_line}", self.variant_name(trial))
            }
            // A kind that has been injected before is available.
            Purpose::Alone(kind)
                if self.report.kind_mut(kind.name).injected > 0
                    && trial.attempt != Attempt::First =>
            {
                format!("{} could not be started: {first_line}", trial.name)
            }
            Purpose::Alone(kind) => {
                self.profile.kinds.remove(kind);
                let coverage = self.report.kind_mut(kind.name);
                if coverage.status == KindStatus::Claimed {
                    coverage.status = KindStatus::Unavailable;
                }
                format!("`{kind}` is left out: {first_line}")
            }
            Purpose::Screening if self.screenings.replaced.contains_key(&trial.first_name) => {
                return self.reject_screening(trial);
            }
            // The previous release may well not know a workload, a size or an option.
            Purpose::Search(_) if !trial.candidate.release.is_current() => {
                self.profile.can_upgrade &= trial.need != Some(Need::Upgrade);
                format!("the previous release did not start: {first_line}")
            }
            Purpose::Failover(_)
            | Purpose::Screening
            | Purpose::Search(_)
            | Purpose::Comparison(..) => {
                self.report.runs.could_not_run += 1;
                format!("a run could not be started: {first_line}")
            }
        };
        self.report.add_note(note);
    }

    /// Whether the verdict depends on a run that is still in progress at the time limit.
    pub fn awaits(&self, trial: &Trial, is_recovering: bool) -> bool {
        let counts = self.is_claimed(trial) || matches!(trial.purpose, Purpose::Comparison(..));
        let is_decisive = is_recovering
            || trial.attempt == Attempt::RecoveryProbe
            || trial.purpose == Purpose::Baseline;
        counts && is_decisive && self.report.violations().next().is_none()
    }

    /// Suspects a run that was cancelled while it awaited recovery.
    pub fn record_unrecovered(&mut self, trial: &Trial) {
        if self.is_claimed(trial) {
            self.report
                .evidence
                .clear_suspicion(Some(&trial.first_name));
            self.suspect(
                trial,
                Symptom::Cancelled,
                Some(&with_traffic_until_settled(trial, 1.0)),
            );
        }
    }

    pub(super) fn note_tried(&mut self, trial: &Trial, result: Option<&RunResult>) {
        self.probes.note(trial, result);

        if trial.purpose == Purpose::Screening {
            return;
        }
        let (untried, label) = (&mut self.report.untried_workloads, trial.label());
        untried.retain(|workload| *workload != label);
    }

    /// Whether the system claims to survive the trial's faults, at its cluster size.
    pub fn is_claimed(&self, trial: &Trial) -> bool {
        !matches!(trial.purpose, Purpose::Alone(kind) if !self.profile.kinds.contains(kind))
            && !self.tries_smaller_size(trial)
            && !matches!(trial.purpose, Purpose::Comparison(..))
    }

    /// Whether the trial admits a workload or a mode to the search. A pass needs every such trial.
    pub(super) fn tries_workload(&self, trial: &Trial) -> bool {
        trial.purpose == Purpose::Variant && trial.candidate.servers == self.profile.sizes[0]
    }

    pub(super) fn tries_other_size(&self, trial: &Trial) -> bool {
        trial.purpose == Purpose::Variant && trial.candidate.servers != self.profile.sizes[0]
    }

    pub(super) fn tries_smaller_size(&self, trial: &Trial) -> bool {
        trial.purpose == Purpose::Variant && trial.candidate.servers < self.profile.sizes[0]
    }

    fn variant_name(&self, trial: &Trial) -> String {
        match trial.candidate.servers == self.profile.sizes[0] {
            true if self.profile.subject.base.system.description().is_none() => {
                "the chat".to_owned()
            }
            true if trial.candidate.mode != Mode::Plain => trial.label(),
            true => format!("the {} workload", trial.candidate.workload.as_str()),
            false => format!(
                "a cluster of {}",
                count(trial.candidate.servers.into(), "server")
            ),
        }
    }
}
