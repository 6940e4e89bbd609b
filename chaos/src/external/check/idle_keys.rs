//! Finds the requests that got nothing although they provably could have: for a free lock, or from a queue or log in which an element waited.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_judge::workloads::{OpKind, Operation, kafka};

use super::context::Context;
use super::error_rate::is_error;
use crate::workload::interner::ValueId;
use crate::workload::{ModelExt, Outcome, Readback, SessionState};

/// One lock, one queue, or all partitions of a log. Only the requests after its first success count.
pub(super) struct IdleKey<'a> {
    pub key: ValueId,
    pub served: Vec<&'a Operation>,
    pub unserved: Vec<&'a Operation>,
    /// The served requests that may have been held, each with the time from which its result waited.
    pub held: Vec<(&'a Operation, u64)>,
}

impl<'a> IdleKey<'a> {
    fn new(
        context: &Context,
        key: ValueId,
        (mut served, mut unserved): Requests<'a>,
        mut held: Vec<(&'a Operation, u64)>,
    ) -> Option<IdleKey<'a>> {
        served.retain(|operation| !context.workload.is_final(operation));
        let first_us = served.first()?.returned_us;
        let counts = |request: &Operation| {
            request.called_us >= first_us && !context.workload.is_final(request)
        };
        unserved.retain(|request| counts(request));
        held.retain(|(request, _)| counts(request));
        (!unserved.is_empty() || !held.is_empty()).then_some(IdleKey {
            key,
            served,
            unserved,
            held,
        })
    }
}

pub(super) fn find<'a>(context: &Context<'a>) -> Vec<IdleKey<'a>> {
    let mut by_key: BTreeMap<ValueId, Vec<&Operation>> = BTreeMap::new();
    let spec = context.plan.workload.spec();
    if spec.session == SessionState::Consumer {
        let polls = kafka::deliveries(&context.workload);
        let served = polls.served.iter().map(|(poll, _)| *poll).collect();
        let requests = (served, polls.unserved);
        return Vec::from_iter(IdleKey::new(
            context,
            ValueId::NOTHING,
            requests,
            polls.served,
        ));
    }
    if spec.session == SessionState::Lock || spec.readback == Readback::Drain {
        for operation in &context.history.asked.operations {
            by_key.entry(operation.key).or_default().push(operation);
        }
    }
    let keys = by_key.into_iter().filter_map(|(key, operations)| {
        let requests = match spec.session {
            SessionState::Lock => of_lock(&operations),
            _ => of_queue(&operations),
        };
        IdleKey::new(context, key, requests, Vec::new())
    });
    keys.collect()
}

type Requests<'a> = (Vec<&'a Operation>, Vec<&'a Operation>);

/// A lock is free from its holder's successful release until the next request that is not known to have failed.
fn of_lock<'a>(operations: &[&'a Operation]) -> Requests<'a> {
    let (mut served, mut refused) = (Vec::<&Operation>::new(), Vec::<&Operation>::new());
    let (mut holders, mut free_us) = (BTreeMap::new(), u64::MAX);
    for &operation in operations {
        match (operation.function, operation.outcome) {
            (OpKind::Acquire, Outcome::Fail) => {
                let is_free = holders.is_empty() && operation.called_us >= free_us;
                refused.extend((is_free && !is_error(operation)).then_some(operation));
            }
            (OpKind::Acquire, outcome) => {
                while refused
                    .pop_if(|it| it.returned_us >= operation.called_us)
                    .is_some()
                {}
                if outcome != Outcome::Ok {
                    break;
                }
                holders.insert(operation.process, operation);
                served.push(operation);
            }
            (_, Outcome::Ok) => {
                // Whoever held the lock before this holder asked for it has lost it.
                if let Some(own) = holders.remove(&operation.process) {
                    holders.retain(|_, other| other.returned_us >= own.called_us);
                    free_us = operation.returned_us;
                }
            }
            _ => {}
        }
    }
    (served, refused)
}

/// Only the elements that were delivered in the end count, since a lost element waits nowhere. Each dequeue with an unknown outcome
/// may have taken one.
fn of_queue<'a>(operations: &[&'a Operation]) -> Requests<'a> {
    let of = |function| (operations.iter().copied()).filter(move |it| it.function == function);
    let served = Vec::from_iter(of(OpKind::Dequeue).filter(|it| it.is_ok() && !it.value.is_null()));
    let mut delivered = BTreeSet::new();
    let taken = of(OpKind::Dequeue).filter(|it| match it.outcome {
        Outcome::Ok => !it.value.is_null() && delivered.insert(it.value),
        outcome => outcome != Outcome::Fail,
    });
    let taken_us = Vec::from_iter(taken.map(|dequeue| dequeue.called_us));
    let added = of(OpKind::Enqueue).filter(|it| it.is_ok() && delivered.contains(&it.value));
    let mut added_us = Vec::from_iter(added.map(|enqueue| enqueue.returned_us));
    added_us.sort_unstable();
    let until = |times_us: &[u64], at_us| times_us.partition_point(|it| *it <= at_us);
    let empty = of(OpKind::Dequeue).filter(|dequeue| match dequeue.outcome {
        Outcome::Ok => dequeue.value.is_null(),
        outcome => outcome == Outcome::Fail,
    });
    let unserved =
        empty.filter(|it| until(&added_us, it.called_us) > until(&taken_us, it.returned_us));
    (served, unserved.collect())
}
