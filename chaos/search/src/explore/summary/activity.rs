//! Server activity during a search.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::result::PanicTally;
use paxosctl_engine::system::EventSource;

/// Bound on the events of a report. Those of a single run make room first.
const MAX_EVENTS: usize = 2000;
/// The directory of the passing run.
pub const PASSING_DIR: &str = "passing";

/// Reports of earlier releases have none.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Activity {
    /// `None` without a leader probe.
    pub leader_changes: Option<u64>,
    /// The runs whose events were observed.
    pub runs: u64,
    /// By the event's trigger, such as ``renames `snap/*` ``.
    pub events: BTreeMap<String, EventCoverage>,
    pub named: BTreeMap<String, NamedCoverage>,
    pub passing_run: Option<String>,
    /// The threads that failpoints stopped.
    pub failpoints: u64,
    #[serde(skip_serializing_if = "PanicTally::is_empty")]
    pub panics: PanicTally,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct EventCoverage {
    pub runs: u64,
    /// The number of the first of them, among the observed runs.
    pub first_run: u64,
    /// Whether it occurred before any fault.
    pub without_faults: bool,
    /// The kinds of the faults that it triggered, and that took effect.
    pub faults: BTreeSet<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct NamedCoverage {
    pub definition: String,
    pub required: bool,
    /// Whether it is a function, in a search in real time.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub needs_simulation: bool,
    /// The decided runs under claimed faults in which it occurred.
    pub runs: u64,
}

impl Activity {
    pub fn new(plan: &Plan, is_simulated: bool) -> Activity {
        let required = plan.required_events();
        let named = plan.named_events().into_iter().map(|(name, event)| {
            (
                name.clone(),
                NamedCoverage {
                    definition: event.to_string(),
                    required: required.contains_key(name),
                    needs_simulation: !is_simulated && event.source == EventSource::Function,
                    runs: 0,
                },
            )
        });
        Activity {
            named: named.collect(),
            ..Activity::default()
        }
    }

    pub fn is_empty(&self) -> bool {
        *self == Activity::default()
    }

    /// Each event comes with whether it preceded all faults.
    pub fn add_run(&mut self, events: BTreeMap<String, bool>) {
        self.runs += 1;
        if self.events.len() >= MAX_EVENTS {
            self.events
                .retain(|event, it| it.runs > 1 || events.contains_key(event));
        }
        for (event, without_faults) in events {
            self.add(
                event,
                EventCoverage {
                    runs: 1,
                    first_run: self.runs,
                    without_faults,
                    faults: BTreeSet::new(),
                },
            );
        }
    }

    fn add(&mut self, event: String, more: EventCoverage) {
        if let Some(sum) = self.events.get_mut(&event) {
            sum.runs += more.runs;
            sum.first_run = sum.first_run.min(more.first_run);
            sum.without_faults |= more.without_faults;
            sum.faults.extend(more.faults);
        } else if self.events.len() < MAX_EVENTS {
            self.events.insert(event, more);
        }
    }

    /// The number of events that first appeared in the last quarter of the runs.
    pub fn late_events(&self) -> usize {
        self.events
            .values()
            .filter(|it| it.first_run > self.runs - self.runs.div_ceil(4))
            .count()
    }

    /// The runs of `other` count as later ones.
    pub fn merge(&mut self, other: Activity) {
        self.leader_changes = self
            .leader_changes
            .into_iter()
            .chain(other.leader_changes)
            .reduce(|sum, more| sum + more);
        for (event, mut more) in other.events {
            more.first_run += self.runs;
            self.add(event, more);
        }
        self.runs += other.runs;
        self.failpoints += other.failpoints;
        self.panics.merge(other.panics);
        for (name, more) in other.named {
            self.named
                .entry(name)
                .and_modify(|it| it.runs += more.runs)
                .or_insert(more);
        }
        self.passing_run = self.passing_run.take().or(other.passing_run);
    }
}
