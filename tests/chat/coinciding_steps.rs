//! Plans whose steps coincide never accuse the chat, on real processes or in simulation.

mod generator;
mod membership;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::{env, fs, thread};

use paxosctl_engine::saved::result::Verdict;
use serde_json::Value;

use crate::harness::{Kind, Need, Test, Tests, require};
use crate::support::Workdir;
use generator::{GeneratedPlan, chat_kinds, generate};

/// Number of plans that run at a time.
const JOBS: usize = 3;

type Generator = fn(u64) -> GeneratedPlan;

struct Run {
    seed: u64,
    is_constrained: bool,
    is_simulated: bool,
    verdict: Verdict,
}

/// The result of each run of a plan.
fn run_plan(workdir: &Workdir, plan: &str, options: &str) -> Vec<Value> {
    workdir.write_file("plan.yaml", plan);
    let arguments = format!("run plan.yaml --no-shrink --progress none --out runs {options}");
    let output = workdir.run(&Vec::from_iter(arguments.split_whitespace()));
    let results = results_below(&workdir.path().join("runs"));
    assert!(!results.is_empty(), "{plan}\n{}", output.stderr);
    results
}

fn results_below(dir: &Path) -> Vec<Value> {
    if let Ok(text) = fs::read(dir.join("result.json")) {
        return vec![serde_json::from_slice(&text).expect("a result")];
    }
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries
        .flat_map(|entry| results_below(&entry.path()))
        .collect()
}

/// A run's mode and verdict, and the checks that caused the verdict.
fn describe(result: &Value) -> String {
    let checks = result["checks"].as_array().into_iter().flatten();
    let causes = checks
        .filter(|check| check["outcome"] == "violated" || check["outcome"] == "inconclusive")
        .map(|check| format!("; {}: {}", check["property"], check["evidence"]));
    let causes: String = causes.collect();
    format!("{} {}{causes}", result["world"], result["verdict"])
}

/// Runs a generated plan, and prints each run that does not pass. `KEEP_RUNS` names a directory in which to save these runs.
fn run_seed(generate: Generator, seed: u64, options: &str) -> Vec<Run> {
    let (workdir, plan) = (Workdir::new(), generate(seed));
    let (kind, is_constrained) = match plan.is_unconstrained {
        true => ("unconstrained", false),
        false => ("constrained", true),
    };
    let results = run_plan(&workdir, &plan.text, options);
    for result in results.iter().filter(|result| result["verdict"] != "pass") {
        println!("seed {seed} ({kind}): {}", describe(result));
        if result["verdict"] != "inconclusive" {
            println!("{}", plan.text);
        }
        if let Some(dir) = env::var_os("KEEP_RUNS") {
            fs::create_dir_all(&dir).expect("a directory");
            let kept = PathBuf::from(dir).join(seed.to_string());
            let _ = fs::rename(workdir.path().join("runs"), kept);
        }
    }
    let runs = results.iter().map(|result| Run {
        seed,
        is_constrained,
        is_simulated: result["world"] == "simulation",
        verdict: serde_json::from_value(result["verdict"].clone()).expect("a verdict"),
    });
    runs.collect()
}

/// Asserts that no run of these seeds is violated or fails, and that most simulations of constrained plans pass. In real time
/// that share depends on the machine's load, so it is only printed.
fn assert_no_false_alarm(generate: Generator, seeds: Range<u64>, options: &str) {
    let (seeds, runs) = (Mutex::new(seeds), Mutex::new(Vec::new()));
    let next_seed = || seeds.lock().expect("a lock").next();
    let run_seeds = || {
        while let Some(seed) = next_seed() {
            let new = run_seed(generate, seed, options);
            runs.lock().expect("a lock").extend(new);
        }
    };
    thread::scope(|scope| (0..JOBS).for_each(|_| drop(scope.spawn(run_seeds))));
    let runs = runs.into_inner().expect("a lock");
    let [real, simulated] = [false, true].map(|is_simulated| {
        let runs = runs
            .iter()
            .filter(|run| run.is_constrained && run.is_simulated == is_simulated);
        let passes = runs.clone().filter(|run| run.verdict == Verdict::Pass);
        (passes.count(), runs.count())
    });
    println!("constrained plans (passed, all): {real:?} in real time, {simulated:?} simulated");
    let alarms = runs
        .iter()
        .filter(|run| !matches!(run.verdict, Verdict::Pass | Verdict::Inconclusive));
    assert_eq!(
        Vec::from_iter(alarms.map(|run| (run.seed, run.verdict))),
        []
    );
    assert!(simulated.0 * 4 >= simulated.1 * 3);
}

/// The first `count` seeds of this test run.
fn seeds(count: u64) -> Range<u64> {
    let first = (test_settings::seed() - 1) * count;
    first..first + count
}

#[apply(fast!)]
fn generated_plans_are_valid_and_use_every_fault_kind() {
    let workdir = Workdir::new();
    let plans = Vec::from_iter(seeds(500).map(|seed| generate(seed).text));
    for plan in &plans {
        let loaded = paxosctl_engine::plan::load(&workdir.write_file("plan.yaml", plan));
        assert!(loaded.is_ok(), "{plan}\n{:?}", loaded.err());
    }
    for kind in chat_kinds() {
        let key = format!(" {}: ", kind.name);
        assert!(plans.iter().any(|plan| plan.contains(&key)), "{key}");
    }
}

#[apply(alone!)]
fn generated_plans_raise_no_false_alarm() {
    require(&[Need::Disks]);
    assert_no_false_alarm(
        generate,
        seeds(test_settings::sample_or_all(40, 500)),
        "--both",
    );
}

#[apply(costly!)]
#[apply(alone!)]
fn generated_plans_raise_no_false_alarm_in_isolated_hosts() {
    require(&[Need::Disks]);
    assert_no_false_alarm(
        generate,
        seeds(test_settings::sample_or_all(9, 100)),
        "--isolated",
    );
}

#[apply(alone!)]
fn generated_membership_changes_raise_no_false_alarm() {
    require(&[Need::Disks]);
    let seeds = seeds(test_settings::sample_or_all(5, 200));
    assert_no_false_alarm(membership::generate, seeds, "--both");
}

/// The seeds that `SEEDS=1000..1500` selects.
fn selected_seeds() -> Range<u64> {
    let seeds = env::var("SEEDS").unwrap_or("0..500".into());
    let (first, end) = seeds.split_once("..").expect("SEEDS is a range");
    let [first, end] = [first, end].map(|seed| seed.parse().expect("a seed"));
    first..end
}

/// `RUN_OPTIONS` replaces `--both`.
#[apply(alone!)]
fn manual_generated_plans_raise_no_false_alarm() {
    let options = env::var("RUN_OPTIONS").unwrap_or("--both".into());
    assert_no_false_alarm(generate, selected_seeds(), &options);
}

/// Writes the plans into `PLANS`, from where an optimized build can run thousands.
#[apply(slow!)]
fn manual_write_membership_plans() {
    let dir = PathBuf::from(env::var_os("PLANS").expect("PLANS names a directory"));
    fs::create_dir_all(&dir).expect("a directory");
    for seed in selected_seeds() {
        let plan = dir.join(format!("members-{seed}.yaml"));
        fs::write(plan, membership::generate(seed).text).expect("written");
    }
}

/// Plans in which paxosctl interferes with a node at a delicate moment: name, servers, faults, and the verdict in simulation.
const CASES: [(&str, u16, &str, &str); 9] = [
    (
        "a_server_is_removed_while_another_starts",
        3,
        "{at: 200ms, kill: s2, restart_after: 300ms}, {at: 500ms, remove: s3}",
        "pass",
    ),
    (
        "a_client_stops_as_it_joins",
        3,
        "{at: 500ms, stop: bob, restart_after: 200ms}",
        "pass",
    ),
    (
        "a_fast_clock_jumps_back",
        3,
        "{at: 200ms, for: 600ms, clock: {node: s2, rate: 2}}, {at: 500ms, for: 600ms, clock: {node: s2, jump: -30s}}",
        "pass",
    ),
    (
        "rules_change_while_a_server_starts",
        3,
        "{at: 200ms, every: 250ms, times: 6, kill: s3, restart_after: 100ms},
         {at: 300ms, every: 250ms, times: 6, for: 120ms, partition: \"s3 | rest\"}",
        "pass",
    ),
    (
        "a_replacement_fails_on_a_full_disk",
        3,
        "{at: 200ms, for: 1s, disk_full: {node: s3, after: 0}}, {at: 500ms, replace: s3}",
        "inconclusive",
    ),
    (
        "a_paused_server_is_removed",
        5,
        "{at: 200ms, for: 1200ms, pause: s4}, {at: 300ms, remove: s4}",
        "pass",
    ),
    (
        "a_wiped_server_is_removed",
        3,
        "{at: 200ms, wipe: s3, restart_after: 1200ms}, {at: 300ms, remove: s3}",
        "pass",
    ),
    (
        "a_corrupted_server_is_removed",
        3,
        "{at: 200ms, flip_byte: s3, restart_after: 1200ms}, {at: 300ms, remove: s3}",
        "pass",
    ),
    (
        "a_server_is_killed_as_it_is_replaced",
        3,
        "{at: 300ms, replace: s3}, {at: 300ms, kill: s3, restart_after: 100ms}",
        "pass",
    ),
];

inventory::submit!(Tests(|| {
    let tests = CASES.map(|(name, servers, faults, verdict)| {
        Test::new(module_path!(), name, Kind::Paced, move || {
            let plan = format!(
                "version: 1\ncluster: {{servers: {servers}, first_leader: s1, clients: [ann]}}\n\
                 traffic: [{{at: 0s, for: 2200ms, load: {{clients: 2, rate: 100/s}}}}, {{at: 500ms, join: bob}}]\nfaults: [{faults}]\n"
            );
            for result in run_plan(&Workdir::new(), &plan, "--both") {
                // On a busy machine, a step may miss the fault that it should meet, or outlast the traffic.
                let allowed = if result["world"] == "processes" { ["pass", "inconclusive"] } else { [verdict; 2] };
                assert!(allowed.iter().any(|verdict| result["verdict"] == *verdict), "{}", describe(&result));
            }
        })
    });
    tests.into()
}));

#[apply(costly!)]
#[apply(alone!)]
fn a_search_in_real_time_finds_nothing() {
    require(&[Need::Disks]);
    let output = Workdir::new().run(&["explore", "chat", "--for", "30s", "--jobs", "4"]);
    // So short a search may leave obligations unmet.
    assert!(
        [0, 4].contains(&output.code()),
        "{}{}",
        output.stdout,
        output.stderr
    );
}
