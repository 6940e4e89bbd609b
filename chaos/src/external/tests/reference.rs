//! Compares the linear-time checks with brute-force reference implementations, on random and mostly invalid histories.

use paxosctl_judge::linearizability::{self, Budget, Verdict};
use paxosctl_judge::workloads;
use proptest::prelude::*;
use serde_json::{Value as Json, json};

use super::{SyntheticRun, outcome, synthetic_run};
use crate::external::OpHistory;
use crate::system::Claim;
use crate::workload::{Model, OpKind, Operation, Outcome};

/// A random operation: client, times, outcome, kind and value.
type RandomOp = (usize, u64, u64, u8, u8, Vec<u64>);

fn random_ops(max: usize) -> impl Strategy<Value = Vec<RandomOp>> {
    let op = (
        0..3_usize,
        0..30_u64,
        0..12_u64,
        0..8_u8,
        0..4_u8,
        prop::collection::vec(1..5_u64, 0..4),
    );
    prop::collection::vec(op, 1..max)
}

/// Builds a run from random operations. Reads called from 20 ms on are final.
fn build_run(model: Model, ops: &[RandomOp], unique: bool) -> SyntheticRun {
    let mut run = synthetic_run(model, Claim::Linearizable, "");
    run.final_ms = 20;
    // With one server, any final read is conclusive.
    run.servers = 1;
    for (id, (client, from, length, outcome, function, values)) in (1..).zip(ops) {
        let functions = model.functions();
        let function = functions[usize::from(*function) % functions.len()];
        let value = match function {
            OpKind::Read => Some(match model {
                Model::Counter => json!(values.len()),
                _ => json!(values),
            }),
            OpKind::Dequeue => values.first().map(|&value| value.into()),
            _ if unique => Some(id.into()),
            _ => Some(values.first().copied().unwrap_or(1).into()),
        };
        let outcome = match outcome {
            0 => Outcome::Fail,
            1 => Outcome::Unknown,
            _ => Outcome::Ok,
        };
        let request = Operation {
            function,
            key: None,
            value,
        };
        let client = ["ann", "bob", "cyd"][*client];
        let returned_us = (from + length) * 1_000;
        run.add(
            (id, client),
            from * 1_000,
            Some(returned_us),
            outcome,
            request,
        );
    }
    run
}

fn is_violated(result: &crate::saved::result::RunResult, property: &str) -> bool {
    outcome(result, property) == Some(crate::saved::result::Outcome::Violated)
}

/// The elements that a read returned.
fn read(history: &OpHistory, operation: &workloads::Operation) -> Vec<Json> {
    match history.asked.values.json(operation.value) {
        Json::Array(items) => items,
        _ => Vec::new(),
    }
}

/// All successful reads.
fn reads(history: &OpHistory) -> Vec<&workloads::Operation> {
    let reads = history.asked.operations.iter();
    let reads = reads.filter(|read| read.function.is_read_only() && read.is_ok());
    reads.collect()
}

/// All additions of an element that did not fail.
fn adds<'a>(history: &'a OpHistory, element: &Json) -> Vec<&'a workloads::Operation> {
    let adds = history.asked.operations.iter();
    let adds = adds.filter(|add| {
        !add.function.returns_value()
            && add.outcome != Outcome::Fail
            && history.asked.values.is(add.value, element)
    });
    adds.collect()
}

fn times(list: &[Json], element: &Json) -> usize {
    list.iter().filter(|other| *other == element).count()
}

/// The reference verdicts for a set or a log: `lost`, `invented`, `doubled`, `stale`.
fn reference_violations(history: &OpHistory, model: Model, final_us: u64) -> [bool; 4] {
    let elements: Vec<Json> = (1..6).map(Json::from).collect();
    let reads = reads(history);
    let last: Vec<_> = reads
        .iter()
        .filter(|read| read.called_us >= final_us)
        .collect();
    let mut found = [false; 4];
    for element in &elements {
        let adds = adds(history, element);
        let acked: Vec<_> = adds.iter().filter(|add| add.is_ok()).collect();
        let in_the_end = last
            .iter()
            .map(|last| times(&read(history, last), element))
            .max();
        // An addition acknowledged after the last read was called may be missing from it.
        let last_us = last.iter().map(|last| last.called_us).max();
        let required = acked.iter().filter(|add| Some(add.returned_us) < last_us);
        let required = match model {
            Model::Set => required.count().min(1),
            _ => required.count(),
        };
        found[0] |= in_the_end.is_some_and(|times| times < required);
        for op in &reads {
            let has = times(&read(history, op), element);
            let before = adds.iter().any(|add| add.called_us <= op.returned_us);
            found[1] |= has > 0 && !before;
            let max = if model == Model::Set { 1 } else { adds.len() };
            found[2] |= has > max && !adds.is_empty();
            let is_required = acked.iter().any(|add| add.returned_us < op.called_us);
            found[3] |= has == 0 && is_required && (required == 0 || in_the_end != Some(0));
        }
    }
    found
}

/// Whether some order of the successful operations and a subset of the indeterminate ones explains every response.
fn brute_force(history: &OpHistory) -> bool {
    let operations: Vec<&workloads::Operation> = (history.asked.operations.iter())
        .filter(|op| op.is_ok() || (op.outcome == Outcome::Unknown && !op.function.is_read_only()))
        .collect();
    fn search(history: &OpHistory, rest: &[&workloads::Operation], set: &mut Vec<Json>) -> bool {
        if rest.iter().all(|op| !op.is_ok()) {
            return true;
        }
        (0..rest.len()).any(|index| {
            let op = rest[index];
            // No remaining operation may have returned before this one was called.
            if rest
                .iter()
                .any(|other| other.is_ok() && other.returned_us < op.called_us)
            {
                return false;
            }
            let mut others = rest.to_vec();
            others.remove(index);
            if op.function.is_read_only() {
                let mut found = read(history, op);
                let mut there = set.clone();
                found.sort_by_key(Json::as_u64);
                there.sort_by_key(Json::as_u64);
                there.dedup();
                return found == there && search(history, &others, set);
            }
            set.push(history.asked.values.json(op.value));
            let is = search(history, &others, set);
            set.pop();
            is
        })
    }
    search(history, &operations, &mut Vec::new())
}

proptest! {
    #![proptest_config(test_settings::seeded(2_000))]

    #[test]
    fn sets_and_logs_agree_with_the_reference(random_ops in random_ops(9), is_log: bool) {
        let model = if is_log { Model::Log } else { Model::Set };
        let run = build_run(model, &random_ops, false);
        let (evidence, result) = (run.parsed_history(), run.check());
        let wanted = reference_violations(&evidence, model, run.final_ms * 1_000);
        for (property, wanted) in ["lost", "invented", "doubled", "stale"].iter().zip(wanted) {
            prop_assert_eq!(is_violated(&result, property), wanted, "{} {:?}", property, result.reasons);
        }
    }

    #[test]
    fn a_set_is_linearizable_if_there_is_an_order(random_ops in random_ops(7)) {
        let run = build_run(Model::Set, &random_ops, false);
        let (evidence, result) = (run.parsed_history(), run.check());
        let any = result.violated().any(|name| name != "nodes-alive");
        prop_assert_eq!(any, !brute_force(&evidence), "{:?}", result.reasons);
    }

    #[test]
    #[ignore = "slow: full tier"]
    fn a_log_is_linearizable_if_the_search_says_so(random_ops in random_ops(8), unique: bool) {
        let run = build_run(Model::Log, &random_ops, unique);
        let result = run.check();
        let any = result.violated().any(|name| name != "nodes-alive");
        let history = super::export::as_history(&run, "log");
        let budget = Budget { bytes: 1 << 28, give_up: &|| false };
        let wanted = linearizability::judge(&history, &budget).verdict;
        prop_assert_eq!(any, wanted == Verdict::NotLinearizable, "{:?}", result.reasons);
    }

    #[test]
    fn queue_agrees_with_the_reference(random_ops in random_ops(9)) {
        let run = build_run(Model::Queue, &random_ops, false);
        let (evidence, result) = (run.parsed_history(), run.check());
        let takes: Vec<_> = (evidence.asked.operations.iter())
            .filter(|op| op.function == OpKind::Dequeue)
            .collect();
        let empty = takes.iter().filter(|op| {
            op.is_ok() && op.value.is_null() && op.called_us >= run.final_ms * 1_000
        });
        let empty = empty.max_by_key(|op| op.called_us);
        let empty_us = empty.map(|op| op.called_us);
        // Only dequeues called before the queue was found empty can have taken a missing element.
        let unknown = takes.iter().filter(|op| {
            op.outcome == Outcome::Unknown && empty.is_some_and(|empty| op.called_us <= empty.returned_us)
        });
        let unknown = unknown.count();
        let (mut missing, mut invented, mut doubled) = (0, false, false);
        for element in (1..6).map(Json::from) {
            let adds = adds(&evidence, &element);
            let acked = adds.iter().filter(|add| add.is_ok() && Some(add.returned_us) < empty_us).count();
            let taken = takes.iter().filter(|op| op.is_ok() && evidence.asked.values.is(op.value, &element));
            let out = taken.clone().count();
            missing += acked.saturating_sub(out);
            let is_invented = taken.clone().any(|op| !adds.iter().any(|add| add.called_us <= op.returned_us));
            // At some time, more copies had been dequeued than enqueued.
            let is_early = adds.iter().map(|add| add.called_us).any(|at_us| {
                let out = taken.clone().filter(|op| op.returned_us < at_us);
                out.count() > adds.iter().filter(|add| add.called_us < at_us).count()
            });
            doubled |= !adds.is_empty() && (out > adds.len() || (is_early && !is_invented));
            invented |= is_invented;
        }
        prop_assert_eq!(is_violated(&result, "lost"), missing > unknown);
        prop_assert_eq!(is_violated(&result, "invented"), invented);
        prop_assert_eq!(is_violated(&result, "doubled"), doubled);
    }

    #[test]
    fn counter_agrees_with_the_reference(random_ops in random_ops(9)) {
        let run = build_run(Model::Counter, &random_ops, false);
        let (evidence, result) = (run.parsed_history(), run.check());
        let by = |add: &workloads::Operation| add.value.as_int().unwrap_or(0);
        let adds: Vec<_> = (evidence.asked.operations.iter())
            .filter(|op| op.function == OpKind::Add && op.outcome != Outcome::Fail)
            .collect();
        let (mut too_much, mut least_missing) = (false, None);
        for read in reads(&evidence) {
            let max: i64 = adds.iter().filter(|a| a.called_us <= read.returned_us).map(|a| by(a)).sum();
            let sure = adds.iter().filter(|a| a.is_ok() && a.returned_us < read.called_us);
            let least: i64 = sure.map(|a| by(a)).sum();
            too_much |= by(read) > max;
            if read.called_us >= run.final_ms * 1_000 {
                let missing = least - by(read);
                least_missing = Some(least_missing.map_or(missing, |known: i64| known.min(missing)));
            }
        }
        prop_assert_eq!(is_violated(&result, "invented"), too_much);
        prop_assert_eq!(is_violated(&result, "lost"), least_missing.is_some_and(|missing| missing > 0));
    }
}
