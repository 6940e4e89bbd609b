//! The data that passes between the closing phase and its driver.

use std::time::Duration;

use paxosctl_faults::ServerId;
use serde_json::Value as Json;

use crate::saved::record::{Fact, RollCall, StuckClient};
use crate::system::Layout;
use crate::workload::{Operation, Outcome};

/// Name of the client that does the final reads.
pub const READER: &str = "reader";
/// Time after which the driver completes an operation without a response as indeterminate.
pub const OP_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for a client to become ready.
pub const CLIENT_TIMEOUT: Duration = Duration::from_secs(30);

/// The arguments of a call that may make requests.
pub struct Input<'a> {
    pub now: Duration,
    pub cluster: &'a Snapshot<'a>,
    /// Allocates the id of an operation, which is unique within the run.
    pub next_id: &'a mut dyn FnMut() -> u64,
    /// Receives the requests, which the driver must execute in order.
    pub requests: &'a mut Vec<Request>,
}

/// An operation that has completed.
#[derive(Debug)]
pub struct Completion {
    pub id: u64,
    pub session: u32,
    /// The number of the client's process that got it.
    pub process: usize,
    pub operation: Operation,
    pub outcome: Outcome,
    pub has_value: bool,
    /// The value, for a roll call and in the workloads that poll. Otherwise `null`, because a read may return a whole collection.
    pub response: Json,
    /// Whether it neither succeeded nor was refused.
    pub is_error: bool,
    /// Whether the error says that the client reached no server.
    pub is_unreached: bool,
    pub error: Option<String>,
    pub server: Option<String>,
}

/// The state of the servers and clients at one moment.
#[derive(Debug)]
pub struct Snapshot<'a> {
    pub layout: &'a Layout,
    pub servers: Vec<ServerState>,
    /// The plan's clients and the [`READER`].
    pub clients: Vec<ClientState>,
    pub probe: Option<ClientState>,
    /// The client processes that were replaced so far.
    pub stuck: &'a [StuckClient],
    /// The longest time that a client has taken to become ready.
    pub client_startup: Duration,
    pub is_simulated: bool,
}

#[derive(Debug, Clone)]
pub struct ServerState {
    pub name: String,
    pub is_up: bool,
    pub is_paused: bool,
    /// Whether it was removed from the cluster, or has not joined yet.
    pub is_absent: bool,
    /// Whether its description says that it does not recover from a fault by itself.
    pub needs_operator: bool,
    /// Whether it has met a disk fault that is fatal by design.
    pub has_disk_error: bool,
}

#[derive(Debug, Clone, Default)]
pub struct ClientState {
    pub name: String,
    /// The times at which it was started, and at which its first process became ready.
    pub started_at: Duration,
    pub ready_at: Option<Duration>,
    /// Whether all its processes are ready, or have had their time.
    pub has_started: bool,
    /// Whether its program has exited too often before becoming ready.
    pub has_given_up: bool,
    /// Whether it has a load, which may have ended.
    pub has_load: bool,
    pub has_stuck_process: bool,
    /// Whether a free process would find a session without an operation in flight.
    pub has_idle_session: bool,
    pub processes: Vec<ProcessState>,
    /// By number. Only the `watch` workload needs them.
    pub sessions: Vec<SessionStatus>,
}

#[derive(Debug, Clone)]
pub struct ProcessState {
    pub number: usize,
    /// The number of operations that it runs at once, which is zero until it is ready.
    pub concurrency: u32,
    /// The number of further operations that it accepts now.
    pub free_slots: usize,
}

#[derive(Debug, Clone)]
pub struct SessionStatus {
    /// `None` if the server is unknown.
    pub server: Option<String>,
    pub accepts_operation: bool,
}

/// An effect of the closing phase.
#[derive(Debug, Clone, PartialEq)]
pub enum Request {
    /// Invokes an operation. If the recipient does not accept it, it fails at once.
    Send {
        id: u64,
        client: String,
        recipient: Recipient,
        operation: Operation,
    },
    /// Starts the probe's client, with a process for each server.
    StartProbe(ProbeKind),
    /// Starts the [`READER`] on one server.
    StartReader {
        server: ServerId,
        sessions: u32,
    },
    /// Ends a client. Its operations in flight become indeterminate in the history, but get no [`Completion`].
    StopClient(String),
    /// Continues a load that has ended. Its first `unpaced` operations follow each other without a pause.
    ResumeLoad {
        client: String,
        unpaced: u32,
    },
    StopLoad(String),
    /// Kills a server that is no member.
    KillAbsent(String),
    /// Kills the first server. No plan has asked the others to survive that, so no later exit counts.
    KillFounder,
    /// Enters an operation of the first roll call into the history, at the time zero and under this key.
    Backdate {
        id: u64,
        key: Option<Json>,
    },
    EndFinalReads,
    /// Keeps the further operations of the running clients out of the history, and drops those of the plan that are still queued.
    CloseHistory,
    Report(Fact),
    ReportRollCall(RollCall),
}

/// The part of a client that gets an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recipient {
    /// This process, in any idle session.
    Process(usize),
    /// A process of this lane of the probe, in the session of the same number. A *lane* is the processes that are assigned to one server.
    Lane(usize),
    /// Any process that accepts this session.
    Session(u32),
}

/// The purpose of the probe's client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeKind {
    /// It has enough sessions for operations that hang. Only these operations enter the history as they happen.
    Stream,
    /// Each process asks only its own server.
    RollCall,
    /// Each process behaves like those of the plan's clients.
    Control,
}
