//! The reports of Node.js. An uncaught exception ends the process, which prints a source position, the source line, a caret, the
//! exception with its stack and all its properties, and last the version of Node.js. A logged exception has neither the caret nor the version.
//!
//! Node.js does not wait for a full pipe before it exits, so a report that is longer than the pipe may be cut off in its properties.

use super::jvm::{CAUSED_BY, is_frame};
use super::line::{is_indented, is_message};

/// Begins the last line of a report.
pub(super) const VERSION: &str = "Node.js v";
/// The position, the source line and the caret.
pub(super) const HEADER_LINES: usize = 3;
/// Precedes a rejection that the process survives, and then an explanation.
pub(super) const REJECTION: &str = "UnhandledPromiseRejectionWarning: ";
const REJECTION_EXPLANATION: &str = "Unhandled promise rejection";
/// The lines that a launcher such as `yarn` may print after a report.
const MAX_LATER_LINES: usize = 4;
/// The lines of an exception's message that are quoted.
const MAX_MESSAGE_LINES: usize = 3;
/// The lines that are searched for the start of an exception's properties.
const MAX_STACK_LINES: usize = 100;
/// The indented lines in a row that only the properties of a large object explain.
const LONG_PROPERTIES_LINES: usize = 200;

pub(super) const CRASH_MARKERS: &[&str] = &[VERSION];

pub(super) fn ends_report(line: &str) -> bool {
    line.strip_prefix(VERSION)
        .is_some_and(|version| !version.contains(' '))
}

/// Whether a line with [`REJECTION`] has the exception.
pub(super) fn names_rejection(line: &str) -> bool {
    !line.contains(REJECTION_EXPLANATION)
}

/// Whether the first of these lines are a position, its source line and a caret.
pub(super) fn is_header(lines: &[String]) -> bool {
    let [position, _, caret, ..] = lines else {
        return false;
    };
    let number = position.rsplit(':').next().unwrap_or_default();
    number.parse::<u32>().is_ok() && caret.trim().bytes().all(|byte| byte == b'^')
}

/// Whether these lines begin inside the properties of a large object. The first may be incomplete.
pub(super) fn begins_in_properties(lines: &[String]) -> bool {
    let properties = lines.get(1..=LONG_PROPERTIES_LINES);
    properties.is_some_and(|lines| lines.iter().all(|line| line.starts_with("  ")))
}

/// The number of lines of a report, from its exception on, if its properties lack their closing brace.
pub(super) fn cut_off_length(lines: impl Iterator<Item = impl AsRef<str>>) -> Option<usize> {
    let mut lines = lines.take_while(|line| !ends_report(line.as_ref()));
    let mut stack = lines.by_ref().take(MAX_STACK_LINES);
    let mut length =
        1 + stack.position(|line| is_frame(line.as_ref()) && line.as_ref().ends_with(" {"))?;
    for line in lines {
        match line.as_ref() {
            "}" => return None,
            line if is_message(line) => break,
            _ => length += 1,
        }
    }
    Some(length)
}

/// The index of the exception among the non-blank lines before the last line of a report.
pub(super) fn exception(lines: &[String]) -> Option<usize> {
    let start = lines.iter().rposition(|line| ends_report(line));
    let start = start.map_or(0, |end| end + 1);
    let lines = &lines[start..];
    if let Some(header) = lines.windows(HEADER_LINES + 1).rposition(is_header) {
        return Some(start + header + HEADER_LINES);
    }
    // The long lines of minified code get no caret.
    let last = lines.last()?;
    if !is_frame(last) && last != "}" {
        return None;
    }
    let frame = lines.iter().rposition(|line| is_frame(line))?;
    Some(start + lines[..frame].iter().rposition(|line| is_message(line))?)
}

/// The indices of the exception and of the end of its properties, if the output ends with a report.
pub(super) fn last_report(output: &[String]) -> Option<(usize, usize)> {
    let is_last = |end: &usize| output.len() - end <= MAX_LATER_LINES + 1;
    if let Some(end) = (output.iter().rposition(|line| ends_report(line))).filter(is_last) {
        return Some((exception(&output[..end])?, end));
    }
    let start = output.windows(HEADER_LINES).rposition(is_header)? + HEADER_LINES;
    let end = start + cut_off_length(output[start..].iter())?;
    is_last(&end).then_some((start, end))
}

/// Whether an uncaught exception has ended a process that failed. Its start may have been cut off.
pub(super) fn is_fatal(output: &[String]) -> bool {
    output.last().is_some_and(|line| ends_report(line)) || last_report(output).is_some()
}

/// The exception that ends the output as one line, the top of its stack, and its root cause.
pub(super) fn excerpt(output: &[String], max_frames: usize) -> Option<Vec<String>> {
    let (start, end) = last_report(output)?;
    let report = &output[start..end];
    let stack = report.iter().position(|line| is_frame(line));
    let (message, rest) = report.split_at(stack.unwrap_or(report.len()));
    let message = message.iter().take(MAX_MESSAGE_LINES);
    let mut shown = vec![Vec::from_iter(message.map(|line| line.trim())).join(" ")];
    let frames = rest.iter().take_while(|line| is_frame(line));
    shown.extend((frames.take(max_frames)).map(|frame| frame.trim_end_matches(" {").to_owned()));
    let properties = rest.iter().filter(|line| is_indented(line));
    let mut causes = properties.filter_map(|line| line.trim().strip_prefix("[cause]: "));
    shown.extend(causes.next_back().map(|root| format!("{CAUSED_BY}{root}")));
    Some(shown)
}
