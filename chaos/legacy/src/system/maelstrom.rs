//! The settings of Maelstrom nodes.

use std::time::Duration;

use paxosctl_engine as engine;
use serde::{Deserialize, Serialize};

use crate::internal::{Convert, released};
use crate::system::{Claim, LatencyDistribution, LogKind, Topology};
use crate::workload::Model;
use crate::{convert_enum, convert_struct};

/// The network and workload settings for Maelstrom nodes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct MaelstromConfig {
    pub workload: MaelstromWorkload,
    /// Mean latency between two servers, or a server and a service. Client messages have no latency.
    pub latency: Duration,
    #[serde(default)]
    pub spread: LatencyDistribution,
    #[serde(default)]
    pub topology: Topology,
    /// The isolation levels that transactions must have, by name; strict-serializable if there is none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub consistency: Vec<String>,
    /// Whether the first server is n1, not n0.
    #[serde(default)]
    pub from_n1: bool,
    /// Maximum number of reads and writes in a transaction; `None` for the default.
    #[serde(default)]
    pub max_txn_length: Option<u32>,
    /// Number of writes to a key before another key replaces it; `None` for the default.
    #[serde(default)]
    pub max_writes_per_key: Option<u64>,
    /// Whether time skips to the next event while every server is idle.
    #[serde(default)]
    pub fast: bool,
    /// The output to display during the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log: Vec<LogKind>,
}

convert_struct!(MaelstromConfig = engine::system::MaelstromConfig {
    latency, spread, topology, consistency, from_n1, max_txn_length, max_writes_per_key, fast,
    log; workload
});

/// A Maelstrom workload, which defines the requests and their correct responses.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MaelstromWorkload {
    Echo,
    UniqueIds,
    Broadcast,
    GSet,
    GCounter,
    PnCounter,
    #[default]
    LinKv,
    TxnListAppend,
    TxnRwRegister,
    Kafka,
}

convert_enum!(
    MaelstromWorkload = engine::system::MaelstromWorkload {
        Echo,
        UniqueIds,
        Broadcast,
        GSet,
        GCounter,
        PnCounter,
        LinKv,
        TxnListAppend,
        TxnRwRegister,
        Kafka
    }
);

impl MaelstromWorkload {
    pub const NAMES: [(&str, MaelstromWorkload); 10] = [
        ("echo", MaelstromWorkload::Echo),
        ("unique-ids", MaelstromWorkload::UniqueIds),
        ("broadcast", MaelstromWorkload::Broadcast),
        ("g-set", MaelstromWorkload::GSet),
        ("g-counter", MaelstromWorkload::GCounter),
        ("pn-counter", MaelstromWorkload::PnCounter),
        ("lin-kv", MaelstromWorkload::LinKv),
        ("txn-list-append", MaelstromWorkload::TxnListAppend),
        ("txn-rw-register", MaelstromWorkload::TxnRwRegister),
        ("kafka", MaelstromWorkload::Kafka),
    ];

    /// The name used in plans and on the command line.
    pub fn as_str(self) -> &'static str {
        self.into_engine().as_str()
    }

    /// The model that its operations are checked against.
    pub fn model(self) -> Model {
        self.into_engine().model().base()
    }

    /// The message types of client requests. The response to `read` is `read_ok`.
    pub fn requests(self) -> &'static [&'static str] {
        self.into_engine().requests()
    }

    /// The guarantee that the workload requires.
    pub fn claim(self) -> Claim {
        released(self.into_engine().claim())
    }
}
