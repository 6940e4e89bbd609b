//! The traffic of a plan.

use std::time::Duration;

use paxosctl_engine as engine;
use paxosctl_engine::stored;
use paxosctl_node::client::{Arrivals, Burst, ChatLoad, Mix, Pace};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::internal::Convert;
use crate::plan::Learned;
use crate::workload::{OpMix, Operation};
use crate::{convert_enum, convert_struct};

/// A stream of operations from many sessions in one process.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Load {
    pub clients: u32,
    /// Operations per second over all sessions. `None` without a burst is a closed loop: each session starts its next
    /// operation after the previous response.
    pub rate: Option<f64>,
    #[serde(default)]
    pub arrivals: Arrivals,
    #[serde(default)]
    pub burst: Option<Burst>,
    #[serde(default)]
    pub mix: Mix,
    /// The workload for an external system, which ignores `mix`.
    #[serde(default)]
    pub work: Option<OpMix>,
    /// Inclusive range of text lengths in bytes. For an external system, the size of values, where 0 means no padding.
    pub bytes: (u32, u32),
    /// Duration of the load.
    pub lasts: Duration,
    /// 0 in a plan; the run loop derives it from the run's seed.
    pub seed: u64,
}

convert_struct!(Load = engine::plan::Load {
    clients, rate, arrivals, burst, bytes, lasts, seed; work
} into_engine(mix) {
    let (mix, kafka) = stored::load::decode_mix(mix, work.is_some());
    let watch = Default::default();
} from_engine(mix, kafka, watch) {
    // `plan::parse` refuses the workload that these options belong to.
    let _ = watch;
    let mix = stored::load::encode_mix(mix, kafka);
});

impl Load {
    /// The arrival pattern of the load's operations.
    pub fn pace(&self) -> Pace {
        self.to_engine().pace()
    }

    /// Converts to the chat client's load configuration.
    pub fn to_chat_load(&self) -> ChatLoad {
        self.to_engine().to_chat_load()
    }
}

/// One line of traffic.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Traffic {
    pub at: Duration,
    /// Line in the plan file, from 1; for a line of a script, that of the `script` key.
    pub line: usize,
    pub what: TrafficAction,
}

convert_struct!(Traffic = engine::plan::Traffic { at, line; what });

impl Traffic {
    /// The end time: a load has a duration, and everything else is instantaneous.
    pub fn ends(&self) -> Duration {
        match &self.what {
            TrafficAction::Load { load, .. } => self.at + load.lasts,
            _ => self.at,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum TrafficAction {
    Say {
        client: String,
        text: String,
        /// The clients that must receive the message within the given time; empty for no requirement.
        seen_by: Vec<String>,
        within: Option<Duration>,
        /// Time bounds for servers to have the message in their logs.
        #[serde(default)]
        learned: Vec<Learned>,
    },
    Join {
        client: String,
    },
    Leave {
        client: String,
    },
    Read {
        client: String,
    },
    /// One operation on an external system. The id of its call is its zero-based index in the traffic.
    Do {
        client: String,
        operation: Operation,
        /// The value that it must read; `null` means absent.
        #[serde(default, with = "or_nothing")]
        sees: Option<Json>,
        /// Whether it starts upon the response to the previous operation in the traffic. Its `at` is then that
        /// operation's.
        follows: bool,
    },
    /// `name` is the node name of the load's process: `load1`, `load2`, …
    Load {
        name: String,
        load: Load,
    },
}

convert_enum!(TrafficAction = engine::plan::TrafficAction {
    Say { client, text, seen_by, within, learned }, Join { client }, Leave { client },
    Read { client }, Do { client, sees, follows; operation }, Load { name; load }
});

/// Stores an optional JSON value as a list of at most one, so that `null` differs from no value.
mod or_nothing {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use serde_json::Value as Json;

    pub fn serialize<S: Serializer>(value: &Option<Json>, to: S) -> Result<S::Ok, S::Error> {
        value.as_ref().map(|value| [value]).serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Json>, D::Error> {
        let wrapped = Option::<[Json; 1]>::deserialize(from)?;
        Ok(wrapped.map(|[value]| value))
    }
}
