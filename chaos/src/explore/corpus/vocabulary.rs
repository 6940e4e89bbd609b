//! The events of one run. Observing them is separate from the decision to keep the run's candidate.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::event::Event;
use crate::history::output_index::{began_us, literal_text, read_index};
use crate::plan::Plan;
use crate::result::{AssertionStatus, RunResult};
use crate::system::EventSource;

/// Bound on the kinds of lines, for servers whose every line differs.
const MAX_LINES: usize = 1000;
/// Bytes that are read of each log.
const MAX_BYTES: u64 = 1 << 20;
/// Bound on the times of one event.
const MAX_TIMES: usize = 32;
/// A file name with fewer constant letters is qualified by its directory.
const MIN_NAME_LETTERS: usize = 2;

/// The operations of one kind on similar files, summed over the servers of a run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileOperationCount {
    /// The key of `when`, such as `syncs`.
    pub event: String,
    /// A glob that matches the files.
    pub file: String,
    pub count: u64,
    /// The times of the first few operations.
    #[serde(default)]
    pub times_us: Vec<u64>,
}

/// Events that servers were seen to produce.
#[derive(Debug, Clone, Default)]
pub struct Vocabulary {
    /// The occurrences since the cluster was ready. Only these can fire a trigger.
    pub(super) counts: BTreeMap<Event, u64>,
    /// For each line, its occurrences on each server that printed it, including those during startup.
    pub(super) printers: BTreeMap<String, Vec<u64>>,
    /// The seconds at which some of the occurrences took place.
    pub(super) times: BTreeMap<Event, Vec<f64>>,
    /// The second at which each fault of the plan was first injected, by its id.
    pub(super) injections: BTreeMap<String, f64>,
}

impl Vocabulary {
    /// Counts the lines of one server's output.
    pub fn add_output(&mut self, output: &str) {
        self.add_server(output.lines().map(|line| (Some(0), line)));
    }

    /// Counts file operations. `event` is their `when` key, and `pattern` matches their files.
    pub fn add_file_operations(&mut self, event: &str, pattern: &str, count: u64) {
        self.add(Event::new(EventSource::from_key(event), pattern), count);
    }

    fn add(&mut self, event: Event, count: u64) {
        if count > 0 {
            *self.counts.entry(event).or_default() += count;
        }
    }

    fn add_times(&mut self, event: Event, times_us: &[u64]) {
        let times = self.times.entry(event).or_default();
        times.extend(times_us.iter().map(|us| *us as f64 / 1e6));
        times.sort_by(f64::total_cmp);
        times.truncate(MAX_TIMES);
    }

    /// Each line comes with its time, or with `None` if it precedes the run.
    fn add_server<'a>(&mut self, output: impl Iterator<Item = (Option<u64>, &'a str)>) {
        let mut lines: BTreeMap<&str, Vec<Option<u64>>> = BTreeMap::new();
        // An indented line continues an earlier one, as in a stack trace.
        for (at_us, line) in output.filter(|it| !it.1.starts_with('\t')) {
            if let Some(text) = literal_text(line)
                .filter(|text| lines.len() < MAX_LINES || lines.contains_key(text))
            {
                lines.entry(text).or_default().push(at_us);
            }
        }
        for (text, all) in lines {
            self.printers
                .entry(text.to_owned())
                .or_default()
                .push(all.len() as u64);
            let times_us = Vec::from_iter(all.into_iter().flatten());
            self.add(Event::line(text), times_us.len() as u64);
            self.add_times(Event::line(text), &times_us);
        }
    }
}

/// The end of a file pattern that names the file. The same code usually handles it in every directory.
fn file_name(pattern: &str) -> &str {
    let mut ends = pattern
        .rmatch_indices('/')
        .map(|(at, _)| &pattern[at + 1..]);
    let letters = |end: &str| {
        end.replace("[0-9a-f]", "")
            .matches(char::is_alphabetic)
            .count()
    };
    ends.find(|end| letters(end) >= MIN_NAME_LETTERS)
        .unwrap_or(pattern)
}

/// The first lines of a log, with their times since the cluster was ready.
fn dated_lines(log: &Path, ready_us: u64) -> Vec<(Option<u64>, String)> {
    let mut bytes = Vec::new();
    // An unreadable log only leaves the search with fewer events.
    let _ = fs::File::open(log).and_then(|file| file.take(MAX_BYTES).read_to_end(&mut bytes));
    let (index, mut offset) = (read_index(log), 0);
    let lines = bytes.split_inclusive(|byte| *byte == b'\n').map(|line| {
        let entry = index[..index.partition_point(|it| it.1 <= offset)].last();
        offset += line.len() as u64;
        (
            entry.and_then(|it| it.0.checked_sub(ready_us)),
            String::from_utf8_lossy(line).trim_end().to_owned(),
        )
    });
    lines.collect()
}

/// The events of a saved run. `nodes` holds the servers' directories.
pub fn observe(
    nodes: &Path,
    files: &[FileOperationCount],
    plan: &Plan,
    result: &RunResult,
) -> Vocabulary {
    let mut vocabulary = Vocabulary::default();
    let ready_us = began_us(nodes).unwrap_or(u64::MAX);
    for server in plan.servers() {
        let entries = fs::read_dir(nodes.join(server))
            .into_iter()
            .flatten()
            .flatten();
        let logs = entries
            .map(|it| it.path())
            .filter(|it| it.extension().is_some_and(|it| it == "log"));
        let lines = Vec::from_iter(logs.flat_map(|log| dated_lines(&log, ready_us)));
        vocabulary.add_server(lines.iter().map(|(at_us, line)| (*at_us, line.as_str())));
    }
    for operations in files {
        let event = Event::new(
            EventSource::from_key(&operations.event),
            file_name(&operations.file),
        );
        vocabulary.add(event.clone(), operations.count);
        vocabulary.add_times(event, &operations.times_us);
    }
    for row in result.faults.iter().filter(|it| !it.never_fired()) {
        vocabulary
            .injections
            .entry(row.fault.clone())
            .or_insert(row.fired_at_us as f64 / 1e6);
    }
    for row in result
        .assertions
        .iter()
        .filter(|it| !it.kind.is_invariant() && it.status == AssertionStatus::Holds)
    {
        vocabulary.add(Event::new(EventSource::Assertion, &row.id), 1);
    }
    for (name, event) in plan.named_events() {
        if let ([text], Some(&count @ 1..)) = (&event.patterns[..], result.events.get(name))
            && event.source != EventSource::Function
        {
            vocabulary
                .counts
                .insert(Event::new(event.source.clone(), text), count);
        }
    }
    vocabulary
}
