//! Detects systems that pass their readiness check after a fault, but no longer serve.
//!
//! A run's traffic ends soon after its last heal, so a run that acknowledges nothing afterwards proves little: a correct
//! system may just be slow. The closing phase usually decides that. If it could send no write, the run is repeated with traffic that goes on for the whole `settle` limit, and with the
//! expectation that acknowledgements resume. Repetitions are long, so they get only a small share of the search,
//! unless the evidence is strong: the final reads failed, no write has ever been acknowledged after a restart, or
//! several runs were silent for most of their time. Runs with a saturating load, an operator action or an upgrade are rare, so the
//! first of each sort that ends in silence is enough.
//!
//! In the search, a later restart often clears such a failure. A calibration run of a single fault kind has no such
//! restart, so its silence is repeated regardless of that share: first with a little more traffic, which clears most
//! slow systems, and then in full, but not before the search has begun.
//!
//! Strong evidence is entered into the report as a *suspicion*, which only a repetition removes. A repetition that does
//! not fit into the time, cannot be started or is cancelled therefore leaves the search inconclusive.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::explore::Explorer;
use crate::explore::candidate::{Candidate, Probe};
use crate::explore::modes::Mode;
use crate::explore::queue::Rank;
use crate::explore::summary::evidence::{Suspicion, Symptom};
use crate::explore::trial::{Attempt, Purpose, Trial};
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::result::{
    CheckId, CheckResult, InconclusiveCause, Outcome, ReasonCode, RunResult,
};
use paxosctl_engine::workload::{ModelExt, SessionState};

/// The paces of traffic after a heal in which an acknowledgement is usual.
const USUAL_PACES: f64 = 3.0;
/// The search earns one second of repetitions for this many seconds of its own runs.
const BUDGET_ONE_IN: u32 = 8;
/// Bound on the repetitions of runs whose final reads got no answer.
const MAX_UNREADABLE: u32 = 3;
/// The number of mostly silent runs that forces a repetition, and the factor by which each such repetition raises it.
const SILENT_RUNS: u32 = 3;
/// Mostly silent runs are suspicious if they are at least one in this many runs of the search.
const SUSPICIOUS_ONE_IN: u64 = 5;
/// The least traffic that the first repetition of a calibration run adds. It outlasts a request's timeout.
const MIN_EXTENSION: Duration = Duration::from_secs(10);

/// A repetition allows for this multiple of the time that its original lost, but keeps at least this share usable.
const LOSS_MARGIN: f64 = 1.25;
const MIN_USABLE_SHARE: f64 = 1.0 / 3.0;

pub(in crate::explore) const UNREPEATED: &str = "some runs ended before writes resumed, and were not repeated; a longer search repeats more of them";

/// Chooses the suspicious runs that are repeated.
#[derive(Debug, Default)]
pub(in crate::explore) struct RecoveryProbes {
    budget: Duration,
    /// Whether any run has acknowledged a write after a restart, or a repetition has finished.
    has_recovered: bool,
    /// Whether a repetition of a run of the search is running, and whether one has passed.
    is_running: bool,
    has_passed: bool,
    /// The runs whose final reads got no answer.
    unreadable: u32,
    /// The runs that acknowledged nothing after a heal in their first half, and the repetitions that they forced.
    mostly_silent: u32,
    forced: u32,
    /// The rare sorts of run that have ended in silence: whether they saturate, whether they upgrade, and their actions.
    silent_sorts: BTreeSet<(bool, bool, String)>,
}

impl RecoveryProbes {
    /// Notes a silent run, and returns whether it is the first of a rare sort.
    fn is_first_of_sort(&mut self, run: &Candidate) -> bool {
        let upgrades = !run.release.is_current();
        let sort = (run.is_saturating, upgrades, run.actions().concat());
        sort != Default::default() && self.silent_sorts.insert(sort)
    }

    /// Notes a finished run. `result` is `None` if it could not run.
    pub fn note(&mut self, trial: &Trial, result: Option<&RunResult>) {
        let mut rows = result.into_iter().flat_map(|result| &result.faults);
        self.has_recovered |= rows.any(|row| row.ready_us.is_some() && row.recovery_us.is_some());
        if trial.attempt == Attempt::RecoveryProbe {
            self.is_running &= !trial.is_search();
            self.has_recovered = true;
        } else if trial.is_search() {
            self.budget += trial.length() / BUDGET_ONE_IN;
        }
    }
}

impl Explorer {
    /// Whether a repetition is to run, which it does if it is expected to end within `time_left`.
    pub fn confirm_retry(&mut self, retry: &Trial, time_left: Duration) -> bool {
        let fits = self.expected_duration(retry) <= time_left;
        if retry.attempt == Attempt::RecoveryProbe && retry.is_search() {
            self.probes.is_running &= fits;
        }
        fits
    }

    /// Whether the report has an open suspicion about this run.
    pub fn suspects(&self, run: &str) -> bool {
        self.report
            .evidence
            .suspicions
            .iter()
            .any(|it| it.run.as_deref() == Some(run))
    }

    /// Enters a suspicion about a trial's first run. `repetition` decides it; `None` if it has already run.
    pub(in crate::explore) fn suspect(
        &mut self,
        trial: &Trial,
        symptom: Symptom,
        repetition: Option<&Trial>,
    ) {
        let suspicion = Suspicion {
            run: Some(trial.first_name.clone()),
            kind: match trial.purpose {
                Purpose::Alone(kind) | Purpose::Failover(kind) => Some(kind.to_string()),
                _ => None,
            },
            symptom,
            repetition_s: repetition.map(|it| self.expected_duration(it).as_secs()),
        };
        self.report.evidence.suspicions.push(suspicion);
    }

    /// The run that is due after a run without a violation: its repetition, or that of a calibration run.
    pub(in crate::explore) fn follow_up(
        &mut self,
        trial: &Trial,
        result: &RunResult,
        is_overloaded: bool,
    ) -> Option<Trial> {
        if !self.is_claimed(trial) {
            return None;
        }
        if let Some(lighter) = self.adapt_saturation(trial, result) {
            return Some(lighter);
        }
        let symptom = self.symptom(trial, result);
        // Without a measurement of the lost time, only a longer limit protects a correct system.
        let patient = Trial {
            runs_alone: false,
            ..trial.with_longer_settle(if is_overloaded { 2 } else { 1 })
        };
        // The repetition must outlast the time that it will lose.
        let usable = 1.0 - LOSS_MARGIN * result.lost_share();
        let probe = with_traffic_until_settled(&patient, 1.0 / usable.max(MIN_USABLE_SHARE));
        let own = match trial.purpose {
            _ if trial.attempt == Attempt::RecoveryProbe => {
                match symptom {
                    Some(symptom) => self.suspect(trial, symptom, None),
                    None => self.probes.has_passed |= trial.is_search(),
                }
                None
            }
            Purpose::Alone(kind) => {
                return self.repeat_alone(trial, Some(kind.name), symptom, probe);
            }
            // The search may have ended by now. The screening failed, so notifications may be infrequent.
            Purpose::Variant if trial.candidate.mode == Mode::Progress => {
                self.profile.notification_wait = trial.length();
                return self.simpler_trial(trial);
            }
            Purpose::Screening if symptom.is_none() => return self.simpler_trial(trial),
            Purpose::Screening => return self.repeat_alone(trial, None, symptom, probe),
            Purpose::Search(_) if trial.attempt == Attempt::First => {
                symptom.and_then(|symptom| self.repeat_search(trial, result, symptom, &probe))
            }
            _ => None,
        };
        if !trial.is_search() {
            return None;
        }
        self.review_silent_runs(&probe);
        own.or_else(|| self.simpler_trial(trial))
            .or_else(|| self.queue.take(Rank::Deferred, 0))
    }

    /// Suspects a cancelled saturating run whose writes had stopped by then.
    pub(in crate::explore) fn review_cancelled(&mut self, trial: &Trial, result: &RunResult) {
        let length = trial
            .length()
            .min(Duration::from_micros(result.duration_us));
        if trial.candidate.is_saturating
            && !may_fall_silent(trial, result)
            && is_silent_before(result, length.saturating_sub(self.usual_silence()))
            && self.probes.is_first_of_sort(&trial.candidate)
        {
            let probe = with_traffic_until_settled(trial, 1.0);
            self.suspect(trial, Symptom::WritesStopped, Some(&probe));
        }
    }

    fn usual_silence(&self) -> Duration {
        Duration::from_secs_f64(self.profile.timing.pace().1 * USUAL_PACES)
            + self.profile.timing.usual_restart()
    }

    fn symptom(&mut self, trial: &Trial, result: &RunResult) -> Option<Symptom> {
        // The final reads have already waited for `settle`, so their failure is no matter of slowness.
        let is_unreadable = is_unreadable(result);
        if is_unreadable {
            let name = &trial.name;
            (self.report).add_note(format!("the final reads of {name} were incomplete"));
        }
        if trial.candidate.workload.spec().runs_commands && self.profile.subject.has_long_load() {
            // Nothing else shows whether a long load was served again.
            let reason = result.check(CheckId::Traffic).and_then(CheckResult::reason);
            let is_unanswered = reason == Some(ReasonCode::LoadIneffective);
            return (is_unanswered && result.traffic.acked == 0).then_some(Symptom::WritesStopped);
        }
        if may_fall_silent(trial, result) {
            return None;
        }
        let latest = trial.length().saturating_sub(self.usual_silence());
        let recovered = result.check(CheckId::Recovered);
        let has_recovered = recovered.is_some_and(|check| check.outcome == Outcome::Holds);
        let stall_us = result.write_stall.map(|it| it.to_us - it.from_us);
        let has_stopped = match has_recovered {
            // The stall began too late in the repetition to exceed its limit.
            true => stall_us > Some(micros(trial.candidate.settle / 2)),
            // A run of the search often ends before the system is back.
            false => is_silent_before(result, latest) || (stall_us.is_some() && !trial.is_search()),
        };
        match is_unreadable {
            true => Some(Symptom::FinalReadsIncomplete),
            false => (has_stopped && !result.has_closing_write).then_some(Symptom::WritesStopped),
        }
    }

    fn repeat_alone(
        &mut self,
        trial: &Trial,
        kind: Option<&str>,
        symptom: Option<Symptom>,
        probe: Trial,
    ) -> Option<Trial> {
        let is_first = trial.attempt == Attempt::First;
        let extended = || with_more_traffic(trial);
        let Some(symptom) = symptom else {
            return (is_first && self.has_undecided_check(trial, kind)).then(extended);
        };
        self.suspect(trial, symptom, Some(&probe));
        if is_first && symptom == Symptom::WritesStopped {
            return Some(extended());
        }
        self.queue.add(Rank::Deferred, [probe]);
        None
    }

    fn repeat_search(
        &mut self,
        trial: &Trial,
        result: &RunResult,
        symptom: Symptom,
        probe: &Trial,
    ) -> Option<Trial> {
        let is_unreadable = symptom == Symptom::FinalReadsIncomplete;
        let is_mostly_silent = is_silent_before(result, trial.length() / 2);
        let is_strong = self.probes.is_first_of_sort(&trial.candidate) || trial.is_plain_upgrade();
        if is_strong || (is_unreadable && self.probes.unreadable == 0) {
            self.suspect(trial, symptom, Some(probe));
        }
        let (probes, length) = (&mut self.probes, probe.length());
        probes.mostly_silent += u32::from(is_mostly_silent);
        let is_forced = is_mostly_silent
            && probes.mostly_silent >= SILENT_RUNS.saturating_pow(probes.forced + 1);
        let is_optional = !is_forced && probes.has_recovered;
        probes.unreadable += u32::from(is_unreadable);
        let is_due = match is_unreadable {
            true => probes.unreadable <= MAX_UNREADABLE,
            false => !probes.is_running && (!is_optional || probes.budget >= length),
        };
        if !is_due && !is_strong {
            if !is_unreadable {
                self.report.add_note(UNREPEATED.to_owned());
            }
            return None;
        }
        probes.forced += u32::from(is_forced);
        (probes.is_running, probes.budget) = (true, probes.budget.saturating_sub(length));
        Some(probe.clone())
    }

    /// Keeps a suspicion while many runs of the search are mostly silent, and no repetition of one has passed.
    fn review_silent_runs(&mut self, probe: &Trial) {
        let silent = self.probes.mostly_silent;
        let is_common = u64::from(silent) * SUSPICIOUS_ONE_IN >= self.report.runs.search;
        let suspicion = Suspicion {
            run: None,
            kind: None,
            symptom: Symptom::WritesStopped,
            repetition_s: Some(self.expected_duration(probe).as_secs()),
        };
        self.report.evidence.clear_suspicion(None);
        if silent >= SILENT_RUNS && is_common && !self.probes.has_passed {
            self.report.evidence.suspicions.push(suspicion);
        }
    }
}

/// The chat's clients retry until the end, and its checks require their acknowledgements. A lock may stay taken for good
/// after an indeterminate acquisition. A run repeats its load commands until they succeed again.
fn may_fall_silent(trial: &Trial, result: &RunResult) -> bool {
    let spec = trial.candidate.workload.spec();
    result.is_chat() || spec.session == SessionState::Lock || spec.runs_commands
}

/// Whether the final reads were incomplete.
pub(in crate::explore) fn is_unreadable(result: &RunResult) -> bool {
    result.checks.iter().any(|check| {
        check.outcome == Outcome::Inconclusive && check.cause == Some(InconclusiveCause::FinalReads)
    })
}

/// Whether writes stopped for good before `limit`. If a fault was active then, their silence counts from its heal.
fn is_silent_before(result: &RunResult, limit: Duration) -> bool {
    let unanswered = result.faults.iter().filter(|row| row.recovery_us.is_none());
    let stalled_us = result.write_stall.map(|stall| {
        let heals = result.faults.iter().filter_map(|row| row.healed_at_us);
        let next = heals.filter(|&at_us| at_us >= stall.from_us).min();
        next.unwrap_or(stall.from_us)
    });
    let mut starts = (unanswered.filter_map(|row| row.healed_at_us)).chain(stalled_us);
    starts.any(|at_us| at_us < micros(limit))
}

/// A repetition of a trial, with a light load after its own traffic.
fn with_more_traffic(trial: &Trial) -> Trial {
    let mut longer = Trial {
        name: format!("{}-extended", trial.first_name),
        attempt: Attempt::MoreTraffic,
        ..trial.clone()
    };
    longer.candidate.extension = trial.length().max(MIN_EXTENSION);
    longer
}

/// A repetition of a trial, with further traffic for `factor` times its limit for recovery.
pub(in crate::explore) fn with_traffic_until_settled(trial: &Trial, factor: f64) -> Trial {
    let mut longer = Trial {
        name: format!("{}-longer", trial.first_name),
        attempt: Attempt::RecoveryProbe,
        ..trial.clone()
    };
    longer.candidate.probe = None;
    // The limit applies to every heal, and other faults may follow the first.
    let limit = (longer.length() + trial.candidate.settle)
        .as_secs_f64()
        .ceil();
    let [length, limit] = [limit * factor + 1.0, limit].map(Duration::from_secs_f64);
    longer.candidate.probe = Some(Probe { length, limit });
    longer
}
