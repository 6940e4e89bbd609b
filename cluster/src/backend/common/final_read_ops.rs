//! Builds the final read operations, which run after all faults are healed.

use std::collections::{BTreeSet, VecDeque};

use paxosctl_engine::workload::{Model, ModelExt, OpKind, Operation, Readback};
use paxosctl_judge::workloads::kafka;
use serde_json::{Value as Json, json};

/// Number of keys read by one transaction.
const KEYS_PER_TXN: usize = 50;

/// Tracks the keys in use, and builds the operations that read them.
#[derive(Debug, Clone)]
pub struct FinalReadOps {
    model: Model,
    /// Serialized as JSON.
    keys: BTreeSet<String>,
    /// Whether an operation of a set, log or queue had no key. That collection is separate from those with keys.
    has_keyless: bool,
}

impl FinalReadOps {
    pub fn new(model: Model) -> FinalReadOps {
        FinalReadOps {
            model,
            keys: BTreeSet::new(),
            has_keyless: false,
        }
    }

    pub fn record_key(&mut self, key: &Json) {
        self.keys.insert(key.to_string());
    }

    /// Records the keys of an invoked operation. A load's keys become known only as it runs.
    pub fn record_op(&mut self, operation: &Operation) {
        if self.model.spec().readback == Readback::Partition {
            let steps = operation
                .value
                .iter()
                .filter(|_| operation.function == OpKind::Txn);
            let key = operation
                .key
                .iter()
                .filter(|_| operation.function == OpKind::Send);
            return key
                .chain(steps.flat_map(kafka::sent_keys))
                .for_each(|key| self.record_key(key));
        }
        match &operation.key {
            Some(key) if self.model.has_keys() || self.model.is_collection() => {
                self.record_key(key)
            }
            None if self.model.is_collection() => self.has_keyless = true,
            _ if self.model.has_steps() => self.record_txn(operation),
            _ => {}
        }
    }

    /// Records the keys of a transaction's micro-operations.
    fn record_txn(&mut self, transaction: &Operation) {
        let steps = transaction.value.as_ref().and_then(Json::as_array);
        for step in steps.into_iter().flatten() {
            self.record_key(&step[1]);
        }
    }

    /// Operations that read everything once. For each queue it is one dequeue, repeated until it returns nothing.
    pub fn all(&self) -> VecDeque<Operation> {
        let parse = |key: &String| serde_json::from_slice::<Json>(key.as_bytes()).ok();
        let keys = self.keys.iter().map(parse);
        let op = |function, key, value| Operation {
            function,
            key,
            value,
        };
        let keyless = (self.has_keyless || self.keys.is_empty()).then_some(None);
        match self.model.spec().readback {
            Readback::None => VecDeque::new(),
            Readback::Key => keys.map(|key| op(OpKind::Read, key, None)).collect(),
            Readback::Collection => keys
                .chain(keyless)
                .map(|key| op(OpKind::Read, key, None))
                .collect(),
            Readback::Drain => keys
                .chain(keyless)
                .map(|key| op(OpKind::Dequeue, key, None))
                .collect(),
            Readback::Sum | Readback::Snapshot => [op(OpKind::Read, None, None)].into(),
            // The first page of each partition.
            Readback::Partition => keys
                .map(|key| op(OpKind::Read, key, Some(0.into())))
                .collect(),
            Readback::Transaction => {
                let steps: Vec<Json> = keys.map(|key| json!(["r", key, null])).collect();
                let txn = |steps: &[Json]| op(OpKind::Txn, None, Some(steps.into()));
                steps.chunks(KEYS_PER_TXN).map(txn).collect()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_collection_that_was_used_is_read() {
        let keys_read = |used: &[Option<&str>]| {
            let mut reads = FinalReadOps::new(Model::Set);
            for key in used {
                reads.record_op(&Operation {
                    function: OpKind::Add,
                    key: key.map(Json::from),
                    value: Some(1.into()),
                });
            }
            let keys = reads.all().into_iter().map(|read| read.key);
            Json::from_iter(keys.map(Option::unwrap_or_default))
        };
        assert_eq!(keys_read(&[]), json!([null]));
        assert_eq!(keys_read(&[Some("b"), Some("a")]), json!(["a", "b"]));
        assert_eq!(keys_read(&[None, Some("a")]), json!(["a", null]));
    }
}
