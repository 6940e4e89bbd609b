//! Checks for partitioned logs with stateful consumers, consumer groups and transactions: the `kafka` workload of
//! external systems. The operations and most anomalies follow `jepsen.tests.kafka`.
//!
//! Kafka promises less than a database, and the checks demand only what it promises (see that namespace, and
//! Kingsbury, "Bufstream 0.1.0", 2024):
//!
//! - Offsets are sparse, so a consumer skips only if it passes over a record that is known to be committed.
//! - Transactions are atomic but not isolated. Their writes interleave, so no dependency cycle (G0, G1c) is an anomaly.
//! - A consumer's position is known only between two successful polls without a rebalance.
//!
//! Maelstrom's polls name their offsets, so they need no consumer state. `offsets` and `lost_messages` check them.

mod consumers;
mod coverage;
mod deliveries;
mod durability;
mod index;
mod offsets;
mod order;
mod protocol;
mod provenance;

use super::checked::Checked;
use super::context::Context;
use super::history::{History, Operation};
use super::workload::OpKind;
use index::Index;
pub(super) use protocol::contradicts;

pub use deliveries::{Deliveries, deliveries};
pub use protocol::{
    FUNCTIONS, is_binding, is_transaction, next_offset, record, request, sent_keys,
};

/// Runs all checks. `doubled` is among them; a caller that allows duplicates drops it.
pub fn check(context: &Context) -> Vec<Checked> {
    let index = Index::new(context);
    let [skips, rewinds] = consumers::check(context, &index);
    vec![
        offsets::check(context, &index),
        durability::check(context, &index),
        provenance::invented(context, &index),
        provenance::doubled(context, &index),
        order::check(context, &index),
        provenance::aborted_reads(context, &index),
        skips,
        rewinds,
    ]
}

/// Whether a poll names its start offsets, as those of Maelstrom's clients do.
pub fn has_positioned_polls(history: &History) -> bool {
    let mut operations = history.operations.iter();
    operations.any(|op| op.function == OpKind::Poll && !op.key.is_null())
}

/// Whether the history has operations that Maelstrom's workload lacks.
pub(super) fn has_consumers(history: &History) -> bool {
    let mut operations = history.operations.iter();
    !has_positioned_polls(history) && operations.any(|op| op.function != OpKind::Send)
}

/// Whether the outcome of an operation says nothing about availability: a consumer's poll succeeds without any server,
/// and a transaction that is to abort never succeeds.
pub fn is_availability_neutral(history: &History, operation: &Operation) -> bool {
    let values = &history.values;
    match operation.function {
        OpKind::Poll => operation.key.is_null(),
        OpKind::Txn if !operation.is_ok() => {
            let last = values.list(operation.value).and_then(<[_]>::last);
            let last = last.and_then(|&step| values.list(step));
            matches!(last, Some(&[name]) if values.json(name) == protocol::ABORT)
        }
        _ => false,
    }
}
