//! What a disk has kept when its machine lost its power.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// So long after a write at most, Linux has brought it to the disk by itself: it waits 30 s, and 5 s more for its journal.
pub const WRITTEN_OUT_AFTER: Duration = Duration::from_secs(35);

/// What a disk that loses its power has kept of what was not synced.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Keep {
    /// Nothing.
    #[default]
    None,
    /// What was written first, up to some moment.
    Prefix,
    /// Any of it, in whatever order the disk wrote.
    Any,
}

impl Keep {
    /// Each with its name in plans.
    pub const NAMES: [(&str, Keep); 3] = [
        ("none", Keep::None),
        ("prefix", Keep::Prefix),
        ("any", Keep::Any),
    ];
}

/// What a power loss took away.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lost {
    /// Files with other contents than before, as they are called in the directory.
    pub files: Vec<String>,
    /// What was written to them and is gone.
    pub bytes: u64,
    /// Of these bytes, those that were written so long ago that Linux has written them out by itself.
    #[serde(default)]
    pub old_bytes: u64,
    /// Of these bytes, those that a sync failed to write, which Linux does not try again. They are not among the old ones.
    #[serde(default)]
    pub failed_bytes: u64,
    /// Files that were made, renamed, linked or removed, and are not any more.
    pub names: u64,
}
