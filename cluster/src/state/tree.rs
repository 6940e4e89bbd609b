//! Measures and copies the directory of a run.

use std::os::unix::fs::{MetadataExt, symlink};
use std::path::Path;
use std::{fs, io};

use crate::program::private_fs;

/// The bytes that a directory's files take, or would take in a copy.
pub fn size(dir: &Path) -> u64 {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let sizes = entries.map(|entry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => size(&entry.path()),
        Ok(metadata) => metadata.len().max(metadata.blocks() * 512),
        Err(_) => 0,
    });
    sizes.sum()
}

/// Copies directories, files and links. Sockets are left out, and so is what a server made unreadable.
pub fn copy(from: &Path, to: &Path) -> io::Result<()> {
    private_fs::make_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (kind, from, to) = (entry.file_type()?, entry.path(), to.join(entry.file_name()));
        let copied = match kind {
            _ if kind.is_dir() => copy(&from, &to),
            _ if kind.is_symlink() => fs::read_link(&from).and_then(|target| symlink(target, to)),
            _ if kind.is_file() => fs::copy(&from, &to).map(drop),
            _ => Ok(()),
        };
        match copied {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
            copied => copied?,
        }
    }
    Ok(())
}
