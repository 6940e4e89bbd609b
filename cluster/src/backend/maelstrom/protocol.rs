//! Encodes operations as requests and decodes the responses, following Maelstrom's `doc/workloads.md` and
//! `doc/protocol.md`.

use std::collections::HashSet;

use paxosctl_engine::system::MaelstromWorkload;
use paxosctl_engine::workload::{OpKind, Operation, Outcome};
use paxosctl_judge::txn;
use serde_json::{Value as Json, json};

/// Error codes that mean that an operation did not happen and never will. All others are indeterminate.
const DEFINITE_ERRORS: [u64; 9] = [1, 10, 11, 12, 14, 20, 21, 22, 30];
const NO_SUCH_KEY: u64 = 20;

/// The body of a request, without its `msg_id`.
pub fn request(workload: MaelstromWorkload, operation: &Operation) -> Json {
    let value = operation.value.clone().unwrap_or_default();
    let key = operation.key.clone().unwrap_or_default();
    match (workload, operation.function) {
        (MaelstromWorkload::Echo, _) => json!({"type": "echo", "echo": key}),
        (MaelstromWorkload::UniqueIds, _) => json!({"type": "generate"}),
        (MaelstromWorkload::TxnListAppend | MaelstromWorkload::TxnRwRegister, _) => {
            json!({"type": "txn", "txn": value})
        }
        (MaelstromWorkload::Kafka, OpKind::Poll) => json!({"type": "poll", "offsets": key}),
        (MaelstromWorkload::Kafka, _) => json!({"type": "send", "key": key, "msg": value}),
        (MaelstromWorkload::LinKv, OpKind::Read) => json!({"type": "read", "key": key}),
        (MaelstromWorkload::LinKv, OpKind::Cas) => {
            json!({"type": "cas", "key": key, "from": value[0], "to": value[1]})
        }
        (MaelstromWorkload::LinKv, _) => json!({"type": "write", "key": key, "value": value}),
        (_, OpKind::Read) => json!({"type": "read"}),
        (MaelstromWorkload::Broadcast, _) => json!({"type": "broadcast", "message": value}),
        (MaelstromWorkload::GSet, _) => json!({"type": "add", "element": value}),
        (MaelstromWorkload::GCounter | MaelstromWorkload::PnCounter, _) => {
            json!({"type": "add", "delta": value})
        }
    }
}

/// Replaces a `null` expected value of a `cas`, which a load generates for a key that it has not read. Maelstrom's
/// clients always expect a number, so nodes need not handle `null`.
pub fn fill_cas_expected(operation: &mut Operation) {
    if let (OpKind::Cas, Some(Json::Array(values))) = (operation.function, &mut operation.value)
        && let [expected @ Json::Null, new] = &mut values[..]
    {
        *expected = new.as_u64().unwrap_or_default().saturating_sub(1).into();
    }
}

/// The outcome of an operation.
#[derive(Debug, Clone, PartialEq)]
pub struct Completion {
    pub outcome: Outcome,
    /// The value read.
    pub value: Option<Json>,
    pub error: Option<String>,
}

impl Completion {
    pub fn indeterminate(reason: impl Into<String>) -> Completion {
        Completion {
            outcome: Outcome::Unknown,
            value: None,
            error: Some(reason.into()),
        }
    }
}

/// Interprets a node's response to a request of this type.
pub fn parse_response(
    workload: MaelstromWorkload,
    operation: &Operation,
    request: &str,
    body: &Json,
) -> Completion {
    let ok = |value| Completion {
        outcome: Outcome::Ok,
        value,
        error: None,
    };
    let kind = body["type"].as_str().unwrap_or_default();
    if kind == "error" {
        let Some(code) = body["code"].as_u64() else {
            let reason = format!("`error` has no integer `code`: {body}");
            return Completion::indeterminate(reason);
        };
        if code == NO_SUCH_KEY && operation.function == OpKind::Read {
            return ok(Some(Json::Null));
        }
        let text = body["text"].as_str().unwrap_or_default();
        return Completion {
            outcome: match DEFINITE_ERRORS.contains(&code) {
                true => Outcome::Fail,
                false => Outcome::Unknown,
            },
            value: None,
            error: Some(format!("error {code}: {text}")),
        };
    }
    if kind != format!("{request}_ok") {
        let reason = format!("`{request}` was answered with `{kind}`, not `{request}_ok`");
        return Completion::indeterminate(reason);
    }
    if !operation.function.returns_value() {
        return ok(None);
    }
    let (field, fits): (_, fn(&Json) -> bool) = match workload {
        MaelstromWorkload::Broadcast => ("messages", Json::is_array),
        MaelstromWorkload::GSet => ("value", Json::is_array),
        MaelstromWorkload::GCounter | MaelstromWorkload::PnCounter => ("value", Json::is_i64),
        MaelstromWorkload::LinKv => ("value", |_| true),
        MaelstromWorkload::Echo => ("echo", |_| true),
        MaelstromWorkload::UniqueIds => ("id", |_| true),
        MaelstromWorkload::TxnListAppend | MaelstromWorkload::TxnRwRegister => {
            ("txn", Json::is_array)
        }
        MaelstromWorkload::Kafka if operation.function == OpKind::Poll => ("msgs", are_logs),
        MaelstromWorkload::Kafka => ("offset", Json::is_i64),
    };
    match body.get(field).filter(|value| fits(value)) {
        Some(offset) if operation.function == OpKind::Send => {
            ok(Some(json!([offset, operation.value])))
        }
        Some(steps) if operation.function == OpKind::Txn => {
            let requested = operation.value.clone().unwrap_or_default();
            match txn::answer(&requested, Some(steps.clone())) {
                Ok(steps) => ok(Some(steps)),
                Err(reason) => Completion::indeterminate(reason),
            }
        }
        Some(Json::Array(elements))
            if matches!(
                workload,
                MaelstromWorkload::Broadcast | MaelstromWorkload::GSet
            ) =>
        {
            ok(Some(distinct(elements)))
        }
        Some(value) => ok(Some(value.clone())),
        None => Completion::indeterminate(format!(
            "`{kind}` has a missing or invalid `{field}`: {body}"
        )),
    }
}

/// Whether the value maps each log to a list of `[offset, message]`.
fn are_logs(logs: &Json) -> bool {
    let is_message = |message: &Json| {
        let pair = message.as_array().filter(|pair| pair.len() == 2);
        pair.is_some_and(|pair| pair[0].is_i64())
    };
    let is_log = |log: &Json| log.as_array().is_some_and(|all| all.iter().all(is_message));
    logs.as_object()
        .is_some_and(|logs| logs.values().all(is_log))
}

/// Removes duplicates: as in Maelstrom, the response is treated as a set.
fn distinct(elements: &[Json]) -> Json {
    let mut known = HashSet::new();
    let fresh = elements
        .iter()
        .filter(|element| known.insert(element.to_string()));
    fresh.cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read() -> Operation {
        Operation {
            function: OpKind::Read,
            key: Some(3.into()),
            value: None,
        }
    }

    #[test]
    fn only_definite_errors_are_failures() {
        let outcome_for = |code: u64, function| {
            let operation = Operation { function, ..read() };
            let body = json!({"type": "error", "code": code, "text": "no"});
            parse_response(MaelstromWorkload::LinKv, &operation, "write", &body).outcome
        };
        assert_eq!(outcome_for(11, OpKind::Write), Outcome::Fail);
        assert_eq!(outcome_for(20, OpKind::Cas), Outcome::Fail);
        // A missing key is a valid result of a read.
        assert_eq!(outcome_for(20, OpKind::Read), Outcome::Ok);
        for open in [0, 13, 1000] {
            assert_eq!(outcome_for(open, OpKind::Write), Outcome::Unknown, "{open}");
        }
        for body in [
            json!({"type": "error"}),
            json!({"type": "error", "code": "22"}),
        ] {
            let result = parse_response(MaelstromWorkload::LinKv, &read(), "read", &body);
            assert_eq!(result.outcome, Outcome::Unknown);
            let reason = format!("`error` has no integer `code`: {body}");
            assert_eq!(result.error, Some(reason));
        }
    }

    #[test]
    fn request_types_match_the_workload_list() {
        for (_, workload) in MaelstromWorkload::NAMES {
            let mut functions = vec![OpKind::Read, OpKind::Write, OpKind::Cas];
            if workload == MaelstromWorkload::Kafka {
                functions = vec![OpKind::Send, OpKind::Poll];
            }
            let requested = functions.into_iter().map(|function| {
                let value = Some(json!([1, 2]));
                let operation = Operation {
                    function,
                    value,
                    ..read()
                };
                let body = request(workload, &operation);
                body["type"].as_str().expect("a type").to_owned()
            });
            let requested: HashSet<String> = requested.collect();
            let known = workload.requests().iter().map(|kind| (*kind).to_owned());
            assert_eq!(requested, known.collect(), "{workload:?}");
        }
    }

    #[test]
    fn malformed_response_is_explained() {
        let error = |workload, body| parse_response(workload, &read(), "read", &body).error;
        let message = error(MaelstromWorkload::Broadcast, json!({"type": "read"}));
        assert_eq!(
            message.as_deref(),
            Some("`read` was answered with `read`, not `read_ok`")
        );
        let message = error(
            MaelstromWorkload::Broadcast,
            json!({"type": "read_ok", "value": [1]}),
        );
        assert!(message.is_some_and(|message| {
            message.starts_with("`read_ok` has a missing or invalid `messages`")
        }));
        assert_eq!(
            error(
                MaelstromWorkload::LinKv,
                json!({"type": "read_ok", "value": 1})
            ),
            None
        );
    }

    #[test]
    fn mismatched_response_is_indeterminate() {
        let operation = Operation {
            function: OpKind::Txn,
            key: None,
            value: Some(json!([["r", 1, null], ["append", 2, 5]])),
        };
        let result = |txn| {
            let body = json!({"type": "txn_ok", "txn": txn});
            parse_response(MaelstromWorkload::TxnListAppend, &operation, "txn", &body)
        };
        let right = json!([["r", 1, [3]], ["append", 2, 5]]);
        assert_eq!(result(right.clone()).value, Some(right));
        let mismatched = result(json!([["append", 1, [3]], ["append", 2, 5]]));
        assert_eq!(mismatched.outcome, Outcome::Unknown);
        let reason = r#"no answer to the transaction [["r",1,null],["append",2,5]]: [["append",1,[3]],["append",2,5]]"#;
        assert_eq!(mismatched.error.as_deref(), Some(reason));
        let poll = Operation {
            function: OpKind::Poll,
            ..operation
        };
        let polled = |msgs| {
            let body = json!({"type": "poll_ok", "msgs": msgs});
            parse_response(MaelstromWorkload::Kafka, &poll, "poll", &body).outcome
        };
        assert_eq!(
            polled(json!({"k": [[0, "a"], [1, null]], "l": []})),
            Outcome::Ok
        );
        assert_eq!(polled(json!({"k": [0, "a"]})), Outcome::Unknown);
    }

    #[test]
    fn duplicate_set_elements_are_ignored() {
        let body = json!({"type": "read_ok", "messages": [2, 1, 2, "2"], "value": [2, 2]});
        let read = |workload| parse_response(workload, &read(), "read", &body).value;
        assert_eq!(read(MaelstromWorkload::Broadcast), Some(json!([2, 1, "2"])));
        assert_eq!(read(MaelstromWorkload::GSet), Some(json!([2])));
        assert_eq!(read(MaelstromWorkload::LinKv), Some(json!([2, 2])));
    }

    #[test]
    fn generated_cas_never_expects_null() {
        let expected = |value: Json| {
            let mut cas = Operation {
                function: OpKind::Cas,
                key: Some(3.into()),
                value: Some(value),
            };
            fill_cas_expected(&mut cas);
            cas.value
        };
        assert_eq!(expected(json!([null, 7])), Some(json!([6, 7])));
        assert_eq!(expected(json!([4, 7])), Some(json!([4, 7])));
    }
}
