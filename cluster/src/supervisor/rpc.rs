//! The supervisor's RPC requests and responses.

use std::collections::BTreeMap;

use paxosctl_engine::under_test::{Action, Effect, ServerQuery};
use serde::{Deserialize, Serialize};

use super::dashboard_feed::DashboardData;
use crate::program::backend::external::{EnterInfo, NodeSummary, SystemStatus};
use crate::program::state::ActiveFaults;

/// A request to a supervisor.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// Gets the cluster's status.
    Look,
    /// Gets the dashboard's additional data, with operations from line number `since` on. `client` starts or stops the
    /// client that generates them. Supervisors of earlier releases reject this.
    Watch { since: u64, client: Option<bool> },
    /// Gets the server with the highest replication position.
    Ahead,
    /// Gets the leader of a role, a shard or a key.
    Locate(ServerQuery),
    /// Executes an action. The active faults are recorded in the same step, so that no fault goes unrecorded, however
    /// the requesting command exits.
    Act {
        action: Action,
        in_force: ActiveFaults,
    },
    /// Records the active faults.
    Note(ActiveFaults),
    /// Gets the data for running a command in this node.
    Enter { node: String },
    /// Stops the cluster.
    End,
}

/// A supervisor's response.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Response {
    Seen(Box<ClusterStatus>),
    Sight(Box<DashboardData>),
    Ahead(Option<String>),
    Located(Result<String, String>),
    Done {
        effect: Effect,
        /// Restarted servers that are not ready yet, each with the reason.
        late: Vec<(String, String)>,
    },
    Noted,
    Way(Box<EnterInfo>),
    Ended,
    /// The request failed, for this reason.
    Refused(String),
}

/// Status of a supervised cluster.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ClusterStatus {
    pub status: SystemStatus,
    /// The servers and sidecars. Empty from supervisors of earlier releases.
    #[serde(default)]
    pub nodes: Vec<NodeSummary>,
    /// The leader of each group whose role has a probe.
    #[serde(default)]
    pub role_leaders: BTreeMap<String, Option<String>>,
    pub in_force: ActiveFaults,
    /// Number of packets that each link fault affected.
    pub hits: BTreeMap<String, u64>,
    /// Whether the supervisor is busy with another request, so that this status is from before it.
    pub is_busy: bool,
    #[serde(default)]
    pub published: Vec<super::PortMapping>,
}
