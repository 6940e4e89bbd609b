//! The bank workload for any system with transactions. Each account is a key.

use paxosctl_engine::workload::ACCOUNTS;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::protocol::Protocol;
use super::stream::OpError;
use super::transaction::TxnStep;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    from: u32,
    to: u32,
    amount: u32,
}

fn key(account: u32) -> Value {
    format!("account-{account}").into()
}

pub async fn transfer<P: Protocol>(
    system: &P,
    connection: &mut P::Connection,
    transfer: Transfer,
) -> Result<Option<Value>, OpError> {
    let amount = i64::from(transfer.amount);
    let mut moved = [(transfer.from, -amount), (transfer.to, amount)];
    // Locking rows in a fixed order avoids deadlocks.
    moved.sort_unstable();
    let steps = moved.map(|(account, by)| TxnStep::Increase(key(account), by));
    system.transact(connection, &steps).await.map(|_| None)
}

/// Reads all balances in one transaction, keyed by account number.
pub async fn balances<P: Protocol>(
    system: &P,
    connection: &mut P::Connection,
) -> Result<Option<Value>, OpError> {
    let steps: Vec<TxnStep> = (0..ACCOUNTS).map(key).map(TxnStep::Read).collect();
    let mut read = system.transact(connection, &steps).await?;
    let accounts = (0..steps.len()).map(|account| match read[account][2].take() {
        Value::Null => (account.to_string(), 0.into()),
        held => (account.to_string(), held),
    });
    Ok(Some(accounts.collect()))
}
