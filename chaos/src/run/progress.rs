//! Progress events of a run.

use std::time::Duration;

use crate::plan::Plan;
use crate::saved::history::{ActionLine, Phase};
use crate::workload::ModelExt;

/// An event for the live progress display.
#[derive(Debug, Clone, Copy)]
pub enum Progress<'a> {
    Phase {
        at: Duration,
        phase: Phase,
        /// What the run does in the phase, in the words of its system.
        label: &'a str,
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

pub(super) fn phase_label(phase: Phase, plan: &Plan) -> &'static str {
    let runs_commands = plan.workload.spec().runs_commands;
    match phase {
        Phase::Run => "traffic and faults",
        Phase::Heal => "healing all faults",
        Phase::Drain => "waiting for outstanding requests",
        Phase::Settle if plan.system.description().is_some() => {
            "waiting for the servers to be ready"
        }
        Phase::Settle => "waiting for the replicas to converge",
        Phase::Converged if runs_commands => "all servers are ready",
        Phase::Converged => "all servers are ready for the final reads",
        Phase::FinalReads if runs_commands => "final checks",
        Phase::FinalReads => "final reads",
    }
}
