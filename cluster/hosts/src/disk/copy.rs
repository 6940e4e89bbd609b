//! Copies a directory tree as `cp -a` does: with holes, hard links, owners, modes, times and extended attributes.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, lchown, symlink};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::AT_FDCWD;
use nix::sys::stat::{Mode, SFlag, UtimensatFlags, mknod, utimensat};
use nix::sys::time::TimeSpec;
use nix::unistd::{Whence, lseek};

use super::xattr;

/// Copies a file or a directory to `to`, which must not exist unless both are directories.
pub(crate) fn copy(from: &Path, to: &Path) -> io::Result<()> {
    TreeCopy::new(true).copy_entry(from, to)
}

/// Copies a directory's contents into `to`. The copies belong to the caller, also if that is root.
///
/// # Errors
/// Something cannot be read or created.
pub fn copy_as_own(from: &Path, to: &Path) -> io::Result<()> {
    TreeCopy::new(false).copy_entry(&from.join("."), to)
}

/// The entries of a directory in the order of copying. That order decides the inode numbers, which a simulation must repeat.
pub(crate) fn sorted_names(dir: &Path) -> io::Result<Vec<OsString>> {
    let names = fs::read_dir(dir)?.map(|entry| Ok(entry?.file_name()));
    let mut names = names.collect::<io::Result<Vec<_>>>()?;
    names.sort();
    Ok(names)
}

struct TreeCopy {
    keeps_owners: bool,
    /// The first copy of each inode with several links.
    copies: BTreeMap<u64, PathBuf>,
}

impl TreeCopy {
    fn new(keeps_owners: bool) -> TreeCopy {
        TreeCopy {
            keeps_owners,
            copies: BTreeMap::new(),
        }
    }

    fn copy_entry(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let name_source =
            |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", from.display()));
        let metadata = fs::symlink_metadata(from)?;
        if metadata.is_dir() {
            fs::create_dir_all(to)?;
            for name in sorted_names(from).map_err(name_source)? {
                self.copy_entry(&from.join(&name), &to.join(&name))?;
            }
        } else if let Some(first) = self.copies.get(&metadata.ino()) {
            return fs::hard_link(first, to);
        } else if metadata.is_symlink() {
            symlink(fs::read_link(from)?, to)?;
        } else if metadata.is_file() {
            copy_data(
                &File::open(from).map_err(name_source)?,
                &File::create_new(to)?,
                metadata.len(),
            )?;
        } else {
            let kind = SFlag::from_bits_truncate(metadata.mode());
            mknod(to, kind, Mode::S_IRWXU, metadata.rdev())?;
        }
        if !metadata.is_dir() && metadata.nlink() > 1 {
            self.copies.insert(metadata.ino(), to.to_owned());
        }
        if self.keeps_owners {
            // An ordinary user cannot set other owners.
            let _ = lchown(to, Some(metadata.uid()), Some(metadata.gid()));
        }
        copy_attributes(from, to, &metadata)
    }
}

fn copy_data(mut from: &File, mut to: &File, length: u64) -> io::Result<()> {
    let mut end = 0;
    loop {
        let start = match lseek(from, end, Whence::SeekData) {
            Err(Errno::ENXIO) => return to.set_len(length),
            start => start?,
        };
        end = lseek(from, start, Whence::SeekHole)?;
        from.seek(SeekFrom::Start(start as u64))?;
        to.seek(SeekFrom::Start(start as u64))?;
        io::copy(&mut from.take((end - start) as u64), &mut to)?;
    }
}

fn copy_attributes(from: &Path, to: &Path, metadata: &Metadata) -> io::Result<()> {
    let names = xattr::list(from).unwrap_or_default();
    for name in names
        .split(|byte| *byte == 0)
        .filter(|name| !name.is_empty())
    {
        let name = OsStr::from_bytes(name);
        // An ordinary user cannot set every attribute.
        let _ = xattr::get(from, name).and_then(|value| xattr::set(to, name, &value, 0));
    }
    if !metadata.is_symlink() {
        fs::set_permissions(to, metadata.permissions())?;
    }
    let accessed = TimeSpec::new(metadata.atime(), metadata.atime_nsec());
    let modified = TimeSpec::new(metadata.mtime(), metadata.mtime_nsec());
    Ok(utimensat(
        AT_FDCWD,
        to,
        &accessed,
        &modified,
        UtimensatFlags::NoFollowSymlink,
    )?)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{FileExt, FileTypeExt, PermissionsExt};
    use std::time::{Duration, SystemTime};

    use super::*;

    #[test]
    fn a_copy_keeps_holes_links_modes_and_times() -> io::Result<()> {
        let root = tempfile::tempdir()?;
        let [from, to] = ["from", "to"].map(|name| root.path().join(name));
        fs::create_dir_all(from.join("wal"))?;
        let (log, time) = (
            File::create(from.join("wal/log"))?,
            SystemTime::UNIX_EPOCH + Duration::new(7, 9),
        );
        log.write_all_at(b"entry", 1 << 20)?;
        log.set_len(64 << 20)?;
        log.set_permissions(fs::Permissions::from_mode(0o440))?;
        log.set_modified(time)?;
        fs::hard_link(from.join("wal/log"), from.join("linked"))?;
        symlink("nowhere", from.join("dangling"))?;
        nix::unistd::mkfifo(&from.join("fifo"), Mode::S_IRWXU)?;
        File::open(from.join("wal"))?.set_modified(time)?;

        copy(&from, &to)?;
        let copied = fs::metadata(to.join("wal/log"))?;
        assert_eq!((copied.len(), copied.mode() & 0o777), (64 << 20, 0o440));
        assert!(copied.blocks() * 512 <= 4 << 20);
        assert_eq!(
            &fs::read(to.join("wal/log"))?[(1 << 20) - 1..][..7],
            b"\0entry\0"
        );
        assert_eq!(
            [
                copied.modified()?,
                fs::metadata(to.join("wal"))?.modified()?
            ],
            [time; 2]
        );
        assert_eq!(fs::metadata(to.join("linked"))?.ino(), copied.ino());
        assert_eq!(fs::read_link(to.join("dangling"))?, Path::new("nowhere"));
        assert!(fs::metadata(to.join("fifo"))?.file_type().is_fifo());
        Ok(())
    }
}
