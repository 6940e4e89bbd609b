//! The operations of the smoke test, and their expected responses.

use paxosctl_engine::workload::{ACCOUNTS, Model, OpKind, Operation, Outcome, Return};
use serde_json::{Value as Json, json};

use crate::clients::http_status;

/// The key that the `kafka` workload is tested with.
const PARTITION: &str = "k0";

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
    /// A poll or a page of [`PARTITION`] that includes a record with this value.
    Record(Json),
    /// A poll or a read of the `watch` workload that includes a change to this value.
    Change(Json),
}

fn op(function: OpKind, value: Option<Json>, right: ExpectedResponse) -> SmokeOp {
    let operation = Operation {
        function,
        key: None,
        value,
    };
    SmokeOp {
        operation,
        expected: right,
    }
}

/// The operations for a workload, in order.
pub fn smoke_ops(model: Model) -> Vec<SmokeOp> {
    use OpKind::{Add, Append, Cas, Dequeue, Enqueue, Read, Txn, Write};
    let read = |right| op(Read, None, right);
    let done = |function, value| op(function, Some(value), ExpectedResponse::Success);
    let mut ops = match model {
        Model::Stream => {
            let poll = |right| op(OpKind::Poll, Some(json!({"assign": [PARTITION]})), right);
            let mut send = done(OpKind::Send, json!(1));
            send.operation.key = Some(PARTITION.into());
            // The first poll places the consumer, which may start at the end of the partition.
            let polls = [
                ExpectedResponse::Success,
                ExpectedResponse::Record(json!(1)),
            ];
            let [before, after] = polls.map(poll);
            return vec![before, send, after, final_op(model)];
        }
        Model::Watch => {
            let send = |value| {
                let mut send = done(OpKind::Send, value);
                send.operation.key = Some("x".into());
                send
            };
            let watches = json!({"watches": [{"from": 1}]});
            let poll = op(
                OpKind::Poll,
                Some(watches),
                ExpectedResponse::Change(Json::Null),
            );
            return vec![
                send(json!(1)),
                send(Json::Null),
                send(json!(2)),
                poll,
                final_op(model),
            ];
        }
        Model::Register => vec![
            read(ExpectedResponse::Empty),
            done(Write, json!(1)),
            read(ExpectedResponse::Value(json!(1))),
            done(Cas, json!([1, 2])),
            op(Cas, Some(json!([1, 3])), ExpectedResponse::Rejected),
            done(Write, json!(4)),
        ],
        Model::Log => vec![
            read(ExpectedResponse::Empty),
            done(Append, json!(1)),
            done(Append, json!(2)),
        ],
        Model::Queue => vec![
            done(Enqueue, json!(1)),
            op(Dequeue, None, ExpectedResponse::Value(json!(1))),
            done(Enqueue, json!(2)),
        ],
        Model::Set | Model::Counter => vec![
            read(ExpectedResponse::Empty),
            done(Add, json!(1)),
            done(Add, json!(2)),
        ],
        Model::ListAppend | Model::RwRegister => vec![
            op(Txn, read_txn(model), ExpectedResponse::Empty),
            done(Txn, json!([[model.write_op_name(), model.as_str(), 1]])),
            done(Txn, json!([[model.write_op_name(), model.as_str(), 2]])),
        ],
        Model::LongFork => vec![
            op(Txn, read_txn(model), ExpectedResponse::Empty),
            done(Txn, json!([["w", model.as_str(), 2]])),
        ],
        Model::Bank => vec![done(
            OpKind::Transfer,
            json!({"from": 0, "to": 1, "amount": 5}),
        )],
        Model::Mutex => vec![
            op(OpKind::Acquire, None, ExpectedResponse::Success),
            op(OpKind::Release, None, ExpectedResponse::Success),
        ],
        // Only the final operation.
        _ => Vec::new(),
    };
    if !matches!(model, Model::Queue | Model::Mutex) {
        ops.push(final_op(model));
    }
    for op in &mut ops {
        op.operation.key = model.has_keys().then(|| json!("x"));
    }
    ops
}

/// A read-only transaction. Each workload uses its own key, since a database may keep all of them in one table.
fn read_txn(model: Model) -> Option<Json> {
    model
        .has_steps()
        .then(|| json!([["r", model.as_str(), null]]))
}

/// The operation that checks the final state, also after a restart. For a queue it can run only once.
pub fn final_op(model: Model) -> SmokeOp {
    let both = || vec![json!(1), json!(2)];
    let (function, right) = match model {
        Model::Stream => {
            let mut read = op(
                OpKind::Read,
                Some(json!(0)),
                ExpectedResponse::Record(json!(1)),
            );
            read.operation.key = Some(PARTITION.into());
            return read;
        }
        Model::Watch => (OpKind::Read, ExpectedResponse::Change(json!(2))),
        Model::Register => (OpKind::Read, ExpectedResponse::Value(json!(4))),
        Model::Set => (OpKind::Read, ExpectedResponse::Unordered(both())),
        Model::Log => (OpKind::Read, ExpectedResponse::Value(json!(both()))),
        Model::Queue => (OpKind::Dequeue, ExpectedResponse::Value(json!(2))),
        Model::Counter => (OpKind::Read, ExpectedResponse::Value(json!(3))),
        Model::ListAppend => (OpKind::Txn, ExpectedResponse::Value(json!(both()))),
        Model::Mutex => (OpKind::Acquire, ExpectedResponse::Success),
        Model::UniqueIds => (OpKind::Generate, ExpectedResponse::Success),
        Model::Bank => {
            let balances = [-5, 5].into_iter().chain(std::iter::repeat(0));
            let accounts = (0..ACCOUNTS).map(|account| account.to_string());
            (
                OpKind::Read,
                ExpectedResponse::Value(accounts.zip(balances).collect()),
            )
        }
        Model::RwRegister | Model::LongFork => (OpKind::Txn, ExpectedResponse::Value(json!(2))),
        _ => (OpKind::Read, ExpectedResponse::Empty),
    };
    let mut op = op(function, read_txn(model), right);
    op.operation.key = model.has_keys().then(|| json!("x"));
    op
}

/// A repeatable operation that does not affect the result of [`final_op`], by which a client discovers a broken connection.
/// Reads need none, but an indeterminate dequeue may consume the element.
pub fn reconnect_probe(model: Model) -> Option<Operation> {
    match model {
        Model::Queue => {
            Some(op(OpKind::Enqueue, Some(json!(3)), ExpectedResponse::Success).operation)
        }
        Model::UniqueIds => Some(final_op(model).operation),
        Model::Mutex => Some(Operation {
            key: Some("y".into()),
            ..final_op(model).operation
        }),
        _ => None,
    }
}

/// A problem with a response, and a hint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    pub message: String,
    pub help: Option<String>,
}

impl SmokeOp {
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

    /// # Errors
    /// The response is not the expected one.
    pub fn check(&self, response: &Return) -> Result<(), Problem> {
        let error = response.error.as_deref().unwrap_or("no reason given");
        let found = response.value.as_ref().unwrap_or(&Json::Null);
        let found = match self.operation.function {
            // The value read by the transaction's only micro-operation.
            OpKind::Txn => found.pointer("/0/2").unwrap_or(found),
            _ => found,
        };
        let problem = |message: String, help: Option<&str>| {
            let help = help.map(str::to_owned);
            Err(Problem { message, help })
        };
        let http_hint = http_hint(error);
        match (response.outcome, &self.expected) {
            (Outcome::Ok, ExpectedResponse::Success)
            | (Outcome::Fail, ExpectedResponse::Rejected) => Ok(()),
            (Outcome::Fail, _) => problem(format!("it failed: {error}"), http_hint.as_deref()),
            (Outcome::Unknown, _) => problem(
                format!("its outcome is unknown: {error}"),
                http_hint.as_deref(),
            ),
            (Outcome::Ok, ExpectedResponse::Rejected) => problem(
                "it succeeded although the expected value did not match".into(),
                Some("a cas whose expected value does not match must return \"type\":\"fail\""),
            ),
            (Outcome::Ok, expected) if expected.matches(found) => Ok(()),
            (Outcome::Ok, expected) => {
                let help = match response.value {
                    _ if expected.matches_if_unquoted(found) => Some(
                        "values are compared as JSON, where 1 and \"1\" differ: return each value with the type that it was written with",
                    ),
                    None => Some(
                        "a read returns its result in `value`: {\"id\":7,\"type\":\"ok\",\"value\":3}",
                    ),
                    Some(_) => None,
                };
                problem(format!("it returned {found} instead of {expected}"), help)
            }
        }
    }
}

/// A hint for a 2xx or 3xx status whose meaning the description does not define.
fn http_hint(error: &str) -> Option<String> {
    let status = http_status::decode(error)?;
    (200..400).contains(&status).then(|| {
        format!(
            "define the meaning of this status in `clients`: ok: {{status: {status}}}, or failed: \
             {{has: /error}}"
        )
    })
}

impl ExpectedResponse {
    fn matches(&self, found: &Json) -> bool {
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
    fn matches_if_unquoted(&self, found: &Json) -> bool {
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

impl std::fmt::Display for ExpectedResponse {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn response_with(outcome: Outcome, value: Option<Json>) -> Return {
        Return {
            at_us: 0,
            id: 1,
            outcome,
            value,
            error: None,
            server: None,
            session: None,
        }
    }

    /// The response of a correct system.
    fn right(op: &SmokeOp) -> Return {
        let mut right = response_for(&op.expected);
        if let (OpKind::Txn, Some(value)) = (op.operation.function, &mut right.value) {
            *value = json!([["r", "x", value]]);
        }
        right
    }

    fn response_for(right: &ExpectedResponse) -> Return {
        match right {
            ExpectedResponse::Success => response_with(Outcome::Ok, None),
            ExpectedResponse::Rejected => response_with(Outcome::Fail, None),
            ExpectedResponse::Empty => response_with(Outcome::Ok, Some(Json::Null)),
            ExpectedResponse::Value(value) => response_with(Outcome::Ok, Some(value.clone())),
            ExpectedResponse::Change(value) => {
                response_with(Outcome::Ok, Some(json!({"events": [[1, "x", value]]})))
            }
            ExpectedResponse::Record(value) => {
                response_with(Outcome::Ok, Some(json!({"records": [[0, value]]})))
            }
            ExpectedResponse::Unordered(values) => {
                let reversed = values.iter().rev().cloned().collect();
                response_with(Outcome::Ok, Some(Json::Array(reversed)))
            }
        }
    }

    #[test]
    fn every_operation_is_covered_and_correct_responses_pass() {
        for model in Model::ALL.into_iter().chain([Model::Stream, Model::Watch]) {
            let ops = smoke_ops(model);
            for function in model.functions() {
                let is_it = |op: &SmokeOp| op.operation.function == *function;
                assert!(ops.iter().any(is_it), "{model:?} {function:?}");
            }
            for op in ops.iter().chain([&final_op(model)]) {
                assert_eq!(op.check(&right(op)), Ok(()));
                let incorrect = match op.expected {
                    ExpectedResponse::Rejected => response_with(Outcome::Ok, None),
                    _ => response_with(Outcome::Unknown, None),
                };
                assert!(op.check(&incorrect).is_err(), "{op:?}");
            }
        }
    }

    #[test]
    fn number_returned_as_string_gets_a_hint() {
        let read = final_op(Model::Register);
        let problem_for = |value| {
            let result = read.check(&response_with(Outcome::Ok, value));
            result.expect_err("it is wrong")
        };
        let text = problem_for(Some(json!("4")));
        assert_eq!(text.message, "it returned \"4\" instead of 4");
        assert!(
            text.help
                .is_some_and(|help| help.contains("compared as JSON"))
        );
        assert!(
            problem_for(None)
                .help
                .is_some_and(|help| help.contains("`value`"))
        );
        assert_eq!(problem_for(Some(json!(5))).help, None);
        let accepted = Return {
            error: Some("HTTP status 202: later".into()),
            ..response_with(Outcome::Unknown, None)
        };
        let help = read.check(&accepted).expect_err("it is open").help;
        assert!(help.is_some_and(|help| help.contains("ok: {status: 202}")));
        let set = final_op(Model::Set).check(&response_with(Outcome::Ok, Some(json!(["2", "1"]))));
        let help = set.expect_err("texts").help;
        assert!(help.is_some_and(|help| help.contains("compared as JSON")));
    }
}
