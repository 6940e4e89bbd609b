//! In the end each account of a bank holds what acknowledged transfers moved, and at most that of the unknown ones beside
//! it (P2). The total does not show that: a bank that forgets everything has the right one.

use std::collections::BTreeMap;

use paxosctl_text::count;
use serde_json::{Map, Value as Json};

use super::checked::Checked;
use super::context::Context;
use super::findings::Findings;
use super::foreign::Transfer;
use super::heard::Heard;
use super::workload::{Function, Outcome};
use crate::values::{Datum, as_i128};

pub(super) fn check(context: &Context) -> Checked {
    let mut findings = Findings::new("lost");
    // The least and the most that each account can hold.
    let mut bounds: BTreeMap<String, (i128, i128)> = BTreeMap::new();
    let (mut acked, mut last_reads) = (Vec::new(), Vec::new());
    for (place, one) in (0..).zip(&context.history.operations) {
        if one.function == Function::Read {
            if one.is_ok()
                && context.is_last(one)
                && let Json::Object(found) = context.history.values.json(one.value)
            {
                last_reads.push((place, found));
            }
        } else if one.outcome != Outcome::Fail {
            let Some(transfer) = Transfer::of(context, one) else {
                findings.undecided(format!("{} does not say what it moves", context.told(one)));
                return Checked::new(findings, 0);
            };
            // A transfer that overlaps the final reads may be missing from them.
            let is_owed = one.is_ok() && one.returned_us <= context.end.last_reads_us;
            acked.extend(is_owed.then_some(place));
            let amount = i128::from(transfer.amount);
            for (account, moved) in [(transfer.from, -amount), (transfer.to, amount)] {
                let (least, most) = bounds.entry(account).or_default();
                let or_else = if is_owed { moved } else { 0 };
                *least += moved.min(or_else);
                *most += moved.max(or_else);
            }
        }
    }
    let Some(&last_acked) = acked.last() else {
        findings.undecided("no transfer was acknowledged".to_owned());
        return Checked::new(findings, 0);
    };
    let wrong = |(read, found): &(u32, Map<String, Json>)| {
        bounds.iter().find_map(|(account, &(least, most))| {
            // An account that a read omits holds 0. What is no amount is reported by `balances`.
            let held = found.get(account).map_or(Some(0), as_i128);
            let held = held.filter(|held| !(least..=most).contains(held))?;
            let owed = if least == most {
                least.to_string()
            } else {
                format!("{least} to {most}")
            };
            let told = context.told_at(*read);
            let message = format!(
                "account {account} holds {held} in the end, and its transfers make {owed}: {told}"
            );
            Some(context.violation(message, &[*read]))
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
