//! The checkout under test, without what differs between two clones: timestamps, inode numbers and Python's bytecode caches.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::machine::{Machine, NodeId, ROOT};
use crate::mount_table::unescape;

pub struct Project {
    root: PathBuf,
    /// The devices of the root, and of the mounts below it. A replay mounts parts of its copy there.
    pub devices: Vec<u64>,
    /// By the real device and inode number: the number that programs see, if the file belongs to the project.
    pub inodes: BTreeMap<[u64; 2], Option<u64>>,
}

impl Project {
    pub fn new(root: PathBuf) -> Option<Project> {
        let mounts = std::fs::read("/proc/self/mounts").unwrap_or_default();
        let points = mounts
            .split(|it| *it == b'\n')
            .filter_map(|line| line.split(|it| *it == b' ').nth(1))
            .map(|field| PathBuf::from(OsString::from_vec(unescape(field))));
        let below = points
            .filter(|it| it.starts_with(&root))
            .flat_map(|it| it.metadata());
        Some(Project {
            devices: below
                .chain([root.metadata().ok()?])
                .map(|it| it.dev())
                .collect(),
            root,
            inodes: BTreeMap::new(),
        })
    }

    /// Installed Python packages are left out: with other timestamps, every start would compile them again.
    pub fn contains(&self, path: &str) -> bool {
        Path::new(path)
            .strip_prefix(&self.root)
            .is_ok_and(|inside| !inside.to_string_lossy().contains("lib/python"))
    }
}

/// The inode number of the project's file at this canonical path.
pub fn inode_of(path: &str) -> u64 {
    u64::from(crc32c::crc32c(path.as_bytes())) << 12 | path.len() as u64
}

impl Machine {
    /// Whether a path is one at which a language runtime keeps files between runs. A replay on another machine would not find them.
    pub fn is_hidden(&self, node: NodeId, path: &str) -> bool {
        let is_in_project = || self.project.as_ref().is_some_and(|it| it.contains(path));
        // Sandboxes have their own `/tmp`.
        (path.contains("/__pycache__") && is_in_project())
            || (node == ROOT && path.starts_with("/tmp/hsperfdata_"))
    }
}
