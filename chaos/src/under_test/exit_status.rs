//! The way in which a process ended.

use super::ExpectedExit;
use super::stack_trace::{is_indented, is_outermost_frame, reports_fault};

/// The exit status of a process. Histories store it as its text, such as `exit 0` or `signal 9`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExitStatus {
    Code(i32),
    Signal(i32),
    /// The command was killed at its deadline.
    TimedOut,
    /// The command exited with 0 and left a daemon, which has ended.
    DaemonGone,
    /// A graceful stop has not finished yet.
    Stopping,
    /// Any other status, as a message.
    Other(String),
}

/// An exit that no program intends as an orderly one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Crash {
    /// The kernel ended it for an invalid instruction, memory access or system call.
    Fault,
    /// It aborted or panicked, or did not catch an exception.
    Abort,
    /// It printed a Python traceback, and then more. A top-level handler and an `atexit` hook look alike.
    Unclear,
}

/// SIGILL, SIGBUS, SIGFPE, SIGSEGV and SIGSYS.
const FAULT_SIGNALS: [i32; 5] = [4, 7, 8, 11, 31];
/// SIGTRAP and SIGABRT.
const ABORT_SIGNALS: [i32; 2] = [5, 6];

/// The texts by which [`ExitStatus::crash`] recognizes a crash. Masking must leave them intact.
#[rustfmt::skip]
pub const CRASH_MARKERS: &[&str] = &[
    "panic: ", "fatal error: ", "goroutine ", " panicked at ", "panicked", "JoinError::Panic", "note: ",
    "stack backtrace:", "Traceback (most recent call last):", "in <module>", "in _run_module_as_main",
    "Exception in thread \"main\"", "Unhandled exception. ", "Node.js v", "[signal ", "SIGSEGV", "SIGBUS", "SIGILL",
    "SIGFPE", "==ERROR: AddressSanitizer", "panic(", "runtime/debug.Stack(", "[recovered",
];

/// The lines that a process may print between a fatal error and its exit, besides indented ones.
const MAX_LAST_LINES: usize = 4;

/// Whether a process that failed was ended by a panic or an uncaught exception. A program may also log one and go on.
fn shows_panic(status: &ExitStatus, output: &[String], max_last_lines: usize) -> bool {
    let is_fatal = |(index, line): (usize, &String)| {
        let rest = &output[index + 1..];
        let last_lines = rest
            .iter()
            .filter(|line| {
                !is_indented(line) && !line.starts_with("note: ") && *line != "stack backtrace:"
            })
            .count();
        if line.starts_with("panic: ") || line.starts_with("fatal error: ") {
            *status == ExitStatus::Code(2) || rest.iter().any(|it| it.starts_with("goroutine "))
        } else if line.contains(" panicked at ") {
            *status == ExitStatus::Code(101)
                || last_lines <= 1
                || rest
                    .last()
                    .is_some_and(|it| it.contains("panicked") || it.contains("JoinError::Panic"))
        } else if line.ends_with("Traceback (most recent call last):") {
            rest.first().is_some_and(|frame| is_outermost_frame(frame))
                && last_lines <= max_last_lines
        } else {
            line.starts_with("Exception in thread \"main\"")
                || line.starts_with("Unhandled exception. ")
                || (line.starts_with("Node.js v") && rest.is_empty())
        }
    };
    output.iter().enumerate().any(is_fatal)
}

/// Whether a Go program died, although its wrapper script may have exited with 0. The stack that a program prints after it has
/// recovered has a frame `panic(…)`. The runtime's own report has one only if it also says `[recovered]`.
fn shows_fatal_go_panic(output: &[String]) -> bool {
    let is_start = |line: &String| line.starts_with("panic: ") || line.starts_with("fatal error: ");
    output.iter().position(is_start).is_some_and(|start| {
        let has = |text| output[start..].iter().any(|line| line.starts_with(text));
        let is_handled = has("panic(") || has("runtime/debug.Stack(");
        has("goroutine ") && (!is_handled || output[start].contains("[recovered"))
    })
}

impl ExitStatus {
    /// The signal that ended the process, or the child of a shell.
    pub(crate) fn signal(&self) -> Option<i32> {
        match *self {
            ExitStatus::Code(code @ 129..=159) => Some(code - 128),
            ExitStatus::Signal(signal) => Some(signal),
            _ => None,
        }
    }

    /// Whether the kernel ended the process for an invalid operation. No exception and no ordinary error explains such an exit.
    pub(crate) fn is_fault(&self) -> bool {
        self.signal()
            .is_some_and(|signal| FAULT_SIGNALS.contains(&signal))
    }

    /// The kind of crash that this status and the process's last output show, if any.
    pub fn crash(&self, output: &[String]) -> Option<Crash> {
        if *self == ExitStatus::Code(0) && !shows_fatal_go_panic(output) {
            return None;
        }
        if self.is_fault() || output.iter().any(|line| reports_fault(line)) {
            return Some(Crash::Fault);
        }
        let signal = self.signal().unwrap_or(0);
        (ABORT_SIGNALS.contains(&signal) || shows_panic(self, output, 1))
            .then_some(Crash::Abort)
            .or_else(|| shows_panic(self, output, MAX_LAST_LINES).then_some(Crash::Unclear))
    }

    /// Whether a process that was asked to stop has crashed, given its output since then. It has not if it died of the request.
    pub fn is_shutdown_crash(&self, output: &[String]) -> bool {
        let is_interrupted = self.signal().is_some()
            || output
                .iter()
                .any(|line| line.starts_with("KeyboardInterrupt"));
        match self.crash(output) {
            Some(Crash::Fault) => true,
            Some(Crash::Abort) => !is_interrupted || self.crash(&[]).is_some(),
            Some(Crash::Unclear) | None => false,
        }
    }

    /// Whether one of these messages explains the exit: the process printed it, and no uncaught error or fault followed.
    pub fn is_announced(&self, output: &[String], messages: &[String]) -> bool {
        let has_message = |line: &String| messages.iter().any(|text| line.contains(text));
        output.iter().rposition(has_message).is_some_and(|line| {
            self.crash(output) != Some(Crash::Fault)
                && (self.is_success() || !shows_panic(self, &output[line + 1..], 1))
        })
    }

    pub fn is_success(&self) -> bool {
        matches!(self, ExitStatus::Code(0) | ExitStatus::DaemonGone)
    }

    /// Whether the status fits the kind of exit that was requested.
    pub fn is_expected(&self, expected: ExpectedExit) -> bool {
        match expected {
            ExpectedExit::Asked => true,
            ExpectedExit::InOrder => *self == ExitStatus::Code(0),
            ExpectedExit::Unasked => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_explains_an_exit_unless_an_uncaught_error_follows() {
        let trace = "Traceback (most recent call last):\n  File \"kv.py\", line 9, in <module>";
        for (code, output, expected) in [
            (1, "evicted\nbye".to_owned(), true),
            (1, "bye".to_owned(), false),
            (139, "evicted".to_owned(), false),
            (1, format!("{trace}\nError: evicted"), true),
            (1, format!("evicted\n{trace}\nKeyError: 3"), false),
            (2, "panic: evicted\ngoroutine 1".to_owned(), true),
            (2, "evicted\npanic: index\ngoroutine 1".to_owned(), false),
        ] {
            let output = Vec::from_iter(output.lines().map(str::to_owned));
            let is_announced = ExitStatus::Code(code).is_announced(&output, &["evicted".into()]);
            assert_eq!(is_announced, expected, "{output:?}");
        }
    }

    #[test]
    fn dying_of_a_stop_request_is_no_crash() {
        let trace = "Traceback (most recent call last):\n  File \"kv.py\", line 9, in <module>";
        for (status, output, expected) in [
            ("signal 6", String::new(), true),
            ("exit 139", String::new(), true),
            ("exit 2", "panic: closed\ngoroutine 1".to_owned(), true),
            ("exit 1", format!("{trace}\nKeyError: 3"), true),
            ("exit 1", format!("{trace}\nKeyboardInterrupt"), false),
            ("signal 2", format!("{trace}\nKeyboardInterrupt"), false),
            (
                "exit 143",
                "Exception in thread \"main\" X".to_owned(),
                false,
            ),
            ("exit 3", "no peers".to_owned(), false),
            (
                "exit 0",
                "panic: closed\n\ngoroutine 1 [running]:\nmain.main()".to_owned(),
                true,
            ),
            (
                "exit 0",
                "panic: closed\ngoroutine 1 [running]:\npanic({0x4})".to_owned(),
                false,
            ),
            (
                "exit 0",
                "panic: closed [recovered]\ngoroutine 1 [running]:\npanic({0x4})".to_owned(),
                true,
            ),
            ("exit 0", format!("{trace}\nKeyError: 3"), false),
        ] {
            let lines = Vec::from_iter(output.lines().map(str::to_owned));
            let is_crash = ExitStatus::parse(status).is_shutdown_crash(&lines);
            assert_eq!(is_crash, expected, "{status}: {output}");
        }
    }

    #[test]
    fn only_signals_of_errors_and_uncaught_panics_are_crashes() {
        let (fault, abort) = (Some(Crash::Fault), Some(Crash::Abort));
        let traceback = "Traceback (most recent call last):\n  File \"kv.py\", line 9, in <module>\nKeyError: 3";
        for (status, output, expected) in [
            ("signal 11", "", fault),
            ("exit 139", "", fault),
            ("exit 11", "", None),
            ("signal 6", "", abort),
            ("exit 134", "", abort),
            ("signal 15", "", None),
            ("exit 143", "", None),
            ("exit 1", "fatal: not a member", None),
            ("exit 2", "panic: index\ngoroutine 1", abort),
            ("exit 0", "panic: recovered", None),
            (
                "exit 2",
                "panic: nil\n[signal SIGSEGV: segmentation violation]",
                fault,
            ),
            ("exit 101", "thread 'main' panicked at src/a.rs:1:1:", abort),
            ("exit 1", "Exception in thread \"main\" X", abort),
            ("exit 1", "Exception in thread \"pool-1\" X", None),
            ("exit 1", traceback, abort),
            (
                "exit 1",
                &format!("{traceback}\nclosing"),
                Some(Crash::Unclear),
            ),
            (
                "exit 1",
                "thread 'a' panicked at a.rs:1:1:\nindex\nError: task 7 panicked",
                abort,
            ),
            ("exit 1", &format!("{traceback}\na\nb\nc\nremoved"), None),
            ("exit 1", &traceback.replace("<module>", "serve"), None),
            ("exit 1", "fatal error: not yet a member", None),
            (
                "exit 1",
                "thread 'a' panicked at a.rs:1:1:\nindex\nremoved",
                None,
            ),
            ("exit 1", "thread 'a' panicked at a.rs:1:1:\nindex", abort),
            (
                "exit 2",
                "fatal error: fault\n[signal SIGBUS: bus error]",
                fault,
            ),
            ("exit 1", "==7==ERROR: AddressSanitizer: SEGV", fault),
            ("exit 1", "SIGSEGV handler: installed", None),
        ] {
            let lines = Vec::from_iter(output.lines().map(str::to_owned));
            assert_eq!(
                ExitStatus::parse(status).crash(&lines),
                expected,
                "{status}: {output}"
            );
        }
    }
}
