//! Finds the times at which a client might have been waiting for a write: it had exited, waited for a read, or got a failed `cas`.

use paxosctl_judge::workloads::Operation;

use super::Context;
use super::cas_errors::is_cas_error;
use super::client_routes::ClientRoutes;
use super::context::{RETRY_WINDOW_US, Selection, is_failed_cas};
use crate::check::{Gap, OpenRequest, unavailable};
use crate::workload::OpKind;

/// A read that fails sooner does not keep its client from writing.
const MIN_FAILURE_US: u64 = 100_000;
/// A wait is significant from one part in this many of the limit.
const SLOW_ONE_IN: u64 = 4;

/// The longest pause after a failure that a recheck counts as a wait.
pub(super) fn retry_window_us(limit_us: u64) -> u64 {
    RETRY_WINDOW_US.max(limit_us / SLOW_ONE_IN)
}

/// The same run, if the clients that had exited were waiting for writes.
pub(super) fn with_exits<'a>(
    context: &Context<'a>,
    selects: Selection,
    limit_us: u64,
) -> Context<'a> {
    let calls = Calls::new(context, selects, &[], limit_us);
    context.with_requests(selects, &unsent_requests(context, &calls), calls.retry_us)
}

/// Like [`with_exits`], if the blocked reads were writes too. `None` if no read was blocked.
pub(super) fn worst_case<'a>(
    context: &Context<'a>,
    selects: Selection,
    limit_us: u64,
) -> Option<Context<'a>> {
    let reads = blocked_reads(context, selects, limit_us);
    if reads.is_empty() {
        return None;
    }
    let calls = Calls::new(context, selects, &reads, limit_us);
    let unsent = unsent_requests(context, &calls);
    let view = |requests: &[OpenRequest]| {
        context.with_requests(selects, &[requests, &unsent].concat(), calls.retry_us)
    };
    let requests = Vec::from_iter(reads.iter().map(|it| as_request(context, it, &calls)));
    let whole = view(&requests);
    let parts = without_cuts(context, &reads, &requests, limit_us);
    if parts == requests {
        return Some(whole);
    }
    let reachable = view(&parts);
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

/// The invocations and client exits that may continue a wait.
struct Calls {
    /// The time of each, ascending, and whether it was acknowledged promptly.
    times_us: Vec<(u64, bool)>,
    /// A pause of this length is insignificant.
    brief_us: u64,
    retry_us: u64,
}

impl Calls {
    fn new(context: &Context, selects: Selection, reads: &[&Operation], limit_us: u64) -> Calls {
        let writes = context
            .service_ops()
            .map(|it| it.1)
            .filter(|it| selects(it));
        let calls = writes
            .chain(reads.iter().copied())
            .map(|it| (it.called_us, it.is_ok() && !is_slow(it, limit_us)));
        let exits = context
            .circumstances
            .client_outages
            .iter()
            .map(|it| (it.from_us, false));
        let mut times_us = Vec::from_iter(calls.chain(exits));
        times_us.sort_unstable();
        Calls {
            times_us,
            brief_us: limit_us / SLOW_ONE_IN,
            retry_us: retry_window_us(limit_us),
        }
    }

    /// The next call, if it follows after a brief pause, or within the retry window and the outage seems to have lasted until then.
    fn continuation_us(&self, at_us: u64, end: WaitEnd) -> Option<u64> {
        let next = self.times_us.partition_point(|it| it.0 < at_us);
        let &(next_us, is_prompt) = self.times_us.get(next)?;
        let window_us = match (end, is_prompt) {
            (WaitEnd::Error, _) | (WaitEnd::Unclear, false) => self.retry_us,
            _ => self.brief_us,
        };
        (next_us - at_us <= window_us).then_some(next_us)
    }
}

/// The outcome of a blocked request.
#[derive(Clone, Copy)]
enum WaitEnd {
    /// A read was answered. Writes may recover a little later.
    Response,
    /// The request or its client failed, or a `cas` may have found another value.
    Unclear,
    /// A `cas` ended in an error.
    Error,
}

/// One request for each period in which a load had no client process.
fn unsent_requests(context: &Context, calls: &Calls) -> Vec<OpenRequest> {
    let clients = &context.history.asked.clients;
    let outages = context.circumstances.client_outages.iter();
    let requests = outages.filter_map(|outage| {
        Some(OpenRequest {
            from_us: outage.from_us,
            to_us: calls
                .continuation_us(outage.to_us, WaitEnd::Unclear)
                .unwrap_or(outage.to_us),
            acked: false,
            requester: clients.iter().position(|it| *it == outage.client)? as u32,
        })
    });
    requests.collect()
}

fn as_request(context: &Context, read: &Operation, calls: &Calls) -> OpenRequest {
    let history = context.history;
    let end_us = history.end_us.min(context.workload.end.last_reads_us);
    // In a simulation, a failure may take no time.
    let returned_us = read.returned_us.max(read.called_us + 1).min(end_us);
    let end = if read.is_ok() {
        WaitEnd::Response
    } else if is_cas_error(context, read) {
        WaitEnd::Error
    } else {
        WaitEnd::Unclear
    };
    let next_us = calls.continuation_us(returned_us, end);
    OpenRequest {
        acked: read.is_ok() && next_us.is_none(),
        ..history.open_request(read, next_us.unwrap_or(returned_us))
    }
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

/// The requests that do not measure outages, but may hide one.
fn blocked_reads<'a>(
    context: &Context<'a>,
    selects: Selection,
    limit_us: u64,
) -> Vec<&'a Operation> {
    let is_blocked = |it: &Operation| {
        is_slow(it, limit_us)
            || (!it.is_ok() && it.returned_us.saturating_sub(it.called_us) >= MIN_FAILURE_US)
    };
    let mut measured = context
        .service_ops()
        .filter(|it| selects(it.1))
        .map(|it| it.0)
        .peekable();
    let operations = context.history.asked.operations.iter().enumerate();
    operations
        .filter(|(index, it)| {
            measured.next_if_eq(index).is_none() && !context.workload.is_final(it)
        })
        .map(|it| it.1)
        .filter(|it| match it.function {
            OpKind::Read => is_blocked(it),
            OpKind::Txn => !selects(it) && is_blocked(it),
            // A healthy queue may hold a dequeue until an element arrives.
            OpKind::Dequeue => !it.is_ok() && is_blocked(it),
            _ => is_failed_cas(it),
        })
        .collect()
}

pub(super) fn is_slow(operation: &Operation, limit_us: u64) -> bool {
    operation.returned_us.saturating_sub(operation.called_us) >= limit_us / SLOW_ONE_IN
}
