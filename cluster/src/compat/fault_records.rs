//! The record of a cluster's manual faults, whose header holds a released system.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use paxosctl_chaos::fault::FaultKind;
use paxosctl_chaos::internal::{Convert, released};
use paxosctl_chaos::plan::Plan;
use paxosctl_chaos::system::System;
use paxosctl_chaos::under_test::NodeChange;
use paxosctl_chaos::workload::Model;
use paxosctl_chaos::{convert_enum, convert_struct};
use paxosctl_tables::ServerId;
use serde::{Deserialize, Serialize};

use crate::program::exit::Failure;
use crate::program::state::{
    self as working, Clusters, RawFault, RunningCluster, SupervisedCluster,
};

/// A line of `faults.jsonl`. Times are microseconds since the cluster became ready.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum FaultRecord {
    /// The header line, which identifies the cluster.
    Cluster(RecordHeader),
    Break {
        at_us: u64,
        done_us: u64,
        fault: String,
        typed: RawFault,
        /// Description as the run loop prints it: `kill leader`.
        words: String,
        /// The nodes or links that the selector resolved to.
        resolved: Vec<String>,
        /// The leader just before the fault.
        leader: Option<String>,
        changes: Vec<NodeChange>,
    },
    Heal {
        at_us: u64,
        done_us: u64,
        words: String,
        /// IDs of the link and disk faults that this step healed.
        links: Vec<String>,
        changes: Vec<NodeChange>,
    },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RecordHeader {
    pub version: u32,
    pub name: String,
    pub plan: PathBuf,
    /// The highest server ID.
    pub servers: u16,
    /// Servers with a lower ID that had already left.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub absent: BTreeSet<ServerId>,
    /// Parent of the nodes' directories. Empty in records of older versions.
    #[serde(default)]
    pub nodes: PathBuf,
    /// Time at which the cluster became ready, on the machine's monotonic clock.
    pub ready_us: u64,
    /// The same instant on the wall clock, in milliseconds since the Unix epoch.
    pub ready_ms: u64,
    /// `None` for the chat.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<Box<ExternalSystem>>,
}

/// An external system and its workload.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ExternalSystem {
    pub system: System,
    pub workload: Model,
    /// Initial clock offsets, in microseconds.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub clocks: BTreeMap<ServerId, i64>,
}

impl RecordHeader {
    /// The system that the cluster runs.
    pub fn system(&self) -> &System {
        match &self.subject {
            None => &System::Chat,
            Some(subject) => &subject.system,
        }
    }

    /// The header for a chat that has just become ready.
    pub fn now(cluster: &RunningCluster) -> RecordHeader {
        released(working::RecordHeader::now(cluster))
    }

    /// The header for an external system that was started from `plan` and has just become ready.
    pub fn for_external(cluster: &SupervisedCluster, plan: &Plan) -> RecordHeader {
        released(working::RecordHeader::for_external(
            cluster,
            &plan.to_engine(),
        ))
    }
}

impl FaultRecord {
    /// The observed changes.
    pub fn changes(&self) -> &[NodeChange] {
        match self {
            FaultRecord::Cluster(_) => &[],
            FaultRecord::Break { changes, .. } | FaultRecord::Heal { changes, .. } => changes,
        }
    }

    pub fn at_us(&self) -> u64 {
        match self {
            FaultRecord::Cluster(_) => 0,
            FaultRecord::Break { at_us, .. } | FaultRecord::Heal { at_us, .. } => *at_us,
        }
    }
}

convert_enum!(FaultRecord = working::FaultRecord {
    Cluster(; header), Break { at_us, done_us, fault, typed, words, resolved, leader, changes },
    Heal { at_us, done_us, words, links, changes }
});
convert_struct!(RecordHeader = working::RecordHeader {
    version, name, plan, servers, absent, nodes, ready_us, ready_ms; subject
});
convert_struct!(ExternalSystem = working::ExternalSystem { clocks; workload, system });

impl RawFault {
    /// The kind of the fault, if it is known.
    pub fn kind(&self) -> Option<&'static FaultKind> {
        released(self.fault_kind())
    }
}

impl Clusters {
    /// Starts the record of a cluster that has just become ready.
    pub fn begin_record(&self, header: &RecordHeader) -> Result<(), Failure> {
        self.begin_fault_records(&header.to_engine())
    }

    /// Appends a manual step to the cluster's record.
    pub fn record(&self, name: &str, record: &FaultRecord) -> Result<(), Failure> {
        self.append_fault_record(name, &record.to_engine())
    }

    /// The header and the manual steps since the cluster became ready; `None` if no cluster of this name ever ran.
    pub fn records(&self, name: &str) -> Result<Option<(RecordHeader, Vec<FaultRecord>)>, Failure> {
        let records = self.fault_records(name)?;
        Ok(records.map(|(header, steps)| (released(header), released(steps))))
    }
}
