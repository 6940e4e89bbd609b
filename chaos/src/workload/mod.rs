//! Client operations and workloads, common to all systems.
//!
//! An *operation* is a client request, from its invocation to its completion. A *workload* is a set of operations, and
//! the [`Model`] that specifies their correct results. Each workload is declared in a file of its own, as a
//! [`WorkloadSpec`], and listed in [`ModelExt::spec`].

mod bank;
mod commands;
mod counter;
mod echo;
mod generator;
mod kafka;
mod list_append;
mod log;
mod long_fork;
mod mutex;
mod queue;
mod register;
mod rw_register;
mod set;
mod smoke;
mod spec;
mod unique_ids;
pub mod watch;

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value as Json;

pub(crate) use generator::{ELEMENTS_READ_PER_OPERATION, THIN_READS_ABOVE};
pub use generator::{OpGenerator, SharedKeys};
pub use kafka::{KafkaGenerator, KafkaOptions};
pub use paxosctl_judge::interner;
pub use paxosctl_judge::workloads::{
    ACCOUNTS, FailureClass, JepsenWorkload, Model, OpKind, Outcome, Workload,
};
pub use smoke::{ExpectedResponse, SmokeOp, SmokeTest};
use spec::{Argument, CheckProfile, SearchProfile};
pub(crate) use spec::{DEFAULT_KEYS, DecidingChecks, ProbeWrite};
pub use spec::{Readback, SessionState, WorkloadSpec};

/// Links a [`Model`], which the judge's crate defines, to its declaration.
pub trait ModelExt {
    fn spec(self) -> &'static WorkloadSpec;
}

impl ModelExt for Model {
    fn spec(self) -> &'static WorkloadSpec {
        match self {
            Model::Register => &register::REGISTER,
            Model::Set => &set::SET,
            Model::Log => &log::LOG,
            Model::Queue => &queue::QUEUE,
            Model::Counter => &counter::COUNTER,
            Model::Echo => &echo::ECHO,
            Model::UniqueIds => &unique_ids::UNIQUE_IDS,
            Model::ListAppend => &list_append::LIST_APPEND,
            Model::RwRegister => &rw_register::RW_REGISTER,
            Model::Stream => &kafka::KAFKA,
            Model::Mutex => &mutex::MUTEX,
            Model::Bank => &bank::BANK,
            Model::LongFork => &long_fork::LONG_FORK,
            Model::Watch => &watch::WATCH,
            Model::Commands => &commands::COMMANDS,
        }
    }
}

/// The workload that a plan or a description selects by this name. Maelstrom's workloads have names of their own.
pub fn named(name: &str) -> Option<Model> {
    let mut all = Model::describable().chain([Model::Commands]);
    all.find(|model| model.as_str() == name)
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

    /// Whether reads become rarer as the collection grows.
    pub(crate) fn thins_reads(&self, model: Model) -> bool {
        let spec = model.spec();
        !self.is_pinned && spec.readback == Readback::Collection && self.mix == spec.default_mix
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
    /// The class of a definite failure, if it is known. Older histories have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<FailureClass>,
}

impl Operation {
    /// The value, or `null` if there is none.
    fn argument(&self) -> &Json {
        self.value.as_ref().unwrap_or(&Json::Null)
    }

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
