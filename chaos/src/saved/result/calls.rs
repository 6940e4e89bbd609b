//! The observed calls of a run, by caller, callee and name.

use serde::{Deserialize, Serialize};

use crate::saved::record::{CallLevel, CallOrigin, CallOutcome};

/// The calls of one name from one host to one port.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CallRow {
    /// The kind of program that called: `load`, `client`, `check` or `node`. Only the load's calls are judged.
    #[cfg_attr(test, schemars(with = "String"))]
    pub origin: CallOrigin,
    pub caller: String,
    pub callee: String,
    pub port: u16,
    /// `request` if the calls were decoded, `turn` in TLS or another protocol, `undecoded` in a stream that a decoder could not follow, or
    /// `connection` for failed attempts to connect or log in.
    #[cfg_attr(test, schemars(with = "String"))]
    pub level: CallLevel,
    /// A template, such as `POST /orders/?`.
    pub name: String,
    /// The calls that ended before the first fault; all calls in a run without faults.
    pub before: CallPeriod,
    /// The calls that overlap the time from the first fault to the last heal.
    pub during: CallPeriod,
    /// The calls that started after the last heal.
    pub after: CallPeriod,
}

/// The calls of a row in one period of the run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CallPeriod {
    /// By outcome, and then the most frequent first.
    pub counts: Vec<CallCount>,
    /// The median latency of the calls that succeeded, were answered or were refused, to within a fifth.
    pub p50_us: Option<u64>,
    pub p99_us: Option<u64>,
}

/// The calls with one outcome and one code.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CallCount {
    /// `succeeded`, `answered` (with an unknown meaning), `refused`, `failed` or `unanswered`.
    #[cfg_attr(test, schemars(with = "String"))]
    pub outcome: CallOutcome,
    /// The status or error code, such as `503`, or the end of the connection, such as `reset`.
    pub code: Option<String>,
    pub count: u64,
}

impl CallRow {
    pub fn periods(&self) -> [&CallPeriod; 3] {
        [&self.before, &self.during, &self.after]
    }

    /// The calls with this outcome in the whole run.
    pub fn count(&self, outcome: CallOutcome) -> u64 {
        self.periods()
            .iter()
            .map(|period| period.count(outcome))
            .sum()
    }

    pub fn total(&self) -> u64 {
        let counts = self.periods().into_iter().flat_map(|period| &period.counts);
        counts.map(|calls| calls.count).sum()
    }

    /// The calls that failed or were not answered.
    pub fn unserved(&self) -> u64 {
        self.count(CallOutcome::Failed) + self.count(CallOutcome::Unanswered)
    }
}

impl CallPeriod {
    pub fn count(&self, outcome: CallOutcome) -> u64 {
        let counts = self.counts.iter().filter(|calls| calls.outcome == outcome);
        counts.map(|calls| calls.count).sum()
    }
}
