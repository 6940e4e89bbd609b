//! Detects that commands can no longer find a supervisor, because its state was deleted or replaced. Such a supervisor stops, and
//! removes no files.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;

use crate::state::{Clusters, SOCKET_FILE};

/// The files through which commands find this supervisor: a state file, and its socket.
pub(super) struct Registration {
    clusters: Clusters,
    name: String,
    /// The socket's inode number, which no other file can get while the supervisor listens.
    socket: u64,
}

impl Registration {
    /// The registration of the supervisor that has just bound the cluster's socket.
    pub fn new(clusters: &Clusters, name: &str) -> io::Result<Registration> {
        Ok(Registration {
            socket: socket_inode(clusters, name)?,
            // The nodes use absolute paths, whereas a relative path would follow a working directory that is moved.
            clusters: clusters.absolute()?,
            name: name.to_owned(),
        })
    }

    /// Whether a file is gone or belongs to another supervisor. An I/O error, which may pass, is no evidence of that.
    pub fn is_lost(&self) -> bool {
        match socket_inode(&self.clusters, &self.name) {
            Ok(inode) => inode != self.socket || matches!(self.clusters.any(&self.name), Ok(None)),
            Err(error) => matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
        }
    }
}

fn socket_inode(clusters: &Clusters, name: &str) -> io::Result<u64> {
    Ok(fs::metadata(clusters.cluster_dir(name).join(SOCKET_FILE))?.ino())
}
