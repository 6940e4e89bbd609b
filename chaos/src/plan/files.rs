//! The files that plans name: their paths, and size-limited reading, since a path can name anything.

use std::fs::File;
use std::io::{Error, ErrorKind, Read, Result};
use std::path::{Path, PathBuf};

/// Plans and scripts are written by hand. A larger file is neither, and may be endless.
pub(super) const MAX_FILE_BYTES: u64 = 16 << 20;

/// Reads a file of at most `limit` bytes.
pub(super) fn read(path: &Path, limit: u64) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let read = File::open(path)?.take(limit + 1).read_to_end(&mut bytes)?;
    if read as u64 > limit {
        let reason = format!("it is larger than {} MiB", MAX_FILE_BYTES >> 20);
        return Err(Error::new(ErrorKind::FileTooLarge, reason));
    }
    Ok(bytes)
}

/// Makes a path absolute, so that it is valid from any working directory.
pub(super) fn absolute(path: &Path) -> PathBuf {
    // `std::path::absolute` rejects an empty path.
    let path = match path.as_os_str().is_empty() {
        true => Path::new("."),
        false => path,
    };
    let absolute = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    // A simulation depends on the spelling of its paths, so `a/./b` and `a/c/../b` are `a/b`, unless `c` is a link.
    let mut normal = PathBuf::new();
    for component in absolute.components() {
        match component == std::path::Component::ParentDir
            && normal.file_name().is_some()
            && !normal.is_symlink()
        {
            true => drop(normal.pop()),
            false => normal.push(component),
        }
    }
    normal
}
