//! The position of lost writes among those that survived, which tells a lost tail from a lost store or an eviction.

use serde::{Deserialize, Serialize};

/// The lost elements of a set, log or queue, and the acknowledged writes around them that survived.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Loss {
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
