//! Copies a run's files out of the simulation's private file system, and prepared data into a run.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{FileExt, PermissionsExt, symlink};
use std::path::Path;

use crc32c::crc32c_append;
use nix::unistd::{Whence, lseek};

/// The smallest page size, and thus a divisor of the offset of every hole.
const BLOCK_BYTES: usize = 4096;

/// Returns a checksum of the names, modes and contents. Sockets, FIFOs and devices are left out. A directory for which
/// `is_unsummed` holds is only copied.
pub(in crate::commands::run) fn copy_contents(
    from: &Path,
    to: &Path,
    is_unsummed: &dyn Fn(&Path) -> bool,
) -> io::Result<u32> {
    let mut total = 0_u32;
    // The order decides the inode numbers of the copies, which a simulation must repeat.
    let mut entries = fs::read_dir(from)?.collect::<io::Result<Vec<_>>>()?;
    entries.sort_by_key(fs::DirEntry::file_name);
    for entry in entries {
        let (from, to, found) = (entry.path(), to.join(entry.file_name()), entry.metadata()?);
        let mode = found.permissions().mode() & 0o777;
        let mut sum = 0;
        if found.is_dir() {
            fs::create_dir_all(&to)?;
            fs::set_permissions(&to, Permissions::from_mode(mode | 0o700))?;
            sum = copy_contents(&from, &to, is_unsummed)?;
            if is_unsummed(&from) {
                continue;
            }
        } else if found.is_file() {
            let copy = File::create(&to)?;
            copy.set_permissions(Permissions::from_mode(mode))?;
            copy.set_len(found.len())?;
            sum = copy_blocks(&File::open(&from)?, &copy)?;
            sum = crc32c_append(sum, &found.len().to_le_bytes());
        } else if found.is_symlink() {
            symlink(fs::read_link(&from)?, &to)?;
        }
        total = total.wrapping_add(crc32c_append(
            sum ^ mode,
            entry.file_name().as_encoded_bytes(),
        ));
    }
    Ok(total)
}

/// Copies a file, and checksums the blocks that are not all zeros. Holes make up most of a preallocated log, and where the kernel keeps
/// them must not change the checksum.
fn copy_blocks(from: &File, to: &File) -> io::Result<u32> {
    let (mut offset, mut sum, mut buffer) = (0, 0, vec![0; 32 * BLOCK_BYTES]);
    while let Ok(start) = lseek(from, offset as i64, Whence::SeekData) {
        offset = start as u64;
        let length = from.read_at(&mut buffer, offset)?;
        if length == 0 {
            break;
        }
        let (chunk_offset, mut data_bytes) = (offset, 0);
        for block in buffer[..length].chunks(BLOCK_BYTES) {
            if block != &[0; BLOCK_BYTES][..block.len()] {
                sum = crc32c_append(crc32c_append(sum, &offset.to_le_bytes()), block);
                data_bytes = (offset - chunk_offset) as usize + block.len();
            }
            offset += block.len() as u64;
        }
        to.write_all_at(&buffer[..data_bytes], chunk_offset)?;
    }
    Ok(sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checksum_depends_on_the_contents_and_not_on_holes() -> io::Result<()> {
        let checksum = |written_zeros: usize, offset: u64| {
            let (from, to) = (tempfile::tempdir()?, tempfile::tempdir()?);
            let log = File::create(from.path().join("log"))?;
            log.set_len(4 << 20)?;
            log.write_all_at(&vec![0; written_zeros], 0)?;
            log.write_all_at(b"entry", offset)?;
            let sum = copy_contents(from.path(), to.path(), &|_| false)?;
            assert!(fs::read(to.path().join("log"))? == fs::read(from.path().join("log"))?);
            io::Result::Ok(sum)
        };
        assert_eq!(checksum(0, 1 << 20)?, checksum(2 << 20, 1 << 20)?);
        assert_ne!(checksum(0, 1 << 20)?, checksum(0, 2 << 20)?);
        Ok(())
    }
}
