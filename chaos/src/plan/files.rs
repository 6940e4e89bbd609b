//! The files that plans name: their paths, and size-limited reading, since a path can name anything.

pub(super) use crate::system::paths::absolute;
use std::fs::File;
use std::io::{Error, ErrorKind, Read, Result};
use std::path::Path;

/// Plans and scripts are written by hand. A larger file is neither, and may be endless.
pub(super) const MAX_FILE_BYTES: u64 = 16 << 20;

/// Reads a file of at most `limit` bytes.
pub(super) fn read(path: &Path, limit: u64) -> Result<Vec<u8>> {
    crate::input_files::record(path);
    let mut bytes = Vec::new();
    let read = File::open(path)?.take(limit + 1).read_to_end(&mut bytes)?;
    if read as u64 > limit {
        let reason = format!("it is larger than {} MiB", MAX_FILE_BYTES >> 20);
        return Err(Error::new(ErrorKind::FileTooLarge, reason));
    }
    Ok(bytes)
}

/// The directory at which the relative paths in `file` start.
pub(super) fn dir_of(file: &Path) -> &Path {
    file.parent().unwrap_or(Path::new(""))
}
