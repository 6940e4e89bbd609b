//! Finds the file in an overlay's upper directory that backs a file of an image.
//!
//! Subjects see the overlay, whose device and inode numbers change with each mount. The harness looks for data in the upper directory.
//! Where the kernel cannot mount an overlay, subjects see a copy of the image, which must look the same.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::Call;
use super::changes::Target;
use super::file_times::Identity;
use crate::supervisor::machine::Machine;

/// The writable layer of a node's image.
pub struct Layer {
    upper_dir: PathBuf,
    /// It exists only in place of an overlay.
    copy_dir: PathBuf,
    /// The results of [`Machine::is_copy_of_image`].
    copies: BTreeMap<Identity, bool>,
    /// By a file's identity in the overlay: that of its upper file, if it had one at the last lookup.
    upper_files: BTreeMap<Identity, Option<Identity>>,
}

impl Layer {
    pub fn new(upper_dir: PathBuf, copy_dir: PathBuf) -> Layer {
        Layer {
            upper_dir,
            copy_dir,
            copies: BTreeMap::new(),
            upper_files: BTreeMap::new(),
        }
    }

    pub fn upper_file(&self, file: Identity) -> Option<Identity> {
        *self.upper_files.get(&file)?
    }
}

impl Machine {
    /// Looks up the upper file of `file`, unless the answer is known. `may_be_copied_up` says that the call may have created it.
    pub(super) fn look_up_upper_file(
        &mut self,
        call: &Call,
        target: Target,
        file: Identity,
        may_be_copied_up: bool,
    ) {
        let Some(layer) = &self.nodes[call.node].files.layer else {
            return;
        };
        let known = layer.upper_files.get(&file);
        let is_known = known.is_some_and(|upper| upper.is_some() || !may_be_copied_up);
        if is_known || call.is_harness || !self.is_on_own_mount(call.node, file) {
            return;
        }
        let path = self.canonical_path(call, target);
        if let Some(layer) = &mut self.nodes[call.node].files.layer {
            let upper = path.and_then(|path| identify_below(&layer.upper_dir, &path));
            layer.upper_files.insert(file, upper);
        }
    }

    /// Whether a file of the run's directory belongs to the copy of the caller's image, and not to a volume.
    pub(super) fn is_copy_of_image(&mut self, call: &Call, target: Target, file: Identity) -> bool {
        let layer = self.nodes[call.node].files.layer.as_ref();
        let Some(layer) = layer.filter(|layer| !call.is_harness && layer.copy_dir.exists()) else {
            return false;
        };
        if let Some(&is_copy) = layer.copies.get(&file) {
            return is_copy;
        }
        let path = self.canonical_path(call, target);
        let layer = self.nodes[call.node].files.layer.as_mut();
        layer.zip(path).is_some_and(|(layer, path)| {
            let is_copy = identify_below(&layer.copy_dir, &path) == Some(file);
            *layer.copies.entry(file).or_insert(is_copy)
        })
    }
}

fn identify_below(dir: &Path, absolute_path: &str) -> Option<Identity> {
    let found = dir.join(absolute_path.strip_prefix('/')?);
    let found = found.symlink_metadata().ok()?;
    Some([found.dev(), found.ino()])
}
