//! The file that holds a cluster's secret. Nodes receive its path, and it stays in the cluster's directory as long as
//! the servers' disks.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use paxosctl_node::wire::Secret;

use crate::exit::Failure;
use crate::private_fs;
use crate::randomness::random_bytes;

/// Located next to the nodes' directories.
pub const SECRET_FILE: &str = "secret";
/// The flag that passes the file's path to a node.
pub const SECRET_FLAG: &str = "--secret";

/// Error from reading or creating a cluster's secret.
#[derive(Debug, thiserror::Error)]
pub enum SecretError {
    #[error(
        "this cluster belongs to another user: its secret {} cannot be read",
        .path.display()
    )]
    NotOurs { path: PathBuf },
    #[error("cannot {doing} the cluster's secret {}: {source}", .path.display())]
    File {
        doing: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    #[error("{}: {why}", .path.display())]
    Malformed { path: PathBuf, why: String },
}

impl From<SecretError> for Failure {
    fn from(error: SecretError) -> Failure {
        Failure::Cluster(error.to_string())
    }
}

/// # Errors
/// The file cannot be read, or does not contain a valid secret.
pub fn read_secret(path: &Path) -> Result<Secret, SecretError> {
    let text = fs::read_to_string(path).map_err(|source| match source.kind() {
        io::ErrorKind::PermissionDenied => SecretError::NotOurs { path: path.into() },
        _ => failed("read", path, source),
    })?;
    text.parse().map_err(|reason| SecretError::Malformed {
        path: path.into(),
        why: reason,
    })
}

/// Reads the secret of the cluster whose nodes are in `dir`, creating one if there is none.
///
/// # Errors
/// The secret cannot be read or created.
pub fn load_or_create_secret(dir: &Path) -> Result<Secret, SecretError> {
    let path = dir.join(SECRET_FILE);
    if path.exists() {
        return read_secret(&path);
    }
    let bytes = random_bytes().map_err(|source| failed("draw", &path, source))?;
    let secret = Secret::new(bytes);
    // Write atomically: a partial secret would keep the cluster from starting.
    let new = path.with_extension("new");
    private_fs::make_dir(dir)
        .and_then(|()| private_fs::write(&new, secret.to_text() + "\n"))
        .and_then(|()| fs::rename(&new, &path))
        .map_err(|source| failed("write", &path, source))?;
    Ok(secret)
}

fn failed(action: &'static str, path: &Path, source: io::Error) -> SecretError {
    SecretError::File {
        doing: action,
        path: path.into(),
        source,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_cluster_keeps_its_secret_and_only_its_owner_may_read_it() {
        let home = tempfile::tempdir().expect("temp dir");
        let dir = home.path().join("chat");
        let secret = load_or_create_secret(&dir).expect("made");
        assert_eq!(load_or_create_secret(&dir).expect("kept"), secret);
        assert_ne!(
            load_or_create_secret(&home.path().join("other")).expect("made"),
            secret
        );
        let mode = |path: &Path| fs::metadata(path).expect("there").permissions().mode() & 0o777;
        assert_eq!((mode(&dir), mode(&dir.join(SECRET_FILE))), (0o700, 0o600));
        fs::write(dir.join(SECRET_FILE), "12").expect("written");
        let error = load_or_create_secret(&dir)
            .expect_err("no secret")
            .to_string();
        assert!(
            error.ends_with("a secret has 64 hexadecimal digits"),
            "{error}"
        );
    }
}
