//! The directory `{shared}`, which every host of a cluster can write and no fault affects.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;

use paxosctl_engine::system::SHARED_DIR;
use paxosctl_hosts::{Access, HostSpec, Mount, RootFs, remove_all};

use super::NodeMap;
use crate::backend::external::error::StartError;
use crate::private_fs;

/// Name of the directory's parent, beside the nodes' directories. With the layout of a node, the files are searched for
/// secrets as a server's data is. The short path of the parent is a symbolic link, which `find` would not follow if it
/// were the last component of [`SHARED_DIR`].
pub const DIR_NAME: &str = "paxosctl-shared";
/// The twin of that directory for the control of a failed check. Tools print paths relative to their working directory and
/// cut them to a width, so the twin has the same depth and a name of the same length.
const CONTROL_DIR_NAME: &str = "paxosctl-shadow";
/// The parent of the nodes' directories in it.
const CONTROL_NODES: &str = "nodes";

/// The directories of a control, which are removed when this is dropped.
#[derive(Debug)]
pub struct ControlDir(PathBuf);

impl ControlDir {
    /// Replaces the control's paths in a text by those of the run.
    pub fn as_original(text: &str) -> String {
        let text = text.replace(&format!("/{CONTROL_DIR_NAME}/{CONTROL_NODES}"), "");
        text.replace(CONTROL_DIR_NAME, DIR_NAME)
    }
}

impl Drop for ControlDir {
    fn drop(&mut self) {
        let _ = remove_all(&self.0);
    }
}

impl NodeMap {
    /// Creates the map for the control of a failed check. All its directories are empty, and its assertions do not count.
    ///
    /// # Errors
    /// A directory cannot be created.
    pub fn for_control(&self) -> Result<(NodeMap, ControlDir), StartError> {
        let dir = ControlDir(self.dir(CONTROL_DIR_NAME));
        let map = NodeMap {
            dir: dir.0.join(CONTROL_NODES),
            creations: Default::default(),
            assertion_outputs: Default::default(),
            ..self.clone()
        };
        let create = || -> io::Result<()> {
            private_fs::make_dir(map.root())?;
            symlink(&dir.0, map.dir(DIR_NAME))?;
            let servers = map.servers.iter().map(|server| &server.name);
            let mut nodes = servers.chain(map.description.sidecars.keys());
            nodes.try_for_each(|node| private_fs::make_dir(&map.data(node)))
        };
        create().map_err(|error| StartError::File(dir.0.clone(), error))?;
        Ok((map, dir))
    }

    /// The shared directory on the machine. It exists once a host does, and programs see it as [`SHARED_DIR`].
    pub fn shared_dir(&self) -> PathBuf {
        self.data(DIR_NAME)
    }

    /// Makes the shared directory writable in a host and in its image.
    ///
    /// # Errors
    /// The directory cannot be created.
    pub fn mount_shared_dir(
        &self,
        host: &mut HostSpec,
        mut image: Option<RootFs>,
    ) -> Result<Option<RootFs>, StartError> {
        let dir = self.shared_dir();
        // A container may run as a subordinate user. The directory's parent keeps the machine's other users out.
        let made = private_fs::make_dir(&dir)
            .and_then(|()| fs::set_permissions(&dir, Permissions::from_mode(0o777)));
        made.map_err(|error| StartError::File(dir.clone(), error))?;
        host.dirs.push((DIR_NAME.to_owned(), self.dir(DIR_NAME)));
        host.writable.push(dir.clone());
        if let Some(image) = &mut image {
            image.mounts.push(Mount {
                from: dir,
                to: SHARED_DIR.into(),
                access: Access::Write,
            });
        }
        Ok(image)
    }
}
