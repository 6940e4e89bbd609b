//! Keeps a limit on outages from holding only because every client was waiting for a read, and so sent no write.

use std::time::Duration;

use paxosctl_judge::workloads::Operation;

use super::Context;
use super::client_routes::ClientRoutes;
use super::context::RETRY_WINDOW_US;
use crate::check::{CheckBase, Gap, OpenRequest, recovery, unavailable};
use crate::history::micros;
use crate::result::{CheckResult, Outcome};
use crate::workload::{self, OpKind};

/// A read that fails sooner does not keep its client from writing.
const MIN_FAILURE_US: u64 = 100_000;

/// Makes the checks inconclusive that would not hold if blocked reads were writes. A write might have succeeded, so they prove no violation.
pub(super) fn qualify(context: &Context, checks: &mut [CheckResult]) {
    let expect = &context.plan.expect;
    let redone = [
        redo(context, expect.unavailable_max, unavailable::check),
        redo(context, expect.recovered_within, recovery::check),
    ];
    let passes = |check: &CheckResult| super::would_pass(std::slice::from_ref(check));
    for redone in redone.iter().flatten().filter(|it| !passes(it)) {
        if let Some(check) = checks
            .iter_mut()
            .find(|it| it.property == redone.property && passes(it))
        {
            let detail = redone
                .violations
                .first()
                .map_or(&redone.evidence, |it| &it.message);
            let reason = format!("unanswered reads may hide an outage of writes: {detail}");
            check.downgrade(Outcome::Inconclusive, reason);
        }
    }
}

fn redo(
    context: &Context,
    limit: Option<Duration>,
    check: fn(&CheckBase) -> Option<CheckResult>,
) -> Option<CheckResult> {
    let limit_us = micros(limit?);
    let reads = blocked_reads(context, limit_us);
    if reads.is_empty() {
        return None;
    }
    let requests = as_requests(context, &reads, limit_us);
    let whole = context.with_unsent(&requests);
    let reachable = context.with_unsent(&without_cuts(context, &reads, &requests, limit_us));
    // A cut must not split one long outage into short ones.
    let is_long = |gap: &Gap| {
        gap.length_us() - Gap::total_us(&gap.without(&reachable.gaps.ack_required)) > limit_us
    };
    match whole.gaps.longer_than(limit_us).iter().any(is_long) {
        true => check(&whole),
        false => check(&reachable),
    }
}

/// Reads may recover before writes, so a blocked read stays open until the next request, if that follows soon.
fn as_requests(context: &Context, reads: &[&Operation], limit_us: u64) -> Vec<OpenRequest> {
    let all = context
        .service_ops()
        .map(|it| it.1)
        .chain(reads.iter().copied());
    let mut calls_us = Vec::from_iter(all.map(|it| it.called_us));
    calls_us.sort_unstable();
    let end_us = context
        .history
        .end_us
        .min(context.workload.end.last_reads_us);
    let requests = reads.iter().map(|read| {
        let returned_us = read.returned_us.min(end_us);
        let next_us = calls_us
            .get(calls_us.partition_point(|it| *it < returned_us))
            .filter(|it| **it - returned_us <= RETRY_WINDOW_US.min(limit_us / 4));
        OpenRequest {
            acked: is_served(read) && next_us.is_none(),
            ..context
                .history
                .open_request(read, *next_us.unwrap_or(&returned_us))
        }
    });
    requests.collect()
}

/// The requests of these reads, without the times at which each client was cut off from its server.
fn without_cuts(
    context: &Context,
    reads: &[&Operation],
    requests: &[OpenRequest],
    limit_us: u64,
) -> Vec<OpenRequest> {
    let mut routes = ClientRoutes::new(context);
    let mut parts = Vec::new();
    for (read, request) in reads.iter().zip(requests) {
        let (cuts, own) = routes.cuts(read);
        let mut spans = own.unwrap_or(&cuts.from_all).clone();
        spans.retain(|(from_us, to_us)| to_us - from_us >= limit_us / unavailable::BRIEF_ONE_IN);
        let wait = Gap {
            from_us: request.from_us,
            to_us: request.to_us,
        };
        parts.extend(wait.without(&spans).into_iter().map(|part| OpenRequest {
            from_us: part.from_us,
            to_us: part.to_us,
            acked: request.acked && part.to_us == request.to_us,
            ..*request
        }));
    }
    parts
}

/// A cas that changes nothing counts as a read.
fn blocked_reads<'a>(context: &Context<'a>, limit_us: u64) -> Vec<&'a Operation> {
    let mut measured = context.service_ops().map(|it| it.0).peekable();
    let operations = context.history.asked.operations.iter().enumerate();
    let others = operations
        .filter(|(index, _)| measured.next_if_eq(index).is_none())
        .map(|it| it.1);
    others
        .filter(|it| {
            matches!(it.function, OpKind::Read | OpKind::Cas) && !context.workload.is_final(it)
        })
        .filter(|it| {
            is_slow(it, limit_us)
                || (!is_served(it) && it.returned_us.saturating_sub(it.called_us) >= MIN_FAILURE_US)
        })
        .collect()
}

/// Whether an operation took a quarter of the limit.
pub(super) fn is_slow(operation: &Operation, limit_us: u64) -> bool {
    operation.returned_us.saturating_sub(operation.called_us) >= limit_us / 4
}

pub(super) fn is_served(read: &Operation) -> bool {
    read.is_ok() || (read.function == OpKind::Cas && read.outcome == workload::Outcome::Fail)
}
