//! Tests of the verdict of merged shards, which must not depend on their order.

use super::*;
use crate::explore::summary::Finding;
use crate::explore::summary::evidence::{ModeStatus, Suspicion, Symptom, UndecidedRun};

/// A change to a shard that passes.
type Change = fn(&mut Exploration);

const MODE: &str = "kafka with groups";

/// Missing evidence, which another shard can supply.
const GAPS: [(&str, Change); 5] = [
    ("undecided check", |it| it.evidence.decisions[0].decided = 0),
    ("untried kind", |it| {
        it.evidence.untried_kinds = ["kill".to_owned()].into()
    }),
    ("untried mode", |it| {
        it.evidence.modes = [(MODE.to_owned(), ModeStatus::Untried)].into()
    }),
    ("untried workload", |it| {
        it.untried_workloads.push("log".to_owned())
    }),
    ("no useful run", |it| it.runs.with_evidence = 0),
];

/// Doubts, which no other shard can clear.
const DOUBTS: [(&str, Change); 6] = [
    ("undecided run", |it| {
        let (run, reason) = ("run-1".to_owned(), "cancelled".to_owned());
        it.evidence.undecided_run = Some(UndecidedRun { run, reason });
    }),
    ("stopped writes", |it| {
        suspect(it, "run-2", Symptom::WritesStopped)
    }),
    ("late recovery", |it| {
        suspect(it, "run-3", Symptom::LateRecovery)
    }),
    ("missed storage", |it| {
        it.missed_storage = Some("data in /var".to_owned())
    }),
    ("omission", |it| {
        it.omissions.push("unread assertions".to_owned())
    }),
    ("unavailable kind", |it| {
        it.kind_mut("kill").status = KindStatus::Unavailable
    }),
];

fn suspect(shard: &mut Exploration, run: &str, symptom: Symptom) {
    shard.evidence.suspicions.push(Suspicion {
        run: Some(run.to_owned()),
        kind: None,
        symptom,
        repetition_s: None,
    });
}

/// Two different shards that each pass.
fn shards() -> [Exploration; 2] {
    [1, 2].map(|seed| {
        let mut explorer = calibrated(described(3, "survives: [kill]"), seed);
        record_search(&mut explorer, 5, |plan| result(plan, Outcome::Holds));
        let mut shard = explorer.report;
        shard.evidence.modes = [(MODE.to_owned(), ModeStatus::Used)].into();
        assert_eq!(shard.verdict(), Verdict::Pass, "{:?}", shard.reasons());
        shard
    })
}

/// The verdict and the number of its reasons, after a change to each shard. Asserts that both orders agree.
fn merged(shards: &[Exploration; 2], changes: [Change; 2]) -> (Verdict, usize) {
    let [forward, backward] = [[0, 1], [1, 0]].map(|order| {
        let [mut sum, other] = order.map(|index| {
            let mut shard = shards[index].clone();
            changes[index](&mut shard);
            shard
        });
        sum.merge(other);
        let mut reasons = sum.reasons();
        reasons.sort();
        (sum.verdict(), reasons)
    });
    assert_eq!(forward, backward);
    (forward.0, forward.1.len())
}

#[test]
fn a_gap_remains_only_if_both_shards_have_it() {
    let shards = shards();
    for (name, gap) in GAPS {
        for (other_name, other) in GAPS {
            let expected = match name == other_name {
                true => (Verdict::Inconclusive, 1),
                false => (Verdict::Pass, 0),
            };
            assert_eq!(
                merged(&shards, [gap, other]),
                expected,
                "{name}, {other_name}"
            );
        }
    }
}

#[test]
fn each_doubt_of_either_shard_remains_once() {
    let shards = shards();
    for (name, doubt) in DOUBTS {
        let alone = merged(&shards, [doubt, |_| {}]);
        assert_eq!(alone, (Verdict::Inconclusive, 1), "{name}");
        for (other_name, other) in DOUBTS {
            let reasons = if name == other_name { 1 } else { 2 };
            let both = merged(&shards, [doubt, other]);
            assert_eq!(
                both,
                (Verdict::Inconclusive, reasons),
                "{name}, {other_name}"
            );
        }
    }
}

#[test]
fn a_violation_in_either_shard_decides_the_verdict() {
    fn lose(shard: &mut Exploration, origin: Origin) {
        let finding = Finding::new("lost", "lost".to_owned(), origin);
        shard.findings.push(finding);
    }
    let shards = shards();
    let unclaimed: (&str, Change) = ("unclaimed loss", |it| lose(it, Origin::Unclaimed));
    for (name, other) in GAPS.into_iter().chain(DOUBTS).chain([unclaimed]) {
        let found = merged(&shards, [|it| lose(it, Origin::Search), other]);
        assert_eq!(found, (Verdict::Violated, 1), "{name}");
    }
}
