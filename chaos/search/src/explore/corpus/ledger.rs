//! The ledger: the events that runs have shown, and what became of each *pair* of an event and a fault kind.
//!
//! It only decides the order and the pace of a search, so a later search can inherit it without taking over any evidence.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::event::{Event, KINDS_AT_FUNCTIONS};
use super::failing::FailingPlan;
use super::places::Usage;
use super::stimulus::Stimulus;
use crate::explore::disruption::Disruption;
use crate::explore::kinds::is_destructive;
use crate::explore::summary::pairs::PairCounts;
use crate::explore::summary::{Exploration, KindStatus};
use crate::explore::timing::SavedTimes;
use paxosctl_engine::fault::pause::PAUSE;
use paxosctl_engine::fault::step::STEP;
use paxosctl_engine::fault::{FaultKind, SearchProfile};
use paxosctl_engine::plan::Failpoint;

const VERSION: u32 = 1;
/// Bound on the events other than failpoints. Events of a single run make room first, since they often contain a random name.
const MAX_EVENTS: usize = 2000;
const MAX_STIMULI: usize = 6;
/// An inherited event is forgotten if it did not occur, although its frequency predicted this many runs with it.
const EXPECTED_RUNS: u64 = 3;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Ledger {
    version: u32,
    pub(in crate::explore) system: String,
    /// The runs whose events were observed.
    pub(in crate::explore) runs: u64,
    /// The number of finished sweeps.
    turn: u64,
    /// For each fault kind, the sweeps that it has had at other events, and at failpoints.
    pub(in crate::explore) sweeps: BTreeMap<String, [u32; 2]>,
    /// The pairs that the latest search tried for the first time, without those of calls.
    gained: u64,
    #[serde(with = "as_list")]
    pub(in crate::explore) events: BTreeMap<Event, Entry>,
    /// By the signature of their finding.
    pub(in crate::explore) failing: BTreeMap<String, FailingPlan>,
    pub(in crate::explore) times: Option<SavedTimes>,
    #[serde(skip)]
    inherited_runs: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::explore) struct Entry {
    pub runs: u64,
    /// The most occurrences in one run.
    #[serde(skip)]
    pub peak: u64,
    pub interest: f64,
    /// The workloads, with their modes, in whose runs it occurred.
    pub workloads: BTreeSet<String>,
    /// The best first.
    pub stimuli: Vec<Stimulus>,
    /// By fault kind, or for a call by disruption. A pair that no run has aimed at has no entry.
    pub pairs: BTreeMap<String, Pair>,
    /// For a call, the disruptions with which it forms pairs.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub disruptions: BTreeSet<Disruption>,
    /// Present for a function.
    #[serde(skip_serializing_if = "Usage::is_unknown")]
    pub usage: Usage,
    /// Whether a trigger of this search waited for it in vain.
    #[serde(skip)]
    was_missed: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::explore) struct Pair {
    /// The number of the last sweep that aimed at it.
    pub turn: u64,
    /// The sweeps in which its fault took effect.
    pub firings: u32,
    /// The aims since then whose fault did not.
    pub misses: u32,
    /// Whether that last sweep was violated, or the fault did not fire or had no effect. The pair is then not repeated out of turn.
    pub is_deferred: bool,
    pub was_violated: bool,
}

/// A pair that a fault of a candidate tries.
#[derive(Debug, Clone, PartialEq)]
pub(in crate::explore) struct Aim {
    pub event: Event,
    pub kind: &'static FaultKind,
    /// Present at a call.
    pub disruption: Option<Disruption>,
    /// The stimulus that is to cause the event.
    pub stimulus: Stimulus,
}

impl Aim {
    /// The key of its pair in its event's entry.
    pub fn fault_name(&self) -> &'static str {
        (self.disruption).map_or(self.kind.name, |disruption| disruption.spec().name)
    }
}

/// The result of an [`Aim`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::explore) enum AimOutcome {
    NeverFired,
    NoEffect,
    Effective,
}

impl Entry {
    pub fn add_stimulus(&mut self, mut stimulus: Stimulus) {
        if let Some(position) = self
            .stimuli
            .iter()
            .position(|known| known.is_like(&stimulus))
        {
            let known = self.stimuli.remove(position);
            stimulus.hits = known.hits.saturating_add(1);
            stimulus.is_recurring |= known.is_recurring;
        }
        self.stimuli.insert(0, stimulus);
        self.stimuli.sort_by_key(Stimulus::rank);
        self.stimuli.truncate(MAX_STIMULI);
    }

    /// The faults that have taken effect at it.
    pub fn firings(&self) -> u32 {
        (self.pairs.values()).fold(0, |sum, pair| sum.saturating_add(pair.firings))
    }

    /// Whether it has met no fault, although it recurs and sweeps can cause it.
    pub fn is_unmet(&self) -> bool {
        self.firings() == 0 && self.runs > 1 && self.misses() == 0
    }

    /// The times in a row that even its best stimulus failed to cause it.
    pub fn misses(&self) -> u32 {
        self.stimuli.first().map_or(0, |best| best.misses)
    }

    /// Whether the load alone causes it.
    pub fn is_steady(&self) -> bool {
        self.stimuli
            .iter()
            .any(|stimulus| stimulus.faults.is_empty())
    }

    /// The weight of a fault kind at this event; 0 if they form no pair. A kind that destroys data comes alone, and so without a stimulus.
    pub fn weight(&self, event: &Event, kind: &FaultKind, profile: &SearchProfile) -> u32 {
        if (is_destructive(kind) && !self.is_steady())
            || (event.is_function() && !KINDS_AT_FUNCTIONS.contains(&kind))
        {
            0
        } else {
            event.weight_of(profile)
        }
    }
}

impl Ledger {
    pub(in crate::explore) fn new(system: &str) -> Ledger {
        Ledger {
            version: VERSION,
            system: system.to_owned(),
            ..Ledger::default()
        }
    }

    /// # Errors
    /// The text is no ledger of this release.
    pub fn from_json(text: &str) -> Result<Ledger, String> {
        match serde_json::from_str::<Ledger>(text) {
            Ok(ledger) if ledger.version == VERSION => Ok(ledger),
            Ok(ledger) => Err(format!("it has version {}, not {VERSION}", ledger.version)),
            Err(error) => Err(error.to_string()),
        }
    }

    pub fn json(&self) -> String {
        serde_json::to_string(self).expect("its maps have string keys")
    }

    /// Makes it the starting point of a new search.
    pub(in crate::explore) fn begin_search(&mut self) {
        (self.inherited_runs, self.gained) = (self.runs, 0);
        self.events.retain(|event, _| event.is_valid());
    }

    /// Counts a run, and makes room for its events.
    pub(super) fn add_run(&mut self, has: impl Fn(&Event) -> bool) {
        self.runs += 1;
        if self.is_full() {
            self.events
                .retain(|event, entry| entry.runs > 1 || event.is_failpoint() || has(event));
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.events
            .keys()
            .filter(|event| !event.is_failpoint())
            .count()
            >= MAX_EVENTS
    }

    /// Moves the pairs of a finished sweep to the back.
    pub(in crate::explore) fn add_sweep(&mut self, aims: &[(&Aim, AimOutcome)], is_violated: bool) {
        self.turn += 1;
        for (aim, outcome) in aims {
            let Some(entry) = self.events.get_mut(&aim.event) else {
                continue;
            };
            let pair = entry.pairs.entry(aim.fault_name().to_owned()).or_default();
            let is_effective = *outcome == AimOutcome::Effective;
            // All actions share a pair, and each try has only a short time, so a miss says little about it.
            let is_conclusive = *aim.kind != STEP;
            self.gained += u64::from(is_effective && pair.firings == 0 && aim.disruption.is_none());
            *pair = Pair {
                turn: self.turn,
                firings: pair.firings + u32::from(is_effective),
                misses: u32::from(!is_effective) * (pair.misses + 1),
                is_deferred: is_violated || (is_conclusive && !is_effective),
                was_violated: is_violated,
            };
            if *outcome == AimOutcome::NeverFired && is_conclusive && !is_violated {
                entry.was_missed = true;
                let used = entry
                    .stimuli
                    .iter_mut()
                    .filter(|known| known.is_like(&aim.stimulus));
                used.for_each(|stimulus| stimulus.misses += 1);
                entry.stimuli.sort_by_key(Stimulus::rank);
            }
        }
    }

    /// Counts a stall that was no aim of its run, without moving its pair.
    pub(in crate::explore) fn add_side_stall(&mut self, event: &Event) {
        if let Some(entry) = self.events.get_mut(event) {
            let pair = entry.pairs.entry(PAUSE.name.to_owned()).or_default();
            self.gained += u64::from(pair.firings == 0);
            pair.firings = pair.firings.max(1);
        }
    }

    /// Removes the inherited events that no longer occur.
    pub(in crate::explore) fn forget(&mut self) {
        let (inherited, own) = (self.inherited_runs, self.runs - self.inherited_runs);
        // A search in real time says nothing about failpoints.
        let sees_code =
            (self.events.iter()).any(|(event, entry)| event.is_failpoint() && entry.peak > 0);
        self.events.retain(|event, entry| {
            entry.peak > 0
                || (event.is_failpoint() && !sees_code)
                || (!entry.was_missed
                    && entry.runs.saturating_mul(own) < EXPECTED_RUNS.saturating_mul(inherited))
        });
    }

    /// Combines the ledgers of shards.
    pub fn union(ledgers: Vec<Ledger>) -> Option<Ledger> {
        ledgers.into_iter().reduce(|mut sum, more| {
            sum.merge(more);
            sum
        })
    }

    /// What both shards have inherited must not count twice, so most counts take their maximum.
    fn merge(&mut self, other: Ledger) {
        (self.runs, self.turn) = (self.runs.max(other.runs), self.turn.max(other.turn));
        self.gained += other.gained;
        self.failing.extend(other.failing);
        self.times = self.times.or(other.times);
        for (kind, counts) in other.sweeps {
            let own = self.sweeps.entry(kind).or_default();
            *own = [own[0].max(counts[0]), own[1].max(counts[1])];
        }
        for (event, more) in other.events {
            let entry = self.events.entry(event).or_default();
            (entry.runs, entry.interest) =
                (entry.runs.max(more.runs), entry.interest.max(more.interest));
            entry.workloads.extend(more.workloads);
            entry.disruptions.extend(more.disruptions);
            entry.usage.merge(more.usage);
            more.stimuli
                .into_iter()
                .rev()
                .for_each(|stimulus| entry.add_stimulus(stimulus));
            for (kind, pair) in more.pairs {
                let own = entry.pairs.entry(kind).or_default();
                let latest = if pair.turn > own.turn { pair } else { *own };
                *own = Pair {
                    firings: own.firings.max(pair.firings),
                    ..latest
                };
            }
        }
    }

    /// Enters the numbers of pairs into a report. A site, or the event of a single run, counts only once a fault has met it.
    pub fn summarize_in(&self, report: &mut Exploration) {
        let mut kinds = FaultKind::explored();
        kinds.retain(|(kind, _)| {
            report
                .kinds
                .get(kind.name)
                .is_some_and(|coverage| coverage.status == KindStatus::Claimed)
        });
        let has_races = kinds.iter().any(|(kind, _)| **kind == PAUSE)
            && report.reach.actions.values().any(|action| action.safe);
        let mut counts = PairCounts::default();
        // A search in real time keeps the failpoints of an earlier search, but cannot try them.
        let events = self.events.iter();
        for (event, entry) in
            events.filter(|(event, _)| !(report.could_simulate && event.is_failpoint()))
        {
            let own = kinds
                .iter()
                .filter(|(kind, profile)| entry.weight(event, kind, profile) > 0);
            let mut names = BTreeSet::from_iter(own.map(|(kind, _)| event.pair_kind(kind).name));
            if has_races
                && event.is_failpoint()
                && (entry.is_steady() || !entry.usage.actions.is_empty())
            {
                names.insert(STEP.name);
            }
            let has_fired =
                |name: &&&str| entry.pairs.get(**name).is_some_and(|pair| pair.firings > 0);
            let tried = names.iter().filter(has_fired).count() as u64;
            let is_site = matches!(event, Event::Failpoint(Failpoint::Site(..)));
            counts.tried += tried;
            if (entry.runs > 1 && !is_site) || tried > 0 {
                counts.known += names.len() as u64;
            }
        }
        counts.new = self.gained.min(counts.tried);
        report.calls = self.call_coverage();
        report.pairs = (counts.known > 0).then_some(counts);
    }
}

/// Stores a map whose keys are no strings.
mod as_list {
    use serde::{Deserializer, Serializer};

    use super::*;

    pub fn serialize<S: Serializer>(
        map: &BTreeMap<Event, Entry>,
        out: S,
    ) -> Result<S::Ok, S::Error> {
        out.collect_seq(map)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(
        input: D,
    ) -> Result<BTreeMap<Event, Entry>, D::Error> {
        Vec::<(Event, Entry)>::deserialize(input).map(BTreeMap::from_iter)
    }
}
