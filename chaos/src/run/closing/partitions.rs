//! Follows the partitions of the `kafka` workload, to tell which have stopped delivering their records.

use std::collections::BTreeMap;

use serde_json::Value as Json;

use super::interface::Completion;
use crate::workload::{OpKind, Operation};

/// The polls that must miss a waiting record before its partition is retried. A healthy consumer lags by a poll or two.
const MIN_MISSES: u32 = 3;

#[derive(Debug, Default)]
pub(super) struct Partitions {
    by_key: BTreeMap<String, Partition>,
    /// The binding of each consumer's latest poll, by its client and process.
    bindings: BTreeMap<(String, usize), Json>,
}

#[derive(Debug, Default)]
struct Partition {
    /// The highest offsets that were acknowledged and delivered.
    acked: Option<i64>,
    delivered: Option<i64>,
    /// The polls since the last delivery that asked for it while a record waited.
    misses: u32,
    /// The value of an acknowledged record.
    value: Json,
}

/// The sends or the polls of an operation, given its request or its response: each with its key, if any, and its value.
fn steps<'a>(
    function: OpKind,
    operation: &'a Operation,
    value: &'a Json,
) -> Vec<(&'a Json, &'a Json)> {
    if operation.function == function {
        return vec![(operation.key.as_ref().unwrap_or(&Json::Null), value)];
    }
    let steps = value.as_array().into_iter().flatten();
    let steps = steps.filter(|step| step[0] == function.as_str());
    let steps = steps.map(|step| (&step[1], step.get(2).unwrap_or(&step[1])));
    steps.collect()
}

/// The partitions from which an operation received records, each with the last offset.
pub(super) fn deliveries(done: &Completion) -> impl Iterator<Item = (&String, Option<i64>)> {
    let polls = steps(OpKind::Poll, &done.operation, &done.response).into_iter();
    let batches = polls.flat_map(|(_, poll)| poll["records"].as_object().into_iter().flatten());
    batches.filter_map(|(key, records)| Some((key, records.as_array()?.last()?[0].as_i64())))
}

fn bound_keys(binding: &Json) -> impl Iterator<Item = &str> {
    let keys = binding.get("assign").unwrap_or(&binding["subscribe"]);
    (keys.as_array().into_iter().flatten()).filter_map(Json::as_str)
}

impl Partitions {
    pub fn complete(&mut self, client: &str, done: &Completion) {
        let operation = &done.operation;
        let request = operation.value.as_ref().unwrap_or(&Json::Null);
        for (_, binding) in steps(OpKind::Poll, operation, request) {
            (self.bindings).insert((client.to_owned(), done.process), binding.clone());
            for key in bound_keys(binding) {
                let partition = self.by_key.entry(key.to_owned()).or_default();
                partition.misses += u32::from(partition.acked > partition.delivered);
            }
        }
        for (key, sent) in steps(OpKind::Send, operation, &done.response) {
            if let (Some(key), Some(offset)) = (key.as_str(), sent[0].as_i64()) {
                let partition = self.by_key.entry(key.to_owned()).or_default();
                partition.acked = partition.acked.max(Some(offset));
                partition.value = sent[1].clone();
            }
        }
        for (key, offset) in deliveries(done) {
            let partition = self.by_key.entry(key.clone()).or_default();
            (partition.delivered, partition.misses) = (partition.delivered.max(offset), 0);
        }
    }

    /// The keys that have delivered records, and no longer do.
    pub fn stalled(&self) -> impl Iterator<Item = &String> {
        let stalled = (self.by_key.iter()).filter(|(_, partition)| {
            partition.delivered.is_some() && partition.misses >= MIN_MISSES
        });
        stalled.map(|(key, _)| key)
    }

    /// The consumers that ask for a partition, each with its retries. A poll is followed by a send, because a consumer may have
    /// started after the waiting records.
    pub fn retries(&self, key: &str) -> impl Iterator<Item = ((String, usize), Vec<Operation>)> {
        let bound = (self.bindings.iter())
            .filter(move |(_, binding)| bound_keys(binding).any(|bound| bound == key));
        bound.map(move |(consumer, binding)| {
            let poll = Operation {
                function: OpKind::Poll,
                key: None,
                value: Some(binding.clone()),
            };
            let send = Operation {
                function: OpKind::Send,
                key: Some(key.into()),
                value: Some(self.by_key[key].value.clone()),
            };
            (consumer.clone(), vec![poll, send])
        })
    }
}
