//! Counts the passing runs of a series in which a step was late, since a summary omits their reports.

use serde::{Deserialize, Serialize};

use super::text::{count, sanitize};
use crate::saved::result::RunResult;

/// The passing runs that have a [`RunResult::longest_delay`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DelayedPasses {
    runs: u64,
    first: Option<DelayedRun>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct DelayedRun {
    plan: String,
    seed: u64,
    longest_delay: String,
}

impl DelayedPasses {
    pub fn add(&mut self, result: &RunResult) {
        if let Some(delay) = result.longest_delay.as_ref().filter(|_| result.passed()) {
            let first = Some(DelayedRun {
                plan: result.plan.clone(),
                seed: result.seed,
                longest_delay: delay.clone(),
            });
            self.merge(DelayedPasses { runs: 1, first });
        }
    }

    pub fn merge(&mut self, other: DelayedPasses) {
        if self.is_empty() {
            self.first = other.first;
        }
        self.runs = self.runs.saturating_add(other.runs);
    }

    pub fn is_empty(&self) -> bool {
        self.runs == 0
    }

    pub fn note(&self) -> Option<String> {
        let first = self.first.as_ref()?;
        Some(format!(
            "note: the planned timing was not tested in {} ({}, seed {}: {})",
            count(self.runs, "passing run"),
            sanitize(&first.plan),
            first.seed,
            sanitize(&first.longest_delay)
        ))
    }
}
