//! The scope in which a cluster's PIDs are valid: one PID namespace in one boot of one machine. A container has its own
//! namespace, and containers and machines may share a cluster's directory.

use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::cluster::{Clusters, STATE_FILE};
use super::lookup::AnyCluster;
use crate::exit::Failure;
use crate::process::{boot_id, is_in_use};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PidSpace {
    pub boot: String,
    /// The target of `/proc/self/ns/pid`. `None` in state from older versions.
    #[serde(default)]
    pid_namespace: Option<String>,
    /// Host name of the machine or container, for messages.
    #[serde(default)]
    host: Option<String>,
}

impl PidSpace {
    /// The PID space of this process.
    pub fn here() -> PidSpace {
        let namespace = fs::read_link("/proc/self/ns/pid").ok();
        let host = fs::read_to_string("/proc/sys/kernel/hostname").ok();
        PidSpace {
            boot: boot_id(),
            pid_namespace: namespace.map(|link| link.display().to_string()),
            host: host.map(|name| name.trim().to_owned()),
        }
    }

    /// Whether a PID denotes the same process in both spaces.
    pub fn shares_pids_with(&self, other: &PidSpace) -> bool {
        self.boot == other.boot && agree(&self.pid_namespace, &other.pid_namespace)
    }
}

/// A value that an older version did not record matches anything.
fn agree(one: &Option<String>, other: &Option<String>) -> bool {
    one.is_none() || other.is_none() || one == other
}

impl Clusters {
    /// # Errors
    /// The cluster's processes appear to run in another container or on another machine. A command that cannot see them
    /// must neither delete the cluster's state nor start it.
    pub fn require_visible(&self, cluster: &AnyCluster) -> Result<(), Failure> {
        let (name, dir) = (cluster.name(), self.cluster_dir(cluster.name()));
        // The supervisor locks the cluster's directory, and each node of the chat its own. The supervisors of control
        // version 1 lock the state file.
        let mut locked = vec![dir.clone()];
        let (pids, state) = match cluster {
            AnyCluster::Chat(chat) => {
                // The same directory may have a different path there.
                let nodes = chat.nodes.iter();
                locked.extend(nodes.flat_map(|node| [dir.join(&node.name), node.dir.clone()]));
                (&chat.pids, dir.join(STATE_FILE))
            }
            AnyCluster::Kept(external) => (&external.pids, self.supervised_file(name)),
        };
        locked.push(state.clone());
        locked.retain(|path| path.exists());
        let is_gone = || (locked.iter()).all(|path| is_in_use(path).is_ok_and(|in_use| !in_use));
        check_visible(name, pids, &state, is_gone)
    }
}

fn check_visible(
    name: &str,
    saved: &PidSpace,
    state: &Path,
    is_gone: impl Fn() -> bool,
) -> Result<(), Failure> {
    let here = PidSpace::here();
    if saved.shares_pids_with(&here) {
        return Ok(());
    }
    let host = saved.host.as_deref().unwrap_or("another one");
    if saved.boot != here.boot {
        if agree(&saved.host, &here.host) {
            // The machine has rebooted since, so no process is left.
            return Ok(());
        }
        return Err(Failure::Cluster(format!(
            "the cluster `{name}` was started on another machine, `{host}`, and may still run \
             there; run this command there, or remove {} if that machine is gone or has rebooted",
            state.display()
        )));
    }
    if is_gone() {
        return Ok(());
    }
    Err(Failure::Cluster(format!(
        "the cluster `{name}` runs in another container (PID namespace) of this machine, with \
         the host name `{host}`: its processes cannot be seen from here; run this command there"
    )))
}
