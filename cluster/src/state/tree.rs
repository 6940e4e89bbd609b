//! Measures, copies and moves the directory of a run.

use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::private_fs;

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
    replicate(from, to, &[], &|from, to| fs::copy(from, to).map(drop))
}

/// Like [`copy`], with hard links where they are possible, and without the `omitted` entries, which are sorted.
pub fn link_except(from: &Path, to: &Path, omitted: &[PathBuf]) -> io::Result<()> {
    replicate(from, to, omitted, &|from, to| {
        fs::hard_link(from, to).or_else(|_| fs::copy(from, to).map(drop))
    })
}

/// Moves a file or a directory, even to another file system.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    private_fs::make_dir(to.parent().unwrap_or(to))?;
    fs::rename(from, to).or_else(|_| {
        copy(from, to)?;
        fs::remove_file(from).or_else(|_| paxosctl_hosts::remove_all(from))
    })
}

fn replicate(
    from: &Path,
    to: &Path,
    omitted: &[PathBuf],
    copy_file: &dyn Fn(&Path, &Path) -> io::Result<()>,
) -> io::Result<()> {
    let kind = from.symlink_metadata()?.file_type();
    if kind.is_symlink() {
        return symlink(fs::read_link(from)?, to);
    } else if kind.is_file() {
        return copy_file(from, to);
    } else if kind.is_dir() {
        private_fs::make_dir(to)?;
        for entry in fs::read_dir(from)? {
            let entry = entry?;
            if omitted.binary_search(&entry.path()).is_err() {
                match replicate(
                    &entry.path(),
                    &to.join(entry.file_name()),
                    omitted,
                    copy_file,
                ) {
                    Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
                    copied => copied?,
                }
            }
        }
    }
    Ok(())
}
