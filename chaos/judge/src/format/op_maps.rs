//! Parser for histories with one EDN or JSON map per call or return, as Jepsen writes and Porcupine reads them.
//!
//! `{:process 9, :type :invoke, :f :append, :key "0", :value "x 9 0 y"}`, or the same as `{"process": 9, "type":
//! "invoke", …}`. The entries may appear in any order. `:type` and `:f` are required, and `:process` must be in all
//! maps or in none; `:value`, `:key`, `:error`, `:position`, `:final?` and `:time` are optional, as are the fields of
//! [`export`]; others are ignored. A map may span several lines, and one list may enclose them all.

use std::io::BufRead;

use super::ImportError;
use super::event::{Event, EventType, time};
use super::export;
use crate::format::edn::{EdnError, Reader};
use crate::format::value::Value;

const EXAMPLE: &str = "an operation looks like {:process 0, :type :invoke, :f :write, :value 3}, or \
                       {\"process\": 0, \"type\": \"invoke\", \"f\": \"write\", \"value\": 3}";

/// JSON names of processes that are not clients: Jepsen's nemesis, and a pseudo-process of `paxosctl export`.
pub(crate) const NON_CLIENTS: [&str; 3] = ["nemesis", ":nemesis", "unexplained"];

/// Passes each call and return to `on_event`. Returns the value of the last `:run` field.
pub(crate) fn read(
    input: impl BufRead,
    json: bool,
    on_event: &mut dyn FnMut(Event) -> Result<(), ImportError>,
) -> Result<Option<Value>, ImportError> {
    let mut run = None;
    let mut reader = Reader::new(input, json);
    let malformed = |error| malformed(error, json);
    while let Some(line) = reader.next_start().map_err(malformed)? {
        let mut fields = Fields::default();
        let mut set_field = |field: Field, value: Value| {
            fields[field as usize] = Some(if json { value.normalize_json() } else { value });
        };
        if reader.peek().map_err(malformed)? == Some(b'{') {
            reader.entries(field, set_field).map_err(malformed)?;
        } else {
            // A tagged or namespaced map, a discarded form, or an error.
            let Some(form) = reader.form(0).map_err(malformed)? else {
                continue;
            };
            let Value::Map(entries) = form else {
                let form = if json { form.normalize_json() } else { form };
                let reason = format!("expected a map, found {}", describe_type(&form));
                return Err(ImportError::new(line, reason, EXAMPLE));
            };
            for (name, value) in entries {
                if let Some(field) = name.as_name().and_then(|name| field(name.as_bytes())) {
                    set_field(field, value);
                }
            }
        }
        run = fields[Field::Run as usize].take().or(run);
        if let Some(event) = event(line, fields)? {
            on_event(event)?;
        }
    }
    Ok(run)
}

/// The recognized map keys, as indexes into [`Fields`].
#[derive(Clone, Copy)]
enum Field {
    Process,
    Type,
    Function,
    Value,
    Key,
    Error,
    Position,
    Final,
    Time,
    Session,
    Server,
    Failure,
    ForProcess,
    Run,
}

type Fields = [Option<Value>; Field::Run as usize + 1];

fn field(name: &[u8]) -> Option<Field> {
    Some(match name {
        b"process" => Field::Process,
        b"type" => Field::Type,
        b"f" => Field::Function,
        b"value" => Field::Value,
        b"key" => Field::Key,
        b"error" => Field::Error,
        b"position" => Field::Position,
        b"final" | b"final?" => Field::Final,
        b"time" | b"time_ns" => Field::Time,
        b"session" => Field::Session,
        b"server" => Field::Server,
        b"failure" => Field::Failure,
        b"for-process" | b"for_process" => Field::ForProcess,
        b"run" => Field::Run,
        _ => return None,
    })
}

fn malformed(error: EdnError, json: bool) -> ImportError {
    ImportError::new(
        error.line,
        format!(
            "not {}: {}",
            if json { "JSON" } else { "EDN" },
            error.reason
        ),
        format!("correct the line, or remove it together with its call or return; {EXAMPLE}"),
    )
}

fn event(line: u64, fields: Fields) -> Result<Option<Event>, ImportError> {
    let [
        process,
        kind,
        function,
        value,
        key,
        error,
        position,
        is_final,
        at,
        session,
        server,
        failure,
        for_process,
        _,
    ] = fields;
    let value = value.unwrap_or(Value::Nil);
    let missing = |name| missing(line, name);
    let process = match process {
        None => String::new(),
        Some(Value::Keyword(_)) => return Ok(None),
        Some(Value::Text(name)) if NON_CLIENTS.contains(&&*name) => return Ok(None),
        Some(other) => other.to_string(),
    };
    let kind = kind.ok_or_else(|| missing(":type"))?;
    let kind = kind.as_name().and_then(EventType::parse).ok_or_else(|| {
        ImportError::new(
            line,
            format!(":type is {kind}"),
            "it must be :invoke, :ok, :fail or :info",
        )
    })?;
    // Elle omits `:f` if all operations are transactions.
    let is_transaction =
        matches!(&value, Value::List(steps) if matches!(steps[..], [Value::List(_), ..]));
    let function = function.or_else(|| is_transaction.then(|| Value::keyword("txn")));
    let function = function.ok_or_else(|| missing(":f"))?;
    let function = function.as_name().ok_or_else(|| {
        ImportError::new(
            line,
            format!(":f is {function}"),
            "it must be a function, such as :read",
        )
    })?;
    let position = match position {
        None | Some(Value::Nil) => None,
        Some(Value::Int(index)) if index > 0 => Some(index.unsigned_abs()),
        Some(other) => {
            return Err(ImportError::new(
                line,
                format!(":position is {other}"),
                "it must be the appended element's place in the log, counted from 1",
            ));
        }
    };
    Ok(Some(Event {
        line,
        process,
        kind,
        function: function.into(),
        key: key.filter(|key| *key != Value::Nil),
        value,
        error: error.filter(|error| *error != Value::Nil),
        position,
        is_final: is_final == Some(Value::Bool(true)),
        time: at.as_ref().and_then(time),
        export: export::Fields {
            session,
            server,
            failure,
            for_process,
        },
    }))
}

/// Error for a missing required entry.
pub(crate) fn missing(line: u64, name: &str) -> ImportError {
    ImportError::new(line, format!("{name} is missing"), EXAMPLE)
}

fn describe_type(value: &Value) -> &'static str {
    match value {
        Value::List(_) => "a list",
        Value::Set(_) => "a set",
        Value::Text(_) => "a string",
        Value::Keyword(_) => "a keyword",
        Value::Int(_) => "a number",
        _ => "a word",
    }
}
