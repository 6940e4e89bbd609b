//! The `watch` workload in the calibration matrix. Its watches have state, so it has a reference store of its own.

mod simulation;

use std::ops::Range;

use super::MatrixErrors;
use super::claims::claims;
use super::kafka::assert_export_agrees;
use crate::external::tests::outcome;
use crate::external::{check, read};
use crate::saved::history::{HistoryWriter, Line};
use crate::saved::result::{Outcome, Verdict};
use crate::system::Claim;
use crate::workload::{Call, Model, Return};
pub use simulation::simulate;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    DropsEvent,
    RepeatsEvent,
    ReordersEvents,
    /// An open watch goes back in time.
    Rewinds,
    ResumesEarly,
    ResumesLate,
    IgnoresKey,
    /// A watch skips the compacted revisions without an error.
    HidesCompaction,
    /// Compaction removes a deletion at the compaction revision itself.
    CompactsDeletion,
    EarlyProgress,
    ReusesRevision,
    DecreasesRevision,
    MisreportsRevision,
    FailsButApplies,
    KeepsDeletedKey,
    LosesTail,
    StaleRead,
    IgnoresDelete,
    Stalls,
}

/// Each bug, the check that must report it, and the checks that may also do so.
pub const BUGS: [(Bug, &str, &[&str]); 19] = [
    (Bug::DropsEvent, "watch-gap", &[]),
    (Bug::RepeatsEvent, "watch-order", &[]),
    (Bug::ReordersEvents, "watch-order", &["watch-gap"]),
    (Bug::Rewinds, "watch-order", &[]),
    (Bug::ResumesEarly, "watch-order", &[]),
    (Bug::ResumesLate, "watch-gap", &[]),
    (Bug::IgnoresKey, "watch-order", &[]),
    (Bug::HidesCompaction, "watch-gap", &[]),
    (Bug::CompactsDeletion, "watch-gap", &[]),
    (Bug::EarlyProgress, "watch-progress", &[]),
    (Bug::ReusesRevision, "revisions", &["watch-gap", "lost"]),
    (Bug::DecreasesRevision, "revisions", &["watch-gap", "lost"]),
    (Bug::MisreportsRevision, "revisions", &["watch-gap", "lost"]),
    (Bug::FailsButApplies, "invented", &["lost"]),
    // Reads show the key while deletes find it missing.
    (Bug::KeepsDeletedKey, "lost", &["linearizable"]),
    (Bug::LosesTail, "lost", &["linearizable"]),
    (Bug::StaleRead, "linearizable", &[]),
    (Bug::IgnoresDelete, "linearizable", &[]),
    (Bug::Stalls, "watch-stall", &[]),
];

fn correct_feeds(seeds: Range<u64>) {
    let mut errors = MatrixErrors::default();
    for seed in seeds {
        let (case, run) = (format!("seed {seed}"), simulate(None, seed));
        for (claim, result) in errors.check(&case, &run, &claims(Model::Watch)) {
            let mut tested = vec![
                "revisions",
                "invented",
                "watch-order",
                "watch-gap",
                "lost",
                "watch-stall",
            ];
            tested.extend((seed & 1 == 0).then_some("watch-progress"));
            let is_tested = |name: &&str| outcome(&result, name) == Some(Outcome::Holds);
            if result.verdict != Verdict::Pass || !tested.iter().all(is_tested) {
                errors.add(&case, claim, result.verdict_label(), &result);
            }
        }
        assert_export_agrees(&case, &run, seed);
    }
    errors.assert_none();
}

#[test]
fn correct_feeds_pass() {
    correct_feeds(0..4);
}

#[test]
#[ignore = "takes a minute"]
fn manual_correct_feeds_with_many_seeds() {
    correct_feeds(4..300);
}

#[test]
#[ignore = "slow: full tier"]
fn each_bug_violates_its_check() {
    let mut errors = MatrixErrors::default();
    for (seed, (bug, wanted, tolerated)) in (0..).zip(BUGS) {
        let (case, run) = (format!("{bug:?}"), simulate(Some(bug), seed));
        let mut broken = claims(Model::Watch);
        let needs_real_time = bug == Bug::DecreasesRevision || wanted == "linearizable";
        broken.retain(|claim| !needs_real_time || *claim == Claim::Linearizable);
        for (claim, result) in errors.check(&case, &run, &broken) {
            // A watch that skips the last change never catches up.
            let violated = result.violated().filter(|name| {
                *name == wanted || !(tolerated.contains(name) || *name == "watch-stall")
            });
            if !violated.eq([wanted]) {
                errors.add(&case, claim, &format!("not exactly {wanted}"), &result);
            }
        }
        assert_export_agrees(&case, &run, seed);
    }
    errors.assert_none();
}

#[test]
fn a_feed_that_delivers_nothing_does_not_pass() {
    let mut run = simulate(None, 1);
    run.lines.retain(|line| match line {
        Line::Call(Call { id, .. }) | Line::Return(Return { id, .. }) => {
            *id < simulation::OPERATIONS + 3
        }
        _ => true,
    });
    for line in &mut run.lines {
        if let Line::Return(response) = line
            && let Some(deliveries) = response
                .value
                .as_mut()
                .and_then(|it| it.get_mut("deliveries"))
        {
            for delivery in deliveries.as_array_mut().expect("a list") {
                delivery[1]["events"] = serde_json::json!([]);
            }
        }
    }
    assert_eq!(
        outcome(&run.check(), "watch-gap"),
        Some(Outcome::Inconclusive)
    );
    assert_export_agrees("silent", &run, 0);
}

/// Until `settle` is over, final reads that are behind may only lag.
#[test]
fn an_interrupted_run_is_never_violated() {
    let mut run = simulate(Some(Bug::LosesTail), 1);
    run.plan.claims = Some(Claim::Durable);
    let lines = run.all_lines();
    for kept in (10..lines.len()).rev().step_by(101) {
        let end = Line::End {
            at_us: 0,
            interrupted: true,
            circumstances: Default::default(),
        };
        let mut writer = HistoryWriter::new(Vec::new());
        (lines[..kept].iter().chain([&end])).for_each(|it| writer.write(it).expect("memory"));
        let history = read(&writer.finish().expect("memory")[..]).expect("a history");
        assert_eq!(
            check::judge(&history, &run.plan).violated().next(),
            None,
            "{kept}"
        );
    }
}
