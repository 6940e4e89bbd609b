//! Link faults of an isolated cluster: the switch applies packet-level rules, and the nodes apply message-level rules
//! as usual.

use paxosctl_engine::saved::history::micros;
use paxosctl_engine::under_test::{Backend, BackendError, Observation};
use paxosctl_faults::link::{LinkRules, Rule};

use super::ChatBackend;
use crate::process::is_packet_rule;

impl ChatBackend {
    /// Builds the next generation of the nodes' link rules. The switch, if any, applies its part at once.
    pub(super) fn next_links(&mut self, rules: &[Rule]) -> Result<(), BackendError> {
        let generation = self.links.generation + 1;
        let mut rules = rules.to_vec();
        if let Some(hosts) = self.runtime.hosts() {
            let network = hosts.network().clone();
            let (packets, messages) = rules.into_iter().partition(is_packet_rule);
            rules = messages;
            // Count the hits of the outgoing rules before replacing them.
            self.count_packets();
            let table = LinkRules {
                generation,
                rules: packets,
            };
            let set = network.set_links(table);
            set.map_err(|error| BackendError(error.to_string()))?;
            self.count_packets();
        }
        self.links = LinkRules { generation, rules };
        Ok(())
    }

    /// Collects the switch's new hit counts.
    fn count_packets(&mut self) {
        let Some(hosts) = self.runtime.hosts() else {
            return;
        };
        let hits = hosts.network().hits();
        let news = self.packets.deltas(hits, micros(self.now()));
        self.inbox.extend(news.into_iter().map(Observation::Hits));
    }
}
