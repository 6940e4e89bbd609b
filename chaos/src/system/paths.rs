//! The one spelling of the paths in descriptions and plans.

use std::path::{Path, PathBuf};

/// Makes a path absolute, so that it is valid from any working directory.
pub(crate) fn absolute(path: &Path) -> PathBuf {
    // `std::path::absolute` rejects an empty path.
    let path = match path.as_os_str().is_empty() {
        true => Path::new("."),
        false => path,
    };
    let absolute = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    // A simulation depends on the spelling of its paths, so `a/./b` and `a/c/../b` are `a/b`, unless `c` is a link.
    let mut normal = PathBuf::new();
    for component in absolute.components() {
        match component == std::path::Component::ParentDir
            && normal.file_name().is_some()
            && !normal.is_symlink()
        {
            true => drop(normal.pop()),
            false => normal.push(component),
        }
    }
    normal
}
