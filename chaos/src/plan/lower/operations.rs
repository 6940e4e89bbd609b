//! Lowers the operations of named clients of an external system: `{at: 1s, as: ann, write: {x: 1}}`.

use std::time::Duration;

use serde_json::Value as Json;

use super::client_names::read_client;
use super::kafka::{kafka_operation, offered_functions};
use super::system_choice::SystemChoice;
use super::traffic::TrafficItem;
use super::watch::watch_operation;
use super::workload::{check_implemented, check_requests_have_key, has_collection_keys};
use crate::plan::error::SourceSpan;
use crate::plan::node_names::NodeNames;
use crate::plan::raw::{RawEntry, RawTraffic};
use crate::plan::reader::Reader;
use crate::plan::yaml::{Content, YamlNode};
use crate::plan::{Traffic, TrafficAction};
use crate::workload::{Model, ModelExt, OpKind, Operation, SessionState};

type KeyAccessor = for<'a> fn(&RawTraffic<'a>) -> Option<RawEntry<'a>>;

/// Each operation kind with the accessor of its key and an example.
const OPERATIONS: [(OpKind, KeyAccessor, &str); 16] = [
    (OpKind::Read, |raw| raw.read, "read: x"),
    (OpKind::Write, |raw| raw.write, "write: {x: 1}"),
    (OpKind::Cas, |raw| raw.cas, "cas: {x: [1, 2]}"),
    (OpKind::Add, |raw| raw.add, "add: 5"),
    (OpKind::Delete, |raw| raw.delete, "delete: x"),
    (OpKind::Remove, |raw| raw.remove, "remove: 5"),
    (OpKind::Append, |raw| raw.append, "append: 5"),
    (OpKind::Enqueue, |raw| raw.enqueue, "enqueue: 5"),
    (OpKind::Dequeue, |raw| raw.dequeue, "dequeue: one"),
    (OpKind::Send, |raw| raw.send, "send: {k0: 7}"),
    (OpKind::Poll, |raw| raw.poll, "poll: {assign: [k0]}"),
    (OpKind::Acquire, |raw| raw.acquire, "acquire: x"),
    (OpKind::Release, |raw| raw.release, "release: x"),
    (OpKind::Generate, |raw| raw.generate, "generate: one"),
    (
        OpKind::Transfer,
        |raw| raw.transfer,
        "transfer: {from: 0, to: 7, amount: 5}",
    ),
    (
        OpKind::Txn,
        |raw| raw.txn,
        "txn: [[r, x, null], [append, y, 4]]",
    ),
];

fn example(function: OpKind) -> &'static str {
    let found = OPERATIONS.iter().find(|(known, ..)| *known == function);
    found.map_or("", |(.., example)| example)
}

/// All operations of an item; a valid item has one. Also matches the chat's `read`, which has the same key.
pub(super) fn operation_entries<'a>(raw: &RawTraffic<'a>) -> Vec<(OpKind, RawEntry<'a>)> {
    let found = OPERATIONS.iter();
    let found = found.filter_map(|(function, found, _)| Some((*function, found(raw)?)));
    found.collect()
}

/// The preceding traffic item, which an item without `at` follows.
#[derive(Debug, Clone, Copy)]
pub(super) enum PreviousItem {
    /// An operation that starts at this time, or follows an operation that does.
    Operation(Duration),
    Other,
    /// The item has an error.
    Unknown,
}

impl PreviousItem {
    pub fn from_item(item: Option<&TrafficItem>) -> PreviousItem {
        match item {
            Some(TrafficItem { traffic, .. })
                if matches!(traffic.what, TrafficAction::Do { .. }) =>
            {
                PreviousItem::Operation(traffic.at)
            }
            _ => PreviousItem::Other,
        }
    }
}

/// Lowers an item with a client operation.
pub(super) fn operation_item(
    reader: &mut Reader,
    span: SourceSpan,
    raw: &RawTraffic,
    (function, entry): (OpKind, RawEntry),
    previous: PreviousItem,
    choice: &SystemChoice,
    names: &NodeNames,
) -> Option<TrafficItem> {
    if !choice.supports("workload") {
        // The unsupported key is already reported.
        return None;
    }
    let mut operation = read_operation(reader, function, entry, choice);
    if let Some(key) = raw.key.filter(|_| operation.is_some()) {
        let key = collection_key(reader, function, key, choice);
        operation = operation.zip(key).map(|(operation, key)| Operation {
            key: Some(key),
            ..operation
        });
    }
    let (at, follows) = match raw.at {
        Some(at) => (reader.duration(at), false),
        None if raw.is_meant("at") => (None, false),
        None => (follow_time(reader, previous, raw, span), true),
    };
    let Some(client) = raw.speaker else {
        if !raw.is_meant("as") {
            let help = format!("name the client: {{as: ann, {}}}", example(function));
            reader.error(entry.key.span, "this operation has no client (`as`)", help);
        }
        return None;
    };
    let action = TrafficAction::Do {
        client: read_client(reader, client, names)?,
        operation: operation?,
        sees: raw.sees.map(|sees| sees.value.json()),
        follows,
    };
    Some(TrafficItem {
        traffic: Traffic {
            at: at?,
            line: span.line,
            what: action,
        },
        client: client.value.span,
        seen_by_all: None,
    })
}

/// The time of the previous operation, whose response this item waits for.
fn follow_time(
    reader: &mut Reader,
    previous: PreviousItem,
    raw: &RawTraffic,
    span: SourceSpan,
) -> Option<Duration> {
    let (message, help) = match (previous, raw.every) {
        (_, Some(_)) => ("`every` needs `at`", "set the first start time: at: 2s"),
        (PreviousItem::Operation(at), _) => return Some(at),
        (PreviousItem::Unknown, _) => return None,
        (PreviousItem::Other, _) => (
            "`at` is missing",
            "set the time: at: 2s; it is optional only after another operation, to start when \
             that operation completes",
        ),
    };
    reader.error(span, message, help);
    None
}

/// Lowers the key and value of an operation.
fn read_operation(
    reader: &mut Reader,
    function: OpKind,
    entry: RawEntry,
    choice: &SystemChoice,
) -> Option<Operation> {
    let model = choice.workload;
    if !choice.is_workload_known {
        // Avoid a follow-up error.
        return None;
    }
    if !offered_functions(choice).contains(&function) {
        reject_foreign_operation(reader, function, entry, choice);
        return None;
    }
    check_implemented(reader, function, entry.key.span, choice);
    if model.spec().session == SessionState::Watches && function != OpKind::Read {
        return watch_operation(reader, function, entry);
    }
    if model.spec().session == SessionState::Consumer {
        return kafka_operation(reader, function, entry, choice);
    }
    let (key, value) = match function {
        OpKind::Read | OpKind::Delete | OpKind::Acquire | OpKind::Release if model.has_keys() => {
            (Some(read_key(reader, entry)?), None)
        }
        OpKind::Read | OpKind::Dequeue | OpKind::Generate => {
            read_keyless(reader, function, entry, choice)?;
            (None, None)
        }
        OpKind::Write => {
            let (key, value) = key_and_value(reader, function, entry)?;
            (Some(key), Some(value.json()))
        }
        OpKind::Cas => {
            let (key, value) = key_and_value(reader, function, entry)?;
            let value = value.json();
            if value.as_array().is_none_or(|values| values.len() != 2) {
                let help = "write the expected and the new value: cas: {x: [1, 2]}";
                let message = "a `cas` needs two values";
                reader.error(entry.value.span, message, help);
                return None;
            }
            (Some(key), Some(value))
        }
        OpKind::Txn => (None, Some(read_transaction(reader, entry, choice)?)),
        // The remaining operations of plan workloads all take one value.
        _ => (None, Some(read_element(reader, function, entry, choice)?)),
    };
    Some(Operation {
        function,
        key,
        value,
    })
}

/// `key: a`, which selects one of several sets, logs or queues.
fn collection_key(
    reader: &mut Reader,
    function: OpKind,
    entry: RawEntry,
    choice: &SystemChoice,
) -> Option<Json> {
    if !has_collection_keys(choice) {
        let message = format!("the {} workload takes no `key`", choice.workload.as_str());
        let help = format!(
            "`key` selects a set, log or queue of an external system; write only {}",
            example(function)
        );
        reader.error(entry.key.span, message, help);
        return None;
    }
    check_requests_have_key(reader, entry.key.span, choice);
    read_key(reader, entry)
}

/// Parses micro-operations that each read a key, `[r, x, null]`, or write it.
fn read_transaction(reader: &mut Reader, entry: RawEntry, choice: &SystemChoice) -> Option<Json> {
    let writes = choice.workload.write_op_name();
    let value = entry.value.json();
    let is_step = |step: &Json| match step.as_array().map(Vec::as_slice) {
        Some([op, key, value]) => {
            let is_valid = match op.as_str() {
                Some("r") => value.is_null(),
                Some(op) => op == writes && !value.is_null(),
                None => false,
            };
            is_valid && !key.is_null()
        }
        _ => false,
    };
    let steps = value.as_array();
    if steps.is_some_and(|steps| !steps.is_empty() && steps.iter().all(is_step)) {
        return Some(value);
    }
    let message = format!(
        "invalid transaction for the {} workload",
        choice.workload.as_str()
    );
    let help = format!("write a list of reads and writes: txn: [[r, x, null], [{writes}, y, 4]]");
    reader.error(entry.value.span, message, help);
    None
}

fn reject_foreign_operation(
    reader: &mut Reader,
    function: OpKind,
    entry: RawEntry,
    choice: &SystemChoice,
) {
    let model = choice.workload;
    let functions: Vec<&str> = offered_functions(choice)
        .iter()
        .map(|f| example(*f))
        .collect();
    let offered = choice.description();
    let offered = offered.map_or(Model::ALL.as_slice(), |known| &known.workloads);
    let others: Vec<&str> = offered
        .iter()
        .filter(|other| {
            other.functions().contains(&function)
                || (**other != model && other.deletion() == Some(function))
        })
        .map(|other| other.as_str())
        .collect();
    let help = match others.first() {
        Some(other) => format!("; or change the workload: workload: {other}"),
        None => String::new(),
    };
    let message = format!(
        "the {} workload has no `{}` operation",
        model.as_str(),
        function.as_str()
    );
    let help = format!("write {}{help}", functions.join(", "));
    reader.error(entry.key.span, message, help);
}

fn read_key(reader: &mut Reader, entry: RawEntry) -> Option<Json> {
    match entry.value.json() {
        key @ (Json::String(_) | Json::Number(_) | Json::Bool(_)) => Some(key),
        _ => {
            let name = entry.name();
            let message = format!("`{name}` needs a key, not {}", entry.value.describe());
            let help = format!("write {name}: x");
            reader.error(entry.value.span, message, help);
            None
        }
    }
}

/// `{x: 1}`
pub(super) fn key_and_value<'a>(
    reader: &mut Reader,
    function: OpKind,
    entry: RawEntry<'a>,
) -> Option<(Json, &'a YamlNode)> {
    let message = match &entry.value.content {
        Content::Map(entries) => match entries.as_slice() {
            [(key, value)] => return Some((key.json(), value)),
            _ => "an operation takes exactly one key".to_owned(),
        },
        _ => format!(
            "`{}` needs a key and a value, not {}",
            function.as_str(),
            entry.value.describe()
        ),
    };
    let help = format!("write {}", example(function));
    reader.error(entry.value.span, message, help);
    None
}

fn read_element(
    reader: &mut Reader,
    function: OpKind,
    entry: RawEntry,
    choice: &SystemChoice,
) -> Option<Json> {
    let value = entry.value.json();
    let argument = &choice.workload.spec().argument;
    let is_valid = (argument.is_valid)(&value);
    if !is_valid {
        let message = format!("`{}` needs {}", function.as_str(), argument.expected);
        let help = format!("write {}", example(function));
        reader.error(entry.value.span, message, help);
    }
    is_valid.then_some(value)
}

/// Validates the placeholder (`one` or `all`) of an operation that takes no key.
fn read_keyless(
    reader: &mut Reader,
    function: OpKind,
    entry: RawEntry,
    choice: &SystemChoice,
) -> Option<()> {
    let keyword = match function {
        OpKind::Dequeue | OpKind::Generate => "one",
        _ => "all",
    };
    match &entry.value.content {
        Content::Empty => Some(()),
        Content::Text(_) if entry.value.text() == Some(keyword) => Some(()),
        _ => {
            let (name, model) = (function.as_str(), choice.workload.as_str());
            let message = format!(
                "the {model} workload does not accept {} as the argument of `{name}`",
                entry.value.describe()
            );
            let help = format!("write {name}: {keyword}");
            reader.error(entry.value.span, message, help);
            None
        }
    }
}
