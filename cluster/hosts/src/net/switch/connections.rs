//! Open TCP connections, tracked so that a `reset` rule also breaks those that are idle while it is in force.
//!
//! A connection that sends under the rule is reset by its [`Link`](crate::net::link::Link). Every other connection that was
//! open when the rule began is reset by its next segment, however long after the rule ended, as by a firewall that has
//! lost its state. The hit is counted only then, for the table that began the rule.

use std::collections::BTreeMap;

use paxosctl_faults::link::{LinkFault, LinkRules, PacketPorts, Rule};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::LinkId;
use crate::net::tcp::Segment;

/// A host's number and a port.
pub(super) type Endpoint = (usize, u16);

#[derive(Debug)]
pub(super) struct Connections {
    /// By their endpoints, the lower one first.
    open: BTreeMap<[Endpoint; 2], Connection>,
    rng: ChaCha8Rng,
}

#[derive(Debug, Default)]
struct Connection {
    /// The port on which the connection was accepted.
    listener: u16,
    /// The host that has sent a FIN.
    closed_by: Option<usize>,
    /// The rules that began since their direction last carried a segment.
    resets: Vec<Reset>,
}

/// A `reset` rule that is due at the next segment from one host.
#[derive(Debug)]
pub(super) struct Reset {
    sender: usize,
    pub rule: String,
    pub generation: u64,
    probability: f64,
}

impl Connections {
    pub fn new(seed: u64) -> Connections {
        Connections {
            open: BTreeMap::new(),
            rng: ChaCha8Rng::seed_from_u64(seed),
        }
    }

    /// Marks the open connections for the `reset` rules that `new` has and `old` has not. `names` are the hosts'.
    pub fn load(&mut self, old: &LinkRules, new: &LinkRules, names: &[String]) {
        let begins = |rule: &&Rule| rule.what == LinkFault::Reset && !old.rules.contains(rule);
        let is = |pattern: &str, host: usize| pattern == "*" || pattern == names[host];
        for rule in new.rules.iter().filter(begins) {
            let ranges = rule.ports.clone();
            for (&[(a, _), (b, _)], connection) in &mut self.open {
                if !PacketPorts::Listener(connection.listener).is_selected_by(&ranges) {
                    continue;
                }
                for (sender, receiver) in [(a, b), (b, a)] {
                    if is(&rule.from, sender) && is(&rule.to, receiver) {
                        connection.resets.push(Reset {
                            sender,
                            rule: rule.id.clone(),
                            generation: new.generation,
                            probability: rule.probability,
                        });
                    }
                }
            }
        }
    }

    /// Tracks a segment that a host sent. Returns the rule that resets its connection, if that rule is no longer in
    /// `table`.
    pub fn observe(&mut self, way: LinkId, segment: &Segment, table: &LinkRules) -> Option<Reset> {
        let key = key(way, segment);
        if segment.is_syn_ack() {
            let connection = Connection {
                listener: segment.port_numbers().0,
                ..Connection::default()
            };
            self.open.insert(key, connection);
            return None;
        }
        let connection = self.open.get_mut(&key)?;
        let is_last = segment.is_fin() && connection.closed_by == Some(way.to);
        if is_last || segment.is_syn() || segment.is_reset() {
            self.open.remove(&key);
            return None;
        }
        if segment.is_fin() {
            connection.closed_by = Some(way.from);
        }
        let due = (connection.resets).extract_if(.., |reset| reset.sender == way.from);
        let mut ended: Vec<Reset> = due.collect();
        ended.retain(|reset| table.rules.iter().all(|rule| rule.id != reset.rule));
        let mut ended = ended.into_iter();
        ended.find(|reset| self.rng.random::<f64>() < reset.probability)
    }

    /// Whether a segment from this host may have to be answered with a reset.
    pub fn awaits_reset(&self, sender: usize) -> bool {
        let mut resets = self.open.values().flat_map(|connection| &connection.resets);
        resets.any(|reset| reset.sender == sender)
    }

    /// The listening port of a segment's connection, unless the connection is closed.
    pub fn listener(&self, way: LinkId, segment: &Segment) -> Option<u16> {
        let (source, destination) = segment.port_numbers();
        if segment.is_syn() {
            Some(destination)
        } else if segment.is_syn_ack() {
            Some(source)
        } else {
            Some(self.open.get(&key(way, segment))?.listener)
        }
    }

    /// Forgets the connection of a segment that the switch answered with a reset.
    pub fn close(&mut self, way: LinkId, segment: &Segment) {
        self.open.remove(&key(way, segment));
    }

    /// Forgets the connections of a host that has left. Returns those that it has not closed, each as its own port and the peer.
    pub fn close_all(&mut self, host: usize) -> Vec<(u16, Endpoint)> {
        let mut half_open = Vec::new();
        self.open.retain(|&[a, b], connection| {
            let (own, peer) = if a.0 == host { (a, b) } else { (b, a) };
            if own.0 == host && connection.closed_by != Some(host) {
                half_open.push((own.1, peer));
            }
            own.0 != host
        });
        half_open
    }
}

fn key(way: LinkId, segment: &Segment) -> [Endpoint; 2] {
    let (from, to) = segment.port_numbers();
    let (from, to) = ((way.from, from), (way.to, to));
    [from.min(to), from.max(to)]
}
