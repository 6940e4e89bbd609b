//! Transfers between accounts change no total, and overdraw none (Jepsen's `bank` checker). Where it is known what an
//! account held before the first transfer, it holds that and what some part of the transfers moved.

use paxosctl_text::count;
use serde_json::Value as Json;

use super::transfers::{Transfers, field};
use crate::OrderBy;
use crate::operations::checked::Checked;
use crate::operations::context::Context;
use crate::operations::findings::{Findings, Violation};
use crate::operations::history::Operation;
use crate::operations::workload::Function;

/// What all accounts hold together: whole amounts exactly, others nearly.
#[derive(Debug, Clone, Copy, Default)]
struct Total {
    whole: i128,
    rest: f64,
}

impl Total {
    fn add(&mut self, amount: &Json) {
        match amount.as_i64() {
            Some(whole) => self.whole += i128::from(whole),
            None => self.rest += amount.as_f64().unwrap_or_default(),
        }
    }

    fn less(self, other: Total) -> f64 {
        (self.whole - other.whole) as f64 + (self.rest - other.rest)
    }

    /// Sums of fractions differ a little by the order in which they are made.
    fn is(self, other: Total) -> bool {
        self.less(other).abs() < 1e-6
    }

    fn shown(self) -> String {
        match self.rest == 0.0 {
            true => self.whole.to_string(),
            false => format!("{:.2}", self.whole as f64 + self.rest),
        }
    }
}

/// `total`: what all accounts hold; if it is not given, what the first read found.
pub(super) fn checks(context: &Context, total: Option<i64>, allows_negative: bool) -> Vec<Checked> {
    let mut totals = Findings::new("total");
    let mut balances = Findings::new("balances");
    let wanted = total.map(|whole| Total {
        whole: whole.into(),
        rest: 0.0,
    });
    let mut reads = 0;
    for places in context.by_key() {
        let findings = (&mut totals, &mut balances);
        reads += one(context, &places, (wanted, allows_negative), findings);
    }
    if reads == 0 {
        totals.undecided("nothing was read".to_owned());
    }
    let evidence = count(reads, "read");
    [totals, balances]
        .map(|found| Checked::new(found.finish(evidence.clone()), reads))
        .into()
}

/// One bank. Returns how often it was read.
fn one(
    context: &Context,
    places: &[u32],
    (mut wanted, allows_negative): (Option<Total>, bool),
    (totals, balances): (&mut Findings, &mut Findings),
) -> u64 {
    let operations = places
        .iter()
        .map(|&place| (place, context.operation(place)));
    let mut reads: Vec<(u32, &Operation)> = operations
        .filter(|(_, operation)| operation.function == Function::Read && operation.is_ok())
        .collect();
    reads.order_by(|(_, read)| read.returned_us);
    let mut transfers = None;
    let mut accounts = None;
    for &(place, read) in &reads {
        let Json::Object(found) = context.history.values.json(read.value) else {
            balances.undecided(format!("{} is no map of accounts", context.told(read)));
            continue;
        };
        let mut sum = Total::default();
        found.values().for_each(|amount| sum.add(amount));
        let wanted = *wanted.get_or_insert(sum);
        let accounts = accounts.get_or_insert_with(|| found.clone());
        let unknown = found.keys().find(|name| !accounts.contains_key(*name));
        let odd = found.iter().find(|(_, amount)| !amount.is_number());
        let overdrawn = found.iter().find(|(_, amount)| is_negative(amount));
        let transfers =
            transfers.get_or_insert_with(|| Transfers::new(context, places, (read, &found)));
        let unexplained = transfers.as_mut();
        let unexplained = unexplained.and_then(|transfers| transfers.unexplained(read, &found));
        let wrong = if let Some(name) = unknown {
            Some(format!("there was no account {name} before"))
        } else if let Some((name, amount)) = odd {
            Some(format!("account {name} holds {amount}, which is no amount"))
        } else if let Some((name, amount)) = overdrawn.filter(|_| !allows_negative) {
            Some(format!("account {name} is overdrawn: {amount}"))
        } else {
            unexplained.map(|name| {
                let amount = &found[name];
                format!("account {name} holds {amount}, which no transfers make of what it held at first")
            })
        };
        if let Some(wrong) = wrong {
            balances.violate(|| {
                context.violation(format!("{wrong}: {}", context.told(read)), &[place])
            });
        }
        if !sum.is(wanted) {
            totals.violate(|| unbalanced(context, (place, read), sum, wanted));
        }
    }
    reads.len() as u64
}

fn is_negative(amount: &Json) -> bool {
    amount.as_f64().is_some_and(|amount| amount < 0.0)
}

fn unbalanced(
    context: &Context,
    (place, read): (u32, &Operation),
    sum: Total,
    wanted: Total,
) -> Violation {
    let mut message = format!(
        "all accounts hold {} together, and not {}: {}",
        sum.shown(),
        wanted.shown(),
        context.told(read)
    );
    let mut operations = vec![place];
    // The last transfer of as much that can have been under way then.
    let missing = sum.less(wanted).abs();
    let transfers = context.history.operations.iter().enumerate().rev();
    let half = transfers
        .filter(|(_, one)| one.function == Function::Transfer && one.called_us <= read.returned_us)
        .filter(|(_, one)| one.latest_us() >= read.called_us)
        .find(|(_, one)| amount(context, one).is_some_and(|it| (it - missing).abs() < 1e-6));
    if let Some((transfer, _)) = half {
        let value = context.operation(transfer as u32).value;
        message += &format!(
            "; as if it saw half of the transfer {}",
            context.shown(value)
        );
        operations.push(transfer as u32);
    }
    context.violation(message, &operations)
}

/// What a transfer of `{:from 1, :to 2, :amount 5}` moves.
fn amount(context: &Context, transfer: &Operation) -> Option<f64> {
    let value = context.history.values.json(transfer.value);
    field(&value, "amount")?.as_f64()
}
