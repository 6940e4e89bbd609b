//! Compares the checks of the `watch` workload with a brute-force search, on small random histories.
//!
//! The search runs the operations on a store in every order that real time allows. An indeterminate write takes any
//! revision, or no effect.

use std::collections::BTreeMap;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::{check_script, outcome};
use crate::saved::result::Outcome;
use crate::system::Claim;
use crate::workload::Model;

const KEYS: [&str; 2] = ["k0", "k1"];

/// A revision, a key, and a value unless the key was deleted.
type Change = (u64, &'static str, Option<u64>);

enum Kind {
    Write(Change),
    Indeterminate(&'static str, Option<u64>),
    EmptyDelete(&'static str),
    Read(u64, Vec<Change>),
    Poll(u64, Option<&'static str>, Vec<Change>),
}

struct Op {
    called: u64,
    returned: u64,
    kind: Kind,
}

fn state(log: &[Change]) -> Vec<Change> {
    let latest = BTreeMap::from_iter(log.iter().map(|change| (change.1, *change)));
    latest
        .into_values()
        .filter(|change| change.2.is_some())
        .collect()
}

fn has_key(log: &[Change], key: &str) -> bool {
    state(log).iter().any(|change| change.1 == key)
}

fn events(log: &[Change], from: u64, key: Option<&str>) -> Vec<Change> {
    log.iter()
        .copied()
        .filter(|it| it.0 >= from && key.is_none_or(|key| key == it.1))
        .collect()
}

/// Whether the operations can follow `log`. The next change needs a revision above `used`, and at most `limit`.
fn is_linearizable(left: &[&Op], log: &[Change], used: u64, limit: u64) -> bool {
    let definite = left
        .iter()
        .filter(|op| !matches!(op.kind, Kind::Indeterminate(..)));
    let Some(first_return) = definite.map(|op| op.returned).min() else {
        return true;
    };
    (0..left.len())
        .filter(|&index| left[index].called <= first_return)
        .any(|index| {
            let rest = [&left[..index], &left[index + 1..]].concat();
            let write = |change: Change| {
                change.0 > used
                    && is_linearizable(&rest, &[log, &[change]].concat(), change.0, limit)
            };
            let go_on = |used| is_linearizable(&rest, log, used, limit);
            match &left[index].kind {
                Kind::Write(change) => write(*change),
                Kind::Indeterminate(key, value) => {
                    (1..=limit).any(|revision| write((revision, key, *value)))
                }
                Kind::EmptyDelete(key) => !has_key(log, key) && go_on(used),
                Kind::Read(revision, puts) => {
                    log.iter().all(|it| it.0 <= *revision)
                        && state(log) == *puts
                        && go_on(used.max(*revision))
                }
                Kind::Poll(from, key, delivered) => {
                    events(log, *from, *key).starts_with(delivered) && go_on(used)
                }
            }
        })
}

/// A history of a store that errs now and then, and a bound on its revisions.
fn generate(rng: &mut ChaCha8Rng) -> (Vec<Op>, u64) {
    let (mut log, mut revision, mut ops) = (Vec::<Change>::new(), 0, Vec::new());
    for step in 0..rng.random_range(5..11) {
        let key = KEYS[rng.random_range(0..KEYS.len())];
        let mut seen = log.clone();
        if !seen.is_empty() && rng.random_ratio(1, 5) {
            seen.remove(rng.random_range(0..seen.len()));
        }
        let value = (step < 2 || rng.random_ratio(1, 3)).then_some(step);
        let next = revision + 1 + u64::from(rng.random_ratio(1, 4));
        let kind = match rng.random_range(0..if step < 2 { 4 } else { 9 }) {
            0..3 if value.is_none() && !has_key(&seen, key) => Kind::EmptyDelete(key),
            0..3 => Kind::Write((next, key, value)),
            3..6 => Kind::Indeterminate(key, value),
            6..8 => Kind::Read(
                u64::saturating_sub(revision, rng.random_ratio(1, 8).into()),
                state(&seen),
            ),
            _ => {
                let (from, key) = (
                    rng.random_range(1..=next),
                    rng.random::<bool>().then_some(key),
                );
                Kind::Poll(from, key, events(&seen, from, key))
            }
        };
        if matches!(kind, Kind::Write(_))
            || (matches!(kind, Kind::Indeterminate(..)) && rng.random_ratio(2, 3))
        {
            revision = next;
            log.push((next, key, value));
        }
        let turn = if rng.random_ratio(1, 10) {
            rng.random_range(0..10)
        } else {
            step
        };
        let at = 10 + 2 * turn;
        ops.push(Op {
            called: at - rng.random_range(0..4),
            returned: at + rng.random_range(0..3),
            kind,
        });
    }
    let deletes = ops
        .iter()
        .filter(|op| matches!(op.kind, Kind::Indeterminate(_, None)))
        .count();
    (ops, revision + deletes.min(KEYS.len()) as u64)
}

fn script(ops: &[Op]) -> String {
    let line = |op: &Op| {
        let request = match &op.kind {
            Kind::Write((revision, key, value)) => {
                format!(" send {key} {}", json!([revision, value]))
            }
            Kind::Indeterminate(key, value) => format!("? send {key} {}", json!(value)),
            Kind::EmptyDelete(key) => format!(" send {key} [null,null]"),
            Kind::Read(revision, puts) => {
                format!(" read {}", json!({"revision": revision, "events": puts}))
            }
            Kind::Poll(from, key, events) => format!(
                " poll {}",
                json!({"deliveries": [[{"from": from, "key": key}, {"events": events}]]})
            ),
        };
        format!("ann {}..{}{request}\n", op.called, op.returned)
    };
    ops.iter().map(line).collect()
}

fn compare(histories: u32) {
    let mut rng = ChaCha8Rng::seed_from_u64(test_settings::seed());
    let (mut valid, mut undecided) = (0, 0);
    for _ in 0..histories {
        let (ops, limit) = generate(&mut rng);
        let (script, is_valid) = (
            script(&ops),
            is_linearizable(&Vec::from_iter(&ops), &[], 0, limit),
        );
        let result = check_script(Model::Watch, Claim::Linearizable, &script);
        let is_accused = result.violated().next().is_some();
        valid += u32::from(is_valid);
        if !is_accused && outcome(&result, "linearizable") == Some(Outcome::Inconclusive) {
            undecided += 1;
            continue;
        }
        assert_eq!(is_accused, !is_valid, "{script}{:?}", result.reason_texts());
    }
    println!("{histories} histories: {valid} valid, {undecided} undecided");
    assert!((histories / 5..histories * 4 / 5).contains(&valid) && undecided <= histories / 500);
}

#[test]
fn the_checks_agree_with_a_brute_force_search() {
    compare(1_000);
}

#[test]
#[ignore = "slow: full tier"]
fn the_checks_agree_on_many_histories() {
    compare(test_settings::sample_or_all(2_000, 50_000));
}
