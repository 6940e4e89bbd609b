//! Lowers the operations of named clients of an external system: `{at: 1s, as: ann, write: {x: 1}}`.

use std::time::Duration;

use serde_json::Value as Json;

use super::Lowering;
use super::traffic::TrafficItem;
use crate::plan::error::SourceSpan;
use crate::plan::raw::{RawEntry, RawTraffic};
use crate::plan::yaml::{Content, YamlNode};
use crate::plan::{Traffic, TrafficAction};
use crate::workload::{ACCOUNTS, Model, OpKind, Operation};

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

impl Lowering {
    /// Lowers an item with a client operation.
    pub(super) fn operation_item(
        &mut self,
        span: SourceSpan,
        raw: &RawTraffic,
        function: OpKind,
        entry: RawEntry,
        previous: PreviousItem,
    ) -> Option<TrafficItem> {
        if !self.supports("workload") {
            // The unsupported key is already reported.
            return None;
        }
        let mut operation = self.operation(function, entry);
        if let Some(key) = raw.key.filter(|_| operation.is_some()) {
            let key = self.collection_key(function, key);
            operation = operation.zip(key).map(|(operation, key)| Operation {
                key: Some(key),
                ..operation
            });
        }
        let (at, follows) = match raw.at {
            Some(at) => (self.duration(at), false),
            None if raw.is_meant("at") => (None, false),
            None => (self.follow_time(previous, raw, span), true),
        };
        let Some(client) = raw.speaker else {
            if !raw.is_meant("as") {
                let help = format!("name the client: {{as: ann, {}}}", example(function));
                self.errors.error_with_help(
                    entry.key.span,
                    "this operation has no client (`as`)",
                    help,
                );
            }
            return None;
        };
        let action = TrafficAction::Do {
            client: self.client(client)?,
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
        &mut self,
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
        self.errors.error_with_help(span, message, help);
        None
    }

    /// Lowers the key and value of an operation.
    fn operation(&mut self, function: OpKind, entry: RawEntry) -> Option<Operation> {
        let model = self.workload;
        if !self.is_workload_known {
            // Avoid a follow-up error.
            return None;
        }
        if !self.functions().contains(&function) {
            self.reject_foreign_operation(function, entry);
            return None;
        }
        self.check_implemented(function, entry.key.span);
        if model == Model::Watch && function != OpKind::Read {
            return self.watch_operation(function, entry);
        }
        if model == Model::Stream {
            return self.kafka_operation(function, entry);
        }
        let (key, value) = match function {
            OpKind::Read | OpKind::Delete | OpKind::Acquire | OpKind::Release
                if model.has_keys() =>
            {
                (Some(self.key(entry)?), None)
            }
            OpKind::Read | OpKind::Dequeue | OpKind::Generate => {
                self.keyless(function, entry)?;
                (None, None)
            }
            OpKind::Write => {
                let (key, value) = self.key_and_value(function, entry)?;
                (Some(key), Some(value.json()))
            }
            OpKind::Cas => {
                let (key, value) = self.key_and_value(function, entry)?;
                let value = value.json();
                if value.as_array().is_none_or(|values| values.len() != 2) {
                    let help = "write the expected and the new value: cas: {x: [1, 2]}";
                    let message = "a `cas` needs two values";
                    self.errors.error_with_help(entry.value.span, message, help);
                    return None;
                }
                (Some(key), Some(value))
            }
            OpKind::Txn => (None, Some(self.transaction(entry)?)),
            // The remaining operations of plan workloads all take one value.
            _ => (None, Some(self.element(function, entry)?)),
        };
        Some(Operation {
            function,
            key,
            value,
        })
    }

    /// `key: a`, which selects one of several sets, logs or queues.
    fn collection_key(&mut self, function: OpKind, entry: RawEntry) -> Option<Json> {
        if !self.has_collection_keys() {
            self.errors.error_with_help(
                entry.key.span,
                format!("the {} workload takes no `key`", self.workload.as_str()),
                format!(
                    "`key` selects a set, log or queue of an external system; write only {}",
                    example(function)
                ),
            );
            return None;
        }
        self.check_requests_have_key(entry.key.span);
        self.key(entry)
    }

    /// Parses micro-operations that each read a key, `[r, x, null]`, or write it.
    fn transaction(&mut self, entry: RawEntry) -> Option<Json> {
        let writes = self.workload.write_op_name();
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
            self.workload.as_str()
        );
        let help =
            format!("write a list of reads and writes: txn: [[r, x, null], [{writes}, y, 4]]");
        self.errors.error_with_help(entry.value.span, message, help);
        None
    }

    fn reject_foreign_operation(&mut self, function: OpKind, entry: RawEntry) {
        let model = self.workload;
        let functions: Vec<&str> = self.functions().iter().map(|f| example(*f)).collect();
        let offered = self.system.as_ref().and_then(|system| system.description());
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
        self.errors.error_with_help(
            entry.key.span,
            format!(
                "the {} workload has no `{}` operation",
                model.as_str(),
                function.as_str()
            ),
            format!("write {}{help}", functions.join(", ")),
        );
    }

    fn key(&mut self, entry: RawEntry) -> Option<Json> {
        match entry.value.json() {
            key @ (Json::String(_) | Json::Number(_) | Json::Bool(_)) => Some(key),
            _ => {
                let name = entry.key.text().unwrap_or_default();
                self.errors.error_with_help(
                    entry.value.span,
                    format!("`{name}` needs a key, not {}", entry.value.describe()),
                    format!("write {name}: x"),
                );
                None
            }
        }
    }

    /// `{x: 1}`
    pub(super) fn key_and_value<'a>(
        &mut self,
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
        self.errors.error_with_help(entry.value.span, message, help);
        None
    }

    fn element(&mut self, function: OpKind, entry: RawEntry) -> Option<Json> {
        let value = entry.value.json();
        let is_valid = match self.workload {
            Model::Counter => value.is_i64(),
            Model::Bank => {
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
            _ => !value.is_null(),
        };
        if !is_valid {
            let expected = match self.workload {
                Model::Counter => "an integer",
                Model::Bank => "two of the accounts 0 to 7, and an amount",
                _ => "a value",
            };
            let message = format!("`{}` needs {expected}", function.as_str());
            let help = format!("write {}", example(function));
            self.errors.error_with_help(entry.value.span, message, help);
        }
        is_valid.then_some(value)
    }

    /// Validates the placeholder (`one` or `all`) of an operation that takes no key.
    fn keyless(&mut self, function: OpKind, entry: RawEntry) -> Option<()> {
        let keyword = match function {
            OpKind::Dequeue | OpKind::Generate => "one",
            _ => "all",
        };
        match &entry.value.content {
            Content::Empty => Some(()),
            Content::Text(_) if entry.value.text() == Some(keyword) => Some(()),
            _ => {
                let (name, model) = (function.as_str(), self.workload.as_str());
                self.errors.error_with_help(
                    entry.value.span,
                    format!(
                        "the {model} workload does not accept {} as the argument of `{name}`",
                        entry.value.describe()
                    ),
                    format!("write {name}: {keyword}"),
                );
                None
            }
        }
    }
}
