//! Overlapping faults never get a correct system accused: after healing, every server serves and no check is violated.
//!
//! The fault kinds come from [`KINDS`], so a new kind is tested as soon as it is declared. The full tier runs a seeded
//! sample; the `manual_` tests run everything.

pub mod register;

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::{fs, thread};

use paxosctl_engine::fault::{FaultKind, HealPolicy, KINDS, SelectorKind, SystemClass};
use rand::SeedableRng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::harness::{Need, require};
use crate::support::Workdir;
use crate::support::virtual_time::in_virtual_time;

/// Plans that run at a time.
const JOBS: usize = 2;
/// The other plans run in virtual time. It is odd, so that both orders of healing and both systems are sampled.
const REAL_TIME_ONE_IN: usize = 3;

const LOAD: &str = "{clients: 6, rate: 60/s, keys: 3, mix: {read: 1, write: 2}}";

/// The kinds that a described system can suffer in real time, except those that destroy data that was synced, and `respond`, which needs HTTP.
fn survivable() -> Vec<&'static FaultKind> {
    let applies = |kind: &&FaultKind| {
        kind.unsupported_hint(&[SystemClass::Others, SystemClass::InHosts])
            .is_none()
    };
    let kinds = KINDS.iter().copied().filter(applies);
    kinds
        .filter(|kind| !kind.default_effect().is_permanent() && !kind.needs_simulation)
        .filter(|kind| kind.target != SelectorKind::Calls)
        .collect()
}

/// A fault of this kind at s1. A kind that needs more keys than it gets here fails the test with an invalid plan.
fn fault(kind: &FaultKind, at_ms: u32, lasts_ms: u32) -> String {
    let keys = match kind.name {
        "delay" | "slow_disk" => ", by: 30ms",
        "reorder" => ", within: 20ms",
        "bandwidth" => ", to: 20kB/s",
        "clock" => ", jump: 1h",
        _ => "",
    };
    let target = match kind.target {
        SelectorKind::Links => format!("{{link: \"s1 <-> s2,s3\"{keys}}}"),
        SelectorKind::Groups => "\"s1 | rest\"".to_owned(),
        SelectorKind::Call => "call()".to_owned(),
        SelectorKind::Step => "{nothing: s1}".to_owned(),
        _ if keys.is_empty() => "s1".to_owned(),
        _ => format!("{{node: s1{keys}}}"),
    };
    let lasts = match kind.default_effect().heal_policy() {
        HealPolicy::AtOnce | HealPolicy::Never => String::new(),
        HealPolicy::StartsAgain => format!(", restart_after: {lasts_ms}ms"),
        HealPolicy::Healed | HealPolicy::HealedAndStartsAgain => format!(", for: {lasts_ms}ms"),
    };
    let start = match kind.target {
        SelectorKind::Call => format!("when: {{response: {{}}, from: {at_ms}ms}}"),
        _ => format!("at: {at_ms}ms"),
    };
    format!("{{{start}, {}: {target}{lasts}}}", kind.name)
}

/// One run of the register on three servers.
#[derive(Clone)]
struct Case {
    faults: String,
    traffic_ms: u32,
    seed: u64,
}

/// The second fault begins during the first, and is healed before it or after it.
fn overlaps(first: &FaultKind, second: &FaultKind) -> [Case; 2] {
    [(600, 200), (400, 400)].map(|(first_ms, second_ms)| Case {
        faults: format!(
            "{}, {}",
            fault(first, 200, first_ms),
            fault(second, 400, second_ms)
        ),
        traffic_ms: 1100,
        seed: 1,
    })
}

fn all_overlaps() -> Vec<Case> {
    let kinds = survivable();
    let pairs = (kinds.iter()).flat_map(|first| kinds.iter().map(move |second| (first, second)));
    pairs
        .flat_map(|(first, second)| overlaps(first, second))
        .collect()
}

/// About 25 faults in two seconds, several at a time, on any number of servers.
fn dense(seed: u64) -> Case {
    let kinds = survivable().into_iter().filter(|kind| kind.draw.is_some());
    let pick = kinds.map(|kind| kind.name).collect::<Vec<_>>().join(", ");
    let random = format!("pick: [{pick}], every: 20ms..140ms, lasts: 50ms..600ms, spare: none");
    let weights = "kill: 3, pause: 3, power_off: 3, torn_write: 2";
    Case {
        faults: format!("{{at: 200ms, for: 2s, random: {{{random}, weights: {{{weights}}}}}}}"),
        traffic_ms: 2600,
        seed,
    }
}

/// The register; for even seeds with a second process and a readiness command, which faults also hit.
fn system(seed: u64) -> Value {
    let mut system = register::description();
    if seed.is_multiple_of(2) {
        let servers = &mut system["servers"];
        servers["start"] = json!({"store": servers["start"], "side": "sleep 600"});
        servers["ready"]["run"] = json!("sleep 0.05");
    }
    system
}

impl Case {
    /// Runs the case, and returns whether it passed. It may also be inconclusive, but only because a fault had no
    /// effect or no traffic around it, as when a server that is down is paused.
    fn run(&self) -> Result<bool, String> {
        let Case {
            faults,
            traffic_ms,
            seed,
        } = self;
        let plan = format!(
            "version: 1\nsystem: {}\ncluster: {{servers: 3}}\nsettle: 30s\nfaults: [{faults}]\n\
             traffic: [{{at: 0s, for: {traffic_ms}ms, load: {LOAD}}}]\n",
            system(*seed)
        );
        let (workdir, seed) = (Workdir::new(), (seed * test_settings::seed()).to_string());
        workdir.write_file("plan.yaml", &plan);
        let arguments = ["--seed", &seed, "--report", "json", "--out", "run"];
        let output = workdir.run(&[&["run", "plan.yaml"], &arguments[..]].concat());
        let failure =
            |reason: String| format!("[{faults}], seed {seed}: {reason}\n{}", output.stderr);
        let result: Value =
            serde_json::from_str(&output.stdout).map_err(|error| failure(error.to_string()))?;
        let checks = result["checks"].as_array().into_iter().flatten();
        let violated = checks.clone().any(|check| check["outcome"] == "violated");
        let holds = |name: &str| {
            (checks.clone()).any(|check| check["property"] == name && check["outcome"] == "holds")
        };
        if violated || ![0, 4].contains(&output.code()) || !holds("settled") {
            return Err(failure(result["reasons"].to_string()));
        }
        let history = fs::read_to_string(workdir.path().join("run/history.jsonl"));
        let serving = final_readers(&history.expect("a history"));
        match serving.len() {
            3 => Ok(output.code() == 0),
            _ => Err(failure(format!("only {serving:?} served the final reads"))),
        }
    }
}

/// The servers that answered a final read.
fn final_readers(history: &str) -> BTreeSet<String> {
    let lines = history.lines();
    let lines = lines.map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    lines
        .skip_while(|line| line["phase"] != "final_reads")
        .filter(|line| line["type"] == "return" && line["outcome"] == "ok")
        .filter_map(|line| line["server"].as_str().map(str::to_owned))
        .collect()
}

fn assert_no_false_alarm(cases: Vec<Case>) {
    require(&[Need::Disks]);
    let total = cases.len();
    let (queue, results) = (
        Mutex::new(cases.into_iter().enumerate()),
        Mutex::new(Vec::new()),
    );
    let next = || queue.lock().expect("not poisoned").next();
    thread::scope(|scope| {
        for _ in 0..JOBS {
            scope.spawn(|| {
                while let Some((index, case)) = next() {
                    let result = match index % REAL_TIME_ONE_IN {
                        0 => case.run(),
                        _ => in_virtual_time(|| case.run()),
                    };
                    let result = result.inspect_err(|failure| eprintln!("{failure}"));
                    results.lock().expect("not poisoned").push(result);
                }
            });
        }
    });
    let results = results.into_inner().expect("not poisoned");
    let count = |passed| results.iter().filter(|it| **it == Ok(passed)).count();
    let (passed, inconclusive) = (count(true), count(false));
    let failed = total - passed - inconclusive;
    if total > 100 {
        eprintln!("{total} runs: {passed} passed, {inconclusive} inconclusive, {failed} failed");
    }
    assert_eq!(failed, 0, "false alarms in {total} runs");
}

#[apply(fast!)]
fn every_survivable_kind_has_a_valid_fault() {
    let kinds = survivable();
    assert!(kinds.len() >= 20, "{kinds:?}");
    let faults: Vec<String> = kinds.iter().map(|kind| fault(kind, 0, 100)).collect();
    let plan = format!(
        "version: 1\nsystem: {}\ncluster: {{servers: 3}}\nfaults: [{}]\ntraffic: [{{at: 0s, for: 1s, load: {LOAD}}}]\n",
        register::description(),
        faults.join(", ")
    );
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", &plan);
    workdir.run(&["validate", "plan.yaml"]).expect_code(0);
}

#[apply(costly!)]
fn a_sample_of_overlapping_pairs_raises_no_false_alarm() {
    let kind = |name| FaultKind::by_name(name).expect("a kind");
    let mut cases = overlaps(kind("pause"), kind("kill")).to_vec();
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    cases.extend(
        all_overlaps()
            .sample(&mut rng, test_settings::sample_or_all(4, 14))
            .cloned(),
    );
    assert_no_false_alarm(cases);
}

#[apply(slow!)]
fn a_sample_of_dense_plans_raises_no_false_alarm() {
    assert_no_false_alarm(
        (1..=test_settings::sample_or_all(2, 8))
            .map(dense)
            .collect(),
    );
}

#[apply(slow!)]
fn manual_no_overlapping_pair_raises_a_false_alarm() {
    assert_no_false_alarm(all_overlaps());
}

#[apply(slow!)]
fn manual_300_dense_plans_raise_no_false_alarm() {
    assert_no_false_alarm((1..=300).map(dense).collect());
}
