//! The corpus: the events that runs have shown, each with the faults that cause it.

pub(super) mod calls;
pub(super) mod event;
mod failing;
pub(super) mod ledger;
pub(super) mod order;
mod places;
pub(super) mod stimulus;
pub(super) mod vocabulary;

use std::collections::{BTreeMap, BTreeSet};

use super::Explorer;
use super::disruption::Batch;
use super::generate::actions::SafeAction;
use super::generate::episodes::CLOCK_SHARE;
use super::trial::{Attempt, Purpose, Trial};
use event::Event;
use ledger::{Entry, Ledger};
use paxosctl_engine::fault::FaultKind;
use paxosctl_engine::plan::Failpoint;
use vocabulary::Vocabulary;

/// The weight of an event that the user has named.
pub(super) const NAMED_INTEREST: f64 = 16.0;
/// A stage of the sweeps goes on while more than one in this many events waits for it.
const BACKLOG_ONE_IN: usize = 8;
/// The least length of a gap in the traffic, as a multiple of the median duration of its action.
const GAP_LENGTH: f64 = 4.0;
/// Of the lines that only the leader prints, those with these words are more likely to announce its victory.
const VICTORY_WORDS: [&str; 6] = ["lead", "won", "wins", "elected", "primary", "master"];

/// The stage that the sweeps have reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    /// Many events have met no fault.
    UnmetEvents,
    /// Many events still wait for a kind that declares more than the least weight for them.
    UntriedPairs,
    Covered,
}

#[derive(Debug, Default)]
pub(super) struct Corpus {
    pub ledger: Ledger,
    /// The names of the faults that runs in progress try at each event.
    in_progress: BTreeMap<Event, BTreeSet<&'static str>>,
    /// The batches of disruptions that have had a sweep in this search.
    swept_batches: BTreeSet<Batch>,
    /// For each line, the runs without faults in which a single server printed it, at most twice.
    solo_runs: BTreeMap<String, u32>,
    runs_without_faults: u32,
    /// For each operator action, the seconds that it has taken, in ascending order.
    action_lengths: BTreeMap<String, Vec<f64>>,
}

impl Corpus {
    pub fn new(system: &str) -> Corpus {
        Corpus {
            ledger: Ledger::new(system),
            ..Corpus::default()
        }
    }

    /// Adds the events of a run whose faults a sweep can repeat.
    fn add(&mut self, trial: &Trial, run: &Vocabulary, interest: impl Fn(&Event) -> f64) {
        self.ledger.add_run(|event| run.counts.contains_key(event));
        for fault in &run.injections {
            if let Some(name) = &fault.action {
                let lengths = self.action_lengths.entry(name.clone()).or_default();
                lengths.insert(
                    lengths.partition_point(|length| *length < fault.ready),
                    fault.ready,
                );
            }
        }
        let (is_full, label) = (self.ledger.is_full(), trial.label());
        for (event, &count) in &run.counts {
            let mut stimuli = run.stimuli(event, &trial.candidate, self.ledger.runs);
            // Only a sweep of calls repeats a fault at a call.
            stimuli.retain(|stimulus| {
                event.call().is_some()
                    || stimulus.faults.iter().all(|fault| fault.at_call.is_none())
            });
            if stimuli.is_empty()
                || !event.is_valid()
                || (is_full && !event.is_failpoint() && !self.ledger.events.contains_key(event))
            {
                continue;
            }
            let entry = self.ledger.events.entry(event.clone()).or_default();
            (entry.runs, entry.peak) = (entry.runs + 1, entry.peak.max(count));
            entry.interest = run
                .interests
                .get(event)
                .copied()
                .unwrap_or_else(|| interest(event));
            entry.workloads.insert(label.clone());
            if event.is_function() {
                entry
                    .usage
                    .add(self.ledger.runs, &stimuli[0], &run.injections);
            }
            stimuli
                .into_iter()
                .rev()
                .for_each(|stimulus| entry.add_stimulus(stimulus));
        }
    }

    pub fn note_start(&mut self, trial: &Trial) {
        let mut first = None;
        for (_, aim) in trial.candidate.aims() {
            self.in_progress
                .entry(aim.event.clone())
                .or_default()
                .insert(aim.fault_name());
            first.get_or_insert(aim);
        }
        let disruption = first.and_then(|aim| aim.disruption);
        (self.swept_batches).extend(disruption.map(|first| first.spec().batch));
        if let Some(aim) = first
            && aim.disruption.is_none()
            && trial.attempt == Attempt::First
        {
            self.ledger
                .sweeps
                .entry(aim.kind.name.to_owned())
                .or_default()[usize::from(aim.event.is_failpoint())] += 1;
        }
    }

    pub fn note_end(&mut self, trial: &Trial) {
        for (_, aim) in trial.candidate.aims() {
            if let Some(kinds) = self.in_progress.get_mut(&aim.event) {
                kinds.remove(aim.fault_name());
            }
        }
    }

    fn is_in_progress(&self, event: &Event, fault: &str) -> bool {
        self.in_progress
            .get(event)
            .is_some_and(|faults| faults.contains(fault))
    }

    fn has_aim_in_progress(&self, event: &Event) -> bool {
        self.in_progress
            .get(event)
            .is_some_and(|kinds| !kinds.is_empty())
    }

    /// Events of a single run, and those that sweeps failed to cause, do not count.
    pub fn progress(&self, kinds: &BTreeSet<&FaultKind>) -> Progress {
        let events = self.ledger.events.iter();
        let recurring = events.filter(|(event, entry)| {
            !event.is_failpoint() && event.call().is_none() && entry.runs > 1
        });
        let are_many = |is_waiting: &dyn Fn(&Event, &Entry) -> bool| {
            let waiting = (recurring.clone())
                .filter(|(event, entry)| entry.misses() == 0 && is_waiting(event, entry));
            waiting.count() * BACKLOG_ONE_IN > recurring.clone().count()
        };
        let mut favoured = FaultKind::explored();
        favoured.retain(|(kind, _)| kinds.contains(kind));
        let lacks_pair = |event: &Event, entry: &Entry| {
            (favoured.iter()).any(|(kind, profile)| {
                entry.weight(event, kind, profile) > 1 && !entry.pairs.contains_key(kind.name)
            })
        };
        if are_many(&|_, entry| entry.is_unmet()) {
            Progress::UnmetEvents
        } else if are_many(&lacks_pair) {
            Progress::UntriedPairs
        } else {
            Progress::Covered
        }
    }

    pub fn has_functions(&self) -> bool {
        self.ledger.events.keys().any(Event::is_function)
    }

    /// The seconds of the shortest gap in the traffic in which an action can run twice; 0 if it has never run.
    pub fn shortest_gap(&self, action: Option<&SafeAction>) -> f64 {
        let lengths = action.and_then(|action| self.action_lengths.get(&action.name));
        lengths.map_or(0.0, |lengths| GAP_LENGTH * lengths[lengths.len() / 2])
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
            .ledger
            .events
            .iter()
            .filter_map(|(event, entry)| match event {
                Event::File(key, files) if key == "syncs" && files != "." && entry.peak > 0 => {
                    Some((entry.peak, files.as_str()))
                }
                _ => None,
            });
        syncs.max().map(|(_, files)| files)
    }

    /// The events that any run with faults is likely to have, with their weights.
    pub fn common_events(&self) -> Vec<(&Event, u32)> {
        let common = self.ledger.events.iter().filter(|(event, entry)| {
            matches!(
                event,
                Event::Output(_) | Event::File(..) | Event::Assertion(_)
            ) && entry.peak > 0
                && entry.runs * 4 >= self.ledger.runs
        });
        common
            .map(|(event, _)| (event, event.interest() as u32))
            .collect()
    }
}

impl Explorer {
    /// Adds the events of a finished run to those at which later runs inject faults.
    pub fn learn(&mut self, trial: &Trial, mut vocabulary: Vocabulary) {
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
            let events = vocabulary
                .counts
                .keys()
                .filter(|event| !event.is_failpoint() && event.call().is_none());
            let events = events.map(|event| {
                (
                    event.to_string(),
                    candidate.faults.is_empty() || vocabulary.precedes_faults(event),
                )
            });
            self.report.activity.add_run(events.collect());
        }
        // No sweep upgrades or grows its cluster, or adds a fault to one that destroys data.
        if !candidate.release.is_current()
            || candidate.members.is_some()
            || !vocabulary.is_repeatable()
        {
            return;
        }
        if self.profile.allows_failpoints() {
            vocabulary.add_failpoint(Failpoint::ClockRead, 0, CLOCK_SHARE);
        }
        let named = self.profile.subject.base.named_events();
        self.corpus.add(trial, &vocabulary, |event| {
            let is_named = named.values().any(|named| {
                named
                    .patterns
                    .iter()
                    .any(|pattern| event.is_named(&named.source, pattern))
            });
            if is_named {
                NAMED_INTEREST
            } else {
                event.interest()
            }
        });
        self.pair_calls();
    }

    /// The ledger as a later search would inherit it.
    pub fn ledger(&self) -> &Ledger {
        &self.corpus.ledger
    }

    /// Forgets the inherited events that no longer occur, and enters the numbers of pairs into the report.
    pub fn record_pairs(&mut self) {
        self.note_unrepeated_plans();
        self.note_missing_calls();
        self.corpus.ledger.forget();
        self.corpus.ledger.summarize_in(&mut self.report);
    }
}
