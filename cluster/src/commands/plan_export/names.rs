//! Renames servers for an exported plan, which numbers them without gaps and never reuses a name.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_engine::name;
use paxosctl_faults::ServerId;

use crate::state::RecordHeader;

/// Current mapping from cluster names to plan names.
#[derive(Debug, Clone)]
pub(super) struct ServerRenames {
    current: BTreeMap<String, String>,
    /// The cluster names of the servers that have joined and not left.
    pub present: BTreeSet<String>,
    /// Number of plan names assigned.
    assigned: u16,
    /// Descriptions of the names that differ.
    pub changed: Vec<String>,
}

impl ServerRenames {
    /// The mapping when the cluster became ready.
    pub fn initial(header: &RecordHeader) -> ServerRenames {
        let mut names = ServerRenames {
            current: BTreeMap::new(),
            present: BTreeSet::new(),
            assigned: 0,
            changed: Vec::new(),
        };
        let all = (1..=header.servers).map(ServerId);
        for server in all.filter(|server| !header.absent.contains(server)) {
            names.assign(&server.to_string());
        }
        names
    }

    /// Assigns the next plan name to a joining server, whose name may have been used before.
    pub fn assign(&mut self, server: &str) {
        self.present.insert(server.to_owned());
        self.assigned += 1;
        let name = format!("s{}", self.assigned);
        if name != server {
            self.changed
                .push(format!("{name} in this plan was {server}"));
        }
        self.current.insert(server.to_owned(), name);
    }

    /// Whether the plan can name a node, or both ends of a link, at this point.
    pub fn is_in_plan(&self, target: &str) -> bool {
        if let Some((from, to)) = name::parse_link(target) {
            return self.is_in_plan(&from) && self.is_in_plan(&to);
        }
        let server = name::server_of(target);
        server.parse::<ServerId>().is_err() || self.present.contains(server)
    }

    /// Number of servers in the plan so far.
    pub fn count(&self) -> u16 {
        self.assigned
    }

    /// A node's name in the plan. Nodes other than servers keep their names.
    pub fn node(&self, node: &str) -> String {
        self.current
            .get(node)
            .map_or(node, String::as_str)
            .to_owned()
    }

    /// Renames a node, or both ends of a link.
    pub fn target(&self, target: &str) -> String {
        match name::parse_link(target) {
            Some((from, to)) => name::link(&self.node(&from), &self.node(&to)),
            None => self.node(target),
        }
    }
}
