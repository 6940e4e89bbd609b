//! `revisions`: writes and revisions correspond one to one, and under `linearizable` revisions increase in real time.
//! `invented`: every change was written.

use std::collections::BTreeMap;

use paxosctl_text::count;

use super::feed::{Change, Feed, Report};
use super::{Context, Witness, violate};
use crate::check::Findings;
use crate::saved::result::{CheckId, CheckResult};

pub(super) fn check(context: &Context, feed: &Feed) -> [CheckResult; 2] {
    let mut revisions = Findings::new(context, CheckId::Revisions);
    let mut invented = Findings::new(context, CheckId::Invented);
    for (revision, second) in &feed.conflicts {
        let first = &feed.changes[revision];
        let message = format!(
            "revision {revision} names two changes: {} and {}",
            first.change, second.change
        );
        violate(
            context,
            &mut revisions,
            message,
            &[second.witness(), first.witness()],
        );
    }
    let puts = feed.acks.iter().filter(|ack| ack.change.value.is_some());
    let puts: BTreeMap<&Change, &Report> = puts.map(|ack| (&ack.change, ack)).collect();
    for report in &feed.unexplained {
        if let Some(ack) = puts.get(&report.change) {
            let message = format!("{report} was acknowledged as revision {}", ack.revision);
            violate(
                context,
                &mut revisions,
                message,
                &[report.witness(), ack.witness()],
            );
        } else {
            let message = format!("no acknowledged or indeterminate write accounts for {report}");
            violate(context, &mut invented, message, &[report.witness()]);
        }
    }
    for ack in feed
        .acks
        .iter()
        .filter(|it| !feed.conflicts.contains_key(&it.revision))
    {
        let (seen_us, operation) = feed.first_seen[&ack.revision];
        if seen_us < context.workload.operation(ack.operation).called_us {
            let message = format!("{ack} was seen before it was written");
            violate(
                context,
                &mut invented,
                message,
                &[Witness::of(context, operation), ack.witness()],
            );
        }
    }
    if context.workload.is_linearizable() {
        check_real_time(context, feed, &mut revisions);
    }
    revisions.count_as(
        None,
        "revision",
        "were reused, misreported or assigned out of order",
    );
    invented.count_as(feed.changes.len() as u64, "change", "were never written");
    let acks = feed.acks.len() as u64;
    let observed = count(feed.observations, "observed change");
    let summary = format!("{} and {observed}", count(acks, "acknowledged write"));
    [
        revisions.finish((acks + feed.observations).saturating_sub(1), summary),
        invented.finish(feed.observations, observed),
    ]
}

/// Compares each write with the highest revision that was acknowledged before its call.
fn check_real_time(context: &Context, feed: &Feed, findings: &mut Findings) {
    let operation = |ack: &Report| context.workload.operation(ack.operation);
    let mut by_return: Vec<&Report> = feed.acks.iter().collect();
    by_return.sort_by_key(|ack| operation(ack).returned_us);
    let mut by_return = by_return.into_iter().peekable();
    let mut highest: Option<&Report> = None;
    for ack in &feed.acks {
        let called_us = operation(ack).called_us;
        while let Some(earlier) = by_return.next_if(|it| operation(it).returned_us < called_us) {
            highest = highest
                .filter(|it| it.revision > earlier.revision)
                .or(Some(earlier));
        }
        if let Some(earlier) = highest.filter(|it| it.revision > ack.revision) {
            let message = format!(
                "the revision decreased: {ack} was written after {earlier} was acknowledged"
            );
            violate(
                context,
                findings,
                message,
                &[ack.witness(), earlier.witness()],
            );
        }
    }
}
