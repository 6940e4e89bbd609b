//! Decides whether a process exit is expected or a finding.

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
