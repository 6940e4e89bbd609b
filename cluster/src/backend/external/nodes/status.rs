//! Status snapshots of an external system for `ps` and `watch`, and the data needed to run commands in its nodes.

use std::ffi::OsString;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::Nodes;
use crate::backend::external::server::{ProcessStatus, Server, container};
use crate::clock::monotonic;
use crate::process::Identity;

/// Current status of a system.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct SystemStatus {
    /// Whether the description has a leader command.
    pub has_leader: bool,
    /// The leader, if known.
    pub leader: Option<String>,
    pub servers: Vec<ServerStatus>,
    /// Whether the servers have simulated disks.
    pub has_disks: bool,
    /// Whether the disks were copied once all servers were ready, for rollbacks.
    pub has_copies: bool,
    /// Whether nodes find each other through the name server, which address faults need.
    #[serde(default)]
    pub uses_names: bool,
}

/// Current status of a server.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ServerStatus {
    pub name: String,
    pub address: String,
    pub paused: bool,
    /// Whether the server was restarted and is not ready yet.
    pub is_starting: bool,
    /// Whether the server was told to exit, and is yet to.
    pub is_stopping: bool,
    /// Time since the last start, in milliseconds.
    pub up_ms: u64,
    /// Number of restarts.
    pub restarts: u64,
    /// Offset of the server's clock from the machine's, in microseconds.
    pub clock_ahead_us: i64,
    pub processes: Vec<ProcessStatus>,
}

/// A server or a sidecar, with its Compose service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NodeSummary {
    /// `s1`, or a sidecar's name.
    pub name: String,
    /// The Compose service that the node runs.
    pub service: Option<String>,
    pub address: String,
    /// A sidecar's state: `waiting`, `starting`, `up`, `unhealthy`, `restarting`, `completed` or `failed`. `None` for a server,
    /// whose state is in its [`ServerStatus`].
    pub sidecar_state: Option<String>,
    pub restarts: u64,
}

/// Everything needed to run a command in a node's host.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct EnterInfo {
    /// PID of the host's init process.
    pub init_pid: u32,
    /// The node's data directory.
    pub dir: PathBuf,
    /// `PATH` and the description's variables.
    pub env: Vec<(OsString, OsString)>,
    /// Working directory and environment in the node's image, if it has one.
    pub image: Option<(PathBuf, Vec<(OsString, OsString)>)>,
}

impl ServerStatus {
    pub fn is_up(&self) -> bool {
        let mut processes = self.processes.iter();
        processes.any(|process| process.ended.is_none())
    }

    /// `up`, `down`, `paused`, `starting` or `partly up`.
    pub fn state(&self) -> &'static str {
        let is_stopped = |process: &ProcessStatus| process.ended.is_some() || process.is_paused;
        match self.processes.iter().any(is_stopped) {
            _ if !self.is_up() => "down",
            _ if self.paused => "paused",
            true => "partly up",
            false if self.is_starting => "starting",
            false => "up",
        }
    }
}

impl Nodes {
    /// The servers, followed by the sidecars.
    pub fn node_summaries(&self) -> Vec<NodeSummary> {
        let servers = self.servers.iter().map(|server| (server, None));
        let sidecars = self.sidecars.iter();
        let sidecars = sidecars.map(|sidecar| (&sidecar.server, Some(sidecar.state_name())));
        let summaries = servers.chain(sidecars).map(|(node, state)| NodeSummary {
            name: node.name.clone(),
            service: node.spec.options.service.clone(),
            address: (self.map.node(&node.name)).map_or_else(String::new, |node| node.ip.clone()),
            sidecar_state: state.map(str::to_owned),
            restarts: node.restarts,
        });
        summaries.collect()
    }

    /// Returns the data for entering a node. `None` if there is no such server or sidecar.
    ///
    /// # Errors
    /// A variable that the description needs is not set.
    pub fn enter_info(&self, node: &str) -> Result<Option<EnterInfo>, String> {
        let has_alias = |server: &&Server| {
            self.map
                .aliases(&server.name)
                .iter()
                .any(|name| name == node)
        };
        let Some(server) = self
            .all()
            .find(|server| server.name == node)
            .or_else(|| self.all().find(has_alias))
        else {
            return Ok(None);
        };
        let node = &server.name;
        let image = server.rootfs.as_ref();
        let image =
            image.map(|image| container::workdir_and_env(node, &server.spec, image, &self.map));
        Ok(Some(EnterInfo {
            init_pid: server.sandbox.host.init_pid(),
            dir: self.map.data(node),
            env: self.map.env(node)?,
            image: image.transpose().map_err(|error| error.to_string())?,
        }))
    }

    /// The init process of each server's host.
    pub fn init_processes(&self) -> Vec<Identity> {
        let hosts = self.servers.iter().map(|server| &server.sandbox.host);
        hosts
            .filter_map(|host| Identity::from_pid(host.init_pid()))
            .collect()
    }

    pub fn server_statuses(&self) -> Vec<ServerStatus> {
        let now = monotonic();
        let servers = self.servers.iter().enumerate();
        let servers = servers.map(|(index, server)| ServerStatus {
            name: server.name.clone(),
            address: (self.map.node(&server.name)).map_or_else(String::new, |node| node.ip.clone()),
            paused: server.sandbox.is_paused(),
            is_starting: self.restarting.contains_key(&index),
            is_stopping: server.sandbox.is_stopping(),
            up_ms: now.saturating_sub(server.started_at).as_millis() as u64,
            restarts: server.restarts,
            clock_ahead_us: server.clock.ahead_us(),
            processes: server.processes(),
        });
        servers.collect()
    }
}
