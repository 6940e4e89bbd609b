//! Counts the passing runs of a series in which a step was late, since a summary omits their reports.

use serde::{Deserialize, Serialize};

use super::text::{count, sanitize};
use crate::result::RunResult;

/// The passing runs that have a [`RunResult::longest_delay`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DelayedPasses {
    runs: u64,
    /// The plan, seed and delay of the first run.
    example: String,
}

impl DelayedPasses {
    pub fn add(&mut self, result: &RunResult) {
        if let Some(delay) = result.longest_delay.as_ref().filter(|_| result.passed()) {
            let example = format!("{}, seed {}: {delay}", result.plan, result.seed);
            self.merge(DelayedPasses { runs: 1, example });
        }
    }

    pub fn merge(&mut self, other: DelayedPasses) {
        if self.is_empty() {
            self.example = other.example;
        }
        self.runs = self.runs.saturating_add(other.runs);
    }

    pub fn is_empty(&self) -> bool {
        self.runs == 0
    }

    pub fn note(&self) -> Option<String> {
        let (runs, example) = (count(self.runs, "passing run"), sanitize(&self.example));
        (!self.is_empty())
            .then(|| format!("note: the planned timing was not tested in {runs} ({example})"))
    }
}
