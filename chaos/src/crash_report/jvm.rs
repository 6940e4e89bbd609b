//! The reports of the JVM: an exception, its frames, which begin with `at`, and then its causes. The stacks of .NET and Node.js have
//! the same layout.

use super::line::{is_indented, is_message};

/// Begins each exception that another wraps.
pub(super) const CAUSED_BY: &str = "Caused by: ";
/// Precedes the name of a signal in the report of a fatal error.
pub(super) const SIGNAL: &str = "#  ";
/// Python reports the exceptions of its threads in the same words.
const UNCAUGHT: &str = "Exception in thread ";
const UNCAUGHT_IN_MAIN: &str = "Exception in thread \"main\"";

pub(super) const CRASH_MARKERS: &[&str] = &[UNCAUGHT_IN_MAIN];
pub(super) const PANIC_MARKERS: &[&str] = &[UNCAUGHT, "ncaught exception in "];

pub(super) fn starts_report(line: &str) -> bool {
    line.starts_with(UNCAUGHT)
}

/// Whether a line reports the exception that has ended a process that failed.
pub(super) fn is_fatal(line: &str) -> bool {
    line.starts_with(UNCAUGHT_IN_MAIN)
}

pub(super) fn is_frame(line: &str) -> bool {
    is_indented(line) && line.trim_start().starts_with("at ")
}

/// The message above the first frame that has a source position.
pub(super) fn first_exception(lines: &[String]) -> Option<String> {
    let frame = lines
        .iter()
        .position(|line| is_frame(line) && line.contains(':'))?;
    lines[..frame]
        .iter()
        .rfind(|line| is_message(line))
        .cloned()
}

/// The index of the message of the exception whose stack reaches into the lines from `tail` on. A program that catches an exception prints it
/// without a prefix that would identify it.
pub(super) fn last_exception(lines: &[String], tail: usize) -> Option<usize> {
    let frame = lines
        .iter()
        .rposition(|line| is_frame(line))
        .filter(|frame| *frame >= tail)?;
    let is_exception = |line: &String| !is_indented(line) && !line.starts_with(CAUSED_BY);
    lines[..frame].iter().rposition(is_exception)
}
