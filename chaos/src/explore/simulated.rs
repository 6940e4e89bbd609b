//! The additions to a search under the deterministic supervisor: stalled threads, crashes between file operations,
//! monotonic clocks that drift, and runs that the simulation leaves undecided.

use std::time::Duration;

use rand::RngExt;

use super::Explorer;
use super::candidate::fault::When;
use super::generate::schedule::Schedule;
use super::summary::evidence::UndecidedRun;
use super::trial::Trial;
use super::vocabulary::Vocabulary;
use crate::fault::monotonic_clock::MONOTONIC_CLOCK;
use crate::fault::pause::PAUSE;
use crate::fault::search::log_uniform;
use crate::result::{InconclusiveCause, RunResult, Verdict};

/// Shares of the runs.
const STALL_SHARE: f64 = 0.4;
const DRIFT_SHARE: f64 = 0.4;
pub(super) const CRASH_POINT_SHARE: f64 = 0.3;

/// A run is given up if it takes this many times as long as any that finished.
const STUCK_FACTOR: u32 = 3;

impl Explorer {
    /// The real time after which a simulated run seems stuck.
    pub fn stuck_after(&self) -> Duration {
        self.longest_run * STUCK_FACTOR
    }

    /// Whether the search waits for this run at its time limit. A run of an unclaimed kind cannot change the verdict, and
    /// often waits in vain for a recovery. A saturating load can take many minutes to simulate.
    pub fn awaits(&self, trial: &Trial) -> bool {
        self.is_claimed(trial) && !(self.profile.subject.is_simulated && trial.saturated.is_some())
    }

    /// Keeps the search from passing after a run that the simulation could not decide: its violation was withdrawn, or
    /// it was cancelled while it seemed stuck. Returns whether the report now refers to this run.
    pub(super) fn note_undecided_run(
        &mut self,
        trial: &Trial,
        result: &RunResult,
        took: Duration,
    ) -> bool {
        if !self.profile.subject.is_simulated
            || !self.is_claimed(trial)
            || self.report.evidence.undecided_run.is_some()
        {
            return false;
        }
        let withdrawn =
            (result.checks.iter()).find(|check| check.cause == Some(InconclusiveCause::Unmodelled));
        let mut reason = withdrawn.map(|check| format!("{}: {}", check.property, check.evidence));
        match result.verdict {
            Verdict::Interrupted if trial.saturated.is_some() => {
                self.report.add_note(format!(
                    "{} had a saturating load, and was cancelled before its end",
                    trial.name
                ));
            }
            _ if trial.saturated.is_some() => {}
            Verdict::Interrupted
                if !self.longest_run.is_zero() && took > self.longest_run * (STUCK_FACTOR - 1) =>
            {
                reason = Some(format!(
                    "cancelled after {} s, far longer than other runs took; a server may be livelocked. Run its plan without --sim, or allow more time with --for",
                    took.as_secs()
                ));
            }
            Verdict::Interrupted => {}
            _ => self.longest_run = self.longest_run.max(took),
        }
        self.report.evidence.undecided_run = reason.map(|reason| UndecidedRun {
            run: trial.name.clone(),
            reason,
        });
        self.report.evidence.undecided_run.is_some()
    }

    /// The longest stall of a plan, in seconds. A stall is a pause of one thread, so it needs that claim.
    pub(super) fn stalls(&self, trial_name: &str, pace: f64) -> Option<f64> {
        let mut rng = self.profile.rng(&format!("{trial_name} stalls"));
        let applies = self.profile.subject.is_simulated
            && self.profile.subject.is_observable()
            && self.profile.kinds.contains(PAUSE.name);
        // A stall that a failure detector notices would make a second server faulty.
        let most = if self.profile.subject.spares_majority() {
            0.05
        } else {
            3.0
        };
        (applies && rng.random_bool(STALL_SHARE)).then(|| log_uniform(&mut rng, 0.02, most) * pace)
    }
}

impl Schedule {
    /// Crashes after file operations. Each kind of operation on each kind of file is equally likely. The more often
    /// it occurs, the lower the probability of a crash at one occurrence.
    pub(super) fn crash_points(&mut self, vocabulary: &Vocabulary) {
        let operations = vocabulary.file_operations();
        for _ in 0..3 {
            let Some((event, count)) = self.event(&operations) else {
                return;
            };
            let percent = (200.0 / count.max(1) as f64).clamp(0.01, 50.0);
            let when = When {
                percent: Some(percent),
                ..event.on("any")
            };
            let (crash, down) = (self.crash("trigger()"), self.instant());
            self.add_triggered(when, 2, down, crash);
        }
    }

    /// A drift for the whole run, because a lease is wrong only if another fault cuts its holder off meanwhile.
    pub(super) fn drift(&mut self) {
        if self.kinds.contains(MONOTONIC_CLOCK.name) && self.chance(DRIFT_SHARE) {
            let leader = self.leader();
            let action = self.action(&MONOTONIC_CLOCK, &leader);
            self.add(0.0, self.end, action);
        }
    }
}
