//! Chooses the last lines of a log so that a long stack trace does not push out its cause.

use super::jvm::is_frame;
use super::line::{is_indented, is_trace_heading, reports_fault};
use super::{go, node, redis};

/// Number of lines above the tail that are searched for the start of a stack trace.
const MAX_FRAMES: usize = 200;

/// Whether these last lines of a log are part of a report that may take megabytes. Go prints the stack of every goroutine, and Node.js every
/// object that an error refers to.
pub fn is_in_long_report(lines: &[String]) -> bool {
    lines.iter().any(|line| go::is_goroutine_heading(line)) || node::begins_in_properties(lines)
}

/// The last `count` lines. Java and Node.js print the error above a stack trace; if the trace would push it out, only the first
/// frame of each trace is kept. The cause of a panic is kept, however long its stack trace is.
pub fn tail(all: &[String], count: usize) -> Vec<String> {
    let last = |lines: &[String], count: usize| lines[lines.len().saturating_sub(count)..].to_vec();
    if let Some(report) = redis::until_cause(all) {
        return last(report, count);
    }
    if let Some((exception, _)) = node::last_report(all) {
        let report = &all[exception.saturating_sub(node::HEADER_LINES)..];
        if report.len() <= count {
            return last(all, count);
        }
        let head = count * 3 / 4;
        return [&report[..head], &last(report, count - head)].concat();
    }
    let mut lines = last(all, count);
    if lines.first().is_some_and(|line| is_frame(line)) {
        lines = last(all, count + MAX_FRAMES);
        lines.dedup_by(|next, first| is_frame(first) && is_frame(next));
        lines = last(&lines, count);
    }
    let is_cause =
        |line: &String| is_trace_heading(line) || (reports_fault(line) && !line.starts_with('['));
    if let Some(cause) = all.iter().rposition(is_cause)
        && !lines.contains(&all[cause])
        && all[cause..].iter().filter(|line| is_indented(line)).count() * 3 > all.len() - cause
    {
        // The next lines have the signal, and the top of the stack.
        for (line, kept) in lines.iter_mut().zip(&all[cause..]).take((count / 4).max(2)) {
            line.clone_from(kept);
        }
    }
    lines
}
