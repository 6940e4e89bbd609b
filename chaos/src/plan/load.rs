//! The load in a plan, and its conversion for clients.

use std::time::Duration;

use paxosctl_node::client::{ChatLoad, Pace};
use serde::{Deserialize, Serialize};

use super::{Arrivals, Burst, Mix};
use crate::workload::watch::WatchOptions;
use crate::workload::{KafkaOptions, OpMix};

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
    #[serde(default, skip_serializing_if = "KafkaOptions::is_default")]
    pub kafka: KafkaOptions,
    #[serde(default, skip_serializing_if = "WatchOptions::is_default")]
    pub watch: WatchOptions,
    /// Inclusive range of text lengths in bytes. For an external system, the size of values, where 0 means no padding.
    pub bytes: (u32, u32),
    /// Duration of the load.
    pub lasts: Duration,
    /// 0 in a plan; the run loop derives it from the run's seed.
    pub seed: u64,
}

impl Load {
    /// The arrival pattern of the load's operations.
    pub fn pace(&self) -> Pace {
        Pace {
            sessions: self.clients,
            rate: self.rate,
            arrivals: self.arrivals,
            burst: self.burst,
            lasts: self.lasts,
        }
    }

    /// Operations per second, with those of the bursts. `None` for a closed loop.
    pub fn mean_rate(&self) -> Option<f64> {
        let bursts = self
            .burst
            .map(|burst| f64::from(burst.of) * 1000.0 / burst.every_ms as f64);
        self.rate
            .into_iter()
            .chain(bursts)
            .reduce(|steady, bursts| steady + bursts)
    }

    /// Help for a load that is too large: ``lower `rate` or `for` ``. It names the keys that set this load's rate, and `more`.
    pub(crate) fn advice(&self, more: &[&str]) -> String {
        let mut keys = Vec::from_iter(self.rate.and(Some("rate")));
        keys.extend(self.burst.and(Some("burst")));
        keys.extend(keys.is_empty().then_some("clients"));
        match &[&keys, more].concat()[..] {
            [first @ .., last] if !first.is_empty() => {
                format!("lower `{}` or `{last}`", first.join("`, `"))
            }
            only => format!("lower `{}`", only.concat()),
        }
    }

    /// Converts to the chat client's load configuration.
    pub fn to_chat_load(&self) -> ChatLoad {
        ChatLoad {
            pace: self.pace(),
            mix: self.mix,
            bytes: self.bytes,
            seed: self.seed,
        }
    }
}
