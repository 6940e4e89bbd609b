//! State of running clusters: `.paxosctl/clusters/NAME/`.
//!
//! `state.json` exists while a chat is up, and only its supervisor writes it. Its process entries are verified against
//! `/proc` on every use, because a machine that loses power removes no files.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use nix::fcntl::{Flock, FlockArg};
use nix::unistd::{Uid, User};
use paxosctl_faults::ServerId;
use paxosctl_node::io::ServerAddresses;
use paxosctl_node::wire::ClusterKey;
use serde::{Deserialize, Serialize};

use super::external::{SOCKET_FILE, SUPERVISED_FILE};
use super::pid_space::PidSpace;
use super::secret::{SECRET_FILE, SecretError, read_secret};
use crate::clock::monotonic;
use crate::exit::Failure;
use crate::output::note;
use crate::private_fs;
use crate::process::{Identity, NodeSpec, Process, replace_file};

pub(super) const STATE_FILE: &str = "state.json";
const FORMATION_FILE: &str = "cluster.json";
const LOCK_FILE: &str = "lock";
/// Holds the directories of removed servers.
const REMOVED_DIR: &str = "removed";
/// Lists the processes with which releases before control version 2 ended timed faults.
const HEALERS_FILE: &str = "by_hand.json";
/// Format version of the files that outlive `down`.
pub(super) const VERSION: u32 = 1;
/// Format version of a running cluster's state, which is also that of its supervisor's requests.
pub(super) const CONTROL_VERSION: u32 = 3;
/// The first control version in which every cluster has a supervisor that locks its directory and obeys `Stop`.
pub(super) const SUPERVISED_VERSION: u32 = 2;

/// Time to wait for another command's lock; enough for a start or a stop.
const LOCK_TIMEOUT: Duration = Duration::from_secs(20);
/// After this long, tell the user what the command is waiting for.
const LOCK_NOTICE_DELAY: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A chat cluster that is running, or was when its state was written.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RunningCluster {
    pub(super) version: u32,
    pub name: String,
    /// The plan that it was started from.
    pub plan: PathBuf,
    /// The cluster's id, 16 hexadecimal digits.
    cluster: String,
    #[serde(flatten)]
    pub(super) pids: PidSpace,
    pub balancer: SocketAddr,
    /// The supervisor. `None` for a detached cluster of control version 1.
    keeper: Option<Identity>,
    pub nodes: Vec<RunningNode>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RunningNode {
    pub name: String,
    pub address: Option<SocketAddr>,
    pub dir: PathBuf,
    #[serde(flatten)]
    pub identity: Identity,
}

/// Identity and membership of the cluster that the servers' disks belong to. Like the disks, it outlives `down`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Formation {
    version: u32,
    cluster: String,
    /// The cluster was formed with s1 … sN.
    pub servers: u16,
    /// The current servers, if the membership has changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    members: Option<BTreeSet<ServerId>>,
}

/// The state directory of all clusters.
#[derive(Debug, Clone)]
pub struct Clusters {
    dir: PathBuf,
}

/// A cluster's exclusive lock, held while a command starts or stops the cluster.
#[derive(Debug)]
pub struct Lock(#[allow(dead_code, reason = "held, never read")] Flock<fs::File>);

impl RunningCluster {
    /// The state of a cluster supervised by this process.
    pub fn here(
        name: &str,
        plan: &Path,
        cluster: u64,
        balancer: SocketAddr,
        nodes: Vec<RunningNode>,
    ) -> RunningCluster {
        RunningCluster {
            version: CONTROL_VERSION,
            name: name.to_owned(),
            plan: plan.to_owned(),
            cluster: format!("{cluster:016x}"),
            pids: PidSpace::here(),
            balancer,
            keeper: Identity::from_pid(std::process::id()),
            nodes,
        }
    }

    /// The credentials that the nodes accept.
    ///
    /// # Errors
    /// The secret cannot be read.
    pub fn key(&self) -> Result<ClusterKey, SecretError> {
        Ok(ClusterKey {
            id: u64::from_str_radix(&self.cluster, 16).unwrap_or_default(),
            secret: Some(read_secret(&self.nodes_dir().join(SECRET_FILE))?),
        })
    }

    /// The servers and their addresses.
    pub fn server_addresses(&self) -> ServerAddresses {
        let servers = self.nodes.iter();
        let servers = servers.filter_map(|node| Some((node.name.parse().ok()?, node.address?)));
        servers.collect()
    }

    /// Parent of the nodes' directories: the cluster's state directory, or that of the run that kept it.
    pub fn nodes_dir(&self) -> PathBuf {
        let first = self.nodes.first().and_then(|node| node.dir.parent());
        first.map_or_else(PathBuf::new, Path::to_owned)
    }

    /// Moves a removed server's directory aside.
    ///
    /// # Errors
    /// The directory cannot be moved.
    pub fn archive_server_dir(&self, server: ServerId) -> Result<(), Failure> {
        let dir = self.nodes_dir();
        let from = dir.join(server.to_string());
        let removed = dir.join(REMOVED_DIR);
        if !from.exists() {
            return Ok(());
        }
        let earlier = self.removed();
        let times = earlier.iter().filter(|(other, _)| *other == server).count();
        let to = removed.join(format!("{server}.{}", times + 1));
        private_fs::make_dir(&removed)
            .and_then(|()| fs::rename(&from, &to))
            .map_err(|error| Failure::file("move", &from, error))
    }

    /// The removed servers and their archived directories, with one entry per removal.
    pub fn removed(&self) -> Vec<(ServerId, PathBuf)> {
        let entries = fs::read_dir(self.nodes_dir().join(REMOVED_DIR));
        let entries = entries.into_iter().flatten().flatten();
        let server = |path: &Path| path.file_stem()?.to_str()?.parse().ok();
        let mut removed: Vec<_> = entries
            .filter_map(|entry| Some((server(&entry.path())?, entry.path())))
            .collect();
        removed.sort();
        removed
    }

    /// The supervisor, if it is still alive.
    pub fn supervisor(&self) -> Option<Identity> {
        (self.keeper).filter(|supervisor| !self.has_stale_pids() && is_running(*supervisor))
    }

    /// The cluster's processes that are still running. An unrelated process with a reused PID is excluded, and one that
    /// is already exiting is awaited.
    pub fn processes(&self) -> Vec<Process> {
        if self.has_stale_pids() {
            return Vec::new();
        }
        self.nodes
            .iter()
            .inspect(|node| await_exit_in_progress(node.identity))
            .filter_map(|node| Process::find(&node.name, node.identity))
            .collect()
    }

    /// Whether the state is from another boot, machine or container, so that its PIDs are meaningless here.
    pub fn has_stale_pids(&self) -> bool {
        !self.pids.shares_pids_with(&PidSpace::here())
    }

    /// Whether the cluster runs. Only the nodes of control version 1 outlive the process that started them.
    pub fn is_up(&self) -> bool {
        self.supervisor().is_some()
            || self.version < SUPERVISED_VERSION && !self.processes().is_empty()
    }
}

pub(super) fn is_running(process: Identity) -> bool {
    process.is_alive() && has_memory(process)
}

/// Whether a process still has its address space. A killed process loses that, and then its files, before it disappears.
fn has_memory(process: Identity) -> bool {
    fs::read(format!("/proc/{}/cmdline", process.pid)).is_ok_and(|line| !line.is_empty())
}

/// Waits up to 5 s for a process that `pgrep -f` no longer finds, but that may still hold its ports.
fn await_exit_in_progress(process: Identity) {
    const MAX_POLLS: u32 = 250;
    for _ in 0..MAX_POLLS {
        if !process.is_alive() || has_memory(process) {
            return;
        }
        thread::sleep(POLL_INTERVAL);
    }
}

impl RunningNode {
    /// The saved state of a node, by which later commands find it.
    pub fn from_process(spec: &NodeSpec, address: SocketAddr, process: &Process) -> RunningNode {
        RunningNode {
            name: spec.name.clone(),
            address: Some(address),
            // The path must not depend on the working directory of the command that wrote it.
            dir: std::path::absolute(&spec.dir).unwrap_or_else(|_| spec.dir.clone()),
            identity: process.identity(),
        }
    }
}

impl Formation {
    pub fn new(cluster: u64, servers: u16) -> Formation {
        Formation {
            version: VERSION,
            cluster: format!("{cluster:016x}"),
            servers,
            members: None,
        }
    }

    /// The cluster's current servers.
    pub fn members(&self) -> BTreeSet<ServerId> {
        let founders = || (1..=self.servers).map(ServerId).collect();
        self.members.clone().unwrap_or_else(founders)
    }

    pub fn id(&self) -> u64 {
        u64::from_str_radix(&self.cluster, 16).unwrap_or_default()
    }
}

impl Clusters {
    pub fn new(home: &Path) -> Clusters {
        Clusters {
            dir: home.join("clusters"),
        }
    }

    /// # Errors
    /// The working directory cannot be determined.
    pub fn absolute(&self) -> std::io::Result<Clusters> {
        std::path::absolute(&self.dir).map(|dir| Clusters { dir })
    }

    pub fn cluster_dir(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// Takes the cluster's lock without waiting, creating its directory if needed.
    ///
    /// # Errors
    /// Another command holds the lock.
    pub fn lock(&self, name: &str) -> Result<Lock, Failure> {
        self.try_lock(name)?.ok_or_else(|| locked(name))
    }

    /// `None` if another command holds the lock.
    fn try_lock(&self, name: &str) -> Result<Option<Lock>, Failure> {
        let path = self.cluster_dir(name).join(LOCK_FILE);
        let open = || {
            private_fs::ensure_private_dir(&self.cluster_dir(name))?;
            private_fs::options()
                .truncate(false)
                .write(true)
                .open(&path)
        };
        let file = open().map_err(|error| access_error("open", &path, error))?;
        Ok(Flock::lock(file, FlockArg::LockExclusiveNonblock)
            .ok()
            .map(Lock))
    }

    /// Like [`Clusters::lock`], but waits while another command holds the lock.
    ///
    /// # Errors
    /// The wait timed out.
    pub fn lock_waiting(&self, name: &str) -> Result<Lock, Failure> {
        let begun = monotonic();
        let mut is_announced = false;
        loop {
            if let Some(lock) = self.try_lock(name)? {
                return Ok(lock);
            }
            let waited = monotonic() - begun;
            if waited >= LOCK_TIMEOUT {
                return Err(locked(name));
            }
            if waited >= LOCK_NOTICE_DELAY && !is_announced {
                note(&format!(
                    "waiting for another paxosctl command to release the cluster `{name}`"
                ));
                is_announced = true;
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// The state of a chat cluster; `None` if it has no state file.
    ///
    /// # Errors
    /// The state file cannot be read, or was written by another version.
    pub fn read(&self, name: &str) -> Result<Option<RunningCluster>, Failure> {
        read_json(&self.cluster_dir(name).join(STATE_FILE))
    }

    /// # Errors
    /// The state file cannot be written.
    pub fn write(&self, cluster: &RunningCluster) -> Result<(), Failure> {
        write_json(&self.cluster_dir(&cluster.name).join(STATE_FILE), cluster)
    }

    /// Removes the state file of a stopped cluster, whichever system it ran, and its supervisor's socket.
    ///
    /// # Errors
    /// A file is there and cannot be removed.
    pub fn remove(&self, name: &str) -> Result<(), Failure> {
        let files = [SOCKET_FILE, HEALERS_FILE, STATE_FILE, SUPERVISED_FILE];
        (files.iter()).try_for_each(|file| remove(&self.cluster_dir(name).join(file)))
    }

    /// Deletes the data of a cluster that is down, for `up --fresh`. The caller holds its lock, which stays.
    ///
    /// # Errors
    /// A file cannot be removed.
    pub fn delete_data(&self, name: &str) -> Result<(), Failure> {
        let dir = &self.cluster_dir(name);
        let entries = fs::read_dir(dir).map_err(|error| Failure::file("read", dir, error))?;
        for entry in entries.flatten() {
            let path = entry.path();
            if path.is_dir() {
                paxosctl_hosts::remove_all(&path)
                    .map_err(|error| Failure::file("remove", &path, error))?;
            } else if path.extension().is_some_and(|kind| kind == "json")
                || path.ends_with(SECRET_FILE)
            {
                fs::remove_file(&path).map_err(|error| Failure::file("remove", &path, error))?;
            }
        }
        Ok(())
    }

    /// The processes of a chat of control version 1 that wait to heal a timed fault.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn healers(&self, cluster: &RunningCluster) -> Result<Vec<Process>, Failure> {
        #[derive(Deserialize)]
        struct Healers {
            #[serde(default)]
            healers: Vec<Identity>,
        }
        if cluster.has_stale_pids() {
            return Ok(Vec::new());
        }
        let file: Option<Healers> = read_json(&self.cluster_dir(&cluster.name).join(HEALERS_FILE))?;
        let healers = file.into_iter().flat_map(|file| file.healers);
        Ok(healers
            .filter_map(|healer| Process::find("healer", healer))
            .collect())
    }

    /// The cluster that the disks under this name belong to; `None` if there are none.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn formation(&self, name: &str) -> Result<Option<Formation>, Failure> {
        read_json(&self.cluster_dir(name).join(FORMATION_FILE))
    }

    /// # Errors
    /// The file cannot be written.
    pub fn write_formation(&self, name: &str, formation: &Formation) -> Result<(), Failure> {
        write_json(&self.cluster_dir(name).join(FORMATION_FILE), formation)
    }

    /// Records the cluster's servers for the next `up`. Does nothing for a cluster kept by a run, whose disks are not
    /// reused.
    ///
    /// # Errors
    /// The file cannot be read or written.
    pub fn record_members(&self, cluster: &RunningCluster) -> Result<(), Failure> {
        let members = cluster.server_addresses().into_keys().collect();
        match self.formation(&cluster.name)? {
            Some(mut formation)
                if formation.cluster == cluster.cluster && formation.members() != members =>
            {
                formation.members = Some(members);
                self.write_formation(&cluster.name, &formation)
            }
            _ => Ok(()),
        }
    }

    /// The names of all clusters that have a directory.
    pub(super) fn names(&self) -> Result<Vec<String>, Failure> {
        let entries = match fs::read_dir(&self.dir) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(access_error("read", &self.dir, error)),
        };
        let mut names: Vec<String> = entries
            .flatten()
            .filter_map(|entry| entry.file_name().into_string().ok())
            .collect();
        names.sort();
        Ok(names)
    }

    /// The working directory in which the clusters were started.
    pub(super) fn origin(&self) -> PathBuf {
        let home = std::path::absolute(&self.dir).unwrap_or_else(|_| self.dir.clone());
        home.ancestors().nth(2).unwrap_or(&home).to_owned()
    }
}

fn locked(name: &str) -> Failure {
    Failure::Cluster(format!(
        "the cluster `{name}` is locked by another paxosctl command; wait for it to finish, then check `paxosctl ps`"
    ))
}

/// Converts an I/O error on a cluster's file, explaining it if the file belongs to another user.
fn access_error(action: &str, path: &Path, error: io::Error) -> Failure {
    let existing = path
        .ancestors()
        .find_map(|ancestor| fs::metadata(ancestor).ok());
    let owner = existing.map(|existing| Uid::from_raw(existing.uid()));
    match owner.filter(|owner| *owner != Uid::effective()) {
        Some(owner) if error.kind() == io::ErrorKind::PermissionDenied => {
            let user = User::from_uid(owner).ok().flatten();
            let name = user.map_or_else(|| owner.to_string(), |user| user.name);
            Failure::Cluster(format!(
                "cannot {action} {}: the clusters here belong to the user `{name}`, and nobody else \
                 may use them",
                path.display()
            ))
        }
        _ => Failure::file(action, path, error),
    }
}

pub(super) fn read_json<T: for<'a> Deserialize<'a>>(path: &Path) -> Result<Option<T>, Failure> {
    let text = match fs::read_to_string(path) {
        Ok(text) => text,
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
            ) =>
        {
            return Ok(None);
        }
        Err(error) => return Err(access_error("read", path, error)),
    };
    let value: serde_json::Value = serde_json::from_slice(text.as_bytes()).unwrap_or_default();
    if !(VERSION..=CONTROL_VERSION).any(|known| value["version"] == known) {
        return Err(Failure::Cluster(format!(
            "{} is corrupt or was written by another version of paxosctl; stop its processes with \
             that version, or remove the file if there are none",
            path.display()
        )));
    }
    serde_json::from_slice(text.as_bytes())
        .map(Some)
        .map_err(|error| {
            Failure::Cluster(format!("{} is corrupt: {error}; remove it", path.display()))
        })
}

/// Removes a file if it exists.
pub(super) fn remove(path: &Path) -> Result<(), Failure> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(Failure::file("remove", path, error))
        }
        _ => Ok(()),
    }
}

pub(super) fn write_json(path: &Path, value: &impl Serialize) -> Result<(), Failure> {
    let mut json = serde_json::to_vec_pretty(value).expect("state is JSON");
    json.push(b'\n');
    Ok(replace_file(path, &json)?)
}

#[cfg(test)]
#[path = "cluster_tests.rs"]
mod tests;
