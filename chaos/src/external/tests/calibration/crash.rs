//! The calibration matrix of `crash`. The power is lost when the traffic ends, and one server's final reads stand for the
//! recovered state. A correct store is never accused, and a store that lost a write always is.

use super::MatrixErrors;
use super::bugs::{Behavior, bugs};
use super::claims::models;
use super::simulation::{Network, simulate};
use super::store::StoreKind;
use crate::external::crash::{Cut, check_recovery};
use crate::external::tests::SyntheticRun;
use crate::saved::history::Line;
use crate::saved::result::{RunResult, Verdict};
use crate::system::Claim;
use crate::workload::Model;

/// Each workload that `crash` accepts, with each store and its claims. Sessions end with a power loss.
fn cells() -> Vec<(Model, StoreKind, Claim)> {
    let mut cells = Vec::new();
    for model in models() {
        for kind in StoreKind::offering(model) {
            cells.extend(
                kind.satisfied(model)
                    .into_iter()
                    .map(|claim| (model, kind, claim)),
            );
        }
    }
    cells.retain(|(model, _, claim)| {
        !matches!(model, Model::Stream | Model::Mutex | Model::Echo)
            && !matches!(claim, Claim::Ordered(_))
    });
    cells
}

/// `durable_percent` is the share of the traffic that `may_lose` does not cover.
fn recovered(mut run: SyntheticRun, claim: Claim, durable_percent: usize) -> RunResult {
    run.plan.claims = Some(claim);
    let (lines, at_us) = (run.all_lines(), run.final_ms * 1_000);
    let (mut calls, mut after) = (Vec::new(), Vec::new());
    for line in lines.iter().cloned() {
        match line {
            Line::Call(call) if call.at_us >= at_us => calls.push(call),
            Line::Return(mut response) => {
                let call = calls.iter().find(|call| call.id == response.id);
                response.server = Some("s1".to_owned());
                after.extend(call.map(|call| (call.operation.clone(), response)));
            }
            _ => {}
        }
    }
    let responses = lines.iter().filter_map(|line| match line {
        Line::Return(response) if response.at_us < at_us => Some(response.at_us),
        _ => None,
    });
    let responses: Vec<u64> = responses.chain([at_us]).collect();
    let durable_us = responses[(responses.len() - 1) * durable_percent / 100];
    check_recovery(&lines, &run.plan, Cut { at_us, durable_us }, &after)
}

#[test]
fn a_correct_store_is_never_accused() {
    let mut errors = MatrixErrors::default();
    for (seed, (model, kind, claim)) in (0..).zip(cells()) {
        let run = simulate(kind, model, Network::Unreliable, &[], seed);
        for percent in [100, 50] {
            let result = recovered(run.clone(), claim, percent);
            if result.verdict == Verdict::Violated {
                errors.add(
                    &format!("{model:?}, {kind:?}, {percent} %"),
                    claim,
                    "accused",
                    &result,
                );
            }
        }
    }
    errors.assert_none();
}

#[test]
fn a_lost_write_is_always_found() {
    let (mut errors, mut cases) = (MatrixErrors::default(), 0);
    for (seed, (model, kind, claim)) in (0..).zip(cells()) {
        for bug in bugs(model).iter().filter(|bug| bug.breaks(model, claim)) {
            if bug.script.iter().any(|step| step.2 == Behavior::Discards) {
                let run = simulate(kind, model, Network::Reliable, &bug.script, seed);
                let result = recovered(run, claim, 100);
                cases += 1;
                if result.verdict != Verdict::Violated {
                    errors.add(&format!("{model:?}, {kind:?}"), claim, bug.name, &result);
                }
            }
        }
    }
    errors.assert_none();
    assert!(cases > models().len());
}
