//! The additions to a search under the deterministic supervisor: stalled threads, crashes between file operations, and
//! monotonic clocks that drift.

use rand::RngExt;

use super::Explorer;
use super::schedule::Schedule;
use super::vocabulary::Vocabulary;
use crate::fault::monotonic_clock::MONOTONIC_CLOCK;
use crate::fault::pause::PAUSE;
use crate::fault::search::{log_uniform, millis};

/// Shares of the runs.
const STALL_SHARE: f64 = 0.4;
const DRIFT_SHARE: f64 = 0.4;
pub(super) const CRASH_POINT_SHARE: f64 = 0.3;

impl Explorer {
    /// The `stalls` line of a plan. A stall is a pause of one thread, so it needs that claim.
    pub(super) fn stalls(&self, trial_name: &str, pace: f64) -> Option<String> {
        let mut rng = self.rng(&format!("{trial_name} stalls"));
        let applies = self.subject.is_simulated
            && self.subject.is_observable()
            && self.kinds.contains(PAUSE.name);
        // A stall that a failure detector notices would make a second server faulty.
        let most = if self.subject.spares_majority() {
            0.05
        } else {
            3.0
        };
        (applies && rng.random_bool(STALL_SHARE)).then(|| {
            format!(
                "stalls: {}\n",
                millis(log_uniform(&mut rng, 0.02, most) * pace)
            )
        })
    }
}

impl Schedule {
    /// Crashes after file operations. Each kind of operation on each kind of file is equally likely. The more often
    /// it occurs, the lower the probability of a crash at one occurrence.
    pub(super) fn crash_points(&mut self, vocabulary: &Vocabulary) {
        let operations = vocabulary.file_operations();
        for _ in 0..3 {
            let Some(event) = self.event(&operations) else {
                return;
            };
            let percent = (200.0 / event.count.max(1) as f64).clamp(0.01, 50.0);
            let when = format!("{}, probability: {percent:.2}%", event.on("any"));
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
