//! Counts the named lines and file operations of a run, from the moment when its cluster is ready, and finds the
//! forbidden events and the panics.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use paxosctl_engine::crash_report::constant_words;
use paxosctl_engine::plan::{FileActivity, Plan};
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::record::{Circumstances, Occurrence};
use paxosctl_engine::system::{EventSource, PANIC_EVENT};
use paxosctl_hosts::FileEvent;

use super::file_operations::event_name;
use super::saved_output::SavedOutput;
use super::unflushed::UnflushedOutput;
use crate::backend::external::journal::Journal;
use crate::backend::external::nodes::Nodes;
use crate::backend::external::server::Server;
use crate::redact;

/// The different panics that are kept for each log. Further panics add to the count of the last.
const MAX_PANICS: usize = 10;
const MAX_TEXT_CHARS: usize = 400;

#[derive(Debug, Default)]
pub struct EventCounter {
    /// The lengths of the servers' logs at the start.
    log_lengths: BTreeMap<PathBuf, usize>,
    /// By name: the alternative texts.
    lines: BTreeMap<String, Vec<String>>,
    /// By name: the alternative operations.
    files: BTreeMap<String, Vec<FileActivity>>,
    counts: BTreeMap<String, u64>,
    forbidden: BTreeSet<String>,
    /// The forbidden events, by name and server.
    occurrences: BTreeMap<(String, String), Occurrence>,
}

impl EventCounter {
    pub fn new(plan: &Plan, logs: impl Iterator<Item = PathBuf>) -> EventCounter {
        let mut counter = EventCounter {
            forbidden: plan.forbidden_events().into_keys().cloned().collect(),
            ..EventCounter::default()
        };
        for (name, event) in plan.named_events() {
            match event.source {
                EventSource::Output => {
                    _ = counter.lines.insert(name.clone(), event.patterns.clone())
                }
                EventSource::File(_) if plan.needs_disks() => {
                    _ = counter.files.insert(name.clone(), event.file_activities())
                }
                EventSource::File(_) | EventSource::Assertion | EventSource::Function => continue,
            }
            counter.counts.insert(name.clone(), 0);
        }
        for log in logs {
            let length = fs::metadata(&log).map_or(0, |file| file.len() as usize);
            counter.log_lengths.insert(log, length);
        }
        counter
    }

    pub fn record(&mut self, server: &str, event: &FileEvent, at_us: u64) {
        let operation = event_name(event.operation);
        let is_match = |wanted: &FileActivity| {
            let paths = event.old_path.iter().chain([&event.path]);
            let mut paths = paths.chain(&event.unsynced_files);
            wanted.event == operation && paths.any(|path| wanted.matches(path))
        };
        let matching = self
            .files
            .iter()
            .filter(|(_, alternatives)| alternatives.iter().any(is_match));
        for name in Vec::from_iter(matching.map(|(name, _)| name.clone())) {
            let describe = || {
                format!(
                    "{operation} ./{}",
                    redact::mask(&event.path.to_string_lossy())
                )
            };
            self.add(&name, server, (1, at_us), describe);
        }
    }

    /// Adds an observed function, with the server and the time of its first call.
    pub fn count_function(&mut self, name: &str, first_call: Option<(String, u64)>) {
        self.counts.entry(name.to_owned()).or_default();
        if let Some((server, at_us)) = first_call {
            self.add(name, &server, (1, at_us), || {
                "its function was called".to_owned()
            });
        }
    }

    /// Adds a number of occurrences, with the time of the first.
    fn add(
        &mut self,
        name: &str,
        server: &str,
        (count, at_us): (u64, u64),
        describe: impl FnOnce() -> String,
    ) {
        *self.counts.entry(name.to_owned()).or_default() += count;
        if self.forbidden.contains(name) {
            let known = self.occurrences.entry((name.to_owned(), server.to_owned()));
            let first = known.or_insert_with(|| occurrence(name, server, u64::MAX, ""));
            if at_us < first.at_us {
                (first.at_us, first.text) = (at_us, shorten(&describe()));
            }
            first.count += count;
        }
    }

    /// `ready_us` is the start of the run on the monotonic clock.
    fn count_lines(&mut self, server: &str, output: &SavedOutput, ready_us: u64) {
        for (name, texts) in self.lines.clone() {
            let offsets = texts.iter().flat_map(|text| output.find_in_run(text));
            let (count, first) = offsets.fold((0, usize::MAX), |(count, first), offset| {
                (count + 1, first.min(offset))
            });
            if count > 0 {
                let at_us = output.time_us(first).saturating_sub(ready_us);
                self.add(&name, server, (count, at_us), || {
                    output.lines_from(first).next().unwrap_or_default()
                });
            }
        }
    }

    /// Adds the forbidden lines that never reached the server's log.
    fn count_unflushed(&mut self, output: &UnflushedOutput) {
        for (name, texts) in self.lines.clone() {
            let is_match = |line: &&str| texts.iter().any(|text| line.contains(text));
            if let (Some(at_us), Some(line)) = (output.at_us, output.text.lines().find(is_match))
                && self.forbidden.contains(&name)
                && !(self.occurrences).contains_key(&(name.clone(), output.server.clone()))
            {
                let describe = || format!("{} (not flushed)", redact::mask(line));
                self.add(&name, &output.server, (1, at_us), describe);
            }
        }
    }

    /// Searches the logs at the end of a run. Returns the run's circumstances with its events.
    pub(super) fn finish(
        mut self,
        unflushed: &[UnflushedOutput],
        nodes: &Nodes,
        journal: &Journal,
    ) -> Circumstances {
        let mut circumstances = journal.circumstances().clone();
        let ready_us = micros(journal.began_at().unwrap_or_default());
        for server in nodes.servers() {
            server.drain_output();
            for process in &server.spec.start {
                let log = server.output_log(&process.name, nodes.map());
                let startup_bytes = self.log_lengths.get(&log).copied().unwrap_or(0);
                let output = SavedOutput::read(
                    &log,
                    server.unmasked_log(&process.name).as_deref(),
                    startup_bytes,
                );
                self.count_lines(&server.name, &output, ready_us);
                circumstances.panics.extend(survived_panics(
                    server,
                    &process.name,
                    &log,
                    &output,
                    ready_us,
                ));
                if output.is_truncated() {
                    circumstances.truncated_logs.push(server.name.clone());
                }
            }
        }
        (unflushed.iter()).for_each(|output| self.count_unflushed(output));
        circumstances.events = self.counts;
        circumstances.forbidden = self.occurrences.into_values().collect();
        circumstances
    }
}

pub(super) fn shorten(text: &str) -> String {
    match text.char_indices().nth(MAX_TEXT_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// An occurrence that is yet to be counted.
fn occurrence(event: &str, server: &str, at_us: u64, text: &str) -> Occurrence {
    Occurrence {
        event: event.to_owned(),
        server: server.to_owned(),
        at_us,
        count: 0,
        text: shorten(text),
    }
}

/// The panics in one of a server's logs that their processes outlived. Those of the startup count too, since a thread
/// that dies then is missing for the whole run.
fn survived_panics(
    server: &Server,
    process: &str,
    log: &Path,
    output: &SavedOutput,
    ready_us: u64,
) -> Vec<Occurrence> {
    let exits = server.unexpected_exits.iter().filter(|(own, _)| own == log);
    let fatal_us =
        Vec::from_iter(exits.map(|(_, period)| micros(*period.start())..=micros(*period.end())));
    let mut groups: Vec<(String, Occurrence)> = Vec::new();
    for offset in output.panics(server, process) {
        let printed_us = output.time_us(offset);
        if fatal_us.iter().any(|period| period.contains(&printed_us)) {
            continue;
        }
        let text = output.describe_line(offset);
        let words = constant_words(&text);
        let index = groups.iter().position(|(known, _)| *known == words);
        if index.is_none() && groups.len() < MAX_PANICS {
            let at_us = printed_us.saturating_sub(ready_us);
            groups.push((words, occurrence(PANIC_EVENT, &server.name, at_us, &text)));
        }
        let last = groups.len() - 1;
        groups[index.unwrap_or(last)].1.count += 1;
    }
    groups.into_iter().map(|(_, panic)| panic).collect()
}
