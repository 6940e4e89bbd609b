//! Recognizes single lines of a crash report, whichever runtime has printed them.

use super::{go, jvm, other_runtimes, python, rust};

/// The signals for an invalid operation that runtimes catch and report.
pub(super) const FAULT_NAMES: [&str; 4] = ["SIGSEGV", "SIGBUS", "SIGILL", "SIGFPE"];

/// Whether a line is a runtime's report of an uncaught error, which a stack trace follows.
pub fn starts_stack_trace(line: &str) -> bool {
    go::starts_report(line)
        || rust::starts_report(line)
        || jvm::starts_report(line)
        || python::starts_fatal_error(line)
}

/// Whether a stack trace follows a line. Unlike for [`starts_stack_trace`], the program may have caught the error.
pub fn is_trace_heading(line: &str) -> bool {
    starts_stack_trace(line) || python::starts_traceback(line)
}

/// Whether a runtime reports a fault that it caught, as those of Go and Java and the sanitizers do.
pub(super) fn reports_fault(line: &str) -> bool {
    let first_word = line.split_once(": ").map(|(head, _)| head);
    let signal = (line.strip_prefix(go::SIGNAL))
        .or(line.strip_prefix(jvm::SIGNAL))
        .or(first_word.filter(|word| !word.contains(' ')));
    signal.is_some_and(|signal| FAULT_NAMES.iter().any(|name| signal.starts_with(name)))
        || other_runtimes::is_sanitizer_error(line)
}

/// Whether a line continues a message, as the frames of a stack do.
pub fn is_indented(line: &str) -> bool {
    line.starts_with([' ', '\t'])
}

/// Whether a line begins a message, and so is neither blank nor a part of a stack.
pub(super) fn is_message(line: &str) -> bool {
    !line.trim().is_empty() && !is_indented(line)
}

/// The number of lines at the margin, apart from the hints that end a Rust panic. Each may show that the process went on.
pub(super) fn count_margin_lines(lines: &[String]) -> usize {
    let is_counted = |line: &&String| !is_indented(line) && !rust::is_backtrace_hint(line);
    lines.iter().filter(is_counted).count()
}
