//! A directed link between two hosts: its fault rules and packet counters.

use std::collections::BTreeMap;

use paxosctl_faults::link::{
    DirectedLink, LinkFault, LinkHits, LinkRules, PacketPorts, PortRange, Rule, Side, Verdict,
};
use paxosctl_faults::monotonic;

use super::packet;
use super::tcp::Segment;

/// Maximum number of bytes queued on one link: TCP's window on a long, fast link.
const MAX_QUEUED_BYTES: u64 = 32 << 20;

/// Maximum number of other ports that are counted for one rule and link.
const MAX_OTHER_PORTS: usize = 32;

/// Linux's lowest ephemeral port.
const FIRST_EPHEMERAL: u16 = 32768;

/// Traffic from one host to another since the network started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkTraffic {
    /// The sender.
    pub from: String,
    /// The receiver.
    pub to: String,
    /// Delivered packets, including duplicates.
    pub passed: Count,
    /// Packets dropped by a rule, or because the receiver is gone.
    pub lost: Count,
}

/// Counts packets as a real link carries them, with an MTU of 1500 bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Count {
    /// Number of packets.
    pub packets: u64,
    /// Total length, including IP headers.
    pub bytes: u64,
}

impl Count {
    fn add(&mut self, frame: &[u8]) {
        self.packets += packet::segments(frame);
        self.bytes += packet::length(frame);
    }
}

/// Packets that crossed a link of a rule with ports, on a port that the rule does not name.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct OtherPortTraffic {
    /// The rule's id.
    pub rule: String,
    /// The listening port. For UDP it is a guess.
    pub port: u16,
    /// Whether the packets are UDP rather than TCP.
    pub is_udp: bool,
    /// Number of packets on one directed link.
    pub packets: u64,
}

/// The transport protocol and ports of a packet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Flow {
    pub is_udp: bool,
    pub ports: PacketPorts,
}

impl Flow {
    /// The port under which the packet is reported. Without a known listener it is the destination port, unless the packet
    /// looks like a reply to an ephemeral port.
    pub fn service_port(self) -> Option<u16> {
        match self.ports {
            PacketPorts::Listener(port) => Some(port),
            PacketPorts::Either(source, destination) if destination >= FIRST_EPHEMERAL => {
                Some(source.min(destination))
            }
            PacketPorts::Either(_, destination) => Some(destination),
            _ => None,
        }
    }
}

/// The ports of a rule, and the traffic that they did not select.
#[derive(Debug)]
struct PortFilter {
    rule: String,
    ranges: Vec<PortRange>,
    /// Number of packets by port and by whether they are UDP.
    others: BTreeMap<(u16, bool), u64>,
}

/// The TCP resets to send to the sender and the receiver of a packet.
#[derive(Debug, Default)]
pub(crate) struct Resets {
    pub sender: Vec<u8>,
    /// `None` for a connection that is still being established.
    pub receiver: Option<Vec<u8>>,
}

#[derive(Debug)]
pub(crate) struct Link {
    pub way: DirectedLink,
    /// Whether the rules must be applied to each segment of a GSO packet separately.
    per_segment: bool,
    port_filters: Vec<PortFilter>,
    pub passed: Count,
    pub lost: Count,
    queued_bytes: u64,
}

impl Link {
    /// A link whose random choices derive from the seed and the host names.
    pub fn new(seed: u64, from: &str, to: &str, table: &LinkRules) -> Link {
        let way = DirectedLink::new(seed, from, to, table);
        Link {
            per_segment: way.rules().iter().any(needs_segments),
            port_filters: port_filters(way.rules()),
            way,
            passed: Count::default(),
            lost: Count::default(),
            queued_bytes: 0,
        }
    }

    /// Activates the rules of a validated table that match this link. Returns the final counts of the rules that ended.
    pub fn load(&mut self, table: &LinkRules) -> Vec<LinkHits> {
        let ended = self.way.load(table);
        self.per_segment = self.way.rules().iter().any(needs_segments);
        self.port_filters = port_filters(self.way.rules());
        ended
    }

    /// Counts a frame for each rule whose ports do not select it.
    pub fn count_other_ports(&mut self, flow: Flow, frame: &[u8]) {
        let Some(port) = flow.service_port() else {
            return;
        };
        let key = (port, flow.is_udp);
        for filter in &mut self.port_filters {
            let has_room =
                filter.others.len() < MAX_OTHER_PORTS || filter.others.contains_key(&key);
            if has_room && !flow.ports.is_selected_by(&filter.ranges) {
                *filter.others.entry(key).or_default() += packet::segments(frame);
            }
        }
    }

    /// Returns and resets the counts of [`Link::count_other_ports`].
    pub fn take_other_ports(&mut self) -> impl Iterator<Item = OtherPortTraffic> {
        self.port_filters.iter_mut().flat_map(|filter| {
            let others = std::mem::take(&mut filter.others).into_iter();
            others.map(|((port, is_udp), packets)| OtherPortTraffic {
                rule: filter.rule.clone(),
                port,
                is_udp,
                packets,
            })
        })
    }

    pub fn traffic(&self) -> LinkTraffic {
        LinkTraffic {
            from: self.way.from.clone(),
            to: self.way.to.clone(),
            passed: self.passed,
            lost: self.lost,
        }
    }

    /// Whether no rule applies to this link.
    pub fn is_healthy(&self) -> bool {
        self.way.rules().is_empty()
    }

    /// Returns the resets to send if a rule refuses or resets the frame's connection.
    pub fn reset_connection(&mut self, ports: PacketPorts, frame: &[u8]) -> Option<Resets> {
        if !self.way.has_connection_rules() {
            return None;
        }
        let segment = Segment::parse(frame)?;
        let connection = segment.ports();
        if segment.is_syn() {
            return self.way.refuses_port(&connection, ports).then(|| Resets {
                sender: segment.refusal(),
                receiver: None,
            });
        }
        if segment.is_syn_ack() {
            self.way.connected(&connection);
            return None;
        }
        let is_over = segment.is_reset() || !self.way.breaks_port(&connection, ports);
        (!is_over).then(|| Resets {
            sender: segment.reset_to_sender(),
            receiver: Some(segment.reset_to_receiver()),
        })
    }

    /// Whether the frame must be split into segments before the rules are applied.
    pub fn needs_split(&self, frame: &[u8]) -> bool {
        self.per_segment && packet::segments(frame) > 1
    }

    /// Applies the rules at this end of the link. A GSO frame counts as all its segments, which share one verdict
    /// because no rule here is random.
    pub fn apply_rules(&mut self, side: Side, ports: PacketPorts, frame: &[u8]) -> Verdict {
        for _ in 1..packet::segments(frame) {
            self.way.pass_packet(side, ports);
        }
        let verdict = self.way.pass_packet(side, ports);
        let measure = || (packet::length(frame) as usize, monotonic());
        self.way.queue_packet(side, ports, verdict, measure)
    }

    pub fn count_passed(&mut self, frame: &[u8]) {
        self.passed.add(frame);
    }

    pub fn count_lost(&mut self, frame: &[u8]) {
        self.lost.add(frame);
    }

    /// Reserves queue space for a frame, until [`Link::release`]. Returns false if the queue is full.
    pub fn try_reserve(&mut self, frame: &[u8]) -> bool {
        let fits = self.queued_bytes + frame.len() as u64 <= MAX_QUEUED_BYTES;
        if fits {
            self.queued_bytes += frame.len() as u64;
        }
        fits
    }

    pub fn release(&mut self, frame: &[u8]) {
        self.queued_bytes -= frame.len() as u64;
    }
}

/// One filter for each rule id with ports.
fn port_filters(rules: &[Rule]) -> Vec<PortFilter> {
    let mut filters: Vec<PortFilter> = Vec::new();
    for rule in rules {
        let ranges = rule.ports.clone();
        if !ranges.is_empty() && filters.iter().all(|filter| filter.rule != rule.id) {
            filters.push(PortFilter {
                rule: rule.id.clone(),
                ranges,
                others: BTreeMap::new(),
            });
        }
    }
    filters
}

/// Whether this rule may treat two packets differently.
fn needs_segments(rule: &Rule) -> bool {
    let certain = rule.probability <= 0.0 || rule.probability >= 1.0;
    !certain
        || match rule.what {
            LinkFault::Drop | LinkFault::Refuse | LinkFault::Reset => false,
            LinkFault::Delay { jitter_us, .. } => jitter_us > 0,
            LinkFault::Duplicate { .. }
            | LinkFault::Reorder { .. }
            | LinkFault::Bandwidth { .. } => true,
        }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queue_limit_applies_to_bytes_in_flight() {
        let mut link = Link::new(1, "s1", "s2", &LinkRules::default());
        let frame = vec![0; packet::MAX_FRAME];
        let max_frames = MAX_QUEUED_BYTES / packet::MAX_FRAME as u64;
        for _ in 0..2 {
            for _ in 0..max_frames {
                assert!(link.try_reserve(&frame));
            }
            assert!(!link.try_reserve(&frame));
            (0..max_frames).for_each(|_| link.release(&frame));
        }
    }
}
