//! Simulated network between nodes, services and clients, with latency and link faults.

use std::collections::HashMap;
use std::time::Duration;

use paxosctl_engine::chat::trace::MessageOutcome;
use paxosctl_engine::system::{LatencyDistribution, MaelstromConfig};
use paxosctl_faults::Hold;
use paxosctl_faults::link::{
    DelayQueue, DirectedLink, Distribution, HoldQueue, LinkHits, LinkHolds, LinkRules, Side,
};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::journal::Journal;
use super::message::Message;

/// Maximum number of bytes in flight.
const MAX_QUEUED_BYTES: usize = 512 << 20;

/// The messages in flight, and the rules that act on them.
#[derive(Debug)]
pub struct Network {
    seed: u64,
    rng: ChaCha8Rng,
    latency_us: u64,
    spread: LatencyDistribution,
    table: LinkRules,
    /// Per-link rule state, by sender and receiver.
    links: HashMap<(String, String), DirectedLink>,
    /// Final hit counts of ended rules that have not been reported yet.
    ended: Vec<LinkHits>,
    in_flight: DelayQueue<RoutedMessage>,
    pub journal: Journal,
}

/// A message with the names that rules use for its endpoints. A client has its name from the plan.
#[derive(Debug, Clone)]
pub struct RoutedMessage {
    pub from: String,
    pub to: String,
    pub message: Message,
    /// Whether the sending node differs from the message's `src`.
    pub is_forwarded: bool,
    /// Send time, on the network's clock.
    pub sent: Duration,
    /// Whether the receive-side rules were already applied.
    has_arrived: bool,
}

impl RoutedMessage {
    pub fn new(from: &str, to: &str, message: Message) -> RoutedMessage {
        RoutedMessage {
            from: from.to_owned(),
            to: to.to_owned(),
            message,
            is_forwarded: false,
            sent: Duration::ZERO,
            has_arrived: false,
        }
    }

    /// The address of the actual sender.
    pub fn sender(&self) -> &str {
        match self.is_forwarded {
            true => &self.from,
            false => &self.message.src,
        }
    }
}

impl Network {
    pub fn new(config: &MaelstromConfig, seed: u64, journal: Journal) -> Network {
        Network {
            seed,
            rng: ChaCha8Rng::seed_from_u64(seed),
            latency_us: config.latency.as_micros() as u64,
            spread: config.spread,
            table: LinkRules::default(),
            links: HashMap::new(),
            ended: Vec::new(),
            in_flight: DelayQueue::new(MAX_QUEUED_BYTES),
            journal,
        }
    }

    /// Activates a validated table of rules.
    pub fn load(&mut self, table: LinkRules) {
        for link in self.links.values_mut() {
            self.ended.extend(link.load(&table));
        }
        self.table = table;
        self.in_flight.reschedule();
    }

    /// Hit counts of the active rules, and the final counts of those that ended since the last call.
    pub fn hits(&mut self) -> Vec<LinkHits> {
        let mut hits = std::mem::take(&mut self.ended);
        hits.extend(self.links.values().flat_map(DirectedLink::hits));
        hits.sort_by(|one, other| (&one.from, &one.to).cmp(&(&other.from, &other.to)));
        hits
    }

    /// Sends a message. `has_latency` says whether the network's latency applies.
    pub fn send(&mut self, mut routed: RoutedMessage, has_latency: bool, now: Duration) {
        routed.sent = now;
        let latency = match has_latency {
            true => self.latency(),
            false => Duration::ZERO,
        };
        let copies = self.apply_rules(&routed, Side::Send);
        if copies.is_empty() {
            self.journal.record(&routed, MessageOutcome::DroppedLeaving);
        }
        for hold in copies {
            self.enqueue(hold + now + latency, routed.clone());
        }
    }

    /// The next message that is due for delivery.
    pub fn deliver(&mut self, now: Duration) -> Option<RoutedMessage> {
        loop {
            let mut routed = self.in_flight.pop_due(now)?;
            if routed.has_arrived {
                self.journal.arrived(&routed, now);
                return Some(routed);
            }
            routed.has_arrived = true;
            let mut at_once = false;
            let copies = self.apply_rules(&routed, Side::Receive);
            if copies.is_empty() {
                self.journal
                    .record(&routed, MessageOutcome::DroppedArriving);
            }
            for hold in copies {
                match hold.total().is_zero() && !at_once {
                    true => at_once = true,
                    false => self.enqueue(hold + now, routed.clone()),
                }
            }
            if at_once {
                self.journal.arrived(&routed, now);
                return Some(routed);
            }
        }
    }

    /// Delivery time of the next message.
    pub fn next_due(&self) -> Option<Duration> {
        self.in_flight.next_due()
    }

    fn enqueue(&mut self, until: Hold, routed: RoutedMessage) {
        // A full queue drops the message, as a router does.
        self.in_flight
            .hold(until, routed.message.line.len(), routed);
    }

    /// Applies one side's rules. Returns the hold of each copy; empty if the message is dropped.
    fn apply_rules(&mut self, routed: &RoutedMessage, side: Side) -> Vec<Hold> {
        if self.table.rules.is_empty() {
            return vec![Hold::default()];
        }
        let ends = (routed.from.clone(), routed.to.clone());
        let (seed, table) = (self.seed, &self.table);
        let link = self.links.entry(ends);
        let link = link.or_insert_with_key(|(from, to)| DirectedLink::new(seed, from, to, table));
        let verdict = link.pass_typed(side, &routed.message.kind);
        let verdict = link.queue(side, verdict, || (routed.message.line.len(), routed.sent));
        link.take_holds(&verdict)
    }

    fn latency(&mut self) -> Duration {
        let mean = self.latency_us;
        let (distribution, jitter) = match self.spread {
            LatencyDistribution::Constant => (Distribution::Uniform, 0),
            LatencyDistribution::Uniform => (Distribution::Uniform, mean),
            LatencyDistribution::Exponential => (Distribution::Exponential, mean),
        };
        Duration::from_micros(distribution.sample(mean, jitter, &mut self.rng))
    }
}
