//! Multi-step transactions: `[["r", "x", null], ["append", "y", 4]]`.

use serde_json::{Value, json};

use super::feed::FeedRequest;
use super::jsonl::Request;
use super::operation::{Model, Operation};

/// A request, parsed into a single operation or a transaction.
#[derive(Debug, Clone, PartialEq)]
pub enum ParsedRequest {
    One(Operation),
    /// Steps that are executed atomically.
    Transaction(Vec<TxnStep>),
    Feed(FeedRequest),
}

/// A micro-operation on one key.
#[derive(Debug, Clone, PartialEq)]
pub enum TxnStep {
    Read(Value),
    Write(Value, Value),
    /// Appends a value to the list under the key.
    Append(Value, Value),
    /// Adds this amount to the number under the key.
    Increase(Value, i64),
}

impl ParsedRequest {
    /// # Errors
    /// The request is invalid for this model. The message says what is expected.
    pub fn from_request(model: Model, request: Request) -> Result<ParsedRequest, String> {
        match (model, request.f.as_str()) {
            (Model::ListAppend, "txn") => steps(request.value, "append"),
            (Model::RwRegister | Model::LongFork, "txn") => steps(request.value, "w"),
            (Model::Watch, _) => FeedRequest::parse(request).map(ParsedRequest::Feed),
            _ => Operation::from_request(model, request).map(ParsedRequest::One),
        }
    }

    pub fn is_read_only(&self) -> bool {
        match self {
            ParsedRequest::One(operation) => operation.action.is_read_only(),
            ParsedRequest::Feed(request) => !matches!(request, FeedRequest::Send(..)),
            ParsedRequest::Transaction(steps) => {
                steps.iter().all(|step| matches!(step, TxnStep::Read(_)))
            }
        }
    }
}

fn steps(value: Option<Value>, writes: &str) -> Result<ParsedRequest, String> {
    let step = |step: &Value| match step.as_array()?.as_slice() {
        [function, key, value] => match function.as_str()? {
            "r" => Some(TxnStep::Read(key.clone())),
            "w" if writes == "w" => Some(TxnStep::Write(key.clone(), value.clone())),
            "append" if writes == "append" => Some(TxnStep::Append(key.clone(), value.clone())),
            _ => None,
        },
        _ => None,
    };
    let steps = value.as_ref().and_then(Value::as_array);
    let steps = steps.and_then(|steps| steps.iter().map(step).collect());
    steps.map(ParsedRequest::Transaction).ok_or_else(|| {
        format!(r#"the value of `txn` is a list of steps: [["r","x",null],["{writes}","y",4]]"#)
    })
}

impl TxnStep {
    pub fn key(&self) -> &Value {
        match self {
            TxnStep::Read(key)
            | TxnStep::Write(key, _)
            | TxnStep::Append(key, _)
            | TxnStep::Increase(key, _) => key,
        }
    }

    /// Serializes the step as in the request, with the value that it read.
    pub fn to_result(&self, read: Option<Value>) -> Value {
        match self {
            TxnStep::Read(key) => json!(["r", key, read]),
            TxnStep::Write(key, value) => json!(["w", key, value]),
            TxnStep::Increase(key, by) => json!(["add", key, by]),
            TxnStep::Append(key, value) => json!(["append", key, value]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_txn(model: Model, value: &Value) -> Result<ParsedRequest, String> {
        let line = json!({"id": 1, "f": "txn", "value": value}).to_string();
        ParsedRequest::from_request(model, Request::read(line.as_bytes()).expect("a request"))
    }

    #[test]
    fn transaction_response_includes_read_values() {
        let request = json!([["r", "x", null], ["append", 7, "a"]]);
        let steps = vec![
            TxnStep::Read(json!("x")),
            TxnStep::Append(json!(7), json!("a")),
        ];
        assert_eq!(steps[0].to_result(Some(json!([1]))), json!(["r", "x", [1]]));
        assert_eq!(steps[0].to_result(None), request[0]);
        assert_eq!(steps[1].to_result(None), request[1]);
        assert_eq!(
            parse_txn(Model::ListAppend, &request),
            Ok(ParsedRequest::Transaction(steps))
        );
    }

    #[test]
    fn steps_of_another_model_are_refused() {
        for (model, value, wanted) in [
            (
                Model::ListAppend,
                json!([["w", 1, 2]]),
                r#"["append","y",4]"#,
            ),
            (
                Model::RwRegister,
                json!([["append", 1, 2]]),
                r#"["w","y",4]"#,
            ),
            (Model::RwRegister, json!([["r", 1]]), "a list of steps"),
            (Model::RwRegister, json!(null), "a list of steps"),
            (Model::Register, json!([]), "a register has no `txn`"),
        ] {
            let error = parse_txn(model, &value).expect_err("no transaction");
            assert!(error.contains(wanted), "{error}");
        }
    }
}
