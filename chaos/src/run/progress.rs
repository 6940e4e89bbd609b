//! Progress events of a run.

use std::time::Duration;

use crate::saved::history::{ActionLine, Phase};

/// An event for the live progress display.
#[derive(Debug, Clone, Copy)]
pub enum Progress<'a> {
    Phase {
        at: Duration,
        phase: Phase,
        /// Planned end or deadline of the phase.
        until: Duration,
    },
    /// A fault action, with the observed changes.
    Action(&'a ActionLine),
    /// A process exited unexpectedly.
    Died {
        at: Duration,
        node: &'a str,
        status: &'a str,
    },
    Leader {
        at: Duration,
        node: &'a str,
    },
    /// A restarted server is ready.
    Ready {
        at: Duration,
        node: &'a str,
    },
    /// A line that the plan asks to display: node output or a message.
    Logged {
        at: Duration,
        line: &'a str,
    },
    /// Periodic counters; `open` is the number of requests sent and not yet acknowledged.
    Counts {
        at: Duration,
        said: u64,
        acked: u64,
        open: u64,
    },
}
