//! `lost`: a read reflects every change up to its revision, and the final reads reach every acknowledged revision.

use std::collections::{BTreeMap, HashMap};

use paxosctl_text::count;

use super::feed::{Feed, Report};
use super::free_revisions::FreeRevisions;
use super::hidden_deletes::{self, Absence};
use super::{Context, Witness, violate};
use crate::check::Findings;
use crate::saved::result::ReasonCode::FinalReads;
use crate::saved::result::{CheckId, CheckResult};
use crate::workload::watch::Snapshot;

/// Also returns the missing keys, if hidden deletes explain them all.
pub(super) fn check<'a>(
    context: &Context,
    feed: &'a Feed,
    free: &FreeRevisions,
) -> (CheckResult, Vec<Absence<'a>>) {
    let mut absences = Vec::new();
    let (workload, keys) = (&context.workload, feed.keys());
    let mut findings = Findings::new(context, CheckId::Lost);
    // By revision: a lost change, and the first read that lacks it.
    let mut lost = BTreeMap::new();
    let (mut comparisons, mut final_reads) = (0, 0);
    // An indeterminate write that had taken effect before the final reads must be in all of them, or in none.
    let finals = feed
        .snapshots
        .iter()
        .filter(|(read, _)| workload.is_final(workload.operation(*read)));
    let kept = finals
        .flat_map(|(_, snapshot)| &snapshot.events)
        .map(|it| it.0);
    let kept = kept
        .filter(|revision| feed.first_seen[revision].0 < workload.end.last_reads_us)
        .max();
    for (read, snapshot) in &feed.snapshots {
        let covered = 0..snapshot.revision.saturating_add(1);
        let latest = keys
            .iter()
            .filter_map(|key| feed.range(Some(key), covered.clone()).next_back());
        let latest: Vec<&Report> = latest.collect();
        comparisons += latest.len() as u64;
        let (mut missing, absent) = unreflected(feed, snapshot, latest);
        absences.extend(absent.into_iter().map(|put| Absence {
            put,
            last: snapshot.revision,
            operation: *read,
        }));
        // An interruption may have ended the wait for a lagging server.
        if workload.end.is_complete && workload.is_final(workload.operation(*read)) {
            final_reads += 1;
            let is_due = |ack: &&Report| {
                workload.operation(ack.operation).returned_us < workload.end.last_reads_us
            };
            let due = feed.acks.iter().filter(is_due);
            comparisons += due.clone().count() as u64;
            missing.extend(due.filter(|ack| ack.revision > snapshot.revision));
            missing.extend(
                kept.filter(|&it| it > snapshot.revision)
                    .and_then(|it| feed.range(None, it..it.saturating_add(1)).next()),
            );
        }
        for change in missing {
            lost.entry(change.revision)
                .or_insert((change, *read, snapshot.revision));
        }
    }
    for Absence {
        put,
        last,
        operation,
    } in hidden_deletes::explain(context, feed, free, &absences, None).unexplained
    {
        lost.entry(put.revision).or_insert((put, operation, last));
        absences.clear();
    }
    for (change, operation, revision) in lost.into_values() {
        let message = match change.revision > revision {
            true if !change.is_ack() => {
                format!("one final read has {change}, but another is at revision {revision}")
            }
            true => {
                format!("{change} was acknowledged, but a final read is at revision {revision}")
            }
            false => format!("a read at revision {revision} does not reflect {change}"),
        };
        let text = format!("read → revision {revision}");
        violate(
            context,
            &mut findings,
            message,
            &[change.witness(), Witness { operation, text }],
        );
    }
    findings.count_as(
        feed.changes.len() as u64,
        "change",
        "are missing from a read",
    );
    if final_reads == 0 {
        findings.undecided(FinalReads, "the final reads did not complete".to_owned());
    }
    let reads = count(feed.snapshots.len() as u64, "read");
    let summary = format!("{reads} of {}", count(keys.len() as u64, "key"));
    (findings.finish(comparisons, summary), absences)
}

/// Of the keys' latest changes: those for which the snapshot has an older value, and the puts whose keys it lacks.
fn unreflected<'a>(
    feed: &Feed,
    snapshot: &Snapshot,
    mut latest: Vec<&'a Report>,
) -> (Vec<&'a Report>, Vec<&'a Report>) {
    let mut shown: HashMap<&String, u64> = HashMap::new();
    for (revision, key, _) in &snapshot.events {
        let oldest = shown.entry(key).or_insert(*revision);
        *oldest = (*revision).min(*oldest);
    }
    latest.retain(|report| match shown.get(&report.change.key) {
        Some(&revision) => revision < report.revision,
        None => {
            // A revision that is in conflict may be the deletion, and `revisions` reports it.
            let mut conflicts = feed.conflicts.range(report.revision..=snapshot.revision);
            report.change.value.is_some() && conflicts.next().is_none()
        }
    });
    latest
        .into_iter()
        .partition(|report| shown.contains_key(&report.change.key))
}
