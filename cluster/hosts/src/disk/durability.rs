//! Durability model: a state machine that tracks which changes to a disk would survive a power loss.
//!
//! The model follows ext4 with its default options, and was compared with the crash states of a virtual machine (Linux
//! 6.1). The names in parentheses are mount options in the kernel's `Documentation/admin-guide/ext4.rst`:
//!
//! - There is one journal, which records directory entries, lengths and holes in order. An fsync of a directory commits
//!   all of it; an fsync of a file commits the part that [`FsyncScopes`] specifies.
//! - File data becomes durable when *that* file is synced. Until then each page may be lost or kept independently
//!   (`delalloc`).
//! - Block allocations are journaled too: data in new blocks survives only if all earlier journal entries do. Appended
//!   data may be lost while the new length survives, which leaves zeros.
//! - A file that replaces another by a rename, or was truncated to zero, rewritten and closed, gets its blocks and
//!   length with the next commit (`auto_da_alloc`). Its data is likely to be durable by then, but that is "still not a
//!   guarantee" (kernel commit 0e2027045): when the directory was synced immediately, one power cut in ten left zeros.
//!   The window closes within seconds: see [`flush`].
//! - A truncation zeroes the rest of its last page immediately. That page, with later writes to it, may survive
//!   although the truncation is lost.
//! - Data whose writeback failed is dropped: a later fsync succeeds without it. The kernel marks such pages clean
//!   (Rebello et al., "Can Applications Recover from fsync Failures?", 2020).
//!
//! The kernel also writes back in the background: see [`JOURNAL_COMMIT_AGE`] and [`WRITEBACK_AGE`]. No program may rely
//! on that, so only the worst case, `keep: none`, ignores it and loses those changes too.
//!
//! ext4 permits every other loss in the model, so a system that depends on the lost data has a bug. `sync` and `syncfs`
//! count as an fsync of every file and directory.
//!
//! The virtual machine's disk lost power at 190 random points in 3,400 file operations, in half of them also dropping
//! part of its write cache. These rules allowed the resulting files each time. `tests/hosts/ext4.rs` repeats such a
//! comparison on the running kernel.

mod crash_state;
mod extents;
mod flush;
mod pages;
mod recorded_op;
mod writeback;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::fsync_scope::FsyncScopes;
use super::writeback_age::{ChangeAges, JOURNAL_COMMIT_AGE, WRITEBACK_AGE};
pub use crash_state::{CrashChoice, Scenario};
pub use extents::Condition;
pub(super) use extents::rarest_first;
use flush::Flush;
pub use recorded_op::{OpLog, RecordedOp};
use writeback::{Writeback, pages};

/// Page size in bytes: the unit of writeback.
pub const PAGE: u64 = 4096;
/// Sector size in bytes: the unit of atomic writes.
pub const SECTOR: u64 = 512;

/// Sequence number of a change, starting at 1.
pub type ChangeSeq = u64;
/// Unique identifier of a file.
pub type FileId = u64;
/// Byte range that covers a file of any length.
pub const WHOLE_FILE: Range<u64> = 0..u64::MAX;

/// Tracks all changes that a power loss may undo.
#[derive(Debug, Default)]
pub struct DurabilityModel {
    last: ChangeSeq,
    ages: ChangeAges,
    journal: Vec<JournalEntry>,
    /// The journal is durable up to this change.
    committed: ChangeSeq,
    fsync_scopes: FsyncScopes,
    files: BTreeMap<FileId, DirtyFile>,
    /// Log of the calls made to the model, while recording.
    log: Option<OpLog>,
}

/// An uncommitted journal entry.
#[derive(Debug, Clone, Copy)]
struct JournalEntry {
    change: ChangeSeq,
    kind: EntryKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum EntryKind {
    Names,
    /// A [`DataChangeKind::Truncated`] or [`DataChangeKind::Reserved`] of this file.
    Contents(FileId),
}

#[derive(Debug, Clone, Default)]
struct DirtyFile {
    /// The file's length on disk.
    durable_length: u64,
    /// Unsynced changes, oldest first.
    steps: Vec<DataChange>,
    /// Writeback that is started for some of the steps, oldest first.
    flushes: Vec<Flush>,
}

/// An unsynced change of a file's data, or its still unsynced part.
#[derive(Debug, Clone)]
struct DataChange {
    change: ChangeSeq,
    range: Range<u64>,
    kind: DataChangeKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DataChangeKind {
    /// `is_new`: the write needs newly allocated blocks.
    Written { is_new: bool },
    /// Writeback failed and will not be retried.
    Failed,
    /// A journaled truncation or hole. `length` is the file's new length, if that changed.
    Truncated { length: Option<u64> },
    /// A journaled allocation up to `to`, which reads as zeros until the data is written back.
    Reserved { to: u64 },
}

/// The changes that an fsync makes durable, fixed when it starts. Concurrent changes may still be lost.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct SyncScope {
    /// Writes to the file up to this change.
    contents: ChangeSeq,
    /// Journal entries up to this change.
    journal: ChangeSeq,
}

/// The changes that a power loss undoes.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Loss {
    /// Lost changes of directory entries, newest first.
    pub dir_changes: Vec<ChangeSeq>,
    /// Number of lost journal entries, including those changes.
    pub lost_entries: usize,
    pub files: Vec<LostContents>,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct LostContents {
    pub file: FileId,
    /// Byte ranges to restore to their contents before a change, newest change first.
    pub parts: Vec<(ChangeSeq, Range<u64>)>,
    /// The file's length after the power loss.
    pub length: u64,
    /// Offsets of the pages that are lost but could have survived.
    pub pages: Vec<u64>,
}

impl SyncScope {
    /// Extends the scope of a directory's sync to the data that was written before it.
    pub fn with_contents(self) -> SyncScope {
        SyncScope {
            contents: self.journal,
            ..self
        }
    }
}

impl DurabilityModel {
    /// Advances the model's monotonic clock to `now`.
    pub fn set_time(&mut self, now: Duration) {
        self.ages.set_time(now);
    }

    /// Whether a power loss may change the file's contents.
    pub fn is_dirty(&self, file: FileId) -> bool {
        self.files.contains_key(&file)
    }

    /// The files that have unsynced changes.
    pub fn dirty_files(&self) -> impl Iterator<Item = FileId> {
        self.files.keys().copied()
    }

    fn next_seq(&mut self) -> ChangeSeq {
        self.last += 1;
        self.ages.record(self.last);
        self.last
    }

    fn push_change(
        &mut self,
        file: FileId,
        length: u64,
        range: Range<u64>,
        kind: DataChangeKind,
    ) -> ChangeSeq {
        let change = self.next_seq();
        let contents = self.files.entry(file).or_insert_with(|| DirtyFile {
            durable_length: length,
            ..DirtyFile::default()
        });
        contents.steps.push(DataChange {
            change,
            range,
            kind,
        });
        change
    }

    fn append_entry(&mut self, change: ChangeSeq, kind: EntryKind) -> ChangeSeq {
        self.journal.push(JournalEntry { change, kind });
        change
    }

    fn append_data_entry(&mut self, change: ChangeSeq, file: FileId) -> ChangeSeq {
        self.fsync_scopes.record(file, change, true);
        self.append_entry(change, EntryKind::Contents(file))
    }

    /// Records a write to a file that was `length` long. `is_new` says whether it may have needed new blocks; an append
    /// always does.
    pub fn wrote(
        &mut self,
        file: FileId,
        length: u64,
        range: Range<u64>,
        is_new: bool,
    ) -> ChangeSeq {
        self.record(|| RecordedOp::Wrote {
            file,
            length,
            range: range.clone(),
            is_new,
        });
        let is_new = is_new || range.end > length;
        let change = self.push_change(file, length, range, DataChangeKind::Written { is_new });
        self.fsync_scopes.record(file, change, is_new);
        change
    }

    /// Records that a file was truncated or extended from `length` to `to`.
    pub fn resized(&mut self, file: FileId, length: u64, to: u64) -> ChangeSeq {
        self.record(|| RecordedOp::Resized { file, length, to });
        let kind = DataChangeKind::Truncated { length: Some(to) };
        let change = self.push_change(file, length, length.min(to)..u64::MAX, kind);
        // The kernel zeroes the rest of the last page at once, and may write it back before the journal commits.
        let rest = to..to.next_multiple_of(PAGE).min(length);
        if !rest.is_empty()
            && let Some(DirtyFile { steps, .. }) = self.files.get_mut(&file)
        {
            let kind = DataChangeKind::Written { is_new: false };
            let range = rest;
            let cleared = DataChange {
                change,
                range,
                kind,
            };
            steps.insert(steps.len() - 1, cleared);
        }
        self.append_data_entry(change, file)
    }

    /// Records that a range became a hole or zeros, which may have extended the file.
    pub fn cleared(&mut self, file: FileId, length: u64, range: Range<u64>, to: u64) -> ChangeSeq {
        self.record(|| RecordedOp::Cleared {
            file,
            length,
            range: range.clone(),
            to,
        });
        let longer = (to != length).then_some(to);
        let change = self.push_change(
            file,
            length,
            range,
            DataChangeKind::Truncated { length: longer },
        );
        self.append_data_entry(change, file)
    }

    /// Records a change of directory entries or other journaled metadata of these files, which may be new.
    pub fn changed_metadata(&mut self, files: &[FileId], are_new: bool) -> ChangeSeq {
        self.record(|| RecordedOp::Named {
            files: files.to_vec(),
            are_new,
        });
        let change = self.next_seq();
        for file in files {
            self.fsync_scopes.record(*file, change, are_new);
        }
        self.append_entry(change, EntryKind::Names)
    }

    /// Records that the file replaced another, or was truncated to zero, rewritten and closed (`auto_da_alloc`). Its
    /// data then gets its blocks; an overwrite of existing blocks gains no guarantee.
    pub fn replaced(&mut self, file: FileId, length: u64) {
        self.record(|| RecordedOp::Replaced { file, length });
        let Some(contents) = self.files.get(&file) else {
            return;
        };
        let is_written = |step: &&DataChange| matches!(step.kind, DataChangeKind::Written { .. });
        let mut before = contents.steps.iter().rev().skip_while(is_written);
        let was_empty = match before.next() {
            None => contents.durable_length == 0,
            Some(step) => step.kind == DataChangeKind::Truncated { length: Some(0) },
        };
        if was_empty && length > 0 {
            let kind = DataChangeKind::Reserved { to: length };
            let change = self.push_change(file, length, 0..0, kind);
            // If the data was written back earlier, this entry adds nothing.
            self.append_entry(change, EntryKind::Contents(file));
            let started = self.ages.now();
            let flush = Flush { change, started };
            (self.files.entry(file)).and_modify(|contents| contents.flushes.push(flush));
        }
    }

    /// Records an allocation in a file that was `length` long.
    pub fn reserved(&mut self, file: FileId, length: u64, to: u64) -> ChangeSeq {
        self.record(|| RecordedOp::Reserved { file, length, to });
        let change = self.push_change(file, length, 0..0, DataChangeKind::Reserved { to });
        self.append_data_entry(change, file)
    }

    /// Scope of an fsync of the file that starts now.
    pub fn sync_scope(&self, file: FileId, data_only: bool) -> SyncScope {
        SyncScope {
            contents: self.last,
            journal: self.fsync_scopes.get(file, data_only),
        }
    }

    /// Scope of an fsync of a directory that starts now.
    pub fn dir_sync_scope(&self) -> SyncScope {
        SyncScope {
            contents: 0,
            journal: self.last,
        }
    }

    /// Records an fsync of the pages in `part`. Returns the changes that became durable.
    pub fn synced(&mut self, file: FileId, scope: SyncScope, part: &Range<u64>) -> Vec<ChangeSeq> {
        self.record(|| RecordedOp::Synced {
            file,
            extent: scope,
            part: part.clone(),
        });
        let part = pages(part);
        if let Some(contents) = self.files.get_mut(&file) {
            contents.split(&part);
        }
        let until = scope.contents;
        self.commit(scope.journal, Some((file, Writeback { until, part })))
    }

    /// Records a journal commit, and optionally the writeback of one file up to a change. Returns the changes that
    /// became durable.
    pub fn committed(
        &mut self,
        until: ChangeSeq,
        file: Option<(FileId, ChangeSeq)>,
    ) -> Vec<ChangeSeq> {
        self.record(|| RecordedOp::Committed { until, file });
        self.commit(
            until,
            file.map(|(file, until)| (file, Writeback::all(until))),
        )
    }

    /// Whether background writeback has covered this write.
    pub fn is_written_back(&self, change: ChangeSeq) -> bool {
        change <= self.ages.last_older_than(WRITEBACK_AGE)
    }

    /// Byte ranges of the file whose fsync failed, by the change that wrote them.
    pub fn failed_ranges(&self, file: FileId) -> BTreeMap<ChangeSeq, Vec<Range<u64>>> {
        let steps = self
            .files
            .get(&file)
            .into_iter()
            .flat_map(|contents| &contents.steps);
        let mut failed: BTreeMap<ChangeSeq, Vec<Range<u64>>> = BTreeMap::new();
        for step in steps.filter(|step| step.kind == DataChangeKind::Failed) {
            failed
                .entry(step.change)
                .or_default()
                .push(step.range.clone());
        }
        failed
    }

    /// The last change covered by the kernel's periodic journal commit, if that includes an unsynced entry.
    pub fn background_commit(&self) -> Option<ChangeSeq> {
        let until = self.ages.last_older_than(JOURNAL_COMMIT_AGE);
        let first = self.journal.first()?;
        (first.change <= until).then_some(until)
    }

    fn commit(&mut self, until: ChangeSeq, file: Option<(FileId, Writeback)>) -> Vec<ChangeSeq> {
        let mut durable = Vec::new();
        // Files with something to commit, and how far each is written back.
        let mut affected = BTreeMap::new();
        affected.extend(file);
        self.committed = self.committed.max(until);
        self.fsync_scopes.committed(until);
        self.journal.retain(|entry| {
            if entry.change > until {
                return true;
            }
            match entry.kind {
                EntryKind::Names => durable.push(entry.change),
                EntryKind::Contents(file) => {
                    affected.entry(file).or_insert(Writeback::all(0));
                }
            }
            false
        });
        for (file, written) in affected {
            let Some(contents) = self.files.get_mut(&file) else {
                continue;
            };
            contents.commit(until, &written, &mut durable);
            if contents.steps.is_empty() {
                self.files.remove(&file);
            }
        }
        durable
    }

    /// Records a sync of the file system that began with this [`Self::dir_sync_scope`]. `None` if it covers every change: nothing
    /// has changed since, and no sync has failed.
    pub fn synced_everything(&mut self, scope: SyncScope) -> Option<Vec<ChangeSeq>> {
        let mut steps = self.files.values().flat_map(|contents| &contents.steps);
        if scope.journal == self.last && steps.all(|step| step.kind != DataChangeKind::Failed) {
            return None;
        }
        let scope = scope.with_contents();
        let mut files = Vec::from_iter(self.files.keys().copied());
        files.push(super::fuse_protocol::ROOT);
        Some(
            files
                .into_iter()
                .flat_map(|file| self.synced(file, scope, &WHOLE_FILE))
                .collect(),
        )
    }

    /// Makes all changes so far durable.
    pub fn sync_all(&mut self) {
        self.record(|| RecordedOp::Settled);
        self.journal.clear();
        self.fsync_scopes = FsyncScopes::default();
        self.files.clear();
    }

    /// Records a failed fsync of a part of the file: its dirty pages are never written back.
    pub fn sync_failed(&mut self, file: FileId, scope: SyncScope, part: &Range<u64>) {
        self.record(|| RecordedOp::SyncFailed {
            file,
            extent: scope,
            part: part.clone(),
        });
        let Some(contents) = self.files.get_mut(&file) else {
            return;
        };
        let part = pages(part);
        contents.split(&part);
        let until = scope.contents;
        let written = Writeback { until, part };
        for step in &mut contents.steps {
            if written.covers(step) {
                step.kind = DataChangeKind::Failed;
            }
        }
    }

    /// Drops a file whose deletion is durable. Returns the changes that no longer matter.
    pub fn forget(&mut self, file: FileId) -> Vec<ChangeSeq> {
        self.record(|| RecordedOp::Forgot { file });
        let contents = self.files.remove(&file).unwrap_or_default();
        let mut changes: Vec<ChangeSeq> = contents.steps.iter().map(|step| step.change).collect();
        changes.dedup();
        changes
    }

    /// Number of uncommitted journal entries.
    pub fn journal_length(&self) -> usize {
        self.journal.len()
    }
}

#[cfg(test)]
#[path = "durability_tests.rs"]
pub(super) mod tests;
