//! Keeps single stranded writes from proving an outage of the cluster: those of a client that cannot fail over from a faulty server, and
//! those that later writes have overtaken.

use std::collections::BTreeMap;

use paxosctl_judge::workloads::Operation;
use paxosctl_text::timestamp;

use super::Context;
use super::blocked_clients::is_slow;
use super::cas_errors::is_cas_error;
use super::client_routes::ClientRoutes;
use super::context::{RETRY_WINDOW_US, is_failed_cas};
use super::outage_limits::OutageLimit;
use super::overtakers::Overtakers;
use crate::check::{Doubt, Gap};
use crate::result::ReasonCode::StrandedWrites;
use crate::result::{CheckResult, Outcome};

/// So many writes of a load have reached all of its servers, even with reads between them.
const MIN_SPREAD: usize = 20;

/// Makes a missed limit inconclusive if no client was waiting for a server that could have answered. A violation that stands is
/// corrected to cite a proven outage, so this precedes the other sources of doubts.
pub(super) fn doubts(context: &Context, checks: &mut [CheckResult]) -> Vec<Doubt> {
    let mut doubts = Vec::new();
    for check in checks
        .iter_mut()
        .filter(|it| it.outcome == Outcome::Violated)
    {
        let Some((limit, limit_us)) = OutageLimit::of(context, check) else {
            continue;
        };
        match proving_view(context, limit, limit_us) {
            Ok((view, proven)) => {
                if limit == OutageLimit::Unavailable
                    && cites_exempt_stall(context, &view, check, limit_us)
                {
                    *check = proven;
                } else if let Some(damage) = &mut check.damage {
                    damage.first_observed_us = Some(proven.observed_us());
                }
            }
            Err(cause) => doubts.push(Doubt::withdrawing(StrandedWrites, &check.property, cause)),
        }
    }
    doubts
}

/// The run without its stranded writes, and its check, if that is still violated. Otherwise, what stranded them.
fn proving_view<'a>(
    context: &Context<'a>,
    limit: OutageLimit,
    limit_us: u64,
) -> Result<(Context<'a>, CheckResult), String> {
    let sidecar_spans = super::sidecar_exits::spans(context.history);
    let view = context.without_overtaken(&sidecar_spans);
    let proven = limit
        .violation(&view)
        .ok_or("later writes had overtaken those that waited")?;
    let spans = stranded_spans(&view, limit, limit_us);
    let Some(at) = spans.first().map(|it| timestamp(it.0)) else {
        return Ok((view, proven));
    };
    let view = context.without_overtaken(&[spans, sidecar_spans].concat());
    let proven = limit.violation(&view).ok_or_else(|| {
        format!("the waiting clients may have been cut off from their assigned servers at {at}")
    })?;
    Ok((view, proven))
}

fn cites_exempt_stall(
    context: &Context,
    view: &Context,
    check: &CheckResult,
    limit_us: u64,
) -> bool {
    let cited_us = check.violations.first().and_then(|it| it.at_us);
    let mut stalls = context.gaps.longer_than(limit_us).into_iter();
    stalls
        .find(|it| Some(it.from_us) == cited_us)
        .is_some_and(|cited| {
            let mut remaining = view.gaps.longer_than(limit_us).into_iter();
            !remaining.any(|it| {
                (cited.from_us..cited.to_us).contains(&it.from_us)
                    && view.gaps.proven_us(it) > limit_us
            })
        })
}

/// The parts of the long gaps in which every waiting write may have been cut off.
fn stranded_spans(context: &Context, limit: OutageLimit, limit_us: u64) -> Vec<(u64, u64)> {
    let gaps = context.gaps.longer_than(limit_us);
    let mut routes = ClientRoutes::new(context);
    let mut stranded = Vec::new();
    let calls_us = Vec::from_iter(context.service_ops().map(|(_, it)| it.called_us));
    let overtakers = Overtakers::new(context.service_ops().map(|it| it.1));
    for (gap, waiters) in gaps.iter().zip(waiters(context, &gaps, limit_us)) {
        let (mut witnessed, mut is_cut) = (Vec::new(), false);
        for writes in waiters.values() {
            let mut first_calls_us = BTreeMap::new();
            // Earlier writes may have piled up at one server.
            let fresh = writes.iter().filter(|it| it.called_us >= gap.from_us);
            let are_spread = fresh.count() >= MIN_SPREAD || !enclose_response(context, writes);
            for write in writes
                .iter()
                .filter(|it| overtakers.first_ack_after(it.called_us) > gap.from_us)
            {
                let (cuts, own) = routes.cuts(write);
                let has_tried_all = are_spread && writes.len() >= cuts.by_server.len();
                let spans = own.unwrap_or(if has_tried_all {
                    &cuts.from_all
                } else {
                    &cuts.from_any
                });
                let mut wait = Gap {
                    from_us: write.called_us,
                    to_us: wait_end_us(write, &calls_us).min(gap.to_us),
                };
                let whole = [wait];
                // A wait after the heal shows the recovery of that server and connection, but nothing about the rest of the cluster.
                if limit == OutageLimit::Unavailable {
                    // A write from before the gap may be stuck on its own, and so says nothing about the later ones.
                    let since_us = match write.called_us >= gap.from_us {
                        true => *first_calls_us
                            .entry(write.server)
                            .or_insert(write.called_us),
                        false => write.called_us,
                    };
                    let cut = spans.iter().find(|it| it.1 > since_us);
                    wait.to_us = cut.map_or(wait.to_us, |it| it.0.min(wait.to_us));
                }
                let parts = wait.without(spans);
                is_cut |= parts != whole;
                witnessed.extend(parts.into_iter().map(span));
            }
        }
        if is_cut {
            witnessed.sort_unstable();
            stranded.extend(gap.without(&witnessed).into_iter().map(span));
        }
    }
    stranded
}

/// A failed write stands until the last of the attempts that soon follow it, because those may go to other servers.
fn wait_end_us(write: &Operation, calls_us: &[u64]) -> u64 {
    let returned_us = write.returned_us.max(write.called_us + 1);
    let soon = calls_us.partition_point(|it| *it <= returned_us.saturating_add(RETRY_WINDOW_US));
    calls_us[..soon]
        .last()
        .map_or(returned_us, |it| returned_us.max(*it))
}

/// Whether the client got a prompt response between these writes. A load uses its servers in turn, so the writes may then all have gone to one.
fn enclose_response(context: &Context, writes: &[&Operation]) -> bool {
    let (history, [first, .., last]) = (&context.history.asked, writes) else {
        return false;
    };
    let later = history
        .operations
        .partition_point(|it| it.called_us < first.called_us);
    history.operations[later..]
        .iter()
        .take_while(|it| it.called_us < last.called_us)
        .any(|it| {
            (it.is_ok() || (is_failed_cas(it) && !is_cas_error(context, it)))
                && it.returned_us <= last.called_us
                && history.client_index(it) == history.client_index(first)
        })
}

/// For each gap, the writes that waited or failed in it, by client.
fn waiters<'a>(
    context: &Context<'a>,
    gaps: &[Gap],
    limit_us: u64,
) -> Vec<BTreeMap<u32, Vec<&'a Operation>>> {
    let mut waiters = vec![BTreeMap::<_, Vec<_>>::new(); gaps.len()];
    // The prompt response that ends a gap shows no outage.
    for (_, write) in context
        .service_ops()
        .filter(|(_, it)| !it.is_ok() || is_slow(it, limit_us))
    {
        let client = context.history.asked.client_index(write);
        let first = gaps.partition_point(|it| it.to_us <= write.called_us);
        for index in (first..gaps.len())
            .take_while(|it| gaps[*it].from_us < write.returned_us.max(write.called_us + 1))
        {
            waiters[index].entry(client).or_default().push(write);
        }
    }
    waiters
}

fn span(gap: Gap) -> (u64, u64) {
    (gap.from_us, gap.to_us)
}
