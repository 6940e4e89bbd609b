//! One store whose reads sometimes miss an element, checked as `set-full`, `comments` and `long-fork` against reference
//! implementations.

use proptest::prelude::*;

use super::{TimedOp, check_text, edn};
use crate::saved::result::Verdict;
use crate::system::Claim;
use crate::workload::{JepsenWorkload, Workload};

/// Number of keys and elements.
const MAX_ELEMENTS: u32 = 4;

#[derive(Debug, Clone)]
struct Op {
    called: u32,
    /// `None` if indeterminate.
    returned: Option<u32>,
    /// The element added, or the elements read.
    action: Action,
}

#[derive(Debug, Clone)]
enum Action {
    Add(u32),
    Read(Vec<u32>),
}

/// Whether it reads, duration, linearization point, outcome, and the element that a read misses.
type OpParams = (bool, u8, u8, u8, u8);

fn simulate_store(params: &[OpParams]) -> Vec<Op> {
    let mut added = 0;
    let mut requests: Vec<(u32, Op, u8)> = (0..)
        .zip(params)
        .map(|(index, &(reads, long, moment, end, misses))| {
            let called = index * 1000;
            let length = u32::from(long % 6) * 1000 + 500 + index;
            let action = match reads || added == MAX_ELEMENTS {
                true => Action::Read(Vec::new()),
                false => {
                    added += 1;
                    Action::Add(added - 1)
                }
            };
            let returned = (end % 6 > 0).then_some(called + length);
            let op = Op {
                called,
                returned,
                action,
            };
            (called + 1 + length * u32::from(moment) / 257, op, misses)
        })
        .collect();
    requests.sort_by_key(|&(moment, ..)| moment);
    let mut there = Vec::new();
    for (_, op, misses) in &mut requests {
        match &mut op.action {
            Action::Add(element) => there.push(*element),
            Action::Read(found) => {
                found.clone_from(&there);
                found.retain(|element| u32::from(*misses) != *element);
            }
        }
    }
    requests.sort_by_key(|(_, op, _)| op.called);
    requests.into_iter().map(|(_, op, _)| op).collect()
}

/// The successful reads: call time, return time and elements.
fn reads(ops: &[Op]) -> Vec<(u32, u32, &[u32])> {
    let read = |op: &Op| op.returned.map(|returned| (op.called, returned));
    let reads = ops.iter().filter_map(|op| match &op.action {
        Action::Read(found) => read(op).map(|(called, returned)| (called, returned, &found[..])),
        Action::Add(_) => None,
    });
    reads.collect()
}

/// The additions: element, call time and acknowledgement time.
fn adds(ops: &[Op]) -> Vec<(u32, u32, u32)> {
    let adds = ops.iter().filter_map(|op| match op.action {
        Action::Add(element) => Some((element, op.called, op.returned.unwrap_or(u32::MAX))),
        Action::Read(_) => None,
    });
    adds.collect()
}

/// The verdict by the definitions of Jepsen's `set-full`.
fn set_full(ops: &[Op], is_linearizable: bool) -> Verdict {
    let (mut stable, mut lost, mut stale) = (0, 0, 0);
    for (element, called, acked) in adds(ops) {
        let reads = reads(ops);
        let has = |found: &[u32]| found.contains(&element);
        let with = || reads.iter().filter(|(.., found)| has(found));
        let without = reads
            .iter()
            .filter(|(from, _, found)| !has(found) && *from > called);
        let known = with().map(|(_, to, _)| *to).chain([acked]).min();
        let present = with().map(|(from, ..)| *from).max();
        let absent = without.map(|(from, ..)| *from).max();
        if present > absent {
            stable += 1;
            stale += u32::from(absent > known);
        } else if absent > known {
            lost += 1;
        }
    }
    match (lost, stable, stale) {
        (1.., ..) => Verdict::Violated,
        (_, 0, _) => Verdict::Inconclusive,
        (_, _, 1..) if is_linearizable => Verdict::Violated,
        _ => Verdict::Pass,
    }
}

fn comments(ops: &[Op]) -> bool {
    let adds = adds(ops);
    let misses = |found: &[u32]| {
        let seen = || adds.iter().filter(|(element, ..)| found.contains(element));
        let mut unseen = adds.iter().filter(|(element, ..)| !found.contains(element));
        unseen.any(|&(_, _, acked)| seen().any(|&(_, called, _)| acked < called))
    };
    reads(ops).iter().any(|(.., found)| misses(found))
}

fn forks(ops: &[Op]) -> bool {
    let reads = reads(ops);
    let beyond = |one: &[u32], other: &[u32]| one.iter().any(|element| !other.contains(element));
    let fork = |one: &[u32], other: &[u32]| beyond(one, other) && beyond(other, one);
    let all = || reads.iter().map(|(.., found)| *found);
    all().any(|one| all().any(|other| fork(one, other)))
}

/// The function name of reads, and a formatter for their result (`None` in the request).
type ReadFormat<'a> = (&'static str, &'a dyn Fn(Option<&[u32]>) -> String);

/// The history as EDN, with these formats for additions and reads.
fn to_edn(ops: &[Op], adds: (&'static str, &dyn Fn(u32) -> String), reads: ReadFormat) -> String {
    edn(ops.iter().map(|op| {
        let (function, value, response) = match &op.action {
            Action::Add(element) => (adds.0, adds.1(*element), adds.1(*element)),
            Action::Read(found) => (reads.0, reads.1(None), reads.1(Some(found))),
        };
        let response = op.returned.map(|at| (at, response));
        TimedOp {
            function,
            value,
            called: op.called,
            response,
        }
    }))
}

fn verdict(is_wrong: bool, could_be_wrong: bool) -> Verdict {
    match (is_wrong, could_be_wrong) {
        (true, _) => Verdict::Violated,
        (false, true) => Verdict::Pass,
        (false, false) => Verdict::Inconclusive,
    }
}

proptest! {
    #![proptest_config(test_settings::seeded(300))]

    #[test]
    fn missed_reads_agree_with_the_references(params in prop::collection::vec(any::<OpParams>(), 1..14)) {
        // Most reads miss nothing.
        let params: Vec<OpParams> = params.into_iter().map(|(a, b, c, d, misses)| (a, b, c, d, misses % 12)).collect();
        let ops = simulate_store(&params);
        let element = |element: u32| element.to_string();
        let all = |found: Option<&[u32]>| found.map_or("nil".to_owned(), |found| format!("{found:?}"));
        let set = to_edn(&ops, ("add", &element), ("read", &all));
        for claim in [Claim::Linearizable, Claim::Durable] {
            let wanted = set_full(&ops, claim == Claim::Linearizable);
            prop_assert_eq!(check_text(&set, Workload::Foreign(JepsenWorkload::SetFull), claim).verdict, wanted, "{}", set);
        }
        if reads(&ops).is_empty() {
            return Ok(());
        }
        let writes = ops.iter().filter(|op| matches!(op.action, Action::Add(_))).count();
        let text = to_edn(&ops, ("write", &element), ("read", &all));
        let result = check_text(&text, Workload::Foreign(JepsenWorkload::Comments), Claim::Linearizable);
        prop_assert_eq!(result.verdict, verdict(comments(&ops), writes > 0), "{}", text);
        let write = |element: u32| format!("[[:w {element} 1]]");
        let steps = |found: Option<&[u32]>| {
            let there = |key| found.is_some_and(|found| found.contains(&key));
            let step = |key| format!("[:r {key} {}]", if there(key) { "1" } else { "nil" });
            let steps: Vec<String> = (0..MAX_ELEMENTS).map(step).collect();
            format!("[{}]", steps.join(" "))
        };
        let text = to_edn(&ops, ("txn", &write), ("txn", &steps));
        let result = check_text(&text, Workload::Foreign(JepsenWorkload::LongFork { group: None }), Claim::Linearizable);
        let wanted = verdict(forks(&ops), writes > 1 && reads(&ops).len() > 1);
        // No read could have seen a write that began after the last read ended.
        let last_read = reads(&ops).iter().map(|&(_, returned, _)| returned).max();
        let visible = adds(&ops).iter().filter(|&&(_, called, _)| Some(called) < last_read).count();
        let is_vacuous = wanted == Verdict::Pass && visible < 2 && result.verdict == Verdict::Inconclusive;
        prop_assert!(result.verdict == wanted || is_vacuous, "{:?}: {}", result.verdict, text);
    }
}
