//! The way in which a process ended.

use std::fmt;

/// SIGILL, SIGBUS, SIGFPE, SIGSEGV and SIGSYS.
const FAULT_SIGNALS: [i32; 5] = [4, 7, 8, 11, 31];
/// SIGTRAP and SIGABRT.
const ABORT_SIGNALS: [i32; 2] = [5, 6];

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

impl fmt::Display for ExitStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ExitStatus::Code(code) => write!(f, "exit {code}"),
            ExitStatus::Signal(signal) => write!(f, "signal {signal}"),
            ExitStatus::TimedOut => f.write_str("timed out"),
            ExitStatus::DaemonGone => f.write_str("gone"),
            ExitStatus::Stopping => f.write_str("still shutting down"),
            ExitStatus::Other(text) => f.write_str(text),
        }
    }
}

impl ExitStatus {
    /// The status whose text this is, as histories store it and as hosts report it.
    pub fn parse(text: &str) -> ExitStatus {
        let number = text.rsplit(' ').next().and_then(|word| word.parse().ok());
        let number = number.unwrap_or(0);
        let mut candidates = [
            ExitStatus::Code(number),
            ExitStatus::Signal(number),
            ExitStatus::TimedOut,
            ExitStatus::DaemonGone,
            ExitStatus::Stopping,
        ]
        .into_iter();
        let known = candidates.find(|status| status.to_string() == text);
        known.unwrap_or_else(|| ExitStatus::Other(text.to_owned()))
    }

    pub fn is_success(&self) -> bool {
        matches!(self, ExitStatus::Code(0) | ExitStatus::DaemonGone)
    }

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

    /// Whether the process aborted itself, or hit a breakpoint.
    pub(super) fn is_abort(&self) -> bool {
        self.signal()
            .is_some_and(|signal| ABORT_SIGNALS.contains(&signal))
    }
}

#[cfg(test)]
mod tests {
    use super::ExitStatus::{self, *};

    #[test]
    fn stored_statuses_are_parsed() {
        for (text, status) in [
            ("exit 0", Code(0)),
            ("exit 255", Code(255)),
            ("signal 9", Signal(9)),
            ("gone", DaemonGone),
            ("still shutting down", Stopping),
            (
                "signal 9, still exiting",
                Other("signal 9, still exiting".into()),
            ),
        ] {
            assert_eq!(ExitStatus::parse(text), status);
            assert_eq!(status.to_string(), text);
        }
    }
}
