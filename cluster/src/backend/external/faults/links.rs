//! Link rules in force, and the packets that they hit.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::time::Duration;

use paxosctl_engine::name::parse_link;
use paxosctl_engine::saved::record::{Fact, OtherPorts};
use paxosctl_engine::under_test::{BackendError, NodeChange, Observation};
use paxosctl_faults::link::{LinkFault, LinkRules, Rule};

use crate::backend::external::journal::Journal;
use crate::backend::external::nodes::Nodes;
use crate::clock::monotonic;
use crate::link_counters::LinkCounters;

/// Interval at which the switch's counters are read.
const COUNT_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(super) struct LinkFaults {
    /// Of the table in force; 0 before the first link fault.
    generation: u64,
    hits: LinkCounters,
    /// When the counters were last read, on the monotonic clock.
    counted: Duration,
    /// The ids of the `refuse` rules so far.
    refusals: BTreeSet<String>,
}

impl LinkFaults {
    pub(super) fn set(
        &mut self,
        rules: &[Rule],
        nodes: &Nodes,
        journal: &mut Journal,
    ) -> Result<Vec<NodeChange>, BackendError> {
        // The hits of the rules that end now belong to their own generation.
        self.count_hits(nodes, journal);
        self.generation += 1;
        let generation = self.generation;
        let refusals = rules.iter().filter(|rule| rule.what == LinkFault::Refuse);
        self.refusals.extend(refusals.map(|rule| rule.id.clone()));
        let table = LinkRules {
            generation,
            rules: rules.to_vec(),
        };
        let set = nodes.network().set_links(table);
        set.map_err(|error| BackendError(error.to_string()))?;
        self.count_hits(nodes, journal);
        let servers = nodes.servers().iter().map(|server| server.name.clone());
        Ok(servers
            .map(|node| NodeChange::Links { node, generation })
            .collect())
    }

    /// Notes which starting servers use the network, and reads the counters when that is due.
    pub(super) fn poll(&mut self, nodes: &mut Nodes, journal: &mut Journal) {
        if self.generation == 0 {
            return;
        }
        for index in 0..nodes.servers().len() {
            let is_starting = nodes.is_starting(index);
            let server = nodes.server_mut(index);
            if is_starting && !server.has_used_network {
                server.has_used_network = has_sockets(server.sandbox.host.init_pid());
            }
        }
        if monotonic() >= self.counted + COUNT_INTERVAL {
            self.count_hits(nodes, journal);
        }
    }

    /// Reports new hits. Packets to or from a starting server that has not opened a socket yet are left out: only its
    /// kernel handles them, so they are no evidence that the fault had an effect. A refusal has its effect at the sender.
    pub(super) fn count_hits(&mut self, nodes: &Nodes, journal: &mut Journal) {
        if self.generation == 0 {
            return;
        }
        self.counted = monotonic();
        let deltas = self.hits.deltas(nodes.network().hits(), journal.now_us());
        let is_offline = |name: &str| {
            nodes.server_index(name).is_ok_and(|index| {
                nodes.is_starting(index) && !nodes.server(index).has_used_network
            })
        };
        for mut hits in deltas {
            // The probe's packets do not show that a fault met the plan's traffic.
            hits.links.retain(|(link, _)| {
                parse_link(link).is_none_or(|(from, to)| ![from, to].contains(&nodes.map().probe))
            });
            if !self.refusals.contains(&hits.rule) {
                let is_online = |link| {
                    parse_link(link).is_none_or(|(from, to)| !is_offline(&from) && !is_offline(&to))
                };
                let links = hits.links.iter().filter(|(link, _)| is_online(link));
                hits.links = links.cloned().collect();
            }
            if !hits.links.is_empty() {
                journal.push(Observation::Hits(hits));
            }
        }
        self.count_other_ports(nodes, journal);
    }

    /// Reports the packets that port faults did not select, by port.
    fn count_other_ports(&mut self, nodes: &Nodes, journal: &mut Journal) {
        let mut by_rule: BTreeMap<String, BTreeMap<String, u64>> = BTreeMap::new();
        for traffic in nodes.network().take_other_ports() {
            let protocol = if traffic.is_udp { "udp" } else { "tcp" };
            let ports = by_rule.entry(traffic.rule).or_default();
            *(ports.entry(format!("{}/{protocol}", traffic.port))).or_default() += traffic.packets;
        }
        for (fault, ports) in by_rule {
            journal.report(Fact::OtherPorts(OtherPorts {
                fault,
                generation: self.generation,
                packets: ports.into_iter().collect(),
            }));
        }
    }
}

/// Whether the network namespace of this process has a TCP or UDP socket; true if the kernel does not say.
fn has_sockets(pid: u32) -> bool {
    let read = |name| fs::read_to_string(format!("/proc/{pid}/net/{name}"));
    let Ok(ipv4) = read("sockstat") else {
        return true;
    };
    let ipv6 = read("sockstat6").unwrap_or_default();
    ipv4.lines().chain(ipv6.lines()).any(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        matches!(words[..], ["TCP:" | "UDP:" | "TCP6:" | "UDP6:", "inuse", count, ..] if count != "0")
    })
}
