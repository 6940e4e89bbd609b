//! The part of a backend that starts client processes, and uses them in the final phase of a run.

use std::time::Duration;

/// A stage of the closing phase, in the order of a run. `run::closing` describes their steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClosingStage {
    /// The first roll call. The backend performs it before the run.
    Startup,
    /// The probe ends with the next write that succeeds.
    Probe,
    /// The retries of queues and partitions, before the final reads.
    Deliveries,
    /// The final polls of the `watch` workload.
    Watches,
    /// The last roll call, and the retries of keys, locks and clients.
    Services,
    /// The wait for the client processes that were replaced.
    StuckClients,
    /// Kills the first member of a cluster that has grown, and asks the others.
    Takeover,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StageStatus {
    /// The stage goes on. The text completes "waiting for …".
    Awaits(&'static str),
    /// The last step so far ended at this time of the run.
    Over { at: Duration },
}

/// A stage of a description's own commands after the faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CommandStage {
    /// The load must succeed again.
    Recovery,
    /// The load's processes end.
    Stop,
    Checks,
    /// The long loads that ended during the last fault run again. Without any, this stage and the later ones are empty.
    Restart,
    SecondStop,
    SecondChecks,
}

pub trait ClientBackend {
    /// The time at which an operation was submitted, if its client was still starting.
    fn client_awaited_since(&self, id: u64) -> Option<Duration>;

    /// The longest time that a client process has taken to become ready.
    fn client_startup(&self) -> Duration;

    /// Begins or continues a stage of the closing phase. `is_late` says whether its time limit has passed.
    fn poll_closing(&mut self, stage: ClosingStage, is_late: bool) -> StageStatus;

    /// Tells the description's commands whether the plan has faults that are yet to begin.
    fn expect_injections(&mut self, _are_pending: bool) {}

    /// Advances a stage of the description's commands, and returns what it still waits for. `is_late` says whether its time limit has passed.
    fn poll_test_commands(&mut self, _stage: CommandStage, _is_late: bool) -> Option<String> {
        None
    }

    /// Says whether an operator action is restoring a backup. The loads then read each register before they write it again.
    fn set_restoring(&mut self, _is_restoring: bool) {}

    /// Whether the run must go on to see a server stay up after its exits by design. The system had until `deadline` to settle.
    fn watches_exits(&self, settle: Duration, deadline: Duration) -> bool;

    /// The shortest uptime of the running servers that have counted as ready after a restart only because they kept running.
    fn unconfirmed_uptime(&self) -> Option<Duration> {
        None
    }
}
