//! A sequential in-memory store with an optional injected bug, and concurrent clients.

use proptest::prelude::*;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value as Json, json};

use super::{SyntheticRun, outcome, synthetic_run, violated};
use crate::system::Claim;
use crate::workload::{Model, OpKind, Operation, Outcome};

/// A bug that strikes once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StoreBug {
    None,
    /// An acknowledged write is lost permanently.
    Loses,
    /// A write takes effect twice.
    Duplicates,
    /// Two elements are swapped after both were acknowledged.
    Reorders,
    /// A read returns an old state.
    Stale,
    /// A failed write takes effect.
    AppliesFailed,
}

/// The store's state. There is one register per key.
#[derive(Debug, Clone, Default)]
struct Store {
    elements: Vec<Json>,
    registers: [Json; 2],
    sum: i64,
}

impl Store {
    fn apply(&mut self, request: &Operation, key: usize) -> Option<Json> {
        let value = request.value.clone().unwrap_or_default();
        match request.function {
            OpKind::Add if value.is_i64() && self.sum != i64::MIN => {
                self.sum += value.as_i64().unwrap_or_default();
                self.elements.push(value);
            }
            OpKind::Add | OpKind::Append | OpKind::Enqueue => self.elements.push(value),
            OpKind::Write => self.registers[key] = value,
            OpKind::Cas => self.registers[key] = value[1].clone(),
            OpKind::Dequeue if self.elements.is_empty() => return Some(Json::Null),
            OpKind::Dequeue => return Some(self.elements.remove(0)),
            // Other operations store nothing.
            _ => {}
        }
        None
    }

    fn read(&self, model: Model, key: usize) -> Json {
        match model {
            Model::Register => self.registers[key].clone(),
            Model::Counter => self.sum.into(),
            _ => self.elements.clone().into(),
        }
    }
}

struct PlannedOp {
    client: usize,
    called_us: u64,
    effect_us: u64,
    returned_us: u64,
    outcome: Outcome,
    request: Operation,
    key: usize,
}

/// A run of four clients with `operations` operations, followed by two rounds of final reads.
pub(crate) fn run(
    model: Model,
    claim: Claim,
    seed: u64,
    operations: u64,
    bug: StoreBug,
) -> SyntheticRun {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut next_us = [1_000_u64; 4];
    let mut planned = Vec::new();
    for number in 0..operations {
        let client = rng.random_range(0..4);
        let called_us = next_us[client] + rng.random_range(0..400);
        let returned_us = called_us + rng.random_range(2..600);
        next_us[client] = returned_us + 1;
        let outcome = match rng.random_range(0..10) {
            0 => Outcome::Unknown,
            1 => Outcome::Fail,
            _ => Outcome::Ok,
        };
        // An indeterminate operation may take effect much later, or never.
        let latest_us = match outcome {
            Outcome::Unknown => returned_us + 3_000,
            _ => returned_us,
        };
        let functions = model.functions();
        let function = functions[rng.random_range(0..functions.len())];
        let key = rng.random_range(0..2_usize);
        let value = match function {
            OpKind::Read | OpKind::Dequeue => None,
            OpKind::Cas => None,
            _ => Some(json!(number + 1)),
        };
        planned.push(PlannedOp {
            client,
            called_us,
            effect_us: rng.random_range(called_us..=latest_us),
            returned_us,
            outcome,
            request: Operation {
                function: match function {
                    OpKind::Cas => OpKind::Read,
                    other => other,
                },
                key: model.has_keys().then(|| format!("k{key}").into()),
                value,
            },
            key,
        });
    }
    let end_us = planned.iter().map(|op| op.returned_us).max().unwrap_or(0) + 5_000;
    let mut synthetic = synthetic_run(model, claim, "");
    synthetic.final_ms = end_us / 1_000 + 1;
    play(&mut synthetic, model, planned, bug);
    synthetic
}

/// Applies the operations in effect order and records their responses.
fn play(synthetic: &mut SyntheticRun, model: Model, mut planned: Vec<PlannedOp>, bug: StoreBug) {
    planned.sort_by_key(|op| op.effect_us);
    let changes = |op: &PlannedOp| !op.request.function.is_read_only();
    // The bug strikes in the middle of the run.
    let middle = planned.len() / 2;
    let mut store = Store::default();
    let mut past: Vec<(u64, Store)> = Vec::new();
    let mut done = false;
    for index in 0..planned.len() {
        let op = &planned[index];
        let happens = match op.outcome {
            Outcome::Ok => true,
            Outcome::Fail => false,
            Outcome::Unknown => index % 2 == 0,
        };
        let (function, at_us) = (op.request.function, op.effect_us);
        let is_due = index >= middle && !done;
        let mut response = None;
        let mut this = bug;
        if !is_due {
            this = StoreBug::None;
        }
        match this {
            StoreBug::Loses
                if changes(op) && op.outcome == Outcome::Ok && function != OpKind::Dequeue =>
            {
                done = true;
            }
            StoreBug::AppliesFailed
                if changes(op) && op.outcome == Outcome::Fail && function != OpKind::Dequeue =>
            {
                store.apply(&op.request, op.key);
                done = true;
            }
            StoreBug::Duplicates if happens && changes(op) && function != OpKind::Dequeue => {
                store.apply(&op.request, op.key);
                store.apply(&op.request, op.key);
                done = true;
            }
            StoreBug::Stale if function == OpKind::Read && op.outcome == Outcome::Ok => {
                // Find a state so old that a write was acknowledged since.
                let old = past.iter().rev().find(|(us, old)| {
                    let since = planned[..index].iter();
                    let mut since = since.filter(|change| {
                        changes(change)
                            && change.key == op.key
                            && change.outcome == Outcome::Ok
                            && change.effect_us > *us
                            && change.returned_us < op.called_us
                    });
                    since.next().is_some() && old.read(model, op.key) != store.read(model, op.key)
                });
                match old {
                    Some((_, old)) => {
                        response = Some(old.read(model, op.key));
                        done = true;
                    }
                    None => response = Some(store.read(model, op.key)),
                }
            }
            _ if happens && function == OpKind::Read => {
                response = Some(store.read(model, op.key));
            }
            _ if happens => response = store.apply(&op.request, op.key),
            _ => {}
        }
        if bug == StoreBug::Reorders && is_due && store.elements.len() > 3 {
            // The first two elements were acknowledged long ago, or were read.
            store.elements.swap(0, 1);
            done = true;
        }
        past.push((at_us, store.clone()));
        let mut request = op.request.clone();
        if let Some(response) = response {
            request.value = Some(response);
        }
        let client = ["ann", "bob", "cyd", "dee"][op.client];
        let returned_us =
            (op.outcome != Outcome::Unknown || index % 3 == 0).then_some(op.returned_us);
        let (called_us, outcome) = (op.called_us, op.outcome);
        synthetic.add(
            (index as u64, client),
            called_us,
            returned_us,
            outcome,
            request,
        );
    }
    read_all(synthetic, model, &mut store);
}

/// Reads everything twice, or drains a queue.
fn read_all(synthetic: &mut SyntheticRun, model: Model, store: &mut Store) {
    let mut at_us = synthetic.final_ms * 1_000;
    let mut read = |function, key: Option<Json>, value| {
        let request = Operation {
            function,
            key,
            value: Some(value),
        };
        at_us += 100;
        synthetic.add(
            (1_000_000 + at_us, "ann"),
            at_us,
            Some(at_us + 50),
            Outcome::Ok,
            request,
        );
    };
    match model {
        Model::Queue => {
            for element in std::mem::take(&mut store.elements) {
                read(OpKind::Dequeue, None, element);
            }
            read(OpKind::Dequeue, None, Json::Null);
        }
        Model::Register => {
            for key in [0, 1, 0, 1] {
                read(
                    OpKind::Read,
                    Some(format!("k{key}").into()),
                    store.read(model, key),
                );
            }
        }
        _ => (0..2).for_each(|_| read(OpKind::Read, None, store.read(model, 0))),
    }
}

/// The models that the store supports.
pub(crate) const MODELS: [Model; 5] = [
    Model::Register,
    Model::Set,
    Model::Log,
    Model::Queue,
    Model::Counter,
];

proptest! {
    #![proptest_config(test_settings::seeded(300))]

    #[test]
    fn correct_store_violates_nothing(seed: u64, operations in 1..80_u64, index in 0..5_usize) {
        for claim in [Claim::Linearizable, Claim::Durable] {
            let result = run(MODELS[index], claim, seed, operations, StoreBug::None).check();
            prop_assert_eq!(violated(&result), Vec::<&str>::new(), "{:?}", result.reasons);
            let lost = outcome(&result, "lost");
            // A very short run cannot test the claim if it has no acknowledged write, or if indeterminate dequeues may
            // have taken every element.
            let is_untested = result.reason_texts().iter().any(|reason| {
                reason.ends_with("tested: nothing was acknowledged")
                    || MODELS[index] == Model::Queue && reason.ends_with("had to be in a final read")
            });
            prop_assert!(is_untested || lost != Some(crate::saved::result::Outcome::Inconclusive), "{:?}", result.reasons);
        }
    }
}

/// Number of runs out of a hundred in which the bug violates the check `wanted`. Panics if any other check is violated.
fn found(model: Model, claim: Claim, bug: StoreBug, wanted: &str) -> usize {
    let mut found = 0;
    for seed in 0..100 {
        let result = run(model, claim, seed, 60, bug).check();
        let violated = violated(&result);
        assert!(
            violated.is_empty() || violated == [wanted],
            "{model:?} {bug:?} seed {seed}: {:?}",
            result.reasons
        );
        found += violated.len();
    }
    found
}

#[test]
#[ignore = "slow: full tier"]
fn each_bug_is_found_only_by_its_own_check() {
    use Claim::{Durable, Linearizable};
    use Model::{Counter, Log, Queue, Register, Set};
    use StoreBug::{AppliesFailed, Duplicates, Loses, Reorders, Stale};
    let mut missed = Vec::new();
    for (model, claim, bug, wanted, min_found) in [
        (Set, Linearizable, Loses, "lost", 95),
        (Log, Linearizable, Loses, "lost", 95),
        (Log, Durable, Loses, "lost", 95),
        // An indeterminate dequeue may have taken the missing element.
        (Queue, Durable, Loses, "lost", 15),
        (Counter, Durable, Loses, "lost", 30),
        (Set, Linearizable, Duplicates, "doubled", 95),
        (Log, Durable, Duplicates, "doubled", 95),
        (Queue, Linearizable, Duplicates, "doubled", 80),
        (Log, Durable, Reorders, "reordered", 90),
        (Log, Linearizable, Reorders, "reordered", 90),
        // In a quarter of the runs, no operation fails in the second half.
        (Set, Linearizable, AppliesFailed, "invented", 70),
        (Log, Durable, AppliesFailed, "invented", 70),
        (Queue, Durable, AppliesFailed, "invented", 60),
        (Set, Linearizable, Stale, "stale", 90),
        (Log, Linearizable, Stale, "stale", 90),
        (Counter, Linearizable, Stale, "stale", 20),
        (Register, Linearizable, Stale, "linearizable", 60),
    ] {
        let found = found(model, claim, bug, wanted);
        if found < min_found {
            missed.push(format!("{model:?} {claim:?} {bug:?}: {found} of 100"));
        }
    }
    assert_eq!(missed, Vec::<String>::new());
}
