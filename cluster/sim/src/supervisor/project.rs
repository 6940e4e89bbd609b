//! The checkout under test, without what differs between two clones: timestamps, inode numbers and Python's bytecode caches.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::machine::Machine;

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
        let mounts = String::from_utf8_lossy(&mounts);
        let points = mounts
            .lines()
            .filter_map(|line| Some(mount_point(line.split(' ').nth(1)?)));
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

/// Decodes the four escapes of getmntent(3).
fn mount_point(field: &str) -> PathBuf {
    let escapes = [
        (r"\040", " "),
        (r"\011", "\t"),
        (r"\012", "\n"),
        (r"\134", "\\"),
    ];
    escapes
        .iter()
        .fold(field.to_owned(), |text, (escape, plain)| {
            text.replace(escape, plain)
        })
        .into()
}

/// The inode number of the project's file at this canonical path.
pub fn inode_of(path: &str) -> u64 {
    u64::from(crc32c::crc32c(path.as_bytes())) << 12 | path.len() as u64
}

impl Machine {
    pub fn is_hidden(&self, path: &str) -> bool {
        path.contains("/__pycache__") && self.project.as_ref().is_some_and(|it| it.contains(path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mount_point_is_unescaped_once() {
        assert_eq!(
            mount_point(r"/a\040b\011c\012d\134040"),
            Path::new("/a b\tc\nd\\040")
        );
    }
}
