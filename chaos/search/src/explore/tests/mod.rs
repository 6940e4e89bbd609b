//! Tests of plan generation and of its measurements.

mod applications;
mod calls;
mod claims;
mod continuation;
mod decisions;
mod evidence;
mod generation;
mod membership;
mod merge;
mod races;
mod required_events;
mod scheduler;
mod shares;
mod sweeps;
mod upgrades;
mod verdict;
mod vocabulary;

use std::path::Path;
use std::time::Duration;

use super::Source;
use super::candidate::fault::Start;
use super::generate::fresh::Limits;
use super::queue::Rank;
use super::trial::Purpose;
use super::{Explorer, Subject, Trial, Vocabulary, measure_failover};
use crate::explore::summary::{Ending, Exploration, KindStatus, Origin};
use paxosctl_engine::fault::FaultKind;
use paxosctl_engine::plan::{self, Expect, Plan, emit};
use paxosctl_engine::report::TerminalStyle;
use paxosctl_engine::saved::history::output_index::literal_text;
use paxosctl_engine::saved::result::{
    CheckResult, FaultRow, Outcome, RunResult, Verdict, Violation,
};

const FAILOVER: Duration = Duration::from_millis(400);

fn parse(text: &str) -> Plan {
    plan::parse(Path::new("plan.yaml"), text).unwrap_or_else(|errors| panic!("{errors}"))
}

/// A plan for an inline description with these further keys.
fn described(servers: u16, keys: &str) -> Subject {
    Subject::plan(parse(&format!(
        "version: 1\ncluster: {{servers: {servers}}}\nsystem: {{name: kv, servers: {{start: kv, ready: {{tcp: 1}}}}, \
         clients: {{run: client}}, workloads: [set], {keys}}}\n"
    )))
}

fn built_in(name: &str) -> Subject {
    let text = format!("version: 1\nsystem: {name}\ncluster: {{servers: 3}}\n");
    Subject::system(parse(&text), None)
}

/// An explorer whose calibration has accepted every workload and size, and has seen some events.
fn calibrated(subject: Subject, seed: u64) -> Explorer {
    let is_observable = subject.is_observable();
    let mut explorer = Explorer::new(subject, seed, Some(FAILOVER));
    explorer.profile.workloads = explorer.profile.subject.workloads.clone();
    explorer.profile.sizes = explorer.profile.subject.sizes.clone();
    // Until each action has its first run, every plan would be that run.
    for name in explorer.report.reach.actions.keys() {
        let need = Some(super::summary::obligations::Need::Action(name.clone()));
        explorer.attempts.note_start(&Trial {
            need,
            ..explorer.baseline()
        });
    }
    let mut vocabulary = Vocabulary::default();
    vocabulary.add_output("12:00 s1 became \"leader\": {a: [b]}, at term 3\nsaved a snapshot\n");
    vocabulary.add_output("saved a snapshot\n");
    vocabulary.add_file_operations("syncs", "./wal/*", 90_000);
    vocabulary.add_file_operations("renames", "./*.snap", 1);
    if is_observable {
        explorer.learn(&explorer.baseline(), vocabulary);
    }
    explorer
}

impl Explorer {
    /// A new plan of the search without a saturating load.
    fn ordinary(&self, number: u64) -> Option<Trial> {
        self.search_with(
            number,
            Source::Generator,
            Limits {
                no_saturation: true,
                ..Limits::default()
            },
            &|_| true,
        )
    }
}

fn holds(plan: &Plan) -> RunResult {
    result(plan, Outcome::Holds)
}

impl Trial {
    /// The generated part of the plan.
    fn body(&self) -> String {
        static CHAT: std::sync::LazyLock<Subject> = std::sync::LazyLock::new(|| built_in("chat"));
        self.candidate.yaml(&CHAT)
    }
}

fn plan_of(explorer: &Explorer, trial: &Trial) -> Plan {
    let plan = explorer.plan(trial, Path::new("plan.yaml"));
    plan.unwrap_or_else(|errors| panic!("{errors}\n{}", trial.body()))
}

fn search_plans(explorer: &Explorer, runs: u64) -> Vec<Plan> {
    let trials = (1..=runs).map(|number| explorer.search(number).expect("kinds are left"));
    trials.map(|trial| plan_of(explorer, &trial)).collect()
}

fn kind_named(name: &str) -> &'static FaultKind {
    FaultKind::by_name(name).expect("a fault kind")
}

fn kinds_of(plan: &Plan) -> Vec<&'static str> {
    let faults = plan.faults.iter();
    faults.map(|fault| fault.spec.kind.name).collect()
}

/// A result in which every fault of the plan took effect and `lost` has this outcome.
fn result(plan: &Plan, outcome: Outcome) -> RunResult {
    checked(plan, "lost", outcome, "7 is missing")
}

fn checked(plan: &Plan, check: &str, outcome: Outcome, message: &str) -> RunResult {
    let mut result = RunResult::could_not_run(&plan.name, 1, "paxosctl run", String::new());
    let is_violated = outcome == Outcome::Violated;
    result.set_verdict(match is_violated {
        true => Verdict::Violated,
        false => Verdict::Inconclusive,
    });
    (result.system, result.servers) = (Some("kv".to_owned()), 3);
    result.traffic.acked = 100;
    let violation = Violation {
        message: message.to_owned(),
        ..Violation::default()
    };
    result.checks.push(CheckResult {
        property: check.to_owned(),
        outcome,
        evidence: String::new(),
        violations: Vec::from_iter(is_violated.then_some(violation)),
        more_violations: 0,
        comparisons: None,
        title: None,
        damage: None,
        loss: None,
        cause: None,
        reason_code: None,
        withdrawn: None,
        outage: None,
        plan_line: None,
    });
    let rows = plan.faults.iter().map(|fault| FaultRow {
        fault: fault.id.clone(),
        firing: 1,
        firings: 1,
        planned: String::new(),
        fired_at_us: 1_000_000,
        resolved: vec!["s1".to_owned()],
        effect: String::new(),
        healed_at_us: Some(3_000_000),
        recovery_us: Some(1000),
        ready_us: None,
        never_ready: Vec::new(),
        level_us: None,
        bit: true,
        problem: None,
        links: Vec::new(),
        call: None,
    });
    result.faults = rows.collect();
    paxosctl_engine::saved::result::upgrade::restore(&mut result);
    result
}

/// Records a trial with the result that `make` gives its plan.
fn record(explorer: &mut Explorer, trial: &Trial, make: impl Fn(&Plan) -> RunResult) {
    let plan = plan_of(explorer, trial);
    explorer.record(trial, &plan, &make(&plan), trial.length(), false);
    explorer.report.ending = Ending::Complete;
}

fn record_search(explorer: &mut Explorer, runs: u64, make: impl Fn(&Plan) -> RunResult) {
    for number in 1..=runs {
        let trial = explorer.search(number).expect("kinds are left");
        record(explorer, &trial, &make);
    }
}

fn alone(explorer: &Explorer, kind: &'static str) -> Trial {
    let trials = explorer.single_trials().into_iter();
    let mut trials = trials.chain(explorer.unclaimed_trials());
    let found = trials.find(|trial| trial.purpose == Purpose::Alone(kind_named(kind)));
    found.expect("the kind is tried")
}

/// Tries a kind alone, and again for as long as the explorer asks. Returns the number of runs.
fn record_alone(
    explorer: &mut Explorer,
    kind: &'static str,
    outcomes: impl IntoIterator<Item = Outcome>,
) -> usize {
    let (mut next, mut runs) = (Some(alone(explorer, kind)), 0);
    for outcome in outcomes {
        let Some(trial) = next else { break };
        let plan = plan_of(explorer, &trial);
        next = explorer
            .record(
                &trial,
                &plan,
                &result(&plan, outcome),
                trial.length(),
                false,
            )
            .retry;
        runs += 1;
    }
    explorer.report.ending = Ending::Complete;
    runs
}

#[test]
fn every_generated_plan_is_valid_and_expects_nothing() {
    let own = "version: 1\nsystem: {use: etcd, reads: serializable}\ncluster: {servers: 5, clients: [ann]}\n\
        traffic: [{at: 1s, for: 30s, load: {clients: 2}}, {at: 2s, as: ann, read: x, sees: 1}]\n\
        faults: [{at: 20s, for: 1s, pause: ann}]\nexpect: {acked: 100%}\n";
    let every_kind = "survives: [process, network, power, clock, fail_fsync, disk_full, wipe]";
    for (subject, runs) in [
        (built_in("etcd"), 150),
        (built_in("chat"), 60),
        (built_in("redis"), 20),
        (Subject::plan(parse(own)), 20),
        (described(1, every_kind), 40),
        (described(2, every_kind), 40),
        (described(3, every_kind), 40),
        (described(3, "survives: {spare: majority}"), 10),
        (
            described(
                3,
                "previous: {program: old, downgrade: true}, events: {a: b}, require: a",
            ),
            40,
        ),
    ] {
        let mut explorer = calibrated(subject, 7);
        let mut plans = search_plans(&explorer, runs);
        explorer.profile.timing.after_crash = None;
        let mut trials = explorer.failover_trials(0, Duration::MAX);
        trials.extend(explorer.single_trials());
        trials.extend(explorer.unclaimed_trials());
        trials.push(explorer.baseline());
        plans.extend(trials.iter().map(|trial| plan_of(&explorer, trial)));
        for plan in plans {
            assert_eq!(plan.expect, Expect::default());
            assert!(plan.settle >= Duration::from_secs(45));
        }
    }
}

#[test]
fn the_search_uses_only_claimed_kinds() {
    for (keys, present, absent) in [
        ("", "power_off", "clock"),
        ("crash: {may_lose: 1s}", "kill", "power_off"),
        ("crash: {may_lose: 1s}", "partition", "torn_write"),
        ("survives: [network, pause]", "pause", "kill"),
        ("survives: [process, clock]", "clock", "partition"),
    ] {
        let plans = search_plans(&calibrated(described(3, keys), 1), 30);
        let kinds: Vec<&str> = plans.iter().flat_map(kinds_of).collect();
        assert!(kinds.contains(&present), "{keys}");
        assert!(
            !kinds.contains(&absent) && !kinds.contains(&"wipe"),
            "{keys}"
        );
    }
}

#[test]
fn destructive_kinds_are_never_combined() {
    let plans = search_plans(
        &calibrated(described(3, "survives: [process, wipe]"), 1),
        60,
    );
    let mut wipes = plans
        .iter()
        .map(kinds_of)
        .filter(|kinds| kinds.contains(&"wipe"));
    assert!(wipes.clone().count() > 0);
    assert!(wipes.all(|kinds| kinds.len() == 1));
}

#[test]
fn a_spared_majority_gets_one_fault_at_a_time() {
    let explorer = calibrated(described(3, "survives: {spare: majority}"), 1);
    let singles = explorer.single_trials();
    let singles = singles.iter().map(|trial| plan_of(&explorer, trial));
    let combined = (1..=10).filter_map(|number| explorer.ordinary(number));
    for plan in combined
        .map(|trial| plan_of(&explorer, &trial))
        .chain(singles)
    {
        for pair in plan.faults.windows(2) {
            assert_eq!(
                pair[1].when,
                Some(plan::TriggerEvent::After(pair[0].id.clone()).into())
            );
        }
        for fault in &plan.faults {
            let target = fault.spec.to_string();
            assert!(
                !target.contains("servers") && !target.contains(",s"),
                "{target}"
            );
        }
    }
}

#[test]
fn survives_is_validated_and_written_back() {
    let subject = described(3, "survives: {faults: [network, kill], spare: majority}");
    let again = parse(&emit::yaml(subject.base()));
    assert_eq!(again.system, subject.base().system);
    let with = |value: &str| {
        let text = format!(
            "version: 1\ncluster: {{servers: 3}}\nsystem: {{use: etcd, survives: {value}}}"
        );
        plan::parse(Path::new("plan.yaml"), &text)
    };
    let error = with("[poweroff]").expect_err("misspelled").to_string();
    assert!(error.contains("did you mean `power_off`"), "{error}");
    let error = with("{spare: all}").expect_err("no such value").to_string();
    assert!(error.contains("`spare` cannot be `all`"), "{error}");
    let explorer = Explorer::new(Subject::plan(with("[pause]").expect("valid")), 1, None);
    assert_eq!(
        Vec::from_iter(explorer.profile.kinds),
        [kind_named("pause")]
    );
}

#[test]
fn a_plan_depends_only_on_the_seed_and_its_number() {
    let body = |seed, number| {
        let trial = calibrated(built_in("etcd"), seed).search(number);
        trial.expect("kinds are left").body()
    };
    assert_eq!(body(1, 5), body(1, 5));
    assert_ne!(body(1, 5), body(1, 6));
    assert_ne!(body(1, 5), body(2, 5));
}

#[test]
fn the_victory_line_is_one_that_only_the_leader_prints() {
    let mut explorer = Explorer::new(described(3, ""), 1, Some(FAILOVER));
    let mut vocabulary = Vocabulary::default();
    let common = "listening on 7000\nthe leader is 1\n";
    let requests = "the leader appends 7\n".repeat(50);
    vocabulary.add_output(&format!("{common}{requests}takes charge of term 1\n"));
    vocabulary.add_output(&format!("{common}votes for 1\n"));
    vocabulary.add_output(&format!("{common}votes for 1\n"));
    explorer.learn(&explorer.baseline(), vocabulary);
    let trials = (1..30).filter_map(|number| explorer.search(number));
    let elections = trials.filter(|trial| trial.purpose == Purpose::Search("elections"));
    let faults = elections.flat_map(|trial| plan_of(&explorer, &trial).faults);
    let triggers = Vec::from_iter(faults.filter_map(|fault| Some(fault.when?.to_string())));
    assert!(!triggers.is_empty());
    for trigger in triggers {
        assert!(trigger.contains("takes charge of term"), "{trigger}");
    }
}

#[test]
fn consecutive_quorums_share_one_server_and_triggers_aim_at_it() {
    let mut explorer = calibrated(described(3, ""), 1);
    let mut directory = Vocabulary::default();
    directory.add_file_operations("syncs", ".", 99_999);
    explorer.learn(&explorer.baseline(), directory);
    let trials = (1..300).filter_map(|number| explorer.search(number));
    let trials: Vec<Trial> = trials
        .filter(|trial| trial.purpose == Purpose::Search("quorums"))
        .collect();
    for trial in &trials {
        plan_of(&explorer, trial);
    }
    let text: String = trials.iter().map(|trial| trial.body()).collect();
    assert!(
        text.contains("when: {renames: {s") && text.contains("file: \"./wal/*\""),
        "{text}"
    );

    // With partitions as the only kind, the faults are exactly the absences.
    explorer.profile.kinds = [kind_named("partition")].into();
    let mut schedule = explorer
        .profile
        .schedule(explorer.profile.rng("quorums"), 1.0, 3);
    schedule.end = 30.0;
    schedule.quorums(&Default::default());
    let absences = schedule.into_faults(0);
    assert!(absences.len() >= 5, "{absences:?}");
    for pair in absences.windows(2) {
        let (Start::At(began), Start::At(handover)) = (&pair[0].start, &pair[1].start) else {
            panic!("{pair:?}");
        };
        assert!(
            pair[0].spec.on != pair[1].spec.on && *handover < began + pair[0].lasts,
            "{pair:?}"
        );
    }
}

#[test]
fn literal_text_skips_what_varies() {
    for (line, text) in [
        (
            "12:00:01 INFO a1b2 became leader at term 7",
            Some("became leader at term"),
        ),
        (
            r#"{"level":"info","ts":"1","msg":"saved snapshot","index":5}"#,
            Some("saved snapshot"),
        ),
        ("s1 granted vote term=4 to=s2", Some("granted vote term")),
        (
            "58 [main] INFO org.example.core.NodeImpl - Node <10.0.0.1> received a snapshot from 2",
            Some("received a snapshot from"),
        ),
        ("7 org.example.core.Node 8", Some("org.example.core.Node")),
        ("né à 5 über größe", None),
        ("  10.77.0.1 200 OK", None),
        ("", None),
    ] {
        assert_eq!(literal_text(line), text, "{line}");
    }
}

#[test]
fn failover_ends_with_a_later_write_or_a_new_leader() {
    let plan = parse(
        "version: 1\nsystem: etcd\ncluster: {servers: 3}\ntraffic: [{at: 0s, for: 5s, load: {clients: 1}}]\n\
         faults: [{at: 1s, kill: leader, restart_after: 2s}]",
    );
    let measure = |lines: &[&str]| {
        let result = result(&plan, Outcome::Holds);
        let times = measure_failover(lines.join("\n").as_bytes(), &plan, &result);
        times.iter().map(Duration::as_millis).collect::<Vec<_>>()
    };
    let first = r#"{"type":"leader","at_us":0,"server":"s1"}"#;
    let early = r#"{"type":"call","at_us":990000,"id":1,"client":"load1","process":0,"f":"add","value":1}
{"type":"return","at_us":1100000,"id":1,"outcome":"ok"}"#;
    let later = r#"{"type":"call","at_us":1200000,"id":2,"client":"load1","process":0,"f":"add","value":2}
{"type":"return","at_us":1700000,"id":2,"outcome":"ok"}"#;
    let elected = r#"{"type":"leader","at_us":1500000,"server":"s2"}"#;
    assert!(measure(&[first, early]).is_empty());
    assert_eq!(measure(&[first, early, later]), [700]);
    assert_eq!(measure(&[first, early, elected, later]), [500]);
    let answered_by = |server| later.replace(r#""ok""#, &format!(r#""ok","server":"{server}""#));
    assert_eq!(measure(&[first, &answered_by("s2")]), [700]);
    assert!(measure(&[first, &answered_by("s1")]).is_empty());
    assert!(measure(&[first, &later.replace("add", "poll")]).is_empty());
}

#[test]
fn the_failover_of_a_sharded_system_is_that_of_its_slowest_key() {
    let plan = parse(
        "version: 1\nsystem: redis-cluster\ncluster: {servers: 6}\ntraffic: [{at: 0s, for: 5s, load: {clients: 1}}]\n\
         faults: [{at: 1s, kill: leader, restart_after: 2s}]",
    );
    let write = |id: u32, key: &str, acked_us: u32| {
        format!(
            r#"{{"type":"call","at_us":1100000,"id":{id},"client":"load1","process":0,"f":"add","key":"{key}","value":1}}
{{"type":"return","at_us":{acked_us},"id":{id},"outcome":"ok"}}
"#
        )
    };
    let history = write(1, "k1", 1_101_000) + &write(2, "k0", 2_500_000);
    let times = measure_failover(history.as_bytes(), &plan, &result(&plan, Outcome::Holds));
    assert_eq!(times, [Duration::from_millis(1500)]);

    let (unanswered, _) = history.trim_end().rsplit_once('\n').expect("lines");
    let times = measure_failover(unanswered.as_bytes(), &plan, &result(&plan, Outcome::Holds));
    assert!(times.is_empty(), "{times:?}");
}
