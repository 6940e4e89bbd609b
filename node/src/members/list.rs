//! The servers of a cluster as its operator lists them.

use std::collections::BTreeSet;

use crate::ids::ServerId;

/// The servers that a node is started with. Unlike its log, the list is current even if its disk is empty or old.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerList {
    /// Every server that has not been removed.
    pub servers: BTreeSet<ServerId>,
    /// The servers whose addition is unfinished.
    pub joining: BTreeSet<ServerId>,
}

impl ServerList {
    /// s1 … s`servers`.
    pub fn founders(servers: u16) -> ServerList {
        ServerList {
            servers: (1..=servers).map(ServerId).collect(),
            joining: BTreeSet::new(),
        }
    }

    /// The servers whose addition is finished, ascending.
    pub fn members(&self) -> impl Iterator<Item = ServerId> {
        self.servers.difference(&self.joining).copied()
    }

    /// Whether `server` may set a corrupt log aside, because another member can supply the values.
    pub fn can_restore(&self, server: ServerId) -> bool {
        self.members().any(|member| member != server)
    }
}
