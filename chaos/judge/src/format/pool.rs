//! Interns read responses while a file is parsed.
//!
//! A parsed value takes 32 bytes per element, and read responses make up most of a history. Interning each at once
//! keeps the peak memory of an import close to that of its result.

use super::pair::PairedOp;
use crate::format::value::Value;
use crate::interner::{ValueId, Values};

#[derive(Debug)]
pub(crate) struct ResponsePool {
    pub values: Values,
    /// Whether a list of two or three elements may be a key with its value. This is decided only after the whole file
    /// is read.
    pub may_have_keys: bool,
}

impl ResponsePool {
    /// Moves a successful operation's response into the pool, unless a key may still have to be extracted from it.
    /// Leaves an empty collection behind, which does not affect key detection.
    pub fn intern_response(&mut self, operation: &mut PairedOp) {
        let empty = match (&*operation.function, &operation.response) {
            ("transfer", response) if *response == operation.request => {
                operation.response = Value::Nil;
                return;
            }
            ("read" | "txn", Value::List(items)) if items.len() > 3 || !self.may_have_keys => {
                Value::List(Vec::new())
            }
            ("read", Value::Set(_)) => Value::Set(Vec::new()),
            ("read", Value::Map(_)) => Value::Map(Vec::new()),
            _ => return,
        };
        let response = std::mem::replace(&mut operation.response, empty);
        operation.interned = Some(intern(&mut self.values, &response));
        if !self.may_have_keys && !is_kafka_transaction(&operation.request) {
            operation.request = Value::Nil;
        }
    }
}

/// Whether a request begins with a `send` or a `poll`. Such a request is kept, to be compared with its response.
fn is_kafka_transaction(request: &Value) -> bool {
    let Value::List(steps) = request else {
        return false;
    };
    let Some(Value::List(step)) = steps.first() else {
        return false;
    };
    matches!(step.first().and_then(Value::as_name), Some("send" | "poll"))
}

/// Interns the result of [`Value::json`], without building it for numbers and lists.
pub(crate) fn intern(values: &mut Values, value: &Value) -> ValueId {
    match value {
        Value::Int(number) => values.number(*number),
        Value::Text(text) => values.text(text),
        Value::List(items) | Value::Set(items) => {
            let items: Vec<ValueId> = items.iter().map(|item| intern(values, item)).collect();
            values.items(&items)
        }
        other => values.intern(&other.json()),
    }
}
