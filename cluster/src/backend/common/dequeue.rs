//! Defines the responses to a dequeue that mean an empty queue.

use paxosctl_engine::workload::Outcome;
use serde_json::Value as Json;

/// Whether a dequeue found no element: it succeeded without a value, or failed with one of Jepsen's two words for that.
/// Any other failure says nothing about the queue.
pub fn is_empty_dequeue(outcome: Outcome, value: Option<&Json>, error: Option<&str>) -> bool {
    match outcome {
        Outcome::Ok => value.is_none_or(Json::is_null),
        Outcome::Fail => matches!(error, Some("empty" | "exhausted")),
        Outcome::Unknown => false,
    }
}
