//! Finds the file in an overlay's upper directory that backs a file of an image.
//!
//! Subjects see the overlay, whose device and inode numbers change with each mount. The harness looks for data in the upper directory.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use super::Call;
use super::changes::Target;
use super::file_times::Identity;
use crate::supervisor::machine::Machine;

/// The writable layer of a node's image.
pub struct Layer {
    upper_dir: PathBuf,
    /// By a file's identity in the overlay: that of its upper file, if it had one at the last lookup.
    upper_files: BTreeMap<Identity, Option<Identity>>,
}

impl Layer {
    pub fn new(upper_dir: PathBuf) -> Layer {
        Layer {
            upper_dir,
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
            let upper = path.and_then(|path| {
                let inside = path.strip_prefix('/')?;
                layer.upper_dir.join(inside).symlink_metadata().ok()
            });
            let upper = upper.map(|found| [found.dev(), found.ino()]);
            layer.upper_files.insert(file, upper);
        }
    }
}
