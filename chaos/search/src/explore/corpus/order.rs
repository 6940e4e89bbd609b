//! The order in which sweeps try the pairs.
//!
//! Pairs wait in a queue: first those that no sweep has aimed at, and then the others by their last turn. Among equals, the events
//! that have met no fault come first. The kinds take turns in proportion to their declared weights, and an event gives way to the
//! others with each fault that has met it.
//!
//! Failpoints are too many for any search to try them all, and one firing does not test a race. Their pairs therefore stay in the queue
//! until they are deferred, in one of two orders. The order *by rarity* begins with one function of each group that is always reached
//! together, goes on with the other untried functions, and ends with sites and repetitions; within each tier, the rarest come first. The
//! order *by weight* favours the places whose names and instructions suggest shared state, which are often on the request path. The last
//! tier never ends, so it too goes by weight: the request path would otherwise never get its turn. A race with an action needs several tries
//! of a rare function, so there the repetitions of entries join the second tier, and all tiers go by rarity.

use std::collections::BTreeSet;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::event::Event;
use super::ledger::{Entry, Pair};
use super::{Corpus, NAMED_INTEREST};
use paxosctl_engine::fault::FaultKind;
use paxosctl_engine::fault::step::STEP;
use paxosctl_engine::fnv::fnv1a;
use paxosctl_engine::plan::Failpoint;

/// The factors on the weight of an event that only faults or actions cause, and of one that a single run has shown.
const PROVOKED_FACTOR: f64 = 2.0;
const UNCONFIRMED_FACTOR: f64 = 0.3;

/// The pairs among which one sweep chooses.
pub(in crate::explore) struct Selection<'a> {
    pub kinds: Vec<&'static FaultKind>,
    pub at_failpoints: bool,
    /// Whether pairs that have fired come first, for another try in other circumstances.
    pub is_repetition: bool,
    pub is_by_rarity: bool,
    /// The shard's number and the number of shards.
    pub shard: [u32; 2],
    pub is_usable: &'a dyn Fn(&Event, &Entry) -> bool,
}

/// A pair in the queue.
#[derive(Clone, Copy)]
pub(in crate::explore) struct Waiting<'a> {
    pub event: &'a Event,
    pub entry: &'a Entry,
    pub kind: &'static FaultKind,
    /// 0 for the pairs that the sweep is meant for. The others only fill its time.
    pub turn: u64,
    is_foreign: bool,
    /// Lower tiers come first: the events that have met no fault, or the tiers of the order by rarity.
    tier: u8,
    pair: Pair,
    cost: f64,
}

impl Waiting<'_> {
    /// The sweeps in which its fault took effect.
    pub fn firings(&self) -> u32 {
        self.pair.firings
    }

    /// Whether sweeps may repeat the pair out of turn: the user has named its event, and it shows no known violation.
    pub fn is_repeatable(&self) -> bool {
        self.entry.interest >= NAMED_INTEREST && !self.pair.was_violated
    }
}

impl Corpus {
    /// The pairs of the kind whose turn it is, in their order.
    pub(in crate::explore) fn queue(
        &self,
        selection: &Selection,
        rng: &mut ChaCha8Rng,
    ) -> Vec<Waiting<'_>> {
        let mut queue = Vec::new();
        for (event, entry) in &self.ledger.events {
            if event.is_failpoint() != selection.at_failpoints
                || !(selection.is_usable)(event, entry)
            {
                continue;
            }
            let cost = event_cost(event, entry, rng);
            let is_unmet = entry.is_unmet() && !self.has_aim_in_progress(event);
            let can_wait = !(is_unmet || entry.interest >= NAMED_INTEREST || event.is_failpoint());
            for &kind in &selection.kinds {
                let weight = kind
                    .search
                    .map_or(1, |profile| entry.weight(event, kind, &profile));
                let pair_kind = event.pair_kind(kind);
                if weight == 0 || self.is_in_progress(event, pair_kind.name) {
                    continue;
                }
                let pair = entry.pairs.get(pair_kind.name).copied().unwrap_or_default();
                let turn = match event {
                    // Each clock read is another one.
                    Event::Failpoint(Failpoint::ClockRead) => 0,
                    _ if pair.is_deferred => pair.turn + 1,
                    Event::Failpoint(_) => 0,
                    _ if selection.is_repetition => u64::from(pair.firings == 0),
                    _ => pair.turn,
                };
                let sweeps = self
                    .ledger
                    .sweeps
                    .get(kind.name)
                    .map_or(0, |counts| counts[usize::from(selection.at_failpoints)]);
                queue.push(Waiting {
                    event,
                    entry,
                    kind,
                    turn,
                    is_foreign: is_foreign(event, pair_kind.name, selection.shard),
                    tier: u8::from(can_wait),
                    pair,
                    cost: cost * f64::from((1 + sweeps) * (1 + pair.firings)) / f64::from(weight),
                });
            }
        }
        if selection.is_by_rarity {
            assign_tiers(&mut queue);
        }
        let compare = |one: &Waiting, other: &Waiting| {
            (one.turn, one.is_foreign, one.tier)
                .cmp(&(other.turn, other.is_foreign, other.tier))
                .then(one.cost.total_cmp(&other.cost))
        };
        if let Some(first) = queue.iter().copied().min_by(compare) {
            // A shard turns to the pairs of the others only once it has none of its own.
            queue.retain(|pair| pair.kind == first.kind && (first.is_foreign || !pair.is_foreign));
            queue.sort_by(compare);
        }
        queue
    }
}

/// Whether the pair of this event and fault belongs to another shard.
pub(super) fn is_foreign(event: &Event, fault: &str, shard: [u32; 2]) -> bool {
    let [shard, shards] = shard.map(u64::from);
    let hash = || fnv1a(event.to_string().into_bytes()) ^ fnv1a(fault.bytes());
    shards > 1 && hash() / 7 % shards != shard - 1
}

/// Divides the failpoints of one kind into the tiers of the order by rarity.
fn assign_tiers(queue: &mut [Waiting]) {
    let is_untried_entry = |waiting: &Waiting| {
        waiting.pair.turn == 0 && matches!(waiting.event, Event::Failpoint(Failpoint::Entry(_)))
    };
    for waiting in queue.iter_mut() {
        let (entry, has_action) = (waiting.entry, *waiting.kind == STEP);
        let is_site = matches!(waiting.event, Event::Failpoint(Failpoint::Site(..)));
        waiting.tier = if has_action && !is_site { 1 } else { 2 };
        if is_untried_entry(waiting) || has_action {
            // Only the square root of the weight remains.
            waiting.cost *= entry.interest.sqrt() * entry.usage.frequency(entry.runs).powi(2);
            waiting.cost *= f64::from(1 + waiting.pair.misses).powi(2);
        }
    }
    queue.sort_by(|one, other| one.cost.total_cmp(&other.cost));
    let served = queue.iter().filter(|waiting| waiting.pair.turn > 0);
    let mut groups = BTreeSet::from_iter(served.map(|waiting| waiting.entry.usage.group));
    for waiting in queue.iter_mut().filter(|waiting| is_untried_entry(waiting)) {
        waiting.tier = u8::from(!groups.insert(waiting.entry.usage.group));
    }
}

/// The inverse of an event's weight, with some noise.
fn event_cost(event: &Event, entry: &Entry, rng: &mut ChaCha8Rng) -> f64 {
    let misses = 1.0 + f64::from(entry.misses());
    if event.is_failpoint() {
        // Names say little about thousands of functions, so these are sampled by weight (Efraimidis and Spirakis 2006).
        return misses.powi(2) / entry.interest * -(1.0 - rng.random::<f64>()).ln();
    }
    let cost = (misses + f64::from(entry.firings())).powi(2) / entry.interest;
    let provoked = if entry.is_steady() {
        1.0
    } else {
        PROVOKED_FACTOR
    };
    let confirmed = if entry.runs > 1 {
        1.0
    } else {
        UNCONFIRMED_FACTOR
    };
    cost * rng.random_range(1.0..2.0) / (provoked * confirmed)
}
