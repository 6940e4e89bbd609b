//! The calibration matrix: every workload and claim, against reference stores with and without a bug.
//!
//! - A correct store passes every claim that it satisfies.
//! - A store with a bug never passes a claim that the bug breaks.
//! - A history that passes a claim is never violated under a weaker one.
//! - No check passes without a comparison, and a pass has comparisons of the claim itself.
//!
//! [`search`] runs `explore` and `shrink` on the same stores and bugs, and [`crash`] the check of crash states.
//!
//! Workloads and claims come from the product's tables. A new one fails `every_cell_has_a_correct_store_and_a_bug`, or
//! does not compile, until `store` and `bugs` cover it.

mod bugs;
mod claims;
mod crash;
mod deletions;
mod kafka;
mod search;
mod semantics;
mod simulation;
mod store;
mod watch;

use std::ops::Range;

use paxosctl_judge::workloads::{Guarantee, SessionOrder};

use super::SyntheticRun;
use crate::check::spec::CheckId;
use crate::external::check::{Context, judge_context};
use crate::saved::result::{Outcome, RunResult, Verdict};
use crate::system::Claim;
use crate::workload::Model;
use bugs::{bugs, misplaced_write};
use claims::{claims, implies, models};
use simulation::{Keys, Network, simulate, simulate_keys};
use store::StoreKind;

/// Failures in the cells of the matrix, one line each.
#[derive(Default)]
struct MatrixErrors(Vec<String>);

impl MatrixErrors {
    fn add(&mut self, case: &str, claim: Claim, problem: &str, result: &RunResult) {
        let (claim, reasons) = (claim.as_str(), &result.reasons);
        self.0
            .push(format!("{case}, {claim}: {problem}: {reasons:?}"));
    }

    fn assert_none(self) {
        let lines = self.0.join("\n");
        assert!(self.0.is_empty(), "{} errors:\n{lines}", self.0.len());
    }

    /// Checks a history under these claims, and verifies the invariants that hold for any history.
    fn check(
        &mut self,
        case: &str,
        run: &SyntheticRun,
        claims: &[Claim],
    ) -> Vec<(Claim, RunResult)> {
        let (history, mut plan) = (run.parsed_history(), run.plan.clone());
        let model = plan.workload;
        let mut results = Vec::new();
        for &claim in claims {
            plan.claims = Some(claim);
            results.push((claim, judge_context(&Context::new(&history, &plan))));
        }
        for (claim, result) in &results {
            let has_compared = |name: &str| result.comparisons(name).is_some_and(|n| n > 0);
            let mut passed = result
                .checks
                .iter()
                .filter(|check| check.outcome == Outcome::Holds);
            if !passed.all(|check| has_compared(&check.property)) {
                self.add(case, *claim, "a check holds without a comparison", result);
            }
            if result.verdict != Verdict::Pass {
                continue;
            }
            if !claim
                .deciding_checks(model)
                .into_iter()
                .map(CheckId::name)
                .any(has_compared)
            {
                self.add(case, *claim, "passes without testing the claim", result);
            }
            for (weaker, other) in &results {
                if implies(model, *claim, *weaker) && other.verdict == Verdict::Violated {
                    let problem = format!("violated, although {} passes", claim.as_str());
                    self.add(case, *weaker, &problem, other);
                }
            }
        }
        results
    }
}

/// Each correct store under all claims, so that the order of claims is also tested where some are violated.
fn correct_stores(seeds: Range<u64>) {
    let mut errors = MatrixErrors::default();
    for (model, keys, seed) in cases(seeds) {
        let network =
            [Network::Unreliable, Network::Unreliable, Network::Reliable][seed as usize % 3];
        for kind in StoreKind::offering(model) {
            let case = format!(
                "{}, {keys:?}, {kind:?}, {network:?}, seed {seed}",
                model.as_str()
            );
            let run = simulate_keys(kind, (model, keys), network, &[], seed);
            let satisfied = kind.satisfied(model);
            for (claim, result) in errors.check(&case, &run, &claims(model)) {
                // A dequeue that timed out may have taken an element, which then looks lost.
                let may_be_inconclusive = (kind, claim)
                    == (StoreKind::Linearizable, Claim::AtLeastOnce)
                    && network == Network::Unreliable;
                let is_expected = result.verdict == Verdict::Pass
                    || (result.verdict == Verdict::Inconclusive && may_be_inconclusive);
                if satisfied.contains(&claim) && !is_expected {
                    errors.add(&case, claim, result.verdict_label(), &result);
                }
            }
        }
    }
    errors.assert_none();
}

/// Each bug in one of the stores, under the claims that the store satisfies without the bug and breaks with it. The
/// stores take turns from seed to seed.
fn buggy_stores(seeds: Range<u64>) {
    let mut errors = MatrixErrors::default();
    for (model, keys, seed) in cases(seeds) {
        let misplaced = (keys == Keys::Many).then(|| misplaced_write(model));
        for (number, bug) in (0..).zip(bugs(model).into_iter().chain(misplaced)) {
            let stores = StoreKind::offering(model).map(|kind| {
                let mut broken = kind.satisfied(model);
                broken.retain(|&claim| bug.breaks(model, claim));
                (kind, broken)
            });
            let stores: Vec<_> = stores.filter(|(_, broken)| !broken.is_empty()).collect();
            // The first store is the linearizable one, so seed 0 tests every claim that the bug breaks.
            let (kind, broken) = &stores[seed as usize % stores.len()];
            // Each bug gets a different load.
            let seed = seed * 100 + number;
            let case = format!(
                "{}, {keys:?}, {kind:?} with {}, seed {seed}",
                model.as_str(),
                bug.name
            );
            let run = simulate_keys(*kind, (model, keys), Network::Unreliable, &bug.script, seed);
            for (claim, result) in errors.check(&case, &run, broken) {
                let is_expected = result.verdict == Verdict::Violated
                    || (result.verdict == Verdict::Inconclusive && is_ambiguous(model, claim));
                if !is_expected {
                    errors.add(&case, claim, result.verdict_label(), &result);
                }
            }
        }
    }
    errors.assert_none();
}

/// Each workload with each seed; sets, logs and queues also on several keys.
fn cases(seeds: Range<u64>) -> impl Iterator<Item = (Model, Keys, u64)> {
    let with_seeds = move |(model, keys)| seeds.clone().map(move |seed| (model, keys, seed));
    let plain = models().into_iter().map(|model| (model, Keys::One));
    let keyed = collections().map(|model| (model, Keys::Many));
    plain.chain(keyed).flat_map(with_seeds)
}

fn collections() -> impl Iterator<Item = Model> {
    models().into_iter().filter(|model| model.is_collection())
}

/// Whether a violation of the claim looks like one of `monotonic-reads`, which is not claimed (docs/design/checkers.md).
fn is_ambiguous(model: Model, claim: Claim) -> bool {
    use Guarantee::{MonotonicWrites, WritesFollowReads};
    let constrains_writes = matches!(
        claim,
        Claim::Ordered(SessionOrder::Only(MonotonicWrites | WritesFollowReads))
    );
    model == Model::Register && constrains_writes
}

#[test]
fn every_cell_has_a_correct_store_and_a_bug() {
    for model in models() {
        assert!(!claims(model).is_empty(), "{model:?} has no claim");
        for claim in claims(model) {
            let has_store =
                StoreKind::offering(model).any(|kind| kind.satisfied(model).contains(&claim));
            assert!(has_store, "no store satisfies {claim:?} of {model:?}");
            let has_bug = bugs(model).iter().any(|bug| bug.breaks(model, claim));
            assert!(has_bug, "no bug breaks {claim:?} of {model:?}");
        }
    }
}

/// A store that is in fact linearizable would pass weak claims without testing them.
#[test]
fn every_weak_store_violates_a_stronger_claim() {
    for kind in StoreKind::ALL
        .into_iter()
        .filter(|&kind| kind != StoreKind::Linearizable)
    {
        let offered = |model: &Model| StoreKind::offering(*model).any(|other| other == kind);
        let model = models().into_iter().find(offered).expect("a workload");
        let strongest = Claim::Linearizable;
        let is_violated = |seed| {
            let mut run = simulate(kind, model, Network::Reliable, &[], seed);
            run.plan.claims = Some(strongest);
            run.check().verdict == Verdict::Violated
        };
        assert!((0..20).any(is_violated), "{kind:?} of {model:?}");
    }
}

#[test]
fn a_correct_store_that_ignores_keys_is_neither_accused_nor_passed() {
    let mut errors = MatrixErrors::default();
    for model in collections() {
        for (seed, kind) in (0..).zip(StoreKind::offering(model)) {
            let case = format!("{}, {kind:?}", model.as_str());
            let run = simulate_keys(kind, (model, Keys::Ignored), Network::Unreliable, &[], seed);
            for (claim, result) in errors.check(&case, &run, &kind.satisfied(model)) {
                let is_explained = result.reason_texts().concat().contains("ignores `key`");
                if result.verdict != Verdict::Inconclusive || !is_explained {
                    errors.add(&case, claim, result.verdict_label(), &result);
                }
            }
        }
    }
    errors.assert_none();
}

#[test]
fn correct_stores_pass_the_claims_that_they_satisfy() {
    correct_stores(0..2);
}

#[test]
fn buggy_stores_never_pass_the_claims_that_they_break() {
    buggy_stores(0..1);
}

#[test]
#[ignore = "slow: full tier"]
fn correct_stores_pass_with_many_seeds() {
    correct_stores(2..test_settings::sample_or_all(4, 14));
}

#[test]
#[ignore = "slow: full tier"]
fn buggy_stores_never_pass_with_many_seeds() {
    buggy_stores(1..test_settings::sample_or_all(3, 11));
}
