//! Recognizes the project's files through the overlays in which a node's subjects may change them.
//!
//! An overlay has devices of its own, so only a file's path tells that it belongs to the project. Its unchanged files must look as they
//! do in any other node, and in any other clone.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use super::Call;
use super::changes::Target;
use super::file_times::Identity;
use crate::summary::Listing;
use crate::supervisor::machine::Machine;
use crate::supervisor::project::inode_of;

/// The position of the type in a file's mode, from which `d_type` is derived.
const TYPE_SHIFT: u32 = 12;

#[derive(Default)]
pub struct Overlays {
    /// Each directory with its upper directory.
    dirs: Vec<(PathBuf, PathBuf)>,
    /// The results of [`Machine::overlaid_inode`].
    inodes: BTreeMap<Identity, Option<u64>>,
}

impl Overlays {
    pub fn add(&mut self, dir: PathBuf, upper_dir: PathBuf) {
        self.dirs.push((dir, upper_dir));
    }

    fn upper_path(&self, path: &str) -> Option<PathBuf> {
        let mut dirs = self.dirs.iter();
        dirs.find_map(|(dir, upper)| Some(upper.join(Path::new(path).strip_prefix(dir).ok()?)))
    }
}

impl Machine {
    /// Whether a file may be one of the project in an overlay. Those that subjects have created are not.
    fn may_be_overlaid(&self, call: &Call, file: Identity) -> bool {
        !call.is_harness
            && !self.nodes[call.node].files.overlays.dirs.is_empty()
            && self.is_on_own_mount(call.node, file)
            && self
                .times_of(call, file)
                .is_none_or(|times| times.born.is_none())
    }

    fn overlaid_upper_path(&self, call: &Call, path: &str) -> Option<PathBuf> {
        let upper = self.nodes[call.node].files.overlays.upper_path(path)?;
        self.project.as_ref()?.contains(path).then_some(upper)
    }

    /// The inode number that subjects see, if the file is one of the project in an overlay.
    pub(super) fn overlaid_inode(
        &mut self,
        call: &Call,
        target: Target,
        file: Identity,
    ) -> Option<u64> {
        if !self.may_be_overlaid(call, file) {
            return None;
        }
        if let Some(&known) = self.nodes[call.node].files.overlays.inodes.get(&file) {
            return known;
        }
        let path = self.canonical_path(call, target)?;
        let shown = self
            .overlaid_upper_path(call, &path)
            .map(|_| inode_of(&path));
        self.nodes[call.node]
            .files
            .overlays
            .inodes
            .insert(file, shown);
        shown
    }

    /// The path and the entries of the directory that the call lists, if it is one of the project in an overlay: the entries of its first
    /// listing, with the changes of the upper directory.
    pub(super) fn overlaid_listing(
        &mut self,
        call: &Call,
        dir: Identity,
    ) -> Option<(String, Listing)> {
        if !self.may_be_overlaid(call, dir) {
            return None;
        }
        let path = call.tid.path_of(call.int(0));
        let upper = self.overlaid_upper_path(call, &path)?;
        let kind = |file: &fs::Metadata| ((file.mode() & libc::S_IFMT) >> TYPE_SHIFT) as u8;
        let read = || {
            let lower = entries(Path::new(&path)).map(|(name, file)| (name, kind(&file)));
            lower
                .chain([".", ".."].map(|name| (name.to_owned(), libc::DT_DIR)))
                .collect()
        };
        let mut listing = self.recorder.listing(path.clone(), read).clone();
        for (name, file) in entries(&upper) {
            // A character device is a whiteout.
            if file.file_type().is_char_device() {
                listing.remove(&name);
            } else {
                listing.insert(name, kind(&file));
            }
        }
        Some((path, listing))
    }
}

fn entries(dir: &Path) -> impl Iterator<Item = (String, fs::Metadata)> + use<> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter_map(|entry| {
        let name = entry.file_name().to_string_lossy().into_owned();
        Some((name, entry.metadata().ok()?))
    })
}
