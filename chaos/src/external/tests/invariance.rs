//! Verdicts that must not change: when a run is exported, and when its keys, values or processes are renamed.
//!
//! The histories are those of a correct store, some of them corrupted, for every workload and claim.

use std::collections::BTreeMap;

use paxosctl_judge::txn::Level;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value as Json;

use super::{outcome, synthetic_run};
use crate::bench::claims::applicable_claims;
use crate::bench::store::SyntheticLoad;
use crate::external::check::{self, Context, judge_operations};
use crate::external::import::{self, Request};
use crate::external::{OpHistory, export, read};
use crate::plan::Plan;
use crate::saved::history::export::Format;
use crate::saved::history::{HistoryWriter, Line, Phase};
use crate::saved::result::{RunResult, Verdict};
use crate::system::Claim;
use crate::workload::{JepsenWorkload, Model, OpKind, Outcome, Return, Workload};

/// Every workload with every claim that can be made about it.
fn cases() -> Vec<(Model, Claim)> {
    let levels = ["read-committed", "serializable", "strict-serializable"];
    let levels = levels.map(|name| Claim::Isolation(Level::named(name).expect("a level")));
    let of = |model: Model| {
        let levels = levels
            .into_iter()
            .filter(move |level| level.applies_to(model));
        let claims = applicable_claims(model).chain(levels);
        claims.map(move |claim| (model, claim))
    };
    Model::for_external_systems().flat_map(of).collect()
}

/// A run of a correct store in which, depending on the seed, some responses are corrupted.
fn run(model: Model, claim: Claim, seed: u64) -> (OpHistory, Plan) {
    let rng = &mut ChaCha8Rng::seed_from_u64(seed);
    let load = SyntheticLoad {
        has_deletions: false,
        model,
        is_stale: claim.allows_stale_reads(),
        operations: 60,
        servers: 3,
        seed,
    };
    let mut synthetic = synthetic_run(model, claim, "");
    load.simulate(&mut |line| match line {
        Line::Phase { .. } => {}
        line => synthetic.lines.push(line),
    });
    // With a coarse clock, a process's call falls in the same microsecond as its last response.
    let tick_us = *[1, 8].choose(rng).expect("there are ticks");
    let names_sessions = matches!(claim, Claim::Ordered(_)) && rng.random_bool(0.7);
    let silent_servers = *[0, 0, 0, 2, 3].choose(rng).expect("there are numbers");
    let mut calls = BTreeMap::new();
    let mut final_us = u64::MAX;
    for line in &mut synthetic.lines {
        match line {
            Line::Call(call) => {
                if call.client == "reader" {
                    call.at_us += 9_000;
                    final_us = final_us.min(call.at_us);
                } else {
                    call.at_us /= tick_us;
                }
                calls.insert(call.id, call.clone());
            }
            Line::Return(response) if calls[&response.id].client == "reader" => {
                response.at_us += 9_000;
                if response.server <= Some(format!("s{silent_servers}")) {
                    (response.outcome, response.value) = (Outcome::Fail, None);
                }
            }
            Line::Return(response) => {
                response.at_us /= tick_us;
                // The session of a client outlasts its process, which ends with an indeterminate write.
                let session = calls[&response.id].client[1..].parse().ok();
                response.session =
                    session.filter(|_| names_sessions && response.outcome == Outcome::Ok);
            }
            _ => {}
        }
    }
    if !seed.is_multiple_of(4) {
        corrupt(
            &mut synthetic.lines,
            |id| calls[&id].operation.function,
            rng,
        );
    }
    synthetic.final_ms = final_us.min(20_000) / 1_000;
    let mut lines = synthetic.all_lines();
    if rng.random_bool(0.1) {
        // The run is interrupted before its final reads.
        let phase = Phase::FinalReads;
        let is_final = |line: &Line| matches!(line, Line::Phase { phase: of, .. } if *of == phase);
        lines.truncate(lines.iter().position(is_final).expect("it is there"));
    }
    let mut writer = HistoryWriter::new(Vec::new());
    for line in &lines {
        writer.write(line).expect("memory");
    }
    let bytes = writer.finish().expect("memory");
    synthetic.plan.claims = Some(claim);
    (read(&bytes[..]).expect("a history"), synthetic.plan)
}

/// Corrupts a few responses, or all from some point on: they repeat an earlier response of the same kind, or fail.
fn corrupt(lines: &mut [Line], function: impl Fn(u64) -> OpKind, rng: &mut ChaCha8Rng) {
    let responses = lines.iter_mut().filter_map(|line| match line {
        Line::Return(response) if response.outcome == Outcome::Ok => Some(response),
        _ => None,
    });
    let mut responses: Vec<&mut Return> = responses.collect();
    let from = rng.random_range(0..responses.len());
    let share = *[0.1, 1.0].choose(rng).expect("there are shares");
    for at in from..responses.len() {
        let kind = function(responses[at].id);
        let earlier = responses[..at].iter();
        let earlier: Vec<_> = earlier.filter(|other| function(other.id) == kind).collect();
        let earlier = earlier.choose(rng).and_then(|other| other.value.clone());
        let response = &mut responses[at];
        match kind {
            _ if !rng.random_bool(share) => {}
            OpKind::Txn => {
                let steps = response.value.iter_mut().filter_map(Json::as_array_mut);
                let reads = steps.flatten().filter(|step| step[0] == "r");
                reads.for_each(|step| step[2] = Json::Null);
            }
            _ if kind.returns_value() => response.value = earlier,
            _ if rng.random_bool(0.1) => response.outcome = Outcome::Fail,
            _ => {}
        }
    }
}

fn exported(history: &OpHistory, format: Format) -> String {
    let mut out = Vec::new();
    export::write(history, format, &mut out).expect("memory");
    String::from_utf8(out).expect("text")
}

/// The result of `paxosctl check --model`, with the options that the manual names for the workload.
fn checked(text: &str, model: Model, claim: Claim) -> RunResult {
    let workload = match model {
        Model::Bank => Workload::Foreign(JepsenWorkload::Bank {
            total: None,
            allows_negative: true,
        }),
        Model::LongFork => Workload::Foreign(JepsenWorkload::LongFork { group: None }),
        Model::UniqueIds => Workload::Foreign(JepsenWorkload::UniqueIds),
        _ => Workload::Planned(model),
    };
    let checked = import::check(&mut text.as_bytes(), &Request::new(workload, claim));
    let checked = checked.unwrap_or_else(|error| panic!("{error}\n{text}"));
    checked.result
}

fn outcomes(result: &RunResult) -> Vec<(&str, crate::saved::result::Outcome)> {
    let checks = result.checks.iter();
    checks
        .map(|check| (&*check.property, check.outcome))
        .collect()
}

/// Asserts that the export of a run gets its verdict, and returns that verdict.
fn verdict_of_export(model: Model, claim: Claim, seed: u64) -> Verdict {
    let (history, plan) = run(model, claim, seed);
    let format = [Format::Edn, Format::JsonLines][seed as usize / 8 % 2];
    let again = checked(&exported(&history, format), model, claim);
    let case = format!("{model:?} {claim:?}, seed {seed}");
    let whole = check::judge(&history, &plan);
    assert!(whole.violated().eq(again.violated()), "{case}");
    // Without the checks that need the plan, which may keep the run from passing.
    let context = Context::new(&history, &plan);
    let first = judge_operations(&context, &Workload::Planned(model));
    assert_eq!(outcomes(&first), outcomes(&again), "{case}");
    for check in &again.checks {
        let is_inconclusive =
            outcome(&whole, &check.property) == Some(crate::saved::result::Outcome::Inconclusive);
        assert!(!is_inconclusive || again.verdict != Verdict::Pass, "{case}");
    }
    again.verdict
}

#[test]
fn an_export_gets_the_verdict_of_its_run_in_a_sample() {
    for (model, claim) in cases() {
        for seed in 7..10 {
            verdict_of_export(model, claim, seed);
        }
    }
}

#[test]
#[ignore = "slow: full tier"]
fn costly_an_export_gets_the_verdict_of_its_run_for_every_workload_and_claim() {
    for (model, claim) in cases() {
        let verdicts = (0..16).map(|seed| verdict_of_export(model, claim, seed));
        let verdicts: Vec<Verdict> = verdicts.collect();
        for wanted in [Verdict::Pass, Verdict::Violated] {
            assert!(
                verdicts.contains(&wanted),
                "{model:?} {claim:?}: {verdicts:?}"
            );
        }
    }
}

/// An injective renaming of integers. A number that JSON values cannot hold is a string between `<` and `>`.
type Renaming = fn(u64) -> Json;

const SHUFFLED: Renaming = |number| (number * 7_919 % 100_003 + 5).into();
const TEXT: Renaming = |number| format!("v{number}").into();
const AROUND_63_BITS: Renaming = |number| (i64::MAX as u64 - 20 + number).into();
const BEYOND_64_BITS: Renaming = |number| format!("<{}>", (1 << 100) + u128::from(number)).into();

fn rename(value: &mut Json, renaming: Renaming) {
    match value {
        Json::Array(items) => items.iter_mut().for_each(|item| rename(item, renaming)),
        Json::Number(number) => *value = renaming(number.as_u64().expect("a natural number")),
        _ => {}
    }
}

/// The exported lines with other keys and processes, and with other values where the workload only compares them.
fn renamed(lines: &str, model: Model, (renaming, keeps_order): (Renaming, bool)) -> String {
    let renames_values = match model {
        Model::Counter | Model::Bank => false,
        // Fencing tokens are ordered.
        Model::Mutex => keeps_order,
        _ => true,
    };
    let line = |line: &str| {
        let mut line: Json = serde_json::from_str(line).expect("JSON");
        for (name, field) in line.as_object_mut().expect("a map") {
            match name.as_str() {
                "process" | "for_process" => rename(field, renaming),
                "key" => {
                    *field = renaming(
                        field.as_str().expect("a name")[1..]
                            .parse()
                            .expect("a number"),
                    )
                }
                "value" if renames_values => rename(field, renaming),
                _ => {}
            }
        }
        line.to_string().replace("\"<", "").replace(">\"", "") + "\n"
    };
    lines.lines().map(line).collect()
}

#[test]
#[ignore = "slow: full tier"]
fn renaming_keys_values_and_processes_changes_no_verdict() {
    let renamings = [
        (SHUFFLED, false),
        (TEXT, false),
        (AROUND_63_BITS, true),
        (BEYOND_64_BITS, true),
    ];
    for (model, claim) in cases() {
        for seed in 0..4 {
            let mut text = exported(&run(model, claim, seed).0, Format::JsonLines);
            if seed >= 2 && !model.has_transactions() {
                // Without this field it is a history of another tool.
                text = text.replace("\"run\":", "\"ignored\":");
            }
            let first = checked(&text, model, claim);
            for (number, renaming) in renamings.into_iter().enumerate() {
                let again = checked(&renamed(&text, model, renaming), model, claim);
                let case = format!("{model:?} {claim:?}, seed {seed}, renaming {number}");
                assert_eq!(
                    outcomes(&first),
                    outcomes(&again),
                    "{case}: {:?}",
                    again.reasons
                );
            }
        }
    }
}
