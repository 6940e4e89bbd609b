//! Decides from a process's exit status and its last output whether it has crashed.

use super::line::{FAULT_NAMES, reports_fault};
use super::{ExitStatus, Handling, go, jvm, node, other_runtimes, python, rust};

/// An exit that no program intends as an orderly one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Crash {
    /// The kernel ended it for an invalid instruction, memory access or system call.
    Fault,
    /// It aborted or panicked, or did not catch an exception.
    Abort,
    /// It printed a Python traceback, whose exception it may have handled.
    Unclear,
}

/// The lines that a process may print between a fatal error and its exit, besides indented ones.
const MAX_LAST_LINES: usize = 4;

/// The texts by which [`ExitStatus::crash`] recognizes a crash. Masking must leave them intact.
pub fn crash_markers() -> Vec<&'static str> {
    let markers = [
        go::CRASH_MARKERS,
        rust::CRASH_MARKERS,
        python::CRASH_MARKERS,
        jvm::CRASH_MARKERS,
        node::CRASH_MARKERS,
        other_runtimes::CRASH_MARKERS,
        &FAULT_NAMES,
    ];
    markers.concat()
}

/// Whether a process that failed was ended by a panic or an uncaught exception. A program may also log one and go on.
fn shows_panic(status: &ExitStatus, output: &[String], max_last_lines: usize) -> bool {
    node::is_fatal(output)
        || output.iter().enumerate().any(|(index, line)| {
            let rest = &output[index + 1..];
            if go::starts_report(line) {
                go::is_fatal(status, rest)
            } else if rust::starts_report(line) {
                rust::is_fatal(status, rest)
            } else if python::ends_with_heading(line) {
                python::is_fatal(rest, max_last_lines)
            } else {
                jvm::is_fatal(line) || other_runtimes::is_fatal(line)
            }
        })
}

impl ExitStatus {
    /// The kind of crash that this status and the process's last output show, if any.
    pub fn crash(&self, output: &[String]) -> Option<Crash> {
        if *self == ExitStatus::Code(0) && !go::has_died(output) {
            return None;
        }
        if self.is_fault() || output.iter().any(|line| reports_fault(line)) {
            return Some(Crash::Fault);
        }
        (self.is_abort() || shows_panic(self, output, 1))
            .then_some(Crash::Abort)
            .or_else(|| shows_panic(self, output, MAX_LAST_LINES).then_some(Crash::Unclear))
    }

    /// Like [`ExitStatus::crash`], given the handling of the exception in the last Python traceback.
    pub fn crash_given(&self, output: &[String], handling: Handling) -> Option<Crash> {
        let crash = self.crash(output);
        let has_uncaught_code = python::UNCAUGHT_CODES.map(ExitStatus::Code).contains(self);
        let others = output
            .iter()
            .filter(|line| !python::ends_with_heading(line));
        let other_crash = self.crash(&Vec::from_iter(others.cloned()));
        let has_code = matches!(self, ExitStatus::Code(_));
        match handling {
            // A wrapper may replace the interpreter's code, and print more.
            Handling::Uncaught if has_code && !self.is_success() => crash.or(Some(Crash::Unclear)),
            Handling::MaybeLogged if has_uncaught_code => other_crash.or(Some(Crash::Unclear)),
            Handling::Caught => other_crash,
            _ if has_code && !has_uncaught_code => other_crash,
            _ => crash,
        }
    }

    /// Whether a process that was asked to stop has crashed, given its output since then. It has not if it died of the request.
    pub fn is_shutdown_crash(&self, output: &[String]) -> bool {
        let is_interrupted =
            self.signal().is_some() || output.iter().any(|line| python::is_interruption(line));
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
            (
                "exit 1",
                trace.replace('\n', "\nGET /\n")
                    + "\nGET /\n  File \"kv.py\", line 3, in stop\nKeyError: 3",
                true,
            ),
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
