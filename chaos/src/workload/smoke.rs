//! The script with which `paxosctl system check --try` tests a workload on a healthy system.

use std::fmt;

use serde_json::{Value as Json, json};

use super::{Model, OpKind, Operation};

/// The key that the `kafka` workload is tested with.
pub(super) const PARTITION: &str = "k0";

#[derive(Debug)]
pub struct SmokeTest {
    /// The operations on an empty system, in order.
    pub steps: Vec<SmokeOp>,
    /// The operation that checks the final state after a restart.
    pub final_op: SmokeOp,
    /// A repeatable operation that does not affect the result of `final_op`, by which a client discovers a broken
    /// connection. Reads need none, but an indeterminate dequeue may consume the element.
    pub reconnect: Option<Operation>,
}

/// An operation with its expected response.
#[derive(Debug, Clone, PartialEq)]
pub struct SmokeOp {
    pub operation: Operation,
    pub expected: ExpectedResponse,
}

#[derive(Debug, Clone, PartialEq)]
pub enum ExpectedResponse {
    Success,
    /// The operation fails: a `cas` whose expected value does not match.
    Rejected,
    /// Nothing has been written yet.
    Empty,
    Value(Json),
    /// These elements, in any order.
    Unordered(Vec<Json>),
    /// A poll or a page of the tested partition that includes a record with this value.
    Record(Json),
    /// A poll or a read of the `watch` workload that includes a change to this value.
    Change(Json),
}

impl SmokeTest {
    /// A test whose last step is repeated after the restart.
    pub(super) fn new<const N: usize>(steps: [SmokeOp; N]) -> SmokeTest {
        SmokeTest {
            final_op: steps[N - 1].clone(),
            steps: steps.into(),
            reconnect: None,
        }
    }

    pub(super) fn of_empty_read() -> SmokeTest {
        SmokeTest::new([SmokeOp::new(OpKind::Read).expecting(ExpectedResponse::Empty)])
    }

    /// Reads nothing, writes 1 and 2, and reads the result.
    pub(super) fn of_two_writes(write: OpKind, result: ExpectedResponse) -> SmokeTest {
        SmokeTest::new([
            SmokeOp::new(OpKind::Read).expecting(ExpectedResponse::Empty),
            SmokeOp::new(write).value(1),
            SmokeOp::new(write).value(2),
            SmokeOp::new(OpKind::Read).expecting(result),
        ])
    }

    /// Reads nothing, writes each value in a transaction, and reads the result. The key is the workload's name, since a
    /// database may keep all workloads in one table.
    pub(super) fn of_transactions(model: Model, values: &[u64], result: Json) -> SmokeTest {
        let txn =
            |name, value| SmokeOp::new(OpKind::Txn).value(json!([[name, model.as_str(), value]]));
        let final_op = txn("r", None).expecting(ExpectedResponse::Value(result));
        let mut steps = vec![txn("r", None).expecting(ExpectedResponse::Empty)];
        steps.extend(
            values
                .iter()
                .map(|value| txn(model.write_op_name(), Some(*value))),
        );
        steps.push(final_op.clone());
        SmokeTest {
            steps,
            final_op,
            reconnect: None,
        }
    }
}

impl SmokeOp {
    /// An operation that must succeed.
    pub(super) fn new(function: OpKind) -> SmokeOp {
        SmokeOp {
            operation: Operation {
                function,
                key: None,
                value: None,
            },
            expected: ExpectedResponse::Success,
        }
    }

    pub(super) fn key(mut self, key: &str) -> SmokeOp {
        self.operation.key = Some(key.into());
        self
    }

    pub(super) fn value(mut self, value: impl Into<Json>) -> SmokeOp {
        self.operation.value = Some(value.into());
        self
    }

    pub(super) fn expecting(self, expected: ExpectedResponse) -> SmokeOp {
        SmokeOp { expected, ..self }
    }

    /// Whether a valid response may come too early to be the expected one.
    pub fn awaits_record(&self) -> bool {
        matches!(
            self.expected,
            ExpectedResponse::Record(_) | ExpectedResponse::Change(_)
        )
    }

    /// Whether the operation can be repeated without changing the data.
    pub fn is_repeatable(&self) -> bool {
        self.operation.only_reads() || self.operation.function == OpKind::Poll
    }
}

impl ExpectedResponse {
    pub fn matches(&self, found: &Json) -> bool {
        match self {
            ExpectedResponse::Success | ExpectedResponse::Rejected => true,
            ExpectedResponse::Empty => {
                *found == Json::Null || *found == json!([]) || *found == json!(0)
            }
            ExpectedResponse::Value(value) => found == value,
            ExpectedResponse::Change(value) => {
                let events = found.pointer("/deliveries/0/1").unwrap_or(found)["events"].as_array();
                events.is_some_and(|all| all.iter().any(|event| event.get(2) == Some(value)))
            }
            ExpectedResponse::Record(value) => {
                let records = &found["records"];
                let records = records.get(PARTITION).unwrap_or(records).as_array();
                records.is_some_and(|all| all.iter().any(|record| record[1] == *value))
            }
            ExpectedResponse::Unordered(values) => found.as_array().is_some_and(|found| {
                found.len() == values.len() && values.iter().all(|value| found.contains(value))
            }),
        }
    }

    /// Whether the value would match if its numbers were not strings.
    pub fn matches_if_unquoted(&self, found: &Json) -> bool {
        let number = |found: &Json| match found {
            Json::String(text) => serde_json::from_slice(text.as_bytes()).unwrap_or(found.clone()),
            other => other.clone(),
        };
        let parsed = match found {
            Json::Array(all) => Json::Array(all.iter().map(number).collect()),
            one => number(one),
        };
        parsed != *found && self.matches(&parsed)
    }
}

impl fmt::Display for ExpectedResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ExpectedResponse::Success | ExpectedResponse::Rejected => f.write_str("any value"),
            ExpectedResponse::Empty => f.write_str("null"),
            ExpectedResponse::Value(value) => write!(f, "{value}"),
            ExpectedResponse::Record(value) => write!(f, "a record with the value {value}"),
            ExpectedResponse::Change(value) => write!(f, "an event with the value {value}"),
            ExpectedResponse::Unordered(values) => write!(f, "{} in any order", json!(values)),
        }
    }
}
