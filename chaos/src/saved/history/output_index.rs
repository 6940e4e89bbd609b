//! Timestamp index for the output files of programs, which avoids parsing each program's own time format.
//!
//! Next to `output.log` lies `output.times`. Each of its lines holds a time in microseconds of the monotonic clock, and
//! the byte offset of the output printed from then on. `run.began`, next to the nodes' directories, holds the start of
//! the run on the same clock.

use std::fs;
use std::path::{Path, PathBuf};

/// A time, and the byte offset of the output printed from then on.
pub type IndexEntry = (u64, u64);

/// Path of an output file's index.
pub fn index_path(output: &Path) -> PathBuf {
    output.with_extension("times")
}

/// Reads an output file's index. Empty if there is none, as in runs of earlier versions.
pub fn read_index(output: &Path) -> Vec<IndexEntry> {
    let text = fs::read_to_string(index_path(output)).unwrap_or_default();
    let moments = text.lines().map_while(|line| {
        let (at_us, offset) = line.split_once(' ')?;
        Some((at_us.parse().ok()?, offset.parse().ok()?))
    });
    moments.collect()
}

/// Path of the file that holds the run's start time. No node can have its name.
pub fn start_time_path(nodes: &Path) -> PathBuf {
    nodes.join("run.began")
}

/// Start of the run in microseconds of the monotonic clock. Earlier versions did not record it.
pub fn began_us(nodes: &Path) -> Option<u64> {
    let text = fs::read_to_string(start_time_path(nodes)).ok()?;
    text.trim().parse().ok()
}

/// Bounds on the characters of a line's literal text.
const TEXT_LENGTH: (usize, usize) = (6, 60);

/// The longest part of a line that is the same in every line of its kind. A word with a digit counts as variable.
pub fn literal_text(line: &str) -> Option<&str> {
    // In a structured line, the keys are the same for all kinds.
    let message = ["\"msg\":\"", "\"message\":\"", "msg=\""]
        .iter()
        .find_map(|key| line.split_once(key)?.1.split('"').next());
    let line = message.unwrap_or(line);
    // The name of a logger, such as `org.example.Node`, is common to many kinds, and often longer than their messages.
    let is_logger = |word: &&str| {
        let mut parts = word.trim_end_matches(':').split('.');
        parts.clone().count() > 2
            && parts.all(|part| part.starts_with(|ch: char| ch.is_ascii_alphabetic()))
    };
    let after_logger = (line.split(' ').find(is_logger)).and_then(|logger| line.split_once(logger));
    after_logger
        .and_then(|(_, rest)| longest_constant(rest.trim_start_matches([' ', '-', ':'])))
        .or_else(|| longest_constant(line))
}

fn longest_constant(line: &str) -> Option<&str> {
    let is_plain = |ch: char| ch.is_ascii_alphabetic() || "-_:,.=()[]".contains(ch);
    let (mut best, mut start, mut offset) = ("", 0, 0);
    for word in line.split(' ') {
        let end = offset + word.len();
        // Of `term=5`, the name is constant.
        let constant = match word.split_once('=') {
            _ if word.chars().all(is_plain) => word.len(),
            Some((name, _)) if name.chars().all(is_plain) => name.len(),
            _ => 0,
        };
        let piece = line[start.min(offset)..offset + constant].trim();
        if piece.len() > best.len() {
            best = piece;
        }
        offset = end + 1;
        if constant < word.len() {
            start = offset;
        }
    }
    let best = best[..best.len().min(TEXT_LENGTH.1)].trim_end();
    let letters = best.chars().filter(char::is_ascii_alphabetic).count();
    (letters >= TEXT_LENGTH.0).then_some(best)
}
