//! Compares the fast checks of the guarantees with their definitions, on random histories.

use super::*;

const MAX_KEYS: usize = 4;

/// A relation on the operations of a history, and on the initial write of each key.
#[derive(Clone)]
struct Relation(Vec<u128>);

impl Relation {
    fn add(&mut self, from: usize, to: usize) {
        self.0[from] |= 1 << to;
    }

    fn has(&self, from: usize, to: usize) -> bool {
        self.0[from] >> to & 1 == 1
    }

    fn transitive_close(&mut self) {
        for over in 0..self.0.len() {
            for from in 0..self.0.len() {
                if self.has(from, over) {
                    self.0[from] |= self.0[over];
                }
            }
        }
    }
}

fn pairs(count: usize) -> impl Iterator<Item = (usize, usize)> {
    (0..count).flat_map(move |one| (0..count).map(move |other| (one, other)))
}

/// The value that an operation reads (`part` 0) or writes (`part` 1).
fn value(op: &Op, part: usize) -> &Json {
    match op.1 {
        OpKind::Cas => &op.3[part],
        _ => &op.3,
    }
}

/// Tries every choice of sources for the operations after those that have `sources` already.
fn registers_satisfy(ops: &[Op], guarantees: &[Guarantee], sources: &[Option<usize>]) -> bool {
    let Some(op) = ops.get(sources.len()) else {
        return sources_satisfy(ops, guarantees, sources);
    };
    let satisfy = |source| registers_satisfy(ops, guarantees, &[sources, &[source]].concat());
    if op.1 == OpKind::Write {
        return satisfy(None);
    }
    let is_source = |&at: &usize| {
        ops[at].1 != OpKind::Read && ops[at].2 == op.2 && value(&ops[at], 1) == value(op, 0)
    };
    let initial = value(op, 0).is_null().then_some(ops.len() + op.2 as usize);
    let candidates: Vec<usize> = (0..ops.len()).filter(is_source).chain(initial).collect();
    // More sources only add constraints, so a choice that fails already need not be completed.
    let padded = [sources, &vec![None; ops.len() - sources.len()]].concat();
    (candidates.len() == 1 || sources_satisfy(ops, guarantees, &padded))
        && candidates.into_iter().map(Some).any(satisfy)
}

/// Lists every constraint on the order of writes, and looks for a cycle.
fn sources_satisfy(ops: &[Op], guarantees: &[Guarantee], sources: &[Option<usize>]) -> bool {
    let [your_writes, monotonic_reads, monotonic_writes, follow_reads] =
        Guarantee::ALL.map(|guarantee| guarantees.contains(&guarantee));
    let writes = |at: usize| ops[at].1 != OpKind::Read;
    let initial = |at: usize| ops.len() + ops[at].2 as usize;
    let mut past = Relation(vec![0; ops.len() + MAX_KEYS]);
    let mut older = past.clone();
    for (earlier, later) in pairs(ops.len()) {
        if earlier >= later || ops[earlier].0 != ops[later].0 {
            continue;
        }
        let (after_reads, after_writes) = match writes(later) {
            true => (follow_reads, monotonic_writes),
            false => (monotonic_reads, your_writes),
        };
        let written = writes(earlier).then_some(earlier);
        let required = |reads: bool, writes: bool| {
            let read = sources[earlier].filter(|_| reads);
            read.into_iter().chain(written.filter(|_| writes))
        };
        if monotonic_writes || follow_reads {
            required(after_reads, after_writes).for_each(|write| past.add(write, later));
        }
        if ops[earlier].2 == ops[later].2 {
            if writes(earlier) && writes(later) {
                older.add(earlier, later);
            }
            for write in required(monotonic_reads, your_writes) {
                if let Some(source) = sources[later].filter(|&source| source != write) {
                    older.add(write, source);
                }
            }
        }
    }
    for (at, source) in sources.iter().enumerate() {
        source.iter().for_each(|&source| past.add(source, at));
        older.add(initial(at), at);
    }
    past.transitive_close();
    for (write, read) in pairs(ops.len()) {
        let is_seen = writes(write) && ops[write].2 == ops[read].2 && past.has(write, read);
        if let Some(source) = sources[read].filter(|&source| is_seen && source != write) {
            older.add(write, source);
        }
    }
    for (older, past) in older.0.iter_mut().zip(&past.0) {
        *older |= past;
    }
    older.transitive_close();
    (0..older.0.len()).all(|node| !older.has(node, node))
}

/// Moves some operations to new sessions, as after a reconnect.
fn reconnect(ops: &mut [Op], rng: &mut ChaCha8Rng) {
    let mut sessions: Vec<u32> = (0..8).collect();
    for (fresh, op) in (8..).zip(ops) {
        let session = &mut sessions[op.0 as usize];
        if rng.random_bool(0.1) {
            *session = fresh;
        }
        op.0 = *session;
    }
}

#[test]
fn register_guarantees_match_the_reference() {
    let mut verdicts = [0, 0];
    for seed in 0..3000 {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let size = (rng.random_range(10..50), rng.random_range(4..8), u32::MAX);
        let anomaly_rate = [0.05, 0.15, 0.4][seed as usize % 3];
        let mut ops = lagging(Model::Register, rng, size, anomaly_rate);
        if rng.random() {
            for op in ops.iter_mut().filter(|op| op.1 == OpKind::Cas) {
                (op.1, op.3) = (OpKind::Write, op.3[1].take());
            }
        }
        // Decouple call order from write order, so that several rounds are needed.
        if rng.random() {
            ops.sort_by_key(|op| op.0);
        }
        reconnect(&mut ops, rng);
        let mut guarantees = Guarantee::ALL.to_vec();
        guarantees.retain(|_| rng.random_bool(0.7));
        let holds = registers_satisfy(&ops, &guarantees, &[]);
        verdicts[usize::from(holds)] += 1;
        let history = history(&ops);
        let context = Context::new(&history, Model::Register, false, END);
        let steps = SessionSteps::new(&context);
        let tiny = ScanSize {
            batch: rng.random_range(1..4),
            margin: 0,
        };
        for scan in [tiny, ScanSize::DEFAULT] {
            let demand = Requirement::Guarantees(&guarantees);
            let fits = registers::satisfies(&steps, demand, scan, &WorkBudget::new(None));
            assert_eq!(fits, Some(holds), "seed {seed}, {scan:?}, {guarantees:?}");
        }
    }
    assert!(verdicts.iter().all(|&count| count > 500), "{verdicts:?}");
}

/// A short history in which about half of the writes are deletes, values may repeat, and some outcomes are unknown.
fn with_deletes(rng: &mut ChaCha8Rng) -> Vec<Op> {
    let values = [2, 4, 99][rng.random_range(0..3)];
    let size = (rng.random_range(6..12), rng.random_range(2..5), values);
    let mut ops = lagging(Model::Register, rng, size, 0.6);
    let delete_if_even = |value: &mut Json| {
        if value
            .as_u64()
            .is_some_and(|number| number.is_multiple_of(2))
        {
            *value = Json::Null;
        }
    };
    let has_cas = rng.random_bool(0.5);
    for op in &mut ops {
        if op.1 == OpKind::Cas && !has_cas {
            (op.1, op.3) = (OpKind::Write, op.3[1].take());
        }
        match op.3.as_array_mut() {
            Some(pair) => pair.iter_mut().for_each(delete_if_even),
            None => delete_if_even(&mut op.3),
        }
        op.4 = op.1 == OpKind::Read || rng.random_bool(0.85);
    }
    if rng.random() {
        ops.sort_by_key(|op| op.0);
    }
    // An indeterminate write that its session outlives is a session of its own.
    for at in 0..ops.len() {
        if !ops[at].4 && ops[at + 1..].iter().any(|later| later.0 == ops[at].0) {
            ops[at].0 = 8 + at as u32;
        }
    }
    ops
}

/// Tries every subset of the indeterminate operations from index `from` on.
fn some_outcome_satisfies(ops: &[Op], guarantees: &[Guarantee], from: usize) -> bool {
    let Some(at) = (from..ops.len()).find(|&at| !ops[at].4) else {
        return registers_satisfy(ops, guarantees, &[]);
    };
    some_outcome_satisfies(ops, guarantees, at + 1)
        || some_outcome_satisfies(&[&ops[..at], &ops[at + 1..]].concat(), guarantees, at)
}

fn compare_histories_with_deletes(seeds: u64) {
    let mut verdicts = [[0, 0]; 2];
    for seed in 0..seeds {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let ops = with_deletes(rng);
        let mut guarantees = Guarantee::ALL.to_vec();
        guarantees.retain(|_| rng.random_bool(0.8));
        let is_sequential = brute_force(Model::Register, &Vec::from_iter(&ops), &State::new());
        let holds = some_outcome_satisfies(&ops, &guarantees, 0);
        let mut history = history(&ops);
        // Short operations make real time mislead the guess.
        let duration_us = rng.random_range(0..6000);
        for operation in &mut history.operations {
            operation.returned_us = operation.called_us + duration_us;
        }
        let context = Context::new(&history, Model::Register, false, END);
        let steps = SessionSteps::new(&context);
        let scan = ScanSize {
            batch: rng.random_range(1..4),
            margin: rng.random_range(0..6),
        };
        let cases = [
            (Requirement::Sequential, is_sequential),
            (Requirement::Guarantees(&guarantees), holds),
        ];
        for ((demand, expected), verdicts) in cases.into_iter().zip(&mut verdicts) {
            verdicts[usize::from(expected)] += 1;
            let satisfies =
                |steps| registers::satisfies(steps, demand, scan, &WorkBudget::new(None));
            assert_eq!(
                satisfies(&steps),
                Some(expected),
                "seed {seed}, {demand:?}: {ops:?}"
            );
            // Minimization relies on this.
            let removed = rng.random_range(0..ops.len());
            let rest = steps.without(removed..removed + 1);
            assert!(
                !expected || satisfies(&rest) == Some(true),
                "seed {seed}, {demand:?}"
            );
            if !expected {
                assert!(
                    !explain(&steps, demand, "").operations.is_empty(),
                    "seed {seed}"
                );
            }
        }
    }
    println!("violated and satisfied, for sequential and for the guarantees: {verdicts:?}");
    let mut counts = verdicts.iter().flatten();
    assert!(counts.all(|&count| count > seeds / 20), "{verdicts:?}");
}

#[test]
fn histories_with_deletes_match_the_reference() {
    compare_histories_with_deletes(500);
}

#[test]
#[ignore = "manual: takes minutes"]
fn manual_many_histories_with_deletes_match_the_reference() {
    compare_histories_with_deletes(200_000);
}

#[test]
fn the_size_of_a_batch_changes_no_verdict() {
    let mut verdicts = [0, 0];
    for seed in 0..40 {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let mut ops = lagging(Model::Register, rng, (1200, 8, u32::MAX), 0.002);
        for op in ops.iter_mut().filter(|op| op.1 == OpKind::Cas) {
            (op.1, op.3) = (OpKind::Write, op.3[1].take());
        }
        ops.chunks_mut(400)
            .for_each(|ops| ops.sort_by_key(|op| op.0));
        reconnect(&mut ops, rng);
        let history = history(&ops);
        let context = Context::new(&history, Model::Register, false, END);
        let steps = SessionSteps::new(&context);
        let fits = |scan| {
            let demand = Requirement::Guarantees(&Guarantee::ALL);
            registers::satisfies(&steps, demand, scan, &WorkBudget::new(None)).expect("a verdict")
        };
        // A margin that spans the history lists all constraints in the first round.
        let exhaustive = fits(ScanSize {
            batch: 7,
            margin: 10 * ops.len(),
        });
        assert_eq!(fits(ScanSize::DEFAULT), exhaustive, "seed {seed}");
        verdicts[usize::from(exhaustive)] += 1;
    }
    assert!(verdicts.iter().all(|&count| count > 5), "{verdicts:?}");
}

/// Compares every pair of operations of a session with every read.
fn collections_satisfy(model: Model, ops: &[Op], guarantee: Guarantee) -> bool {
    let elements = |op: &Op| match op.1 {
        OpKind::Read => op.3.as_array().expect("a list").clone(),
        _ => vec![op.3.clone()],
    };
    let position = |read: &Op, element: &Json| {
        let all = read.3.as_array().expect("a list");
        all.iter().position(|other| other == element)
    };
    pairs(ops.len()).all(|(earlier, later)| {
        let (first, second) = (&ops[earlier], &ops[later]);
        let applies = match (first.1 == OpKind::Read, second.1 == OpKind::Read) {
            (false, true) => Guarantee::ReadYourWrites,
            (true, true) => Guarantee::MonotonicReads,
            (false, false) => Guarantee::MonotonicWrites,
            (true, false) => Guarantee::WritesFollowReads,
        };
        if earlier >= later || (first.0, first.2) != (second.0, second.2) || applies != guarantee {
            return true;
        }
        let required = elements(first);
        let positions = |read: &Op| -> Option<Vec<usize>> {
            required
                .iter()
                .map(|element| position(read, element))
                .collect()
        };
        if !guarantee.constrains_writes() {
            return positions(second).is_some_and(|found| model == Model::Set || found.is_sorted());
        }
        let mut reads = ops.iter().filter(|op| op.1 == OpKind::Read);
        reads.all(|read| {
            position(read, &second.3).is_none_or(|end| {
                let precede = |found: Vec<usize>| found.iter().all(|&at| at < end);
                positions(read).is_some_and(|found| model == Model::Set || precede(found))
            })
        })
    })
}

#[test]
fn each_guarantee_of_sets_and_logs_is_decided_as_by_its_definition() {
    let mut verdicts = [[0, 0]; 4];
    for seed in 0..1500 {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let model = [Model::Set, Model::Log][seed as usize % 2];
        let size = (rng.random_range(10..40), rng.random_range(2..6), u32::MAX);
        let mut ops = lagging(model, rng, size, 0.05);
        for read in ops.iter_mut().filter_map(|op| op.3.as_array_mut()) {
            if read.len() > 1 && rng.random_bool(0.15) {
                let at = rng.random_range(1..read.len());
                match rng.random() {
                    true => drop(read.remove(at - 1)),
                    false => read.swap(at - 1, at),
                }
            }
        }
        reconnect(&mut ops, rng);
        let history = history(&ops);
        let context = Context::new(&history, model, false, END);
        let steps = SessionSteps::new(&context);
        for (guarantee, verdicts) in Guarantee::ALL.into_iter().zip(&mut verdicts) {
            let holds = collections_satisfy(model, &ops, guarantee);
            verdicts[usize::from(holds)] += 1;
            let fits = satisfies(
                &steps,
                Requirement::Guarantees(&[guarantee]),
                &WorkBudget::new(None),
            );
            assert_eq!(fits, Some(holds), "seed {seed}, {guarantee:?}: {ops:?}");
        }
    }
    let mut counts = verdicts.iter().flatten();
    assert!(counts.all(|&count| count > 100), "{verdicts:?}");
}
