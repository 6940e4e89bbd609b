//! File operations inside an image, whose symlinks resolve against the image's root.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use crate::disk::sorted_names;
use crate::unpacked::resolve;

/// Resolves a path inside `root` to a real, symlink-free path, which need not exist.
///
/// # Errors
/// The symlinks form a loop.
pub fn resolve_in(root: &Path, path: &Path) -> io::Result<PathBuf> {
    Ok(root.join(resolve(root, path)?))
}

/// Creates a directory or an empty file inside `root`, with its parents, unless it exists. Returns its real path.
pub fn create_in(root: &Path, path: &Path, is_dir: bool) -> io::Result<PathBuf> {
    let resolved = resolve_in(root, path)?;
    if is_dir {
        fs::create_dir_all(&resolved)?;
    } else if !resolved.exists() {
        fs::create_dir_all(resolved.parent().unwrap_or(root))?;
        File::create_new(&resolved)?;
    }
    Ok(resolved)
}

/// Recursively copies files, directories and symlinks to a new path. `durable` fsyncs the copies.
pub fn copy(from: &Path, to: &Path, durable: bool) -> io::Result<()> {
    copy_except(from, to, durable, &[])
}

/// Like [`copy`], without the entries whose paths are in `skipped`.
pub fn copy_except(from: &Path, to: &Path, durable: bool, skipped: &[PathBuf]) -> io::Result<()> {
    let metadata = fs::symlink_metadata(from)?;
    if metadata.is_symlink() {
        return symlink(fs::read_link(from)?, to);
    } else if metadata.is_dir() {
        fs::create_dir(to)?;
        for name in sorted_names(from)? {
            let (from, to) = (from.join(&name), to.join(&name));
            if !skipped.contains(&from) {
                copy_except(&from, &to, durable, skipped)?;
            }
        }
    } else if metadata.is_file() {
        io::copy(&mut File::open(from)?, &mut File::create_new(to)?)?;
    } else {
        return Ok(());
    }
    // The copy is ours, and must stay removable.
    let ours = if metadata.is_dir() { 0o700 } else { 0o400 };
    let mode = metadata.permissions().mode() & 0o1777 | ours;
    fs::set_permissions(to, Permissions::from_mode(mode))?;
    match durable {
        true => File::open(to)?.sync_all(),
        false => Ok(()),
    }
}

/// Removes a file or link, if there is one.
pub fn remove_if_exists(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_cannot_escape_the_root() {
        let dir = tempfile::tempdir().expect("a directory");
        let root = dir.path();
        fs::create_dir(root.join("var")).expect("a directory");
        for (link, target) in [
            ("var/run", "/run"),
            ("var/up", "../../../etc"),
            ("var/lock", "run/lock"),
            ("circle", "circle"),
        ] {
            symlink(target, root.join(link)).expect("a link");
        }
        for (path, meant) in [
            ("/var/run/x", "run/x"),
            ("/var/up/passwd", "etc/passwd"),
            ("var/./lock", "run/lock"),
            ("/../../var", "var"),
        ] {
            let metadata = resolve_in(root, Path::new(path)).expect(path);
            assert_eq!(metadata, root.join(meant), "{path}");
        }
        assert!(resolve_in(root, Path::new("/circle")).is_err());
    }
}
