//! Deletes and removals: examples, and a comparison with a brute-force search on random histories.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::export::recheck_export;
use super::{synthetic_run, violated};
use crate::saved::history::export::Format;
use crate::saved::result::{Outcome, Verdict};
use crate::system::Claim;
use crate::workload::Model;

#[test]
fn a_removed_element_must_not_return() {
    let start = "ann 1..2 add 1; ann 3..4 add 2";
    for (rest, linearizable, durable) in [
        ("ann 5..6 remove 1; bob 210..220 read [2]", "", ""),
        (
            "ann 5..6 remove 1; bob 210..220 read [1,2]",
            "removals",
            "removals",
        ),
        (
            "ann 5..6 remove 1; bob 7..8 read [1,2]; bob 210..220 read [2]",
            "removals",
            "",
        ),
        ("ann 5..6? remove 1; bob 210..220 read [1,2]", "", ""),
        (
            "ann 5..6? remove 1; bob 7..8 read [2]; bob 210..220 read [1,2]",
            "removals",
            "",
        ),
        ("ann 5..6! remove 1; bob 210..220 read [2]", "lost", "lost"),
        (
            "bob 5..6 read [2]; ann 7..8 remove 1; bob 210..220 read [2]",
            "removals",
            "",
        ),
        (
            "ann 5..6 remove 1; ann 7..8 add 1; bob 210..220 read [1,2]",
            "",
            "",
        ),
        (
            "ann 5..6 remove 1; ann 7..8 add 1; bob 210..220 read [2]",
            "removals",
            "removals",
        ),
        (
            "ann 5..6 remove 3; bob 210..220 read [1,2,3]",
            "removals",
            "removals",
        ),
        ("ann 5..6 remove 1; bob 210..220 read []", "lost", "lost"),
        (
            "ann 5..6 remove 1; ann 7..8 remove 2; bob 210..220 read []",
            "",
            "",
        ),
    ] {
        // Each of the three servers answers a final read.
        let (_, last) = rest.rsplit_once("; ").expect("a final read");
        let script = format!("{start}; {rest}; {last}; {last}; final 200").replace("; ", "\n");
        for (claim, expected) in [
            (Claim::Linearizable, linearizable),
            (Claim::Durable, durable),
        ] {
            let run = synthetic_run(Model::Set, claim, &script);
            let result = run.check();
            assert_eq!(violated(&result).join(" "), expected, "{claim:?}: {rest}");
            assert_eq!(
                result.verdict == Verdict::Pass,
                expected.is_empty(),
                "{claim:?}: {rest}: {:?}",
                result.reasons
            );
            let mut exported = recheck_export(&run, Format::Edn);
            exported.retain(|(_, outcome)| *outcome == Outcome::Violated);
            assert_eq!(
                exported.pop().unwrap_or((String::new(), Outcome::Holds)).0,
                expected,
                "{rest}"
            );
        }
    }
}

#[test]
fn a_report_names_the_deletion() {
    for (model, script, expected) in [
        (
            Model::Set,
            "ann 1..2 add 1\nann 3..4 remove 1\nann 5..6 read [1]",
            "remove 1",
        ),
        (
            Model::Register,
            "ann 1..2 write x 1\nann 3..4 delete x\nann 5..6 read x 1",
            "delete x",
        ),
    ] {
        let result = synthetic_run(model, Claim::Linearizable, script).check();
        let violations = result.checks.iter().flat_map(|check| &check.violations);
        let rows = Vec::from_iter(
            violations
                .flat_map(|it| &it.operations)
                .map(|row| &row.what),
        );
        assert!(rows.iter().any(|it| *it == expected), "{rows:?}");
    }
}

/// An operation on one element or key, which is present or not afterwards.
#[derive(Debug, Clone, Copy)]
struct Op {
    is_read: bool,
    is_present: bool,
    called: u64,
    returned: u64,
    is_unknown: bool,
}

/// Tries every order. An indeterminate change may come at any time after its call, or never.
fn is_linearizable(left: &[Op], is_present: bool) -> bool {
    left.iter().all(|op| op.is_unknown)
        || (0..left.len()).any(|index| {
            let mut rest = left.to_vec();
            let op = rest.remove(index);
            rest.iter()
                .all(|other| other.is_unknown || other.returned >= op.called)
                && (!op.is_read || op.is_present == is_present)
                && is_linearizable(&rest, op.is_present)
        })
}

#[test]
fn the_checkers_agree_with_a_brute_force_search() {
    let mut counts = [0; 2];
    for seed in 0..test_settings::sample_or_all(1_500, 30_000) {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let changes = if seed % 3 == 0 { 4 } else { 2 };
        let ops = Vec::from_iter((0..changes + 3).map(|index| {
            let (is_read, called) = (index >= changes, rng.random_range(1..14));
            Op {
                is_read,
                is_present: if is_read {
                    rng.random()
                } else {
                    index % 2 == 0
                },
                called,
                returned: called + rng.random_range(0..5),
                is_unknown: !is_read && rng.random_ratio(1, 3),
            }
        }));
        let is_legal = is_linearizable(&ops, false);
        counts[usize::from(is_legal)] += 1;
        for (model, texts) in [
            (Model::Set, ["remove 1", "add 1", "read []", "read [1]"]),
            (
                Model::Register,
                ["delete x", "write x 1", "read x null", "read x 1"],
            ),
        ] {
            let lines = ops.iter().map(|op| {
                let text = texts[2 * usize::from(op.is_read) + usize::from(op.is_present)];
                let mark = if op.is_unknown { "?" } else { "" };
                format!("ann {}..{}{mark} {text}\n", op.called, op.returned)
            });
            let script = String::from_iter(lines);
            let result = synthetic_run(model, Claim::Linearizable, &script).check();
            let is_accused = !violated(&result).is_empty();
            // An element with more changes is checked as a regular register.
            let is_exact = model == Model::Register || changes == 2;
            assert!(
                is_accused != is_legal || (!is_exact && !is_accused),
                "legal: {is_legal}\n{script}"
            );
        }
    }
    assert!(counts.iter().all(|&count| count > 300), "{counts:?}");
}
