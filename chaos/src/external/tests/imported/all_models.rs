//! Tests every model of `check --model` on histories with a known verdict: from one sequential store per key, and the
//! same with one impossible response.

use std::collections::HashSet;

use paxosctl_judge::linearizability::{self, Budget, Lock, ModelKind, check_standalone, import};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::check_text;
use crate::saved::result::Verdict;
use crate::system::Claim;
use crate::workload::{JepsenWorkload, Model, Workload};

#[derive(Debug, Clone)]
enum Checker {
    Linearizability(ModelKind),
    Checks(Workload, Claim),
}

/// Each model, with its write function and its read function.
fn models() -> Vec<(Checker, &'static str, &'static str)> {
    let order = |model, change, read| (Checker::Linearizability(model), change, read);
    let checks = |workload, change, read| {
        let claim = match workload {
            Workload::Foreign(JepsenWorkload::SetFull) => Claim::Durable,
            _ => Claim::Linearizable,
        };
        (Checker::Checks(workload, claim), change, read)
    };
    let planned = |model| Workload::Planned(model);
    let bank = JepsenWorkload::Bank {
        total: None,
        allows_negative: false,
    };
    vec![
        order(ModelKind::Register, "write", "read"),
        order(ModelKind::CasRegister, "cas", "read"),
        order(ModelKind::KeyValue, "append", "get"),
        order(ModelKind::Log, "append", "read"),
        order(ModelKind::Mutex(Lock::Plain), "release", "acquire"),
        checks(planned(Model::Set), "add", "read"),
        checks(planned(Model::Queue), "enqueue", "dequeue"),
        checks(planned(Model::Counter), "add", "read"),
        (
            Checker::Checks(planned(Model::Counter), Claim::Durable),
            "add",
            "read",
        ),
        checks(Workload::Foreign(JepsenWorkload::SetFull), "add", "read"),
        checks(
            Workload::Foreign(JepsenWorkload::FifoQueue),
            "enqueue",
            "dequeue",
        ),
        checks(
            Workload::Foreign(JepsenWorkload::UniqueIds),
            "generate",
            "generate",
        ),
        checks(Workload::Foreign(bank), "transfer", "read"),
        checks(
            Workload::Foreign(JepsenWorkload::LongFork { group: None }),
            "txn",
            "read",
        ),
        checks(Workload::Foreign(JepsenWorkload::Sequential), "add", "read"),
        checks(Workload::Foreign(JepsenWorkload::Comments), "write", "read"),
    ]
}

fn name(checker: &Checker) -> &'static str {
    match checker {
        Checker::Linearizability(model) => model.as_str(),
        Checker::Checks(workload, _) => workload.as_str(),
    }
}

fn verdict(checker: &Checker, text: &str) -> Verdict {
    let model = match checker {
        Checker::Checks(workload, claim) => {
            return check_text(text, workload.clone(), *claim).verdict;
        }
        Checker::Linearizability(model) => *model,
    };
    let history = import(text.as_bytes(), model, 1 << 28);
    let history = history.unwrap_or_else(|error| panic!("{error}: {text}"));
    let budget = Budget {
        bytes: 1 << 28,
        give_up: &|| false,
    };
    match check_standalone(&history, &budget).verdict {
        linearizability::Verdict::Linearizable => Verdict::Pass,
        linearizability::Verdict::NotLinearizable => Verdict::Violated,
        linearizability::Verdict::Unknown => Verdict::Inconclusive,
    }
}

/// The way that a history encodes its keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Keys {
    None,
    Fields,
    InValues,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Answered,
    Fails,
    NeverAnswered,
}

struct TimedOp {
    key: usize,
    function: &'static str,
    number: u32,
    value: String,
    called: u32,
    /// The linearization point.
    moment: u32,
    returned: u32,
    outcome: Outcome,
    response: Option<String>,
}

/// The state of one key.
#[derive(Default)]
struct Store {
    numbers: Vec<u32>,
    is_held: bool,
}

impl Store {
    /// Applies an operation and returns its response; `None` if it is refused.
    fn serve(&mut self, model: &str, op: &TimedOp) -> Option<String> {
        let numbers = &mut self.numbers;
        let last = numbers.last().map_or("nil".to_owned(), u32::to_string);
        let text = |numbers: &[u32]| numbers.iter().map(u32::to_string).collect::<String>();
        let is_queue = model.ends_with("queue");
        Some(match op.function {
            _ if model == "mutex" => {
                let acquires = op.function == "acquire";
                if self.is_held == acquires {
                    return None;
                }
                self.is_held = acquires;
                "nil".to_owned()
            }
            "generate" => {
                numbers.push(0);
                numbers.len().to_string()
            }
            "dequeue" if numbers.is_empty() => "nil".to_owned(),
            "dequeue" => numbers.remove(0).to_string(),
            "drain" => format!("{:?}", std::mem::take(numbers)),
            "get" => format!("{:?}", text(numbers)),
            "read" if model.ends_with("register") => last,
            "read" if model == "counter" => numbers.iter().sum::<u32>().to_string(),
            "read" if model == "bank" => {
                let moved: u32 = numbers.iter().sum();
                format!("{{1 {} 2 {moved}}}", 9_000 - moved)
            }
            "read" if model == "long-fork" => steps(|key| numbers.contains(&key)),
            // From the last to the first.
            "read" if model == "sequential" => {
                format!("{:?}", numbers.iter().rev().collect::<Vec<_>>())
            }
            "read" => format!("{numbers:?}"),
            "cas" if op.value != format!("[{last} {}]", op.number) => return None,
            _ => {
                debug_assert!(!is_queue || op.function == "enqueue");
                numbers.push(op.number);
                op.value.clone()
            }
        })
    }
}

/// A transaction that reads all keys; each key that is present holds its own number.
fn steps(is_there: impl Fn(u32) -> bool) -> String {
    let step = |key| match is_there(key) {
        true => format!("[:r {key} {key}]"),
        false => format!("[:r {key} nil]"),
    };
    format!("[{}]", (1..30).map(step).collect::<String>())
}

const OPERATIONS: u32 = 24;

/// Simulates random operations on one key or three, followed by final reads of each.
fn simulate(model: &str, functions: [&'static str; 2], keys: Keys, seed: u64) -> Vec<TimedOp> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let key_count = if keys == Keys::None { 1 } else { 3 };
    let mut before = vec!["nil".to_owned(); key_count];
    let mut ops = Vec::new();
    for number in 1..=OPERATIONS {
        let key = rng.random_range(0..key_count);
        let function = functions[rng.random_range(0..2)];
        // No overlap in the model where call order matters.
        let length = if model == "sequential" {
            5
        } else {
            rng.random_range(5..60)
        };
        let called = number * 10;
        let value = match function {
            "cas" => format!("[{} {number}]", before[key]),
            "append" if model == "kv" => format!("\"{number}\""),
            "transfer" => format!("{{:from 1 :to 2 :amount {number}}}"),
            "txn" => format!("[[:w {number} {number}]]"),
            "read" if model == "long-fork" => steps(|_| false),
            "release" | "generate" | "read" | "get" | "acquire" | "dequeue" => "nil".to_owned(),
            _ => number.to_string(),
        };
        if function == "cas" {
            before[key] = number.to_string();
        }
        ops.push(TimedOp {
            key,
            function,
            number,
            value,
            called,
            moment: called + rng.random_range(0..length),
            returned: called + length,
            outcome: match rng.random_range(0..10) {
                0 => Outcome::Fails,
                1 => Outcome::NeverAnswered,
                _ => Outcome::Answered,
            },
            response: None,
        });
    }
    let last = if model.ends_with("queue") {
        "drain"
    } else {
        functions[1]
    };
    for (index, key) in (0..).zip((0..key_count).chain(0..key_count)) {
        let called = OPERATIONS * 10 + 100 + index * 10;
        ops.push(TimedOp {
            key,
            function: last,
            number: 0,
            value: if model == "long-fork" {
                steps(|_| false)
            } else {
                "nil".to_owned()
            },
            called,
            moment: called + 1,
            returned: called + 2,
            outcome: Outcome::Answered,
            response: None,
        });
    }
    let mut order: Vec<usize> = (0..ops.len()).collect();
    order.sort_by_key(|&index| ops[index].moment);
    let mut stores: Vec<Store> = (0..key_count).map(|_| Store::default()).collect();
    for index in order {
        let op = &ops[index];
        if op.outcome == Outcome::Fails {
            continue;
        }
        let response = stores[op.key].serve(model, op);
        let op = &mut ops[index];
        match response {
            None => op.outcome = Outcome::Fails,
            response => op.response = response,
        }
    }
    ops
}

/// Makes the last response impossible, using a value that was never written or belongs to another key.
fn corrupt(model: &str, ops: &mut Vec<TimedOp>) {
    let last = ops.len() - 1;
    let key = ops[last].key;
    let mut others = ops.iter().filter(|op| op.key != key && op.number > 0);
    let other = others.next_back().map_or(777, |op| op.number);
    let response = ops[last].response.clone().unwrap_or_default();
    ops[last].response = Some(match model {
        "mutex" => {
            // Acquire the lock more often than it can have been released.
            for again in 0..OPERATIONS {
                let called = ops[last].returned + 1 + again * 2;
                let again = TimedOp {
                    value: "nil".to_owned(),
                    response: Some("nil".to_owned()),
                    called,
                    returned: called + 1,
                    outcome: Outcome::Answered,
                    ..ops[last]
                };
                ops.push(again);
            }
            return;
        }
        "unique-ids" => {
            let mut same = ops[..last].iter().filter(|op| op.key == key);
            let before = same.next_back().and_then(|op| op.response.clone());
            before.expect("the one before it is answered")
        }
        "kv" => format!("\"{other} {other}\""),
        "counter" => "777".to_owned(),
        "bank" => "{1 9000 2 1}".to_owned(),
        "long-fork" => steps(|_| false).replacen("nil", "777", 1),
        _ if response.starts_with('[') => format!("[{other} {}", &response[1..]),
        _ => other.to_string(),
    });
}

fn edn(ops: &[TimedOp], keys: Keys) -> String {
    let mut lines = Vec::new();
    for (process, op) in ops.iter().enumerate() {
        let key = ["a", "b", "c"][op.key];
        let mut line = |at: u32, kind, value: &str| {
            let value = match keys {
                Keys::None => value.to_owned(),
                Keys::Fields => format!("{value} :key :{key}"),
                Keys::InValues => format!("[:{key} {value}]"),
            };
            let function = op.function;
            let line =
                format!("{{:process {process} :type :{kind} :f :{function} :value {value}}}\n");
            lines.push((at, line));
        };
        line(op.called, "invoke", &op.value);
        match (op.outcome, &op.response) {
            (Outcome::Answered, Some(response)) => line(op.returned, "ok", response),
            (Outcome::Fails, _) => line(op.returned, "fail", &op.value),
            _ => {}
        }
    }
    lines.sort();
    lines.into_iter().map(|(_, line)| line).collect()
}

#[test]
fn correct_stores_pass_and_corrupted_responses_fail() {
    let mut passed = HashSet::new();
    for (checker, change, read) in &models() {
        let name = name(checker);
        // Transactions name their keys themselves.
        let has_keys = name != "long-fork";
        for seed in 0..24 {
            let keys = [Keys::None, Keys::Fields, Keys::InValues][seed as usize % 3];
            if keys != Keys::None && !has_keys {
                continue;
            }
            let mut ops = simulate(name, [change, read], keys, seed);
            let text = edn(&ops, keys);
            let right = verdict(checker, &text);
            assert_ne!(right, Verdict::Violated, "{name}, seed {seed}:\n{text}");
            if right == Verdict::Pass {
                passed.insert(format!("{checker:?}"));
            }
            corrupt(name, &mut ops);
            let text = edn(&ops, keys);
            assert_eq!(
                verdict(checker, &text),
                Verdict::Violated,
                "{name}, seed {seed}:\n{text}"
            );
        }
    }
    assert_eq!(passed.len(), models().len(), "{passed:?}");
}
