//! The final state that nodes must reach, derived from the acknowledged operations.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_engine::workload::{Model, ModelExt, OpKind, Operation, Outcome, Readback};
use serde_json::Value as Json;

use super::protocol::Completion;

/// The acknowledged contents of sets, counters and logs.
#[derive(Debug, Default)]
pub struct ExpectedState {
    elements: BTreeSet<String>,
    sum: i64,
    /// Whether an indeterminate add makes other sums possible.
    is_indeterminate: bool,
    /// The highest acknowledged offset of each log.
    last_offsets: BTreeMap<String, i64>,
}

impl ExpectedState {
    pub fn record(&mut self, operation: &Operation, response: &Completion) {
        if let (OpKind::Send, Some(Json::String(log)), Some(sent)) =
            (operation.function, &operation.key, &response.value)
            && let Some(offset) = sent[0].as_i64()
        {
            let end = self.last_offsets.entry(log.clone()).or_insert(offset);
            *end = offset.max(*end);
        }
        let Some(value) = operation
            .value
            .as_ref()
            .filter(|_| operation.function == OpKind::Add)
        else {
            return;
        };
        match response.outcome {
            Outcome::Ok => {
                self.elements.insert(value.to_string());
                self.sum += value.as_i64().unwrap_or_default();
            }
            Outcome::Unknown => self.is_indeterminate = true,
            Outcome::Fail => {}
        }
    }

    /// Whether a consumer at these offsets has polled every acknowledged message.
    pub fn are_polled(&self, offsets: &BTreeMap<String, i64>) -> bool {
        let mut last_offsets = self.last_offsets.iter();
        last_offsets.all(|(log, end)| offsets.get(log).is_some_and(|next| next > end))
    }

    /// Whether this content of a node includes everything that was acknowledged.
    pub fn is_satisfied_by(&self, model: Model, content: &[String]) -> bool {
        match model.spec().readback {
            Readback::Sum => self.is_indeterminate || content == [self.sum.to_string()],
            _ => self
                .elements
                .iter()
                .all(|element| content.binary_search(element).is_ok()),
        }
    }
}

/// Normalizes a read value for comparison between replicas, ignoring element order.
pub fn normalize(value: &Json) -> Vec<String> {
    match value {
        Json::Array(elements) => {
            let mut elements: Vec<String> = elements.iter().map(Json::to_string).collect();
            elements.sort_unstable();
            elements
        }
        one => vec![one.to_string()],
    }
}
