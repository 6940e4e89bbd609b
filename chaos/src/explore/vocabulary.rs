//! The events that triggers can wait for: kinds of output lines, and operations on files.
//!
//! A run picks among *kinds* of events, not among occurrences, so a rare event such as a snapshot's rename gets as many
//! faults as the sync of every write.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;

use super::candidate::fault::{Action, When};
use super::event::Event;
use super::generate::schedule::Schedule;
use crate::history::output_index::literal_text;

/// Bounds on what is remembered, for servers whose every line differs.
const MAX_EVENTS: usize = 400;
/// The `when` key of output lines.
const PRINTS: &str = "prints";

/// Lines with these words tend to report a step of a replication protocol, and are picked more often.
const PROTOCOL_WORDS: [&str; 12] = [
    "leader",
    "primary",
    "master",
    "elect",
    "vot",
    "candidate",
    "snapshot",
    "truncat",
    "conflict",
    "compact",
    "commit",
    "install",
];

/// Of the lines that only the leader prints, those with these words are more likely to announce its victory.
const VICTORY_WORDS: [&str; 6] = ["lead", "won", "wins", "elected", "primary", "master"];

/// Events that servers were seen to produce.
#[derive(Debug, Clone, Default)]
pub struct Vocabulary {
    /// The highest number of occurrences in one run, by `when` key and text or file pattern.
    events: BTreeMap<(String, String), u64>,
    /// For one run: the number of servers that printed each line.
    printers: BTreeMap<String, u32>,
    /// For each line, the runs without faults in which a single server printed it, at most twice.
    solo_runs: BTreeMap<String, u32>,
    runs_without_faults: u32,
}

impl Vocabulary {
    /// Counts the lines of one server's output.
    pub fn add_output(&mut self, output: &str) {
        let mut printed = BTreeSet::new();
        for text in output.lines().filter_map(literal_text) {
            self.add(PRINTS, text, 1);
            printed.insert(text);
        }
        for text in printed {
            *self.printers.entry(text.to_owned()).or_default() += 1;
        }
    }

    /// Notes the lines that only one server printed. Without faults there is one election, so those lines are its winner's.
    pub(super) fn note_run_without_faults(&mut self, run: &Vocabulary) {
        self.runs_without_faults += 1;
        for ((_, text, count), _) in run.choices(true) {
            if count <= 2 && run.printers.get(text) == Some(&1) {
                *self.solo_runs.entry(text.to_owned()).or_default() += 1;
            }
        }
    }

    /// A line that a server probably prints when it wins an election. `draw` chooses among the candidates.
    pub(super) fn victory_line(&self, draw: u32) -> Option<&str> {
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

    /// Counts file operations. `event` is their `when` key, and `pattern` matches their files.
    pub fn add_file_operations(&mut self, event: &str, pattern: &str, count: u64) {
        self.add(event, pattern, count);
    }

    /// The pattern of the files that are synced most often, which are probably the WAL. The data directory itself does not count.
    pub(super) fn most_synced(&self) -> Option<&str> {
        let syncs = self.events.iter();
        let syncs = syncs.filter(|((event, file), _)| event == "syncs" && file != ".");
        let ((_, file), _) = syncs.max_by_key(|(_, count)| **count)?;
        Some(file)
    }

    fn add(&mut self, event: &str, text: &str, count: u64) {
        let key = (event.to_owned(), text.to_owned());
        if self.has_room_for(&key) {
            *self.events.entry(key).or_default() += count;
        }
    }

    fn has_room_for(&self, key: &(String, String)) -> bool {
        let limit = MAX_EVENTS * if key.0 == PRINTS { 1 } else { 2 };
        self.events.len() < limit || self.events.contains_key(key)
    }

    pub(super) fn merge(&mut self, other: Vocabulary) {
        for (key, count) in other.events {
            if self.has_room_for(&key) {
                let known = self.events.entry(key).or_default();
                *known = count.max(*known);
            }
        }
    }

    /// The events that `other` lacks.
    pub(super) fn without(&self, other: &Vocabulary) -> Vocabulary {
        self.filtered(|key| !other.events.contains_key(key))
    }

    pub(super) fn file_operations(&self) -> Vocabulary {
        self.filtered(|(event, _)| event != PRINTS)
    }

    pub(super) fn has_file_operations(&self) -> bool {
        self.events.keys().any(|(event, _)| event != PRINTS)
    }

    fn filtered(&self, keeps: impl Fn(&(String, String)) -> bool) -> Vocabulary {
        let mut events = self.events.clone();
        events.retain(|key, _| keeps(key));
        Vocabulary {
            events,
            ..Vocabulary::default()
        }
    }

    /// The lines, or else the file operations, with their counts and weights.
    fn choices(&self, lines: bool) -> Vec<((&str, &str, u64), u32)> {
        let events = self.events.iter();
        let events = events.filter(|((event, _), _)| (event == PRINTS) == lines);
        let weighted = events.map(|((event, text), count)| {
            let lower = text.to_lowercase();
            let is_protocol = lines && PROTOCOL_WORDS.iter().any(|word| lower.contains(word));
            let weight = if is_protocol { 8 } else { 1 };
            ((event.as_str(), text.as_str(), *count), weight)
        });
        weighted.collect()
    }
}

impl Schedule {
    /// Draws an event; `None` if none is known.
    pub(super) fn event(&mut self, vocabulary: &Vocabulary) -> Option<(Event, u64)> {
        let (lines, files) = (vocabulary.choices(true), vocabulary.choices(false));
        let at_file = lines.is_empty() || (!files.is_empty() && self.chance(0.45));
        let choices = if at_file { &files } else { &lines };
        let (key, text, count) = (!choices.is_empty()).then(|| self.pick(choices))?;
        Some((Event::new(key, text), count))
    }

    /// The entries of `when` for the next occurrence of a random event; `None` if none is known.
    pub(super) fn crash_point(&mut self, vocabulary: &Vocabulary) -> Option<When> {
        let (event, _) = self.event(vocabulary)?;
        let is_before = event.has_stages() && self.chance(0.4);
        Some(When {
            is_before,
            ..event.on("any")
        })
    }

    /// Adds a few faults that wait for events.
    pub(super) fn triggers(&mut self, vocabulary: &Vocabulary) {
        for _ in 0..self.rng.random_range(1..4) {
            let Some((event, count)) = self.event(vocabulary) else {
                return;
            };
            let at_file = !event.is_line();
            // A frequent event would otherwise use up its firings at the start of the run.
            let percent = (self.between(600.0, 2500.0) / count.max(1) as f64).clamp(0.5, 80.0);
            let mut when = When {
                percent: Some((percent * 10.0).round() / 10.0),
                ..event.on("any")
            };
            if event.has_stages() && self.chance(0.5) {
                when.is_before = true;
            } else if !at_file && self.chance(0.5) {
                // The server gets to send the message that the line announces.
                when.delay = Some(self.between(0.004, 0.15));
            }
            let (action, lasts) = self.reaction(at_file);
            // A trigger is disarmed while its fault lasts. A second copy catches the successor of a deposed server.
            let copies = if lasts > 0.7 && self.chance(0.5) {
                2
            } else {
                1
            };
            let times = self.rng.random_range(3..9);
            for _ in 0..copies {
                self.add_triggered(when.clone(), times, lasts, action.clone());
            }
        }
    }

    /// The fault that an event triggers, and its duration.
    fn reaction(&mut self, at_file: bool) -> (Action, f64) {
        const SELF: &str = "trigger()";
        match self.rng.random_range(0..if at_file { 13 } else { 20 }) {
            0..7 => (self.crash(SELF), self.between(0.01, 0.2)),
            7 | 8 => (self.crash(SELF), self.between(0.8, 2.5)),
            9 | 10 => (self.crash("servers"), self.instant()),
            11 => {
                let leader = self.leader();
                (self.crash(&leader), self.between(0.1, 2.0))
            }
            _ => (self.cut_off(SELF), self.between(0.9, 2.5)),
        }
    }
}
