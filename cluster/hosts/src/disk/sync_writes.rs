//! Synchronous writes (`O_SYNC`, `O_DSYNC`), and the range that the fsync after each one covers.
//!
//! A write to a file opened with `O_SYNC` or `O_DSYNC`, or with the equivalent flags of `pwritev2`, returns once it is
//! durable. The kernel sends the write with these flags, usually followed, from the same thread, by an fsync that names
//! no range (`generic_write_sync`, in FUSE since Linux 4.14). ext4 writes back no other pages of the file in that case.
//!
//! With `O_DIRECT` there is no telling whether that fsync follows: it does not if the write was submitted by libaio or
//! io_uring and lies within the file. So such a write is synced before the response. The thread's next fsync is then
//! either for this write again, or the program's own fsync of the whole file.

use std::collections::BTreeMap;
use std::ops::Range;

use nix::libc;

/// The point at which a write becomes durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SyncMode {
    /// When the program syncs the file.
    Buffered,
    /// Likewise, for a mapped page that the kernel writes back.
    Mapped,
    /// At the thread's next fsync, which covers only this write.
    SyncFollows,
    /// Before the response. `data_only` means `fdatasync` semantics.
    Immediate { data_only: bool },
}

impl SyncMode {
    /// Derives the mode from the open flags or per-write flags.
    pub fn from_flags(flags: i32, is_writeback: bool) -> SyncMode {
        match (flags & libc::O_DSYNC != 0, flags & libc::O_DIRECT != 0) {
            (false, _) if is_writeback => SyncMode::Mapped,
            (false, _) => SyncMode::Buffered,
            (true, false) => SyncMode::SyncFollows,
            (true, true) => SyncMode::Immediate {
                data_only: flags & libc::O_SYNC != libc::O_SYNC,
            },
        }
    }
}

/// The synchronous write that a thread made with its last request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LastWrite {
    /// An fsync of only this range follows.
    Unsynced(Range<u64>),
    /// The write is already synced.
    Synced,
}

/// The last synchronous write of each thread, with its inode, by thread ID.
#[derive(Debug, Default)]
pub struct SyncWrites(BTreeMap<u32, (u64, LastWrite)>);

impl SyncWrites {
    /// Removes and returns the thread's last write. Called when the thread makes its next request.
    pub fn take(&mut self, thread: u32) -> Option<(u64, LastWrite)> {
        self.0.remove(&thread)
    }

    /// Records a write. `before` is the result of [`SyncWrites::take`]: a long write arrives in several requests.
    pub fn wrote(
        &mut self,
        thread: u32,
        node: u64,
        range: Range<u64>,
        before: Option<(u64, LastWrite)>,
    ) {
        let start = match before {
            Some((of, LastWrite::Unsynced(before))) if of == node && before.end == range.start => {
                before.start
            }
            _ => range.start,
        };
        self.put(thread, node, LastWrite::Unsynced(start..range.end));
    }

    /// Records that the thread's `O_DIRECT` write is durable.
    pub fn synced(&mut self, thread: u32, node: u64) {
        self.put(thread, node, LastWrite::Synced);
    }

    fn put(&mut self, thread: u32, node: u64, wrote: LastWrite) {
        // Threads outside the host's PID namespace have ID 0.
        if thread != 0 {
            self.0.insert(thread, (node, wrote));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_write_is_synced_whole() {
        let mut writes = SyncWrites::default();
        writes.wrote(7, 2, 100..200, None);
        let before = writes.take(7);
        writes.wrote(7, 2, 200..250, before);
        assert_eq!(writes.take(7), Some((2, LastWrite::Unsynced(100..250))));
        // The next fsync covers the whole file.
        assert_eq!(writes.take(7), None);
        // A non-adjacent write is not merged.
        writes.wrote(7, 2, 900..950, Some((2, LastWrite::Unsynced(100..250))));
        assert_eq!(writes.take(7), Some((2, LastWrite::Unsynced(900..950))));
    }
}
