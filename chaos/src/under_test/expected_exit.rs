//! Decides whether a process exit is expected or a finding.

use crate::crash_report::ExitStatus;

/// The kind of exit that was requested of a node's process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExpectedExit {
    /// The process should run: any exit is reported.
    Unasked,
    /// A graceful exit was requested: any status but `exit 0` is reported.
    InOrder,
    /// The process was killed or stopped: no exit is reported.
    Asked,
}

impl ExitStatus {
    /// Whether the status fits the kind of exit that was requested.
    pub fn is_expected(&self, expected: ExpectedExit) -> bool {
        match expected {
            ExpectedExit::Asked => true,
            ExpectedExit::InOrder => *self == ExitStatus::Code(0),
            ExpectedExit::Unasked => false,
        }
    }
}
