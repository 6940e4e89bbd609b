//! In the end each account of a bank holds what acknowledged transfers moved, and at most that of the unknown ones beside
//! it (P2). The total does not show that: a bank that forgets everything has the right one.

use std::collections::BTreeMap;

use paxosctl_text::count;

use super::checked::Checked;
use super::context::Context;
use super::findings::Findings;
use super::heard::Heard;
use super::workload::{Function, Outcome};
use crate::values::Datum;

pub(super) fn check(context: &Context) -> Checked {
    let mut findings = Findings::new("lost");
    let values = &context.history.values;
    // The least and the most that each account can hold.
    let mut bounds: BTreeMap<String, (i64, i64)> = BTreeMap::new();
    let (mut acked, mut last_reads) = (Vec::new(), Vec::new());
    for (place, one) in (0..).zip(&context.history.operations) {
        if one.function == Function::Read {
            last_reads.extend((one.is_ok() && context.is_last(one)).then_some(place));
        } else if one.outcome != Outcome::Fail {
            acked.extend(one.is_ok().then_some(place));
            let transfer = values.json(one.value);
            let amount = transfer["amount"].as_i64().unwrap_or_default();
            for (end, moved) in [("from", -amount), ("to", amount)] {
                let (least, most) = bounds.entry(transfer[end].to_string()).or_default();
                let or_else = if one.is_ok() { moved } else { 0 };
                *least += moved.min(or_else);
                *most += moved.max(or_else);
            }
        }
    }
    let Some(&last_acked) = acked.last() else {
        findings.undecided("no transfer was acknowledged".to_owned());
        return Checked::new(findings, 0);
    };
    let wrong = |&read: &u32| {
        let found = values.json(context.operation(read).value);
        bounds.iter().find_map(|(account, &(least, most))| {
            let held = found[account]
                .as_i64()
                .filter(|held| !(least..=most).contains(held))?;
            let owed = if least == most {
                least.to_string()
            } else {
                format!("{least} to {most}")
            };
            let told = context.told_at(read);
            let message = format!(
                "account {account} holds {held} in the end, and its transfers make {owed}: {told}"
            );
            Some(context.violation(message, &[read]))
        })
    };
    // What one server has is not lost.
    let all_wrong: Option<Vec<_>> = last_reads.iter().map(wrong).collect();
    let mut heard = Heard::of(context);
    match all_wrong.map(|mut violations| violations.pop()) {
        Some(None) => findings.undecided(context.without_last_reads().to_owned()),
        Some(Some(violation)) if heard.is_gone(context, Datum::NOTHING, last_acked) => {
            findings.violate(|| violation)
        }
        _ => heard.tell(context, &mut findings),
    }
    let findings = findings.finish(count(acked.len() as u64, "acknowledged transfer"));
    Checked::new(findings, (last_reads.len() * bounds.len()) as u64)
}
