//! The progress of a search through its pairs of an event and a fault kind.

use std::time::Duration;

use serde::{Deserialize, Serialize};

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
