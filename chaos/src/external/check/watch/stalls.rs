//! `watch-stall`: after healing, each open watch reaches the last acknowledged change in its range within `settle` (P4).
//!
//! Only the last final poll of each stream counts. It accuses a watch only if the run marked it as overdue, so a history
//! without final polls accuses nobody.

use std::collections::{BTreeMap, BTreeSet};

use paxosctl_judge::workloads::OpKind;
use paxosctl_text::{count, sanitize};
use serde::Deserialize;

use super::feed::Feed;
use super::{Context, Witness, violate};
use crate::check::Findings;
use crate::saved::result::{CheckId, CheckResult, ReasonCode};
use crate::workload::watch::{Batch, Delivery, FinalMark, LastAcks, Poll, RecordedPoll};

/// A watch that was away may meet one compaction, and its successor another.
const MIN_COMPACTIONS: usize = 3;

pub(super) fn check(context: &Context, feed: &Feed) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::WatchStall);
    let mut acks = LastAcks::default();
    for ack in &feed.acks {
        acks.record(&ack.change.key, ack.revision);
    }
    let mut watches = 0;
    for (index, mark, deliveries) in last_polls(context) {
        let poll = context.workload.operation(index);
        for Delivery(watch, batch) in &deliveries {
            watches += 1;
            let Some(owed) = acks
                .owed(watch, batch)
                .map(|revision| &feed.changes[&revision])
            else {
                continue;
            };
            let keys = watch.key.as_deref().map_or("all keys".to_owned(), sanitize);
            let symptom = match poll.is_ok() {
                true => "it is silent".to_owned(),
                false => format!(
                    "its last poll failed: {}",
                    sanitize(&context.history.asked.values.display_plain(poll.error, 200))
                ),
            };
            let message = format!(
                "a watch of {keys} stopped before revision {}, and has not reached {owed}; {symptom}",
                watch.from
            );
            if mark.overdue && !batch.advances(watch) {
                violate(
                    context,
                    &mut findings,
                    message,
                    &[Witness::of(context, index), owed.witness()],
                );
                // Any fault of the run may be the cause.
                findings.extent.add(None, Some((0, poll.called_us)));
            } else if mark.overdue {
                findings.undecided(ReasonCode::StillConverging, format!("a watch of {keys} was still catching up after `settle`, and has not reached {owed}"));
            } else {
                findings.undecided(ReasonCode::StillConverging, format!("{message}; it is not known to have been polled on a running member until `settle` was over"));
            }
        }
    }
    if watches == 0 {
        return findings.skipped("no watch was polled after healing");
    }
    let current = feed
        .snapshots
        .iter()
        .filter(|(read, _)| context.workload.is_final(context.workload.operation(*read)))
        .map(|it| it.1.revision)
        .max();
    let compacted = feed
        .deliveries
        .iter()
        .filter_map(|(_, Delivery(_, batch))| batch.compacted)
        .max();
    if let Some((compacted, current)) = compacted
        .zip(current)
        .filter(|&(compacted, current)| compacted > current.saturating_add(1))
        && findings.is_silent()
    {
        findings.undecided(ReasonCode::WatchCompacted, format!("a watch was ended by a compaction up to revision {compacted}, but the final reads are at {current}"));
    }
    if let Some(revision) = endless_compactions(feed).filter(|_| findings.is_silent()) {
        findings.undecided(ReasonCode::WatchCompacted, format!("from revision {revision} on, every watch was ended by a compaction before it delivered a change"));
    }
    findings.count_as(watches, "watcher", "did not catch up within `settle`");
    findings.finish(watches, count(watches, "watcher"))
}

/// The revision from which watches were only ever compacted, again and again.
fn endless_compactions(feed: &Feed) -> Option<u64> {
    let deliveries = || {
        feed.deliveries
            .iter()
            .map(|(_, Delivery(watch, batch))| (watch, batch))
    };
    let reached = deliveries()
        .filter(|(watch, batch)| batch.advances(watch))
        .map(|(watch, batch)| batch.next_revision(watch))
        .max()
        .unwrap_or(0);
    let later = BTreeSet::from_iter(
        deliveries()
            .filter(|(watch, _)| watch.from >= reached)
            .filter_map(|(_, batch)| batch.compacted),
    );
    (later.len() >= MIN_COMPACTIONS && feed.acks.iter().any(|it| Some(&it.revision) > later.last()))
        .then_some(reached)
}

/// The last final poll of each stream. The watches of a poll that did not succeed have empty batches.
fn last_polls(context: &Context) -> Vec<(u32, FinalMark, Vec<Delivery>)> {
    let history = &context.history.asked;
    let polls = (0..)
        .zip(&history.operations)
        .filter(|(_, it)| it.function == OpKind::Poll && context.workload.is_final(it));
    let marked = polls.filter_map(|(index, poll)| {
        let value = history.values.json(poll.value);
        let mark = FinalMark::of(&value)?;
        let deliveries = match poll.is_ok() {
            true => RecordedPoll::deserialize(value).ok()?.deliveries,
            false => Poll::deserialize(value)
                .ok()?
                .watches
                .into_iter()
                .map(|it| Delivery(it, Batch::default()))
                .collect(),
        };
        Some((mark.stream.clone(), (index, mark, deliveries)))
    });
    BTreeMap::from_iter(marked).into_values().collect()
}
