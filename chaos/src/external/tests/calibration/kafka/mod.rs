//! The `kafka` workload of external systems in the calibration matrix. Its consumers have state and its transactions take
//! several steps, so it has a reference broker of its own. The other stores cover Maelstrom's form of the workload.

mod broker;
mod histories;
mod simulation;

use std::ops::Range;

use super::MatrixErrors;
use super::claims::claims;
use crate::external::check::{Context, judge_context};
use crate::external::export;
use crate::external::import::{self, Request};
use crate::external::tests::{SyntheticRun, outcome};
use crate::saved::history::export::Format;
use crate::saved::result::{Outcome, RunResult, Verdict};
use crate::system::Claim;
use crate::workload::{Model, Workload};
use simulation::simulate;

#[derive(Debug, Clone, Copy)]
struct Setup {
    subscribes: bool,
    has_transactions: bool,
    /// Whether every request gets a response.
    is_reliable: bool,
    /// Whether producers retry without idempotence.
    retries_blindly: bool,
    /// Whether the final reads make no progress.
    stalls: bool,
}

impl Setup {
    /// The setups take turns from seed to seed.
    fn for_seed(seed: u64) -> Setup {
        Setup {
            subscribes: seed & 1 == 0,
            has_transactions: seed & 2 == 0,
            is_reliable: seed & 4 != 0,
            retries_blindly: false,
            stalls: false,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Bug {
    LosesAcked,
    /// Loses an unacknowledged record that a consumer received.
    LosesReceived,
    /// Commits part of an indeterminate transaction.
    TearsTransaction,
    Duplicates,
    Invents,
    FailsButApplies,
    Reorders,
    ReusesOffset,
    MisreportsOffset,
    CommitsAborted,
    ReadsOwnWrite,
    ConsumerSkips,
    /// Moves the group's committed offset past a record during a rebalance.
    GroupSkips,
    ConsumerRewinds,
    PollOutOfOrder,
}

/// Each bug, the check that must report it, and the checks that may also do so.
const BUGS: [(Bug, &str, &[&str]); 15] = [
    (Bug::LosesAcked, "lost", &[]),
    (Bug::LosesReceived, "lost", &[]),
    (Bug::TearsTransaction, "lost", &[]),
    (Bug::Duplicates, "doubled", &[]),
    (Bug::Invents, "invented", &[]),
    (Bug::FailsButApplies, "invented", &[]),
    (Bug::Reorders, "reordered", &["poll-skip"]),
    (Bug::ReusesOffset, "offsets", &[]),
    (Bug::MisreportsOffset, "offsets", &[]),
    (Bug::CommitsAborted, "aborted-read", &[]),
    (
        Bug::ReadsOwnWrite,
        "aborted-read",
        &["poll-skip", "nonmonotonic-poll"],
    ),
    (Bug::ConsumerSkips, "poll-skip", &[]),
    (Bug::GroupSkips, "poll-skip", &[]),
    (Bug::ConsumerRewinds, "nonmonotonic-poll", &[]),
    (Bug::PollOutOfOrder, "nonmonotonic-poll", &["poll-skip"]),
];

impl Bug {
    /// The setup, changed as far as the bug needs.
    fn adapt(self, mut setup: Setup) -> Setup {
        match self {
            Bug::LosesReceived => setup.is_reliable = false,
            Bug::TearsTransaction => (setup.is_reliable, setup.has_transactions) = (false, true),
            Bug::Reorders | Bug::CommitsAborted | Bug::ReadsOwnWrite => {
                setup.has_transactions = true
            }
            // An indeterminate poll would excuse the gap.
            Bug::GroupSkips => (setup.is_reliable, setup.subscribes) = (true, true),
            _ => {}
        }
        setup
    }
}

/// Asserts that the export of a run gets the outcomes that the run got, in the format whose turn it is.
pub(super) fn assert_export_agrees(case: &str, run: &SyntheticRun, seed: u64) {
    let format = [Format::Edn, Format::JsonLines][(seed % 3 % 2) as usize];
    let mut text = Vec::new();
    export::write(&run.parsed_history(), format, &mut text).expect("memory");
    let request = Request::new(
        Workload::Planned(run.plan.workload),
        Claim::for_plan(&run.plan),
    );
    let imported = import::check(&mut &text[..], &request).expect("a valid history");
    let original = run.check();
    assert_eq!(imported.result.verdict, original.verdict, "{case}");
    for check in &imported.result.checks {
        let name = &check.property;
        assert_eq!(
            Some(check.outcome),
            outcome(&original, name),
            "{case}: {name}"
        );
    }
}

fn correct_brokers(seeds: Range<u64>) {
    let mut errors = MatrixErrors::default();
    for seed in seeds {
        let setup = Setup {
            retries_blindly: seed % 3 == 2,
            ..Setup::for_seed(seed)
        };
        let (case, run) = (
            format!("{setup:?}, seed {seed}"),
            simulate(setup, None, seed),
        );
        let satisfied = match setup.retries_blindly {
            true => vec![Claim::AtLeastOnce],
            false => claims(Model::Stream),
        };
        for (claim, result) in errors.check(&case, &run, &satisfied) {
            let mut tested = vec!["lost", "reordered", "poll-skip", "nonmonotonic-poll"];
            tested.extend(setup.has_transactions.then_some("aborted-read"));
            let is_tested = |name: &&str| outcome(&result, name) == Some(Outcome::Holds);
            if result.verdict != Verdict::Pass || !tested.iter().all(is_tested) {
                errors.add(&case, claim, result.verdict_label(), &result);
            }
        }
        assert_export_agrees(&case, &run, seed);
    }
    errors.assert_none();
}

fn buggy_brokers(seeds: Range<u64>) {
    let mut errors = MatrixErrors::default();
    for seed in seeds {
        for (number, (bug, wanted, tolerated)) in (0..).zip(BUGS) {
            let setup = bug.adapt(Setup::for_seed(seed + number));
            let case = format!("{bug:?}, {setup:?}, seed {seed}");
            let run = simulate(setup, Some(bug), seed * 100 + number);
            let mut broken = vec![Claim::Durable];
            broken.extend((bug != Bug::Duplicates).then_some(Claim::AtLeastOnce));
            for (claim, result) in errors.check(&case, &run, &broken) {
                let violated = result.violated().filter(|name| !tolerated.contains(name));
                if !violated.eq([wanted]) {
                    errors.add(&case, claim, &format!("not exactly {wanted}"), &result);
                }
            }
            assert_export_agrees(&case, &run, seed + number);
        }
    }
    errors.assert_none();
}

#[test]
fn correct_brokers_pass() {
    correct_brokers(0..8);
}

#[test]
fn each_bug_violates_its_check() {
    buggy_brokers(0..1);
}

#[test]
#[ignore = "takes minutes"]
fn manual_brokers_with_many_seeds() {
    correct_brokers(8..600);
    buggy_brokers(1..40);
}

fn evidence<'a>(result: &'a RunResult, name: &str) -> &'a str {
    let check = result.checks.iter().find(|check| check.property == name);
    &check.expect("the check ran").evidence
}

#[test]
fn an_incomplete_final_read_is_neither_a_loss_nor_a_pass() {
    let setup = Setup {
        stalls: true,
        ..Setup::for_seed(0)
    };
    for bug in [None, Some(Bug::LosesAcked)] {
        let run = simulate(setup, bug, 1);
        let result = run.check();
        assert_eq!(result.verdict, Verdict::Inconclusive, "{bug:?}");
        let reason = evidence(&result, "lost");
        assert!(
            reason.contains("did not reach the end of 3 of 3 partitions"),
            "{reason}"
        );
        assert_export_agrees("stalled", &run, 0);
    }
}

#[test]
fn a_loss_is_counted() {
    let run = simulate(Setup::for_seed(7), Some(Bug::LosesAcked), 1);
    let result = judge_context(&Context::new(&run.parsed_history(), &run.plan));
    assert_eq!(
        result.damage_lines("lost")[0],
        "lost: 1 of 75 acknowledged records is missing from the final read"
    );
}
