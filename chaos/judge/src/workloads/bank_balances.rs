//! The `lost` check for banks: each final balance reflects all acknowledged transfers, and at most the indeterminate
//! ones besides (P2). The total does not show this: a bank that forgets every transfer has the right total.

use std::collections::BTreeMap;

use paxosctl_text::count;
use serde_json::{Map, Value as Json};

use super::amount::Amount;
use super::checked::Checked;
use super::context::Context;
use super::final_read_quorum::FinalReadQuorum;
use super::history::{NEVER, Operation};
use super::jepsen::Transfer;
use super::op_findings::OpFindings;
use super::workload::{OpKind, Outcome};
use crate::interner::{ValueId, as_i128};

/// A read of all accounts.
pub(super) struct Balances {
    pub index: u32,
    accounts: Map<String, Json>,
}

impl Balances {
    fn from_read(context: &Context, index: u32) -> Option<Balances> {
        match context.history.values.json(context.operation(index).value) {
            Json::Object(accounts) => Some(Balances { index, accounts }),
            _ => None,
        }
    }

    /// An account that the read omits holds 0. `None` for a non-integer value, which `balances` checks.
    pub fn balance(&self, account: &str) -> Option<i128> {
        self.accounts.get(account).map_or(Some(0), as_i128)
    }
}

/// The transfers of a history, summed by account, and its final reads.
#[derive(Default)]
pub(super) struct Ledger {
    /// The lowest and the highest net amount that can have been moved to each account.
    pub moved: BTreeMap<String, (i128, i128)>,
    /// The transfers that were acknowledged before the final reads.
    pub acked: Vec<u32>,
    pub final_reads: Vec<Balances>,
}

impl Ledger {
    /// Fails with the first malformed transfer.
    pub fn new<'a>(context: &Context<'a>) -> Result<Ledger, &'a Operation> {
        let mut ledger = Ledger::default();
        for (index, op) in (0..).zip(&context.history.operations) {
            if op.function == OpKind::Read {
                if op.is_ok() && context.is_final(op) {
                    ledger
                        .final_reads
                        .extend(Balances::from_read(context, index));
                }
            } else if op.outcome != Outcome::Fail {
                let transfer = Transfer::parse(context, op).ok_or(op)?;
                // A transfer that overlaps the final reads may be missing from them.
                let is_required = op.is_ok() && op.returned_us < context.end.last_reads_us;
                ledger.acked.extend(is_required.then_some(index));
                let amount = i128::from(transfer.amount);
                for (account, moved) in [(transfer.from, -amount), (transfer.to, amount)] {
                    let (min, max) = ledger.moved.entry(account).or_default();
                    let or_else = if is_required { moved } else { 0 };
                    *min += moved.min(or_else);
                    *max += moved.max(or_else);
                }
            }
        }
        Ok(ledger)
    }
}

/// The last read that ended before any transfer was called. It shows the initial balances of an imported history.
fn initial_balances(context: &Context) -> Option<Balances> {
    let operations = &context.history.operations;
    let first = operations
        .iter()
        .position(|op| op.function == OpKind::Transfer);
    let called_us = first.map_or(NEVER, |first| operations[first].called_us);
    let earlier = &operations[..first.unwrap_or(operations.len())];
    let read = earlier
        .iter()
        .rposition(|read| read.is_ok() && read.returned_us < called_us)?;
    Balances::from_read(context, read as u32)
}

/// `starts_at_zero`: whether all accounts start at 0, as those of a run do.
pub(super) fn check(context: &Context, starts_at_zero: bool) -> Checked {
    let mut findings = OpFindings::new("lost");
    let initial = match (starts_at_zero, initial_balances(context)) {
        (true, _) => None,
        (false, None) => return Checked::skipped("lost", "no read shows the initial balances"),
        (false, read) => read,
    };
    let ledger = match Ledger::new(context) {
        Ok(ledger) => ledger,
        Err(transfer) => {
            findings.undecided(format!(
                "{} does not name its accounts and amount",
                context.describe_op(transfer)
            ));
            return findings.checked(0);
        }
    };
    let Some(&last_acked) = ledger.acked.last() else {
        findings.undecided("no transfer was acknowledged".to_owned());
        return findings.checked(0);
    };
    let wrong_accounts = |read: &Balances| -> Vec<(&String, i128, i128, i128)> {
        let accounts = ledger.moved.iter().filter_map(|(account, &(min, max))| {
            let start = initial
                .as_ref()
                .map_or(Some(0), |read| read.balance(account))?;
            let (min, max) = (start.saturating_add(min), start.saturating_add(max));
            let balance = read.balance(account);
            let balance = balance.filter(|balance| !(min..=max).contains(balance))?;
            Some((account, balance, min, max))
        });
        accounts.collect()
    };
    // Nothing is lost if any one final read is correct, so the best read counts: of equals, the last.
    let reads = ledger.final_reads.iter().rev();
    let best = reads
        .map(|read| (read.index, wrong_accounts(read)))
        .min_by_key(|(_, wrong)| wrong.len());
    let mut quorum = FinalReadQuorum::of(context);
    match best {
        None => findings.lack_final_reads(context.no_final_reads_reason().to_owned()),
        Some((read, wrong))
            if !wrong.is_empty() && quorum.confirm_lost(context, ValueId::NOTHING, last_acked) =>
        {
            // A balance does not show which transfers it lacks: any since the first may be lost.
            findings.violate(&[read, ledger.acked[0]], || {
                let (account, balance, min, max) = wrong[0];
                let expected = match min == max {
                    true => min.to_string(),
                    false => format!("{min} to {max}"),
                };
                let message = format!(
                    "account {account} has a final balance of {balance}, but its transfers add up to {expected}: {}",
                    context.describe_op_at(read)
                );
                context.violation(message, &[read, ledger.acked[0]])
            });
            let predicate = "have a final balance that does not match the acknowledged transfers (some were lost or applied twice)";
            let amount = Amount::new(wrong.len() as u64, "account", predicate);
            findings.set_amount(amount.of(ledger.moved.len() as u64));
        }
        _ => quorum.report_unconfirmed(context, &mut findings),
    }
    let findings = findings.finish(count(ledger.acked.len() as u64, "acknowledged transfer"));
    findings.checked((ledger.final_reads.len() * ledger.moved.len()) as u64)
}
