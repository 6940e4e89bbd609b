//! Questions about a cluster that only the system's own probes can answer.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Asks for one server. Groups have the names that they have in the [`Layout`](crate::system::Layout).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ServerQuery {
    /// The leader of this replication group.
    Leader(String),
    /// The most up-to-date server of this replication group.
    Ahead(String),
    /// The leader of the shard that holds this key.
    KeyLeader(String),
}

impl ServerQuery {
    /// The reason to give when nothing is known about the server.
    pub fn unknown(&self) -> String {
        format!("{self} is not known")
    }
}

impl fmt::Display for ServerQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ServerQuery::Leader(group) => write!(f, "the leader of {group}"),
            ServerQuery::Ahead(group) => write!(f, "the most up-to-date server of {group}"),
            ServerQuery::KeyLeader(key) => write!(f, "the leader of the key {key}"),
        }
    }
}
