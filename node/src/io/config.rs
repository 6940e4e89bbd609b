//! Startup configuration of node processes.
//!
//! Every node prints its events to stdout as JSON lines ([`crate::event`]), and human-readable messages to stderr. Its
//! directory holds its link fault rules (`links.json`, loaded at startup and on request) and, for a server, its WAL
//! (`log/`) and its host fault rules (`machine.json`, loaded with the link rules). Servers and the balancer also load
//! `places.json` then, which lists the servers' addresses after a membership change.

use std::net::SocketAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::AddressTable;
use crate::client::ChatLoad;
use crate::ids::{ClientId, ServerId};
use crate::net_faults::Mode;
use crate::wire::ClusterKey;

/// Configuration of a server process.
#[derive(Debug, Clone)]
pub struct ServerConfig {
    /// Separates this cluster's nodes from those of other clusters.
    pub cluster: ClusterKey,
    pub server: ServerId,
    /// Initial cluster size: the cluster was formed with s1 … sN.
    pub servers: u16,
    /// Addresses of all servers, including this one. `places.json` overrides them.
    pub places: AddressTable,
    pub balancer: SocketAddr,
    pub dir: PathBuf,
    /// The server that campaigns first in a new cluster, so that tests and plans can name the leader.
    pub first_leader: Option<ServerId>,
    /// Seed for the election timeouts.
    pub seed: u64,
    /// Mode for the lifetime of the process: the messages that it delays, or that it plays dead.
    pub mode: Option<Mode>,
    pub on_damage: OnDamage,
}

/// Policy for a corrupt WAL. A server never votes on state that it lost.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum OnDamage {
    /// Set the WAL aside and restart with an empty one, as a non-voting replica that catches up from its peers.
    #[default]
    Repair,
    /// Exit with an error that locates the corruption.
    Stop,
}

/// Configuration of a balancer process.
#[derive(Debug, Clone)]
pub struct BalancerConfig {
    pub cluster: ClusterKey,
    pub listen: SocketAddr,
    /// The cluster consists of s1 … sN, unless `places.json` overrides that.
    pub servers: u16,
    pub dir: PathBuf,
}

/// Configuration of a client process.
#[derive(Debug, Clone)]
pub struct ClientConfig {
    pub cluster: ClusterKey,
    /// The node's name in link rules, and the author of its messages.
    pub name: String,
    /// Session id; random if not given.
    pub client: Option<ClientId>,
    pub balancer: SocketAddr,
    pub dir: PathBuf,
    pub work: ClientWork,
}

/// Workload of a client process.
#[derive(Debug, Clone)]
pub enum ClientWork {
    /// Reads [`ClientCommand`]s as JSON lines from stdin until EOF.
    Scripted,
    /// Sends generated messages from many sessions, then keeps listening until EOF on stdin.
    Load(ChatLoad),
}

/// A command to a scripted client, a JSON line such as `{"say":{"text":"hello"}}` or `"read"`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClientCommand {
    Say {
        text: String,
    },
    /// A linearizable read of the chat's length.
    Read,
    /// Completes pending requests, then ends the session and the process.
    Leave,
}
