//! What transfers can have made of the accounts of a bank: each holds what it held at first, and the sum of some part
//! of what was moved to it or from it.
//!
//! The accounts of a run begin with 0. In an imported history the first read stands in for the initial state. That read
//! may already show the transfers that were called before it ended, so each of these can move a later read either way.

use std::collections::HashMap;
use std::iter::Peekable;
use std::vec::IntoIter;

use serde_json::{Map, Value as Json};

use crate::linear::Sums;
use crate::operations::context::Context;
use crate::operations::history::Operation;
use crate::operations::workload::{Function, Outcome};
use crate::values::{as_i128, field, to_text};

/// Amounts by the names of accounts.
pub(super) type Accounts = Map<String, Json>;

pub(in crate::operations) struct Transfer {
    called_us: u64,
    pub from: String,
    pub to: String,
    pub amount: i64,
}

pub(super) struct Transfers {
    /// Those that are not counted yet, in the order of their calls.
    next: Peekable<IntoIter<Transfer>>,
    /// The read that stands in for the initial state: when it ended, and what it found.
    baseline: Option<(u64, Accounts)>,
    /// What can have been moved, by account.
    moved: HashMap<String, Sums>,
    /// The sums of an account without transfers.
    unmoved: Sums,
}

impl Transfers {
    /// `baseline`: the read that ended first and what it found, unless all accounts begin with 0. Returns `None` if a
    /// transfer does not say what it moves, so that nothing is known.
    pub fn new(
        context: &Context,
        places: &[u32],
        baseline: Option<(&Operation, &Accounts)>,
    ) -> Option<Transfers> {
        let operations = places.iter().map(|&place| context.operation(place));
        let transfers = operations.filter(|operation| {
            operation.function == Function::Transfer && operation.outcome != Outcome::Fail
        });
        let transfers = transfers.map(|operation| Transfer::of(context, operation));
        let transfers = transfers.collect::<Option<Vec<Transfer>>>()?;
        Some(Transfers {
            baseline: baseline.map(|(read, found)| (read.returned_us, found.clone())),
            moved: HashMap::new(),
            unmoved: Sums::of_steps(transfers.iter().map(|one| one.amount)),
            next: transfers.into_iter().peekable(),
        })
    }

    /// An account that holds what no transfers make of it. Reads come in the order in which they ended.
    pub fn unexplained<'a>(&mut self, read: &Operation, found: &'a Accounts) -> Option<&'a str> {
        while let Some(one) = self.next.next_if(|one| one.called_us <= read.returned_us) {
            let baseline = self.baseline.as_ref();
            let may_be_in_baseline = baseline.is_some_and(|(us, _)| one.called_us <= *us);
            for (name, amount) in [(one.from, -one.amount), (one.to, one.amount)] {
                let sums = self
                    .moved
                    .entry(name)
                    .or_insert_with(|| self.unmoved.clone());
                sums.add(amount);
                if may_be_in_baseline {
                    sums.add(-amount);
                }
            }
        }
        let change = |name: &String, held: &Json| match &self.baseline {
            Some((_, first)) => Some(as_i128(held)?.saturating_sub(as_i128(first.get(name)?)?)),
            None => as_i128(held),
        };
        let mut unexplained = found.iter().filter(|(name, held)| {
            let sums = self.moved.get(*name).unwrap_or(&self.unmoved);
            change(name, held).is_some_and(|change| !sums.has(change))
        });
        unexplained.next().map(|(name, _)| name.as_str())
    }
}

impl Transfer {
    /// `{:from 1, :to 2, :amount 5}`, if it is that.
    pub fn of(context: &Context, operation: &Operation) -> Option<Transfer> {
        let value = context.history.values.json(operation.value);
        let account = |name| match field(&value, name)? {
            Json::String(name) => Some(name.clone()),
            other => Some(to_text(other)),
        };
        Some(Transfer {
            called_us: operation.called_us,
            from: account("from")?,
            to: account("to")?,
            // Its negation must exist.
            amount: field(&value, "amount")?
                .as_i64()
                .filter(|&amount| amount != i64::MIN)?,
        })
    }
}
