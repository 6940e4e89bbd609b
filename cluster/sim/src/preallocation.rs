//! Keeps large preallocations in memory sparse. On tmpfs, real pages would take a tenth of the CPU time of a run of etcd.

use std::os::fd::AsFd;

use nix::fcntl::{F_GET_SEALS, fcntl};
use nix::sys::stat::fstat;
use nix::sys::statfs::fstatfs;
use nix::unistd::ftruncate;

/// A preallocation of at least this size stays a hole.
pub const MIN_SPARSE_BYTES: u64 = 16 << 20;

/// Performs a call of `fallocate` by extending its file, and returns whether that was possible. If not, the kernel must perform the call.
pub fn extend_sparsely<F: AsFd>(args: &[u64; 6], file: impl FnOnce() -> nix::Result<F>) -> bool {
    let [_, mode, offset, length, ..] = *args;
    let extend = || {
        let (file, end) = (
            file().ok()?,
            i64::try_from(offset.checked_add(length)?).ok()?,
        );
        // Only files in memory have seals. Unlike `fstatfs`, this does not wait for a FUSE server, which a simulation may have stopped.
        fcntl(&file, F_GET_SEALS).ok()?;
        // A program may rely on the error of a file system that lacks the space.
        let system = fstatfs(&file).ok()?;
        let fits = length / system.block_size() as u64 <= system.blocks_available();
        (fits && fstat(&file).ok()?.st_size < end).then(|| ftruncate(&file, end).ok())?
    };
    mode as u32 == 0 && length >= MIN_SPARSE_BYTES && extend().is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::fcntl::{OFlag, open};
    use nix::sys::stat::Mode;

    #[test]
    fn only_a_large_extension_stays_a_hole() {
        let file = open(
            crate::PRIVATE_DIR,
            OFlag::O_TMPFILE | OFlag::O_RDWR,
            Mode::S_IRWXU,
        );
        let file = file.expect("a file on tmpfs");
        let extend = |mode, length| extend_sparsely(&[0, mode, 0, length, 0, 0], || Ok(&file));
        let (keep_size, large) = (libc::FALLOC_FL_KEEP_SIZE as u64, MIN_SPARSE_BYTES + 1);
        assert!(!extend(0, 4096) && !extend(keep_size, large) && !extend(0, 1 << 60));
        assert!(extend(0, large) && !extend(0, MIN_SPARSE_BYTES));
        let stat = fstat(&file).expect("its status");
        assert_eq!((stat.st_size as u64, stat.st_blocks), (large, 0));
    }
}
