//! Keeps a limit on outages from holding only because every client was waiting for a read, and so sent no write.

use std::time::Duration;

use paxosctl_judge::workloads::Operation;

use super::Context;
use super::client_routes::ClientRoutes;
use super::context::RETRY_WINDOW_US;
use super::pinned_clients::is_slow;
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
    let requests = as_requests(context, micros(limit?));
    if requests.is_empty() {
        return None;
    }
    check(&context.with_unsent(&requests))
}

/// Reads may recover before writes, so a blocked read stays open until the next request, if that follows soon.
fn as_requests(context: &Context, limit_us: u64) -> Vec<OpenRequest> {
    let reads = blocked_reads(context, limit_us);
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
    let mut routes = ClientRoutes::new(context);
    let mut requests = Vec::new();
    for read in reads {
        let returned_us = read.returned_us.min(end_us);
        let next_us = calls_us
            .get(calls_us.partition_point(|it| *it < returned_us))
            .filter(|it| **it - returned_us <= RETRY_WINDOW_US.min(limit_us / 4));
        let wait = Gap {
            from_us: read.called_us,
            to_us: *next_us.unwrap_or(&returned_us),
        };
        let (cuts, own) = routes.cuts(read);
        let parts = unexplained_parts(context, wait, own.unwrap_or(&cuts.from_all), limit_us);
        requests.extend(parts.into_iter().map(|part| OpenRequest {
            from_us: part.from_us,
            acked: is_served(read) && next_us.is_none() && part.to_us == returned_us,
            ..context.history.open_request(read, part.to_us)
        }));
    }
    requests
}

/// A wait without the times at which its client was cut off from its server, unless those would split one outage.
fn unexplained_parts(context: &Context, wait: Gap, cuts: &[(u64, u64)], limit_us: u64) -> Vec<Gap> {
    // The checks exempt a missing quorum themselves, and add up the parts around it.
    let cuts = cuts
        .iter()
        .flat_map(|&(from_us, to_us)| Gap { from_us, to_us }.without(&context.gaps.no_quorum))
        .filter(|it| it.length_us() >= limit_us / unavailable::BRIEF_ONE_IN);
    let parts = wait.without(&Vec::from_iter(cuts.map(|it| (it.from_us, it.to_us))));
    if parts.len() > 1 && Gap::total_us(&parts) > limit_us {
        vec![wait]
    } else {
        parts
    }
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

fn is_served(read: &Operation) -> bool {
    read.is_ok() || (read.function == OpKind::Cas && read.outcome == workload::Outcome::Fail)
}
