//! Compares a response in the smoke test with the expected one, and explains a difference.

use paxosctl_engine::workload::{ExpectedResponse, OpKind, Outcome, Return, SmokeOp};
use serde_json::Value as Json;

use crate::clients::http_status;

/// A problem with a response, and a hint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    pub message: String,
    pub help: Option<String>,
}

/// # Errors
/// The response is not the expected one.
pub fn check_response(op: &SmokeOp, response: &Return) -> Result<(), Problem> {
    let error = response.error.as_deref().unwrap_or("no reason given");
    let found = response.value.as_ref().unwrap_or(&Json::Null);
    let found = match op.operation.function {
        // The value read by the transaction's only micro-operation.
        OpKind::Txn => found.pointer("/0/2").unwrap_or(found),
        _ => found,
    };
    let problem = |message: String, help: Option<&str>| {
        let help = help.map(str::to_owned);
        Err(Problem { message, help })
    };
    let http_hint = http_hint(error);
    match (response.outcome, &op.expected) {
        (Outcome::Ok, ExpectedResponse::Success) | (Outcome::Fail, ExpectedResponse::Rejected) => {
            Ok(())
        }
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

#[cfg(test)]
mod tests {
    use paxosctl_engine::workload::{Model, ModelExt};
    use serde_json::json;

    use super::*;

    fn final_op(model: Model) -> SmokeOp {
        (model.spec().smoke_test)().final_op
    }

    fn response_with(outcome: Outcome, value: Option<Json>) -> Return {
        Return {
            at_us: 0,
            id: 1,
            outcome,
            value,
            error: None,
            server: None,
            session: None,
            failure: None,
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
        for model in Model::describable() {
            let ops = (model.spec().smoke_test)().steps;
            for function in model.functions() {
                let is_it = |op: &SmokeOp| op.operation.function == *function;
                assert!(ops.iter().any(is_it), "{model:?} {function:?}");
            }
            for op in ops.iter().chain([&final_op(model)]) {
                assert_eq!(check_response(op, &right(op)), Ok(()));
                let incorrect = match op.expected {
                    ExpectedResponse::Rejected => response_with(Outcome::Ok, None),
                    _ => response_with(Outcome::Unknown, None),
                };
                assert!(check_response(op, &incorrect).is_err(), "{op:?}");
            }
        }
    }

    #[test]
    fn number_returned_as_string_gets_a_hint() {
        let read = final_op(Model::Register);
        let problem_for = |value| {
            let result = check_response(&read, &response_with(Outcome::Ok, value));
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
        let help = check_response(&read, &accepted)
            .expect_err("it is open")
            .help;
        assert!(help.is_some_and(|help| help.contains("ok: {status: 202}")));
        let set = check_response(
            &final_op(Model::Set),
            &response_with(Outcome::Ok, Some(json!(["2", "1"]))),
        );
        let help = set.expect_err("texts").help;
        assert!(help.is_some_and(|help| help.contains("compared as JSON")));
    }
}
