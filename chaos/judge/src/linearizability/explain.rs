//! Explains a linearizability violation: the longest linearizable prefix, the stuck operation, and a diagnosis of why
//! it cannot be linearized.

use paxosctl_text::count;
use serde::Serialize;

use super::history::{Call, History, Lock, ModelKind, Operation};
use super::readings::Readings;
use super::violation_window::{KeyHistory, ViolationWindow};
use crate::clip::elide_middle;
use crate::format::value::Value;

/// Number of operations reported from the end of the prefix.
const PREFIX_TAIL: usize = 12;

/// Maximum number of reported operations concurrent with the stuck operation.
const MAX_CONCURRENT: usize = 20;

/// Length limits in characters for the values of the stuck operation, of a state, and of other operations.
const CLIP: usize = 72;
const CLIP_STATE: usize = 48;
pub(super) const CLIP_OTHERS: usize = 24;

/// Length limit in characters for the long form of a value.
const CLIP_WHOLE: usize = 1_000;

/// A key that is not linearizable.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Violation {
    /// The key as EDN; `None` if operations have no key.
    pub key: Option<String>,
    /// Number of operations on the key.
    pub operations: usize,
    /// Length of the longest linearizable prefix.
    pub prefix_length: usize,
    /// The last operations of that prefix, in linearization order.
    pub prefix: Vec<LinearizedOp>,
    /// The state after the prefix.
    pub state: String,
    /// The operation that cannot be linearized.
    pub stuck: OpSummary,
    /// Operations concurrent with `stuck`, whether in the prefix or not.
    pub concurrent: Vec<LinearizedOp>,
    /// Number of further concurrent operations that are omitted.
    pub concurrent_left_out: usize,
    /// Diagnosis: when the state that `stuck` needs last held, or why it never did.
    pub reason: Option<String>,
    /// The operations to render.
    pub timeline: ViolationWindow,
}

/// An operation, formatted for a report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct OpSummary {
    /// The process, as named in the file.
    pub process: String,
    /// The call and its result: `write 3`, `read → 4`.
    pub what: String,
    /// Line of the call; 0 if the history is not from a file.
    pub called_line: u64,
    /// Line of the return; `None` if the operation never returned.
    pub returned_line: Option<u64>,
    /// Whether the outcome is indeterminate.
    pub unknown: bool,
    /// Long form of `what`, with up to 1,000 characters per value, if `what` is truncated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub whole: Option<String>,
    /// Whether the operation definitely failed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub failed: bool,
    /// Position of the call among all calls and returns of the history.
    pub called: u64,
    /// Position of the return; `None` if the outcome is indeterminate.
    pub returned: Option<u64>,
    /// Timestamp of the call, as in the history.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub called_time: Option<String>,
    /// Timestamp of the return.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub returned_time: Option<String>,
}

/// An operation and its position in the linearization.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct LinearizedOp {
    /// 1-based position in the prefix; `None` if the operation is not in it.
    pub place: Option<usize>,
    /// The operation itself.
    #[serde(flatten)]
    pub operation: OpSummary,
    /// The state after the operation, if it is in the prefix.
    pub state: Option<String>,
}

/// `indexes` are the indexes of the key's operations in the history; `prefix` and `stuck` index into `indexes`.
pub fn violation(history: &History, indexes: &[u32], prefix: &[u32], stuck: u32) -> Violation {
    let key = KeyHistory::new(history, indexes, prefix, Some(stuck));
    let stuck_operation = key.operations[stuck as usize];
    let mut state = ConcreteState::initial(history);
    let mut fitted = LastLegalSpan::default();
    fitted.record(0, &state, stuck_operation);
    let mut tail = Vec::new();
    let tail_start = prefix.len().saturating_sub(PREFIX_TAIL);
    for (before, &index) in prefix.iter().enumerate() {
        let operation = key.operations[index as usize];
        state.apply(&operation.call);
        fitted.record(before + 1, &state, stuck_operation);
        if before >= tail_start {
            tail.push(LinearizedOp {
                place: Some(before + 1),
                operation: summarize_op(history, operation, CLIP_OTHERS),
                state: Some(state.display()),
            });
        }
    }
    let mut concurrent = Vec::new();
    let mut left_out = 0;
    for (index, other) in (0..).zip(&key.operations) {
        let precedes = |first: &Operation, second: &Operation| {
            first
                .returned
                .is_some_and(|returned| returned < second.called)
        };
        if index == stuck || precedes(other, stuck_operation) || precedes(stuck_operation, other) {
            continue;
        }
        if concurrent.len() == MAX_CONCURRENT {
            left_out += 1;
            continue;
        }
        concurrent.push(LinearizedOp {
            place: key.prefix_position(index),
            operation: summarize_op(history, other, CLIP_OTHERS),
            state: None,
        });
    }
    Violation {
        key: history.keys[stuck_operation.key as usize]
            .as_ref()
            .map(ToString::to_string),
        operations: indexes.len(),
        prefix_length: prefix.len(),
        prefix: tail,
        state: state.display(),
        stuck: summarize_op(history, stuck_operation, CLIP),
        concurrent,
        concurrent_left_out: left_out,
        reason: diagnose(&key, stuck_operation, &fitted, &state),
        timeline: ViolationWindow::new(&key, fitted.span()),
    }
}

pub(super) fn summarize_op(history: &History, operation: &Operation, clip: usize) -> OpSummary {
    let unknown = operation.returned.is_none();
    let what = format_call(history, &operation.call, clip);
    let whole = format_call(history, &operation.call, CLIP_WHOLE);
    OpSummary {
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
        returned_time: operation
            .returned
            .and_then(|position| history.time(position)),
    }
}

pub(super) fn format_call(history: &History, call: &Call, clip: usize) -> String {
    let kv = history.model == ModelKind::KeyValue;
    let show = |value: &Value| format_clipped(value, clip);
    match call {
        Call::Read(value) => format!("{} → {}", if kv { "get" } else { "read" }, show(value)),
        Call::Write(value) => format!("{} {}", if kv { "put" } else { "write" }, show(value)),
        Call::Cas(from, to) => format!("cas {} to {}", show(from), show(to)),
        Call::FailedCas(from, to) => format!("cas {} to {} → failed", show(from), show(to)),
        Call::Append(value, None) => format!("append {}", show(value)),
        Call::Append(value, Some(position)) => format!("append {} → place {position}", show(value)),
        Call::Add(value) => format!("add {}", show(value)),
        Call::Acquire(_, None) => "acquire".to_owned(),
        Call::Acquire(_, Some(token)) => format!("acquire → token {}", history.token(*token)),
        Call::Release(_) => "release".to_owned(),
    }
}

/// A model state with its actual values, for display.
pub(super) enum ConcreteState {
    Value(Value),
    Text(String),
    Log(Vec<Value>),
    Lock {
        is_reentrant: bool,
        /// One entry per nested acquisition.
        holders: Vec<Value>,
        /// The highest fencing token so far.
        token: Option<i64>,
    },
}

impl ConcreteState {
    pub fn initial(history: &History) -> ConcreteState {
        match (history.model, history.initial.clone()) {
            (ModelKind::KeyValue, Value::Text(text)) => ConcreteState::Text(text.into()),
            (ModelKind::Log, Value::List(elements)) => ConcreteState::Log(elements),
            (ModelKind::Mutex(lock), _) => ConcreteState::Lock {
                is_reentrant: lock == Lock::Reentrant,
                holders: Vec::new(),
                token: None,
            },
            (_, value) => ConcreteState::Value(value),
        }
    }

    pub fn apply(&mut self, call: &Call) {
        match (self, call) {
            (ConcreteState::Value(state), Call::Write(value) | Call::Cas(_, value)) => {
                *state = value.clone();
            }
            (ConcreteState::Value(Value::Int(sum)), Call::Add(Value::Int(number))) => {
                *sum = sum.saturating_add(*number);
            }
            (ConcreteState::Text(state), Call::Write(Value::Text(text))) => {
                *state = text.to_string()
            }
            (ConcreteState::Text(state), Call::Append(Value::Text(text), _)) => {
                state.push_str(text)
            }
            (ConcreteState::Log(state), Call::Append(value, _)) => state.push(value.clone()),
            (ConcreteState::Lock { holders, token, .. }, Call::Acquire(holder, given)) => {
                holders.push(holder.clone());
                *token = given.or(*token);
            }
            (ConcreteState::Lock { holders, .. }, Call::Release(_)) => {
                holders.pop();
            }
            _ => {}
        }
    }

    /// Whether the call's recorded result is legal in this state.
    pub fn accepts(&self, call: &Call) -> bool {
        match (self, call) {
            (ConcreteState::Value(state), Call::Read(value) | Call::Cas(value, _)) => {
                state == value
            }
            (ConcreteState::Value(state), Call::FailedCas(value, _)) => state != value,
            (ConcreteState::Text(state), Call::Read(Value::Text(text))) => **state == **text,
            (ConcreteState::Log(state), Call::Read(Value::List(elements))) => state == elements,
            (ConcreteState::Log(state), Call::Read(Value::Int(length))) => {
                u64::try_from(*length).is_ok_and(|length| length == state.len() as u64)
            }
            (ConcreteState::Log(state), Call::Append(_, Some(position))) => {
                state.len() as u64 + 1 == *position
            }
            (
                ConcreteState::Lock {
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
            (ConcreteState::Lock { holders, .. }, Call::Release(holder)) => {
                holders.contains(holder)
            }
            _ => true,
        }
    }

    pub fn display(&self) -> String {
        match self {
            ConcreteState::Value(value) => format_clipped(value, CLIP_STATE),
            ConcreteState::Text(text) => format_clipped(&Value::text(text), CLIP_STATE),
            // The preceding operation already shows the last element.
            ConcreteState::Log(elements) => count(elements.len() as u64, "element"),
            ConcreteState::Lock { holders, .. } => match holders.as_slice() {
                [] => "free".to_owned(),
                [Value::Nil, ..] => "held".to_owned(),
                [holder] => format!("held by {}", format_clipped(holder, CLIP_STATE)),
                [holder, ..] => {
                    format!(
                        "held {} times by {}",
                        holders.len(),
                        format_clipped(holder, CLIP_STATE)
                    )
                }
            },
        }
    }
}

/// Formats a value and elides its middle if it is long, because the latest appends are at the end.
pub(super) fn format_clipped(value: &Value, max_chars: usize) -> String {
    match value {
        Value::Text(text) => Value::text(&elide_middle(text, max_chars)).to_string(),
        other => elide_middle(&other.to_string(), max_chars),
    }
}

/// Length limit in characters for a value in the diagnosis.
const CLIP_DIAGNOSIS: usize = 40;

/// The last span of prefix positions during which the stuck operation would have been legal.
#[derive(Default)]
pub(super) struct LastLegalSpan {
    last: Option<Span>,
}

struct Span {
    /// 0 is the initial state.
    from: usize,
    until: usize,
    state: String,
}

impl LastLegalSpan {
    /// Records the state after `position` operations of the prefix.
    pub fn record(&mut self, position: usize, state: &ConcreteState, stuck: &Operation) {
        if !state.accepts(&stuck.call) {
            return;
        }
        match &mut self.last {
            Some(last) if last.until + 1 == position => last.until = position,
            last => {
                *last = Some(Span {
                    from: position,
                    until: position,
                    state: state.display(),
                });
            }
        }
    }

    /// The first and last prefix position of the span.
    pub fn span(&self) -> Option<(usize, usize)> {
        self.last.as_ref().map(|last| (last.from, last.until))
    }
}

/// `state` is the state after the prefix.
pub(super) fn diagnose(
    key: &KeyHistory,
    stuck: &Operation,
    fitted: &LastLegalSpan,
    state: &ConcreteState,
) -> Option<String> {
    let describe = |operation: &Operation| {
        format!(
            "{} by process {}",
            format_call(key.history, &operation.call, CLIP_DIAGNOSIS),
            key.history.processes[operation.process as usize]
        )
    };
    if let ConcreteState::Lock { holders, token, .. } = state {
        return diagnose_lock(key, stuck, holders.last(), *token, &describe);
    }
    let readings = Readings::new(key, stuck);
    let others = [
        readings
            .repeated
            .map(|write| format!("{} took effect twice", describe(write))),
        readings
            .failed
            .map(|write| format!("the failed {} took effect", describe(write))),
    ];
    let others = Vec::from_iter(others.into_iter().flatten()).join(", or if ");
    let others = (!others.is_empty()).then(|| format!("It would be legal if {others}."));
    let diagnosis = diagnose_state(key, stuck, fitted, state, others.is_some(), &describe);
    diagnosis
        .into_iter()
        .chain(others)
        .reduce(|one, next| one + " " + &next)
}

/// Says when the state that `stuck` needs last held, or why it never did.
fn diagnose_state(
    key: &KeyHistory,
    stuck: &Operation,
    fitted: &LastLegalSpan,
    state: &ConcreteState,
    has_other_readings: bool,
    describe: &dyn Fn(&Operation) -> String,
) -> Option<String> {
    if let Some(Span { from, until, state }) = &fitted.last {
        let changed = key.at(until + 1)?;
        let changed = format!("operation {}, {}, changed it", until + 1, describe(changed));
        let Some(writer) = key.at(*from) else {
            let lost = newer_write(key, stuck, *until, 0).map_or_else(String::new, |write| {
                format!(
                    "The acknowledged {} is lost, or the read is stale. ",
                    describe(write)
                )
            });
            return Some(format!(
                "{lost}The state was {state} only initially; {changed}."
            ));
        };
        // Of two concurrent writes, either may be the newer.
        let written = writer.returned.unwrap_or(writer.called);
        let stale =
            newer_write(key, stuck, *until, written).map_or_else(String::new, |newer_write| {
                let reading = if has_other_readings {
                    "The read is stale, or a write is lost"
                } else {
                    "This is a stale read"
                };
                format!(
                    "{reading}: {} was acknowledged before it began. ",
                    describe(newer_write)
                )
            });
        return Some(format!(
            "{stale}The state was last {state} after operation {from}, {}; {changed}.",
            describe(writer)
        ));
    }
    if key.history.model == ModelKind::Counter {
        let sum = format_clipped(required_value(stuck)?, CLIP_DIAGNOSIS);
        return Some(format!(
            "No order of the additions gives {sum} here and all earlier results."
        ));
    }
    let wanted = required_value(stuck)?;
    // Strings and logs grow by appends, so no single operation need have written the whole value.
    let grows = |operation: &&Operation| matches!(operation.call, Call::Append(..));
    if key.operations.iter().any(grows) {
        return first_difference(state, wanted);
    }
    let returned = stuck.returned?;
    let writes_wanted = |operation: &&&Operation| writes_value(operation, Some(wanted));
    match key.operations.iter().find(writes_wanted) {
        None => Some(match key.failed.iter().find(writes_wanted) {
            Some(failed) => format!(
                "Only {} produces the required state, and that operation failed.",
                describe(failed)
            ),
            None => "No operation produces the required state.".to_string(),
        }),
        Some(first) if first.called > returned => Some(format!(
            "The required state is produced only later, first by {}.",
            describe(first)
        )),
        Some(_) => None,
    }
}

/// Finds a write that replaced the value a register read returned, and that was acknowledged before the read began.
/// `until` is the last prefix position at which the value was present. The write is not called before `written`.
fn newer_write<'a>(
    key: &KeyHistory<'a>,
    read: &Operation,
    until: usize,
    written: u64,
) -> Option<&'a Operation> {
    let replaces = |call: &Call| matches!(call, Call::Write(_) | Call::Cas(..) | Call::Append(..));
    let is_register = !matches!(key.history.model, ModelKind::Log | ModelKind::Counter);
    if !is_register || !matches!(read.call, Call::Read(_)) {
        return None;
    }
    let after = key.prefix[until..].iter();
    let mut after = after.map(|&index| key.operations[index as usize]);
    after.find(|one| {
        replaces(&one.call)
            && one.called >= written
            && one.returned.is_some_and(|returned| returned < read.called)
    })
}

/// Explains why a lock cannot be acquired or released: names its holder, or the acquire that got a token at least as
/// high.
fn diagnose_lock(
    key: &KeyHistory,
    stuck: &Operation,
    holder: Option<&Value>,
    highest: Option<i64>,
    describe: &dyn Fn(&Operation) -> String,
) -> Option<String> {
    let last = |wanted: &dyn Fn(&Call) -> bool| {
        let indexes = key.prefix.iter().rev();
        let mut operations = indexes.map(|&index| key.operations[index as usize]);
        let found = operations.find(|operation| wanted(&operation.call))?;
        Some(format!("{} ({})", describe(found), lines(found)))
    };
    let acquired = || last(&|call| matches!(call, Call::Acquire(..)));
    match (&stuck.call, holder) {
        (Call::Acquire(by, Some(token)), _)
            if holder.map_or(Some(*token) <= highest, |holder| {
                holder == by && Some(*token) < highest
            }) =>
        {
            let given = last(&|call| matches!(call, Call::Acquire(_, Some(_))))?;
            Some(format!(
                "Its token {} is not higher than that of {given}.",
                key.history.token(*token)
            ))
        }
        (Call::Acquire(..), Some(_)) => Some(format!(
            "The lock was already held: {} had taken effect, and no release after it.",
            acquired()?
        )),
        (Call::Release(_), None) => Some(match last(&|call| matches!(call, Call::Release(_))) {
            Some(released) => format!("Nobody held the lock: {released} had released it."),
            None => "Nobody held the lock.".to_owned(),
        }),
        (Call::Release(_), Some(_)) => {
            Some(format!("Another process held the lock: {}.", acquired()?))
        }
        _ => None,
    }
}

fn lines(operation: &Operation) -> String {
    let called = operation.called_line;
    paxosctl_text::lines(called, operation.returned_line.unwrap_or(called))
}

/// Describes where a response with the whole state first differs from the state.
fn first_difference(state: &ConcreteState, response: &Value) -> Option<String> {
    match (state, response) {
        (ConcreteState::Log(log), Value::List(read)) => {
            let same = common_prefix_len(log, read);
            let at = |elements: &[Value]| match elements.get(same) {
                Some(element) => format_clipped(element, CLIP_DIAGNOSIS),
                None => "nothing more".to_string(),
            };
            Some(format!(
                "At position {} the log then has {}, but the response has {}.",
                same + 1,
                at(log),
                at(read)
            ))
        }
        (ConcreteState::Text(text), Value::Text(read)) => {
            let text: Vec<char> = text.chars().collect();
            let read: Vec<char> = read.chars().collect();
            let same = common_prefix_len(&text, &read);
            let rest = |chars: &[char]| match &chars[same..] {
                [] => "ends".to_string(),
                rest => {
                    let rest: String = rest.iter().collect();
                    format!(
                        "goes on with {}",
                        format_clipped(&Value::text(&rest), CLIP_DIAGNOSIS)
                    )
                }
            };
            Some(format!(
                "After {} the state then {}, but the response {}.",
                count(same as u64, "letter"),
                rest(&text),
                rest(&read)
            ))
        }
        _ => None,
    }
}

fn common_prefix_len<T: PartialEq>(one: &[T], other: &[T]) -> usize {
    let pairs = one.iter().zip(other);
    pairs.take_while(|(one, other)| one == other).count()
}

/// The register value that an operation's response requires.
pub(super) fn required_value(operation: &Operation) -> Option<&Value> {
    match &operation.call {
        Call::Read(value) | Call::Cas(value, _) => Some(value),
        _ => None,
    }
}

/// Whether the operation leaves the register holding `wanted`.
pub(super) fn writes_value(operation: &Operation, wanted: Option<&Value>) -> bool {
    match &operation.call {
        Call::Write(value) | Call::Cas(_, value) => Some(value) == wanted,
        _ => false,
    }
}
