//! The position of lost writes among those that survived, which tells a lost tail from a lost store or an eviction.

use paxosctl_text::count;
use serde::{Deserialize, Serialize};

/// A loss is not said to be under a fault if this many later writes preceded the fault and survived. Fewer may have
/// taken another path than the lost ones.
const MIN_SURVIVORS: u64 = 10;

/// The lost elements of a set, log or queue, and the acknowledged writes around them that survived.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Loss {
    /// The lowest inclusive ranges of lost elements. Empty unless all are whole numbers of one key.
    pub ranges: Vec<[u64; 2]>,
    /// The number of further ranges.
    pub more_ranges: u64,
    /// The surviving writes that were acknowledged before the first lost write.
    pub survivors_before: u64,
    /// The surviving writes that were acknowledged between the first and the last lost write.
    pub survivors_between: u64,
    /// The surviving writes to the affected keys between the last lost write and the run's first fault.
    pub survivors_until_fault: u64,
}

impl Loss {
    /// Whether enough writes survived between the loss and the first fault to doubt that it is the cause.
    pub(crate) fn precedes_faults(&self) -> bool {
        self.survivors_until_fault >= MIN_SURVIVORS
    }

    /// `lost elements: 1–40, 42`
    pub(crate) fn elements_line(&self) -> Option<String> {
        let ranges = self.ranges.iter().map(|[first, last]| match first == last {
            true => first.to_string(),
            false => format!("{first}–{last}"),
        });
        let more = (self.more_ranges > 0)
            .then(|| format!("and {}", count(self.more_ranges, "more range")));
        let list = Vec::from_iter(ranges.chain(more)).join(", ");
        (!list.is_empty()).then(|| format!("lost elements: {list}"))
    }
}
