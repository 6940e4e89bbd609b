//! FUSE data operations: read, write, truncate, fallocate and lseek.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;

use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, fallocate};
use nix::libc;
use nix::unistd::{Whence, lseek64};
use paxosctl_sim::preallocation::MIN_SPARSE_BYTES;

use super::durability::SECTOR;
use super::filesystem::FileSystem;
use super::fuse_protocol::ROOT;
use super::fuse_protocol::Response;
use super::inodes::errno;
use super::undo_log::{punch_hole, read_fully};

/// Maximum number of bytes saved for undoing a truncation.
const MAX_UNDO_BYTES: u64 = 1 << 30;

impl FileSystem {
    pub(super) fn read(
        &mut self,
        node: u64,
        offset: u64,
        length: u32,
        out: &mut Response,
    ) -> Result<(), Errno> {
        let file = self.inodes.file(node, false)?;
        self.faults
            .check_read(self.path_for_faults(node).as_deref())
            .map_err(errno)?;
        out.fill_with(length as usize, |bytes| read_fully(&file, offset, bytes))
            .map_err(errno)
    }

    /// The file's path relative to the disk's root, if an active fault rule needs it.
    pub(super) fn path_for_faults(&self, node: u64) -> Option<PathBuf> {
        self.faults.need_paths().then(|| self.relative_path(node))?
    }

    /// The file's path relative to the disk's root. `None` if it has no name.
    pub(super) fn relative_path(&self, node: u64) -> Option<PathBuf> {
        let path = self.inodes.path(node).ok()?;
        let top = self.inodes.path(ROOT).ok()?;
        path.strip_prefix(top).ok().map(PathBuf::from)
    }

    /// Returns the number of bytes written.
    pub(super) fn write(
        &mut self,
        node: u64,
        offset: u64,
        bytes: &[u8],
        strip_setuid: bool,
    ) -> Result<usize, Errno> {
        let (file, length) = self.writable(node)?;
        let path = self.path_for_faults(node);
        self.faults.check_write(path.as_deref()).map_err(errno)?;
        let end = offset + bytes.len() as u64;
        let saved = (self.undo_data)
            .save(&file, offset..end.min(length).max(offset), false)
            .map_err(errno)?;
        // Written zeros have blocks; holes and merely preallocated space do not.
        let data = || lseek64(&*file, offset as i64, Whence::SeekData);
        let is_new = saved.is_blank() && data().map_or(true, |data| data as u64 >= end);
        let new = match is_new {
            true => bytes.len() as u64,
            false => end.saturating_sub(length.max(offset)),
        };
        let mut cut = self
            .faults
            .write(path.as_deref(), bytes.len() as u64, new, true);
        if let Some(cut) = cut.as_mut().filter(|cut| cut.kills()) {
            cut.bytes = torn_length(offset..end, cut.bytes);
        }
        let all = bytes.len();
        let bytes = &bytes[..cut.as_ref().map_or(all, |cut| cut.bytes as usize)];
        let end = offset + bytes.len() as u64;
        if let Err(error) = file.write_all_at(bytes, offset) {
            // The write may have partly succeeded, so record all of it as unsynced.
            let now = file.metadata().map_err(errno)?.len();
            self.inodes.set_length(node, now);
            let change = self.durability.wrote(node, length, offset..end, true);
            self.record_write(change, node, offset, bytes.len());
            self.log_data_change(change, node, saved, false);
            return Err(errno(error));
        }
        self.inodes.set_length(node, length.max(end));
        let change = (self.durability).wrote(node, length, offset..end, is_new);
        self.record_write(change, node, offset, bytes.len());
        self.log_data_change(change, node, saved, false);
        if let Some(cut) = cut {
            let error = self.faults.report_short_write(&cut, all);
            if cut.kills() && self.blocks_torn_writes {
                return Err(super::filesystem::BLOCKED);
            }
            self.is_off |= cut.kills();
            if cut.kills() || bytes.is_empty() {
                return Err(errno(error));
            }
        }
        if strip_setuid {
            self.strip_setuid(node)?;
        }
        Ok(bytes.len())
    }

    /// Opens a file for writing and returns it with its length.
    fn writable(&mut self, node: u64) -> Result<(Arc<File>, u64), Errno> {
        let file = self.inodes.file(node, true)?;
        let length = self.inodes.length(node)?;
        Ok((file, length))
    }

    pub(super) fn resize(&mut self, node: u64, to: u64) -> Result<(), Errno> {
        let (file, length) = self.writable(node)?;
        if to == 0 {
            self.truncated_to_zero.insert(node);
        }
        if to != length {
            // A truncation too large to undo is durable at once, as if the journal had just committed.
            let too_large = length.saturating_sub(to) > MAX_UNDO_BYTES;
            let range = to..if too_large { to } else { length.max(to) };
            let saved = self.undo_data.save(&file, range, true).map_err(errno)?;
            file.set_len(to).map_err(errno)?;
            self.inodes.set_length(node, to);
            let change = self.durability.resized(node, length, to);
            self.log_data_change(change, node, saved, true);
            if too_large {
                self.commit(Some(node), change);
            }
        }
        Ok(())
    }

    /// Handles the close of a file.
    pub(super) fn closed(&mut self, node: u64) {
        self.inodes.closed(node);
        if self.truncated_to_zero.remove(&node) {
            let length = self.inodes.length(node).unwrap_or(0);
            self.durability.replaced(node, length);
        }
    }

    pub(super) fn allocate(
        &mut self,
        node: u64,
        offset: u64,
        length: u64,
        mode: i32,
    ) -> Result<(), Errno> {
        let flags = FallocateFlags::from_bits(mode).ok_or(Errno::EOPNOTSUPP)?;
        let (file, before) = self.writable(node)?;
        let end = offset.checked_add(length).ok_or(Errno::EFBIG)?;
        let keeps_length = flags.contains(FallocateFlags::FALLOC_FL_KEEP_SIZE);
        let after = if keeps_length {
            before
        } else {
            before.max(end)
        };
        let clears = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_ZERO_RANGE;
        // Only some modes change existing data.
        let changed = match flags.intersects(clears) {
            true => offset..end,
            false => before.min(end)..end,
        };
        let old = changed.start..changed.end.min(before).max(changed.start);
        if !flags.contains(FallocateFlags::FALLOC_FL_PUNCH_HOLE) {
            let path = self.path_for_faults(node);
            self.faults.allocate(path.as_deref()).map_err(errno)?;
        }
        let saved = self.undo_data.save(&file, old, true).map_err(errno)?;
        if flags.contains(FallocateFlags::FALLOC_FL_PUNCH_HOLE) {
            punch_hole(&file, offset..end).map_err(errno)?;
        } else if flags.is_empty() && length >= MIN_SPARSE_BYTES {
            file.set_len(after).map_err(errno)?;
        } else {
            fallocate(&*file, flags, offset as i64, length as i64)?;
        }
        self.inodes.set_length(node, after);
        if !keeps_length && end <= before {
            self.durability.reserved(node, before, end);
        }
        if !changed.is_empty() {
            let change = self.durability.cleared(node, before, changed, after);
            self.log_data_change(change, node, saved, true);
        }
        Ok(())
    }

    /// Handles `SEEK_DATA` and `SEEK_HOLE`.
    pub(super) fn seek(&mut self, node: u64, offset: u64, whence: i32) -> Result<u64, Errno> {
        let whence = match whence {
            libc::SEEK_DATA => Whence::SeekData,
            libc::SEEK_HOLE => Whence::SeekHole,
            _ => return Err(Errno::EINVAL),
        };
        let file = self.inodes.file(node, false)?;
        Ok(lseek64(&*file, offset as i64, whence)? as u64)
    }
}

/// The bytes that remain of a write that is cut after about `wanted`. Sector writes are atomic, and databases rely on
/// that, so a write within one sector is lost whole. Any other write keeps at least its first sector.
fn torn_length(write: std::ops::Range<u64>, wanted: u64) -> u64 {
    let first = (write.start + 1).next_multiple_of(SECTOR);
    match first < write.end {
        true => ((write.start + wanted) / SECTOR * SECTOR).max(first) - write.start,
        false => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_across_sectors_is_always_torn() {
        for (write, wanted, kept) in [(500..540, 3, 12), (0..2000, 1100, 1024), (0..512, 300, 0)] {
            assert_eq!(torn_length(write, wanted), kept);
        }
    }
}
