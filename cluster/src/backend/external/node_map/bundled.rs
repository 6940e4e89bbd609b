//! Writes the bundled files into the run's directory, to which every sandbox links.

use std::path::{Path, PathBuf};
use std::{fs, io};

use paxosctl_engine::plan::Plan;
use paxosctl_engine::system::{BuiltIn, Description};

use crate::private_fs;

/// Name of the directory, beside those of the nodes. Its short path is [`BuiltIn::BUNDLED_DIR`]. A name
/// with a dot would get a hash in its short path.
pub const DIR_NAME: &str = "paxosctl-bundled";

/// The directory of the bundled files, for a plan that uses one.
#[derive(Debug, Clone)]
pub struct BundledDir {
    pub path: PathBuf,
}

impl BundledDir {
    /// `None` if no text refers to a bundled file. `nodes` is the parent of the nodes' directories.
    pub fn new(plan: &Plan, description: &Description, nodes: &Path) -> Option<BundledDir> {
        // The serialized form covers every text in which a placeholder can occur.
        let texts = serde_json::to_string(&(plan, description));
        let is_unused = texts.is_ok_and(|texts| !texts.contains("{bundled:"));
        (!is_unused).then(|| BundledDir {
            path: nodes.join(DIR_NAME),
        })
    }

    /// Writes the files that are missing or come from another version. Current files may be in use, and are left alone.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn extract(&self) -> io::Result<()> {
        private_fs::make_dir(&self.path)?;
        for file in BuiltIn::bundled_files() {
            let path = self.path.join(file.name);
            if !fs::read(&path).is_ok_and(|bytes| bytes == file.text.as_bytes()) {
                fs::write(path, file.text)?;
            }
        }
        Ok(())
    }
}
