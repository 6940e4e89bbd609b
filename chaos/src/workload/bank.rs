//! The `bank` workload: `transfer` between accounts, and `read` all balances, whose total must stay 0.
//!
//! Accounts start at 0 and may be overdrawn.

use rand::RngExt;
use serde_json::{Value as Json, json};

use super::{
    ACCOUNTS, Argument, CheckProfile, DecidingChecks, ExpectedResponse, Model, OpGenerator, OpKind,
    Operation, Readback, SmokeOp, SmokeTest, WorkloadSpec,
};
use crate::check::spec::CheckId;

pub(super) static BANK: WorkloadSpec = WorkloadSpec {
    argument: Argument {
        draw: draw_transfer,
        is_valid: is_transfer,
        expected: "two of the accounts 0 to 7, and an amount",
    },
    record,
    smoke_test,
    checks: CheckProfile {
        allows_stale_reads: true,
        ..CheckProfile::DEFAULT
    },
    ..WorkloadSpec::new(
        Model::Bank,
        &[(OpKind::Read, 1), (OpKind::Transfer, 1)],
        Readback::Sum,
        DecidingChecks::Fixed(&[CheckId::Total]),
    )
};

fn draw_transfer(generator: &mut OpGenerator) -> Json {
    let rng = &mut generator.rng;
    let from = rng.random_range(0..ACCOUNTS);
    let to = (from + rng.random_range(1..ACCOUNTS)) % ACCOUNTS;
    json!({"from": from, "to": to, "amount": rng.random_range(1..=5)})
}

fn is_transfer(value: &Json) -> bool {
    let is_below = |name: &str, limit: u32| {
        value[name]
            .as_u64()
            .is_some_and(|number| number < limit.into())
    };
    is_below("from", ACCOUNTS)
        && is_below("to", ACCOUNTS)
        && is_below("amount", u32::MAX)
        && value["from"] != value["to"]
}

/// An account that is missing from a read holds 0.
fn record(operation: &Operation, mut response: Option<Json>) -> Result<Option<Json>, String> {
    if operation.function == OpKind::Read
        && let Json::Object(balances) = response.get_or_insert_with(|| json!({}))
    {
        for account in 0..ACCOUNTS {
            balances.entry(account.to_string()).or_insert(0.into());
        }
    }
    Ok(response)
}

fn smoke_test() -> SmokeTest {
    let accounts = (0..ACCOUNTS).map(|account| account.to_string());
    let balances = accounts.zip([-5, 5].into_iter().chain(std::iter::repeat(0)));
    SmokeTest::new([
        SmokeOp::new(OpKind::Transfer).value(json!({"from": 0, "to": 1, "amount": 5})),
        SmokeOp::new(OpKind::Read).expecting(ExpectedResponse::Value(balances.collect())),
    ])
}
