//! The files that this process has read as input, which no output may replace.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use crate::system::Description;

/// Canonical paths. A directory stands for everything below it.
static INPUTS: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

pub fn record(path: &Path) {
    let mut inputs = INPUTS.lock().unwrap_or_else(PoisonError::into_inner);
    inputs.extend(path.canonicalize());
}

/// Records the files that a description names by a path, such as its programs, images and mounts.
pub fn record_named_in(system: &Description) {
    let json = serde_json::to_string(system).unwrap_or_default();
    let words = json.split([' ', '"', '\'', '\\', '=', ':']);
    let paths = words.filter(|word| word.contains('/'));
    let files = paths.map(|path| system.here.join(path.trim_start_matches("{here}/")));
    files
        .filter(|file| file.is_file())
        .for_each(|file| record(&file));
}

/// Whether a path leads to a regular file that is an input, by any link.
pub fn contains(path: &Path) -> bool {
    let (Ok(path), Ok(file)) = (path.canonicalize(), path.metadata()) else {
        return false;
    };
    let inputs = INPUTS.lock().unwrap_or_else(PoisonError::into_inner);
    let mut files = inputs.iter().flat_map(|input| input.metadata());
    let is_linked = file.nlink() > 1
        && files.any(|input| (input.dev(), input.ino()) == (file.dev(), file.ino()));
    file.is_file() && (is_linked || path.ancestors().any(|above| inputs.contains(above)))
}
