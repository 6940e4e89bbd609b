//! The `lost` check: acknowledged writes survive. An element is in the final reads or was dequeued, a register holds
//! its last acknowledged write or a possibly later one, and a counter has the full sum (P2; Jepsen's `set`,
//! `total-queue` and `counter` checkers).
//!
//! An indeterminate operation may not have taken effect, so its absence is no loss. An indeterminate dequeue may have
//! taken one element: that excuses the element under `durable`, but `at-least-once` promises that a client receives it.

use paxosctl_text::{count, grouped};

use super::amount::Amount;
use super::checked::Checked;
use super::context::Context;
use super::element_counts::ElementTally;
use super::final_read_quorum::FinalReadQuorum;
use super::findings::Verdict;
use super::first_miss::{LostElement, first_misses};
use super::op_findings::OpFindings;
use super::overwritten::Overwrites;
use super::register::{Access, Registers};
use super::workload::{Model, OpKind};
use super::{Claim, counter, lost_messages};
use crate::int_map::IntMap;
use crate::interner::ValueId;

pub(crate) fn check(context: &Context, claim: Claim) -> Checked {
    let mut findings = OpFindings::new("lost");
    match context.model {
        Model::Register | Model::RwRegister => check_registers(context, claim, findings),
        Model::Counter => check_counter(context, findings),
        Model::Set | Model::Log | Model::Queue => {
            let mut quorum = FinalReadQuorum::of(context);
            let (mut acked, mut compared) = (0, 0);
            let mut losses = Losses::default();
            for tally in &context.tallies {
                let elements_acked = tally.elements.iter().map(|element| element.acked);
                acked += elements_acked.map(u64::from).sum::<u64>();
                compared += elements(
                    context,
                    claim,
                    tally,
                    &mut quorum,
                    &mut losses,
                    &mut findings,
                );
            }
            report_unread(context, &losses.unread, &mut findings);
            record_losses(context, losses, acked, &mut findings);
            quorum.report_unconfirmed(context, &mut findings);
            if acked == 0 {
                return Checked::skipped("lost", "nothing was acknowledged");
            }
            let findings = findings.finish(count(acked, write_unit(context)));
            findings.or_skipped(
                compared,
                "no acknowledged element had to be in a final read",
            )
        }
        Model::Stream => lost_messages::check(context, findings),
        _ => Checked::skipped("lost", "the workload stores nothing"),
    }
}

#[derive(Default)]
struct Losses {
    /// For each lost element, by key and value: how many of its acknowledged writes are lost, and the final read.
    elements: IntMap<(ValueId, ValueId), (u32, u32)>,
    /// Number of further missing elements, each of which an indeterminate dequeue may have taken.
    excused: u64,
    /// The keys with acknowledged elements and no final read.
    unread: Vec<ValueId>,
}

/// Makes the check inconclusive if some keys have no final read.
fn report_unread(context: &Context, unread: &[ValueId], findings: &mut OpFindings) {
    let Some(&first) = unread.first() else { return };
    let is_queue = context.model == Model::Queue && context.end.last_reads_us != u64::MAX;
    let reason = match (is_queue, context.tallies.len()) {
        (true, 1) => "the queue was not drained".to_owned(),
        (false, 1) => context.no_final_reads_reason().to_owned(),
        (_, keys) => format!(
            "{} for {} of {}, such as {}",
            match is_queue {
                true => "the queue was not drained",
                false => context.no_final_reads_reason(),
            },
            grouped(unread.len() as u64),
            count(keys as u64, "key"),
            context.format_value(first)
        ),
    };
    match is_queue {
        true => findings.undecided(reason),
        false => findings.lack_final_reads(reason),
    }
}

/// What the model calls an acknowledged write. A dequeue changes a queue too.
fn write_unit(context: &Context) -> &'static str {
    match context.model {
        Model::Queue => "acknowledged enqueue",
        _ => "acknowledged write",
    }
}

/// Counts the lost writes among `acked`, and records each as affected.
fn record_losses(context: &Context, losses: Losses, acked: u64, findings: &mut OpFindings) {
    let Losses {
        mut elements,
        excused,
        ..
    } = losses;
    if elements.is_empty() {
        return;
    }
    let lost: u64 = elements
        .values()
        .map(|&(writes, _)| u64::from(writes))
        .sum();
    let mut predicate = match (context.model, excused) {
        (Model::Queue, 0) => "were never dequeued".to_owned(),
        (Model::Queue, _) => format!(
            "were lost ({} never dequeued, less {} of unknown outcome)",
            grouped(lost + excused),
            count(excused, "dequeue")
        ),
        _ => "are missing from the final read".to_owned(),
    };
    if context.tallies.len() > 1 {
        let keys: IntMap<ValueId, ()> = elements.keys().map(|&(key, _)| (key, ())).collect();
        let all = count(context.tallies.len() as u64, "key");
        predicate += &format!(", on {} of {all}", grouped(keys.len() as u64));
    }
    let amount = Amount::new(lost, write_unit(context), &predicate);
    findings.set_amount(amount.of(acked).at_least(excused > 0));
    let succeeded = || {
        (0..)
            .zip(&context.history.operations)
            .filter(|(_, op)| op.is_ok())
    };
    let mut lost = Vec::new();
    for (write, op) in succeeded().filter(|(_, op)| !op.function.returns_value()) {
        if let Some((left @ 1.., read)) = elements.get_mut(&(op.key, op.value)) {
            *left -= 1;
            findings.affect(&[write, *read]);
            lost.push(LostElement {
                key: op.key,
                value: op.value,
                write,
                final_read: *read,
            });
        }
    }
    if context.model != Model::Queue {
        let reads = succeeded().filter(|(_, op)| op.function == OpKind::Read);
        let reads = reads.map(|(index, op)| (index, op.key, op.value));
        findings.set_related(first_misses(context, &lost, reads));
    }
}

/// Checks that a counter's final sum is not too low.
fn check_counter(context: &Context, findings: OpFindings) -> Checked {
    let found = counter::check_lost(context, findings);
    if found.verdict() != Verdict::Violated {
        return found;
    }
    let mut quorum = FinalReadQuorum::of(context);
    let added = (0..).zip(&context.history.operations);
    let added = added.filter(|(_, add)| add.function == OpKind::Add && add.is_ok());
    for (index, add) in added {
        quorum.confirm_lost(context, add.key, index);
    }
    let mut findings = OpFindings::new("lost");
    quorum.report_unconfirmed(context, &mut findings);
    match findings.is_silent() {
        true => found,
        false => findings.checked(found.comparisons()),
    }
}

/// Looks for the acknowledged elements in the final reads. Returns the number of elements that had to be present.
fn elements(
    context: &Context,
    claim: Claim,
    tally: &ElementTally,
    quorum: &mut FinalReadQuorum,
    losses: &mut Losses,
    findings: &mut OpFindings,
) -> u64 {
    let acked = tally.elements.iter().filter(|element| element.acked > 0);
    let number = acked.count() as u64;
    if number == 0 {
        return 0;
    }
    let mut all = tally.elements.iter();
    if context.model == Model::Queue && all.all(|element| element.final_count >= element.acked) {
        return number;
    }
    let Some(final_read) = tally.final_read else {
        match tally.non_list_read {
            Some(read) => {
                findings.undecided(format!("{} is not a list", context.describe_op_at(read)));
            }
            None => losses
                .unread
                .push(context.operation(tally.elements[0].by).key),
        }
        return 0;
    };
    let mut compared = 0;
    let mut undelivered = Vec::new();
    // Each indeterminate dequeue may have taken one element, if it was called before the queue was found empty.
    let takes_us = &tally.unknown_dequeues_us;
    let mut excused = takes_us.partition_point(|&at_us| at_us <= tally.final_returned_us) as u64;
    for element in tally.elements.iter().filter(|element| element.required > 0) {
        // A set has an element once, however often it is added.
        let required = match context.model {
            Model::Set => 1,
            _ => element.required,
        };
        let missing = required.saturating_sub(element.final_count);
        let excuse = excused.min(u64::from(missing));
        excused -= excuse;
        losses.excused += excuse;
        if excuse > 0 && element.final_count == 0 {
            undelivered.push(element.by);
        }
        compared += u64::from(excuse < u64::from(required));
        let key = context.operation(element.by).key;
        if u64::from(missing) == excuse || !quorum.confirm_lost(context, key, element.by) {
            continue;
        }
        let writes = match context.model {
            Model::Set => element.required,
            _ => missing - excuse as u32,
        };
        losses
            .elements
            .insert((key, element.value), (writes, final_read));
        findings.violate(&[element.by, final_read], || {
            let by = context.operation(element.by);
            let how = match (context.model, element.final_count) {
                (Model::Queue, 0) => "was never dequeued".to_owned(),
                (Model::Queue, last) => format!("was dequeued {last} of {required} times"),
                (_, 0) => "is missing from the final read".to_owned(),
                (_, last) => format!("is in the final read {last} of {required} times"),
            };
            let value = context.format_value(element.value);
            context.violation(
                format!("element {value} {how}: {}", context.describe_op(by)),
                &[element.by, final_read],
            )
        });
    }
    if let (Claim::AtLeastOnce, Some(&first)) = (claim, undelivered.first()) {
        findings.undecided(format!(
            "{} never reached a client, such as {}; the queue lost them, or indeterminate dequeues took them. \
             A client should report an element as `ok` once it has received it, and `fail` if it acknowledged none",
            count(undelivered.len() as u64, "acknowledged element"),
            context.describe_op_at(first)
        ));
    }
    compared
}

/// Checks that a register's final read shows the last acknowledged write, or a possibly later one.
fn check_registers(context: &Context, claim: Claim, mut findings: OpFindings) -> Checked {
    let writes = Registers::new(context);
    let mut quorum = FinalReadQuorum::of(context);
    let mut overwrites = match claim {
        Claim::Sessions(claim) => Some(Overwrites::new(context, &writes, claim)),
        Claim::RealTime | Claim::AtLeastOnce => None,
    };
    let (mut keys, mut compared) = (0, 0);
    let mut unread = 0_u64;
    for key in &writes.keys {
        let Some(last) = key.last_acked(context, u64::MAX) else {
            continue;
        };
        if key.final_reads.is_empty() {
            unread += 1;
            continue;
        }
        keys += 1;
        let read = &key.final_reads[0];
        let latest = &key.final_reads[key.final_reads.len() - 1];
        compared += u64::from(
            key.last_acked(context, context.operation(latest.by).called_us)
                .is_some(),
        );
        let mut missed = |read: &Access| match &mut overwrites {
            Some(overwrites) => overwrites.newer_than(key, read),
            None => key.is_stale(context, read).then_some(last),
        };
        let Some(last) = missed(read) else {
            continue;
        };
        // One server may lag: a write that another server still has is not lost.
        let mut others = key
            .final_reads
            .iter()
            .filter(|other| other.value != read.value);
        if !others.all(|other| missed(other).is_some())
            || !quorum.confirm_lost(context, key.name, last)
        {
            continue;
        }
        findings.violate(&[last, read.by], || {
            // A transaction has several keys.
            let found = match context.model {
                Model::RwRegister => format!(
                    "{} is {}: ",
                    context.format_value(key.name),
                    context.format_value(read.value)
                ),
                _ => String::new(),
            };
            let proof = match context.operation(last).is_ok() {
                true => "",
                false => ", though its writes were read",
            };
            let message = format!(
                "{}{proof}; but the final read differs: {found}{}",
                context.describe_op_at(last),
                context.describe_op_at(read.by)
            );
            context.violation(message, &[last, read.by])
        });
    }
    quorum.report_unconfirmed(context, &mut findings);
    if unread > 0 {
        match context.end.last_reads_us {
            u64::MAX => findings.lack_final_reads(context.no_final_reads_reason().to_owned()),
            _ => findings.undecided(format!(
                "no final read of {} was answered",
                count(unread, "key")
            )),
        }
    }
    if keys == 0 && unread == 0 {
        return Checked::skipped("lost", "nothing was acknowledged");
    }
    findings.count_as(keys, "key", "lost the last acknowledged write");
    let findings = findings.finish(count(keys, "key"));
    let checked = findings.or_skipped(compared, "nothing was acknowledged before the final reads");
    let is_skipped = !checked.is_judged;
    checked.lacking_final_reads(is_skipped)
}
