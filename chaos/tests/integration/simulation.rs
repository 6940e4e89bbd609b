//! Simulates every plan: it passes, and the same seed gives a byte-identical history.

use std::fs;
use std::path::{Path, PathBuf};

use paxosctl_engine::chat::sim::{self, SimOptions};
use paxosctl_engine::plan::{self, Plan};
use paxosctl_engine::saved::history::HistoryWriter;
use paxosctl_engine::saved::result::{RunResult, Verdict};
use paxosctl_engine::schedule;

/// Every runnable plan in the repository.
fn plans() -> Vec<Plan> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../plans");
    let mut paths: Vec<PathBuf> = [root.clone(), root.join("seed")]
        .iter()
        .flat_map(|dir| fs::read_dir(dir).expect("plans"))
        .map(|entry| entry.expect("a plan").path())
        .filter(|path| {
            path.extension()
                .is_some_and(|extension| extension == "yaml")
        })
        .collect();
    paths.sort();
    assert!(paths.len() >= 24, "{paths:?}");
    let load = |path: &PathBuf| plan::load(path).unwrap_or_else(|error| panic!("{error}"));
    let example = plan::parse(Path::new("example.yaml"), plan::EXAMPLE);
    let example = example.unwrap_or_else(|error| panic!("{error}"));
    paths.iter().map(load).chain([example]).collect()
}

/// Simulates a plan, and returns the serialized history and the result.
fn simulated(plan: &Plan, seed: u64) -> (Vec<u8>, RunResult) {
    let plan = schedule::expand_random(plan, seed);
    let mut writer = HistoryWriter::new(Vec::new());
    let simulated = sim::run(
        &plan,
        seed,
        SimOptions::default(),
        &mut |line| writer.write(line).expect("memory takes it"),
        &mut |_| {},
        &|| false,
    );
    let simulated = simulated.unwrap_or_else(|error| panic!("{}: {error}", plan.name));
    let bytes = writer.finish().expect("memory takes it");
    (bytes, simulated.check(&plan))
}

fn assert_passes(result: &RunResult) {
    assert_eq!(
        result.verdict,
        Verdict::Pass,
        "{}: {:#?}",
        result.command,
        result.reasons
    );
}

#[test]
#[ignore = "slow: full tier"]
fn costly_every_plan_passes_and_the_same_seed_makes_the_same_history() {
    for plan in plans() {
        for seed in 1..=test_settings::sample_or_all(1, 2) {
            let (first, result) = simulated(&plan, seed);
            assert_passes(&result);
            let (second, again) = simulated(&plan, seed);
            assert!(first == second, "{}, seed {seed}: not the same", plan.name);
            assert_eq!(result, again);
        }
    }
}

#[test]
fn other_seeds_make_other_histories() {
    let plan = &plans()[0];
    assert!(simulated(plan, 1).0 != simulated(plan, 2).0);
}

#[test]
#[ignore = "slow: full tier"]
fn random_faults_cause_no_violation() {
    for plan in plans() {
        if plan.random.is_empty() {
            continue;
        }
        for seed in 100..test_settings::sample_or_all(102, 130) {
            let (_, result) = simulated(&plan, seed);
            // Random faults may make a run inconclusive, but must never cause a violation.
            if result.verdict != Verdict::Inconclusive {
                assert_passes(&result);
            }
        }
    }
}

fn parsed(text: &str) -> Plan {
    plan::parse(Path::new("here"), text).unwrap_or_else(|errors| panic!("{errors}"))
}

/// The election timeout alone would take at least 300 ms.
#[test]
#[ignore = "slow: full tier"]
fn killed_leader_is_replaced_before_election_timeout() {
    let plan = parsed(
        "
version: 1
name: killed-leaders
cluster: {servers: 3}
traffic:
  - {at: 500ms, for: 12s, load: {clients: 8, rate: 200/s}}
faults:
  - {at: 2s, every: 2s, times: 5, kill: leader, restart_after: 1s}
settle: 8s
expect: {acked: 100%, unavailable: {max: 250ms}}
",
    );
    for seed in 1..=test_settings::sample_or_all(2, 8) {
        assert_passes(&simulated(&plan, seed).1);
    }
}

/// While the disks are slow, clients send 1.5 times what the servers can buffer.
#[test]
#[ignore = "slow: full tier"]
fn overload_is_stored_once_capacity_returns() {
    let plan = parsed(
        "
version: 1
name: overload
cluster: {servers: 3}
traffic:
  - {at: 1s, for: 1s, load: {clients: 600, bytes: 16, rate: 40000/s}}
faults:
  - {at: 800ms, for: 2s, slow_disk: {node: servers, by: 500ms}}
settle: 8s
expect: {acked: 100%}
",
    );
    assert_passes(&simulated(&plan, 1).1);
}

/// s2 dials s1 and is paused. When it resumes, its connection was accepted by a process that is gone. It must redial:
/// whatever it sends there is lost, and if s1 leads, s2 learns nothing more.
#[test]
#[ignore = "slow: full tier"]
fn half_open_connection_is_redialed() {
    let text = "
version: 1
name: half-open
cluster: {servers: 3, clients: [ann]}
traffic:
  - {at: 200ms, for: 6s, load: {clients: 4, rate: 50/s}}
faults:
  - {at: 2s, kill: s2, restart_after: 500ms}
  - {at: 2501ms, for: 900ms, pause: s2}
  - {at: 2501ms, kill: s1, restart_after: 300ms}
  - {at: 3s, kill: s3, restart_after: 1s}
settle: 5s
";
    let plan = plan::parse(Path::new("half-open.yaml"), text).unwrap_or_else(|e| panic!("{e}"));
    for seed in 1..=test_settings::sample_or_all(10, 40) {
        let result = simulated(&plan, seed).1;
        let violated: Vec<&str> = result.violated().collect();
        assert_eq!(violated, [""; 0], "seed {seed}: {:#?}", result.reasons);
    }
}

/// s3 has an empty disk and no vote. If s2 got a new disk, only s1 would keep its state, and nothing could be chosen
/// any more.
#[test]
fn a_server_that_the_others_need_keeps_its_disk() {
    let plan = parsed(
        "
version: 1
cluster: {servers: 3, clients: [ann]}
traffic:
  - {at: 0s, every: 200ms, times: 20, as: ann, say: hello}
faults:
  - {at: 1s, wipe: s3, restart_after: 200ms}
  - {at: 2s, replace: s2}
expect: {acked: 100%}
",
    );
    let (_, result) = simulated(&plan, 1);
    assert_eq!(result.verdict, Verdict::Inconclusive);
    let reasons = format!("{:?}", result.reasons);
    assert!(
        reasons.contains("the remaining voters are not a majority"),
        "{reasons}"
    );
}
