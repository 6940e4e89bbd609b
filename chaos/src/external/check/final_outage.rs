//! Finds an outage that lasts until the end of the traffic. The system may never have recovered from it.

use std::collections::{HashMap, HashSet};

use paxosctl_judge::OrderBy;
use paxosctl_judge::workloads::Operation;
use paxosctl_text::{time, timestamp};

use super::blocked_clients::is_slow;
use super::{Context, error_rate};
use crate::check::Gap;
use crate::history::{Phase, micros};
use crate::workload::interner::ValueId;
use crate::workload::{OpKind, Outcome};

/// The outage with which the traffic ends, if it is longer than the limit on recoveries.
pub(super) fn find(context: &Context) -> Option<Gap> {
    let limit_us = micros(context.plan.expect.recovered_within?);
    let end_us = context.history.phase(Phase::Heal)?;
    let mut gaps = context.gaps.longer_than(limit_us).into_iter();
    let last = gaps.rfind(|it| end_us.saturating_sub(it.from_us) > limit_us)?;
    let gap = Gap {
        to_us: last.to_us.min(end_us),
        ..last
    };
    let next_ack_us = context.gaps.next_ack_us(last.to_us);
    let faults_us = context.history.fault_intervals_us();
    // An acknowledgement after the traffic is a recovery only if the final heal had something to end.
    next_ack_us
        .is_none_or(|at_us| at_us >= end_us && outlasts_faults(&faults_us, gap, limit_us))
        .then_some(gap)
}

/// The final outage, if it also exceeds the limit with no fault active.
pub(super) fn outside_faults(context: &Context) -> Option<Gap> {
    let limit_us = micros(context.plan.expect.recovered_within?);
    find(context).filter(|it| outlasts_faults(&context.history.fault_intervals_us(), *it, limit_us))
}

/// Whether a gap exceeds the limit with no fault active. The faults must be sorted by their start.
pub(super) fn outlasts_faults(faults_us: &[(u64, u64)], gap: Gap, limit_us: u64) -> bool {
    gap.without(faults_us)
        .iter()
        .any(|it| it.length_us() > limit_us)
}

pub(super) fn describe(gap: Gap) -> String {
    format!(
        "no write was acknowledged from {} on, in the last {} of the traffic",
        timestamp(gap.from_us),
        time(gap.length_us())
    )
}

/// Describes a final outage that no fault explains. The rules that count errors miss requests that hang or abort.
pub(super) fn unexplained(context: &Context) -> Option<String> {
    let limit_us = micros(context.plan.expect.recovered_within?);
    let gap = outside_faults(context)?;
    let mut requests = context
        .service_ops()
        .map(|it| it.1)
        .filter(|it| it.returned_us > gap.from_us);
    let operations = in_effect_order(context);
    let (held, lengths) = (held_locks(&operations), queue_lengths(&operations));
    let is_ordinary = requests.all(|it| {
        let may_be_refused = match it.function {
            OpKind::Acquire | OpKind::Release => held.contains(&it.key),
            OpKind::Dequeue => lengths[&it.key] == 0,
            _ => false,
        };
        may_be_refused && !is_slow(it, limit_us) && !error_rate::is_error(context, it)
    });
    (!is_ordinary).then(|| describe(gap))
}

/// The requests in the order that explains the most refusals. An indeterminate operation takes effect when it returns.
fn in_effect_order<'a>(context: &Context<'a>) -> Vec<&'a Operation> {
    let mut operations = Vec::from_iter(context.service_ops().map(|it| it.1));
    operations.order_by(|it| match it.function {
        OpKind::Release | OpKind::Enqueue => it.called_us,
        _ => it.returned_us,
    });
    operations
}

/// The locks that may be held after these operations.
fn held_locks(operations: &[&Operation]) -> HashSet<ValueId> {
    let mut held = HashSet::new();
    for operation in operations {
        if operation.function == OpKind::Acquire && operation.outcome != Outcome::Fail {
            held.insert(operation.key);
        } else if operation.function == OpKind::Release && operation.is_ok() {
            held.remove(&operation.key);
        }
    }
    held
}

/// The least number of elements in each queue after these operations.
fn queue_lengths(operations: &[&Operation]) -> HashMap<ValueId, u64> {
    let mut lengths = HashMap::<_, u64>::new();
    let mut undelivered = HashSet::new();
    for operation in operations {
        let element = (operation.key, operation.value);
        let length = lengths.entry(operation.key).or_default();
        match (operation.function, operation.outcome) {
            (_, Outcome::Fail) => {}
            (OpKind::Enqueue, Outcome::Ok) => *length += u64::from(undelivered.insert(element)),
            (OpKind::Dequeue, Outcome::Ok) => {
                // An empty response, a duplicate, or an element that was never acknowledged takes nothing.
                let taken = u64::from(undelivered.remove(&element));
                *length = length.saturating_sub(taken);
            }
            (OpKind::Dequeue, _) => *length = length.saturating_sub(1),
            _ => {}
        }
    }
    lengths
}
