//! Decides the fate of each message as a pure function of the link rules, the seed and the preceding messages.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::{LinkFault, LinkRules, MessageKind, PacketPorts, Rule, Side};
use crate::hold::{Hold, RuleToken};

/// Maximum number of copies of one message, however many rules duplicate it.
pub const MAX_COPIES: u32 = 16;

/// The queue of a bandwidth-limited link is full when sending its backlog takes this long.
const MAX_QUEUE_DELAY: Duration = Duration::from_millis(200);

/// The fate of a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// The message is delivered at once, unchanged.
    Untouched,
    /// The message is dropped.
    Dropped,
    /// One copy is delivered after each of these delays, without blocking other messages. Never empty.
    Copies(Vec<Duration>),
    /// The message is dropped and its connection is reset.
    Broken,
}

impl Verdict {
    /// The delay of each delivered copy; empty if the message is dropped.
    pub fn copies(&self) -> &[Duration] {
        match self {
            Verdict::Untouched => &[Duration::ZERO],
            Verdict::Dropped | Verdict::Broken => &[],
            Verdict::Copies(delays) => delays,
        }
    }
}

/// The rules behind the delays of a verdict.
pub trait LinkHolds {
    /// The rules that gave the verdict.
    fn links(&mut self) -> &mut Links;

    /// Takes the hold of each of the [copies](Verdict::copies) of `verdict`, which must be the latest verdict.
    fn take_holds(&mut self, verdict: &Verdict) -> Vec<Hold> {
        let mut holds = std::mem::take(&mut self.links().holds);
        holds.resize(verdict.copies().len(), Hold::default());
        holds
    }

    /// Takes the shortest hold of the latest verdict.
    fn take_shortest_hold(&mut self) -> Hold {
        let holds = self.links().holds.drain(..);
        holds.min_by_key(Hold::total).unwrap_or_default()
    }
}

/// The hit count of one link rule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkCount {
    /// The rule's id, as the table gives it.
    pub rule: String,
    /// Messages that the rule affected.
    pub hits: u64,
}

/// The link rules in force at one node, with their hit counters.
///
/// Counters are kept by rule id; rules that share an id share its counter. A hit is one rule taking effect on one
/// message. A dropped message counts as a hit of the dropping rule alone, since the other effects are unobservable.
#[derive(Debug)]
pub struct Links {
    table: LinkRules,
    /// For each rule of the table, the index of its counter.
    counter_of: Vec<usize>,
    /// For each rule of the table, the token that keeps its holds in force.
    token_of: Vec<RuleToken>,
    /// The holds of the copies of the latest verdict.
    holds: Vec<Hold>,
    /// In the order in which the ids first appear in the table.
    counters: Vec<LinkCount>,
    rng: ChaCha8Rng,
    /// Scratch list of the rules that affect the current message; reused to avoid an allocation per message.
    affecting: Vec<usize>,
    /// Connections that a reset rule skips or has already reset, keyed by rule id and both ends.
    spared: BTreeSet<[String; 3]>,
    /// Time at which each bandwidth-limited link will have drained its queue, keyed by rule id and both ends.
    busy_until: BTreeMap<[String; 3], Duration>,
}

impl Links {
    /// A healthy network (an empty table of generation 0). Equal seeds, tables and messages give equal verdicts.
    pub fn new(seed: u64) -> Links {
        Links {
            table: LinkRules::default(),
            counter_of: Vec::new(),
            token_of: Vec::new(),
            holds: Vec::new(),
            counters: Vec::new(),
            rng: ChaCha8Rng::seed_from_u64(seed),
            affecting: Vec::new(),
            spared: BTreeSet::new(),
            busy_until: BTreeMap::new(),
        }
    }

    /// Installs `table`, which must have passed [`LinkRules::check`], and returns the final counts of the replaced table.
    ///
    /// An id that is in both tables keeps its count, since its fault continues. So a count only grows while its id
    /// stays in force, and the last count that a process reports is its total. An id that returns after its removal
    /// starts at 0.
    pub fn load(&mut self, table: LinkRules) -> Vec<LinkCount> {
        let hits = |count: &LinkCount| (count.rule.clone(), count.hits);
        let before: BTreeMap<String, u64> = self.counters.iter().map(hits).collect();
        let mut counters: Vec<LinkCount> = Vec::new();
        let mut counter_of = Vec::with_capacity(table.rules.len());
        let mut known: BTreeMap<&str, usize> = BTreeMap::new();
        for rule in &table.rules {
            let counter = known.entry(&rule.id).or_insert_with(|| {
                counters.push(LinkCount {
                    rule: rule.id.clone(),
                    hits: before.get(&rule.id).copied().unwrap_or(0),
                });
                counters.len() - 1
            });
            counter_of.push(*counter);
        }
        (self.spared).retain(|[id, ..]| counters.iter().any(|counter| counter.rule == *id));
        self.busy_until
            .retain(|[id, ..], _| known.contains_key(id.as_str()));
        let mut tokens: Vec<_> = self
            .table
            .rules
            .iter()
            .zip(self.token_of.drain(..))
            .collect();
        let token = |rule| match tokens.iter().position(|(known, _)| *known == rule) {
            Some(at) => tokens.remove(at).1,
            None => RuleToken::default(),
        };
        self.token_of = table.rules.iter().map(token).collect();
        self.table = table;
        self.counter_of = counter_of;
        std::mem::replace(&mut self.counters, counters)
    }

    /// The generation of the table in force.
    pub fn generation(&self) -> u64 {
        self.table.generation
    }

    /// The rules in force.
    pub fn rules(&self) -> &[Rule] {
        &self.table.rules
    }

    /// Whether no rule is in force.
    pub fn is_healthy(&self) -> bool {
        self.table.rules.is_empty()
    }

    /// Hit counts of each rule id since it came into force, in table order.
    pub fn counts(&self) -> Vec<LinkCount> {
        self.counters.clone()
    }

    /// Decides the fate of a message of `kind` from `from` to `to`, on this `side` of the link. All matching rules
    /// apply in table order: a drop overrides everything, delays add up, and a duplicate multiplies the existing
    /// copies.
    pub fn pass(&mut self, side: Side, from: &str, to: &str, kind: MessageKind) -> Verdict {
        let matches_kind = |rule: &Rule| {
            rule.types.is_empty()
                && rule.ports.is_empty()
                && (rule.kinds.is_empty() || rule.kinds.contains(&kind))
        };
        self.decide(side, from, to, matches_kind)
    }

    /// Like [`Links::pass`], for a message with a system-defined type.
    pub fn pass_typed(&mut self, side: Side, from: &str, to: &str, kind: &str) -> Verdict {
        let matches_kind = |rule: &Rule| {
            rule.kinds.is_empty()
                && rule.ports.is_empty()
                && (rule.types.is_empty() || rule.types.iter().any(|known| known == kind))
        };
        self.decide(side, from, to, matches_kind)
    }

    /// Like [`Links::pass`], for a packet between unnamed nodes.
    pub(super) fn pass_packet(&mut self, side: Side, ports: PacketPorts) -> Verdict {
        self.decide(side, "", "", |rule| {
            // The rules for packets name no kinds, so any will do.
            (rule.kinds.is_empty() || rule.kinds.contains(&MessageKind::Session))
                && rule.types.is_empty()
                && ports.is_selected_by(&rule.ports)
        })
    }

    /// Applies bandwidth limits to the verdict on an outgoing message: each copy also waits until it and all earlier
    /// messages are transmitted. `measure` returns the message's size in bytes and the current time, and is called only
    /// if a limit applies.
    pub fn queue(
        &mut self,
        from: &str,
        to: &str,
        verdict: Verdict,
        measure: impl Fn() -> (usize, Duration),
    ) -> Verdict {
        self.queue_packet(from, to, PacketPorts::None, verdict, measure)
    }

    /// Like [`Links::queue`], for a packet on these ports.
    pub(super) fn queue_packet(
        &mut self,
        from: &str,
        to: &str,
        ports: PacketPorts,
        mut verdict: Verdict,
        measure: impl Fn() -> (usize, Duration),
    ) -> Verdict {
        for (at, rule) in self.table.rules.iter().enumerate() {
            let LinkFault::Bandwidth { bytes_per_s } = rule.what else {
                continue;
            };
            if verdict.copies().is_empty()
                || !matches(rule, Side::Send, from, to)
                || !ports.is_selected_by(&rule.ports)
            {
                continue;
            }
            self.counters[self.counter_of[at]].hits += 1;
            let (bytes, now) = measure();
            let transmit_time =
                Duration::from_nanos((bytes as u64).saturating_mul(1_000_000_000) / bytes_per_s);
            let link = [&rule.id, from, to].map(str::to_owned);
            let busy_until = self.busy_until.entry(link).or_default();
            let mut copies = Vec::new();
            self.holds.resize(verdict.copies().len(), Hold::default());
            // A full queue drops only the last copies, so the others keep their positions.
            for (delay, hold) in verdict.copies().iter().zip(&mut self.holds) {
                let queue_delay = busy_until.saturating_sub(now);
                if queue_delay <= MAX_QUEUE_DELAY {
                    *busy_until = now + queue_delay + transmit_time;
                    copies.push(*delay + queue_delay + transmit_time);
                    hold.add_share(&self.token_of[at], queue_delay + transmit_time);
                }
            }
            verdict = match copies.is_empty() {
                true => Verdict::Dropped,
                false => Verdict::Copies(copies),
            };
        }
        verdict
    }

    /// Whether a connection from `from` to `to` is refused. An accepted connection is new, so current reset rules do
    /// not affect it.
    pub fn refuses(&mut self, from: &str, to: &str) -> bool {
        self.refuses_port(from, to, PacketPorts::None)
    }

    /// Like [`Links::refuses`], for a connection on these ports.
    pub(super) fn refuses_port(&mut self, from: &str, to: &str, ports: PacketPorts) -> bool {
        let refused = self.hits_connection(LinkFault::Refuse, from, to, ports);
        if !refused {
            self.connected(from, to);
        }
        refused
    }

    /// Records a new connection, which exempts it from the current reset rules.
    pub fn connected(&mut self, from: &str, to: &str) {
        let resets = self
            .table
            .rules
            .iter()
            .filter(|rule| rule.what == LinkFault::Reset);
        for rule in resets.filter(|rule| matches(rule, Side::Send, from, to)) {
            let ends = [&rule.id, from, to];
            self.spared.insert(ends.map(str::to_owned));
        }
    }

    /// Whether the connection on which `from` sends to `to` is reset now.
    pub fn breaks(&mut self, from: &str, to: &str) -> bool {
        self.hits_connection(LinkFault::Reset, from, to, PacketPorts::None)
    }

    /// Whether a refuse or reset rule hits this connection. The probability is per connection, so each connection is
    /// sampled once.
    pub(super) fn hits_connection(
        &mut self,
        fault: LinkFault,
        from: &str,
        to: &str,
        ports: PacketPorts,
    ) -> bool {
        for (at, rule) in self.table.rules.iter().enumerate() {
            if rule.what != fault
                || !matches(rule, Side::Send, from, to)
                || !ports.is_selected_by(&rule.ports)
            {
                continue;
            }
            let ends = [&rule.id, from, to].map(str::to_owned);
            let is_eligible = fault == LinkFault::Refuse || self.spared.insert(ends);
            if is_eligible && self.rng.random::<f64>() < rule.probability {
                self.counters[self.counter_of[at]].hits += 1;
                return true;
            }
        }
        false
    }

    fn decide(
        &mut self,
        side: Side,
        from: &str,
        to: &str,
        matches_kind: impl Fn(&Rule) -> bool,
    ) -> Verdict {
        self.holds.clear();
        if self.is_healthy() {
            return Verdict::Untouched;
        }
        self.affecting.clear();
        for (at, rule) in self.table.rules.iter().enumerate() {
            // The sample is in [0, 1): probability 1 always takes effect, probability 0 never.
            if matches(rule, side, from, to)
                && !matches!(
                    rule.what,
                    LinkFault::Refuse | LinkFault::Reset | LinkFault::Bandwidth { .. }
                )
                && matches_kind(rule)
                && self.rng.random::<f64>() < rule.probability
            {
                if rule.what == LinkFault::Drop {
                    self.counters[self.counter_of[at]].hits += 1;
                    return Verdict::Dropped;
                }
                self.affecting.push(at);
            }
        }
        if self.affecting.is_empty() {
            return Verdict::Untouched;
        }
        self.holds.push(Hold::default());
        for &at in &self.affecting {
            self.counters[self.counter_of[at]].hits += 1;
            let (fault, token) = (self.table.rules[at].what, &self.token_of[at]);
            apply_fault(fault, token, &mut self.holds, &mut self.rng);
        }
        Verdict::Copies(self.holds.iter().map(Hold::total).collect())
    }
}

fn matches(rule: &Rule, side: Side, from: &str, to: &str) -> bool {
    // Compare the remote end first: a node holds only rules that act at it, so the local end rarely differs.
    rule.on == side
        && match side {
            Side::Send => matches_node(&rule.to, to) && matches_node(&rule.from, from),
            Side::Receive => matches_node(&rule.from, from) && matches_node(&rule.to, to),
        }
}

fn matches_node(pattern: &str, node: &str) -> bool {
    pattern == "*" || pattern == node
}

/// Applies one fault to the copies of a message. Each copy samples its own delay, so that duplicates drift apart.
fn apply_fault(fault: LinkFault, rule: &RuleToken, copies: &mut Vec<Hold>, rng: &mut ChaCha8Rng) {
    match fault {
        LinkFault::Drop | LinkFault::Refuse | LinkFault::Reset => copies.clear(),
        LinkFault::Bandwidth { .. } => {}
        LinkFault::Duplicate { copies: times } => {
            let before = copies.len();
            let wanted = before.saturating_mul(times as usize);
            for copy in before..wanted.min(MAX_COPIES as usize) {
                copies.push(copies[copy % before].clone());
            }
        }
        LinkFault::Delay {
            by_us,
            jitter_us,
            distribution,
        } => add_delay(copies, rule, || distribution.sample(by_us, jitter_us, rng)),
        LinkFault::Reorder { within_us } => {
            add_delay(copies, rule, || rng.random_range(1..=within_us))
        }
    }
}

fn add_delay(copies: &mut [Hold], rule: &RuleToken, mut draw_us: impl FnMut() -> u64) {
    for hold in copies {
        hold.add_share(rule, Duration::from_micros(draw_us()));
    }
}

#[cfg(test)]
mod tests;
