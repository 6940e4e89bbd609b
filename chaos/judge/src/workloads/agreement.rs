//! Convergence check: once all faults are healed and writes have stopped, all final reads agree (P1; etcd's
//! data-inconsistency postmortem of 2022 shows how members can diverge permanently).
//!
//! An imported history identifies that point only if its final reads are marked.
//!
//! A write that is indeterminate, or acknowledged only during the final reads, may take effect between two reads, and
//! counts only if [the reads alternate](divergence).

use std::collections::HashSet;

use paxosctl_text::count;

use super::amount::Amount;
use super::bank_balances::Ledger;
use super::checked::Checked;
use super::context::Context;
use super::divergence;
use super::element_counts::{Element, ElementCounter, ElementTally};
use super::lost_appends::{MicroOpDecoder, steps};
use super::op_findings::OpFindings;
use super::register::{Access, Registers};
use super::workload::{Model, OpKind, Outcome};
use crate::int_map::IntMap;
use crate::interner::ValueId;

/// Number of missing elements listed in a message.
const MAX_LISTED: usize = 3;

pub(crate) fn check(context: &Context) -> Checked {
    let mut findings = OpFindings::new("agreement");
    if context.final_reads_may_be_stale() {
        return Checked::skipped(
            "agreement",
            "no reads are marked as final, so any may be stale",
        );
    }
    let mut compared = 0;
    // The most elements that one final read lacks.
    let mut most_missing = 0;
    match context.model {
        Model::Register | Model::RwRegister => {
            let writes = Registers::new(context);
            // Servers cannot disagree on a key that was never written, unless one returns a phantom value.
            for key in writes.keys.iter().filter(|key| !key.changes.is_empty()) {
                let latest_us = |change: &Access| context.operation(change.by).latest_us();
                let unknown: Vec<_> = (key.changes.iter())
                    .filter(|change| latest_us(change) >= context.end.last_reads_us)
                    .map(|change| change.value)
                    .collect();
                let definite = key.final_reads.iter();
                let definite = definite.filter(|read| !unknown.contains(&read.value));
                let definite: Vec<Access> = definite.copied().collect();
                compared += compare_reads(context, (key.name, &definite), 0, &mut findings);
            }
        }
        Model::Counter => {
            for indexes in context.by_key() {
                compared += check_counter(context, &indexes, &mut findings);
            }
        }
        Model::Set | Model::Log | Model::Queue => {
            for tally in &context.tallies {
                compared += elements(context, tally, &mut most_missing, &mut findings);
            }
        }
        Model::ListAppend => compared = check_lists(context, &mut findings),
        Model::Bank => compared = check_bank(context, &mut findings),
        _ => {}
    }
    let differing = |findings: &OpFindings| {
        Amount::new(findings.count(), "key", "differed between the final reads")
    };
    match context.model {
        _ if findings.is_silent() => {
            compared = compared.max(divergence::check(context, &mut findings));
            findings.set_amount(differing(&findings));
        }
        Model::Set | Model::Log | Model::Queue => {
            let writes = count(most_missing, "acknowledged write");
            let bound = if findings.count() > 1 { "up to " } else { "" };
            let predicate = format!("lacked {bound}{writes} that another final read has");
            findings.count_as(compared, "final read", &predicate);
        }
        Model::Bank => findings.count_as(compared, "final read", "differed from the first one"),
        _ => findings.set_amount(differing(&findings)),
    }
    if compared == 0 {
        return Checked::skipped("agreement", "no key had two final reads")
            .lacking_final_reads(true);
    }
    findings
        .finish(count(compared, "final read"))
        .checked(compared)
}

/// Compares the final reads of one counter, whose operations have these indexes.
fn check_counter(context: &Context, indexes: &[u32], findings: &mut OpFindings) -> u64 {
    let is_last_read = |&&index: &&u32| {
        let operation = context.operation(index);
        operation.function == OpKind::Read && operation.is_ok() && context.is_final(operation)
    };
    let seen = |&by: &u32| Access {
        by,
        value: context.operation(by).value,
    };
    let last: Vec<Access> = indexes.iter().filter(is_last_read).map(seen).collect();
    let operations = indexes.iter().map(|&index| context.operation(index));
    if operations.clone().all(|one| one.function == OpKind::Read) {
        return 0;
    }
    let unknown = operations.filter(|add| {
        add.function == OpKind::Add
            && add.outcome != Outcome::Fail
            && add.latest_us() >= context.end.last_reads_us
    });
    let unknown = unknown.map(|add| add.value.as_int().unwrap_or_default().unsigned_abs());
    compare_reads(context, (ValueId::NOTHING, &last), unknown.sum(), findings)
}

/// Compares each read of a key with the first; numbers may differ by `slack`. Returns the number of reads compared.
fn compare_reads(
    context: &Context,
    (key, reads): (ValueId, &[Access]),
    slack: u64,
    findings: &mut OpFindings,
) -> u64 {
    let Some((&Access { by: first, value }, others)) = reads.split_first() else {
        return 0;
    };
    if others.is_empty() {
        return 0;
    }
    for &Access {
        by: other,
        value: other_value,
    } in others
    {
        let numbers = value.as_int().zip(other_value.as_int());
        let is_near = numbers.is_some_and(|(one, other)| one.abs_diff(other) <= slack);
        if other_value == value || (slack > 0 && is_near) {
            continue;
        }
        findings.violate(&[other, first], || {
            // A transaction reads several keys.
            let difference = match context.model {
                Model::RwRegister => {
                    let [key, one, other] =
                        [key, value, other_value].map(|datum| context.format_value(datum));
                    format!("{key} is {one} in one read and {other} in another: ")
                }
                _ => String::new(),
            };
            let message = format!(
                "the final reads differ: {difference}{}, and {}",
                context.describe_op_at(first),
                context.describe_op_at(other)
            );
            context.violation(message, &[other, first])
        });
        break;
    }
    reads.len() as u64
}

/// Checks that each final read has every acknowledged element that another final read has.
fn elements(
    context: &Context,
    tally: &ElementTally,
    most_missing: &mut u64,
    findings: &mut OpFindings,
) -> u64 {
    let last = tally.reads.iter().copied();
    let last: Vec<u32> = last
        .filter(|&read| context.is_final(context.operation(read)))
        .collect();
    if last.len() < 2 || tally.elements.iter().all(|element| element.acked == 0) {
        return 0;
    }
    let mut counts = ElementCounter::default();
    for &read in &last {
        counts.start_read(tally);
        for value in context.elements(context.operation(read).value) {
            if let Some(&index) = tally.index_of.get(value) {
                counts.count(index);
            }
        }
        let required = (0..).zip(&tally.elements).filter(|(_, element)| {
            element.acked_us < context.end.last_reads_us && element.final_count > 0
        });
        let mut all = 0_u64;
        let missing = required.inspect(|_| all += 1);
        let missing: Vec<_> = missing
            .filter(|(index, _)| !counts.has(*index))
            .map(|(_, element)| element)
            .collect();
        let Some(first) = missing.first() else {
            continue;
        };
        *most_missing = (missing.len() as u64).max(*most_missing);
        findings.violate(&[read, first.by], || {
            let display = |element: &&Element| context.format_value(element.value);
            let mut some: Vec<String> = missing.iter().take(MAX_LISTED).map(display).collect();
            if missing.len() > MAX_LISTED {
                some.push("…".to_owned());
            }
            let some = some.join(", ");
            let summary = match missing.len() {
                1 => format!("{some} is missing in one read, and another has it"),
                number => format!(
                    "{number} of {} are missing in one read, and others have them ({some})",
                    count(all, "element")
                ),
            };
            let description = context.describe_op_at(read);
            context.violation(
                format!("among the final reads, {summary}: {description}"),
                &[read, first.by],
            )
        });
    }
    last.len() as u64
}

/// Checks that each final read of a list has the acknowledged elements that another final read of that list has.
fn check_lists(context: &Context, findings: &mut OpFindings) -> u64 {
    let mut decoder = MicroOpDecoder::default();
    let mut acked: HashSet<(ValueId, ValueId)> = HashSet::new();
    let mut reads: Vec<(ValueId, Vec<Access>)> = Vec::new();
    let mut index_of: IntMap<ValueId, usize> = IntMap::default();
    let operations = (0..).zip(&context.history.operations);
    for (by, operation) in operations.filter(|(_, operation)| operation.is_ok()) {
        for (op_name, key, value) in steps(context, operation) {
            if !decoder.is_read(context, op_name) {
                if operation.returned_us < context.end.last_reads_us {
                    acked.insert((key, value));
                }
            } else if context.is_final(operation) {
                let index = *index_of.entry(key).or_insert_with(|| {
                    reads.push((key, Vec::new()));
                    reads.len() - 1
                });
                reads[index].1.push(Access { by, value });
            }
        }
    }
    let mut compared = 0;
    for (key, reads) in reads.iter().filter(|(_, reads)| reads.len() > 1) {
        let elements = |read: &Access| context.elements(read.value).iter().copied();
        let mut known = HashSet::new();
        // Each acknowledged element, with the first read that has it.
        let required: Vec<(ValueId, u32)> = (reads.iter())
            .flat_map(|read| elements(read).map(|element| (element, read.by)))
            .filter(|&(element, _)| acked.contains(&(*key, element)) && known.insert(element))
            .collect();
        if required.is_empty() {
            continue;
        }
        compared += reads.len() as u64;
        let difference = reads.iter().find_map(|read| {
            let found: HashSet<ValueId> = elements(read).collect();
            let missing = required
                .iter()
                .find(|(element, _)| !found.contains(element));
            missing.map(|&(element, other)| (element, read.by, other))
        });
        if let Some((element, read, other)) = difference {
            findings.violate(&[read, other], || {
                let message = format!(
                    "{} is missing from {} in one final read, and another has it: {}, and {}",
                    context.format_value(element),
                    context.format_value(*key),
                    context.describe_op_at(read),
                    context.describe_op_at(other)
                );
                context.violation(message, &[read, other])
            });
        }
    }
    compared
}

/// Checks that the final reads of a bank differ in no balance by more than its indeterminate transfers can move.
fn check_bank(context: &Context, findings: &mut OpFindings) -> u64 {
    let Ok(ledger) = Ledger::new(context) else {
        return 0;
    };
    let Some((first, others)) = ledger.final_reads.split_first() else {
        return 0;
    };
    if others.is_empty() || ledger.acked.is_empty() {
        return 0;
    }
    for other in others {
        let difference = ledger.moved.iter().find_map(|(account, &(min, max))| {
            let (one, another) = first.balance(account).zip(other.balance(account))?;
            (one.abs_diff(another) > max.abs_diff(min)).then_some((account, one, another))
        });
        if let Some((account, one, another)) = difference {
            findings.violate(&[other.index, first.index], || {
                let message = format!(
                    "account {account} holds {one} in one final read and {another} in another: {}, and {}",
                    context.describe_op_at(first.index),
                    context.describe_op_at(other.index)
                );
                context.violation(message, &[other.index, first.index])
            });
        }
    }
    ledger.final_reads.len() as u64
}
