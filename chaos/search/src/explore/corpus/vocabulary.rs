//! The events of one run. Observing them is separate from the decision to keep the run's candidate.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::event::{CommandEdge, Event, mentions_protocol};
use super::stimulus::{Injection, Stimulus};
use crate::explore::candidate::Candidate;
use crate::explore::kinds::is_destructive;
use crate::explore::trial::Trial;
use paxosctl_engine::crash_report::is_goroutine_heading;
use paxosctl_engine::plan::{Failpoint, Plan};
use paxosctl_engine::saved::history::Line;
use paxosctl_engine::saved::history::output_index::{began_us, literal_text, read_index};
use paxosctl_engine::saved::record::{CommandTally, Fact, Record};
use paxosctl_engine::saved::result::RunResult;
use paxosctl_engine::system::{CommandRole, EventSource};

/// Bound on the kinds of lines, for servers whose every line differs.
const MAX_LINES: usize = 1000;
/// Bytes that are read of each log.
const MAX_BYTES: u64 = 1 << 20;
/// Bound on the times of one event.
const MAX_TIMES: usize = 32;
/// The resolution of the observed times, in seconds. A file operation has the time of the poll before it.
pub(in crate::explore) const RESOLUTION: f64 = 0.02;
/// An event of the load recurs if it was seen this many times, or over this many seconds, before the first fault.
const RECURRENCE: (usize, f64) = (8, 0.5);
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
    /// The weights of the failpoints and the calls.
    pub(super) interests: BTreeMap<Event, f64>,
    pub(super) injections: Vec<Injection>,
}

impl Vocabulary {
    /// Counts the lines of one server's output.
    #[cfg(test)]
    pub fn add_output(&mut self, output: &str) {
        // Without times, no two lines are known to be printed together.
        let times_us = (0..).step_by((RESOLUTION * 1e6) as usize).map(Some);
        self.add_server(times_us.zip(output.lines()), &[]);
    }

    /// Counts file operations. `event` is their `when` key, and `pattern` matches their files.
    #[cfg(test)]
    pub fn add_file_operations(&mut self, event: &str, pattern: &str, count: u64) {
        self.add(Event::File(event.to_owned(), pattern.to_owned()), count);
    }

    pub(super) fn add_failpoint(&mut self, failpoint: Failpoint, at_us: u64, interest: f64) {
        self.interests
            .insert(Event::Failpoint(failpoint.clone()), interest);
        self.add_at(Event::Failpoint(failpoint), &[at_us]);
    }

    pub(super) fn precedes_faults(&self, event: &Event) -> bool {
        let first = self.times.get(event).and_then(|times| times.first());
        first
            .zip(self.injections.first())
            .is_some_and(|(time, fault)| time + RESOLUTION < fault.at)
    }

    /// Whether the run had only faults that a sweep may combine with others.
    pub(super) fn is_repeatable(&self) -> bool {
        self.injections.iter().all(|fault| {
            fault.action.is_some()
                || fault.at_call.is_some()
                || fault
                    .known_kind()
                    .is_some_and(|kind| kind.search.is_some() && !is_destructive(kind))
        })
    }

    /// The stimuli of an event in the run of this candidate, which has the number `run`.
    pub(super) fn stimuli(&self, event: &Event, candidate: &Candidate, run: u64) -> Vec<Stimulus> {
        let Some(times) = self.times.get(event) else {
            return vec![Stimulus {
                is_recurring: true,
                ..Stimulus::default()
            }];
        };
        let earlier = |time: f64| {
            self.injections
                .partition_point(|fault| fault.at <= time + RESOLUTION)
        };
        // No trigger is armed after the traffic.
        let times = &times[..times.partition_point(|time| *time < candidate.length.as_secs_f64())];
        let groups = times.chunk_by(|one, other| earlier(*one) == earlier(*other));
        let stimuli = groups.map(|times| {
            let (first, mut faults) = (times[0], &self.injections[..earlier(times[0])]);
            // These events belong to one fault.
            let own = self.injections.iter().find(|fault| match event {
                Event::Action(_) => fault.action.is_some() && fault.at == first,
                Event::Ready => fault.restarts() && fault.end() == first,
                _ => false,
            });
            faults = own.map_or(faults, std::slice::from_ref);
            let recurs = event.is_failpoint()
                || times.len() >= RECURRENCE.0
                || times[times.len() - 1] - first >= RECURRENCE.1;
            Stimulus {
                is_recurring: faults.is_empty() && recurs,
                count: times.len() as u32,
                moment: (run, first),
                volume: candidate.volume,
                ..Stimulus::of_event(faults, first, candidate.pace)
            }
        });
        stimuli.collect()
    }

    pub(super) fn add_at(&mut self, event: Event, times_us: &[u64]) {
        self.add(event.clone(), times_us.len() as u64);
        self.add_times(event, times_us);
    }

    /// Adds the assertions, the repeated commands and the calls that the history shows, and returns its leaders with the times at which they were reported.
    fn add_history(&mut self, history: &Path, plan: &Plan) -> Vec<(u64, String)> {
        let mut leaders: Vec<(u64, String)> = Vec::new();
        let mut readiness = Vec::new();
        let lines = fs::File::open(history)
            .into_iter()
            .flat_map(|file| BufReader::new(file).split(b'\n').map_while(Result::ok));
        // Operations are most of a history, and parsing them would take as long as the run's check.
        let is_operation = |line: &[u8]| {
            line.starts_with(br#"{"type":"call""#) || line.starts_with(br#"{"type":"return""#)
        };
        for line in lines
            .filter(|line| !is_operation(line))
            .filter_map(|line| Line::read(&line).ok())
        {
            match line {
                Line::Leader {
                    at_us,
                    server: Some(server),
                } => leaders.push((at_us, server)),
                Line::Record(Record {
                    at_us,
                    fact: Fact::Assertion(assertion),
                }) if assertion.is_satisfied() && !assertion.kind.is_invariant() => {
                    self.add_at(Event::Assertion(assertion.id), &[at_us]);
                }
                Line::Readiness(change) => readiness.push(change),
                Line::End { circumstances, .. } => {
                    for tally in circumstances.commands.iter().flat_map(|all| &all.tallies) {
                        self.add_command(tally);
                    }
                    if let Some(log) = &circumstances.calls {
                        self.add_calls(log, &plan.layout(), &readiness);
                    }
                }
                _ => {}
            }
        }
        leaders.dedup_by(|later, earlier| later.1 == earlier.1);
        leaders
    }

    /// Adds the starts and ends of a command that runs again and again during the faults.
    pub(in crate::explore) fn add_command(&mut self, tally: &CommandTally) {
        use CommandRole::{Load, ParallelDriver, SerialDriver};
        if matches!(tally.role, Load | ParallelDriver | SerialDriver) || tally.role.is_continuous()
        {
            for edge in [CommandEdge::Starts, CommandEdge::Ends] {
                let event = Event::Command(edge, tally.name.clone());
                self.add(event, tally.successes + tally.failures);
            }
        }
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
        times.dedup_by(|later, earlier| *later - *earlier < RESOLUTION);
        times.truncate(MAX_TIMES);
    }

    /// Each line comes with its time, or with `None` if it precedes the run. A `named` text stands for the lines that have it.
    fn add_server<'a>(
        &mut self,
        output: impl Iterator<Item = (Option<u64>, &'a str)>,
        named: &[&'a str],
    ) {
        let mut output = output.peekable();
        let mut lines = Vec::new();
        while let Some((at_us, line)) = output.next() {
            let is_indented = |line: &str| line.starts_with('\t');
            // A stack trace, with its first line, only continues an earlier message.
            let is_trace = is_indented(line)
                || is_goroutine_heading(line)
                || output.peek().is_some_and(|(_, next)| is_indented(next));
            let own = named.iter().copied().find(|text| line.contains(text));
            let text = if is_trace {
                own
            } else {
                own.or_else(|| literal_text(line))
            };
            lines.extend(text.map(|text| (at_us, text)));
        }
        let mut seen: BTreeMap<&str, (u64, Vec<u64>)> = BTreeMap::new();
        // Lines that are printed together are one moment, so a few of them stand for all.
        let burst_of = |at_us: Option<u64>| at_us.map(|us| us / (RESOLUTION * 1e6) as u64);
        for burst in lines.chunk_by(|one, other| burst_of(one.0) == burst_of(other.0)) {
            let step = burst.iter().position(|(_, text)| mentions_protocol(text));
            for (position, &(at_us, text)) in burst.iter().enumerate() {
                if seen.len() < MAX_LINES || seen.contains_key(text) {
                    let is_event = [Some(0), step, Some(burst.len() - 1)].contains(&Some(position))
                        || named.contains(&text);
                    let (count, times_us) = seen.entry(text).or_default();
                    *count += 1;
                    times_us.extend(if is_event { at_us } else { None });
                }
            }
        }
        for (text, (count, times_us)) in seen {
            self.printers
                .entry(text.to_owned())
                .or_default()
                .push(count);
            self.add_at(Event::line(text), &times_us);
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

/// The most general of a run's patterns that differs from `pattern` only in short hexadecimal numbers. Those look like words, so
/// `log.af` and `log.*e` count as `log.*` only if the run has that pattern too. They would otherwise be events that never recur.
fn general_pattern<'a>(pattern: &'a str, files: &'a [FileOperationCount]) -> &'a str {
    let pieces = |text: &'a str| text.split_inclusive(['/', '.', '-', '_']);
    let covers = |(general, own): (&str, &str)| {
        let rest = own.trim_start_matches(|ch| matches!(ch, 'a'..='f' | '*'));
        general == own || general.strip_prefix('*') == Some(rest)
    };
    (files.iter().map(|operations| operations.file.as_str()))
        .filter(|other| pieces(other).count() == pieces(pattern).count())
        .filter(|other| pieces(other).zip(pieces(pattern)).all(covers))
        .min_by_key(|other| other.matches(|ch| ch != '*').count())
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
    trial: &Trial,
    plan: &Plan,
    result: &RunResult,
) -> Vocabulary {
    let mut vocabulary = Vocabulary::default();
    let ready_us = began_us(nodes).unwrap_or(u64::MAX);
    let named = plan
        .named_events()
        .into_values()
        .filter(|event| event.source == EventSource::Output);
    let named = Vec::from_iter(named.flat_map(|event| event.patterns.iter().map(String::as_str)));
    for server in plan.servers() {
        let entries = fs::read_dir(nodes.join(server))
            .into_iter()
            .flatten()
            .flatten();
        let logs = entries
            .map(|it| it.path())
            .filter(|it| it.extension().is_some_and(|it| it == "log"));
        let lines = Vec::from_iter(logs.flat_map(|log| dated_lines(&log, ready_us)));
        vocabulary.add_server(
            lines.iter().map(|(at_us, line)| (*at_us, line.as_str())),
            &named,
        );
    }
    for operations in files {
        let event = Event::File(
            operations.event.clone(),
            file_name(general_pattern(&operations.file, files)).to_owned(),
        );
        // The operations of the cluster's start have the time 0.
        let times_us = Vec::from_iter(
            operations
                .times_us
                .iter()
                .copied()
                .filter(|at_us| *at_us > 0),
        );
        if !times_us.is_empty() {
            vocabulary.add(event.clone(), operations.count);
            vocabulary.add_times(event, &times_us);
        }
    }
    let leaders = vocabulary.add_history(&nodes.with_file_name("history.jsonl"), plan);
    if !plan.system.spares_majority() {
        vocabulary.add_at(
            Event::LeaderChange,
            &Vec::from_iter(leaders.iter().skip(1).map(|(at_us, _)| *at_us)),
        );
    }
    vocabulary.injections = Injection::of_run(&trial.candidate, plan, result, &leaders);
    for fault in vocabulary.injections.clone() {
        let (event, time) = match &fault.action {
            Some(name) => (Event::Action(name.clone()), fault.at),
            None if fault.restarts() => (Event::Ready, fault.end()),
            None => continue,
        };
        vocabulary.add(event.clone(), 1);
        let times = vocabulary.times.entry(event).or_default();
        times.insert(times.partition_point(|earlier| *earlier < time), time);
    }
    vocabulary
}
