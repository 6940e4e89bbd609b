//! The names of a plan's initial and added servers.

use super::{Fault, Plan};
use crate::fault::{FaultEffect, MembersChange, NodeSelector};
use crate::system::Layout;

impl Plan {
    /// Whether the fault is a membership change of the chat or of an external system.
    pub(crate) fn changes_members(&self, fault: &Fault) -> bool {
        let description = self.system.description();
        fault.spec.effect().changes_members()
            || description.is_some_and(|it| it.operator.is_removal(&fault.spec))
    }

    /// The names of the initial servers: s1 … sN, or n0 … for Maelstrom.
    pub fn servers(&self) -> Vec<String> {
        let names = self.system.server_names();
        let numbers = 1..=self.cluster.servers;
        numbers.map(|number| names.name(number)).collect()
    }

    /// The roles, shards and sidecars of the plan's cluster.
    pub fn layout(&self) -> Layout {
        self.system.layout(self.cluster.servers)
    }

    /// The names of the servers that faults add, in plan order. They follow the last initial server.
    pub fn added_servers(&self) -> impl Iterator<Item = &str> {
        self.faults.iter().filter_map(Fault::added_server)
    }
}

impl Fault {
    /// The server that this fault adds.
    pub fn added_server(&self) -> Option<&str> {
        match (self.spec.effect(), self.spec.nodes()) {
            (FaultEffect::Members(MembersChange::Add), Some(NodeSelector::Named(names))) => {
                names.first().map(String::as_str)
            }
            _ => None,
        }
    }
}
