//! The facade `paxosctl-chaos` behaves as the release did, although the engine's types differ.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use paxosctl_chaos::chat::sim::{self, SimBackend, SimOptions};
use paxosctl_chaos::checker::state_tracker;
use paxosctl_chaos::fault::{FaultGenerator, FaultKind, GeneratedFault, KINDS, NodeSelector};
use paxosctl_chaos::history::HistoryWriter;
use paxosctl_chaos::internal::Convert;
use paxosctl_chaos::plan::{self, Plan};
use paxosctl_chaos::report::{CountedResult, Verdict};
use paxosctl_chaos::shrink::{
    Budget, FailureRate, Oracle, RetryOracle, StopReason, measure_failure_rate, shrink,
};
use paxosctl_chaos::{run, schedule};
use serde_json::json;

const KILLS: &str = "version: 1
cluster: {servers: 3, clients: [ann]}
traffic: [{at: 0s, for: 6s, load: {clients: 2, rate: 20/s}}]
faults:
  - {at: 1s, kill: leader, restart_after: 500ms}
  - {at: 2s, for: 200ms, pause: s2}
  - {at: 3s, for: 2s, random: {every: 300ms, lasts: 100ms, pick: [pause]}}
";

fn parse(text: &str) -> Plan {
    plan::parse(Path::new("plan.yaml"), text).unwrap_or_else(|errors| panic!("{errors}"))
}

fn yaml_files(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir)
        .expect("a directory")
        .flatten()
        .map(|entry| entry.path());
    let files = paths.flat_map(|path| match path.is_dir() {
        true => yaml_files(&path),
        false => vec![path],
    });
    files
        .filter(|path| path.extension().is_some_and(|it| it == "yaml"))
        .collect()
}

#[apply(fast!)]
fn every_valid_plan_survives_conversion_and_has_one_stored_form() {
    let files = yaml_files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("plans"));
    let mut plans: Vec<_> = files
        .iter()
        .filter_map(|path| paxosctl_engine::plan::load(path).ok())
        .collect();
    assert!(plans.len() > 80, "{} plans", plans.len());
    let ports = "version: 1\nsystem: etcd\ncluster: {servers: 3}\ntraffic: [{at: 0s, for: 9s, load: {clients: 1}}]\n\
        faults: [{at: 1s, for: 5s, random: {every: 1s, pick: [drop], port: 2380}}]";
    for text in [plan::EXAMPLE_EXTERNAL, ports] {
        let plan = paxosctl_engine::plan::parse(Path::new("plan.yaml"), text);
        plans.push(plan.unwrap_or_else(|errors| panic!("{errors}")));
    }
    for plan in plans {
        if paxosctl_engine::plan::require_released_features(plan.clone()).is_err() {
            let refusal = plan::load(&plan.path).expect_err("the types cannot hold it");
            assert!(refusal.to_string().contains("no Rust API"));
            continue;
        }
        let released = Plan::from_engine(plan.clone());
        assert_eq!(json!(released), json!(plan), "{}", plan.path.display());
        assert_eq!(released.into_engine(), plan);
    }
}

#[apply(fast!)]
fn a_run_through_the_released_traits_equals_the_engines() {
    let rejoin =
        "traffic: [{at: 0s, as: ann, say: a}, {at: 1ms, leave: ann}, {at: 2ms, join: ann}, ";
    let plan = schedule::expand_random(&parse(&KILLS.replace("traffic: [", rejoin)), 7);
    let mut backend = SimBackend::start(&plan, 7, &SimOptions::default()).expect("it starts");
    let mut writer = HistoryWriter::new(Vec::new());
    let sink = &mut |line| writer.write(&line).expect("written");
    run::run(
        &plan,
        7,
        state_tracker(&plan),
        &mut backend,
        sink,
        &mut |_| {},
        &|| false,
    );
    let history = writer.finish().expect("written");

    let mut writer = paxosctl_engine::history::HistoryWriter::new(Vec::new());
    let sink = &mut |line: &_| writer.write(line).expect("written");
    let options = SimOptions::default();
    paxosctl_engine::chat::sim::run(&plan.to_engine(), 7, options, sink, &mut |_| {}, &|| false)
        .expect("it starts");
    assert!(history == writer.finish().expect("written"));

    let parsed = plan.system.read(&history[..]).expect("a history");
    let result = parsed.context(&plan).judge_counted();
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reasons);
    assert!(result.comparisons("agreement") > Some(0));
    assert_eq!(
        CountedResult::from_json(&result.json()).expect("a result"),
        result
    );
    assert!(!paxosctl_chaos::report::json(&result).contains("\"comparisons\""));
}

#[apply(fast!)]
fn a_callers_own_fault_kind_is_generated_and_injected() {
    fn draw(generator: &mut FaultGenerator) -> Option<GeneratedFault> {
        let mut fault = generator.on_one_server()?;
        fault.verb.on =
            paxosctl_chaos::fault::Selector::Nodes(NodeSelector::Named(vec!["s3".into()]));
        Some(fault)
    }
    let kind: &FaultKind = Box::leak(Box::new(FaultKind {
        name: "zap",
        draw: Some(draw),
        holds_up: None,
        ..*KINDS[0]
    }));
    let mut plan = parse(KILLS);
    plan.faults.clear();
    plan.random[0].pick = vec![(kind, 1)];
    plan.random[0].each_lasts = (Duration::from_millis(100), Duration::from_millis(100));
    let plan = schedule::expand_random(&plan, 1);
    assert!(std::ptr::eq(plan.faults[0].verb.kind, kind));
    let result = sim::run_and_check(&plan, 1, SimOptions::default());
    assert_eq!(result.faults[0].planned, "zap s3");
    assert!(result.faults[0].bit);
}

/// Fails on plans with a kill, but only on every third call.
struct FlakyOracle(u32);

impl Oracle for FlakyOracle {
    fn fails(&mut self, plan: &Plan, _seed: u64) -> bool {
        self.0 += 1;
        plan.faults
            .iter()
            .any(|fault| fault.verb.kind.name == "kill")
            && self.0.is_multiple_of(3)
    }
}

#[apply(fast!)]
fn flaky_failure_is_retried() {
    let plan = parse(KILLS);
    let mut oracle = FlakyOracle(0);
    let mut repeated = RetryOracle::new(&mut oracle, 3);
    let limited = Budget {
        runs: 2000,
        seeds: 1,
        stop: &|| false,
    };
    let shrunk = shrink(&plan, 7, &limited, &mut repeated, &mut |_| {});
    assert_eq!(shrunk.ending, StopReason::Minimal);
    assert_eq!(shrunk.plan.faults.len(), 1);
    assert_eq!(oracle.0, shrunk.tried);

    let mut oracle = FlakyOracle(0);
    let again = measure_failure_rate(&shrunk.plan, 7, 20, &mut oracle, &|| false);
    assert_eq!(
        again,
        FailureRate {
            failed: 6,
            runs: 20
        }
    );
    assert_eq!(
        again.to_string(),
        "fails in 6 of 20 runs: 30.0% (95% interval 14.5% to 51.9%)"
    );
    let never = measure_failure_rate(&shrunk.plan, 7, 20, &mut oracle, &|| true);
    assert_eq!(never.to_string(), "was not rerun");
}

#[apply(fast!)]
fn an_explorer_generates_only_plans_that_the_released_types_hold() {
    use paxosctl_chaos::explore::{Explorer, Subject};

    let base = parse("version: 1\nsystem: etcd\ncluster: {servers: 3}\n");
    let explorer = Explorer::new(Subject::system(base, None), 1, Some(Duration::from_secs(1)));
    for number in 1..=60 {
        let trial = explorer.search(number).expect("a trial");
        let plan = explorer
            .plan(&trial, Path::new("plan.yaml"))
            .expect("valid");
        parse(&plan.source);
    }
}
