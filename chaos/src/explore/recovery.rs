//! Detects systems that pass their readiness check after a fault, but no longer serve.
//!
//! A run's traffic ends soon after its last heal, so a run that acknowledges nothing afterwards proves little: a correct
//! system may just be slow. Such a run is repeated with traffic that goes on for the whole `settle` limit, and with the
//! expectation that acknowledgements resume. Repetitions are long, so they get only a small share of the search,
//! unless the evidence is strong: the final reads failed, no write has ever been acknowledged after a restart, or
//! several runs were silent for most of their time.
//!
//! In the search, a later restart often clears such a failure. A calibration run of a single fault kind has no such
//! restart, so its silence is repeated regardless of that share, but not before the search has begun.

use std::collections::VecDeque;
use std::time::Duration;

use super::{Attempt, Explorer, Purpose, Trial};
use crate::fault::search::millis;
use crate::history::micros;
use crate::result::{InconclusiveCause, Outcome, RunResult};
use crate::workload::Model;

/// The paces of traffic after a heal in which an acknowledgement is usual.
const USUAL_PACES: f64 = 3.0;
/// The search earns one second of repetitions for this many seconds of its own runs.
const BUDGET_ONE_IN: u32 = 8;
/// Bound on the repetitions of runs whose final reads got no answer.
const MAX_UNREADABLE: u32 = 3;
/// The number of mostly silent runs that forces a repetition, and the factor by which each such repetition raises it.
const SILENT_RUNS: u32 = 3;

/// Chooses the suspicious runs that are repeated.
#[derive(Debug, Default)]
pub(super) struct RecoveryProbes {
    budget: Duration,
    /// Whether any run has acknowledged a write after a restart, or a repetition has passed.
    has_recovered: bool,
    is_running: bool,
    /// The runs whose final reads got no answer.
    unreadable: u32,
    /// The runs that acknowledged nothing after a heal in their first half, and the repetitions that they forced.
    mostly_silent: u32,
    forced: u32,
    /// Repetitions of calibration runs, which wait so that they do not delay the search.
    deferred: VecDeque<Trial>,
}

impl RecoveryProbes {
    /// Notes a finished run. `result` is `None` if it could not run.
    pub fn note(&mut self, trial: &Trial, result: Option<&RunResult>) {
        let mut rows = result.into_iter().flat_map(|result| &result.faults);
        self.has_recovered |= rows.any(|row| row.ready_us.is_some() && row.recovery_us.is_some());
        if matches!(trial.attempt, Attempt::RecoveryProbe { .. }) {
            (self.is_running, self.has_recovered) = (false, true);
        } else if trial.is_search() {
            self.budget += trial.length / BUDGET_ONE_IN;
        }
    }
}

impl Explorer {
    /// Whether a repetition is to run. One without strong evidence must fit into `time_left`.
    pub fn confirm_retry(&mut self, retry: &Trial, time_left: Duration) -> bool {
        let is_optional = retry.attempt == Attempt::RecoveryProbe { is_optional: true };
        let is_dropped = is_optional && retry.length > time_left;
        self.probes.is_running &= !is_dropped;
        if is_dropped && !retry.is_search() {
            self.report.add_note(format!(
                "no write was acknowledged after {}, and no time was left to run {}, which waits longer",
                retry.describe(),
                retry.name
            ));
        }
        !is_dropped
    }

    /// The repetition that is due after a run without a violation: of that run, or of a calibration run.
    pub(super) fn recovery_probe(
        &mut self,
        trial: &Trial,
        result: &RunResult,
        is_overloaded: bool,
    ) -> Option<Trial> {
        let own = self.own_probe(trial, result, is_overloaded);
        if own.is_some() || !trial.is_search() || self.probes.is_running {
            return own;
        }
        let deferred = self.probes.deferred.pop_front();
        self.probes.is_running = deferred.is_some();
        deferred
    }

    fn own_probe(
        &mut self,
        trial: &Trial,
        result: &RunResult,
        is_overloaded: bool,
    ) -> Option<Trial> {
        let usual = Duration::from_secs_f64(self.timing.pace().1 * USUAL_PACES);
        let latest_us = micros(trial.length.saturating_sub(usual + self.timing.restart));
        let unanswered = result.faults.iter().filter(|row| row.recovery_us.is_none());
        let silent_from_us = unanswered.filter_map(|row| row.healed_at_us).min();
        let is_silent_before = |limit_us| silent_from_us.is_some_and(|at_us| at_us < limit_us);
        let is_silent = is_silent_before(latest_us);
        // The final reads have already waited for `settle`, so their failure is no matter of slowness.
        let is_unreadable = result.checks.iter().any(|check| {
            check.outcome == Outcome::Inconclusive
                && check.cause == Some(InconclusiveCause::FinalReads)
        });
        if is_unreadable && self.is_claimed(trial) {
            let name = &trial.name;
            (self.report).add_note(format!("the final reads of {name} were incomplete"));
        }
        // The chat's clients retry until the end, and its checks require their acknowledgements.
        // A lock may stay taken for good after an indeterminate acquisition.
        let is_exempt = result.is_chat() || trial.workload == Model::Mutex;
        if !(is_silent || is_unreadable) || trial.attempt != Attempt::First || is_exempt {
            return None;
        }
        let mut probe = with_traffic_until_settled(trial, is_overloaded);
        if !trial.is_search() {
            if is_silent && matches!(trial.purpose, Purpose::Alone(_)) && self.is_claimed(trial) {
                self.probes.deferred.push_back(probe);
            }
            return None;
        }
        let (probes, length) = (&mut self.probes, probe.length);
        let is_mostly_silent = is_silent_before(micros(trial.length / 2));
        probes.mostly_silent += u32::from(is_mostly_silent);
        let is_forced = is_mostly_silent
            && probes.mostly_silent >= SILENT_RUNS.saturating_pow(probes.forced + 1);
        let is_optional = !is_unreadable && !is_forced && probes.has_recovered;
        probes.unreadable += u32::from(is_unreadable);
        let is_due = match is_unreadable {
            true => probes.unreadable <= MAX_UNREADABLE,
            false => !probes.is_running && (!is_optional || probes.budget >= length),
        };
        if !is_due {
            return None;
        }
        probes.forced += u32::from(is_forced);
        (probes.is_running, probes.budget) = (true, probes.budget.saturating_sub(length));
        probe.attempt = Attempt::RecoveryProbe { is_optional };
        Some(probe)
    }
}

/// An optional repetition of a trial, with traffic until its limit for recovery has passed.
fn with_traffic_until_settled(trial: &Trial, is_overloaded: bool) -> Trial {
    let settle = trial.settle * if is_overloaded { 2 } else { 1 };
    // The limit applies to every heal, and other faults may follow the first.
    let limit = (trial.length + settle).as_secs_f64().ceil();
    let (from, sessions) = (trial.length.as_secs_f64(), trial.servers.min(5) * 2);
    let load = format!(
        "\n  - {{at: {}, for: {}, load: {{clients: {sessions}, rate: 5/s}}}}\nfaults:\n",
        millis(from),
        millis(limit + 1.0),
    );
    let body = trial.body.replacen("\nfaults:\n", &load, 1);
    Trial {
        name: format!("{}-longer", trial.name),
        body: format!("{body}expect: {{recovered_within: {limit}s}}\n"),
        length: trial.length + Duration::from_secs_f64(limit + 1.0),
        attempt: Attempt::RecoveryProbe { is_optional: true },
        ..trial.clone()
    }
}
