//! The reports of Go: `panic: MESSAGE` or `fatal error: MESSAGE`, any signal, and then the stack of each goroutine.

use super::ExitStatus;

/// Begins a panic. Other messages contain it too, so it counts only at the start of a line.
pub(super) const PANIC: &str = "panic: ";
pub(super) const FATAL_ERROR: &str = "fatal error: ";
/// Precedes the name of a signal.
pub(super) const SIGNAL: &str = "[signal ";
const GOROUTINE: &str = "goroutine ";
const RUNTIME_STACK: &str = "runtime stack:";
/// A signal and a blank line may come between a fatal error and its first stack.
const STACK_DISTANCE: usize = 3;
const RECOVERED: &str = "[recovered";
/// The frames of a stack that a program prints after it has recovered.
const PANIC_FRAME: &str = "panic(";
const STACK_FRAME: &str = "runtime/debug.Stack(";
const PANIC_EXIT: ExitStatus = ExitStatus::Code(2);

pub(super) const CRASH_MARKERS: &[&str] = &[
    PANIC,
    FATAL_ERROR,
    SIGNAL,
    GOROUTINE,
    RECOVERED,
    PANIC_FRAME,
    STACK_FRAME,
];

/// The reports of the HTTP server, and of common recovery handlers.
pub(super) const PANIC_MARKERS: &[&str] = &[
    "panic serving ",
    "panic recovered",
    "ecovered from panic",
    "Observed a panic",
];

pub(super) fn starts_report(line: &str) -> bool {
    line.starts_with(PANIC) || line.starts_with(FATAL_ERROR)
}

/// Whether a line begins the stack of a goroutine.
pub fn is_goroutine_heading(line: &str) -> bool {
    line.starts_with(GOROUTINE)
}

/// Whether these lines, which follow a `fatal error`, show that Go's runtime has printed it.
pub(super) fn has_stack(rest: impl Iterator<Item = String>) -> bool {
    (rest.take(STACK_DISTANCE)).any(|line| is_goroutine_heading(&line) || line == RUNTIME_STACK)
}

/// Whether a report has ended a process that failed, given the lines after its first.
pub(super) fn is_fatal(status: &ExitStatus, rest: &[String]) -> bool {
    *status == PANIC_EXIT || rest.iter().any(|line| is_goroutine_heading(line))
}

/// Whether a program died, although its wrapper script may have exited with 0. The stack that a program prints after it has
/// recovered has a frame `panic(…)`. The runtime's own report has one only if it also says `[recovered]`.
pub(super) fn has_died(output: &[String]) -> bool {
    let start = output.iter().position(|line| starts_report(line));
    start.is_some_and(|start| {
        let has = |text| output[start..].iter().any(|line| line.starts_with(text));
        let is_handled = has(PANIC_FRAME) || has(STACK_FRAME);
        has(GOROUTINE)
            && (!is_handled || output[start..].iter().any(|line| line.contains(RECOVERED)))
    })
}
