//! Lexical operations on paths.

use std::path::{Component, Path, PathBuf};

/// Removes each `..` from an absolute path, without following symbolic links.
pub(super) fn normalize(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for part in path.components() {
        match part {
            Component::ParentDir => _ = normal.pop(),
            _ => normal.push(part),
        }
    }
    normal
}
