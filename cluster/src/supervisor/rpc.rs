//! The supervisor's RPC requests and responses. A change to them needs a new `CONTROL_VERSION`.

use std::collections::BTreeMap;
use std::time::Duration;

use paxosctl_engine::fault::{FaultEffect, FaultSpec};
use paxosctl_engine::schedule::{ClusterView, ResolvedTarget};
use paxosctl_engine::under_test::{Action, NodeChange, ServerQuery};
use paxosctl_node::io::ServerAddresses;
use serde::{Deserialize, Serialize};

use super::dashboard_feed::DashboardData;
use super::faults::ManualFault;
use crate::backend::external::{EnterInfo, NodeSummary, SystemStatus};
use crate::exit::Failure;
use crate::progress::describe_step;
use crate::state::{FaultId, RawFault};

/// A request to a supervisor.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    Status,
    /// Gets the dashboard's additional data, with operations from line number `since` on. `client` starts or stops the
    /// client that generates them.
    Watch {
        since: u64,
        client: Option<bool>,
    },
    /// Gets the leader of a role, a shard or a key; without a query, the server with the highest replication position.
    Locate(Option<ServerQuery>),
    /// The responses are `Accepted`, any number of `Progress`, and `Done`. A timed fault that took effect has a second
    /// `Done` when it ends.
    Inject(Box<FaultRequest>),
    Heal(HealScope),
    /// Resumes nodes, whichever faults paused them.
    Resume {
        description: String,
        nodes: Vec<String>,
    },
    /// Waits until every node is ready, apart from those that a fault keeps down or paused.
    AwaitReady {
        timeout: Duration,
    },
    /// Gets the data for running a command in this node.
    Enter {
        node: String,
    },
    /// Stops the cluster. The supervisors of all releases know this name.
    #[serde(rename = "end")]
    Stop,
}

/// A fault to inject.
#[derive(Debug, Serialize, Deserialize)]
pub struct FaultRequest {
    /// The fault as the user gave it.
    pub raw: RawFault,
    /// The fault as the run loop prints it: `kill leader`.
    pub description: String,
    pub action: FaultAction,
    /// The time from the end of the injection to the heal.
    pub lasts: Option<Duration>,
    /// The leader when the target was resolved.
    pub leader: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum FaultAction {
    Fault {
        spec: FaultSpec,
        target: ResolvedTarget,
        seed: u64,
    },
    /// The part of a membership change that is still to be done.
    Members(Action),
}

/// The faults that a heal ends.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum HealScope {
    All,
    /// All faults, as far as they affect these nodes.
    Nodes(Vec<String>),
    Fault(FaultId),
}

/// A supervisor's response.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Response {
    Status(Box<ClusterStatus>),
    Dashboard(Box<DashboardData>),
    /// The server, or the reason that it is not known.
    Located(Result<String, String>),
    Accepted(FaultId),
    /// The condition that a membership change waits for.
    Progress(String),
    Done(Report),
    /// The reasons that the cluster is not ready, if any.
    Missing(Vec<String>),
    Entry(Box<EnterInfo>),
    #[serde(rename = "ended")]
    Stopped,
    Refused(Failure),
}

/// The outcome of an injection or a heal.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Report {
    pub steps: Vec<Step>,
    /// The faults that a heal ended.
    pub healed: Vec<FaultId>,
    pub notes: Vec<String>,
    /// The reason that the request was not carried out in full.
    pub error: Option<String>,
}

/// The observed changes of one part of an injection or a heal.
#[derive(Debug, Serialize, Deserialize)]
pub struct Step {
    pub description: String,
    /// The nodes or links.
    pub targets: Vec<String>,
    pub changes: Vec<NodeChange>,
}

/// Status of a supervised cluster.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ClusterStatus {
    /// For the chat, without the leader and the clients, which only its servers know.
    pub view: ClusterView,
    pub faults: Vec<ManualFault>,
    pub disks: DiskSupport,
    /// The chat's servers.
    pub addresses: ServerAddresses,
    pub external: ExternalStatus,
}

/// The part of the status that only an external system has.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ExternalStatus {
    pub status: SystemStatus,
    /// The servers and sidecars.
    pub nodes: Vec<NodeSummary>,
    /// The leader of each group whose role has a probe.
    pub role_leaders: BTreeMap<String, Option<String>>,
    /// Number of packets that each link fault affected.
    pub hits: BTreeMap<String, u64>,
    pub published: Vec<super::PortMapping>,
}

/// The disk faults that a cluster's storage supports.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum DiskSupport {
    /// The chat's servers inject faults into their own WAL.
    ChatWal {
        /// Whether the servers track unsynced data and have a snapshot from when the cluster became ready.
        can_roll_back: bool,
    },
    #[default]
    Plain,
    Breakable {
        /// Whether a snapshot exists from when the cluster became ready.
        has_snapshots: bool,
    },
}

impl FaultAction {
    /// `None` for a membership change.
    pub fn effect(&self) -> Option<FaultEffect> {
        match self {
            FaultAction::Fault { spec, .. } => Some(spec.effect()),
            FaultAction::Members(_) => None,
        }
    }

    /// The nodes or links that the fault acts on.
    pub fn targets(&self) -> Vec<String> {
        match self {
            FaultAction::Fault { target, .. } => target.names(),
            FaultAction::Members(action) => action.nodes().unwrap_or_default().to_vec(),
        }
    }
}

impl Report {
    /// A report of nothing but a note.
    pub fn note(text: String) -> Report {
        Report {
            notes: vec![text],
            ..Report::default()
        }
    }

    pub fn changes(&self) -> impl Iterator<Item = &NodeChange> {
        self.steps.iter().flat_map(|step| &step.changes)
    }

    /// Whether a node changed, or a fault ended.
    pub fn has_effect(&self) -> bool {
        let is_change = |change: &NodeChange| !matches!(change, NodeChange::Nothing { .. });
        !self.healed.is_empty() || self.changes().any(is_change)
    }
}

impl Step {
    /// The step as the run loop prints it.
    pub fn line(&self) -> String {
        describe_step(&self.description, &self.targets, &self.changes)
    }
}
