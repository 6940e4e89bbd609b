//! The reports of Rust: `thread 'NAME' panicked at LOCATION:`, and the message on the next line. Before Rust 1.73, the first line
//! had the message too.

use super::ExitStatus;
use super::line::count_margin_lines;

const PANICKED_AT: &str = " panicked at ";
/// The errors with which a program exits after one of its threads or tasks has panicked.
const PANICKED: &str = "panicked";
const JOIN_ERROR: &str = "JoinError::Panic";
const NOTE: &str = "note: ";
const BACKTRACE: &str = "stack backtrace:";
const PANIC_EXIT: ExitStatus = ExitStatus::Code(101);

pub(super) const CRASH_MARKERS: &[&str] = &[PANICKED_AT, PANICKED, JOIN_ERROR, NOTE, BACKTRACE];
pub(super) const PANIC_MARKERS: &[&str] = &[PANICKED_AT];

pub(super) fn starts_report(line: &str) -> bool {
    line.contains(PANICKED_AT)
}

/// Whether a line begins a report whose message is on the next line.
pub(super) fn precedes_message(line: &str) -> bool {
    starts_report(line) && line.ends_with(':')
}

pub(super) fn is_backtrace_hint(line: &str) -> bool {
    line.starts_with(NOTE) || line == BACKTRACE
}

/// Whether a word is a position in a source file.
pub(super) fn is_location(word: &str) -> bool {
    word.contains(".rs:")
}

/// Whether a panic has ended a process that failed, given the lines after its first.
pub(super) fn is_fatal(status: &ExitStatus, rest: &[String]) -> bool {
    let is_propagated = |line: &String| line.contains(PANICKED) || line.contains(JOIN_ERROR);
    *status == PANIC_EXIT || count_margin_lines(rest) <= 1 || rest.last().is_some_and(is_propagated)
}

/// The last panic and its message, as one line.
pub(super) fn last_panic(lines: &[String]) -> Option<String> {
    let start = lines.iter().rposition(|line| starts_report(line))?;
    Some(lines[start..lines.len().min(start + 2)].join(" "))
}

/// The location and the message of a panic that is given as one line.
pub(super) fn split_panic(panic: &str) -> Option<(&str, &str)> {
    let (_thread, rest) = panic.split_once(PANICKED_AT)?;
    rest.split_once(' ')
        .filter(|(location, _)| is_location(location))
}
