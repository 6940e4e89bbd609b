//! The mount table, and wrappers for `mount` whose errors name the path.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use nix::mount::{MsFlags, mount};
use paxosctl_sim::mount_table::unescape;

use crate::error::{SetupFailure, SetupStep};

/// Directories that are an empty tmpfs in every host.
pub(crate) const PRIVATE_DIRS: [&str; 3] = ["/run", "/tmp", "/var/tmp"];

/// The mount points that this process sees, each with its options.
pub(super) fn mount_table() -> Result<Vec<(PathBuf, Vec<u8>)>, SetupFailure> {
    const MOUNTS: &str = "/proc/self/mountinfo";
    let mounts =
        fs::read(MOUNTS).map_err(|error| SetupFailure::io(SetupStep::Mount, MOUNTS, &error))?;
    let entries = mounts.split(|&byte| byte == b'\n').filter_map(|line| {
        let mut fields = line.split(|&byte| byte == b' ').skip(4);
        let path = PathBuf::from(OsString::from_vec(unescape(fields.next()?)));
        Some((path, fields.next()?.to_vec()))
    });
    Ok(entries.collect())
}

/// Creates a file or directory to mount on.
pub fn create_mount_point(path: &Path, dir: bool) -> Result<(), SetupFailure> {
    let make = || {
        if dir {
            return fs::create_dir_all(path);
        }
        fs::create_dir_all(path.parent().unwrap_or(Path::new("/")))?;
        File::create(path).map(drop)
    };
    make().map_err(|error| SetupFailure::io(SetupStep::File, path.display().to_string(), &error))
}

/// Opens a path, so that it stays reachable after something is mounted over it.
pub fn open(path: &Path) -> Result<File, SetupFailure> {
    File::open(path)
        .map_err(|error| SetupFailure::io(SetupStep::Mount, path.display().to_string(), &error))
}

pub fn fd_path(file: &File) -> PathBuf {
    PathBuf::from(format!("/proc/self/fd/{}", file.as_raw_fd()))
}

pub fn mount_tmpfs(path: &Path, options: &str) -> Result<(), SetupFailure> {
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    mount(Some("tmpfs"), path, Some("tmpfs"), flags, Some(options))
        .map_err(|errno| SetupFailure::new(SetupStep::Mount, path.display().to_string(), errno))
}

pub fn bind(from: &Path, to: &Path) -> Result<(), SetupFailure> {
    let flags = MsFlags::MS_BIND | MsFlags::MS_REC;
    mount(Some(from), to, None::<&str>, flags, None::<&str>)
        .map_err(|errno| SetupFailure::new(SetupStep::Mount, to.display().to_string(), errno))
}

pub fn set_mount_flags(path: impl AsRef<OsStr>, flags: MsFlags) -> Result<(), SetupFailure> {
    let path = path.as_ref();
    mount(None::<&str>, path, None::<&str>, flags, None::<&str>)
        .map_err(|errno| SetupFailure::new(SetupStep::Mount, path.to_string_lossy(), errno))
}
