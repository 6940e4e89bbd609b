//! Once all is healed and nobody writes any more, everybody reads the same (P1; etcd's data-inconsistency
//! postmortem of 2022 tells how members can differ for good).
//!
//! A history from elsewhere tells when that is only if its last reads are marked.
//!
//! What is unknown, or acknowledged only then, may happen between two reads, and counts for neither.

use paxosctl_text::count;

use super::checked::Checked;
use super::context::Context;
use super::findings::Findings;
use super::register::{Seen, Writes};
use super::tally::{Counts, Element, Tally};
use super::workload::{Function, Model, Outcome};

/// So many of the elements that a read lacks are named.
const NAMED: usize = 3;

pub(crate) fn check(context: &Context) -> Checked {
    let mut findings = Findings::new("agreement");
    if context.may_end_stale() {
        return Checked::skipped(
            "agreement",
            "no reads are marked as those at the end, so any may be stale",
        );
    }
    let mut compared = 0;
    match context.model {
        Model::Register => {
            let writes = Writes::of(context);
            // Servers cannot differ about a key that nobody wrote, unless one invents a value.
            for key in writes.keys.iter().filter(|key| !key.changes.is_empty()) {
                let latest_us = |change: &Seen| context.operation(change.by).latest_us();
                let unknown: Vec<_> = (key.changes.iter())
                    .filter(|change| latest_us(change) >= context.end.last_reads_us)
                    .map(|change| change.value)
                    .collect();
                let sure = key.last_reads.iter();
                let sure = sure.filter(|read| !unknown.contains(&read.value));
                let sure: Vec<u32> = sure.map(|read| read.by).collect();
                compared += pairs(context, &sure, 0, &mut findings);
            }
        }
        Model::Counter => {
            for places in context.by_key() {
                compared += sums(context, &places, &mut findings);
            }
        }
        Model::Set | Model::Log | Model::Queue => {
            for tally in &context.tallies {
                compared += elements(context, tally, &mut findings);
            }
        }
        _ => {}
    }
    if compared == 0 {
        return Checked::skipped("agreement", "nothing was read twice in the end");
    }
    Checked::new(findings.finish(count(compared, "final read")), compared)
}

/// Compares the final reads of one counter, whose operations stand at these places.
fn sums(context: &Context, places: &[u32], findings: &mut Findings) -> u64 {
    let is_last_read = |&&place: &&u32| {
        let operation = context.operation(place);
        operation.function == Function::Read && operation.is_ok() && context.is_last(operation)
    };
    let last: Vec<u32> = places.iter().filter(is_last_read).copied().collect();
    let operations = places.iter().map(|&place| context.operation(place));
    if operations.clone().all(|one| one.function == Function::Read) {
        return 0;
    }
    let unknown = operations.filter(|add| {
        add.function == Function::Add
            && add.outcome != Outcome::Fail
            && add.latest_us() >= context.end.last_reads_us
    });
    let unknown = unknown.map(|add| add.value.as_int().unwrap_or_default().unsigned_abs());
    pairs(context, &last, unknown.sum(), findings)
}

/// Compares each read with the first; numbers may differ by `slack`. Returns how many there were to
/// compare.
fn pairs(context: &Context, reads: &[u32], slack: u64, findings: &mut Findings) -> u64 {
    let Some((&first, others)) = reads.split_first() else {
        return 0;
    };
    if others.is_empty() {
        return 0;
    }
    let value = context.operation(first).value;
    for &other in others {
        let other_value = context.operation(other).value;
        let apart = value.as_int().zip(other_value.as_int());
        let is_near = apart.is_some_and(|(one, other)| one.abs_diff(other) <= slack);
        if other_value == value || (slack > 0 && is_near) {
            continue;
        }
        findings.violate(|| {
            let message = format!(
                "in the end {}, and {}",
                context.told_at(first),
                context.told_at(other)
            );
            context.violation(message, &[other, first])
        });
        break;
    }
    reads.len() as u64
}

/// Each final read has what was acknowledged and another of them has.
fn elements(context: &Context, tally: &Tally, findings: &mut Findings) -> u64 {
    let last = tally.reads.iter().copied();
    let last: Vec<u32> = last
        .filter(|&read| context.is_last(context.operation(read)))
        .collect();
    if last.len() < 2 || tally.elements.iter().all(|element| element.acked == 0) {
        return 0;
    }
    let mut counts = Counts::default();
    for &read in &last {
        counts.next(tally);
        for value in context.elements(context.operation(read).value) {
            if let Some(&place) = tally.of.get(value) {
                counts.count(place);
            }
        }
        let owed = (0..).zip(&tally.elements).filter(|(_, element)| {
            element.acked_us < context.end.last_reads_us && element.last > 0
        });
        let mut all = 0_u64;
        let missing = owed.inspect(|_| all += 1);
        let missing: Vec<_> = missing
            .filter(|(place, _)| !counts.has(*place))
            .map(|(_, element)| element)
            .collect();
        let Some(first) = missing.first() else {
            continue;
        };
        findings.violate(|| {
            let shown = |element: &&Element| context.shown(element.value);
            let mut some: Vec<String> = missing.iter().take(NAMED).map(shown).collect();
            if missing.len() > NAMED {
                some.push("…".to_owned());
            }
            let some = some.join(", ");
            let what = match missing.len() {
                1 => format!("{some} is missing in one read, and another has it"),
                number => format!(
                    "{number} of {} are missing in one read, and others have them ({some})",
                    count(all, "element")
                ),
            };
            let told = context.told_at(read);
            context.violation(format!("in the end {what}: {told}"), &[read, first.by])
        });
    }
    last.len() as u64
}
