//! Estimates the duration of a run from those of recent runs.

use std::collections::VecDeque;
use std::time::Duration;

use super::trial::Trial;

const RECENT_RUNS: usize = 7;

#[derive(Debug, Default)]
pub(super) struct Durations {
    /// For each recent run, the seconds beyond its traffic, and the seconds per unit of effort.
    recent: VecDeque<[f64; 2]>,
    /// The fastest restart of each recent run that had one.
    restarts: VecDeque<Duration>,
    /// The most real time that a simulated run without a saturating load took.
    pub longest: Duration,
}

impl Durations {
    pub fn add(&mut self, trial: &Trial, took: Duration) {
        self.recent.push_front([
            took.saturating_sub(trial.length()).as_secs_f64(),
            took.as_secs_f64() / trial.candidate.effort(),
        ]);
        self.recent.truncate(RECENT_RUNS);
    }

    /// Adds the fastest restart of a run, and returns the median.
    pub fn add_restart(&mut self, fastest: Duration) -> Duration {
        self.restarts.push_front(fastest);
        self.restarts.truncate(RECENT_RUNS);
        let mut sorted = Vec::from(self.restarts.clone());
        sorted.sort_unstable();
        sorted[sorted.len() / 2]
    }

    /// In real time, a run takes its traffic and an overhead. A simulation takes time in proportion to its work.
    pub fn expected(&self, trial: &Trial, is_simulated: bool) -> Duration {
        let mut values = Vec::from_iter(self.recent.iter().map(|it| it[usize::from(is_simulated)]));
        values.sort_by(f64::total_cmp);
        match values.get(values.len().saturating_sub(1) / 2) {
            Some(median) if is_simulated => {
                Duration::from_secs_f64(median * trial.candidate.effort())
            }
            median => trial.length() + Duration::from_secs_f64(median.copied().unwrap_or(0.0)),
        }
    }
}
