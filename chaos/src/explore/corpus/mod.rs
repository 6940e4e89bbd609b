//! The corpus: the events that runs have shown, each with candidates that cause it.

mod branch;
pub(super) mod event;
pub(super) mod failpoints;
pub(super) mod mutation;
pub(super) mod places;
pub(super) mod vocabulary;

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Explorer;
use super::candidate::{Candidate, Room};
use super::kinds::is_destructive;
use super::trial::{Attempt, Purpose, Trial};
use crate::fnv::fnv1a;
use crate::system::EventSource;
use event::Event;
use mutation::Reaction;
use vocabulary::Vocabulary;

/// Bound on the events of each source. Events of a single run make room first, since they often contain a random name.
const MAX_EVENTS: usize = 1000;
const MAX_PARENTS: usize = 4;
/// More occurrences in a run do not make an event easier to hit.
const AMPLE_COUNT: u64 = 6;
/// A candidate with more triggers on events is not mutated further.
const MAX_TRIGGERS: usize = 8;
/// Of the lines that only the leader prints, those with these words are more likely to announce its victory.
const VICTORY_WORDS: [&str; 6] = ["lead", "won", "wins", "elected", "primary", "master"];

#[derive(Debug, Default)]
pub(super) struct Corpus {
    entries: BTreeMap<Event, Entry>,
    runs: u64,
    /// For each line, the runs without faults in which a single server printed it, at most twice.
    solo_runs: BTreeMap<String, u32>,
    runs_without_faults: u32,
}

#[derive(Debug, Default)]
struct Entry {
    runs: u64,
    /// The most occurrences in one run.
    peak: u64,
    /// A hash of the runs. Events that share it belong to one step, such as a start.
    fingerprint: u64,
    parents: Vec<Arc<Parent>>,
    /// The runs that were started with each reaction to the event.
    tries: BTreeMap<Reaction, u32>,
    /// The runs in which its trigger never fired, and those in which it fired before a known violation.
    misses: u32,
    failures: u32,
}

/// A candidate, and the events of its run.
#[derive(Debug)]
pub(super) struct Parent {
    candidate: Candidate,
    run: Vocabulary,
}

impl Parent {
    /// A good parent causes the event often, and is cheap.
    fn merit(&self, event: &Event) -> f64 {
        self.run.counts[event].min(AMPLE_COUNT) as f64
            / self.candidate.effort().sqrt()
            / (1 + self.candidate.triggers().count()) as f64
    }
}

impl Corpus {
    /// Adds the events of a run. `candidate` is its input, if further faults may be added to that.
    fn add(&mut self, mut run: Vocabulary, candidate: Option<&Candidate>) {
        let counts = run.counts.clone();
        run.printers.clear();
        self.runs += 1;
        let parent = candidate
            .filter(|it| it.triggers().count() <= MAX_TRIGGERS)
            .map(|it| {
                Arc::new(Parent {
                    candidate: it.clone(),
                    run,
                })
            });
        let mut sizes = BTreeMap::<EventSource, usize>::new();
        self.entries
            .keys()
            .for_each(|it| *sizes.entry(it.source.clone()).or_default() += 1);
        self.entries.retain(|event, entry| {
            entry.runs > 1 || sizes[&event.source] < MAX_EVENTS || counts.contains_key(event)
        });
        for (event, count) in counts {
            if sizes.get(&event.source) >= Some(&MAX_EVENTS) && !self.entries.contains_key(&event) {
                continue;
            }
            let entry = self.entries.entry(event.clone()).or_default();
            entry.runs += 1;
            entry.peak = entry.peak.max(count);
            entry.fingerprint = fnv1a(
                [entry.fingerprint, self.runs]
                    .into_iter()
                    .flat_map(u64::to_le_bytes),
            );
            if let Some(parent) = &parent {
                // The newest parent always stays, so that the event is met in ever new circumstances.
                entry
                    .parents
                    .sort_by(|one, other| other.merit(&event).total_cmp(&one.merit(&event)));
                entry.parents.truncate(MAX_PARENTS - 1);
                entry.parents.push(Arc::clone(parent));
            }
        }
    }

    /// Notes the lines that only one server printed. Without faults there is one election, so those lines are its winner's.
    fn note_run_without_faults(&mut self, run: &Vocabulary) {
        self.runs_without_faults += 1;
        for (text, _) in run
            .printers
            .iter()
            .filter(|(_, counts)| matches!(counts[..], [1 | 2]))
        {
            *self.solo_runs.entry(text.clone()).or_default() += 1;
        }
    }

    /// A line that a server probably prints when it wins an election. `draw` chooses among the candidates.
    pub fn victory_line(&self, draw: u32) -> Option<&str> {
        let solo = self.solo_runs.iter();
        let usual = solo.filter(|(_, runs)| **runs * 2 >= self.runs_without_faults);
        let weighted = usual.flat_map(|(text, _)| {
            let lower = text.to_lowercase();
            let is_victory = VICTORY_WORDS.iter().any(|word| lower.contains(word));
            std::iter::repeat_n(text.as_str(), if is_victory { 12 } else { 1 })
        });
        let lines: Vec<&str> = weighted.collect();
        Some(lines[(draw as usize).checked_rem(lines.len())?])
    }

    /// The pattern of the files that are synced most often, which are probably the WAL. The data directory itself does not count.
    pub fn most_synced(&self) -> Option<&str> {
        let syncs = self
            .entries
            .iter()
            .filter(|(event, _)| event.source.key() == "syncs" && event.text != ".");
        syncs
            .max_by_key(|(_, entry)| entry.peak)
            .map(|(event, _)| &*event.text)
    }

    /// The events that any run with faults is likely to have, with their weights.
    pub fn common_events(&self) -> Vec<(&Event, u32)> {
        let common = self
            .entries
            .iter()
            .filter(|(_, entry)| entry.runs * 4 >= self.runs);
        common.map(|(event, _)| (event, event.interest())).collect()
    }
}

impl Explorer {
    /// Adds the events of a finished run to those at which later runs inject faults.
    pub fn learn(&mut self, trial: &Trial, vocabulary: Vocabulary) {
        let candidate = &trial.candidate;
        if !self.profile.subject.is_observable() {
            return;
        }
        // In a smaller cluster, a follower's lines are also printed by a single server.
        if matches!(trial.purpose, Purpose::Baseline | Purpose::Variant)
            && !self.tries_smaller_size(trial)
        {
            self.corpus.note_run_without_faults(&vocabulary);
        }
        if !self.is_claimed(trial) {
            return;
        }
        if candidate.release.is_current() {
            let lines = vocabulary
                .printers
                .keys()
                .map(|text| Event::line(text).to_string());
            let events = vocabulary.counts.keys().map(Event::to_string).chain(lines);
            self.report
                .activity
                .add_run(events.collect(), !candidate.faults.is_empty());
        }
        self.corpus
            .add(vocabulary, trial.is_parent().then_some(candidate));
    }
}

impl Trial {
    /// Whether further faults may be added to its candidate.
    fn is_parent(&self) -> bool {
        let Candidate { faults, room, .. } = &self.candidate;
        *room != Room::None
            && self.attempt == Attempt::First
            && !faults.is_empty()
            && !faults.iter().any(|it| is_destructive(it.action.kind))
            && self.candidate.failpoints().next().is_none()
    }
}
