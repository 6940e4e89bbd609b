//! The directory `{shared}`, which every host of a cluster can write and no fault affects.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use paxosctl_engine::system::SHARED_DIR;
use paxosctl_hosts::{Access, HostSpec, Mount, RootFs};

use super::NodeMap;
use crate::backend::external::error::StartError;
use crate::private_fs;

/// Name of the directory's parent, beside the nodes' directories. With the layout of a node, the files are searched for
/// secrets as a server's data is. The short path of the parent is a symbolic link, which `find` would not follow if it
/// were the last component of [`SHARED_DIR`].
pub const DIR_NAME: &str = "paxosctl-shared";

impl NodeMap {
    /// The shared directory on the machine. It exists once a host does, and programs see it as [`SHARED_DIR`].
    pub fn shared_dir(&self) -> PathBuf {
        self.data(DIR_NAME)
    }

    /// The map for the control of a failed check. All its directories are new ones, and its assertions do not count.
    pub fn for_control(&self) -> NodeMap {
        NodeMap {
            dir: self.dir(DIR_NAME).join("control"),
            creations: Default::default(),
            assertion_outputs: Default::default(),
            ..self.clone()
        }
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
