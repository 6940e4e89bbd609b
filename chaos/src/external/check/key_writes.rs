//! The acknowledged and the failed writes to each key, and the series that the failures form.

use std::collections::HashMap;

use paxosctl_judge::workloads::{Operation, steps};

use super::context::{Context, Selection};
use crate::workload::OpKind;
use crate::workload::interner::ValueId;

/// Number of consecutive failed writes that make a check inconclusive.
pub(super) const MIN_SUSPICIOUS: usize = 3;
/// Number of consecutive failed writes, outside faults, that are no coincidence.
pub(super) const MIN_CONCLUSIVE: usize = 20;

/// The writes to one key.
#[derive(Default)]
pub(super) struct KeyWrites<'a> {
    /// Null if these are the writes to all keys.
    pub key: ValueId,
    /// Times of the acknowledgements, ascending.
    pub acks_us: Vec<u64>,
    /// The failed writes, in call order.
    pub failures: Vec<&'a Operation>,
}

impl<'a> KeyWrites<'a> {
    /// Groups writes, which must be in call order, by key. The result is empty unless the system is sharded.
    pub fn by_key(
        context: &Context,
        writes: impl Iterator<Item = &'a Operation>,
        is_failure: Selection,
    ) -> Vec<KeyWrites<'a>> {
        if !context.is_sharded() {
            return Vec::new();
        }
        Self::group(writes, is_failure, |it| written_keys(context, it))
    }

    /// Treats the whole system as one key.
    pub fn of_system(
        writes: impl Iterator<Item = &'a Operation>,
        is_failure: Selection,
    ) -> Vec<KeyWrites<'a>> {
        Self::group(writes, is_failure, |_| [ValueId::default()])
    }

    fn group<Keys: IntoIterator<Item = ValueId>>(
        writes: impl Iterator<Item = &'a Operation>,
        is_failure: Selection,
        keys_of: impl Fn(&Operation) -> Keys,
    ) -> Vec<KeyWrites<'a>> {
        let mut keys: Vec<KeyWrites> = Vec::new();
        let mut index_of: HashMap<ValueId, usize> = HashMap::new();
        for operation in writes {
            let is_failure = is_failure(operation);
            for key in keys_of(operation) {
                let index = *index_of.entry(key).or_insert(keys.len());
                if index == keys.len() {
                    keys.push(KeyWrites {
                        key,
                        ..KeyWrites::default()
                    });
                }
                if operation.is_ok() {
                    keys[index].acks_us.push(operation.returned_us);
                } else if is_failure {
                    keys[index].failures.push(operation);
                }
            }
        }
        for writes in &mut keys {
            writes.acks_us.sort_unstable();
        }
        keys
    }

    /// The failures, divided only by acknowledgements.
    pub fn series(&self) -> impl Iterator<Item = Outage<'_>> {
        let acks_before =
            |write: &Operation| (self.acks_us).partition_point(|&at_us| at_us <= write.called_us);
        self.failures
            .chunk_by(move |write, next| acks_before(write) == acks_before(next))
            .map(move |failures| {
                let (earlier, later) = self.acks_us.split_at(acks_before(failures[0]));
                Outage {
                    key: self.key,
                    last_ack_us: earlier.last().copied(),
                    next_ack_us: later.first().copied(),
                    failures,
                }
            })
    }
}

/// Consecutive failed writes to one key, with no acknowledgement between their calls. Never empty.
#[derive(Clone, Copy)]
pub(super) struct Outage<'a> {
    pub key: ValueId,
    /// Times of the key's acknowledgements before and after the outage.
    pub last_ack_us: Option<u64>,
    pub next_ack_us: Option<u64>,
    pub failures: &'a [&'a Operation],
}

impl<'a> Outage<'a> {
    pub fn start_us(&self) -> u64 {
        self.failures[0].called_us
    }

    pub fn end_us(&self) -> u64 {
        self.failures[self.failures.len() - 1].called_us
    }

    pub fn last_return_us(&self) -> u64 {
        let returns_us = self.failures.iter().map(|it| it.returned_us);
        returns_us.fold(self.end_us(), u64::max)
    }

    /// Divides the outage wherever `is_split` holds for two consecutive failures.
    pub fn split(
        self,
        mut is_split: impl FnMut(&Operation, &Operation) -> bool,
    ) -> impl Iterator<Item = Outage<'a>> {
        self.failures
            .chunk_by(move |write, next| !is_split(write, next))
            .map(move |failures| Outage { failures, ..self })
    }

    /// The failures that were called from this time on. It must not be after the end of the outage.
    pub fn since(self, from_us: u64) -> Outage<'a> {
        let first = (self.failures).partition_point(|write| write.called_us < from_us);
        Outage {
            failures: &self.failures[first..],
            ..self
        }
    }
}

/// Whether the system had to respond to a write when it was invoked.
pub(super) fn is_required(context: &Context, write: &Operation) -> bool {
    let at_call = context.history.open_request(write, write.called_us + 1);
    context.gaps.required_ack(&at_call)
}

/// Whether a span starts after `from_us`, and no later than `to_us`.
pub(super) fn has_start_between(spans: &[(u64, u64)], from_us: u64, to_us: u64) -> bool {
    (spans.iter()).any(|&(start_us, _)| from_us < start_us && start_us <= to_us)
}

/// The writes that overlap none of these faults.
pub(super) fn outside_faults<'a>(
    writes: &[&'a Operation],
    faults_us: &[(u64, u64)],
) -> impl Iterator<Item = &'a Operation> {
    writes.iter().copied().filter(|write| {
        let mut faults = faults_us.iter();
        !faults.any(|&(from_us, to_us)| from_us <= write.returned_us && write.called_us <= to_us)
    })
}

/// The keys that an operation changes if it succeeds. A dequeue that finds nothing changes none.
fn written_keys(context: &Context, operation: &Operation) -> Vec<ValueId> {
    let values = &context.history.asked.values;
    let mut keys = Vec::new();
    match operation.function {
        OpKind::Txn => {
            for (name, key, _) in steps(&context.workload, operation) {
                if !values.is(name, &"r".into()) && !keys.contains(&key) {
                    keys.push(key);
                }
            }
        }
        OpKind::Read | OpKind::Poll => {}
        OpKind::Dequeue if operation.is_ok() && operation.value.is_null() => {}
        _ if operation.key.is_null() => {}
        _ => keys.push(operation.key),
    }
    keys
}
