//! Operations and their mixes, with the released kinds of operations.

use paxosctl_engine as engine;
use paxosctl_judge::workloads::OpKind;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value as Json;

use crate::convert_struct;
use crate::internal::{Convert, display_as_engine};

impl Convert for OpKind {
    type Engine = engine::workload::OpKind;

    fn into_engine(self) -> Self::Engine {
        self.into()
    }

    fn from_engine(kind: Self::Engine) -> OpKind {
        kind.base()
    }
}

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

convert_struct!(Operation = engine::workload::Operation { key, value; function });
display_as_engine!(Operation);

/// Deserializes an explicit `null` as `Some`, because the operation writes that value.
fn deserialize_present<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Json>, D::Error> {
    Json::deserialize(from).map(Some)
}

impl Operation {
    /// Whether the operation is read-only.
    pub fn only_reads(&self) -> bool {
        self.to_engine().only_reads()
    }

    /// The YAML key and value that request this operation in a plan. The value is JSON, which is valid YAML.
    pub fn to_plan_entry(&self) -> (&'static str, String) {
        self.to_engine().to_plan_entry()
    }

    #[doc(hidden)]
    pub fn written(&self) -> (&'static str, String) {
        self.to_plan_entry()
    }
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
}

convert_struct!(OpMix = engine::workload::OpMix { keys, zipf; mix } into_engine() {
    // This type always spells out its mix, so one that equals the default counts as the default.
    let is_pinned = false;
} from_engine(is_pinned) {
    let _ = is_pinned;
});
display_as_engine!(OpMix);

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

convert_struct!(Call = engine::workload::Call { at_us, id, client, process; operation });
