//! The values of the `kafka` workload's requests and responses, and the form in which a history keeps them.
//!
//! A history keeps one value per operation: the request until it succeeds, and then the response. So a recorded response
//! repeats what the checks need from its request: a poll's binding, and a read's start offset.

use serde_json::{Map, Value as Json, json};

use crate::clip::elide_middle;
use crate::interner::{canonicalize, field};
use crate::workloads::OpKind;

/// The operations of plans, followed by the `read` of the final reads.
pub const FUNCTIONS: [OpKind; 4] = [OpKind::Send, OpKind::Poll, OpKind::Txn, OpKind::Read];

pub(super) const ABORT: &str = "abort";
pub(super) const SUBSCRIBE: &str = "subscribe";
const BINDINGS: [&str; 2] = ["assign", SUBSCRIBE];

/// Length limit for a response quoted in an error.
const MAX_QUOTED_CHARS: usize = 120;

/// A poll's binding: `assign` or `subscribe`, with its keys.
pub(super) fn binding(poll: &Json) -> Option<(&'static str, &Json)> {
    let mut names = BINDINGS.into_iter();
    names.find_map(|name| Some((name, field(poll, name)?)))
}

/// Whether the value is a valid request of a poll, such as `{"assign": ["k0"]}`.
pub fn is_binding(request: &Json) -> bool {
    let keys = binding(request).and_then(|(_, keys)| keys.as_array());
    request.as_object().is_some_and(|fields| fields.len() == 1)
        && keys.is_some_and(|keys| !keys.is_empty() && keys.iter().all(Json::is_string))
}

/// Whether the value is a valid request of a transaction.
pub fn is_transaction(request: &Json) -> bool {
    let steps = match request.as_array().map(Vec::as_slice) {
        Some([steps @ .., last]) if *last == json!([ABORT]) => steps,
        Some(steps) => steps,
        None => return false,
    };
    let is_step = |step: &Json| match step.as_array().map(Vec::as_slice) {
        Some([name, key, value]) => name == "send" && key.is_string() && !value.is_null(),
        Some([name, request]) => name == "poll" && is_binding(request),
        _ => false,
    };
    !steps.is_empty() && steps.iter().all(is_step)
}

/// The keys that a transaction sends to.
pub fn sent_keys(transaction: &Json) -> impl Iterator<Item = &Json> {
    let steps = transaction.as_array().into_iter().flatten();
    steps.filter(|step| step[0] == "send").map(|step| &step[1])
}

/// The offset at which a partition's next page starts, given the recorded response to a `read`; `None` at its end.
pub fn next_offset(page: &Json) -> Option<i64> {
    let (next, end) = (page["next"].as_i64()?, page["end"].as_i64()?);
    (next < end).then_some(next)
}

/// Validates an `ok` response against its request, and returns the value that the history records.
///
/// # Errors
/// The response does not answer the request, so the operation is indeterminate.
pub fn record(function: OpKind, request: &Json, response: &Json) -> Result<Json, String> {
    let (recorded, expected) = match function {
        OpKind::Send => (record_send(request, response), "[offset, the value sent]"),
        OpKind::Poll => (
            record_poll(request, response),
            r#"{"records": {key: [[offset, value], …]}, "rebalance": [key, …]}"#,
        ),
        OpKind::Txn if request.as_array().and_then(|all| all.last()) == Some(&json!([ABORT])) => {
            return Err("a transaction that ends in `abort` must be answered with `fail`".into());
        }
        OpKind::Txn => (
            record_transaction(request, response),
            r#"one result per micro-operation: ["send", key, [offset, value]] or ["poll", {"records": …}]"#,
        ),
        _ => (
            record_page(request, response),
            r#"{"records": [[offset, value], …], "next": the offset after them, "end": offset}"#,
        ),
    };
    recorded.ok_or_else(|| {
        let quoted = elide_middle(&response.to_string(), MAX_QUOTED_CHARS);
        let name = function.as_str();
        format!("invalid response to `{name}`: expected {expected}, not {quoted}")
    })
}

fn record_send(value: &Json, response: &Json) -> Option<Json> {
    let [offset, echoed] = response.as_array()?.as_slice() else {
        return None;
    };
    // Kafka's drivers report an unknown offset as -1.
    let offset = match offset {
        Json::Null => None,
        offset => Some(offset.as_i64()?).filter(|offset| *offset >= 0),
    };
    (canonicalize(echoed) == canonicalize(value)).then(|| json!([offset, value]))
}

/// Parses a list of `[offset, value]`.
pub(super) fn pairs(list: &Json) -> Option<Vec<(i64, &Json)>> {
    let all = list.as_array()?.iter();
    all.map(|pair| match pair.as_array()?.as_slice() {
        [offset, value] => Some((offset.as_i64()?, value)),
        _ => None,
    })
    .collect()
}

fn record_poll(request: &Json, response: &Json) -> Option<Json> {
    let (name, keys) = binding(request)?;
    let mut records = Map::new();
    for (key, list) in response.get("records")?.as_object()? {
        if !pairs(list)?.is_empty() {
            records.insert(key.clone(), list.clone());
        }
    }
    let mut recorded = json!({name: keys, "records": records});
    match &response["rebalance"] {
        Json::Null => {}
        Json::Array(keys) if keys.is_empty() => {}
        Json::Array(keys) if keys.iter().all(Json::is_string) => {
            recorded["rebalance"] = keys.as_slice().into();
        }
        _ => return None,
    }
    Some(recorded)
}

fn record_transaction(request: &Json, response: &Json) -> Option<Json> {
    let (steps, results) = (request.as_array()?, response.as_array()?);
    let record_step = |(step, result): (&Json, &Json)| match result.as_array()?.as_slice() {
        [name, key, sent] if *name == step[0] && *key == step[1] => {
            Some(json!([name, key, record_send(&step[2], sent)?]))
        }
        [name, polled] if *name == step[0] => Some(json!([name, record_poll(&step[1], polled)?])),
        _ => None,
    };
    let recorded = steps.iter().zip(results).map(record_step);
    recorded
        .collect::<Option<Json>>()
        .filter(|_| steps.len() == results.len())
}

fn record_page(request: &Json, response: &Json) -> Option<Json> {
    let (from, records) = (request.as_i64()?, response.get("records")?);
    let (next, end) = (response["next"].as_i64()?, response["end"].as_i64()?);
    let is_valid = from <= next && end >= 0 && pairs(records)?.iter().all(|(at, _)| *at < next);
    is_valid.then(|| json!({"from": from, "records": records, "next": next, "end": end}))
}

/// The request of a `send`, a consumer's `poll` or a `txn`, given its recorded response. Micro-operations of other
/// workloads are left as they are.
pub fn request(function: OpKind, recorded: &Json) -> Json {
    match function {
        OpKind::Send => recorded[1].clone(),
        OpKind::Poll => binding(recorded).map_or(Json::Null, |(name, keys)| json!({name: keys})),
        _ => {
            let steps = recorded.as_array().into_iter().flatten();
            let steps = steps.map(|step| match step[0].as_str() {
                Some("send") => json!(["send", step[1], request(OpKind::Send, &step[2])]),
                Some("poll") => json!(["poll", request(OpKind::Poll, &step[1])]),
                _ => step.clone(),
            });
            steps.collect()
        }
    }
}

/// Whether a recorded response belongs to another request than `asked`. A response that has the wrong shape altogether is
/// left to the checks, which report it as malformed.
pub(in crate::workloads) fn contradicts(function: OpKind, asked: &Json, recorded: &Json) -> bool {
    let differ = |one: &Json, other: &Json| canonicalize(one) != canonicalize(other);
    match (function, recorded.as_array().map(Vec::as_slice)) {
        _ if asked.is_null() || asked == recorded => false,
        (OpKind::Send, Some([_, value])) => differ(asked, value),
        (OpKind::Poll, _) => {
            (binding(asked).zip(binding(recorded))).is_some_and(|(one, other)| one != other)
        }
        (OpKind::Txn, Some(results)) => {
            let steps = asked.as_array().map_or(&[][..], Vec::as_slice);
            let is_other = |(step, result): (&Json, &Json)| match step[0].as_str() {
                _ if step[0] != result[0] => true,
                Some("send") => {
                    step[1] != result[1] || contradicts(OpKind::Send, &step[2], &result[2])
                }
                _ => contradicts(OpKind::Poll, &step[1], &result[1]),
            };
            steps.len() != results.len() || steps.iter().zip(results).any(is_other)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recorded_response_keeps_its_request() {
        let asked = json!([["poll", {"assign": ["k"]}], ["send", "k", [1, 2]]]);
        let response = json!([
            ["poll", {"records": {"k": [[0, 5]], "l": []}, "rebalance": []}],
            ["send", "k", [-1, [1, 2]]]
        ]);
        let recorded = record(OpKind::Txn, &asked, &response).expect("it is valid");
        let wanted = json!([
            ["poll", {"assign": ["k"], "records": {"k": [[0, 5]]}}],
            ["send", "k", [null, [1, 2]]]
        ]);
        assert_eq!(recorded, wanted);
        assert_eq!(request(OpKind::Txn, &recorded), asked);
    }

    #[test]
    fn a_response_of_another_shape_is_refused() {
        let assign = json!({"assign": ["k"]});
        let send = json!(["send", "k", 7]);
        let sent = json!(["send", "k", [0, 7]]);
        for (function, asked, response) in [
            (OpKind::Send, json!(7), json!(3)),
            (OpKind::Send, json!(7), json!([3, 8])),
            (OpKind::Send, json!(7), json!(["3", 7])),
            (OpKind::Poll, assign.clone(), Json::Null),
            (OpKind::Poll, assign.clone(), json!({"k": [[0, 7]]})),
            (OpKind::Poll, assign.clone(), json!({"records": {"k": [7]}})),
            (
                OpKind::Poll,
                assign,
                json!({"records": {}, "rebalance": true}),
            ),
            (OpKind::Txn, json!([send, send]), json!([sent])),
            (OpKind::Txn, json!([send]), json!([["send", "l", [0, 7]]])),
            (
                OpKind::Txn,
                json!([send, ["abort"]]),
                json!([sent, ["abort"]]),
            ),
            (OpKind::Read, json!(0), json!({"records": [], "next": 0})),
            (
                OpKind::Read,
                json!(4),
                json!({"records": [], "next": 3, "end": 9}),
            ),
            (
                OpKind::Read,
                json!(0),
                json!({"records": [[3, 7]], "next": 3, "end": 3}),
            ),
        ] {
            assert!(record(function, &asked, &response).is_err(), "{response}");
        }
    }
}
