//! Mounts a writable layer over a directory of the machine, with overlayfs.

use std::collections::VecDeque;
use std::fs::{self, File, OpenOptions, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use nix::libc;
use nix::mount::{MsFlags, mount};
use nix::sys::statfs::{
    FUSE_SUPER_MAGIC, NFS_SUPER_MAGIC, OVERLAYFS_SUPER_MAGIC, TMPFS_MAGIC, statfs,
};
use nix::unistd::{getegid, geteuid};
use serde::{Deserialize, Serialize};

use super::mounts::{PRIVATE_DIRS, bind, fd_path, mount_table};
use crate::disk::{copy_exactly, set_extra};
use crate::error::{SetupFailure, SetupStep};

/// In a layer: the upper directory of its overlay.
pub(crate) const UPPER: &str = "upper";
const WORK: &str = "work";
/// The parent of the layers in a host, which have the numbers of their overlays.
const LAYERS: &str = "/run/.overlays";
/// The most directories of another owner or group that an overlay makes writable.
const MAX_FOREIGN_DIRS: usize = 1_000;

/// A directory of the machine that a host's programs can write, while the machine's files stay unchanged.
///
/// The directory stays read-only where the kernel refuses an overlay: before Linux 5.11, and if the machine has mounted something
/// below it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Overlay {
    /// The directory, which the host must see.
    pub dir: PathBuf,
    /// The directory that takes the changes: a new one, or one that an earlier host left. If its file system does not support that, as in
    /// a Docker container, the changes stay in memory and end with the host.
    pub layer: PathBuf,
    /// Directories that the overlay must not cover, because they change while the host runs. It covers no mount point either.
    pub excluded: Vec<PathBuf>,
}

impl Overlay {
    /// The path in a host of the files that were created or changed in the overlay with this index.
    pub fn changes_dir(index: usize) -> PathBuf {
        Path::new(LAYERS).join(index.to_string()).join(UPPER)
    }

    /// The directory in the layer that holds the changes with which a host starts.
    pub fn stored_dir(&self) -> PathBuf {
        self.layer.join(UPPER)
    }

    /// Creates the layer, and makes all paths canonical.
    pub(crate) fn prepare(&self) -> io::Result<Overlay> {
        // The overlay's root has the mode of its upper directory.
        let mode = fs::metadata(&self.dir)?.permissions().mode() | 0o700;
        fs::create_dir_all(self.stored_dir())?;
        fs::set_permissions(self.stored_dir(), Permissions::from_mode(mode))?;
        let owner = (geteuid().as_raw(), getegid().as_raw());
        create_foreign_dirs(&self.dir, &self.stored_dir(), owner);
        let excluded = self.excluded.iter().flat_map(fs::canonicalize);
        Ok(Overlay {
            dir: fs::canonicalize(&self.dir)?,
            layer: fs::canonicalize(&self.layer)?,
            excluded: excluded.collect(),
        })
    }

    /// Mounts the overlay in an otherwise complete host.
    pub(crate) fn mount(&self, index: usize) -> Result<(), SetupFailure> {
        let failure =
            |error| SetupFailure::io(SetupStep::Mount, self.dir.display().to_string(), &error);
        let is_system_dir = PRIVATE_DIRS
            .iter()
            .any(|private| Path::new(private).starts_with(&self.dir));
        if is_system_dir || !self.dir.is_dir() {
            return Ok(());
        }
        let uncovered = self.open_uncovered()?;
        let layer = Path::new(LAYERS).join(index.to_string());
        fs::create_dir_all(&layer).map_err(failure)?;
        if supports_layers(&self.layer) {
            bind(&self.layer, &layer)?;
        } else {
            copy_exactly(&self.stored_dir(), &layer.join(UPPER)).map_err(failure)?;
        }
        if !mount_layer(&self.dir, &layer, &self.dir).map_err(failure)? {
            return Ok(());
        }
        paxosctl_sim::guest::declare_overlay(self.dir.as_os_str(), self.stored_dir().as_os_str());
        for (path, original) in uncovered {
            bind(&fd_path(&original), &path)?;
        }
        Ok(())
    }

    /// The topmost mount points and excluded directories below the directory, each with a handle that stays valid beneath the overlay.
    fn open_uncovered(&self) -> Result<Vec<(PathBuf, File)>, SetupFailure> {
        let mut paths = Vec::from_iter(mount_table()?.into_iter().map(|(path, _)| path));
        paths.extend(self.excluded.iter().cloned());
        paths.retain(|path| path.starts_with(&self.dir) && *path != self.dir);
        paths.sort();
        paths.dedup_by(|path, above| path.starts_with(above));
        let mut options = OpenOptions::new();
        options.read(true).custom_flags(libc::O_PATH);
        let opened = paths.into_iter().filter_map(|path| {
            let handle = options.open(&path).ok()?;
            Some((path, handle))
        });
        Ok(opened.collect())
    }
}

/// Creates in `upper` the topmost directories of `lower` that have another user or group than `owner`. A user namespace does not map
/// those ids, so the kernel cannot copy such a directory up, and every write below it would fail with `EOVERFLOW`.
fn create_foreign_dirs(lower: &Path, upper: &Path, owner: (u32, u32)) {
    let (mut queue, mut created) = (VecDeque::from([PathBuf::new()]), 0);
    while let Some(parent) = queue.pop_front() {
        let entries = fs::read_dir(lower.join(&parent))
            .into_iter()
            .flatten()
            .flatten();
        for entry in entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())) {
            let is_foreign = entry
                .metadata()
                .is_ok_and(|own| (own.uid(), own.gid()) != owner);
            let path = parent.join(entry.file_name());
            // An earlier host may have created or removed it.
            if is_foreign && created < MAX_FOREIGN_DIRS && fs::create_dir(upper.join(&path)).is_ok()
            {
                created += 1;
                queue.push_back(path);
            }
        }
    }
}

/// Whether a directory holds an upper directory at least as well as the host's own tmpfs would.
fn supports_layers(dir: &Path) -> bool {
    let refused = [FUSE_SUPER_MAGIC, NFS_SUPER_MAGIC, OVERLAYFS_SUPER_MAGIC];
    let kind = statfs(dir).map(|fs| fs.filesystem_type());
    kind.is_ok_and(|kind| kind == TMPFS_MAGIC || (!refused.contains(&kind) && has_xattrs(dir)))
}

/// Without extended attributes in its layer, the kernel still mounts an overlay, and fails later.
pub(crate) fn has_xattrs(dir: &Path) -> bool {
    set_extra(dir, "user.paxosctl".as_ref(), b"", 0).is_ok()
}

/// Mounts an overlay of `lower` at `target`, whose changes go to `layer`. Returns whether the kernel has accepted it.
pub(crate) fn mount_layer(lower: &Path, layer: &Path, target: &Path) -> io::Result<bool> {
    let [upper, work] = [UPPER, WORK].map(|name| layer.join(name));
    // `volatile` leaves a marker there that prevents remounting.
    let _ = fs::remove_dir_all(&work);
    fs::create_dir_all(&upper)?;
    fs::create_dir_all(&work)?;
    // Pass descriptors, because a path may contain commas and colons.
    let dirs = [File::open(lower)?, File::open(&upper)?, File::open(&work)?];
    let [lower, upper, work_dir] = dirs.each_ref().map(|dir| dir.as_raw_fd());
    // Without `volatile`, a host's exit would wait for a sync of the machine's whole disk.
    let options = format!(
        "lowerdir=/proc/self/fd/{lower},upperdir=/proc/self/fd/{upper},workdir=/proc/self/fd/{work_dir},\
         userxattr,volatile"
    );
    let (kind, flags) = (Some("overlay"), MsFlags::MS_NOSUID | MsFlags::MS_NODEV);
    let mounted = mount(kind, target, kind, flags, Some(&*options));
    make_removable(&work);
    Ok(mounted.is_ok())
}

/// Makes the directories that the kernel creates with mode 0 in an overlay's work directory accessible, so that a user
/// can remove the layer.
fn make_removable(dir: &Path) {
    let _ = fs::set_permissions(dir, Permissions::from_mode(0o700));
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            make_removable(&entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_directories_of_another_group_are_created_in_the_layer() {
        let [lower, upper] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        fs::create_dir_all(lower.path().join("tests/unit")).unwrap();
        let own = fs::metadata(lower.path().join("tests")).unwrap();
        create_foreign_dirs(lower.path(), upper.path(), (own.uid(), own.gid()));
        assert!(!upper.path().join("tests").exists());
        create_foreign_dirs(lower.path(), upper.path(), (own.uid(), own.gid() + 1));
        assert!(upper.path().join("tests/unit").is_dir());
    }
}
