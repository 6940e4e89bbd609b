//! Attachments of a saved run's HTML page: the plan, and server output around the time of each violation.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::history::output_index::{IndexEntry, began_us, read_index, starts_stack_trace};
use crate::name::server_of;
use crate::passwords::Passwords;
use crate::report::text::{sanitize, truncate};
use crate::result::{RunResult, Violation};
use crate::system::System;

/// A server's output around the time of a violation.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct OutputExcerpt {
    /// Index among all violations of the result.
    pub violation: usize,
    pub server: String,
    /// Name of the log file. A server has one for each of its processes.
    pub file: String,
    /// The lines with their times, which are negative before the run.
    pub lines: Vec<(i64, String)>,
}

/// Longer lines are truncated.
const MAX_LINE_CHARS: usize = 500;

/// Number of bytes read on either side of the violation.
const WINDOW_BYTES: u64 = 64 << 10;
/// Numbers of lines shown before and after the violation.
const LINES_BEFORE: usize = 10;
const LINES_AFTER: usize = 5;
/// Later output is considered unrelated.
const MAX_AFTER_US: u64 = 2_000_000;
/// Maximum number of servers whose output is shown.
const MAX_SERVERS: usize = 5;

/// The source text of a saved run's plan, with the system's passwords masked.
pub(super) fn saved_plan(result: &RunResult) -> Option<String> {
    #[derive(Deserialize)]
    struct ResolvedPlan {
        system: System,
    }
    let dir = Path::new(result.run_dir.as_ref()?);
    let resolved = fs::read(dir.join("plan.json")).unwrap_or_default();
    let mut passwords = Passwords::new();
    if let Ok(ResolvedPlan { system }) = serde_json::from_slice(&resolved)
        && let Some(description) = system.description()
    {
        passwords.add(description, &|_| None);
    }
    Some(passwords.mask(&fs::read_to_string(dir.join("plan.yaml")).ok()?))
}

/// Excerpts for the violations with a known time, given with their indices in display order. A line is shown only with
/// the first violation near it. Empty for runs that were not saved, or were saved by a release that recorded no output
/// timestamps.
pub(super) fn output_excerpts(
    result: &RunResult,
    violations: &[(usize, &Violation)],
) -> Vec<OutputExcerpt> {
    let nodes = result
        .run_dir
        .as_ref()
        .map(|dir| Path::new(dir).join("nodes"));
    let began = nodes.and_then(|nodes| Some((began_us(&nodes)?, nodes)));
    let Some((began_us, nodes)) = began else {
        return Vec::new();
    };
    let mut all = Vec::new();
    let mut shown: BTreeMap<PathBuf, BTreeSet<(u64, String)>> = BTreeMap::new();
    for &(index, violation) in violations {
        let Some(at_us) = violation.at_us else {
            continue;
        };
        let involved: Vec<&str> = violation
            .servers
            .iter()
            .map(|node| server_of(node))
            .collect();
        let all_servers = result.replicas.iter().map(|row| row.server.as_str());
        // Clients may not report which server responded, or may use their own names for it.
        let is_attributed = all_servers.clone().any(|server| involved.contains(&server));
        let servers = all_servers.filter(|server| !is_attributed || involved.contains(server));
        for server in servers.take(MAX_SERVERS) {
            for log_file in log_files(&nodes.join(server)) {
                let mut lines = lines_around(&log_file, began_us.saturating_add(at_us));
                let file = log_file.file_name().unwrap_or_default();
                let file = sanitize(&file.to_string_lossy());
                let shown = shown.entry(log_file).or_default();
                lines.retain(|line| !shown.contains(line));
                shown.extend(lines.iter().cloned());
                let lines = lines.into_iter().map(|(printed_us, text)| {
                    (
                        printed_us as i64 - began_us as i64,
                        truncate(&text, MAX_LINE_CHARS),
                    )
                });
                all.push(OutputExcerpt {
                    violation: index,
                    server: sanitize(server),
                    file,
                    lines: lines.collect(),
                });
            }
        }
    }
    all.retain(|excerpt| !excerpt.lines.is_empty());
    all
}

/// The log files of a node, one per process.
fn log_files(dir: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(dir).into_iter().flatten().flatten();
    let files = files.map(|file| file.path());
    let mut files: Vec<PathBuf> = files
        .filter(|path| path.extension().is_some_and(|kind| kind == "log") && path.is_file())
        .collect();
    files.sort();
    files
}

/// The lines printed around a time of the monotonic clock, with their times.
fn lines_around(log_file: &Path, at_us: u64) -> Vec<(u64, String)> {
    let moments = read_index(log_file);
    let lines = match moments.is_empty() {
        true => timestamped_lines(log_file),
        false => indexed_lines(log_file, &moments, at_us),
    };
    let until = lines.partition_point(|(printed_us, _)| *printed_us <= at_us);
    let is_soon = |line: &&(u64, String)| line.0 <= at_us + MAX_AFTER_US;
    let later = lines[until..].iter().take(LINES_AFTER).filter(is_soon);
    let (earlier, recent) = lines[..until].split_at(until.saturating_sub(LINES_BEFORE));
    let cause = earlier.iter().rfind(|(_, text)| starts_stack_trace(text));
    (cause.into_iter().chain(recent).chain(later).cloned()).collect()
}

/// The lines near a time, found through the file's timestamp index.
fn indexed_lines(log_file: &Path, moments: &[IndexEntry], at_us: u64) -> Vec<(u64, String)> {
    let next = moments.partition_point(|(printed_us, _)| *printed_us <= at_us);
    let offset = moments.get(next).or(moments.last());
    let Some(&(_, offset)) = offset else {
        return Vec::new();
    };
    let from = offset.saturating_sub(WINDOW_BYTES);
    let bytes = read(log_file, from);
    let mut lines = Vec::new();
    let mut at = from;
    for line in bytes.split_inclusive(|&byte| byte == b'\n') {
        // The first line may be partial.
        if at == 0 || at > from {
            lines.push((printed_us(moments, at), text(line)));
        }
        at += line.len() as u64;
    }
    lines.retain(|(_, text)| !text.trim().is_empty());
    lines
}

/// The time at which the output at this offset was printed.
fn printed_us(moments: &[IndexEntry], offset: u64) -> u64 {
    let next = moments.partition_point(|(_, from)| *from <= offset);
    moments[next.saturating_sub(1)].0
}

/// The last lines of a chat node's log, which begin with the seconds of the monotonic clock.
fn timestamped_lines(log: &Path) -> Vec<(u64, String)> {
    let length = log.metadata().map_or(0, |file| file.len());
    let bytes = read(log, length.saturating_sub(2 * WINDOW_BYTES));
    let lines = bytes.split(|&byte| byte == b'\n').map(text);
    let lines = lines.filter_map(|line| {
        let (seconds, log) = line.split_once(' ')?;
        let seconds: f64 = seconds.parse().ok()?;
        Some(((seconds * 1e6) as u64, log.to_owned()))
    });
    lines.collect()
}

/// Reads up to twice the window size from this offset.
fn read(log_file: &Path, from: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    let read = File::open(log_file).and_then(|mut file| {
        file.seek(SeekFrom::Start(from))?;
        file.take(2 * WINDOW_BYTES).read_to_end(&mut bytes)
    });
    // An unreadable file is shown as empty.
    read.map_or_else(|_| Vec::new(), |_| bytes)
}

/// Decodes a line, without its line end and ANSI colour codes.
fn text(line: &[u8]) -> String {
    let line = String::from_utf8_lossy(line);
    let mut parts = line.trim_end().split("\u{1b}[");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        // Skip up to the final byte of the escape sequence.
        let end = part.find(|ch: char| ('@'..='~').contains(&ch));
        text.push_str(end.map_or("", |end| &part[end + 1..]));
    }
    text.replace('\t', "    ")
}

#[cfg(test)]
mod tests {
    use crate::result::{CheckResult, Outcome, ReplicaRow};

    use super::*;

    fn server(name: &str) -> ReplicaRow {
        ReplicaRow {
            server: name.to_owned(),
            ..ReplicaRow::default()
        }
    }

    fn result(dir: &Path, servers: &[&str]) -> RunResult {
        let mut result = RunResult::could_not_run("plan", 1, "", String::new());
        result.replicas = ["s1", "s2", "s3"].map(server).to_vec();
        result.run_dir = Some(dir.display().to_string());
        result.checks = vec![CheckResult {
            property: "lost".into(),
            outcome: Outcome::Violated,
            evidence: String::new(),
            violations: vec![Violation {
                at_us: Some(3_000_000),
                servers: servers.iter().map(|name| name.to_string()).collect(),
                ..Violation::default()
            }],
            more_violations: 0,
            comparisons: None,
            title: None,
            damage: None,
            cause: None,
            plan_line: None,
        }];
        result
    }

    fn excerpts_of(result: &RunResult) -> Vec<OutputExcerpt> {
        output_excerpts(result, &result.violations().enumerate().collect::<Vec<_>>())
    }

    #[test]
    fn a_line_is_shown_with_one_violation_only() {
        let dir = tempfile::tempdir().expect("a directory");
        let nodes = dir.path().join("nodes");
        fs::create_dir_all(nodes.join("s1")).expect("made");
        fs::write(nodes.join("run.began"), "0\n").expect("written");
        let log = "2.5 retry\n2.5 retry\n8.0 later\n";
        fs::write(nodes.join("s1/stderr.log"), log).expect("written");
        let mut result = result(dir.path(), &["s1"]);
        let violations = &mut result.checks[0].violations;
        for at_us in [3_000_100, 9_000_000] {
            violations.push(Violation {
                at_us: Some(at_us),
                ..violations[0].clone()
            });
        }
        let excerpts = excerpts_of(&result);
        let lengths = excerpts
            .iter()
            .map(|excerpt| (excerpt.violation, excerpt.lines.len()));
        assert_eq!(lengths.collect::<Vec<_>>(), [(0, 2), (2, 1)]);
    }

    #[test]
    fn lines_are_found_by_when_they_were_printed() {
        let dir = tempfile::tempdir().expect("a directory");
        let write = |path: &str, text: &str| {
            let path = dir.path().join("nodes").join(path);
            fs::create_dir_all(path.parent().expect("a parent")).expect("made");
            fs::write(path, text).expect("written");
        };
        write("run.began", "10000000\n");
        let early: String = (0..20).map(|number| format!("early {number}\n")).collect();
        let later = early.len() + "\u{1b}[31mred <b>\u{1b}[0m\n".len();
        write(
            "s1/output.log",
            &format!("{early}\u{1b}[31mred <b>\u{1b}[0m\nsoon\nmuch later\n"),
        );
        write(
            "s1/output.times",
            &format!(
                "9000000 0\n12900000 {}\n13500000 {later}\n19000000 {}\n",
                early.len(),
                later + 5
            ),
        );
        write("s2/stderr.log", "12.500000 I lead\n99.0 too late\n");
        let excerpts = excerpts_of(&result(dir.path(), &["s1", "s2"]));
        let [first, second] = &excerpts[..] else {
            panic!("{excerpts:?}");
        };
        assert_eq!(first.lines.len(), LINES_BEFORE + 1);
        let line = |at_us, text: &str| (at_us, text.to_owned());
        assert_eq!(first.lines[0], line(-1_000_000, "early 11"));
        assert_eq!(
            first.lines[LINES_BEFORE - 1..],
            [line(2_900_000, "red <b>"), line(3_500_000, "soon")]
        );
        assert_eq!(second.server, "s2");
        assert_eq!(second.lines, [line(2_500_000, "I lead")]);

        fs::remove_file(dir.path().join("nodes/run.began")).expect("removed");
        assert_eq!(excerpts_of(&result(dir.path(), &["s1"])), []);
    }
}
