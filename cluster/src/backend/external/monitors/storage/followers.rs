//! Finds the files of an image that another process than their writer follows, as `tail -F` and log shippers do.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::libc::{O_APPEND, S_IRUSR, S_IWUSR};
use paxosctl_hosts::Pid;
use paxosctl_hosts::internal::ROOTFS;

/// The files that one of these processes has open only for reading, and none for both reading and writing. A reader with a socket
/// may be a server that opens the file for each write, so it counts only if the writer is seen too.
pub fn followed_files(processes: &[Pid]) -> Vec<PathBuf> {
    let tables = Vec::from_iter(processes.iter().map(open_files));
    let is_open = |file, mode| tables.iter().any(|table| table.get(file) == Some(&mode));
    let mut followed = BTreeSet::new();
    for table in &tables {
        let has_socket = (table.keys()).any(|file| file.to_string_lossy().starts_with("socket:"));
        for (file, mode) in table {
            if *mode == S_IRUSR
                && !is_open(file, S_IRUSR | S_IWUSR)
                && (!has_socket || is_open(file, S_IWUSR))
            {
                followed.extend(file.strip_prefix(ROOTFS));
            }
        }
    }
    Vec::from_iter(followed.into_iter().map(|file| Path::new("/").join(file)))
}

/// The access modes of a process's open files, which `/proc` shows as the permissions of their links. A file that is opened
/// for appending counts as open only for writing.
fn open_files(process: &Pid) -> BTreeMap<PathBuf, u32> {
    let mut files = BTreeMap::new();
    let links = fs::read_dir(format!("/proc/{process}/fd"));
    for link in links.into_iter().flatten().flatten() {
        if let (Ok(file), Ok(metadata)) = (fs::read_link(link.path()), link.metadata()) {
            let mode = match metadata.mode() & (S_IRUSR | S_IWUSR) {
                mode if mode & S_IWUSR != 0 && is_appending(&link.path()) == Some(true) => S_IWUSR,
                mode => mode,
            };
            *files.entry(file).or_default() |= mode;
        }
    }
    files
}

/// `link` is a descriptor in `/proc/PID/fd`.
fn is_appending(link: &Path) -> Option<bool> {
    let directory = link.parent()?.with_file_name("fdinfo");
    let info = fs::read_to_string(directory.join(link.file_name()?)).ok()?;
    let flags = info.lines().find_map(|line| line.strip_prefix("flags:"))?;
    Some(i32::from_str_radix(flags.trim(), 8).ok()? & O_APPEND != 0)
}
