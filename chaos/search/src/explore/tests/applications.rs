//! Tests of searches of applications: roles that call each other, with commands as their load and checks.

use std::collections::BTreeSet;

use super::scheduler::explore;
use super::*;
use crate::explore::generate::outages::STRATEGIES;
use paxosctl_engine::saved::record::CommandTally;
use paxosctl_engine::system::CommandRole;

const SHORT_LOAD: &str = "load: {order: ./order}";
const LONG_LOAD: &str = "load: \"./load {seconds}\"";

fn application(keys: &str) -> Subject {
    Subject::plan(parse(&format!(
        "version: 1\nsystem: {{name: shop, checks: {{charged-once: ./check}}, {keys}, roles: {{\
         db: {{count: 1, start: db, ready: {{tcp: 1}}}}, app: {{count: 2, tolerates: 1, after: db, start: app, ready: {{tcp: 2}}}}}}}}\n"
    )))
}

/// The result of a run with a long load, which has no operations.
fn without_operations(plan: &Plan, traffic: Outcome) -> RunResult {
    let mut result = checked(plan, "charged-once", Outcome::Holds, "");
    result.traffic.acked = 0;
    result
        .faults
        .iter_mut()
        .for_each(|row| row.recovery_us = None);
    let mut check = CheckResult::stored("traffic", traffic, String::new());
    if traffic == Outcome::Inconclusive {
        check.reason_code = Some("load-ineffective".to_owned());
    }
    result.checks.push(check);
    result
}

fn faults_of(explorer: &Explorer, turn: usize) -> Vec<plan::Fault> {
    let name = format!("run-{turn}");
    let trial = explorer.outage(name, turn, &Limits::default());
    trial.map_or(Vec::new(), |trial| plan_of(explorer, &trial).faults)
}

#[test]
fn a_search_begins_by_breaking_calls_and_passes_without_operations() {
    let run = |plan: &Plan| without_operations(plan, Outcome::Holds);
    let (report, started) = explore(application(LONG_LOAD), [1, 2], 2, run);
    assert_eq!(report.reasons(), [""; 0]);
    let trials = || started.iter().map(|(_, trial)| trial);
    assert!(trials().all(|it| !it.measures_failover() && it.name == it.first_name));
    let first = trials().filter(|it| it.is_search()).map(|it| it.purpose);
    let expected = ["lost responses", STRATEGIES[1].0, STRATEGIES[2].0].map(Purpose::Search);
    assert_eq!(Vec::from_iter(first.take(expected.len())), expected);
}

#[test]
fn a_long_load_that_is_not_served_again_prevents_a_pass() {
    let (report, _) = explore(application(LONG_LOAD), [1, 2], 2, |plan| {
        let hangs = kinds_of(plan).contains(&"pause");
        let traffic = [Outcome::Holds, Outcome::Inconclusive][usize::from(hangs)];
        without_operations(plan, traffic)
    });
    assert!(!report.evidence.suspicions.is_empty(), "{report:?}");
}

#[test]
fn responses_are_lost_before_a_reset_and_each_lease_holder_is_paused() {
    let explorer = calibrated(application(SHORT_LOAD), 1);
    let faults = faults_of(&explorer, 0);
    let is_reset = |cut: &plan::Fault| {
        let healed = cut.at + cut.lasts.unwrap_or_default();
        let mut resets = faults.iter().filter(|it| it.spec.kind.name == "reset");
        resets.any(|reset| reset.at.abs_diff(healed) <= Duration::from_millis(2))
    };
    let mut cuts = faults
        .iter()
        .filter(|it| it.spec.to_string() == "partition db -> app");
    assert!(
        cuts.any(|cut| cut.times >= 5 && is_reset(cut)),
        "{faults:?}"
    );
    let mut paused = BTreeSet::new();
    for pause in faults_of(&explorer, 1) {
        assert!(pause.lasts >= Some(Duration::from_secs(4)));
        paused.insert(pause.spec.to_string());
    }
    assert_eq!(Vec::from_iter(paused), ["pause s2", "pause s3"]);
}

#[test]
fn calls_are_broken_only_as_far_as_the_claim_goes() {
    for (survives, allowed) in [
        ("[pause]", &["pause"][..]),
        ("{faults: [process, network], spare: majority}", &[]),
    ] {
        let explorer = calibrated(
            application(&format!("{SHORT_LOAD}, survives: {survives}")),
            1,
        );
        let faults = (0..12).flat_map(|turn| faults_of(&explorer, turn));
        let kinds = BTreeSet::from_iter(faults.map(|fault| fault.spec.kind.name));
        assert_eq!(Vec::from_iter(kinds), allowed, "{survives}");
    }
}

#[test]
fn faults_are_aimed_at_the_starts_and_ends_of_commands() {
    let mut explorer = Explorer::new(application(SHORT_LOAD), 1, Some(FAILOVER));
    let mut vocabulary = Vocabulary::default();
    vocabulary.add_command(&CommandTally {
        name: "order".to_owned(),
        role: CommandRole::Load,
        successes: 40,
        failures: 0,
        has_final_success: true,
        has_final_attempt: false,
        last_failure: None,
    });
    explorer.learn(&explorer.baseline(), vocabulary);
    let plans = search_plans(&explorer, 30);
    for trigger in ["when: {starts: order", "when: {ends: order"] {
        assert!(
            plans.iter().any(|it| it.source.contains(trigger)),
            "{trigger}"
        );
    }
}

#[test]
fn a_finding_has_the_name_of_its_check_which_later_runs_retry_briefly() {
    let mut explorer = calibrated(application(SHORT_LOAD), 1);
    let trial = explorer.search(1).expect("a trial");
    assert_eq!(explorer.known_failures(&trial), [""; 0]);
    let plan = plan_of(&explorer, &trial);
    let result = checked(&plan, "charged-once", Outcome::Violated, "exit 1");
    explorer.record(&trial, &plan, &result, trial.length(), false);
    assert_eq!(explorer.report.findings[0].check, "charged-once");
    assert_eq!(explorer.known_failures(&trial), ["charged-once"]);
    assert_eq!(explorer.known_failures(&explorer.baseline()), [""; 0]);
}
