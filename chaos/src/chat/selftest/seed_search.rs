//! Runs plans over successive seeds until a planted bug is detected, and without a bug to find false alarms.

use std::convert::Infallible;

use super::catalogue::{self, Trial};
use crate::chat::sim::{self, SimOptions};
use crate::saved::result::{RunResult, Verdict};
use crate::schedule;

/// The run that detected a bug.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Detection {
    pub seed: u64,
    /// The checks that failed.
    pub checks: Vec<String>,
    /// Message of the first failed check.
    pub message: String,
}

/// Result of one search for a bug.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SeedSearch {
    /// Number of runs, including the one that detected the bug.
    pub runs: u32,
    /// Total duration of the runs, in microseconds of cluster time.
    pub run_us: u64,
    pub caught: Option<Detection>,
}

/// Runs a bug's plan with successive seeds from `first_seed` until a check detects it, at most `max_runs` times.
/// Deterministic.
pub fn hunt(trial: Trial, first_seed: u64, max_runs: u32) -> SeedSearch {
    let source_plan = catalogue::plan(trial.plan);
    let found = search_seeds_with(first_seed, max_runs, |seed| {
        let options = SimOptions {
            plant: Some(trial.plant),
            ..SimOptions::default()
        };
        let plan = schedule::expand_random(&source_plan, seed);
        Ok::<RunResult, Infallible>(sim::run_and_check(&plan, seed, options))
    });
    let Ok(hunt) = found;
    hunt
}

/// Like [`hunt`], but calls `run` to execute each seed.
///
/// # Errors
/// The first error from `run`.
pub fn search_seeds_with<E>(
    first_seed: u64,
    max_runs: u32,
    mut run: impl FnMut(u64) -> Result<RunResult, E>,
) -> Result<SeedSearch, E> {
    let mut hunt = SeedSearch {
        runs: 0,
        run_us: 0,
        caught: None,
    };
    for seed in (first_seed..).take(max_runs as usize) {
        let result = run(seed)?;
        hunt.runs += 1;
        hunt.run_us += result.duration_us;
        if result.verdict == Verdict::Violated {
            hunt.caught = Some(Detection {
                seed,
                checks: result.violated().map(str::to_owned).collect(),
                message: result.first_reason(),
            });
            break;
        }
    }
    Ok(hunt)
}

/// Runs a plan without a bug and returns the failures reported, all of which are false alarms.
pub fn false_alarms(plan: &str, seed: u64) -> Vec<String> {
    let plan = schedule::expand_random(&catalogue::plan(plan), seed);
    failure_reasons(&sim::run_and_check(&plan, seed, SimOptions::default()))
}

/// The failures that a run reports. An inconclusive run has none.
pub fn failure_reasons(result: &RunResult) -> Vec<String> {
    match result.verdict {
        Verdict::Pass | Verdict::Inconclusive => Vec::new(),
        verdict => {
            let mut reasons = vec![format!("{} ({})", verdict.label(), result.command)];
            reasons.extend(result.reason_texts());
            reasons
        }
    }
}
