//! Progress of a series: runs completed, runs that did not pass, and estimated time remaining.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use paxosctl_engine::under_test::ExecutionMode;
use serde_json::json;

use super::super::check_run::CheckedRun;
use crate::progress::ProgressBoard;

/// Minimum interval between progress lines when there is no progress bar. Lines are printed only when a run ends.
const REPORT_INTERVAL: Duration = Duration::from_secs(20);

pub(super) struct SeriesProgress<'a> {
    board: &'a ProgressBoard,
    /// `None` if no bar is displayed, or if there is only one run.
    bar: Option<ProgressBar>,
    jobs: usize,
    /// Set if a time budget, not a count, limits the series.
    budget: Option<TimeBudget>,
    state: Mutex<ProgressState>,
}

/// Time budget of a series. No run starts after it has elapsed.
#[derive(Debug, Clone, Copy)]
pub(super) struct TimeBudget {
    pub begun: Instant,
    pub duration: Duration,
}

impl TimeBudget {
    pub fn new(duration: Duration) -> TimeBudget {
        TimeBudget {
            begun: Instant::now(),
            duration,
        }
    }

    pub fn is_over(&self) -> bool {
        self.left().is_zero()
    }

    /// Remaining time; zero once elapsed.
    fn left(&self) -> Duration {
        self.duration.saturating_sub(self.begun.elapsed())
    }
}

struct ProgressState {
    processes: RunTimes,
    simulated: RunTimes,
    failed: usize,
    reported_at: Instant,
}

/// Counts and durations of the runs in one execution mode.
#[derive(Default)]
struct RunTimes {
    total: usize,
    done: usize,
    /// Total wall-clock time of the completed runs.
    took: Duration,
    /// Their total duration on the cluster's clock.
    lasted: Duration,
}

impl SeriesProgress<'_> {
    /// Tracks this many process and simulated runs, `jobs` at a time, or as many as fit in the time budget.
    pub fn new(
        board: &ProgressBoard,
        (processes, simulated): (usize, usize),
        jobs: usize,
        budget: Option<TimeBudget>,
    ) -> SeriesProgress<'_> {
        let runs = |total| RunTimes {
            total,
            ..RunTimes::default()
        };
        let total = processes + simulated;
        let length = budget.map_or(total as u64, |budget| budget.duration.as_secs());
        let bar = (total > 1 || budget.is_some()).then(|| board.series_bar(length));
        SeriesProgress {
            board,
            bar: bar.flatten(),
            jobs,
            budget,
            state: Mutex::new(ProgressState {
                processes: runs(processes),
                simulated: runs(simulated),
                failed: 0,
                reported_at: Instant::now(),
            }),
        }
    }

    /// Records a finished run with its duration and result.
    pub fn record_run(&self, mode: ExecutionMode, took: Duration, checked: Option<&CheckedRun>) {
        let result = checked.map(|checked| &checked.result);
        let is_pass = result.is_some_and(|result| result.passed());
        let mut state = self.state.lock().expect("nobody panics");
        let runs = match mode {
            ExecutionMode::Processes | ExecutionMode::Isolated | ExecutionMode::Deterministic => {
                &mut state.processes
            }
            ExecutionMode::Simulation => &mut state.simulated,
        };
        runs.done += 1;
        runs.took += took;
        runs.lasted += Duration::from_micros(result.map_or(0, |result| result.duration_us));
        state.failed += usize::from(!is_pass);
        let failed = state.failed;
        let total = state.processes.total + state.simulated.total;
        let done = state.processes.done + state.simulated.done;
        let (of, left, position) = match self.budget {
            Some(budget) => (None, budget.left(), budget.begun.elapsed().as_secs()),
            None => {
                let left = time_left(&state.processes, &state.simulated);
                (Some(total), left / self.jobs as u32, done as u64)
            }
        };
        let runs = of.map_or_else(|| done.to_string(), |total| format!("{done} of {total}"));
        let text = format!(
            "{runs} runs done, {failed} did not pass; about {} left",
            format_estimate(left)
        );
        if let Some(bar) = &self.bar {
            bar.set_position(position);
            bar.set_message(text);
        } else if of != Some(done) && state.reported_at.elapsed() >= REPORT_INTERVAL {
            state.reported_at = Instant::now();
            let object = json!({
                "type": "series", "made": done, "of": of, "not_passed": failed,
                "left_s": left.as_secs(),
            });
            self.board.report_progress(&text, &object);
        }
    }

    /// Clears the progress bar.
    pub fn finish(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

/// Estimates the sequential time of the remaining runs from the completed ones. Until a process run has finished, its
/// duration is estimated from the simulated runs' cluster time.
fn time_left(processes: &RunTimes, simulated: &RunTimes) -> Duration {
    let left = |runs: &RunTimes, took: Duration, done: usize| {
        took.mul_f64((runs.total - runs.done) as f64 / done.max(1) as f64)
    };
    let of_processes = match processes.done {
        0 => left(processes, simulated.lasted, simulated.done),
        done => left(processes, processes.took, done),
    };
    of_processes + left(simulated, simulated.took, simulated.done)
}

/// Formats a duration roughly: `40 s`, `3 min`, `2 h 10 min`.
fn format_estimate(time: Duration) -> String {
    let minutes = time.as_secs().div_ceil(60);
    match minutes {
        0 | 1 => format!("{} s", time.as_secs()),
        2..60 => format!("{minutes} min"),
        _ => format!("{} h {} min", minutes / 60, minutes % 60),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_left_is_estimated_from_the_runs_made() {
        let second = Duration::from_secs(1);
        let runs = |total, done, took: Duration, lasted| RunTimes {
            total,
            done,
            took,
            lasted,
        };
        let none = RunTimes::default();
        let some = runs(20, 5, 60 * second, 50 * second);
        assert_eq!(time_left(&some, &none), 180 * second);
        assert_eq!(time_left(&none, &some), 180 * second);
        let total = runs(20, 20, 60 * second, 50 * second);
        assert_eq!(time_left(&total, &none), Duration::ZERO);
        // None of the 4 process runs has finished, and a run lasts 10 s in simulation.
        let simulated = runs(4, 2, second, 20 * second);
        assert_eq!(
            time_left(&runs(4, 0, Duration::ZERO, Duration::ZERO), &simulated),
            41 * second
        );
        assert_eq!(format_estimate(Duration::from_secs(59)), "59 s");
        assert_eq!(format_estimate(Duration::from_secs(170)), "3 min");
        assert_eq!(
            format_estimate(Duration::from_secs(2 * 3600 + 590)),
            "2 h 10 min"
        );
    }
}
