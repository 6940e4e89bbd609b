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

impl ExitStatus {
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
