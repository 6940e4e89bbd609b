//! The matrix for loads that delete keys or remove elements.

use super::MatrixErrors;
use super::bugs::deletion_bugs;
use super::claims::{claims, models};
use super::simulation::{Keys, Network, simulate_mix};
use super::store::StoreKind;
use crate::saved::result::Verdict;
use crate::workload::Model;

/// Each workload that has a deletion, with each of its stores and seeds.
fn cases(seeds: u64) -> impl Iterator<Item = (Model, StoreKind, u64)> {
    let models = models()
        .into_iter()
        .filter(|model| model.deletion().is_some());
    let stores = models.flat_map(|model| StoreKind::offering(model).map(move |kind| (model, kind)));
    stores.flat_map(move |(model, kind)| (0..seeds).map(move |seed| (model, kind, seed)))
}

#[test]
fn correct_stores_pass_with_deletions() {
    let mut errors = MatrixErrors::default();
    for (model, kind, seed) in cases(test_settings::sample_or_all(3, 40)) {
        let case = format!("{}, {kind:?}, seed {seed}", model.as_str());
        let keys = if model.is_collection() && seed % 2 == 1 {
            Keys::Many
        } else {
            Keys::One
        };
        let run = simulate_mix(
            kind,
            (model, keys),
            model.deletion(),
            Network::Unreliable,
            &[],
            seed,
        );
        for (claim, result) in errors.check(&case, &run, &claims(model)) {
            if kind.satisfied(model).contains(&claim) && result.verdict != Verdict::Pass {
                errors.add(&case, claim, result.verdict_label(), &result);
            }
        }
    }
    errors.assert_none();
}

#[test]
fn stores_with_buggy_deletions_are_violated() {
    let mut errors = MatrixErrors::default();
    for (model, kind, seed) in cases(test_settings::sample_or_all(1, 10)) {
        for bug in deletion_bugs(model) {
            let case = format!(
                "{}, {kind:?} with {}, seed {seed}",
                model.as_str(),
                bug.name
            );
            let mut broken = kind.satisfied(model);
            broken.retain(|&claim| bug.breaks(model, claim));
            let run = simulate_mix(
                kind,
                (model, Keys::One),
                model.deletion(),
                Network::Unreliable,
                &bug.script,
                seed,
            );
            for (claim, result) in errors.check(&case, &run, &broken) {
                if result.verdict != Verdict::Violated {
                    errors.add(&case, claim, result.verdict_label(), &result);
                }
            }
        }
    }
    errors.assert_none();
}
