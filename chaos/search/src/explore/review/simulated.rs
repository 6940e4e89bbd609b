//! The runs that the deterministic supervisor leaves undecided.

use std::time::Duration;

use crate::explore::Explorer;
use crate::explore::summary::evidence::UndecidedRun;
use crate::explore::trial::Trial;
use paxosctl_engine::saved::result::{InconclusiveCause, RunResult, Verdict};

/// A run is given up if it takes this many times as long as any that finished.
const STUCK_FACTOR: u32 = 3;

impl Explorer {
    /// The real time after which a simulated run seems stuck.
    pub fn stuck_after(&self) -> Duration {
        self.durations.longest * STUCK_FACTOR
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
            Verdict::Interrupted if trial.candidate.is_saturating => {
                self.report.add_note(format!(
                    "{} had a saturating load, and was cancelled before its end",
                    trial.name
                ));
            }
            _ if trial.candidate.is_saturating => {}
            Verdict::Interrupted
                if !self.durations.longest.is_zero()
                    && took > self.durations.longest * (STUCK_FACTOR - 1) =>
            {
                reason = Some(format!(
                    "cancelled after {} s, far longer than other runs took; a server may be livelocked. Run its plan without --sim, or allow more time with --for",
                    took.as_secs()
                ));
            }
            Verdict::Interrupted => {}
            _ => self.durations.longest = self.durations.longest.max(took),
        }
        self.report.evidence.undecided_run = reason.map(|reason| UndecidedRun {
            run: trial.name.clone(),
            reason,
        });
        self.report.evidence.undecided_run.is_some()
    }
}
