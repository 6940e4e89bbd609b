//! Histories with a known truth: written out, judged by trying every order, or made by replicas that lag.

mod reference;

use std::collections::BTreeMap;

use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value as Json, json};

use super::*;
use crate::operations::history::{History, NEVER, NOBODY, Operation, Process};
use crate::operations::{End, Function, Outcome};

/// Session, what it does, key, value, and whether it surely happened.
type Op = (u32, Function, u32, Json, bool);

const END: End = End {
    last_reads_us: NEVER,
    is_complete: true,
    servers: 3,
    running: 3,
};

fn history(ops: &[Op]) -> History {
    let mut history = History::default();
    for client in 0..=ops.iter().map(|op| op.0).max().unwrap_or(0) {
        history.clients.push(format!("c{client}"));
        history.processes.push(Process { client, number: 0 });
    }
    for (at, (process, function, key, value, is_sure)) in (0..).zip(ops) {
        history.operations.push(Operation {
            called_us: 1000 * at,
            returned_us: 1000 * at + 9000,
            key: history.values.text(&format!("k{key}")),
            value: history.values.keep(value),
            error: crate::values::Datum::NOTHING,
            process: *process,
            server: NOBODY,
            function: *function,
            outcome: if *is_sure {
                Outcome::Ok
            } else {
                Outcome::Unknown
            },
        });
    }
    history
}

fn judged(model: Model, order: SessionOrder, ops: &[Op]) -> Vec<Checked> {
    checks(&Context::new(&history(ops), model, false, END), order)
}

fn violated(model: Model, order: SessionOrder, ops: &[Op]) -> String {
    let found = judged(model, order, ops).into_iter();
    let found = found.filter(|found| found.verdict() == Verdict::Violated);
    found
        .map(|found| found.property)
        .collect::<Vec<_>>()
        .join(" ")
}

/// `w0=1 r1=null | r0=1`: sessions that write and read keys.
fn script(model: Model, text: &str) -> Vec<Op> {
    let mut ops = Vec::new();
    for (session, words) in (0..).zip(text.split('|')) {
        for word in words.split_whitespace() {
            let function = model.functions()["rwc".find(&word[..1]).expect(word)];
            let value = serde_json::from_str(word[3..].trim_end_matches('?')).expect(word);
            ops.push((
                session,
                function,
                word[1..2].parse().expect(word),
                value,
                !word.ends_with('?'),
            ));
        }
    }
    ops
}

#[test]
fn each_guarantee_is_told_from_the_others() {
    use Model::{Log, Register, Set};
    for (model, text, broken) in [
        (Register, "w0=1 r0=null", "read-your-writes"),
        (Register, "w0=1 w0=2 r0=1", "read-your-writes"),
        (Register, "w0=1 w0=2 | r0=2 r0=1", "monotonic-reads"),
        (Register, "w0=1 | w0=2 | r0=1 r0=2 r0=1", "monotonic-reads"),
        (Register, "w0=1 w1=2 | r1=2 r0=null", "monotonic-writes"),
        (
            Register,
            "w0=1 | r0=1 w1=2 | r1=2 r0=null",
            "writes-follow-reads",
        ),
        (
            Register,
            "w0=1 | r0=1 w0=2 | r0=2 r0=1",
            "writes-follow-reads",
        ),
        (Register, "w0=1 r1=null | w1=2 r0=null", ""),
        (Register, "w0=1 | c0=[1,2] | c0=[1,3]", ""),
        (Set, "w0=1 r0=[]", "read-your-writes"),
        (Set, "w0=1 | r0=[1] r0=[]", "monotonic-reads"),
        (Set, "w0=1 w0=2? | r0=[2]", "monotonic-writes"),
        (Set, "w0=1 | r0=[1] w0=2 | r0=[2]", "writes-follow-reads"),
        (Set, "w0=1 r0=[1] | w0=2 r0=[2]", ""),
        (Log, "w0=1 | w0=2 | r0=[1,2] r0=[2,1]", "monotonic-reads"),
        (Log, "w0=1 | w0=2 | r0=[2] r0=[1,2]", ""),
        (Log, "w0=1 w0=2 r0=1", "read-your-writes"),
        (Log, "w0=1 | w0=2 | r0=2 r0=1", "monotonic-reads"),
        (Log, "w0=1 | w0=2 | r0=[1,2] r0=1", "monotonic-reads"),
        (Log, "w0=1 | w0=2 | r0=2 r0=[1]", "monotonic-reads"),
        (Log, "w0=1 w0=2 | r0=[2,1]", "monotonic-writes"),
        (Log, "w0=1 | r0=[1] w0=2 | r0=[2,1]", "writes-follow-reads"),
    ] {
        let ops = script(model, text);
        assert_eq!(
            violated(model, SessionOrder::Session, &ops),
            broken,
            "{text}"
        );
        assert_eq!(
            violated(model, SessionOrder::Sequential, &ops),
            "sequential",
            "{text}"
        );
        for guarantee in Guarantee::ALL {
            let alone = judged(model, SessionOrder::Only(guarantee), &ops)[0].verdict();
            match (
                guarantee.word() == broken,
                model == Register && guarantee.is_of_writes(),
            ) {
                (true, true) => assert_eq!(alone, Verdict::Undecided, "{text}"),
                (true, false) => assert_eq!(alone, Verdict::Violated, "{text}"),
                (false, _) => assert_ne!(alone, Verdict::Violated, "{text}"),
            }
        }
    }
}

#[test]
fn what_shows_nothing_is_undecided() {
    for text in [
        "w0=1 w0=2",
        "w0=1 | r0=1",
        "w0=1? r0=null",
        "r0=null r0=null",
        "w1=1 r0=null r0=null",
    ] {
        for order in [SessionOrder::Session, SessionOrder::Sequential] {
            let found = judged(Model::Register, order, &script(Model::Register, text));
            assert_eq!(found[0].verdict(), Verdict::Undecided, "{text}");
        }
    }
}

#[test]
fn a_session_may_add_an_element_again() {
    for (text, verdict) in [
        ("w0=1 w0=1 r0=[1]", Verdict::Holds),
        ("w0=1 w0=2 w0=1 r0=[1,2] | r0=[1]", Verdict::Holds),
        ("w0=1 w0=1 r0=[]", Verdict::Violated),
    ] {
        for order in [SessionOrder::Session, SessionOrder::Sequential] {
            let found = judged(Model::Set, order, &script(Model::Set, text));
            assert_eq!(found[0].verdict(), verdict, "{text}");
        }
    }
}

#[test]
fn only_constrained_reads_count_as_comparisons() {
    use Model::{Register, Set};
    for (model, text, counts) in [
        (Register, "w0=1 r0=1 r1=null", [1, 0, 0, 0]),
        (Register, "w0=1 | r0=null r0=null r0=1 r0=1", [0, 3, 0, 0]),
        (Register, "w0=1 w1=2 | r1=2 r0=1", [0, 0, 2, 0]),
        (Register, "w0=1 | r0=1 w1=2 | r1=2 r0=1", [0, 0, 0, 2]),
        (Register, "w0=1 | r0=null w1=2 | r1=2 r0=1", [0, 0, 0, 0]),
        (Set, "w0=1 w0=2 | r0=[1] | r0=[1,2]", [0, 0, 1, 0]),
        (Set, "w0=1 | r0=[1] w0=2 | r0=[1,2] r0=[1,2]", [0, 1, 0, 2]),
    ] {
        let found = judged(model, SessionOrder::Session, &script(model, text));
        let found: Vec<u64> = found.iter().map(Checked::comparisons).collect();
        assert_eq!(found, counts, "{text}");
    }
}

#[test]
fn the_length_of_a_log_is_not_taken_for_an_empty_log() {
    let verdict = |text: &str| {
        let ops = script(Model::Log, text);
        judged(Model::Log, SessionOrder::Session, &ops)[0].verdict()
    };
    assert_eq!(verdict("w0=1 r0=1"), Verdict::Holds);
    // The length is stale, and does not show which appends it counts.
    let writes: String = (2..20).map(|value| format!("w0={value} ")).collect();
    assert_eq!(
        verdict(&format!("{writes} | w0=1 r0=1")),
        Verdict::Undecided
    );
}

#[test]
fn final_reads_count_for_their_session() {
    let ops = script(Model::Register, "w0=2? | w0=1 r0=1 r0=2 r0=1");
    let history = history(&ops);
    let end = End {
        last_reads_us: history.operations[4].called_us,
        ..END
    };
    let context = Context::new(&history, Model::Register, false, end);
    for order in [SessionOrder::Session, SessionOrder::Sequential] {
        let found = checks(&context, order);
        let is_violated = |check: &Checked| check.verdict() == Verdict::Violated;
        assert!(found.iter().any(is_violated), "{found:?}");
    }
}

/// Sessions that each read the first write of the session before, write twice, and end with an indeterminate write.
fn short_sessions(sessions: u32) -> Vec<Op> {
    let session = |number: u32| {
        let (read, first) = (json!((3 * number).checked_sub(3)), 3 * number);
        let write = |nth: u32| (number, Function::Write, 0, json!(first + nth), nth < 2);
        let read = (number, Function::Read, 0, read, true);
        [read, write(0), write(1), write(2)]
    };
    (0..sessions).flat_map(session).collect()
}

#[test]
fn the_work_does_not_grow_with_the_number_of_sessions() {
    let ops = short_sessions(10_000);
    let found = judged(Model::Register, SessionOrder::Session, &ops);
    let verdicts: Vec<Verdict> = found.iter().map(|check| check.verdict()).collect();
    assert!(verdicts.contains(&Verdict::Holds), "{found:?}");
    assert!(found.iter().all(|check| check.is_silent()), "{found:?}");
}

#[test]
fn a_deadline_ends_the_search() {
    let history = history(&short_sessions(50_000));
    let mut context = Context::new(&history, Model::Register, false, END);
    context.set_deadline(Instant::now());
    let found = checks(&context, SessionOrder::Only(Guarantee::MonotonicWrites));
    assert_eq!(found[0].verdict(), Verdict::Undecided, "{found:?}");
    assert!(found[0].undecided[0].contains("time budget"), "{found:?}");
}

#[test]
fn a_violation_is_told_by_what_it_takes() {
    let ops = script(
        Model::Set,
        "w0=7 w0=1 | r0=[7] r0=[7,1] w0=2 w0=3 | r0=[7] r0=[7,2,3]",
    );
    let found = judged(
        Model::Set,
        SessionOrder::Only(Guarantee::WritesFollowReads),
        &ops,
    );
    let violation = &found[0].violations[0];
    assert_eq!(violation.operations, [7, 4, 3, 1]);
    let last = violation.message.lines().last();
    assert_eq!(last, Some("c2: read with 2 without 1 at 0.007 s"));
}

type State = BTreeMap<u32, Vec<Json>>;

fn read(model: Model, writes: &[Json]) -> Json {
    let mut all = writes.to_vec();
    match model {
        Model::Register => return all.pop().unwrap_or_default(),
        Model::Set => all.sort_by_key(Json::as_i64),
        _ => {}
    }
    all.into()
}

/// Tries every order.
fn has_order(model: Model, left: &[&Op], state: &State) -> bool {
    let is_next = |at: &usize| left[..*at].iter().all(|op| op.0 != left[*at].0);
    left.iter().all(|op| !op.4)
        || (0..left.len()).filter(is_next).any(|at| {
            let (_, function, key, value, _) = left[at];
            let mut state = state.clone();
            let writes = state.entry(*key).or_default();
            let (found, written) = match function {
                Function::Read => (Some(value), None),
                Function::Cas => (Some(&value[0]), Some(&value[1])),
                _ => (None, Some(value)),
            };
            let fits = found.is_none_or(|found| *found == read(model, writes));
            writes.extend(written.cloned());
            fits && has_order(model, &[&left[..at], &left[at + 1..]].concat(), &state)
        })
}

/// Sessions that read a log which lags, as ZooKeeper's do. With a chance of `wrong` a read forgets how far its session was.
fn lagging(
    model: Model,
    rng: &mut ChaCha8Rng,
    (count, sessions, values): (u32, u32, u32),
    wrong: f64,
) -> Vec<Op> {
    let mut log: Vec<(u32, Json)> = Vec::new();
    let mut known = vec![0; sessions as usize];
    let mut ops = Vec::new();
    for number in 0..count {
        let (session, key) = (
            rng.random_range(0..sessions),
            rng.random_range(0..sessions / 2),
        );
        let function = model.functions()[rng.random_range(0..4) % model.functions().len()];
        let known = &mut known[session as usize];
        *known = match function {
            _ if rng.random_bool(wrong) => rng.random_range(0..=log.len()),
            Function::Read => rng.random_range(*known..=log.len()),
            _ => log.len(),
        };
        let writes = log[..*known]
            .iter()
            .filter(|(of, _)| *of == key)
            .map(|(_, value)| value);
        let found = match model {
            Model::Register => writes.clone().next_back().cloned().unwrap_or_default(),
            _ => read(model, &writes.cloned().collect::<Vec<_>>()),
        };
        let new = json!(number % values);
        if function != Function::Read {
            log.push((key, new.clone()));
            *known = log.len();
        }
        let value = match function {
            Function::Read => found,
            Function::Cas => json!([found, new]),
            _ => new,
        };
        ops.push((session, function, key, value, true));
    }
    // They are called in another order than they take effect in.
    for near in ops.chunks_mut(10) {
        let mut ranks: Vec<u32> = (0..sessions).collect();
        ranks.shuffle(rng);
        near.sort_by_key(|op| ranks[op.0 as usize]);
    }
    ops
}

#[test]
#[ignore = "slow: full tier"]
fn small_histories_are_judged_as_by_trying_every_order() {
    let mut verdicts = [0, 0];
    for seed in 0..6000 {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let kinds = [
            (Model::Register, 99),
            (Model::Register, 3),
            (Model::Set, 99),
            (Model::Log, 99),
        ];
        let (model, values) = kinds[seed as usize % kinds.len()];
        let mut ops = lagging(model, rng, (10, 4, values), 0.5);
        ops[9].4 = ops[9].1 == Function::Read || rng.random();
        let is_right = has_order(model, &ops.iter().collect::<Vec<_>>(), &State::new());
        verdicts[usize::from(is_right)] += 1;
        let found = violated(model, SessionOrder::Sequential, &ops);
        assert_eq!(found.is_empty(), is_right, "seed {seed}: {ops:?}");
        if is_right {
            assert_eq!(
                violated(model, SessionOrder::Session, &ops),
                "",
                "seed {seed}"
            );
        }
    }
    assert!(verdicts.iter().all(|&count| count > 1000), "{verdicts:?}");
}

/// All four guarantees by their definition: what leads to a read is no newer than what it found.
fn is_causal(ops: &[Op]) -> bool {
    let all = || (0..ops.len()).flat_map(|one| (0..ops.len()).map(move |other| (one, other)));
    let close = |before: &mut Vec<Vec<bool>>| {
        for over in 0..ops.len() {
            all().for_each(|(one, other)| {
                before[one][other] |= before[one][over] && before[over][other]
            });
        }
    };
    let meets = |write: usize, read: usize| {
        (ops[write].1, ops[read].1, ops[write].2) == (Function::Write, Function::Read, ops[read].2)
    };
    let source =
        |read| (0..ops.len()).find(|&write| meets(write, read) && ops[write].3 == ops[read].3);
    let mut before = vec![vec![false; ops.len()]; ops.len()];
    for (one, other) in all() {
        before[one][other] =
            (one < other && ops[one].0 == ops[other].0) || source(other) == Some(one);
    }
    close(&mut before);
    let mut older = before.clone();
    for (write, read) in all().filter(|&(write, read)| meets(write, read) && before[write][read]) {
        let Some(source) = source(read) else {
            return false;
        };
        older[write][source] |= write != source;
    }
    close(&mut older);
    (0..ops.len()).all(|op| !older[op][op])
}

#[test]
#[ignore = "slow: full tier"]
fn all_guarantees_of_registers_are_judged_as_by_their_definition() {
    let mut verdicts = [0, 0];
    for seed in 0..3000 {
        let mut ops = lagging(
            Model::Register,
            &mut ChaCha8Rng::seed_from_u64(seed),
            (20, 5, 99),
            0.3,
        );
        for op in ops.iter_mut().filter(|op| op.1 == Function::Cas) {
            (op.1, op.3) = (Function::Write, op.3[1].take());
        }
        let found = violated(Model::Register, SessionOrder::Session, &ops);
        assert_eq!(found.is_empty(), is_causal(&ops), "seed {seed}: {ops:?}");
        verdicts[usize::from(found.is_empty())] += 1;
    }
    assert!(verdicts.iter().all(|&count| count > 500), "{verdicts:?}");
}

#[test]
#[ignore = "slow: full tier"]
fn long_histories_are_decided_and_their_violations_are_small() {
    for (model, count) in [(Model::Register, 30_000), (Model::Log, 2000)] {
        for order in [SessionOrder::Session, SessionOrder::Sequential] {
            let rng = &mut ChaCha8Rng::seed_from_u64(1);
            let mut ops = lagging(model, rng, (count, 12, u32::MAX), 0.0);
            for found in judged(model, order, &ops) {
                assert_eq!(found.verdict(), Verdict::Holds, "{found:?}");
            }
            let mut reads = ops
                .iter_mut()
                .filter(|op| (op.1, op.2) == (Function::Read, 0));
            let early = reads.nth(50).expect("a read").3.clone();
            reads.nth_back(20).expect("a read").3 = early;
            let found = judged(model, order, &ops);
            let violation = found.iter().find_map(|found| found.violations.first());
            assert!(
                violation.is_some_and(|one| one.operations.len() <= 10),
                "{found:?}"
            );
        }
    }
}
