//! The run loop's interface to the system under test, and helpers shared by the backends.
//!
//! A [`Backend`] executes actions and returns the observed changes, submits operations to clients, and reports
//! observations. Only observed changes count as evidence that a fault took effect.

mod damage;
mod exit_status;
mod expected_exit;
mod host_fault_rules;
mod jobs;
mod mode;
mod observation;
mod operator;
mod preconditions;
mod query;

mod clock;

pub use clock::{clock_offset, describe_clock_change};

use std::time::Duration;

use paxosctl_faults::host::HostFaultRule;
use paxosctl_faults::internal::ServerRule;
use paxosctl_faults::link::Rule;
use paxosctl_node::ids::Slot;
use serde::{Deserialize, Serialize};

use crate::fault::DiskDamage;
use crate::fault::FilePattern;
use crate::plan::{Load, Watch};
use crate::record::{Circumstances, ClockGaps, CpuWait};
use crate::stored::history::StoredEffect;
use crate::workload::Operation;
use crate::workload::watch::LastAcks;
pub use damage::{ServerDisks, format_file_list, why_no_roll_back};
pub use exit_status::{CRASH_MARKERS, Crash, ExitStatus, reports_fault};
pub use expected_exit::ExpectedExit;
pub use host_fault_rules::HostFaultTables;
pub use jobs::{JobId, JobTable, RunningAction};
pub use mode::{ExecutionMode, RecordedMode, execution_mode, recorded_mode};
pub use observation::{LinkHits, LogSource, MessageCounts, Observation, Readiness, ReplicaLog};
pub use operator::{CommandId, CommandResult, OperatorBackend};
pub use paxosctl_faults::host::{Flipped, LostData, MAX_WRITEBACK_DELAY, flip, written_bytes};
use paxosctl_text::{count, sanitize};
pub use preconditions::{NodeAction, NodeState};
pub use query::ServerQuery;

/// A new leader is known only when the description's `leader` command next runs. Its output from this long before
/// counts as the leader's, so that the line which announces its election does.
pub const DETECTION_LAG: Duration = Duration::from_secs(1);

/// Time for which a trigger holds a file operation or a thread after its fault was due.
pub const HOLD_LIMIT: Duration = Duration::from_secs(5);

/// Time allowed for a graceful stop.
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
    /// expires. A no-op is not an error: the effect reports it, and the run becomes inconclusive.
    fn apply(&mut self, action: &Action) -> Result<Effect, BackendError>;

    /// Executes [`Action::Machine`], whose released type lists only some kinds of `rules`. A backend that supports the others overrides this.
    fn set_server_rules(&mut self, rules: &[ServerRule]) -> Result<Effect, BackendError> {
        let rules = ServerRule::host_rules(rules);
        self.apply(&Action::Machine { rules })
    }

    /// Begins an action on one node, and returns at once. Returns `None` if the action takes no time, or the backend can only
    /// block on it: the run loop then calls [`Backend::apply`].
    fn begin_action(&mut self, _action: &Action) -> Option<JobId> {
        None
    }

    /// Advances an action without waiting. Returns its changes once it has ended, at the latest by the backend's own timeout.
    fn poll_action(&mut self, _job: JobId) -> Option<Vec<NodeChange>> {
        None
    }

    /// Forgets an action that has not ended.
    fn cancel_action(&mut self, _job: JobId) {}

    /// Begins the probe for [`Backend::locate`], or without a query for [`Backend::ahead`]. Returns `None` if the run loop is to
    /// call these instead.
    fn begin_probe(&mut self, _query: Option<&ServerQuery>) -> Option<JobId> {
        None
    }

    /// Advances a probe without waiting. Returns the server, or the reason that it is not known, once the probe has ended.
    fn poll_probe(&mut self, _job: JobId) -> Option<Result<String, String>> {
        None
    }

    /// Kills a probe that has not ended.
    fn cancel_probe(&mut self, _job: JobId) {}

    /// Submits an operation to a client. Its results arrive through [`Backend::poll`].
    fn submit(&mut self, op: Op);

    /// Takes operations that the backend submits on schedule while [`Backend::apply`] blocks. Only implementations
    /// of the released trait take any.
    fn begin_meanwhile(&mut self, _due: &mut dyn Iterator<Item = ScheduledOp>) {}

    /// Returns the background operations that were submitted, in order, and discards the rest.
    fn end_meanwhile(&mut self) -> Vec<ScheduledOp> {
        Vec::new()
    }

    /// Waits for an observation, at most until `until`, and returns all observations not yet returned.
    fn poll(&mut self, until: Duration) -> Vec<Observation>;

    /// Like [`Backend::poll`], but fills `observed`, an empty buffer that the caller reuses.
    fn poll_into(&mut self, until: Duration, observed: &mut Vec<Observation>) {
        observed.append(&mut self.poll(until));
    }

    /// Like [`Backend::poll_into`], for a caller that does nothing before `until`: node events may be batched.
    fn gather_into(&mut self, until: Duration, observed: &mut Vec<Observation>) {
        self.poll_into(until, observed);
    }

    /// The most advanced server by the system's own measure. Queried when a fault with the `ahead()` selector is
    /// injected.
    fn ahead(&mut self) -> Option<String> {
        None
    }

    /// Asks the system's probes for the server that a selector such as `leader of brokers` means.
    ///
    /// # Errors
    /// The reason that the server is not known.
    fn locate(&mut self, query: &ServerQuery) -> Result<String, String> {
        Err(query.unknown())
    }

    /// Whether the server printed this text since the run began, which some fault of the plan waits for. The server
    /// is a name, or a role: `leader`, `follower` or `any`.
    fn has_printed(&mut self, _server: &str, _text: &str) -> bool {
        false
    }

    /// The likely reason why [`Backend::has_printed`] never held.
    fn why_not_printed(&mut self, _server: &str, _text: &str) -> Option<String> {
        None
    }

    /// Arms a trigger. When it fires at a file operation, the operation is held until [`Backend::end_watch`].
    fn watch(&mut self, _id: usize, _watch: &Watch) {}

    /// The server on which an armed trigger has fired, if it has.
    fn watch_fired_on(&mut self, _id: usize) -> Option<String> {
        None
    }

    /// The likely reason why an armed trigger never fired.
    fn why_watch_not_fired(&mut self, _id: usize) -> Option<String> {
        None
    }

    /// Disarms a trigger, if it is armed, and releases the file operation that it holds.
    fn end_watch(&mut self, _id: usize) {}

    /// Whether the thread at a failpoint has gone on or ended, so that the fault would miss it.
    fn has_lost_thread(&mut self, _id: usize) -> bool {
        false
    }

    /// The reason that the leader probe's answer does not count, if it names a server.
    fn why_no_leader(&self) -> Option<String> {
        None
    }

    /// Whether this server has restarted and is only presumed to lead again.
    fn is_presumed_leader(&self, _server: &str) -> bool {
        false
    }

    /// The end of the latest wait for evidence after which this server was presumed to lead, even if it no longer leads.
    fn presumed_leader_awaited_until(&self, _server: &str) -> Option<Duration> {
        None
    }

    /// The end of the latest period without a known leader that began with a rejected vote for this restarted server. While the
    /// period lasts, the result is a future time.
    fn leader_doubted_until(&self, _server: &str) -> Option<Duration> {
        None
    }

    /// The end of the latest disagreement between two runs of the leader probe. While the disagreement lasts, the result is a
    /// future time. Returns `None` if another probe answers the `query`.
    fn leader_disputed_until(&self, _query: Option<&ServerQuery>) -> Option<Duration> {
        None
    }

    /// Advances the final polls of the `watch` workload, and returns whether some stream still needs one. `is_late` says
    /// whether their time limit has passed.
    fn poll_watches(&mut self, _acks: &LastAcks, _is_late: bool) -> bool {
        false
    }

    /// Lets the backend's own probe end with the next write that succeeds. Returns the time at which it ended, once it has.
    fn release_probe(&mut self) -> Option<Duration> {
        Some(Duration::ZERO)
    }

    /// Advances the roll call after the run, and returns whether it goes on. `is_late` says whether its time limit has passed.
    fn poll_roll_call(&mut self, _is_late: bool) -> bool {
        false
    }

    /// Whether the run must go on to see a server stay up after its exits by design. The system had until `deadline` to settle.
    fn watches_exits(&self, _settle: Duration, _deadline: Duration) -> bool {
        false
    }

    /// Access to background commands and membership changes, if the backend runs a description's commands.
    fn operator(&mut self) -> Option<&mut dyn OperatorBackend> {
        None
    }

    /// The time that the run has lost to other work on the machine so far.
    fn cpu_waits(&self) -> &[CpuWait] {
        &[]
    }

    /// The circumstances of the run, which is ending.
    fn circumstances(&mut self) -> Circumstances {
        Circumstances::default()
    }

    /// The time at which an operation was submitted, if its client was still starting.
    fn client_awaited_since(&self, _id: u64) -> Option<Duration> {
        None
    }

    /// Whether a client has been told to leave and still runs, so that it cannot join again yet.
    fn is_leaving(&mut self, _client: &str) -> bool {
        false
    }

    /// The longest time that a client process has taken to become ready.
    fn client_startup(&self) -> Duration {
        Duration::ZERO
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
    Damage {
        nodes: Vec<String>,
        damage: DiskDamage,
        seed: u64,
    },
    /// Damages only the matching files. A separate action, so that a cluster supervised by an older release rejects it
    /// instead of damaging all files.
    DamageFiles {
        nodes: Vec<String>,
        damage: DiskDamage,
        files: FilePattern,
        seed: u64,
    },
    /// Records that a disk or clock fault crashed these servers, as planned. Nothing is executed.
    Fall { nodes: Vec<String> },
    /// Starts these servers with another program. Those that still run are stopped gracefully first.
    Upgrade { nodes: Vec<String>, program: String },
    // A backend may return from the next three before they complete: see `Observation::MembersChanged`.
    /// Starts a server that is not an initial member, and adds it to the cluster.
    Add { server: String },
    /// Removes the server, which may be down. Its process exits permanently once it no longer votes.
    Remove { server: String },
    /// Terminates the server if it runs, wipes its disk, and restarts it to rejoin.
    Replace { server: String },
    /// An operator step, by its name in the system description.
    Step { nodes: Vec<String>, step: String },
}

impl Action {
    /// Damage to whole disks, or to the matching files on each.
    pub fn damage(
        nodes: Vec<String>,
        damage: DiskDamage,
        files: Option<FilePattern>,
        seed: u64,
    ) -> Action {
        match files {
            None => Action::Damage {
                nodes,
                damage,
                seed,
            },
            Some(files) => Action::DamageFiles {
                nodes,
                damage,
                files,
                seed,
            },
        }
    }

    /// The nodes that the action applies to; `None` for rule updates, which concern all nodes.
    pub fn nodes(&self) -> Option<&[String]> {
        match self {
            Action::Kill { nodes }
            | Action::Stop { nodes }
            | Action::Start { nodes }
            | Action::Pause { nodes }
            | Action::Resume { nodes }
            | Action::Damage { nodes, .. }
            | Action::DamageFiles { nodes, .. }
            | Action::Fall { nodes }
            | Action::Upgrade { nodes, .. }
            | Action::Step { nodes, .. } => Some(nodes),
            Action::Add { server } | Action::Remove { server } | Action::Replace { server } => {
                // The name is empty if the selector did not resolve.
                let count = usize::from(!server.is_empty());
                Some(&std::slice::from_ref(server)[..count])
            }
            Action::Links { .. } | Action::Machine { .. } => None,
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

/// The changes observed after an action.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredEffect", into = "StoredEffect")]
pub struct Effect {
    pub changes: Vec<NodeChange>,
    /// The programs that a change of a clock did not reach.
    pub clock_gaps: Vec<ClockGaps>,
}

impl Effect {
    pub fn new(changes: Vec<NodeChange>) -> Effect {
        let clock_gaps = Vec::new();
        Effect {
            changes,
            clock_gaps,
        }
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
        /// In thousandths of the true speed, or a finer rate from `ClockRate::encode`.
        #[serde(with = "paxosctl_faults::host::permille")]
        rate_permille: u32,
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
    /// No change was observed, for this reason.
    Nothing { node: String, reason: String },
}

impl NodeChange {
    /// A no-op with its reason.
    pub fn noop(node: &str, reason: &str) -> NodeChange {
        NodeChange::Nothing {
            node: node.to_owned(),
            reason: reason.to_owned(),
        }
    }

    /// The no-op for a node that does not exist.
    pub fn never_started(node: &str) -> NodeChange {
        NodeChange::noop(node, "it was never started")
    }
}

fn is_zero(bytes: &u64) -> bool {
    *bytes == 0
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

/// An operation with its scheduled time.
#[derive(Debug)]
pub struct ScheduledOp {
    /// Index in the plan's traffic.
    pub index: usize,
    pub at: Duration,
    /// Id of an operation whose response must also arrive first.
    pub after: Option<u64>,
    pub op: Op,
}

/// An infrastructure error of the backend, not a finding. From [`Backend::apply`] it concerns only that action, and the
/// run continues.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{0}")]
pub struct BackendError(pub String);
