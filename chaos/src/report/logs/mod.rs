//! The logs of a saved run, merged in time order.
//!
//! The amount that is read is bounded. Of a larger log, the parts next to its ends, to faults and to violations are read.

mod message;
pub(super) mod rank;
#[cfg(test)]
pub(super) mod tests;

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::Path;

use serde::Serialize;

use super::text::sanitize;
use crate::saved::history::output_index::{IndexEntry, began_us, read_index};
use crate::saved::result::RunResult;
use message::Message;
pub use message::Severity;

/// Bytes read from all logs of a violated run, and of any other run.
const MAX_BYTES_IF_VIOLATED: u64 = 24 << 20;
const MAX_BYTES: u64 = 4 << 20;
/// A budget of bytes allows one line for each of this many, which bounds the memory for very short lines.
const MIN_BYTES_PER_LINE: u64 = 48;
/// Bytes read beyond a range, to complete its last line.
const LINE_REST_BYTES: u64 = 8 << 10;

#[derive(Debug, Default)]
pub struct Logs {
    pub sources: Vec<Source>,
    /// In time order.
    pub lines: Vec<LogLine>,
    /// Whether parts of the files were skipped.
    pub is_partial: bool,
}

/// One log file.
#[derive(Debug, Serialize)]
pub struct Source {
    pub node: String,
    /// `s1`, or `s1/sentinel` for a named process.
    pub label: String,
    /// The path below the run directory.
    pub path: String,
}

#[derive(Debug)]
pub struct LogLine {
    /// Negative before the run.
    pub at_us: i64,
    /// Index in [`Logs::sources`].
    pub source: usize,
    pub message: Message,
}

impl Logs {
    /// `None` if the run has no logs with times: it was simulated, or saved by a release that recorded none.
    pub fn read(run_dir: &Path, result: &RunResult) -> Option<Logs> {
        let faults = result.faults.iter();
        let faults = faults.flat_map(|row| [Some(row.fired_at_us), row.healed_at_us]);
        let violations = result.violations().map(|violation| violation.at_us);
        let moments_us: Vec<u64> = faults.chain(violations).flatten().collect();
        let budget = match result.violated().next() {
            Some(_) => MAX_BYTES_IF_VIOLATED,
            None => MAX_BYTES,
        };
        Logs::read_around(run_dir, &moments_us, budget)
    }

    fn read_around(run_dir: &Path, moments_us: &[u64], budget: u64) -> Option<Logs> {
        let began_us = began_us(&run_dir.join("nodes"))?;
        let moments_us = moments_us.iter().map(|at| at.saturating_add(began_us));
        let (sources, lengths): (Vec<Source>, Vec<u64>) = sources(run_dir).into_iter().unzip();
        let file_budget = fair_share(&lengths, budget);
        let mut logs = Logs::default();
        for (number, (source, length)) in sources.iter().zip(lengths).enumerate() {
            let path = run_dir.join(&source.path);
            let Ok(file) = File::open(&path) else {
                logs.is_partial = true;
                continue;
            };
            let index = read_index(&path);
            let segments = segments(length, &index, moments_us.clone());
            let lengths = Vec::from_iter(segments.iter().map(|it| it.end - it.start));
            let share = fair_share(&lengths, file_budget);
            let mut clock = LineClock::new(&index);
            for segment in segments {
                let is_whole = read_lines(&file, segment, share, |offset, line| {
                    let (printed_us, line) = clock.date(offset, line);
                    let at_us = printed_us.unwrap_or(began_us).wrapping_sub(began_us) as i64;
                    logs.lines
                        .extend(Message::parse(line).map(|message| LogLine {
                            at_us,
                            source: number,
                            message,
                        }));
                });
                logs.is_partial |= !is_whole.unwrap_or(false);
            }
        }
        // Each file is in order already, so the stable sort only merges them.
        logs.lines.sort_by_key(|line| line.at_us);
        Some(Logs { sources, ..logs })
    }
}

/// The non-empty log files with their lengths.
fn sources(run_dir: &Path) -> Vec<(Source, u64)> {
    let names = |dir: &Path| {
        let entries = fs::read_dir(dir).into_iter().flatten().flatten();
        let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
        let mut names: Vec<String> = names.collect();
        names.sort_by_key(|name| (name.len(), name.clone()));
        names
    };
    let mut sources = Vec::new();
    for node in names(&run_dir.join("nodes")) {
        for file in names(&run_dir.join("nodes").join(&node)) {
            let label = sanitize(&match file.strip_suffix(".log") {
                None => continue,
                Some("output" | "stderr") => node.clone(),
                Some(process) => format!("{node}/{process}"),
            });
            let path = format!("nodes/{node}/{file}");
            // A link could put any file into a report that is then shared.
            let metadata = fs::symlink_metadata(run_dir.join(&path)).ok();
            if let Some(file) = metadata.filter(|it| it.is_file() && it.len() > 0) {
                let node = node.clone();
                sources.push((Source { node, label, path }, file.len()));
            }
        }
    }
    sources
}

/// The max-min fair share: the largest cap on each demand with which their sum stays within the budget.
pub(super) fn fair_share(demands: &[u64], budget: u64) -> u64 {
    let mut demands = demands.to_vec();
    demands.sort_unstable();
    let mut left = budget;
    for (served, demand) in demands.iter().enumerate() {
        let share = left / (demands.len() - served) as u64;
        if *demand > share {
            return share;
        }
        left -= demand;
    }
    budget
}

/// The segments into which the moments divide a file.
fn segments(
    length: u64,
    index: &[IndexEntry],
    moments_us: impl Iterator<Item = u64>,
) -> Vec<Range<u64>> {
    let entries = moments_us.filter_map(|at| index.get(index.partition_point(|it| it.0 < at)));
    let mut cuts: Vec<u64> = entries.map(|(_, offset)| length.min(*offset)).collect();
    cuts.extend([0, length]);
    cuts.sort_unstable();
    cuts.dedup();
    cuts.windows(2).map(|pair| pair[0]..pair[1]).collect()
}

/// Visits the lines that start in a segment, with their offsets. A segment that exceeds the budget loses its middle.
/// Returns whether all lines were visited.
fn read_lines(
    file: &File,
    segment: Range<u64>,
    budget: u64,
    mut visit: impl FnMut(u64, &str),
) -> io::Result<bool> {
    let max_lines = (budget / MIN_BYTES_PER_LINE / 2) as usize;
    let head_end = segment.end.min(segment.start + budget / 2);
    let head = Chunk::read(file, segment.start..head_end)?;
    let mut lines = head.lines();
    lines
        .by_ref()
        .take(max_lines)
        .for_each(|(at, line)| visit(at, &String::from_utf8_lossy(line)));
    let next = lines.next().map_or(head_end, |(at, _)| at);
    let tail_start = next.max(segment.end.saturating_sub(budget.div_ceil(2)));
    let tail = Chunk::read(file, tail_start..segment.end)?;
    let skipped = tail.lines().count().saturating_sub(max_lines);
    tail.lines()
        .skip(skipped)
        .for_each(|(at, line)| visit(at, &String::from_utf8_lossy(line)));
    Ok(tail_start == next && skipped == 0)
}

/// A range of a file, with the byte before it and the rest of its last line.
struct Chunk {
    range: Range<u64>,
    bytes: Vec<u8>,
}

impl Chunk {
    fn read(mut file: &File, range: Range<u64>) -> io::Result<Chunk> {
        file.seek(SeekFrom::Start(range.start.saturating_sub(1)))?;
        let mut bytes = Vec::new();
        file.take(range.end - range.start + LINE_REST_BYTES)
            .read_to_end(&mut bytes)?;
        Ok(Chunk { range, bytes })
    }

    /// The lines that start in the range, with their offsets.
    fn lines(&self) -> impl Iterator<Item = (u64, &[u8])> {
        let ends = memchr::memchr_iter(b'\n', &self.bytes).chain([self.bytes.len()]);
        let lines = ends.scan(0, |next, end| {
            let start = std::mem::replace(next, end + 1);
            Some((
                self.range.start.saturating_sub(1) + start as u64,
                &self.bytes[start..end],
            ))
        });
        lines.filter(|(at, _)| self.range.contains(at))
    }
}

/// Finds the times of a file's successive lines, on the monotonic clock.
struct LineClock<'a> {
    /// The entries after the last line.
    index: &'a [IndexEntry],
    /// A chat node's log has no index: its lines begin with their time in seconds.
    has_inline_times: bool,
    last_us: Option<u64>,
}

impl LineClock<'_> {
    fn new(index: &[IndexEntry]) -> LineClock<'_> {
        LineClock {
            index,
            has_inline_times: index.is_empty(),
            last_us: index.first().map(|(at_us, _)| *at_us),
        }
    }

    /// The time of the line at this offset, and its text without an inline time.
    fn date<'a>(&mut self, offset: u64, line: &'a str) -> (Option<u64>, &'a str) {
        while let [(at_us, from), later @ ..] = self.index
            && *from <= offset
        {
            (self.last_us, self.index) = (Some(*at_us), later);
        }
        if self.has_inline_times
            && let Some((seconds, text)) = line.split_once(' ')
            && let Ok(seconds) = seconds.parse::<f64>()
        {
            self.last_us = Some((seconds * 1e6) as u64);
            return (self.last_us, text);
        }
        (self.last_us, line)
    }
}
