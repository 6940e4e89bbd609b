//! The in-memory file systems of a running host, reached from outside through `/proc/PID/root`.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::sys::statfs::{TMPFS_MAGIC, statfs};

use crate::rootfs::{ROOTFS, RootFs};
use crate::sandbox::filesystem::SHARED_MEMORY;
use crate::sandbox::host::Host;
use crate::sandbox::mounts::PRIVATE_DIRS;
use crate::unpacked::resolve;

/// A directory that programs of a host can write to and whose contents end with the host.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Tmpfs {
    /// Its path for the programs of the host.
    pub path: PathBuf,
    /// Its path for this process while the host runs. Other file systems may be mounted below it, and absolute symbolic
    /// links in it must not be followed.
    pub outside: PathBuf,
    /// Files of [`RootFs::mounts`], as this process reaches them.
    mounted: Vec<PathBuf>,
}

impl Tmpfs {
    /// The in-memory directories of the programs in `image`, or of the host's other programs. Empty once the host has ended.
    pub fn list(host: &Host, image: Option<&RootFs>) -> Vec<Tmpfs> {
        let mut root = PathBuf::from(format!("/proc/{}/root", host.init_pid()));
        let mut paths = match image {
            Some(image) => {
                root.push(ROOTFS.trim_start_matches('/'));
                image.tmpfs.clone()
            }
            None => PRIVATE_DIRS.map(PathBuf::from).to_vec(),
        };
        paths.push(SHARED_MEMORY.into());
        let reach = |path: &Path| Some(root.join(resolve(&root, path).ok()?));
        let mounts = image.iter().flat_map(|image| &image.mounts);
        let mounted: Vec<PathBuf> = mounts.filter_map(|mount| reach(&mount.to)).collect();
        let mut all: Vec<Tmpfs> = Vec::new();
        for path in paths {
            let Some(outside) = reach(&path) else {
                continue;
            };
            let is_tmpfs = statfs(&outside).is_ok_and(|fs| fs.filesystem_type() == TMPFS_MAGIC);
            if is_tmpfs && all.iter().all(|other| other.outside != outside) {
                all.push(Tmpfs {
                    path,
                    outside,
                    mounted: mounted.clone(),
                });
            }
        }
        all
    }

    /// Removes all that programs stored there, and keeps mounts. No program may be running.
    ///
    /// # Errors
    /// A file belongs to another user of the image, or its directory is read-only.
    pub fn clear(&self) -> io::Result<()> {
        let device = fs::symlink_metadata(&self.outside)?.dev();
        self.clear_dir(&self.outside, device)
    }

    fn clear_dir(&self, dir: &Path, device: u64) -> io::Result<()> {
        for entry in fs::read_dir(dir)? {
            let path = entry?.path();
            // A breakable disk refuses `stat` to processes outside its host.
            let found = fs::symlink_metadata(&path).ok();
            let Some(found) = found.filter(|found| found.dev() == device) else {
                continue;
            };
            if self.mounted.contains(&path) {
                continue;
            }
            if !found.is_dir() {
                fs::remove_file(&path)?;
                continue;
            }
            self.clear_dir(&path, device)?;
            match fs::remove_dir(&path) {
                // A mount lies below it.
                Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => {}
                removed => removed?,
            }
        }
        Ok(())
    }
}
