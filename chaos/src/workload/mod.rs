//! Client operations and workloads, common to all systems.
//!
//! An *operation* is a client request, from its invocation to its completion. A *workload* is a set of operations, and
//! the [`Model`] that specifies their correct results.

mod generator;
mod kafka;
pub mod watch;

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value as Json;

pub(crate) use generator::{ELEMENTS_READ_PER_OPERATION, THIN_READS_ABOVE};
pub use generator::{OpGenerator, SharedKeys};
pub use kafka::{KafkaGenerator, KafkaOptions};
pub use paxosctl_judge::interner;
pub use paxosctl_judge::workloads::{ACCOUNTS, JepsenWorkload, Model, OpKind, Outcome, Workload};

/// An operation that a client is to execute.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Operation {
    #[serde(rename = "f")]
    pub function: OpKind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<Json>,
    #[serde(
        default,
        deserialize_with = "deserialize_present",
        skip_serializing_if = "Option::is_none"
    )]
    pub value: Option<Json>,
}

/// Deserializes an explicit `null` as `Some`, because the operation writes that value.
fn deserialize_present<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Json>, D::Error> {
    Json::deserialize(from).map(Some)
}

/// Operation mix and key distribution of a load.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct OpMix {
    /// Number of keys.
    pub keys: u32,
    /// Exponent of the Zipf distribution, which favours the first keys; `None` for uniform.
    pub zipf: Option<f64>,
    /// Operation kinds with their positive weights.
    pub mix: Vec<(OpKind, u32)>,
    /// Whether the plan spells out the default mix of a set or a log, which then keeps its weights at any size.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_pinned: bool,
}

impl OpMix {
    pub fn new(keys: u32, mix: Vec<(OpKind, u32)>) -> OpMix {
        OpMix {
            keys,
            zipf: None,
            mix,
            is_pinned: false,
        }
    }

    /// The default mix of a set or a log. Reads are rare, because each returns the whole collection.
    pub(crate) fn of_collection(model: Model) -> Option<[(OpKind, u32); 2]> {
        let write = match model {
            Model::Set => OpKind::Add,
            Model::Log => OpKind::Append,
            _ => return None,
        };
        Some([(OpKind::Read, 1), (write, 20)])
    }

    /// Whether reads become rarer as the collection grows.
    pub(crate) fn thins_reads(&self, model: Model) -> bool {
        !self.is_pinned && OpMix::of_collection(model).is_some_and(|default| self.mix == default)
    }

    pub(crate) fn has(&self, wanted: OpKind) -> bool {
        self.mix.iter().any(|(kind, _)| *kind == wanted)
    }
}

impl fmt::Display for OpMix {
    /// `read 2, write 2, cas 1 on 20 keys`
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self.mix.as_slice() {
            [(only, _)] => f.write_str(only.as_str())?,
            several => {
                let parts = several.iter();
                let parts =
                    parts.map(|(function, weight)| format!("{} {weight}", function.as_str()));
                f.write_str(&parts.collect::<Vec<_>>().join(", "))?;
            }
        }
        match self.keys {
            0 | 1 => Ok(()),
            keys => write!(f, " on {keys} keys"),
        }
    }
}

/// Invocation of an operation.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Call {
    pub at_us: u64,
    /// Unique within the run.
    pub id: u64,
    /// The node: `ann`, `load1`.
    pub client: String,
    /// Logical process. It runs one operation at a time, and none after an indeterminate one.
    pub process: u64,
    #[serde(flatten)]
    pub operation: Operation,
}

/// Completion of an operation, which may be indeterminate.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Return {
    pub at_us: u64,
    /// Id of the invocation.
    pub id: u64,
    pub outcome: Outcome,
    /// The value read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Json>,
    /// Reason that the operation failed or is indeterminate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The server that answered, or to which an operation without success was sent. Older histories name it only for a success.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// For session guarantees: the session in which the operation completed, identified by the id of its first
    /// operation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<u64>,
}

impl Operation {
    /// Whether the operation is read-only.
    pub fn only_reads(&self) -> bool {
        let steps = self.value.as_ref().and_then(Json::as_array);
        match (self.function, steps) {
            (OpKind::Txn, Some(steps)) => steps.iter().all(|step| step[0] == "r"),
            (function, _) => function.is_read_only(),
        }
    }
}

/// `write x 3`
impl std::fmt::Display for Operation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.function.as_str())?;
        for part in self.key.iter().chain(&self.value) {
            match part {
                Json::String(text) => write!(f, " {text}")?,
                other => write!(f, " {other}")?,
            }
        }
        Ok(())
    }
}
