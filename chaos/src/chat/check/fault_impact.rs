//! Observed impact of faults on the chat, from the nodes' events and the switch's packet counters.

use super::context::ChatContext;
use super::{catch_up_time, host_fault_effect};
use crate::check::{FaultImpact, packets_hit};
use crate::saved::history::Injection;

impl FaultImpact for ChatContext<'_> {
    /// A link fault is applied either by the nodes or by the switch.
    fn hit_unit(&self, fault: &str) -> &'static str {
        let packets = &self.history.packets_hit;
        match packets.iter().any(|hits| hits.rule == fault) {
            true => "packet",
            false => "message",
        }
    }

    fn hits(&self, fault: &str, from: u64, to: u64) -> u64 {
        let packets = self.links_hit(fault, from, to);
        let packets: u64 = packets.iter().map(|(_, packets)| packets).sum();
        let hits = self.messages_hit.candidates(from, to).iter();
        let messages =
            hits.filter(|(generation, rule, _)| rule == fault && (from..to).contains(generation));
        packets + messages.map(|(_, _, hits)| hits).sum::<u64>()
    }

    fn links_hit(&self, fault: &str, from: u64, to: u64) -> Vec<(String, u64)> {
        packets_hit(&self.packets_hit, fault, from, to)
    }

    /// A start of a chat node ends when the node is ready.
    fn was_starting_during(&self, node: &str, from_us: u64, to_us: u64) -> bool {
        let mut spans = self
            .connectivity
            .lifetimes
            .down
            .get(node)
            .into_iter()
            .flatten();
        spans
            .any(|span| span.surely_to_us <= to_us && from_us < span.to_us && span.to_us < u64::MAX)
    }

    fn host_fault_problem(&self, injection: &Injection) -> Option<String> {
        host_fault_effect::why_ineffective(self, injection)
    }

    fn host_fault_effects(&self, injection: &Injection) -> Vec<String> {
        host_fault_effect::effects(self, injection)
    }

    fn catch_up_us(&self, injection: &Injection) -> Option<u64> {
        catch_up_time::catch_up_us(self, injection.healed_us()?)
    }
}
