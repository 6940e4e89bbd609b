//! The key `regression`: how a plan that was kept as a test must run to show its bug.

use crate::wilson::wilson;

/// The accepted probability that all runs pass although the bug is present.
const MISS_CHANCE: f64 = 0.05;
/// The same for a test that gets only the runs of the CI files.
const CI_MISS_CHANCE: f64 = 0.1;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Regression {
    pub runs: u32,
    pub is_simulated: bool,
}

impl Regression {
    pub(super) const MAX_RUNS: u32 = 100_000;
    /// The value of `--regression` in the files of docs/ci.
    pub const CI_RUNS: u32 = 20;

    /// Whether the runs of a CI job miss the bug at most one time in ten, at the lower confidence bound of its rate.
    pub fn is_reliable(failed: u32, runs: u32) -> bool {
        failed > 0
            && (1.0 - wilson(failed as usize, runs as usize).0).powf(Regression::CI_RUNS.into())
                <= CI_MISS_CHANCE
    }

    /// The runs that show a bug with 95 % probability, at the lower confidence bound of its rate. `None` without a failure.
    pub fn runs_for(failed: u32, runs: u32) -> Option<u32> {
        let lowest_rate = (failed > 0).then(|| wilson(failed as usize, runs as usize).0)?;
        Some(
            ((MISS_CHANCE.ln() / (-lowest_rate).ln_1p()).ceil() as u32)
                .clamp(1, Regression::MAX_RUNS),
        )
    }

    pub fn yaml(self) -> String {
        format!(
            "regression: {{runs: {}{}}}\n",
            self.runs,
            if self.is_simulated { ", sim: true" } else { "" }
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_runs_follow_from_the_lower_bound() {
        // The bounds are 72.2 %, 23.7 % and 1.79 %.
        assert_eq!(
            [10, 5, 1, 0].map(|failed| Regression::runs_for(failed, 10)),
            [Some(3), Some(12), Some(167), None]
        );
    }
}
