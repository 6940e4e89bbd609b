//! Creates owner-only files and directories, for clusters, runs and their contents.

use std::fs::{self, DirBuilder, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// The directory of clusters and runs, in the working directory.
pub const HOME: &str = ".paxosctl";

/// Creates a directory and its parents with mode 0700, if they do not exist.
///
/// # Errors
/// A directory cannot be created.
pub fn make_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    if let Some(home) = path.ancestors().find(|it| it.ends_with(HOME)) {
        ignore_in_git(home);
    }
    Ok(())
}

/// Creates a directory with mode 0700 and a new name.
pub(crate) fn make_unique_dir(parent: &Path, prefix: &str) -> io::Result<PathBuf> {
    let mut builder = tempfile::Builder::new();
    builder
        .prefix(prefix)
        .permissions(Permissions::from_mode(0o700));
    builder.tempdir_in(parent).map(tempfile::TempDir::keep)
}

/// Keeps the secrets and server data in a directory out of version control, unless it has its own rules.
pub(crate) fn ignore_in_git(dir: &Path) {
    let _ = options()
        .write(true)
        .create_new(true)
        .open(dir.join(".gitignore"))
        .and_then(|mut file| file.write_all(b"*\n"));
}

/// Creates a directory, or restricts the permissions of one that an older version left open.
///
/// # Errors
/// The directory cannot be created, or belongs to another user.
pub fn ensure_private_dir(path: &Path) -> io::Result<()> {
    make_dir(path)?;
    if fs::metadata(path)?.permissions().mode() & 0o077 != 0 {
        fs::set_permissions(path, Permissions::from_mode(0o700))?;
    }
    Ok(())
}

/// Options that create a missing file with mode 0600.
pub fn options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.create(true).mode(0o600);
    options
}

/// Writes a whole file.
///
/// # Errors
/// The file cannot be written.
pub fn write(path: &Path, bytes: impl AsRef<[u8]>) -> io::Result<()> {
    let mut file = options().write(true).truncate(true).open(path)?;
    file.write_all(bytes.as_ref())
}
