//! The `lost` check: every committed record is in the final reads.
//!
//! A record is committed if its send was acknowledged, if a consumer received it, or if a consumer received another
//! record of its transaction. A record is missing if a scan from the beginning of its partition passes over its offset,
//! or reaches the end without it after the record was known to be committed. An earlier scan proves nothing: the send
//! may have taken effect after it.

use std::collections::{BTreeSet, HashMap};

use paxosctl_text::{count, sanitize};

use super::index::{Fate, Index, Scan, Send};
use crate::workloads::op_findings::OpFindings;
use crate::workloads::{Checked, Context};

pub(super) fn check(context: &Context, index: &Index) -> Checked {
    let mut findings = OpFindings::new("lost");
    let committed_us = commit_times(context, index);
    let mut committed: Vec<&Send> = (index.sends.iter())
        .filter(|send| committed_us.contains_key(&send.op))
        .collect();
    // Of several sends of one value, those that are still at their offsets claim the copies first.
    committed.sort_by_key(|send| {
        !send
            .offset
            .is_some_and(|at| index.survives(at, send.record))
    });
    let is_conclusive = has_majority(context);
    // By record: the commit times of its sends so far. Each of these sends needs a copy of its own.
    let mut needed: HashMap<usize, Vec<u64>> = HashMap::new();
    let (mut compared, mut unconfirmed, mut late, mut are_all_acked) = (0, 0, 0, true);
    for &send in &committed {
        let partition = &index.partitions[partition(index, send)];
        let (scans, partial_scans) = (&partition.scans, &partition.partial_scans);
        compared += u64::from(!scans.is_empty());
        let needed = needed.entry(send.record).or_default();
        needed.push(committed_us[&send.op]);
        let seen_at = &index.records[send.record].seen_at;
        let copies = |scan: &Scan| {
            let copies = seen_at.keys().filter(|&&at| scan.holds(at, send.record));
            copies.count()
        };
        let skips = |scan: &Scan| passes_over(index, scan, send) && copies(scan) < needed.len();
        let ends_without = |scan: &Scan| {
            let read_us = context.operation(scan.last_op).called_us;
            let due = needed.iter().filter(|&&at_us| at_us <= read_us);
            committed_us[&send.op] <= read_us && copies(scan) < due.count()
        };
        let lacking: Vec<&Scan> = (scans.iter())
            .filter(|scan| skips(scan) || ends_without(scan))
            .chain(partial_scans.iter().filter(|scan| skips(scan)))
            .collect();
        let Some(scan) = lacking.first() else {
            let most_copies = scans.iter().map(copies).max();
            late += u64::from(most_copies.is_some_and(|copies| copies < needed.len()));
            continue;
        };
        if !is_conclusive {
            unconfirmed += 1;
            continue;
        }
        are_all_acked &= send.fate == Fate::Acked;
        findings.violate(&[send.op, scan.last_op], || {
            let (offset, reason) = match (send.fate, seen_at.first_key_value()) {
                (Fate::Acked, _) => (send.offset, "was acknowledged"),
                (_, Some((&offset, _))) => (Some(offset), "was received by a consumer"),
                _ => (None, "belongs to a transaction that is partly visible"),
            };
            let place = match scans.len() + partial_scans.len() {
                1 => String::new(),
                _ => on_servers(context, lacking.iter().copied()),
            };
            let message = format!(
                "{} {reason}, but is missing from the final read{place}: {}",
                index.describe(send.record, offset),
                context.describe_op_at(send.op)
            );
            context.violation(message, &[send.op, scan.last_op])
        });
    }
    let acked = committed.iter().filter(|send| send.fate == Fate::Acked);
    let acked = acked.count() as u64;
    let (total, unit) = match are_all_acked {
        true => (acked, "acknowledged record"),
        false => (committed.len() as u64, "committed record"),
    };
    findings.count_as(total, unit, "are missing from the final read");
    if unconfirmed > 0 {
        findings.lack_final_reads(format!(
            "{} missing from the final reads may survive on servers that were down",
            count(unconfirmed, "committed record")
        ));
    }
    if late > 0 {
        findings.lack_final_reads(format!(
            "{} may have taken effect after the final reads",
            count(late, "committed record")
        ));
    }
    if let Some(reason) = incomplete_scans(context, index) {
        findings.lack_final_reads(reason);
    }
    let mut summary = count(acked, "acknowledged record");
    summary.extend(incomplete_replicas(context, index));
    let findings = findings.finish(summary);
    findings.or_skipped(compared, "nothing was acknowledged")
}

/// By operation: the time by which its sends were known to be committed, from its acknowledgement or from a consumer.
fn commit_times(context: &Context, index: &Index) -> HashMap<u32, u64> {
    let mut times = HashMap::new();
    let sends = index.sends.iter();
    for send in sends.filter(|send| matches!(send.fate, Fate::Acked | Fate::Unknown)) {
        let is_sole_send = index.possible_sends(send.record).count() == 1;
        let readers = index.records[send.record].seen_at.values();
        let witnesses = (readers.filter(|_| is_sole_send))
            .chain((send.fate == Fate::Acked).then_some(&send.op));
        for &witness in witnesses {
            let at_us = context.operation(witness).returned_us;
            let earliest = times.entry(send.op).or_insert(at_us);
            *earliest = at_us.min(*earliest);
        }
    }
    times
}

/// Whether most servers were running. Otherwise, those that answered need not know the end of a log.
pub(super) fn has_majority(context: &Context) -> bool {
    !context.is_run() || 2 * context.end.running > context.end.servers
}

/// Whether a scan went past the offset of a send without returning its record there.
fn passes_over(index: &Index, scan: &Scan, send: &Send) -> bool {
    let record = &index.records[send.record];
    let last_seen = record.seen_at.keys().next_back().copied();
    let offset = send
        .offset
        .or(last_seen.filter(|_| record.sends.len() == 1));
    offset.is_some_and(|offset| offset < scan.next && !scan.holds(offset, send.record))
}

/// ` on s1, s3`; empty if the history does not name the servers of these scans.
fn on_servers<'a>(context: &Context, scans: impl Iterator<Item = &'a Scan>) -> String {
    let servers: BTreeSet<&str> = scans.filter_map(|scan| scan.server(context)).collect();
    match servers.is_empty() {
        true => String::new(),
        false => format!(" on {}", sanitize(&Vec::from_iter(servers).join(", "))),
    }
}

/// The summary's note on servers whose final read of a partition stopped short of its end.
fn incomplete_replicas(context: &Context, index: &Index) -> Option<String> {
    let mut incomplete = Vec::new();
    for partition in &index.partitions {
        incomplete.extend(partition.partial_scans.iter().filter(|partial| {
            let mut complete = partition.scans.iter();
            let server = partial.server(context);
            server.is_none() || !complete.any(|scan| scan.server(context) == server)
        }));
    }
    (!incomplete.is_empty()).then(|| {
        format!(
            "; {}{} stopped short of the end",
            count(incomplete.len() as u64, "final read"),
            on_servers(context, incomplete.iter().copied())
        )
    })
}

fn partition(index: &Index, send: &Send) -> usize {
    index.records[send.record].partition
}

/// Describes the partitions that were sent to, but not read to their ends.
fn incomplete_scans(context: &Context, index: &Index) -> Option<String> {
    let sends = index.sends.iter().filter(|send| send.fate != Fate::Failed);
    let used: BTreeSet<usize> = sends.map(|send| partition(index, send)).collect();
    let unread = used
        .iter()
        .filter(|&&one| index.partitions[one].scans.is_empty());
    let unread: Vec<usize> = unread.copied().collect();
    let &first = unread.first()?;
    let mut reads = index.pages.iter();
    if !reads.any(|page| context.is_final(context.operation(page.batch.op))) {
        return Some(context.no_final_reads_reason().to_owned());
    }
    let key = index.key(first);
    let detail = match index.partitions[first].stopped_at {
        Some((next, end)) => format!(
            "{key} was read up to offset {next} of {end}; an open transaction may hold back the rest"
        ),
        None => format!("{key} was not read from its beginning"),
    };
    Some(format!(
        "the final reads did not reach the end of {} of {}: {detail}",
        unread.len(),
        count(used.len() as u64, "partition")
    ))
}
