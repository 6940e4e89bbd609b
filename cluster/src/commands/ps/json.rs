//! The output of `ps --json`. Fields may be added, but never renamed or removed.

use serde::Serialize;

use super::StatusReport;
use crate::state::FaultId;
use crate::supervisor::{FaultCategory, PortMapping};

#[derive(Debug, Default, Serialize)]
pub(super) struct ClusterJson {
    /// `None` if no cluster is running.
    pub cluster: Option<String>,
    pub system: Option<String>,
    pub plan: Option<String>,
    pub nodes: Vec<NodeJson>,
    pub faults: Vec<FaultJson>,
    /// The remarks that `ps` prints below its tables.
    pub notes: Vec<String>,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct NodeJson {
    pub name: String,
    /// `server`, `sidecar` or `balancer`.
    pub kind: &'static str,
    /// The Compose service that the node runs.
    pub service: Option<String>,
    /// The server's role or shard in the system description, such as `brokers` or `data.2`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    pub state: String,
    pub role: Option<&'static str>,
    pub address: Option<String>,
    /// The node's ports that are published on loopback.
    pub published: Vec<PortMapping>,
    pub pids: Vec<u32>,
    /// External systems only, like `restarts`.
    pub uptime_ms: Option<u64>,
    pub restarts: Option<u64>,
    /// Only for a chat server that responds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub paxos: Option<PaxosJson>,
}

#[derive(Debug, Clone, Serialize)]
pub(super) struct PaxosJson {
    pub ballot: String,
    pub chosen: u64,
    pub messages: u64,
    pub clients: Vec<String>,
}

/// A fault in force.
#[derive(Debug, Serialize)]
pub(super) struct FaultJson {
    id: FaultId,
    kind: FaultCategory,
    description: String,
    /// Empty for a network fault.
    nodes: Vec<String>,
    /// The number of packets or messages that a network fault has affected.
    hits: Option<u64>,
}

impl ClusterJson {
    pub fn new(name: &str, plan: String, report: StatusReport) -> ClusterJson {
        let faults = report.faults.into_iter().map(|fault| {
            let hits = report.hits.get(&fault.id.to_string()).copied();
            FaultJson {
                id: fault.id,
                kind: fault.category,
                nodes: fault.nodes(),
                hits: (fault.category == FaultCategory::Network)
                    .then_some(hits.unwrap_or_default()),
                description: fault.description,
            }
        });
        ClusterJson {
            cluster: Some(name.to_owned()),
            system: Some(report.system.unwrap_or_else(|| "chat".to_owned())),
            plan: Some(plan),
            nodes: report.nodes,
            faults: faults.collect(),
            notes: report.notes,
        }
    }

    pub fn render(&self) -> String {
        serde_json::to_string_pretty(self).expect("strings and numbers serialize") + "\n"
    }
}
