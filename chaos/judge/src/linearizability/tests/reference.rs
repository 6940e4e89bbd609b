//! Compares the checker with a brute-force reference that follows the models' documentation and tries every order, with
//! every subset of the indeterminate operations.

use std::fmt::Write;

use proptest::prelude::*;

use crate::linearizability::{
    self, Budget, FailedCas, Judgement, ModelKind, ModelOptions, NilRead, Verdict, import, judge,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Ok,
    Fail,
    Info,
    Never,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Action {
    Read,
    Write(u8),
    Cas(u8, u8),
    Append(u8),
}

/// The value that an operation returned.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Response {
    Nothing,
    State(Vec<u8>),
    Length(usize),
    Position(usize),
}

#[derive(Debug, Clone)]
struct Op {
    action: Action,
    called: u32,
    returned: u32,
    outcome: Outcome,
    response: Response,
}

/// A state is a list of small numbers; a register holds none (nil) or one.
fn apply(state: &[u8], op: &Op) -> Option<Vec<u8>> {
    let mut next = state.to_vec();
    match (&op.action, op.outcome) {
        (Action::Read, _) => match &op.response {
            Response::State(seen) if seen != state => return None,
            Response::Length(length) if *length != state.len() => return None,
            _ => {}
        },
        (Action::Write(value), _) => next = vec![*value],
        (Action::Cas(from, to), Outcome::Ok) => {
            if state != [*from] {
                return None;
            }
            next = vec![*to];
        }
        (Action::Cas(from, _), Outcome::Fail) => {
            if state == [*from] {
                return None;
            }
        }
        (Action::Cas(from, to), _) => {
            if state == [*from] {
                next = vec![*to];
            }
        }
        (Action::Append(value), _) => {
            next.push(*value);
            if matches!(op.response, Response::Position(index) if index != next.len()) {
                return None;
            }
        }
    }
    Some(next)
}

/// Whether the operation must or may be linearized, rather than ignored.
fn is_relevant(op: &Op, options: &ModelOptions) -> bool {
    match op.action {
        Action::Read if options.nil_read == NilRead::Unknown && reads_nil(op, options.model) => {
            false
        }
        Action::Read => op.outcome == Outcome::Ok,
        Action::Cas(..) if options.failed_cas == FailedCas::Mismatch => true,
        Action::Write(_) | Action::Append(_) | Action::Cas(..) => op.outcome != Outcome::Fail,
    }
}

fn reads_nil(op: &Op, model: ModelKind) -> bool {
    let is_register = matches!(model, ModelKind::Register | ModelKind::CasRegister);
    is_register && op.response == Response::State(Vec::new())
}

fn initial_state(options: &ModelOptions) -> Vec<u8> {
    let small = |value: &linearizability::Value| match value {
        linearizability::Value::Int(number) => *number as u8,
        other => panic!("{other} is drawn nowhere"),
    };
    match &options.initial {
        linearizability::Value::Nil => Vec::new(),
        linearizability::Value::Text(text) => text.bytes().map(|byte| byte - b'a').collect(),
        linearizability::Value::List(elements) => elements.iter().map(small).collect(),
        other => vec![small(other)],
    }
}

fn brute_force(ops: &[Op], options: &ModelOptions) -> bool {
    let ops: Vec<&Op> = ops.iter().filter(|op| is_relevant(op, options)).collect();
    linearize_next(&ops, &mut vec![false; ops.len()], &initial_state(options))
}

fn return_time(op: &Op) -> u32 {
    match op.outcome {
        Outcome::Ok | Outcome::Fail => op.returned,
        Outcome::Info | Outcome::Never => u32::MAX,
    }
}

fn linearize_next(ops: &[&Op], linearized: &mut Vec<bool>, state: &[u8]) -> bool {
    if (0..ops.len()).all(|op| linearized[op] || return_time(ops[op]) == u32::MAX) {
        return true;
    }
    for op in 0..ops.len() {
        let first = (0..ops.len())
            .all(|other| linearized[other] || return_time(ops[other]) > ops[op].called);
        if !linearized[op]
            && first
            && let Some(next) = apply(state, ops[op])
        {
            linearized[op] = true;
            if linearize_next(ops, linearized, &next) {
                return true;
            }
            linearized[op] = false;
        }
    }
    false
}

fn letter(value: u8) -> char {
    char::from(b'a' + value)
}

fn to_letters(values: &[u8]) -> String {
    values.iter().map(|&value| letter(value)).collect()
}

/// The history as EDN lines.
fn edn(model: ModelKind, ops: &[Op]) -> String {
    let mut lines: Vec<(u32, String)> = Vec::new();
    for (process, op) in ops.iter().enumerate() {
        let kv = model == ModelKind::KeyValue;
        let value = |value: &u8| match kv {
            true => format!("{:?}", letter(*value).to_string()),
            false => value.to_string(),
        };
        let (function, request) = match &op.action {
            Action::Read => (if kv { "get" } else { "read" }, "nil".to_string()),
            Action::Write(wanted) => (if kv { "put" } else { "write" }, value(wanted)),
            Action::Cas(from, to) => ("cas", format!("[{from} {to}]")),
            Action::Append(wanted) => ("append", value(wanted)),
        };
        let mut line = |at: u32, kind: &str, value: &str, more: &str| {
            lines.push((
                at,
                format!(
                    "{{:process {process}, :type :{kind}, :f :{function}, :value {value}{more}}}"
                ),
            ));
        };
        line(op.called, "invoke", &request, "");
        match op.outcome {
            Outcome::Never => {}
            Outcome::Info => line(op.returned, "info", ":timed-out", ""),
            Outcome::Fail => line(op.returned, "fail", &request, ""),
            Outcome::Ok => {
                let response = match (&op.response, model) {
                    (Response::State(state), ModelKind::KeyValue) => {
                        format!("{:?}", to_letters(state))
                    }
                    (Response::State(state), ModelKind::Log) => format!("{state:?}"),
                    (Response::State(state), _) => {
                        state.first().map_or("nil".into(), u8::to_string)
                    }
                    (Response::Length(length), _) => length.to_string(),
                    _ => request,
                };
                let index = match op.response {
                    Response::Position(index) => format!(", :position {index}"),
                    _ => String::new(),
                };
                line(op.returned, "ok", &response, &index);
            }
        }
    }
    lines.sort();
    lines
        .into_iter()
        .fold(String::new(), |mut text, (_, line)| {
            let _ = writeln!(text, "{line}");
            text
        })
}

/// Random parameters of an operation: kind, two values, duration, outcome and linearization point.
type OpParams = (u8, u8, u8, u8, u8, u8);

/// Simulates a linearizable system: each operation takes effect at one instant between its call and its return or, if
/// indeterminate, at any later time or never.
fn simulate(options: &ModelOptions, params: &[OpParams], lengths: bool) -> Vec<Op> {
    let model = options.model;
    let mut ops: Vec<(Op, u32)> = Vec::new();
    for (index, &(kind, first, second, long, end, moment)) in params.iter().enumerate() {
        let (first, second) = (first % 3, second % 3);
        let action = match (model, kind % 4) {
            (ModelKind::Register, 0 | 1) => Action::Write(first),
            (ModelKind::CasRegister, 0) => Action::Write(first),
            (ModelKind::CasRegister, 1 | 2) => Action::Cas(first, second),
            (ModelKind::KeyValue, 0) => Action::Write(first),
            (ModelKind::KeyValue | ModelKind::Log, 1) => Action::Append(first),
            (ModelKind::Log, 0 | 2) => Action::Append(first),
            _ => Action::Read,
        };
        // Space the calls by 1000, so that every call and return has a distinct time.
        let called = (index as u32) * 1000;
        let returned = called + u32::from(long % 6) * 1000 + 500 + index as u32;
        let outcome = match end % 8 {
            0 => Outcome::Info,
            1 => Outcome::Never,
            2 => Outcome::Fail,
            _ => Outcome::Ok,
        };
        let happens = match outcome {
            Outcome::Ok | Outcome::Fail => called + (returned - called) * u32::from(moment) / 256,
            Outcome::Info | Outcome::Never => called + 1 + u32::from(moment) * 60,
        };
        let op = Op {
            action,
            called,
            returned,
            outcome,
            response: Response::Nothing,
        };
        ops.push((op, happens));
    }
    let mut order: Vec<usize> = (0..ops.len()).collect();
    order.sort_by_key(|&op| (ops[op].1, op));
    let mut state = initial_state(options);
    for index in order {
        let (op, moment) = &mut ops[index];
        let never = matches!(op.outcome, Outcome::Info | Outcome::Never) && *moment % 2 == 0;
        let failed_write = op.outcome == Outcome::Fail
            && matches!(op.action, Action::Write(_) | Action::Append(_));
        if never || failed_write {
            continue;
        }
        match op.action {
            Action::Read if lengths => op.response = Response::Length(state.len()),
            Action::Read => op.response = Response::State(state.clone()),
            Action::Write(value) => state = vec![value],
            Action::Cas(from, to) => {
                let matches = state == [from];
                if matches {
                    state = vec![to];
                }
                if matches!(op.outcome, Outcome::Ok | Outcome::Fail) {
                    op.outcome = if matches { Outcome::Ok } else { Outcome::Fail };
                }
            }
            Action::Append(value) => {
                state.push(value);
                if op.outcome == Outcome::Ok && model == ModelKind::Log && index % 2 == 0 {
                    op.response = Response::Position(state.len());
                }
            }
        }
    }
    ops.into_iter().map(|(op, _)| op).collect()
}

/// Operations with random times and responses. Only two values are used, so that many histories are linearizable by
/// chance.
fn random_ops(model: ModelKind, params: &[OpParams]) -> Vec<Op> {
    let mut ops = Vec::new();
    for (index, &(kind, first, second, long, end, moment)) in params.iter().enumerate() {
        let (first, second) = (first % 2, second % 2);
        let action = match (model, kind % 5) {
            (ModelKind::Register, 0..3) | (ModelKind::CasRegister, 0 | 1) => Action::Write(first),
            (ModelKind::CasRegister, 2 | 3) => Action::Cas(first, second),
            (ModelKind::KeyValue, 0 | 1) => Action::Write(first),
            (ModelKind::KeyValue, 2) | (ModelKind::Log, 0..3) => Action::Append(first),
            _ => Action::Read,
        };
        let called = u32::from(moment % 16) * 1000 + 2 * index as u32;
        let response = match (model, &action) {
            (ModelKind::Register | ModelKind::CasRegister, Action::Read) => {
                Response::State([first].into_iter().take(usize::from(second) + 1).collect())
            }
            (_, Action::Read) => {
                Response::State([first, second, first][..usize::from(long % 4)].into())
            }
            (ModelKind::Log, _) if second == 0 => Response::Position(usize::from(long % 4) + 1),
            _ => Response::Nothing,
        };
        let outcome = match end % 8 {
            0 | 1 => Outcome::Info,
            2 => Outcome::Fail,
            _ => Outcome::Ok,
        };
        ops.push(Op {
            action,
            called,
            returned: called + u32::from(long % 12) * 1000 + 501,
            outcome,
            response: if outcome == Outcome::Ok {
                response
            } else {
                Response::Nothing
            },
        });
    }
    ops
}

/// Changes one response.
fn corrupt(ops: &mut [Op], which: u8, to: u8) {
    let which = usize::from(which) % ops.len();
    let op = &mut ops[which];
    match &mut op.response {
        Response::State(state) => match to % 3 {
            0 => state.truncate(state.len().saturating_sub(1)),
            1 if !state.is_empty() => state[0] = (state[0] + 1) % 3,
            _ => *state = vec![to % 3],
        },
        Response::Length(length) | Response::Position(length) => {
            *length = if to.is_multiple_of(2) {
                *length + 1
            } else {
                length.saturating_sub(1).max(1)
            };
        }
        Response::Nothing if op.action == Action::Read => {
            op.outcome = Outcome::Ok;
            op.response = Response::State(Vec::new());
        }
        Response::Nothing => {
            op.outcome = match op.outcome {
                Outcome::Ok => Outcome::Fail,
                _ => Outcome::Ok,
            };
        }
    }
}

/// The history up to just before, or just after, the return of `stuck`.
fn prefix_until(ops: &[Op], stuck: usize, with: bool) -> Vec<Op> {
    let end = ops[stuck].returned;
    let mut before: Vec<Op> = Vec::new();
    for (index, op) in ops.iter().enumerate() {
        if op.called < end {
            let mut op = op.clone();
            let returned = op.returned < end || (with && index == stuck);
            if !returned {
                // The operation is open, but keeps its later response.
                op.returned = u32::MAX;
            }
            before.push(op);
        }
    }
    before
}

fn check(options: &ModelOptions, ops: &[Op]) -> Judgement {
    let text = edn(options.model, ops);
    let history = import(text.as_bytes(), options.clone(), 1 << 20).expect("well-formed");
    let budget = Budget {
        bytes: 64 << 20,
        give_up: &|| false,
    };
    judge(&history, &budget)
}

fn options() -> impl Strategy<Value = ModelOptions> {
    let model = prop_oneof![
        Just(ModelKind::Register),
        Just(ModelKind::CasRegister),
        Just(ModelKind::KeyValue),
        Just(ModelKind::Log),
    ];
    let failed_cas = prop_oneof![Just(FailedCas::Nothing), Just(FailedCas::Mismatch)];
    let nil_read = prop_oneof![Just(NilRead::Absent), Just(NilRead::Unknown)];
    let initial = prop::option::of(0..2u8);
    (model, failed_cas, nil_read, initial).prop_map(|(model, failed_cas, nil_read, initial)| {
        let usual = ModelOptions::from(model);
        let number = |value: u8| linearizability::Value::Int(value.into());
        let initial = match (model, initial) {
            (_, None) => usual.initial,
            (ModelKind::KeyValue, Some(value)) => {
                linearizability::Value::text(&letter(value).to_string())
            }
            (ModelKind::Log, Some(value)) => linearizability::Value::List(vec![number(value)]),
            (_, Some(value)) => number(value),
        };
        ModelOptions {
            failed_cas,
            nil_read,
            initial,
            ..ModelOptions::from(model)
        }
    })
}

proptest! {
    #![proptest_config(test_settings::seeded(test_settings::sample_or_all(2_000, 10_000)))]

    #[test]
    #[ignore = "slow: full tier"]
    fn simulated_histories_are_linearizable(
        options in options(),
        params in prop::collection::vec(any::<OpParams>(), 1..9),
        lengths: bool,
    ) {
        let lengths = lengths && options.model == ModelKind::Log;
        let ops = simulate(&options, &params, lengths);
        prop_assert!(brute_force(&ops, &options), "the twin is wrong:\n{}", edn(options.model, &ops));
        prop_assert_eq!(check(&options, &ops).verdict, Verdict::Linearizable, "{}", edn(options.model, &ops));
    }

    #[test]
    #[ignore = "slow: full tier"]
    fn agrees_with_brute_force_on_random_histories(
        options in options(),
        params in prop::collection::vec(any::<OpParams>(), 1..10),
    ) {
        let ops = random_ops(options.model, &params);
        let wanted = if brute_force(&ops, &options) { Verdict::Linearizable } else { Verdict::NotLinearizable };
        prop_assert_eq!(check(&options, &ops).verdict, wanted, "{}", edn(options.model, &ops));
    }

    #[test]
    #[ignore = "slow: full tier"]
    fn agrees_with_brute_force_on_corrupted_histories(
        options in options(),
        params in prop::collection::vec(any::<OpParams>(), 1..9),
        lengths: bool,
        changes in prop::collection::vec(any::<(u8, u8)>(), 1..4),
    ) {
        let lengths = lengths && options.model == ModelKind::Log;
        let mut ops = simulate(&options, &params, lengths);
        for (which, to) in changes {
            corrupt(&mut ops, which, to);
        }
        let wanted = if brute_force(&ops, &options) { Verdict::Linearizable } else { Verdict::NotLinearizable };
        let result = check(&options, &ops);
        prop_assert_eq!(result.verdict, wanted, "{}", edn(options.model, &ops));
        if let Some(violation) = result.violations.first() {
            let stuck = violation.stuck.process.parse().expect("processes are places");
            let (before, after) = (prefix_until(&ops, stuck, false), prefix_until(&ops, stuck, true));
            prop_assert!(brute_force(&before, &options), "before {stuck}: {}", edn(options.model, &ops));
            prop_assert!(!brute_force(&after, &options), "after {stuck}: {}", edn(options.model, &ops));
        }
    }
}
