//! The run loop's interface to the system under test, and helpers shared by the backends.
//!
//! A [`Backend`] executes actions and returns the observed changes, submits operations to clients, and reports
//! observations. Only observed changes count as evidence that a fault took effect.

mod clients;
mod clock;
mod damage;
mod expected_exit;
mod host_fault_rules;
mod jobs;
mod mode;
mod observation;
mod operator;
mod preconditions;
mod probes;
mod query;
mod triggers;

use std::time::Duration;

use paxosctl_faults::host::ClockRate;
use paxosctl_faults::host::HostFaultRule;
use paxosctl_faults::link::Rule;
use paxosctl_node::ids::Slot;
use serde::{Deserialize, Serialize};

pub use crate::crash_report::ExitStatus;
use crate::fault::{CallFault, DiskDamage, FilePattern, ResponseRule, Upgrade};
use crate::plan::Load;
use crate::saved::record::{Circumstances, CpuWait};
use crate::workload::Operation;
pub use clients::{ClientBackend, ClosingStage, CommandStage, StageStatus};
pub use clock::{clock_offset, describe_clock_change};
pub use damage::{ServerDisks, format_file_list, why_no_roll_back};
pub use expected_exit::ExpectedExit;
pub use host_fault_rules::HostFaultTables;
pub use jobs::{JobId, JobTable, RunningAction};
pub use mode::ExecutionMode;
pub use observation::{LinkHits, LogSource, MessageCounts, Observation, Readiness, ReplicaLog};
pub use operator::{CommandId, CommandResult, OperatorBackend};
pub use paxosctl_faults::host::{Flipped, LostData, MAX_WRITEBACK_DELAY, flip, written_bytes};
use paxosctl_text::{count, sanitize};
pub use preconditions::{NodeAction, NodeState};
pub use probes::{LeaderStatus, ProbeBackend, RestartDoubt};
pub use query::ServerQuery;
pub use triggers::TriggerBackend;

/// A new leader is known only when the description's `leader` command next runs. Its output from this long before
/// counts as the leader's, so that the line which announces its election does.
pub const DETECTION_LAG: Duration = Duration::from_secs(1);

/// Time for which a trigger holds a file operation or a thread after its fault was due.
pub const HOLD_LIMIT: Duration = Duration::from_secs(5);

/// Time allowed for a graceful stop of a node of the chat.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Time limit of one execution of an operator's command.
pub const ACTION_TIMEOUT: Duration = Duration::from_secs(30);

/// A running cluster. Implemented by real processes and by the simulation.
///
/// All times are relative to the moment when the cluster became ready.
pub trait Backend {
    /// Whether the cluster runs as processes, in isolated hosts or in simulation.
    fn world(&self) -> ExecutionMode {
        ExecutionMode::Processes
    }

    /// Name of the bug deliberately planted in the cluster, if any.
    fn planted(&self) -> Option<String> {
        None
    }

    /// The time since the run began.
    fn now(&self) -> Duration;

    /// Executes `action` and returns the observed changes, as soon as they are observed or the backend's own timeout
    /// expires. A no-op is not an error: a change reports it, and the run becomes inconclusive.
    fn apply(&mut self, action: &Action) -> Result<Vec<NodeChange>, BackendError>;

    /// Begins an action on one node, and returns at once. Returns `None` if the action takes no time, or the backend can only
    /// block on it: the run loop then calls [`Backend::apply`].
    fn begin_action(&mut self, _action: &Action) -> Option<JobId> {
        None
    }

    /// Like [`Backend::begin_action`], for one node's `part` of an action. A backend whose nodes depend on each other lets the
    /// part wait for others of the `whole`.
    fn begin_part(&mut self, part: &Action, _whole: &Action) -> Option<JobId> {
        self.begin_action(part)
    }

    /// Advances an action without waiting. Returns its changes once it has ended, at the latest by the backend's own timeout.
    fn poll_action(&mut self, _job: JobId) -> Option<Vec<NodeChange>> {
        None
    }

    /// Forgets an action that has not ended.
    fn cancel_action(&mut self, _job: JobId) {}

    /// Submits an operation to a client. Its results arrive through [`Backend::poll`].
    fn submit(&mut self, op: Op);

    /// Waits for an observation, at most until `until`. Moves all new observations to `observed`, an empty buffer that the caller reuses.
    fn poll(&mut self, until: Duration, delivery: Delivery, observed: &mut Vec<Observation>);

    /// Access to triggers on output, files and failpoints, if the backend has them.
    fn triggers(&mut self) -> Option<&mut dyn TriggerBackend> {
        None
    }

    /// Access to a description's probes, if the backend runs them.
    fn probes(&mut self) -> Option<&mut dyn ProbeBackend> {
        None
    }

    /// Access to the clients of a description, if the backend runs them.
    fn clients(&mut self) -> Option<&mut dyn ClientBackend> {
        None
    }

    /// Access to background commands and membership changes, if the backend runs a description's commands.
    fn operator(&mut self) -> Option<&mut dyn OperatorBackend> {
        None
    }

    /// The successful calls of the long loads so far, if no operations stand for the load.
    fn acked_calls(&self) -> u64 {
        0
    }

    /// The time that the run has lost to other work on the machine so far.
    fn cpu_waits(&self) -> &[CpuWait] {
        &[]
    }

    /// The circumstances of the run, which is ending.
    fn circumstances(&mut self) -> Circumstances {
        Circumstances::default()
    }

    /// Stops all servers once a complete run has collected its evidence, and adds their crashes to its circumstances.
    fn final_stop(&mut self, _circumstances: &mut Circumstances) {}

    /// Takes servers off the network, right before a power loss kills them. Their peers then see no connection close.
    fn unplug(&mut self, _servers: &[String]) {}

    /// Whether a client has been told to leave and still runs, so that it cannot join again yet.
    fn is_leaving(&mut self, _client: &str) -> bool {
        false
    }

    /// The condition that the pending membership change waits for, if the backend knows.
    fn awaits(&self) -> Option<String> {
        None
    }

    /// The changes that the pending membership change has made since [`Backend::apply`] returned. Its
    /// [`Observation::MembersChanged`] begins with them.
    fn reconfig_changes(&self) -> &[NodeChange] {
        &[]
    }

    /// Gives up the pending membership change, and returns all its changes since [`Backend::apply`] returned.
    fn abandon_reconfig(&mut self) -> Vec<NodeChange> {
        Vec::new()
    }

    /// The fatal error that keeps the cluster from running, if any. The run then ends without a verdict.
    fn failure(&self) -> Option<BackendError> {
        None
    }
}

/// The urgency of the events that nodes log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Delivery {
    Immediate,
    /// The caller does nothing before its deadline, so the events may wait for it.
    Batched,
}

/// [`Backend::poll`], for a caller that keeps no buffer.
pub fn observe(backend: &mut dyn Backend, until: Duration) -> Vec<Observation> {
    let mut observed = Vec::new();
    backend.poll(until, Delivery::Immediate, &mut observed);
    observed
}

/// One resolved step of a fault. Nodes are named as in link rules: `s1`, `balancer`, `ann`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// SIGKILL.
    Kill { nodes: Vec<String> },
    /// SIGTERM: drain, transfer leadership, exit 0.
    Stop { nodes: Vec<String> },
    /// Starts nodes that are down, on their existing disks.
    Start { nodes: Vec<String> },
    /// SIGSTOP.
    Pause { nodes: Vec<String> },
    /// SIGCONT.
    Resume { nodes: Vec<String> },
    /// Replaces the link rules on every node.
    Links { rules: Vec<Rule> },
    /// Replaces the disk and clock rules of every server. Only servers whose rules change are updated and report it.
    Machine { rules: Vec<HostFaultRule> },
    /// Damages the disks of servers that are down. `seed` determines where.
    #[serde(alias = "damage_files")]
    Damage {
        nodes: Vec<String>,
        damage: DiskDamage,
        /// `None` for the whole disk.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        files: Option<FilePattern>,
        seed: u64,
    },
    /// Records that a disk or clock fault crashed these servers, as planned. Nothing is executed.
    Fall { nodes: Vec<String> },
    /// Starts these servers with other settings. Those that still run are stopped gracefully first.
    Upgrade {
        nodes: Vec<String>,
        #[serde(flatten, serialize_with = "Upgrade::serialize_without_env")]
        upgrade: Upgrade,
    },
    // A backend may return from the next three before they complete: see `Observation::MembersChanged`.
    /// Starts a server that is not an initial member, and adds it to the cluster.
    Add { server: String },
    /// Removes the server, which may be down. Its process exits permanently once it no longer votes.
    Remove { server: String },
    /// Terminates the server if it runs, wipes its disk, and restarts it to rejoin.
    Replace { server: String },
    /// An operator step, by its name in the system description.
    Step { nodes: Vec<String>, step: String },
    /// Acts on the call that the trigger with this id holds. `None` ends the fault on it.
    Call {
        trigger: usize,
        fault: Option<CallFault>,
    },
    /// Replaces the rules that answer calls.
    Responses { rules: Vec<ResponseRule> },
}

impl Action {
    /// The nodes that the action applies to; `None` for rule updates, which concern all nodes, and for a call.
    pub fn nodes(&self) -> Option<&[String]> {
        match self {
            Action::Kill { nodes }
            | Action::Stop { nodes }
            | Action::Start { nodes }
            | Action::Pause { nodes }
            | Action::Resume { nodes }
            | Action::Damage { nodes, .. }
            | Action::Fall { nodes }
            | Action::Upgrade { nodes, .. }
            | Action::Step { nodes, .. } => Some(nodes),
            Action::Add { server } | Action::Remove { server } | Action::Replace { server } => {
                // The name is empty if the selector did not resolve.
                let count = usize::from(!server.is_empty());
                Some(&std::slice::from_ref(server)[..count])
            }
            Action::Links { .. }
            | Action::Machine { .. }
            | Action::Call { .. }
            | Action::Responses { .. } => None,
        }
    }

    /// Whether the action is a membership change.
    pub fn changes_members(&self) -> bool {
        matches!(
            self,
            Action::Add { .. } | Action::Remove { .. } | Action::Replace { .. }
        )
    }

    /// Whether the action takes nodes and its list is empty.
    pub fn has_no_nodes(&self) -> bool {
        self.nodes().is_some_and(<[String]>::is_empty)
    }
}

/// One observed change of one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "change", rename_all = "snake_case")]
pub enum NodeChange {
    /// The process exited; `status` is human-readable: `signal 9`, `exit 0`. A process that was still shutting down
    /// when it was recorded also counts, and its status says so.
    Exited { node: String, status: String },
    /// The process runs and reported that it is ready.
    Started { node: String, pid: u32 },
    /// The process is in the stopped state.
    Paused { node: String },
    /// The process is no longer in the stopped state.
    Resumed { node: String },
    /// The node reported that this generation of the link rules is in force.
    Links { node: String, generation: u64 },
    /// The node is down, paused, starting or exiting, and loads the rules when it comes back.
    LinksLater { node: String, generation: u64 },
    /// The server reported that this generation of its disk and clock rules is in force.
    Machine { node: String, generation: u64 },
    /// The server is down, paused, starting or exiting, and loads the rules when it comes back.
    MachineLater { node: String, generation: u64 },
    /// The server's clock was set. Its offsets from real time before and after were measured on the server's host, in
    /// microseconds.
    Clock {
        node: String,
        before_us: i64,
        after_us: i64,
        #[serde(rename = "rate_permille")]
        rate: ClockRate,
    },
    /// A byte of the server's log was corrupted.
    Flipped {
        node: String,
        /// Path relative to the log directory.
        file: String,
        offset: u64,
        from: u8,
        to: u8,
    },
    /// The server's log, of size `bytes`, was removed.
    Wiped { node: String, bytes: u64 },
    /// The server lost power, and with it `bytes` of unsynced data in these files.
    PowerLost {
        node: String,
        bytes: u64,
        files: Vec<String>,
        /// Lost bytes older than [`MAX_WRITEBACK_DELAY`], which most disks would have written back.
        #[serde(default, skip_serializing_if = "is_zero")]
        old_bytes: u64,
        /// Lost bytes that a sync failed to write. Later syncs do not retry them.
        #[serde(default, skip_serializing_if = "is_zero")]
        failed_bytes: u64,
    },
    /// The server's disk was restored to its state at the start of the run.
    RolledBack { node: String },
    /// These files were removed from the server's disk.
    FilesRemoved { node: String, files: Vec<String> },
    /// These files were restored to their state at the start of the run.
    FilesRestored { node: String, files: Vec<String> },
    /// The server reported that it is a voter from this slot on. The change is complete: a quorum has persisted that
    /// all earlier slots are chosen, so the next server may lose its disk.
    Joined { node: String, from: Slot },
    /// The server is not a member from this slot on, and the change is complete.
    Left { node: String, from: Slot },
    /// The step was taken, and exited 0; the last line that it printed.
    Stepped { node: String, printed: String },
    /// The server's skewed clock did not reach a program, for the cause that this sentence gives.
    ClockGap { node: String, gap: String },
    /// The switch has applied a fault to a call of this node, or has ended that fault.
    Intercepted { node: String },
    /// No change was observed, for this reason.
    Nothing {
        node: String,
        reason: String,
        /// Whether a command ran and failed, and so may have changed something unobserved.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_partial: bool,
    },
}

impl NodeChange {
    /// A no-op with its reason.
    pub fn noop(node: &str, reason: &str) -> NodeChange {
        NodeChange::Nothing {
            node: node.to_owned(),
            reason: reason.to_owned(),
            is_partial: false,
        }
    }

    /// The result of an operator action whose command failed.
    pub fn failed_action(node: &str, action: &str, error: &str) -> NodeChange {
        NodeChange::Nothing {
            node: node.to_owned(),
            reason: format!("{action} failed at {node} ({error}); it may have had partial effects"),
            is_partial: true,
        }
    }

    /// Whether this is a [`NodeChange::failed_action`].
    pub fn is_partial(&self) -> bool {
        matches!(self, NodeChange::Nothing { is_partial, .. } if *is_partial)
    }

    /// The sanitized `reason` of a no-op, after `claim`, which says that nothing changed. A failed action makes no such claim.
    pub fn explain(&self, claim: &str, reason: &str) -> String {
        let claim = if self.is_partial() { "" } else { claim };
        format!("{claim}{}", paxosctl_text::sanitize(reason))
    }

    pub(crate) fn is_noop(&self) -> bool {
        matches!(self, NodeChange::Nothing { .. })
    }

    /// The no-op for a node that does not exist.
    pub fn never_started(node: &str) -> NodeChange {
        NodeChange::noop(node, "it was never started")
    }
}

pub(crate) fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// Describes the data lost in a power loss: `120 unsynced bytes in 2 files (20 of them older than 35 s)`.
pub fn describe_unsynced(
    bytes: u64,
    files: &[String],
    old_bytes: u64,
    failed_bytes: u64,
) -> String {
    let amount = count(bytes, "unsynced byte");
    let lost = match files {
        // A rename or another change of a directory may have been lost all the same.
        [] if bytes == 0 => "no file data".to_owned(),
        [] => amount,
        [file] => format!("{amount} of {}", sanitize(file)),
        files => format!("{amount} in {} files", files.len()),
    };
    let old = format!(
        "{old_bytes} of them older than {} s",
        MAX_WRITEBACK_DELAY.as_secs()
    );
    let failed = format!("{failed_bytes} of them left unwritten by a failed sync");
    match (old_bytes, failed_bytes) {
        (0, 0) => lost,
        (_, 0) => format!("{lost} ({old})"),
        (0, _) => format!("{lost} ({failed})"),
        _ => format!("{lost} ({old}, {failed})"),
    }
}

/// A client operation.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Op {
    /// A new client process joins the chat.
    Join {
        client: String,
    },
    /// The client's process exits gracefully.
    Leave {
        client: String,
    },
    Say {
        client: String,
        text: String,
    },
    /// A linearizable read of the chat's length.
    Read {
        client: String,
    },
    /// Starts a load; `name` is its node name.
    Load {
        name: String,
        load: Load,
    },
    /// Stops the load early.
    EndLoad {
        name: String,
    },
    /// Reads every replica's log, from disk if the replica is down; each arrives as [`Observation::Log`]. For an
    /// external system, clients perform the final reads, which end with [`Observation::AllRead`].
    ReadLogs,
    /// A client of an external system performs one operation.
    Do {
        /// Id of the call, unique within the run.
        id: u64,
        client: String,
        operation: Operation,
    },
    /// Sent after all faults are healed: waits until the system is as ready as at the start, then yields
    /// [`Observation::Settled`]. The chat's nodes report their progress on their own.
    Settle,
}

/// An infrastructure error of the backend, not a finding. From [`Backend::apply`] it concerns only that action, and the
/// run continues.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{0}")]
pub struct BackendError(pub String);
