//! Keeps a limit on outages from holding only because no write was sent: the clients had exited, or were waiting for reads. Nor may it hold
//! only because requests that store nothing were acknowledged.

use paxosctl_judge::workloads::Operation;
use paxosctl_text::{sanitize, time, timestamp};

use super::context::RETRY_WINDOW_US;
use super::key_outages::KeyAvailability;
use super::{Context, blocked_reads, final_outage, write_stall};
use crate::check::{Gap, OpenRequest, recovery, unavailable};
use crate::history::micros;
use crate::result::{CheckResult, Outcome};
use crate::workload::OpKind;

/// Says why a check would not hold in the worst case, which is the second context.
type Recheck = fn(&Context, &Context) -> Option<String>;

/// Makes the checks inconclusive that would not hold if those clients had been waiting for writes. A write might have succeeded, so
/// this proves no violation.
pub(super) fn qualify(context: &Context, checks: &mut [CheckResult]) {
    let expect = &context.plan.expect;
    for (name, limit, recheck) in [
        (
            "unavailable",
            expect.unavailable_max,
            recheck_unavailable as Recheck,
        ),
        ("recovered", expect.recovered_within, recheck_recovered),
    ] {
        let check = checks
            .iter_mut()
            .find(|it| it.property == name && passes(it));
        let Some((check, limit)) = check.zip(limit) else {
            continue;
        };
        let unsent = unsent_requests(context, micros(limit));
        let reason = describe_exits(context)
            .filter(|_| recheck(context, &context.with_unsent(&unsent)).is_some())
            .or_else(|| {
                let worst_case = blocked_reads::worst_case(context, &unsent, micros(limit))?;
                let detail = recheck(context, &worst_case).or_else(|| recheck_keys(&worst_case, name))?;
                Some(format!("unanswered reads or failed cas operations may hide an outage of writes: {detail}"))
            }).or_else(|| recheck_stores(context, name, micros(limit)));
        if let Some(reason) = reason {
            check.downgrade(Outcome::Inconclusive, reason);
        }
    }
}

fn recheck_unavailable(_: &Context, worst_case: &Context) -> Option<String> {
    unavailable::check(worst_case).and_then(failure)
}

fn recheck_recovered(context: &Context, worst_case: &Context) -> Option<String> {
    recovery::check(worst_case).and_then(failure).or_else(|| {
        let gap = final_outage::find(worst_case)?;
        final_outage::find(context)
            .is_none()
            .then(|| final_outage::describe(gap))
    })
}

fn recheck_keys(worst_case: &Context, name: &str) -> Option<String> {
    let checks =
        super::availability_checks(worst_case, &KeyAvailability::with_cas_errors(worst_case));
    checks
        .into_iter()
        .flatten()
        .find(|it| it.property == name)
        .and_then(failure)
}

/// Checks again without read-only transactions and dequeues, which a server may answer although it cannot store anything.
fn recheck_stores(context: &Context, name: &str, limit_us: u64) -> Option<String> {
    let stores = |it: &Operation| {
        !matches!(it.function, OpKind::Txn | OpKind::Dequeue) || write_stall::is_write(context, it)
    };
    context.service_ops().find(|(_, it)| !stores(it))?;
    let view = context.with_only(&stores);
    let checks = super::availability_checks(&view, &KeyAvailability::new(&view));
    // The other requests may be too sparse for a result, as when a load only drains a queue.
    let has_outage = !view.gaps.longer_than(limit_us).is_empty()
        || view
            .gaps
            .interrupted
            .iter()
            .any(|it| Gap::total_us(it) > limit_us);
    let redone = checks
        .into_iter()
        .flatten()
        .find(|it| it.property == name && (has_outage || it.outcome == Outcome::Violated));
    let detail = redone
        .and_then(failure)
        .or_else(|| final_outage::unexplained(&view).filter(|_| name == "recovered"))?;
    Some(format!(
        "read-only transactions or dequeues may hide an outage of writes: without them, {detail}"
    ))
}

fn passes(check: &CheckResult) -> bool {
    super::would_pass(std::slice::from_ref(check))
}

fn failure(check: CheckResult) -> Option<String> {
    let detail = check
        .violations
        .first()
        .map_or(&check.evidence, |it| &it.message);
    (!passes(&check)).then(|| detail.clone())
}

/// One request for each period in which a load had no client process. It stays open until the next exit or request, if that follows soon.
fn unsent_requests(context: &Context, limit_us: u64) -> Vec<OpenRequest> {
    let (history, outages) = (
        &context.history.asked,
        &context.circumstances.client_outages,
    );
    let mut exits_us = Vec::from_iter(outages.iter().map(|it| it.from_us));
    exits_us.sort_unstable();
    let requests = outages.iter().filter_map(|outage| {
        let next_exit_us = exits_us
            .get(exits_us.partition_point(|it| *it < outage.to_us))
            .copied()
            .filter(|it| it - outage.to_us <= RETRY_WINDOW_US);
        let later = history
            .operations
            .partition_point(|it| it.called_us < outage.to_us);
        let next_call_us = history
            .operations
            .get(later)
            .map(|it| it.called_us)
            .filter(|it| it.saturating_sub(outage.to_us) <= limit_us / blocked_reads::SLOW_ONE_IN);
        Some(OpenRequest {
            from_us: outage.from_us,
            to_us: next_exit_us.or(next_call_us).unwrap_or(outage.to_us),
            acked: false,
            requester: history.clients.iter().position(|it| *it == outage.client)? as u32,
        })
    });
    requests.collect()
}

fn describe_exits(context: &Context) -> Option<String> {
    let outages = context.circumstances.client_outages.iter();
    let longest = outages.max_by_key(|it| it.to_us.saturating_sub(it.from_us))?;
    Some(format!(
        "{0} sent nothing for {1} from {2} on, because its client processes had exited; see nodes/{0}/stderr.log",
        sanitize(&longest.client),
        time(longest.to_us.saturating_sub(longest.from_us)),
        timestamp(longest.from_us)
    ))
}
