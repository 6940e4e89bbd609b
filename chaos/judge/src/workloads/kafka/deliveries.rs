//! Finds the polls that were served, and those that got nothing although a record provably waited for them.
//!
//! A record *waits* from the acknowledgement of its send until the invocation of the first poll that receives it, since all consumers
//! count as one. A record that no poll or read ever returned is lost, and waits nowhere.
//!
//! An empty poll proves something only if its consumer *follows* the record's partition. With `assign`, it follows the records that were
//! sent after its first poll under that assignment, because it may have started at the end. In a group, the member that last received
//! from a partition follows it.

use std::collections::{BTreeMap, HashMap};

use super::index::{Fate, Index, Poll};
use crate::workloads::{Context, NEVER, OpKind, Operation};

/// The evidence on the availability of a history's consumers, in the order of invocation.
#[derive(Debug, Default)]
pub struct Deliveries<'a> {
    /// The operations that received records, each with the time from which it could have returned one.
    pub served: Vec<(&'a Operation, u64)>,
    /// The polls that failed or were empty while a record waited.
    pub unserved: Vec<&'a Operation>,
}

/// The times of an acknowledged record.
#[derive(Clone, Copy)]
struct Lifetime {
    sent_us: u64,
    acked_us: u64,
    received_us: u64,
}

/// Records in the order of their acknowledgements.
#[derive(Default)]
struct Backlog(Vec<Lifetime>);

impl Backlog {
    /// Whether the latest record, if it was sent from `since_us` on, waited throughout the poll.
    fn waits(&self, poll: &Operation, since_us: u64) -> bool {
        let acked = self
            .0
            .partition_point(|record| record.acked_us <= poll.called_us);
        (self.0[..acked].last())
            .is_some_and(|record| record.sent_us >= since_us && record.received_us > poll.called_us)
    }
}

/// Classifies the polls of a history.
pub fn deliveries<'a>(context: &Context<'a>) -> Deliveries<'a> {
    let index = Index::new(context);
    let lifetimes = lifetimes(context, &index);
    let mut records = Vec::from_iter(&lifetimes);
    records.sort_by_key(|(_, lifetime)| lifetime.acked_us);
    let mut all = Backlog::default();
    let mut backlogs = Vec::from_iter(index.partitions.iter().map(|_| Backlog::default()));
    for (&record, &lifetime) in records {
        all.0.push(lifetime);
        backlogs[index.records[record].partition].0.push(lifetime);
    }

    let mut found = Deliveries::default();
    // Each consumer's binding with the end of its first poll under it, and the group's last receiver from each partition.
    let mut bindings: HashMap<u32, (&str, u64)> = HashMap::new();
    let mut receivers: HashMap<usize, u32> = HashMap::new();
    for poll in &index.polls {
        let operation = context.operation(poll.op);
        let first = (poll.binding.as_str(), operation.returned_us);
        let binding = bindings.entry(operation.process).or_insert(first);
        if binding.0 != poll.binding {
            *binding = first;
        }
        let acks_us = received(poll).filter_map(|record| Some(lifetimes.get(&record)?.acked_us));
        if received(poll).next().is_some() {
            let available_us = acks_us.min().unwrap_or(NEVER);
            let available_us = available_us.clamp(operation.called_us, operation.returned_us);
            found.served.push((operation, available_us));
            let partitions = poll.batches.iter().map(|batch| batch.partition);
            if poll.is_in_group {
                receivers.extend(partitions.map(|partition| (partition, operation.process)));
            }
        } else if poll.requested.iter().any(|partition| {
            let is_followed =
                !poll.is_in_group || receivers.get(partition) == Some(&operation.process);
            is_followed && backlogs[*partition].waits(operation, binding.1)
        }) {
            found.unserved.push(operation);
        }
    }
    let operations = context.history.operations.iter();
    let failed = operations.filter(|op| op.function == OpKind::Poll && !op.is_ok());
    found
        .unserved
        .extend(failed.filter(|poll| all.waits(poll, 0)));
    found.unserved.sort_by_key(|poll| poll.called_us);
    found
}

fn received(poll: &Poll) -> impl Iterator<Item = usize> {
    let records = poll.batches.iter().flat_map(|batch| &batch.records);
    records.map(|&(_, record)| record)
}

/// The acknowledged records that are not lost, by their index.
fn lifetimes(context: &Context, index: &Index) -> BTreeMap<usize, Lifetime> {
    let mut lifetimes = BTreeMap::new();
    for send in &index.sends {
        if send.fate == Fate::Acked && !index.records[send.record].seen_at.is_empty() {
            let operation = context.operation(send.op);
            lifetimes.entry(send.record).or_insert(Lifetime {
                sent_us: operation.called_us,
                acked_us: operation.returned_us,
                received_us: NEVER,
            });
        }
    }
    for poll in index.polls.iter().rev() {
        for record in received(poll) {
            if let Some(lifetime) = lifetimes.get_mut(&record) {
                lifetime.received_us = context.operation(poll.op).called_us;
            }
        }
    }
    lifetimes
}
