//! State of long-lived clusters of external systems.
//!
//! Their hosts exit with the process that created them, so each has a supervisor (its *keeper*), identified in
//! `kept.json`. The file exists from when the cluster is ready until it has shut down gracefully. A killed supervisor
//! leaves only this file behind.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::cluster::{CONTROL_VERSION, Clusters, VERSION, is_running, read_json, write_json};
use super::pid_space::PidSpace;
use crate::exit::Failure;
use crate::process::Identity;

pub(super) const SUPERVISED_FILE: &str = "kept.json";
/// The supervisor's RPC socket.
pub const SOCKET_FILE: &str = "keeper.socket";
const DISKS_FILE: &str = "system.json";

/// A cluster of an external system, and its supervisor.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SupervisedCluster {
    pub(super) version: u32,
    pub name: String,
    /// Name of the system.
    pub system: String,
    /// The plan or description that the cluster was started from.
    pub plan: PathBuf,
    #[serde(flatten)]
    pub(super) pids: PidSpace,
    /// The supervisor. The whole cluster exits with it.
    pub keeper: Identity,
    /// Parent of the nodes' directories.
    pub nodes: PathBuf,
    /// Each host's init process, which exits after all others in the host.
    pub hosts: Vec<Identity>,
    /// Whether `run --stop-at` left it. Its supervisor then answers no requests.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_stopped_simulation: bool,
}

/// The system and server count that a stopped cluster's data belongs to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredSystem {
    version: u32,
    pub system: String,
    pub servers: u16,
}

impl SupervisedCluster {
    /// The state of a cluster supervised by this process.
    pub fn here(
        name: &str,
        system: &str,
        plan: PathBuf,
        nodes: PathBuf,
        hosts: Vec<Identity>,
    ) -> SupervisedCluster {
        let pid = std::process::id();
        SupervisedCluster {
            version: CONTROL_VERSION,
            name: name.to_owned(),
            system: system.to_owned(),
            plan,
            pids: PidSpace::here(),
            keeper: Identity::from_pid(pid).expect("this process runs"),
            nodes,
            hosts,
            is_stopped_simulation: false,
        }
    }

    /// Whether the supervisor, and therefore the cluster, is alive.
    pub fn is_up(&self) -> bool {
        !self.has_stale_pids() && is_running(self.keeper)
    }

    /// The supervisor and the hosts' init processes, unless their PIDs are meaningless here.
    pub fn processes(&self) -> Vec<Identity> {
        if self.has_stale_pids() {
            return Vec::new();
        }
        [&[self.keeper], &self.hosts[..]].concat()
    }

    fn has_stale_pids(&self) -> bool {
        !self.pids.shares_pids_with(&PidSpace::here())
    }
}

impl StoredSystem {
    pub fn new(system: &str, servers: u16) -> StoredSystem {
        StoredSystem {
            version: VERSION,
            system: system.to_owned(),
            servers,
        }
    }
}

impl Clusters {
    /// The supervised cluster of this name; `None` if it has no state file.
    ///
    /// # Errors
    /// The file cannot be read, or was written by another version.
    pub fn supervised(&self, name: &str) -> Result<Option<SupervisedCluster>, Failure> {
        read_json(&self.supervised_file(name))
    }

    /// The state file of a supervised cluster.
    pub fn supervised_file(&self, name: &str) -> PathBuf {
        self.cluster_dir(name).join(SUPERVISED_FILE)
    }

    /// # Errors
    /// The file cannot be written.
    pub fn write_supervised(&self, cluster: &SupervisedCluster) -> Result<(), Failure> {
        write_json(&self.supervised_file(&cluster.name), cluster)
    }

    /// The system that the stored data belongs to; `None` if there is no complete data.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn disks(&self, name: &str) -> Result<Option<StoredSystem>, Failure> {
        read_json(&self.cluster_dir(name).join(DISKS_FILE))
    }

    /// # Errors
    /// The file cannot be written.
    pub fn write_disks(&self, name: &str, disks: &StoredSystem) -> Result<(), Failure> {
        write_json(&self.cluster_dir(name).join(DISKS_FILE), disks)
    }
}
