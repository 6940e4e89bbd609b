//! The faults in force on links, calls, disks, clocks and addresses, and the evidence that they have hit.

mod addresses;
mod clocks;
mod damage;
mod disks;
mod hits;
mod links;
mod responses;

use std::time::Duration;

use paxosctl_engine::fault::ResponseRule;
use paxosctl_engine::under_test::{BackendError, HostFaultTables, NodeChange};
use paxosctl_faults::host::HostFaultRule;
use paxosctl_faults::link::Rule;
use paxosctl_sim::guest;

use super::journal::Journal;
use super::nodes::Nodes;
use addresses::Addresses;
use links::LinkFaults;
use responses::Responses;

pub use addresses::require_names;
pub use clocks::{survey_changed_clocks, survey_initial_skews};
pub use damage::{damage, take_offline};
pub use responses::{call_filter, forged_response};

#[derive(Debug, Default)]
pub struct Faults {
    links: LinkFaults,
    responses: Responses,
    /// The rules for disks, clocks and addresses.
    tables: HostFaultTables,
    addresses: Addresses,
    /// The longest stall of a thread that the supervisor may insert now.
    stalls: Option<Duration>,
}

impl Faults {
    /// The rules for a node's disk, clock and address.
    pub fn rules(&self, node: &str) -> &[HostFaultRule] {
        self.tables.rules(node)
    }

    /// Replaces the link rules.
    pub fn set_links(
        &mut self,
        rules: &[Rule],
        nodes: &Nodes,
        journal: &mut Journal,
    ) -> Result<Vec<NodeChange>, BackendError> {
        self.links.set(rules, nodes, journal)
    }

    /// Replaces the rules that answer calls.
    pub fn set_responses(
        &mut self,
        rules: &[ResponseRule],
        nodes: &Nodes,
        journal: &mut Journal,
    ) -> Result<Vec<NodeChange>, BackendError> {
        self.responses.set(rules, nodes, journal)
    }

    /// Reports the new hits on links and name lookups, if that is due.
    pub fn poll_network(&mut self, nodes: &mut Nodes, journal: &mut Journal) {
        self.links.poll(nodes, journal);
        self.addresses.poll_lookups(nodes, &self.tables, journal);
    }

    /// Reports the new hits on links at once.
    pub fn count_link_hits(&mut self, nodes: &Nodes, journal: &mut Journal) {
        self.links.count_hits(nodes, journal);
    }

    /// Adapts the faults to a server that is about to start again.
    pub fn before_launch(&mut self, index: usize, nodes: &mut Nodes, journal: &mut Journal) {
        self.reset_disk_faults(index, nodes);
        if nodes.map().uses_names {
            // The supervisor knows a host by its address.
            self.allow_stalls(self.stalls, nodes);
        }
        // Packets sent to the server while it was down are recorded apart from those to its next life.
        self.links.count_hits(nodes, journal);
    }

    /// Lets the supervisor stall the servers' threads; `None` ends that. In real time the kernel schedules them.
    pub fn allow_stalls(&mut self, longest: Option<Duration>, nodes: &Nodes) {
        self.stalls = longest;
        let servers = nodes.servers().iter().filter(|_| guest::is_simulated());
        for address in servers.filter_map(|server| nodes.map().address(&server.name)) {
            guest::allow_stalls(address, longest.unwrap_or_default());
        }
    }
}
