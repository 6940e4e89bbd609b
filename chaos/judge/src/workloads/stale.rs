//! The `stale` check: a read has everything that was acknowledged before it began (Herlihy and Wing 1990; Jepsen's
//! `set-full` checker), and a queue is found empty only if it may have been.
//!
//! Elements that are missing permanently are left to `lost`.

use paxosctl_text::count;

use super::checked::Checked;
use super::context::Context;
use super::element_counts::{Element, ElementCounter, ElementTally};
use super::findings::Violation;
use super::op_findings::OpFindings;
use super::workload::Model;
use super::{counter, empty_dequeue};

pub(crate) fn check(context: &Context) -> Checked {
    let mut findings = OpFindings::new("stale");
    if context.model == Model::Counter {
        return counter::check_stale(context, findings);
    }
    let (mut reads, mut compared) = (0, 0);
    for tally in &context.tallies {
        reads += tally.reads.len() as u64;
        // Only a read that began after an acknowledgement can miss anything.
        let acked_us = tally.elements.iter().map(|element| element.acked_us).min();
        let is_later =
            |read: &&u32| acked_us.is_some_and(|us| us < context.operation(**read).called_us);
        compared += tally.reads.iter().filter(is_later).count() as u64;
        match context.model {
            Model::Queue => {
                let reads = tally.reads.iter().copied();
                let empty = reads.filter(|&read| context.operation(read).value.is_null());
                empty_dequeue::check_empty_dequeues(
                    context,
                    empty_dequeue::presences(context, tally),
                    empty,
                    &mut findings,
                );
            }
            _ => check_reads(context, tally, &mut findings),
        }
    }
    if reads == 0 {
        return Checked::skipped("stale", "nothing was read");
    }
    match context.model {
        Model::Queue => findings.count_as(reads, "dequeue", "found a non-empty queue empty"),
        _ => findings.count_as(reads, "read", "missed an acknowledged write"),
    }
    let findings = findings.finish(count(reads, "read"));
    findings.or_skipped(compared, "no read began after a write was acknowledged")
}

/// The acknowledged elements that are not lost, sorted by acknowledgement time.
fn acked(tally: &ElementTally) -> Vec<(u64, u32)> {
    let elements = (0..).zip(&tally.elements);
    let mut acked: Vec<(u64, u32)> = elements
        .filter(|(_, element)| element.acked > 0 && !tally.is_lost(element))
        .map(|(index, element)| (element.acked_us, index))
        .collect();
    acked.sort_unstable();
    acked
}

/// Checks that no read of a set or a log misses an element acknowledged before its call.
fn check_reads(context: &Context, tally: &ElementTally, findings: &mut OpFindings) {
    let acked = acked(tally);
    let mut counts = ElementCounter::default();
    for &read in &tally.reads {
        let operation = context.operation(read);
        let called_us = operation.called_us;
        let required = acked.partition_point(|&(acked_us, _)| acked_us < called_us);
        counts.start_read(tally);
        let mut has = 0;
        for value in context.elements(operation.value) {
            let Some(&index) = tally.index_of.get(value) else {
                continue;
            };
            let element = &tally.elements[index as usize];
            let is_required = element.acked_us < called_us && !tally.is_lost(element);
            has += usize::from(counts.count(index) == 1 && is_required);
        }
        if has == required {
            continue;
        }
        let missed = acked[..required]
            .iter()
            .find(|&&(_, index)| !counts.has(index));
        let write = missed.map_or(read, |&(_, index)| tally.elements[index as usize].by);
        findings.violate(&[read, write], || {
            let required = acked[..required].iter();
            let missing: Vec<u32> = required
                .map(|&(_, index)| index)
                .filter(|&index| !counts.has(index))
                .collect();
            let element = &tally.elements[missing[0] as usize];
            let others = match missing.len() {
                1 => String::new(),
                many => format!(" and {}", count(many as u64 - 1, "other")),
            };
            stale_violation(context, element, &others, read)
        });
    }
}

fn stale_violation(context: &Context, element: &Element, others: &str, read: u32) -> Violation {
    let value = context.format_value(element.value);
    let message = format!(
        "element {value} had been acknowledged{}, but a read that began later missed it{others}: {}",
        context.format_time(element.acked_us),
        context.describe_op_at(read)
    );
    context.violation(message, &[read, element.by])
}
