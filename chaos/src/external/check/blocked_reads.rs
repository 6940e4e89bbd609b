//! Finds the reads that kept their clients from writing, and counts them as writes. A failed `cas` is treated as a read.

use paxosctl_judge::workloads::Operation;

use super::Context;
use super::cas_errors::is_cas_error;
use super::client_routes::ClientRoutes;
use super::context::{RETRY_WINDOW_US, is_failed_cas};
use crate::check::{Gap, OpenRequest, unavailable};
use crate::workload::OpKind;

/// A read that fails sooner does not keep its client from writing.
const MIN_FAILURE_US: u64 = 100_000;
/// A wait is significant from one part in this many of the limit.
pub(super) const SLOW_ONE_IN: u64 = 4;

/// The same run, if the blocked reads were writes and the `unsent` requests were outstanding. `None` if no read was blocked.
pub(super) fn worst_case<'a>(
    context: &Context<'a>,
    unsent: &[OpenRequest],
    limit_us: u64,
) -> Option<Context<'a>> {
    let reads = blocked_reads(context, limit_us);
    if reads.is_empty() {
        return None;
    }
    let requests = as_requests(context, &reads, unsent, limit_us);
    let whole = context.with_unsent(&[&requests, unsent].concat());
    let parts = without_cuts(context, &reads, &requests, limit_us);
    let reachable = context.with_unsent(&[&parts, unsent].concat());
    // A cut must not split one long outage into short ones.
    let is_long = |gap: &Gap| {
        let spans = &reachable.gaps.ack_required;
        let overlapping = spans.partition_point(|it| it.1 <= gap.from_us)
            ..spans.partition_point(|it| it.0 < gap.to_us);
        gap.length_us() - Gap::total_us(&gap.without(&spans[overlapping])) > limit_us
    };
    match whole.gaps.longer_than(limit_us).iter().any(is_long) {
        true => Some(whole),
        false => Some(reachable),
    }
}

/// Reads may recover before writes, so a blocked read stays open until the next request, if that follows soon.
fn as_requests(
    context: &Context,
    reads: &[&Operation],
    unsent: &[OpenRequest],
    limit_us: u64,
) -> Vec<OpenRequest> {
    let all = context
        .service_ops()
        .map(|it| it.1)
        .chain(reads.iter().copied());
    let mut calls_us = Vec::from_iter(all.map(|it| it.called_us));
    calls_us.extend(unsent.iter().map(|it| it.from_us));
    calls_us.sort_unstable();
    let end_us = context
        .history
        .end_us
        .min(context.workload.end.last_reads_us);
    let requests = reads.iter().map(|read| {
        // In a simulation, a failure may take no time.
        let returned_us = read.returned_us.max(read.called_us + 1).min(end_us);
        let window_us = match is_cas_error(context, read) {
            true => RETRY_WINDOW_US,
            false => RETRY_WINDOW_US.min(limit_us / SLOW_ONE_IN),
        };
        let next_us = calls_us
            .get(calls_us.partition_point(|it| *it < returned_us))
            .filter(|it| **it - returned_us <= window_us);
        OpenRequest {
            acked: is_served(context, read) && next_us.is_none(),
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
        if cuts.is_redirected {
            parts.push(*request);
            continue;
        }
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
                || is_cas_error(context, it)
                || (!is_served(context, it)
                    && it.returned_us.saturating_sub(it.called_us) >= MIN_FAILURE_US)
        })
        .collect()
}

pub(super) fn is_slow(operation: &Operation, limit_us: u64) -> bool {
    operation.returned_us.saturating_sub(operation.called_us) >= limit_us / SLOW_ONE_IN
}

pub(super) fn is_served(context: &Context, read: &Operation) -> bool {
    read.is_ok() || (is_failed_cas(read) && !is_cas_error(context, read))
}
