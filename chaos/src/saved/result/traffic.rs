//! The counts and latencies of a run's traffic, in total and by client.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::under_test::is_zero;

/// The clients' writes and their outcomes: messages for the chat, and operations other than reads for an external
/// system.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TrafficSummary {
    pub sent: u64,
    pub acked: u64,
    /// Indeterminate writes: those without a response.
    pub unknown: u64,
    /// For the chat, the indeterminate messages that are in the log.
    pub unknown_in_log: u64,
    pub reads: u64,
    /// Operations that definitely did not take effect; always 0 for the chat.
    #[serde(default)]
    pub failed: u64,
    /// The failed writes that a healthy server refuses too, such as a `cas` that found another value.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub refused: u64,
    /// The probe's acknowledged writes. The checks count them, but `sent` and `acked` do not.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub probe_acked: u64,
    pub latency: Option<Latency>,
    /// The longest outage: the longest period without an acknowledgement while one was required.
    pub longest_gap_us: Option<u64>,
    /// The start of that period.
    pub longest_gap_at_us: Option<u64>,
    /// For Maelstrom nodes, the messages sent on their network.
    #[serde(default)]
    pub messages: Option<MessageCounts>,
    /// For a set whose reads may be stale, the stable latency of its elements.
    #[serde(default)]
    pub stable: Option<Stable>,
    /// Whether the operations are executions of the description's short load commands. Long ones are not counted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub counts_commands: bool,
    /// The load's calls, if it has a long command. Without a short command, `latency` is theirs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub calls: Option<CallTotals>,
}

/// Calls by their outcome.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CallTotals {
    pub succeeded: u64,
    pub refused: u64,
    pub failed: u64,
    pub unanswered: u64,
    /// The time from the first call to the last.
    pub period_us: u64,
}

/// Messages that were sent, including lost ones and excluding those that initialize the nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MessageCounts {
    pub all: u64,
    /// The messages from one server to another.
    pub between_servers: u64,
    /// The number of client operations, including reads.
    pub operations: u64,
    /// The number of messages of each body type.
    pub types: BTreeMap<String, u64>,
}

/// Stable latency: the time from when an element was acknowledged or first read until the last read that missed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Stable {
    pub latency: Latency,
    /// The number of elements that a read missed after they were known.
    pub stale: u64,
}

/// Exact nearest-rank percentiles of a latency.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Latency {
    pub p50_us: u64,
    pub p95_us: u64,
    pub p99_us: u64,
    pub max_us: u64,
}

/// One client process.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClientRow {
    pub client: String,
    /// The number of sessions: one for each start of a chat client, and many for a load.
    pub sessions: u64,
    pub sent: u64,
    pub acked: u64,
    pub unknown: u64,
    /// Operations that definitely did not take effect.
    #[serde(default)]
    pub failed: u64,
    /// For the chat, the messages delivered to the client in all its sessions.
    pub delivered: u64,
    /// The servers that the client used: in order of use if it has one session (for an external system only the first
    /// 20), and sorted by name if an external system's client has several.
    pub journey: Vec<String>,
    pub reroutes: u64,
}

/// An error that a client reported for failed or indeterminate operations.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ErrorRow {
    pub client: String,
    /// The number of operations.
    pub times: u64,
    pub error: String,
}
