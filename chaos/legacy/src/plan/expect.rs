//! The `expect` section of a plan.

use std::time::Duration;

use paxosctl_engine as engine;
use serde::{Deserialize, Serialize};

use crate::convert_struct;
use crate::internal::Convert;
use crate::plan::{AckLatency, MinTraffic};

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Expect {
    pub converged_within: Option<Duration>,
    /// Minimum fraction of messages that must be acknowledged by the end, from 0 to 1.
    pub acked: Option<f64>,
    /// Maximum time without any acknowledgement while requests are pending.
    pub unavailable_max: Option<Duration>,
    pub ack_latency: AckLatency,
    /// The ids of faults during which no message that was sent may be acknowledged.
    pub no_ack_during: Vec<String>,
    /// Clients that must have been notified that there is no quorum.
    pub told_no_majority: Vec<String>,
    /// Clients that must have been rerouted at least once.
    pub rerouted: Vec<String>,
    /// Maximum time from a heal to the next acknowledgement.
    #[serde(default)]
    pub recovered_within: Option<Duration>,
    #[serde(default)]
    pub traffic: MinTraffic,
    /// The ids of faults during which no message that was sent may be chosen.
    #[serde(default)]
    pub nothing_chosen_during: Vec<String>,
    /// The checks that are to be violated, because the plan shows a known fault of its system: then
    /// the run passes if exactly these are. An entry such as `agreement or lost` asks for at least one of its checks.
    #[serde(default)]
    pub violated: Vec<String>,
    /// The anomalies that the transactions must show. No other anomaly that the claim forbids may occur.
    #[serde(default)]
    pub anomalies: Vec<String>,
    /// Limits on the time until an element of a set is in every read.
    #[serde(default)]
    pub stable_latency: AckLatency,
    /// Maximum average number of server-to-server messages per operation.
    #[serde(default)]
    pub messages_per_op: Option<f64>,
}

convert_struct!(Expect = engine::plan::Expect {
    converged_within, acked, unavailable_max, ack_latency, no_ack_during, told_no_majority, rerouted, recovered_within,
    traffic, nothing_chosen_during, violated, anomalies, stable_latency, messages_per_op
} into_engine() {
    let (error_rate, growth) = Default::default();
} from_engine(error_rate, growth) {
    // Only a saved run gets here with these limits.
    let _ = (error_rate, growth);
});

impl Expect {
    /// Whether the plan expects violations, but not of this check.
    pub fn omits(&self, check: &str) -> bool {
        self.to_engine().omits(check)
    }
}
