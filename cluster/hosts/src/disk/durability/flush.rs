//! Writeback that ext4 starts at once when a file replaces another (`auto_da_alloc`).
//!
//! The file gets unwritten extents and its length in the running journal transaction. A commit that overtakes the data
//! therefore leaves a file of zeros. That window is short: once the writes complete, the extents are converted, and the next
//! commit makes the contents durable. This does not depend on `vm.dirty_expire_centisecs`, so it holds for
//! [`Keep::None`](paxosctl_faults::machine::Keep::None) too. `tests/hosts/ext4.rs` checks both ends of the window on real ext4.

use std::time::Duration;

use super::super::writeback_age::JOURNAL_COMMIT_AGE;
use super::{ChangeSeq, DirtyFile, DurabilityModel};

/// Upper bound on the time that the device takes to complete a write that was submitted.
const COMPLETED_AFTER: Duration = Duration::from_secs(1);

/// Writeback of all that was written to a file before `change`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Flush {
    /// The journal entry that allocates the extents.
    pub change: ChangeSeq,
    pub started: Duration,
}

impl DurabilityModel {
    /// The last change of a file that a flush made durable, if the journal survives up to `until`; 0 if there is none.
    pub(super) fn flushed(&self, contents: &DirtyFile, until: ChangeSeq) -> ChangeSeq {
        let until = until.max(self.committed);
        let is_durable = |flush: &&Flush| {
            let completed = flush.started + COMPLETED_AFTER;
            let Some(since) = self.ages.now().checked_sub(completed) else {
                return false;
            };
            // Either the commit timer has fired since, or a later change is committed.
            flush.change <= until
                && (since >= JOURNAL_COMMIT_AGE || until > self.ages.last_older_than(since))
        };
        let durable = contents.flushes.iter().rfind(is_durable);
        durable.map_or(0, |flush| flush.change)
    }
}
