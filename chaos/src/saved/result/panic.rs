//! Panics and uncaught exceptions that their processes outlived.

use std::fmt;

use paxosctl_text::{count, grouped, sanitize, timestamp};
use serde::{Deserialize, Serialize};

use super::{RunResult, Verdict};
use crate::crash_report::panic_cause;
use crate::saved::record::Occurrence;

/// The panics or uncaught exceptions of one server that have the same message, apart from its numbers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PanicRow {
    pub server: String,
    /// The time of the first; 0 if the cluster was still starting.
    pub at_us: u64,
    pub count: u64,
    pub message: String,
}

impl PanicRow {
    pub(crate) fn new(panic: &Occurrence) -> PanicRow {
        PanicRow {
            server: sanitize(&panic.server),
            at_us: panic.at_us,
            count: panic.count,
            message: sanitize(&panic.text),
        }
    }

    /// The part of the message that is the same in every run.
    pub(crate) fn cause(&self) -> String {
        panic_cause(&self.message)
    }
}

/// `s1 panicked at 1.702s: thread 'flush' panicked at …`
impl fmt::Display for PanicRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} panicked ", self.server)?;
        if self.count > 1 {
            write!(f, "{} times, first ", grouped(self.count))?;
        }
        match self.at_us {
            0 => write!(f, "during startup: {}", self.message),
            at_us => write!(f, "at {}: {}", timestamp(at_us), self.message),
        }
    }
}

/// The runs of a series or a search that had a panic, and passed all the same.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PanicTally {
    runs: u64,
    /// A panic of the first of these runs.
    example: Option<String>,
}

impl PanicTally {
    pub fn is_empty(&self) -> bool {
        self.runs == 0
    }

    pub fn add(&mut self, result: &RunResult) {
        if result.verdict == Verdict::Pass
            && let Some(panic) = result.panics.first()
        {
            self.runs += 1;
            self.example
                .get_or_insert_with(|| format!("with seed {}, {panic}", result.seed));
        }
    }

    pub fn merge(&mut self, other: PanicTally) {
        self.runs += other.runs;
        self.example = self.example.take().or(other.example);
    }

    /// `in 2 passing runs; with seed 7, s1 panicked at …`
    pub fn summary(&self) -> Option<String> {
        let example = sanitize(self.example.as_ref()?);
        Some(format!("in {}; {example}", count(self.runs, "passing run")))
    }
}
