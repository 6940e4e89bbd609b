//! A simulated node, and its process while it runs.

use std::collections::{BTreeMap, VecDeque};

use paxosctl_faults::ServerId;
use paxosctl_node::client::ClientRequest;
use paxosctl_node::net_faults::NodeLinks;

use super::balancer::BalancerProcess;
use super::client::ClientProcess;
use super::disk::{Directory, SimDisk};
use super::members::PendingChange;
use super::network::{Route, RouteState};
use super::queue::{NodeIndex, ProcessRun, SimEvent};
use super::server::ServerProcess;
use crate::plan::Load;
use crate::under_test::{ExpectedExit, NodeState};

/// Number of log lines kept per node.
const MAX_LOG_LINES: usize = 20;

pub(super) struct SimNode {
    pub name: String,
    pub role: NodeRole,
    index: NodeIndex,
    /// Number of times that its process was started.
    pub runs: u32,
    pub state: ProcessState,
    pub paused: bool,
    /// Events deferred while the node is paused.
    pub backlog: VecDeque<SimEvent>,
    /// The unread requests to each run of a client. It reads them in order, as from a pipe.
    pub input: BTreeMap<u32, VecDeque<ClientRequest>>,
    pub ending: ExpectedExit,
    /// Membership change that is not complete yet.
    pub pending_change: Option<PendingChange>,
    pub reported: ReportedState,
    pub directory: Directory,
    /// Incarnation of the node's first disk.
    pub first_incarnation: Option<u64>,
    /// Snapshot of the WAL from the last process start.
    pub previous_log: Option<SimDisk>,
    /// Snapshot of the WAL from when the server was first ready to vote, for `roll_back`.
    pub log_snapshot: Option<SimDisk>,
    log_lines: VecDeque<String>,
}

#[derive(Debug, Clone)]
pub(super) enum NodeRole {
    Balancer,
    Server(ServerId),
    Client,
    Load(Load),
}

pub(super) enum ProcessState {
    Down {
        status: String,
    },
    /// The process was spawned but does not run yet.
    Starting,
    Running(Box<Process>),
}

/// State reported by a node's current process.
#[derive(Debug, Default)]
pub(super) struct ReportedState {
    pub ready: bool,
    pub joined: bool,
    /// Whether the server votes.
    pub votes: bool,
    /// Host fault rules that took effect.
    pub hit_rules: Vec<String>,
}

pub(super) struct Process {
    pub pid: u32,
    pub started_us: u64,
    pub links: NodeLinks,
    pub routes: BTreeMap<Route, RouteState>,
    pub kind: ProcessKind,
    /// Deadline of the process's timer.
    pub wake_us: Option<u64>,
    /// Time at which the effects of its pending inputs are executed.
    pub flush_us: Option<u64>,
    /// Number of further effects after which the process is killed.
    pub effects_until_kill: Option<u32>,
}

pub(super) enum ProcessKind {
    Balancer(Box<BalancerProcess>),
    Server(Box<ServerProcess>),
    Client(Box<ClientProcess>),
}

impl Process {
    /// Whether outgoing messages are queued until the connection is open.
    pub fn queues_while_dialling(&self) -> bool {
        matches!(self.kind, ProcessKind::Client(_))
    }
}

impl SimNode {
    pub fn new(index: NodeIndex, name: String, role: NodeRole) -> SimNode {
        SimNode {
            name,
            role,
            index,
            runs: 0,
            state: ProcessState::Down {
                status: String::new(),
            },
            paused: false,
            backlog: VecDeque::new(),
            input: BTreeMap::new(),
            ending: ExpectedExit::Unasked,
            pending_change: None,
            reported: ReportedState::default(),
            directory: Directory::default(),
            first_incarnation: None,
            previous_log: None,
            log_snapshot: None,
            log_lines: VecDeque::new(),
        }
    }

    /// The node's current or most recent process.
    pub fn current_run(&self) -> ProcessRun {
        ProcessRun {
            node: self.index,
            number: self.runs,
        }
    }

    pub fn is_down(&self) -> bool {
        matches!(self.state, ProcessState::Down { .. })
    }

    pub fn is_server(&self) -> bool {
        matches!(self.role, NodeRole::Server(_))
    }

    /// Exit status, if the process has exited.
    pub fn status(&self) -> Option<&str> {
        match &self.state {
            ProcessState::Down { status } => Some(status),
            ProcessState::Starting | ProcessState::Running(_) => None,
        }
    }

    /// Whether the node was started and has not left since.
    pub fn exists(&self) -> bool {
        self.runs > 0 && !self.has_left()
    }

    /// Whether the node left permanently.
    pub fn has_left(&self) -> bool {
        self.ending == ExpectedExit::InOrder && self.is_down()
    }

    /// The node's state, for checking an action's preconditions.
    pub fn node_state(&self) -> NodeState {
        match self.state {
            ProcessState::Down { .. } if self.has_left() => NodeState::Left,
            ProcessState::Down { .. } => NodeState::Down,
            _ if self.paused => NodeState::Paused,
            _ => NodeState::Running,
        }
    }

    /// Appends a log line, dropping the oldest if necessary.
    pub fn log(&mut self, line: String) {
        if self.log_lines.len() == MAX_LOG_LINES {
            self.log_lines.pop_front();
        }
        self.log_lines.push_back(line);
    }

    pub fn last_lines(&self) -> Vec<String> {
        self.log_lines.iter().cloned().collect()
    }

    pub fn process(&mut self) -> Option<&mut Process> {
        match &mut self.state {
            ProcessState::Running(process) => Some(process),
            ProcessState::Down { .. } | ProcessState::Starting => None,
        }
    }
}
