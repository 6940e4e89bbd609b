//! Why a key is not linearizable, in a form that a person can follow.

use serde::Serialize;

use super::around::{Around, Key};
use super::history::{Call, History, Lock, ModelKind, Operation};
use super::reason::{Fitted, reason};
use super::value::Value;
use crate::clip::ends;
use paxosctl_text::count;

/// How many of the last operations of the prefix are told.
const LAST: usize = 12;

/// How many operations concurrent with the one that fits nowhere are told.
const CONCURRENT: usize = 20;

/// The longest value that is told whole, in characters: of the operation that fits nowhere, of a
/// state, and of the other operations.
const CLIP: usize = 72;
const CLIP_STATE: usize = 48;
pub(super) const CLIP_OTHERS: usize = 24;

/// The longest value that is kept whole beside its short form, in characters.
const CLIP_WHOLE: usize = 1_000;

/// A key that is not linearizable.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Violation {
    /// As EDN; `None` where operations name no key.
    pub key: Option<String>,
    /// How many operations the key has.
    pub operations: usize,
    /// How many operations the longest linearizable prefix has.
    pub prefix_length: usize,
    /// The last operations of that prefix, in the order in which they take effect.
    pub prefix: Vec<Placed>,
    /// The state after the prefix.
    pub state: String,
    /// The operation that fits nowhere.
    pub stuck: Operand,
    /// What was open at the same time as that; placed in the prefix or not.
    pub concurrent: Vec<Placed>,
    /// How many more there were.
    pub concurrent_left_out: usize,
    /// When the state was last as the operation needs it, or why it never was.
    pub reason: Option<String>,
    /// What is drawn of it.
    pub timeline: Around,
}

/// An operation as it is told.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Operand {
    /// Who did it, as the file names it.
    pub process: String,
    /// `write 3`, `read → 4`.
    pub what: String,
    /// 0 where there is no file.
    pub called_line: u64,
    /// `None` if it never returned.
    pub returned_line: Option<u64>,
    /// Whether it may have happened or not.
    pub unknown: bool,
    /// The same with up to 1,000 characters of each value, where `what` has fewer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub whole: Option<String>,
    /// Whether it surely did not happen.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub failed: bool,
    /// Its places in the order of all calls and returns of the history.
    pub called: u64,
    /// When it returned, likewise; `None`: nobody knows.
    pub returned: Option<u64>,
    /// When that was, as the history has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub called_time: Option<String>,
    /// When it returned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub returned_time: Option<String>,
}

/// An operation and where it takes effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Placed {
    /// Its place in the prefix, from 1; `None` if it is not in it.
    pub place: Option<usize>,
    /// The operation itself.
    #[serde(flatten)]
    pub operation: Operand,
    /// The state after it, if it is in the prefix.
    pub state: Option<String>,
}

/// `places` are the key's operations in the history; `prefix` and `stuck` are among them.
pub fn violation(history: &History, places: &[u32], prefix: &[u32], stuck: u32) -> Violation {
    let key = Key::new(history, places, prefix, Some(stuck));
    let stuck_operation = key.operations[stuck as usize];
    let mut state = Plain::initial(history);
    let mut fitted = Fitted::default();
    fitted.note(0, &state, stuck_operation);
    let mut told = Vec::new();
    let first_told = prefix.len().saturating_sub(LAST);
    for (before, &place) in prefix.iter().enumerate() {
        let operation = key.operations[place as usize];
        state.apply(&operation.call);
        fitted.note(before + 1, &state, stuck_operation);
        if before >= first_told {
            told.push(Placed {
                place: Some(before + 1),
                operation: operand(history, operation, CLIP_OTHERS),
                state: Some(state.shown()),
            });
        }
    }
    let mut concurrent = Vec::new();
    let mut left_out = 0;
    for (place, other) in (0..).zip(&key.operations) {
        let apart = |first: &Operation, second: &Operation| {
            first
                .returned
                .is_some_and(|returned| returned < second.called)
        };
        if place == stuck || apart(other, stuck_operation) || apart(stuck_operation, other) {
            continue;
        }
        if concurrent.len() == CONCURRENT {
            left_out += 1;
            continue;
        }
        concurrent.push(Placed {
            place: key.place_in_prefix(place),
            operation: operand(history, other, CLIP_OTHERS),
            state: None,
        });
    }
    Violation {
        key: history.keys[stuck_operation.key as usize]
            .as_ref()
            .map(ToString::to_string),
        operations: places.len(),
        prefix_length: prefix.len(),
        prefix: told,
        state: state.shown(),
        stuck: operand(history, stuck_operation, CLIP),
        concurrent,
        concurrent_left_out: left_out,
        reason: reason(&key, stuck_operation, &fitted, &state),
        timeline: Around::new(&key, fitted.span()),
    }
}

pub(super) fn operand(history: &History, operation: &Operation, clip: usize) -> Operand {
    let unknown = operation.returned.is_none();
    let what = words(history, &operation.call, clip);
    let whole = words(history, &operation.call, CLIP_WHOLE);
    Operand {
        process: history.processes[operation.process as usize].clone(),
        whole: (whole != what).then_some(whole),
        what,
        failed: false,
        called_line: operation.called_line,
        returned_line: operation.returned_line,
        unknown,
        called: operation.called,
        returned: operation.returned,
        called_time: history.time(operation.called),
        returned_time: operation.returned.and_then(|place| history.time(place)),
    }
}

pub(super) fn words(history: &History, call: &Call, clip: usize) -> String {
    let kv = history.model == ModelKind::KeyValue;
    let show = |value: &Value| within(value, clip);
    match call {
        Call::Read(value) => format!("{} → {}", if kv { "get" } else { "read" }, show(value)),
        Call::Write(value) => format!("{} {}", if kv { "put" } else { "write" }, show(value)),
        Call::Cas(from, to) => format!("cas {} to {}", show(from), show(to)),
        Call::FailedCas(from, to) => format!("cas {} to {} → failed", show(from), show(to)),
        Call::Append(value, None) => format!("append {}", show(value)),
        Call::Append(value, Some(place)) => format!("append {} → place {place}", show(value)),
        Call::Add(value) => format!("add {}", show(value)),
        Call::Acquire(_, None) => "acquire".to_owned(),
        Call::Acquire(_, Some(token)) => format!("acquire → token {}", history.token(*token)),
        Call::Release(_) => "release".to_owned(),
    }
}

/// A state as a person thinks of it.
pub(super) enum Plain {
    Value(Value),
    Text(String),
    Log(Vec<Value>),
    Lock {
        is_reentrant: bool,
        /// Once for each time that it is held.
        holders: Vec<Value>,
        /// The highest so far.
        token: Option<i64>,
    },
}

impl Plain {
    pub fn initial(history: &History) -> Plain {
        match (history.model, history.initial.clone()) {
            (ModelKind::KeyValue, Value::Text(text)) => Plain::Text(text.into()),
            (ModelKind::Log, Value::List(elements)) => Plain::Log(elements),
            (ModelKind::Mutex(lock), _) => Plain::Lock {
                is_reentrant: lock == Lock::Reentrant,
                holders: Vec::new(),
                token: None,
            },
            (_, value) => Plain::Value(value),
        }
    }

    pub fn apply(&mut self, call: &Call) {
        match (self, call) {
            (Plain::Value(state), Call::Write(value) | Call::Cas(_, value)) => {
                *state = value.clone();
            }
            (Plain::Value(Value::Int(sum)), Call::Add(Value::Int(number))) => {
                *sum = sum.saturating_add(*number);
            }
            (Plain::Text(state), Call::Write(Value::Text(text))) => *state = text.to_string(),
            (Plain::Text(state), Call::Append(Value::Text(text), _)) => state.push_str(text),
            (Plain::Log(state), Call::Append(value, _)) => state.push(value.clone()),
            (Plain::Lock { holders, token, .. }, Call::Acquire(holder, given)) => {
                holders.push(holder.clone());
                *token = given.or(*token);
            }
            (Plain::Lock { holders, .. }, Call::Release(_)) => {
                holders.pop();
            }
            _ => {}
        }
    }

    /// Whether the call can be answered here as it was.
    pub fn fits(&self, call: &Call) -> bool {
        match (self, call) {
            (Plain::Value(state), Call::Read(value) | Call::Cas(value, _)) => state == value,
            (Plain::Value(state), Call::FailedCas(value, _)) => state != value,
            (Plain::Text(state), Call::Read(Value::Text(text))) => **state == **text,
            (Plain::Log(state), Call::Read(Value::List(elements))) => state == elements,
            (Plain::Log(state), Call::Read(Value::Int(length))) => {
                u64::try_from(*length).is_ok_and(|length| length == state.len() as u64)
            }
            (Plain::Log(state), Call::Append(_, Some(place))) => state.len() as u64 + 1 == *place,
            (
                Plain::Lock {
                    is_reentrant,
                    holders,
                    token,
                },
                Call::Acquire(holder, given),
            ) => {
                let is_reentry = *is_reentrant && holders.contains(holder);
                let grows = given.is_none() || given > token || (is_reentry && given == token);
                (holders.is_empty() || is_reentry) && grows
            }
            (Plain::Lock { holders, .. }, Call::Release(holder)) => holders.contains(holder),
            _ => true,
        }
    }

    pub fn shown(&self) -> String {
        match self {
            Plain::Value(value) => within(value, CLIP_STATE),
            Plain::Text(text) => within(&Value::text(text), CLIP_STATE),
            // The operation before it says what stands last.
            Plain::Log(elements) => count(elements.len() as u64, "element"),
            Plain::Lock { holders, .. } => match holders.as_slice() {
                [] => "free".to_owned(),
                [Value::Nil, ..] => "held".to_owned(),
                [holder] => format!("held by {}", within(holder, CLIP_STATE)),
                [holder, ..] => {
                    format!(
                        "held {} times by {}",
                        holders.len(),
                        within(holder, CLIP_STATE)
                    )
                }
            },
        }
    }
}

/// A value, without its middle when it is long: what was added last stands at the end.
pub(super) fn within(value: &Value, letters: usize) -> String {
    match value {
        Value::Text(text) => Value::text(&ends(text, letters)).to_string(),
        other => ends(&other.to_string(), letters),
    }
}
