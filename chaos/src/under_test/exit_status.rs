//! The way in which a process ended.

use super::ExpectedExit;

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
}

/// SIGILL, SIGBUS, SIGFPE, SIGSEGV and SIGSYS.
const FAULT_SIGNALS: [i32; 5] = [4, 7, 8, 11, 31];
/// SIGTRAP and SIGABRT.
const ABORT_SIGNALS: [i32; 2] = [5, 6];

/// Whether the last output of a process that failed shows a panic or an uncaught exception. A program may log an exception and go
/// on, so a traceback of Python counts only at the very end.
fn shows_panic(output: &[String]) -> bool {
    let prefixes = [
        "panic: ",
        "fatal error: ",
        "Exception in thread \"main\"",
        "Unhandled exception. ",
    ];
    let is_panic = |line: &String| {
        prefixes.iter().any(|it| line.starts_with(it)) || line.contains(" panicked at ")
    };
    let before_frames = output
        .iter()
        .rev()
        .skip(1)
        .find(|line| !line.starts_with(' '));
    output.iter().any(is_panic)
        || output
            .last()
            .is_some_and(|line| line.starts_with("Node.js v"))
        || before_frames.is_some_and(|line| line.starts_with("Traceback (most recent call last)"))
}

impl ExitStatus {
    /// The kind of crash that this status and the process's last output show, if any.
    pub fn crash(&self, output: &[String]) -> Option<Crash> {
        let signal = match *self {
            ExitStatus::Code(0) => return None,
            // A shell reports the signal of its child like this.
            ExitStatus::Code(code) => code.saturating_sub(128),
            ExitStatus::Signal(signal) => signal,
            _ => 0,
        };
        // The runtimes of Go and Java catch the signal, and then exit or abort.
        let reports_fault = |line: &String| {
            ["[signal SIGSEGV", "SIGSEGV: ", "#  SIGSEGV "]
                .iter()
                .any(|it| line.starts_with(it))
        };
        if FAULT_SIGNALS.contains(&signal) || output.iter().any(reports_fault) {
            return Some(Crash::Fault);
        }
        (ABORT_SIGNALS.contains(&signal) || shows_panic(output)).then_some(Crash::Abort)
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
    fn only_signals_of_errors_and_uncaught_panics_are_crashes() {
        let (fault, abort) = (Some(Crash::Fault), Some(Crash::Abort));
        let traceback = "Traceback (most recent call last):\n  File \"kv.py\"\nKeyError: 3";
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
            ("exit 1", &format!("{traceback}\nremoved; exiting"), None),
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
