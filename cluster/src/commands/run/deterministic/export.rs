//! Copies a run's files out of the simulation's private file system.

use std::fs::{self, File, Permissions};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use nix::unistd::{Whence, lseek};

/// Returns a checksum of the names, modes and contents. Sockets, FIFOs and devices are left out.
pub(super) fn copy_contents(from: &Path, to: &Path) -> io::Result<u32> {
    let mut total = 0_u32;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (from, to, found) = (entry.path(), to.join(entry.file_name()), entry.metadata()?);
        let mode = found.permissions().mode() & 0o777;
        let mut sum = 0;
        if found.is_dir() {
            fs::create_dir_all(&to)?;
            fs::set_permissions(&to, Permissions::from_mode(mode | 0o700))?;
            sum = copy_contents(&from, &to)?;
        } else if found.is_file() {
            let copy = File::create(&to)?;
            copy.set_permissions(Permissions::from_mode(mode))?;
            copy.set_len(found.len())?;
            sum = copy_data(&File::open(&from)?, &copy)?;
            sum = crc32c::crc32c_append(sum, &found.len().to_le_bytes());
        } else if found.is_symlink() {
            symlink(fs::read_link(&from)?, &to)?;
        }
        total = total.wrapping_add(crc32c::crc32c_append(
            sum ^ mode,
            entry.file_name().as_encoded_bytes(),
        ));
    }
    Ok(total)
}

/// Skips holes, which make up most of a preallocated log.
fn copy_data(mut from: &File, mut to: &File) -> io::Result<u32> {
    let (mut end, mut copy) = (0, crc32c::Crc32cWriter::new(to));
    while let Ok(start) = lseek(from, end, Whence::SeekData) {
        end = lseek(from, start, Whence::SeekHole)?;
        from.seek(SeekFrom::Start(start as u64))?;
        to.seek(SeekFrom::Start(start as u64))?;
        io::copy(
            &mut io::BufReader::with_capacity(128 << 10, from.take((end - start) as u64)),
            &mut copy,
        )?;
    }
    Ok(copy.crc32c())
}
