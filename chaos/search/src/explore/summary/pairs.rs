//! The progress of a search through its pairs of an event and a fault kind, and of a call and a disruption.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::explore::disruption::Disruption;

/// The pairs of one call, including what the search has inherited.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CallCoverage {
    pub from: String,
    pub to: String,
    pub name: String,
    /// The tries in which each took effect.
    pub faults: BTreeMap<Disruption, u32>,
}

/// The counts include what the search has inherited.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct PairCounts {
    pub known: u64,
    /// The pairs whose fault has taken effect, and those among them for which this search was the first.
    pub tried: u64,
    pub new: u64,
}

impl PairCounts {
    /// The time that the untried pairs would take at the rate of a search of this duration; `None` if it tried no new pair.
    pub fn time_left(self, duration: Duration) -> Option<Duration> {
        let seconds = self
            .known
            .saturating_sub(self.tried)
            .saturating_mul(duration.as_secs());
        seconds.checked_div(self.new).map(Duration::from_secs)
    }
}
