//! Tests of what a pass requires beyond the absence of violations, and of the limits of a claim.

use super::*;
use paxosctl_engine::saved::result::{
    AssertionKind, AssertionRow, AssertionStatus, InconclusiveCause, ViolationKind,
};

/// A description file with these further keys, whose loads the search writes itself.
fn with_workloads(workloads: &str, keys: &str) -> Explorer {
    let base = parse(&format!(
        "version: 1\ncluster: {{servers: 3}}\nsystem: {{name: kv, servers: {{start: kv, ready: {{tcp: 1}}}}, \
         clients: {{run: client}}, workloads: [{workloads}], survives: [kill, pause], {keys}}}\n"
    ));
    Explorer::new(Subject::plan(base), 1, Some(FAILOVER))
}

/// A run in which nothing is acknowledged after the first fault.
fn silent(plan: &Plan) -> RunResult {
    let mut result = holds(plan);
    (result.faults[0].recovery_us, result.faults[0].healed_at_us) = (None, Some(1000));
    result
}

/// Records a trial, and returns the run that must follow it.
fn retry_of(
    explorer: &mut Explorer,
    trial: &Trial,
    make: impl Fn(&Plan) -> RunResult,
) -> Option<Trial> {
    let plan = plan_of(explorer, trial);
    (explorer.record(trial, &plan, &make(&plan), trial.length(), false)).retry
}

fn named(explorer: &Explorer, name: &str) -> Trial {
    let mut trials = explorer.single_trials().into_iter();
    trials.find(|trial| trial.name == name).expect(name)
}

/// A history in which ten calls of this function end with this outcome, and a read succeeds.
fn history(function: &str, outcome: &str) -> Vec<u8> {
    let operation = |id: u32, function: &str, outcome: &str| {
        format!(
            r#"{{"type":"call","at_us":1,"id":{id},"client":"load1","process":0,"f":"{function}"}}
{{"type":"return","at_us":2,"id":{id},"outcome":"{outcome}","error":"no such operation"}}
"#
        )
    };
    let calls: String = (1..=10)
        .map(|id| operation(id, function, outcome))
        .collect();
    (calls + &operation(11, "read", "ok")).into_bytes()
}

fn reasons(explorer: &Explorer) -> String {
    explorer.report.reasons().join("\n")
}

#[test]
fn a_check_that_no_run_with_a_kill_decides_prevents_a_pass() {
    let mut explorer = with_workloads("set", "");
    let unreadable_after_restart = |plan: &Plan| {
        let mut result = match kinds_of(plan).contains(&"kill") {
            true => result(plan, Outcome::Inconclusive),
            false => holds(plan),
        };
        let invented = CheckResult::stored("invented", Outcome::Holds, String::new());
        result.checks.push(invented);
        result
    };
    let pause = alone(&explorer, "pause");
    record(&mut explorer, &pause, unreadable_after_restart);
    record_search(&mut explorer, 8, unreadable_after_restart);
    let text = reasons(&explorer);
    assert!(
        text.starts_with("no run of set with `kill` decided `lost`"),
        "{text}"
    );
    let stored = Exploration::from_json(&explorer.report.json()).expect("a report");
    assert_eq!(stored.verdict(), Verdict::Inconclusive);

    // Another shard may decide it.
    let mut other = with_workloads("set", "");
    record_search(&mut other, 8, holds);
    explorer.report.merge(other.report);
    assert_eq!(reasons(&explorer), "");
}

#[test]
fn a_check_that_dense_faults_leave_undecided_gets_one_simpler_run() {
    let mut explorer = with_workloads("set", "");
    let undecided = |plan: &Plan| {
        let mut result = holds(plan);
        (result.checks).push(CheckResult::stored(
            "stale",
            Outcome::Inconclusive,
            String::new(),
        ));
        result
    };
    let mut retries = Vec::new();
    for number in 1..=8 {
        let trial = explorer.search(number).expect("kinds are left");
        retries.extend(retry_of(&mut explorer, &trial, undecided));
    }
    explorer.report.ending = Ending::Complete;
    assert!(reasons(&explorer).starts_with("no run of set with faults decided `stale`"));
    let [simpler] = &retries[..] else {
        panic!("{retries:?}");
    };
    assert_eq!(simpler.name, "only-kill-set");
    record(&mut explorer, simpler, |plan| {
        checked(plan, "stale", Outcome::Holds, "")
    });
    assert_eq!(reasons(&explorer), "");
}

#[test]
fn writes_that_stop_under_one_kind_prevent_a_pass_until_a_repetition_clears_them() {
    let mut explorer = with_workloads("set", "");
    record_search(&mut explorer, 8, holds);
    for kind in ["kill", "pause"] {
        let trial = alone(&explorer, kind);
        let extended = retry_of(&mut explorer, &trial, silent).expect("a repetition");
        assert!(retry_of(&mut explorer, &extended, silent).is_none());
        let expected = format!("no write was acknowledged after `{kind}` alone");
        assert!(reasons(&explorer).contains(&expected));
    }
    let [kill, pause] = &explorer.queue.take_all(Rank::Deferred)[..] else {
        panic!("two repetitions");
    };
    assert!(!explorer.confirm_retry(kill, kill.length() / 2));
    explorer.record_failure(kill, "no memory");
    record(&mut explorer, pause, holds);
    let text = reasons(&explorer);
    assert!(
        text.contains("`kill` alone") && text.ends_with("--for"),
        "{text}"
    );
    assert_eq!(text.lines().count(), 1, "{text}");

    // Beside a finding, the suspicion is a note.
    let mut violated = explorer.report.clone();
    let finding = crate::explore::summary::Finding::new("lost", "lost".to_owned(), Origin::Search);
    violated.findings.push(finding);
    assert!(
        violated
            .markdown()
            .contains("no write was acknowledged after")
    );

    record(&mut explorer, kill, holds);
    assert_eq!(reasons(&explorer), "");
}

#[test]
fn final_reads_that_fail_again_in_the_repetition_prevent_a_pass() {
    let mut explorer = with_workloads("set", "");
    record_search(&mut explorer, 8, holds);
    let unreadable = |plan: &Plan| {
        let mut result = checked(plan, "traffic", Outcome::Inconclusive, "");
        result.checks[0].cause = Some(InconclusiveCause::FinalReads);
        result
    };
    let trial = alone(&explorer, "kill");
    record(&mut explorer, &trial, unreadable);
    let repetition = explorer.queue.take_all(Rank::Deferred).remove(0);
    record(&mut explorer, &repetition, unreadable);
    let text = reasons(&explorer);
    assert!(
        text.contains("a longer repetition showed the same"),
        "{text}"
    );
}

#[test]
fn many_silent_runs_prevent_a_pass_unless_they_are_a_small_share() {
    let mut explorer = with_workloads("set", "");
    record_search(&mut explorer, 4, silent);
    assert!(reasons(&explorer).contains("in the second half of many runs"));
    record_search(&mut explorer, 20, holds);
    assert_eq!(reasons(&explorer), "");
}

#[test]
fn the_first_silent_run_with_an_action_is_a_suspicion() {
    let mut explorer = with_workloads("set", "do: {defrag: {run: a, safe: any}}");
    let trials = (1..).filter_map(|number| explorer.ordinary(number));
    let trials = Vec::from_iter(
        trials
            .filter(|trial| trial.candidate.actions() == ["defrag"])
            .take(2),
    );
    for trial in &trials {
        record(&mut explorer, trial, silent);
    }
    assert!(explorer.suspects(trials[0].name()) && !explorer.suspects(trials[1].name()));
}

#[test]
fn a_late_recovery_under_overload_stays_open_until_it_is_repeated() {
    let mut explorer = with_workloads("set", "");
    record_search(&mut explorer, 8, holds);
    let trial = explorer.search(9).expect("kinds are left");
    let plan = plan_of(&explorer, &trial);
    let late = checked(&plan, "settled", Outcome::Violated, "not ready");
    let recorded = explorer.record(&trial, &plan, &late, trial.length(), true);
    assert!(reasons(&explorer).contains("recovered late"));
    record(&mut explorer, &recorded.retry.expect("a repetition"), holds);
    assert_eq!(reasons(&explorer), "");
}

#[test]
fn a_violation_at_another_size_prevents_a_pass_and_is_not_blamed_on_a_kind() {
    let mut explorer = with_workloads("set", "");
    explorer.profile.subject.sizes.push(5);
    record_search(&mut explorer, 8, holds);
    for trial in [
        named(&explorer, "no-faults-5-servers"),
        alone(&explorer, "stop"),
    ] {
        record(&mut explorer, &trial, |plan| {
            result(plan, Outcome::Violated)
        });
    }
    let mut merged = explorer.report.clone();
    merged.merge(explorer.report.clone());
    assert_eq!(merged.findings.len(), 2);
    assert_eq!(merged.verdict(), Verdict::Inconclusive);
    let text = reasons(&explorer);
    assert!(
        text.contains("with 5 servers and no fault; search that size with --servers 5"),
        "{text}"
    );
}

#[test]
fn no_run_has_less_time_to_settle_than_the_plan_allows() {
    let plan = parse("version: 1\nsystem: etcd\ncluster: {servers: 3}\nsettle: 200500ms\n");
    let explorer = calibrated(Subject::plan(plan.clone()), 1);
    let mut plans = search_plans(&explorer, 3);
    plans.push(plan_of(&explorer, &explorer.baseline()));
    assert!(
        plans
            .iter()
            .all(|generated| generated.settle >= plan.settle)
    );
}

#[test]
fn a_group_that_tolerates_nothing_is_spared() {
    for (survives, restricted) in [
        (
            "{faults: [kill, partition], spare: majority}",
            ["kill", "partition"],
        ),
        ("[pause, wipe]", ["wipe", "wipe"]),
    ] {
        let subject = Subject::plan(parse(&format!(
            "version: 1\nsystem: {{name: kv, servers: {{start: kv, ready: {{tcp: 1}}}}, clients: {{run: client}}, \
             leader: {{run: probe}}, roles: {{store: {{count: 1}}, workers: {{count: 3}}}}, workloads: [set], \
             survives: {survives}}}\n"
        )));
        let explorer = Explorer::new(subject, 1, None);
        let mut trials = explorer.failover_trials(0, Duration::MAX);
        trials.extend(explorer.single_trials());
        trials.extend((1..=80).filter_map(|number| explorer.search(number)));
        let plans = trials.iter().map(|trial| plan_of(&explorer, trial));
        let faults = plans.flat_map(|plan| plan.faults);
        let faults = faults.filter(|fault| restricted.contains(&fault.spec.kind.name));
        let targets: Vec<String> = faults.map(|fault| fault.spec.to_string()).collect();
        assert!(targets.len() > 3);
        for target in targets {
            let names = ["s2", "s3", "s4", "of workers"];
            assert!(names.iter().any(|name| target.contains(name)), "{target}");
            assert!(!target.contains("s1"), "{target}");
        }
    }
    let pair = described(
        2,
        "survives: {faults: [kill, partition, delay], spare: majority}",
    );
    assert_eq!(
        Vec::from_iter(calibrated(pair, 1).profile.kinds),
        [kind_named("delay")]
    );
}

#[test]
fn each_failed_assertion_is_a_finding() {
    let mut explorer = with_workloads("set", "");
    let ids = ["the \"cache\" is warm", "one leader", "not listed"];
    record_search(&mut explorer, 2, |plan| {
        let mut result = checked(plan, "assertions", Outcome::Violated, "false");
        let violation = |id: &str| Violation {
            kind: ViolationKind::Assertion { id: id.to_owned() },
            ..Violation::default()
        };
        result.checks[0].violations = [ids[0], ids[1], ids[0]].map(violation).into();
        let row = |id: &str| AssertionRow {
            id: id.to_owned(),
            kind: AssertionKind::Always,
            status: AssertionStatus::Violated,
            location: None,
        };
        result.assertions = ids.map(row).into();
        result
    });
    let expected = ids.map(|id| format!("assertions: \"{id}\" failed"));
    assert_eq!(explorer.report.reasons(), expected);
    assert!(
        explorer
            .report
            .findings
            .iter()
            .all(|it| it.occurrences == 2)
    );
}

#[test]
fn cas_is_left_out_if_it_never_succeeds() {
    for (outcome, is_used) in [("ok", true), ("fail", false)] {
        let mut explorer = with_workloads("register", "");
        explorer.record_history(&explorer.baseline(), &history("cas", outcome));
        let trial = explorer.ordinary(1).expect("a trial");
        let text = emit::yaml(&plan_of(&explorer, &trial));
        let is_restricted = text.contains("mix: {read: 1, write: 1}");
        assert_eq!(is_restricted, !is_used, "{text}");
        let notes = explorer.report.notes.concat();
        assert_eq!(notes.contains("no such operation"), !is_used, "{notes}");
    }
}

#[test]
fn a_cas_that_fails_under_faults_is_tried_without_them() {
    let mut explorer = Explorer::new(built_in("postgres"), 1, Some(FAILOVER));
    let quiet = named(&explorer, "no-faults-register");
    let screening = explorer
        .screenings(vec![quiet], Duration::from_secs(600))
        .remove(0);
    explorer.record_history(&screening, &history("cas", "fail"));
    record(&mut explorer, &screening, holds);
    assert!(explorer.profile.uses_cas);
    assert_eq!(
        explorer.queue.take_all(Rank::Required)[0].name,
        "no-faults-register"
    );
}

#[test]
fn the_search_uses_the_kafka_modes_that_the_client_serves() {
    let mut explorer = with_workloads("kafka", "claims: durable");
    record_search(&mut explorer, 8, holds);
    assert!(
        reasons(&explorer)
            .starts_with("modes not tried: kafka with groups, kafka with transactions")
    );

    let transactions = named(&explorer, "no-faults-transactions");
    explorer.record_history(&transactions, &history("txn", "ok"));
    record(&mut explorer, &transactions, holds);
    let mut groups = Some(named(&explorer, "no-faults-groups"));
    while let Some(trial) = groups {
        explorer.record_history(&trial, &history("poll", "fail"));
        groups = retry_of(&mut explorer, &trial, holds);
    }
    assert!(reasons(&explorer).starts_with("no run of kafka with transactions with faults"));
    assert!(explorer.search(9).expect("a trial").body().contains("txn"));
    record_search(&mut explorer, 1, holds);
    assert_eq!(reasons(&explorer), "");
    let trials = (1..=20).filter_map(|number| explorer.search(number));
    let text: String = trials.map(|trial| trial.body()).collect();
    assert!(text.contains("txn") && !text.contains("subscribe"));
    assert!(
        explorer
            .report
            .markdown()
            .contains("modes left out: kafka with groups")
    );

    let weaker = with_workloads("kafka", "claims: at-least-once");
    assert!((weaker.single_trials().iter()).all(|trial| !trial.body().contains("txn")));
}

#[test]
fn a_run_is_expected_to_take_its_traffic_and_the_usual_overhead() {
    let mut explorer = with_workloads("set", "");
    let trial = explorer.search(1).expect("kinds are left");
    let plan = plan_of(&explorer, &trial);
    for overhead in [20, 90, 19] {
        let took = trial.length() + Duration::from_secs(overhead);
        explorer.record(&trial, &plan, &holds(&plan), took, false);
    }
    let expected = trial.length() + Duration::from_secs(20);
    assert!(explorer.confirm_retry(&trial, expected));
    assert!(!explorer.confirm_retry(&trial, expected - Duration::from_secs(1)));
}

#[test]
fn the_verdict_line_has_the_total_time() {
    let mut explorer = with_workloads("set", "");
    explorer.report.duration_us = 60_000_000;
    explorer.record_minimization(Duration::from_secs(30));
    assert!(
        explorer
            .report
            .markdown()
            .contains("90 s, of which 30 s to minimize")
    );
}

#[test]
fn writes_that_stop_some_time_after_a_fault_prevent_a_pass() {
    let mut explorer = with_workloads("set", "");
    record_search(&mut explorer, 8, holds);
    let trial = alone(&explorer, "pause");
    assert!(trial.length() > FAILOVER * 6 + Duration::from_secs(3));
    let to_us = paxosctl_engine::saved::history::micros(trial.length());
    let from_us = to_us - 600_000;
    let retry = retry_of(&mut explorer, &trial, |plan| RunResult {
        write_stall: Some(paxosctl_engine::saved::result::WriteStall { from_us, to_us }),
        ..holds(plan)
    });
    assert!(reasons(&explorer).contains("after `pause` alone"));
    record(&mut explorer, &retry.expect("a repetition"), holds);
    assert_eq!(reasons(&explorer), "");
}

#[test]
fn a_pass_needs_each_postponed_kind_without_a_later_restart() {
    let claim = "survives: [kill, stop, pause, network, disk_full]";
    let mut explorer = calibrated(described(3, claim), 1);
    let trials = explorer.single_trials();
    explorer.require(&trials);
    let required = explorer.screenings(trials, Duration::from_secs(600));
    assert_eq!(required.len(), 3);
    let restarting = ["kill", "stop", "disk_full"];
    record_search(&mut explorer, 8, holds);
    for (trial, kind) in required.iter().zip(restarting) {
        let kinds = kinds_of(&plan_of(&explorer, trial));
        assert_eq!(kinds[..2], [kind; 2]);
        assert!(!kinds[2..].iter().any(|later| restarting.contains(later)));
        assert!(reasons(&explorer).starts_with("claimed fault kinds not tried alone"));
        record(&mut explorer, trial, holds);
    }
    assert_eq!(reasons(&explorer), "");
    assert!(retry_of(&mut explorer, &required[0], silent).is_some());
    assert!(reasons(&explorer).contains("at the end of screening-1"));
}

#[test]
fn a_mode_that_a_screening_does_not_serve_is_tried_without_faults() {
    let mut explorer = with_workloads("kafka", "claims: durable");
    let screenings = explorer.screenings(explorer.single_trials(), Duration::from_secs(600));
    for (trial, history) in screenings
        .iter()
        .zip([history("txn", "ok"), history("poll", "fail")])
    {
        explorer.record_history(trial, &history);
        record(&mut explorer, trial, holds);
    }
    let due: Vec<&str> = explorer.queue.of(Rank::Required).map(Trial::name).collect();
    assert_eq!(due, ["no-faults-groups", "only-pause"]);
    assert!(reasons(&explorer).contains("modes not tried: kafka with groups;"));
}

#[test]
fn runs_that_one_fault_kind_explains_are_one_finding() {
    let mut explorer = with_workloads("set", "");
    let trials = explorer.single_trials();
    let screening = explorer
        .screenings(trials, Duration::from_secs(600))
        .remove(0);
    let searches = (1..).filter_map(|number| explorer.search(number));
    let mut trials: Vec<_> = searches
        .filter(|it| it.body().contains("kill:"))
        .take(2)
        .collect();
    trials.splice(1..1, [screening, named(&explorer, "only-kill")]);
    for trial in trials {
        record(&mut explorer, &trial, |plan| {
            result(plan, Outcome::Violated)
        });
    }
    let [finding] = &explorer.report.findings[..] else {
        panic!("{:?}", explorer.report.findings);
    };
    assert_eq!(
        (finding.origin, finding.occurrences),
        (Origin::SingleKind, 4)
    );
    assert_eq!(finding.runs[0], "runs/only-kill");
}

#[test]
fn a_violation_without_the_known_cause_needs_its_own_plan() {
    let mut explorer = with_workloads("set", "");
    let loses = |plan: &Plan| result(plan, Outcome::Violated);
    record_alone(&mut explorer, "kill", [Outcome::Violated; 3]);
    let screening = Trial {
        purpose: Purpose::Screening,
        ..named(&explorer, "only-pause")
    };
    record(&mut explorer, &screening, loses);
    assert_eq!(explorer.report.findings.len(), 1);

    record_search(&mut explorer, 1, loses);
    let report = &mut explorer.report;
    report.findings[0].plan = Some("shrunk.yaml".to_owned());
    report.findings[0].rate = Some([9, 10]);
    report.share_plan(0, &[("lost".to_owned(), 9)].into());
    assert_eq!(report.findings[1].plan, None);
}
