//! The `lost` check for Kafka-style logs: every acknowledged message is polled, at the latest by the final reads (after
//! the `lost-write` and `unseen` of Jepsen's `kafka` checker).

use std::collections::{BTreeMap, HashSet};

use paxosctl_text::{count, sanitize};

use super::checked::Checked;
use super::context::Context;
use super::final_read_quorum::FinalReadQuorum;
use super::offsets::message;
use super::op_findings::OpFindings;
use super::workload::OpKind;

pub(super) fn check(context: &Context, mut findings: OpFindings) -> Checked {
    let values = &context.history.values;
    let mut polled: HashSet<(String, i64)> = HashSet::new();
    // The highest polled offset of each log.
    let mut last: BTreeMap<String, i64> = BTreeMap::new();
    let mut sent = Vec::new();
    let mut last_poll = None;
    for (index, operation) in (0..).zip(&context.history.operations) {
        if !operation.is_ok() {
            continue;
        }
        let value = values.json(operation.value);
        if operation.function == OpKind::Send {
            let key = values.json(operation.key);
            let key = key.as_str().map(str::to_owned);
            sent.extend(key.zip(message(&value)).map(|sent| (index, sent)));
            continue;
        }
        last_poll = Some(index);
        for (key, messages) in value.as_object().into_iter().flatten() {
            for (offset, _) in messages
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(message)
            {
                polled.insert((key.clone(), offset));
                let last = last.entry(key.clone()).or_insert(offset);
                *last = offset.max(*last);
            }
        }
    }
    if sent.is_empty() {
        return Checked::skipped("lost", "nothing was acknowledged");
    }
    let acked = sent.len() as u64;
    let summary = count(acked, "acknowledged message");
    sent.retain(|(_, (key, (offset, _)))| !polled.contains(&(key.clone(), *offset)));
    if context.end.last_reads_us == u64::MAX && !sent.is_empty() {
        findings.lack_final_reads(context.no_final_reads_reason().to_owned());
        return findings.finish(summary).checked(acked - sent.len() as u64);
    }
    let mut quorum = FinalReadQuorum::of(context);
    for (index, (key, (offset, message))) in sent {
        if !quorum.confirm_lost(context, context.operation(index).key, index) {
            continue;
        }
        let operations: Vec<u32> = [index].into_iter().chain(last_poll).collect();
        findings.violate(&operations, || {
            let reason = match last.get(&key).filter(|last| **last > offset) {
                Some(last) => format!("lost: never polled, though offset {last} was"),
                None => "unseen: never polled".to_owned(),
            };
            let description = context.describe_op_at(index);
            let key = sanitize(&key);
            let message =
                format!("{message} at offset {offset} of {key} is {reason}: {description}");
            context.violation(message, &operations)
        });
    }
    findings.count_as(acked, "acknowledged message", "were never polled");
    quorum.report_unconfirmed(context, &mut findings);
    findings.finish(summary).checked(acked)
}
