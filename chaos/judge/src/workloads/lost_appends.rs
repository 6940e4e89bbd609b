//! The `lost` check for list-append: every element that an acknowledged transaction appended is in the final reads
//! (P2). Isolation levels do not imply this, because a lost append can be ordered after everything else.

use std::collections::{HashMap, HashSet};

use paxosctl_text::{count, sanitize, timestamp};

use super::checked::Checked;
use super::committed;
use super::context::Context;
use super::final_read_quorum::FinalReadQuorum;
use super::first_miss::{LostElement, first_misses};
use super::history::Operation;
use super::op_findings::OpFindings;
use crate::int_map::IntMap;
use crate::interner::ValueId;

pub(crate) fn check(context: &Context) -> Checked {
    let mut findings = OpFindings::new("lost");
    let values = &context.history.values;
    // The union of all servers' final reads of each list.
    let mut final_lists: HashMap<ValueId, HashSet<ValueId>> = HashMap::new();
    // The call time and the index of the last of them.
    let mut last_reads: IntMap<ValueId, (u64, u32)> = IntMap::default();
    let all = (0..).zip(&context.history.operations);
    for (index, operation) in all.filter(|(_, op)| op.is_ok() && context.is_final(op)) {
        for (_, key, read) in steps(context, operation) {
            let list = values.list(read).unwrap_or_default();
            final_lists.entry(key).or_default().extend(list);
            last_reads.insert(key, (operation.called_us, index));
        }
    }
    let mut quorum = FinalReadQuorum::of(context);
    let mut decoder = MicroOpDecoder::default();
    let observed_us = committed::observed_us(context);
    let (mut acked, mut unread) = (0, 0);
    let mut lost = Vec::new();
    for (index, operation) in (0..).zip(&context.history.operations) {
        let observed_us = observed_us.get(&index);
        if observed_us.is_none() && (!operation.is_ok() || context.is_final(operation)) {
            continue;
        }
        for (op_name, key, value) in steps(context, operation) {
            let last_read_us = last_reads.get(&key).map(|(called_us, _)| called_us);
            let is_too_late = observed_us.is_some_and(|us| last_read_us <= Some(us));
            if decoder.is_read(context, op_name) || is_too_late {
                continue;
            }
            acked += 1;
            match final_lists.get(&key) {
                None => unread += 1,
                Some(list) if list.contains(&value) => {}
                Some(_) if !quorum.confirm_lost(context, key, index) => {}
                Some(_) => {
                    let final_read = last_reads[&key].1;
                    lost.push(LostElement {
                        key,
                        value,
                        write: index,
                        final_read,
                    });
                    findings.violate(&[index, final_read], || {
                        let display = |datum| sanitize(&context.format_value(datum));
                        let proof = match observed_us {
                            Some(&us) => format!(
                                " by a transaction of unknown outcome whose writes were read at {}",
                                timestamp(us)
                            ),
                            None => {
                                format!(", acknowledged at {}", timestamp(operation.returned_us))
                            }
                        };
                        let message = format!(
                            "{} was appended to {}{proof}, and is missing from the final read",
                            display(value),
                            display(key),
                        );
                        context.violation(message, &[index, final_read])
                    });
                }
            }
        }
    }
    if acked == 0 {
        return Checked::skipped("lost", "nothing was acknowledged");
    }
    if !lost.is_empty() {
        let succeeded = (0..)
            .zip(&context.history.operations)
            .filter(|(_, op)| op.is_ok());
        let reads = succeeded
            .flat_map(|(index, op)| steps(context, op).map(move |step| (index, step)))
            .filter(|&(_, (op_name, ..))| decoder.is_read(context, op_name))
            .map(|(index, (_, key, list))| (index, key, list));
        findings.set_related(first_misses(context, &lost, reads));
    }
    quorum.report_unconfirmed(context, &mut findings);
    findings.count_as(
        acked,
        "acknowledged append",
        "are missing from the final read",
    );
    if unread > 0 {
        findings.lack_final_reads(context.no_final_reads_reason().to_owned());
    }
    findings
        .finish(count(acked, "acknowledged append"))
        .checked(acked - unread)
}

/// The micro-operations of a transaction, as (function, key, value).
pub fn steps(
    context: &Context,
    operation: &Operation,
) -> impl Iterator<Item = (ValueId, ValueId, ValueId)> {
    let values = &context.history.values;
    let steps = values.list(operation.value).unwrap_or_default().iter();
    steps.filter_map(|step| match values.list(*step) {
        Some(&[op_name, key, value]) => Some((op_name, key, value)),
        _ => None,
    })
}

/// Distinguishes reads from writes, decoding each function name once.
#[derive(Debug, Default)]
pub(super) struct MicroOpDecoder(IntMap<ValueId, bool>);

impl MicroOpDecoder {
    pub fn is_read(&mut self, context: &Context, op_name: ValueId) -> bool {
        *self.0.entry(op_name).or_insert_with(|| {
            let op_name = context.history.values.json(op_name);
            matches!(op_name.as_str(), Some("r" | ":r" | "read" | ":read"))
        })
    }
}
