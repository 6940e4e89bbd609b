//! Finds an outage that lasts until the end of the traffic. The system may never have recovered from it.

use std::collections::{HashMap, HashSet};

use paxosctl_judge::OrderBy;
use paxosctl_text::{time, timestamp};

use super::blocked_reads::is_slow;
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
    // An acknowledgement after the traffic is a recovery only if the final heal had something to end.
    next_ack_us
        .is_none_or(|at_us| at_us >= end_us && outlasts_faults(context, gap, limit_us))
        .then_some(gap)
}

/// Whether a gap exceeds the limit with no fault active.
fn outlasts_faults(context: &Context, gap: Gap, limit_us: u64) -> bool {
    let mut faults_us = context.history.fault_intervals_us();
    faults_us.sort_unstable();
    gap.without(&faults_us)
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
    let gap = find(context).filter(|it| outlasts_faults(context, *it, limit_us))?;
    let mut requests = context
        .service_ops()
        .map(|it| it.1)
        .filter(|it| it.returned_us > gap.from_us);
    let balances = balances(context);
    let is_ordinary = requests.all(|it| {
        let may_be_refused = match it.function {
            OpKind::Acquire | OpKind::Release => balances[&it.key] > 0,
            OpKind::Dequeue => balances[&it.key] == 0,
            _ => false,
        };
        may_be_refused && !is_slow(it, limit_us) && !error_rate::is_error(context, it)
    });
    (!is_ordinary).then(|| describe(gap))
}

/// The holders of each lock, or the elements of each queue, at the end of the traffic. An indeterminate operation takes effect when it
/// returns, if that explains a refusal.
fn balances(context: &Context) -> HashMap<ValueId, u64> {
    let mut operations = Vec::from_iter(context.service_ops().map(|it| it.1));
    operations.order_by(|it| match it.function {
        OpKind::Release | OpKind::Enqueue => it.called_us,
        _ => it.returned_us,
    });
    let mut balances = HashMap::<_, u64>::new();
    let mut undelivered = HashSet::new();
    for operation in operations {
        let element = (operation.key, operation.value);
        let balance = balances.entry(operation.key).or_default();
        match (operation.function, operation.outcome) {
            (_, Outcome::Fail) => {}
            (OpKind::Acquire, _) => *balance = 1,
            (OpKind::Release, Outcome::Ok) => *balance = 0,
            (OpKind::Enqueue, Outcome::Ok) => *balance += u64::from(undelivered.insert(element)),
            // An empty response, a duplicate, or an element that was never acknowledged.
            (OpKind::Dequeue, Outcome::Ok) if !undelivered.remove(&element) => {}
            (OpKind::Dequeue, _) => *balance = balance.saturating_sub(1),
            _ => {}
        }
    }
    balances
}
