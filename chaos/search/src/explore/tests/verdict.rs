//! Tests of the verdict over many runs.

use super::*;
use paxosctl_engine::saved::history::micros;

#[test]
fn a_kind_that_violates_alone_is_reported_once_and_left_out() {
    let mut explorer = calibrated(described(3, ""), 1);
    for kind in ["power_off", "torn_write"] {
        assert_eq!(record_alone(&mut explorer, kind, [Outcome::Violated; 4]), 3);
    }
    let [finding] = &explorer.report.findings[..] else {
        panic!("{:?}", explorer.report.findings);
    };
    assert!(
        finding
            .headline()
            .ends_with("under power_off or torn_write alone")
    );
    assert_eq!(
        explorer.report.kinds["power_off"].status,
        KindStatus::LeftOut
    );
    assert_eq!(explorer.report.verdict(), Verdict::Violated);
    let plans = search_plans(&explorer, 30);
    assert!(
        !plans
            .iter()
            .flat_map(kinds_of)
            .any(|kind| kind == "power_off")
    );

    // Without that kind, the same check has another cause.
    record_search(&mut explorer, 7, |plan| result(plan, Outcome::Violated));
    let found = &explorer.report.findings[1];
    assert_eq!((found.origin, found.occurrences), (Origin::Search, 7));
    assert_eq!(found.runs, [1, 2, 3, 4, 5].map(|n| format!("runs/run-{n}")));
}

#[test]
fn a_kind_stays_in_the_search_unless_it_fails_three_times_in_a_row() {
    let mut explorer = calibrated(described(3, ""), 1);
    for _ in 0..2 {
        let outcomes = [
            Outcome::Violated,
            Outcome::Violated,
            Outcome::Holds,
            Outcome::Violated,
        ];
        assert_eq!(record_alone(&mut explorer, "kill", outcomes), 3);
    }
    assert_eq!(explorer.report.kinds["kill"].status, KindStatus::Claimed);
    assert!(explorer.profile.kinds.contains(kind_named("kill")));
    assert_eq!(explorer.report.verdict(), Verdict::Violated);
}

#[test]
fn a_crash_is_a_finding_beside_a_violation_of_the_data() {
    let mut explorer = calibrated(described(3, ""), 1);
    record_search(&mut explorer, 1, |plan| {
        let mut result = result(plan, Outcome::Violated);
        result
            .checks
            .extend(checked(plan, "nodes-alive", Outcome::Violated, "s1 exited").checks);
        result
    });
    let checks = explorer
        .report
        .violations()
        .map(|finding| finding.check.as_str());
    assert_eq!(Vec::from_iter(checks), ["lost", "nodes-alive"]);
}

#[test]
fn a_violation_under_an_unclaimed_kind_is_a_note() {
    let mut explorer = calibrated(described(3, "crash: {may_lose: 1s}"), 1);
    let trial = alone(&explorer, "power_off");
    record(&mut explorer, &trial, |plan| {
        result(plan, Outcome::Violated)
    });
    record_search(&mut explorer, 5, |plan| result(plan, Outcome::Holds));
    assert_eq!(explorer.report.findings[0].origin, Origin::Unclaimed);
    assert_eq!(explorer.report.verdict(), Verdict::Pass);
    assert!(!explorer.report.junit().contains("<failure"));
}

#[test]
fn a_violation_without_faults_is_not_blamed_on_a_kind() {
    let mut explorer = calibrated(described(3, ""), 1);
    for trial in [explorer.baseline(), alone(&explorer, "kill")] {
        record(&mut explorer, &trial, |plan| {
            result(plan, Outcome::Violated)
        });
    }
    assert_eq!(explorer.report.findings.len(), 1);
    assert!(explorer.profile.kinds.contains(kind_named("kill")));
}

#[test]
fn exits_are_grouped_by_their_fatal_message() {
    let mut explorer = calibrated(described(3, ""), 1);
    for cause in [
        "entry 17 is missing",
        "entry 2 is missing",
        "term went back",
    ] {
        let frame = "\\tat Preconditions.assertTrue(Preconditions.java:77)";
        let message = format!("s1 exited unexpectedly: exit 2\n  {frame}\n  fatal: {cause}\n  bye");
        record_search(&mut explorer, 1, |plan| {
            checked(plan, "nodes-alive", Outcome::Violated, &message)
        });
    }
    let findings = explorer.report.findings.iter();
    assert_eq!(
        findings.map(|one| one.occurrences).collect::<Vec<_>>(),
        [2, 1]
    );
    let causes = ["(fatal: entry 17 is missing)", "(fatal: term went back)"];
    for (finding, cause) in explorer.report.findings.iter().zip(causes) {
        assert!(
            finding.headline().ends_with(cause),
            "{}",
            finding.headline()
        );
    }
}

#[test]
fn slow_recovery_under_overload_must_repeat_with_a_longer_limit() {
    let mut explorer = calibrated(described(3, ""), 1);
    let trial = explorer.search(1).expect("kinds are left");
    let plan = plan_of(&explorer, &trial);
    let late = checked(&plan, "settled", Outcome::Violated, "not ready");
    let retry = explorer
        .record(&trial, &plan, &late, trial.length(), true)
        .retry;
    let retry = retry.expect("a second trial");
    assert!(explorer.report.findings.is_empty());
    assert_eq!(plan_of(&explorer, &retry).settle, plan.settle * 3);
    let recorded = explorer.record(&retry, &plan, &late, trial.length(), true);
    assert_eq!(recorded.new_finding, Some(0));
}

#[test]
fn a_pass_needs_traffic_and_effective_faults_overall() {
    let reasons = |change: fn(&mut RunResult)| {
        let mut explorer = calibrated(described(3, ""), 1);
        record_search(&mut explorer, 8, |plan| {
            let mut result = result(plan, Outcome::Holds);
            change(&mut result);
            result
        });
        explorer.report.reasons().concat()
    };
    assert_eq!(reasons(|_| {}), "");
    // The last fault never fired.
    let unfired = |result: &mut RunResult| {
        let last = result.faults.last_mut().expect("a fault");
        (last.bit, last.resolved) = (false, Vec::new());
    };
    assert_eq!(reasons(unfired), "");
    assert!(reasons(|result| result.traffic.acked = 1).starts_with("too little traffic"));
    let undecided = |result: &mut RunResult| result.checks[0].outcome = Outcome::Inconclusive;
    assert!(reasons(undecided).starts_with("too little traffic"));
    let idle = |result: &mut RunResult| {
        result.faults[1..]
            .iter_mut()
            .for_each(|row| row.bit = false);
    };
    assert!(reasons(idle).starts_with("too few faults took effect"));
}

#[test]
fn a_pass_needs_each_essential_kind() {
    let mut explorer = calibrated(described(3, ""), 1);
    explorer.profile.kinds.remove(kind_named("power_off"));
    record_search(&mut explorer, 8, |plan| result(plan, Outcome::Holds));
    let reasons = explorer.report.reasons().concat();
    assert!(reasons.starts_with("`power_off` is claimed, but was never injected"));
    explorer.record_failure(&alone(&explorer, "power_off"), "no FUSE");
    let reasons = explorer.report.reasons().concat();
    assert!(reasons.starts_with("`power_off` is claimed, but could not be injected"));
}

#[test]
fn a_pass_needs_each_workload() {
    let mut explorer = Explorer::new(built_in("etcd"), 1, Some(FAILOVER));
    record_search(&mut explorer, 12, |plan| result(plan, Outcome::Holds));
    let reasons = explorer.report.reasons().concat();
    assert!(
        reasons.starts_with("workloads not tried: set, mutex"),
        "{reasons}"
    );
    for trial in explorer.single_trials() {
        record(&mut explorer, &trial, |plan| result(plan, Outcome::Holds));
    }
    let reasons = explorer.report.reasons().concat();
    assert!(
        reasons.starts_with("no run of bank with faults decided `lost`"),
        "{reasons}"
    );
    // Each further run takes a workload or a mode that has had no faults yet.
    record_search(&mut explorer, 12, |plan| result(plan, Outcome::Holds));
    assert_eq!(explorer.report.verdict(), Verdict::Pass);
}

#[test]
fn a_run_that_acknowledges_nothing_after_a_heal_is_repeated_with_more_traffic() {
    let mut explorer = calibrated(described(3, ""), 1);
    let mut probe_after = |number, recovery_us| {
        let trial = explorer.search(number).expect("kinds are left");
        let plan = plan_of(&explorer, &trial);
        let mut result = result(&plan, Outcome::Holds);
        result.faults[0].recovery_us = recovery_us;
        result.faults[0].healed_at_us = Some(1_000_000);
        let recorded = explorer.record(&trial, &plan, &result, trial.length(), false);
        recorded
            .retry
            .map(|probe| (plan_of(&explorer, &probe), plan))
    };
    assert!(probe_after(1, Some(1000)).is_none());
    let (probe, plan) = probe_after(2, None).expect("a repetition");
    let limit = probe.expect.recovered_within.expect("an expectation");
    assert!(limit > plan.settle && plan.settle >= Duration::from_secs(60));
    assert!(probe.traffic.last().expect("a load").ends() > plan.traffic[0].ends() + limit);
    assert_eq!(kinds_of(&probe), kinds_of(&plan));
    assert!(probe_after(3, None).is_none(), "one at a time");

    // Once a write was acknowledged after a restart, the search must earn the time.
    let mut explorer = calibrated(described(3, ""), 1);
    let first_repeated = (1..200).find(|number| {
        let trial = explorer.ordinary(*number).expect("kinds are left");
        let plan = plan_of(&explorer, &trial);
        let mut result = result(&plan, Outcome::Holds);
        result.faults[0].recovery_us = None;
        result.faults[0].healed_at_us = Some(micros(trial.length() * 11 / 20));
        result.faults[1].ready_us = Some(1000);
        let recorded = explorer.record(&trial, &plan, &result, trial.length(), false);
        recorded.retry.is_some()
    });
    assert!(first_repeated > Some(30), "{first_repeated:?}");
    let note = crate::explore::review::recovery::UNREPEATED.to_owned();
    assert!(explorer.report.notes.contains(&note));
}

#[test]
fn runs_that_are_mostly_silent_force_a_repetition() {
    let mut explorer = calibrated(described(3, ""), 1);
    let repeated = (1..=10).filter(|number| {
        let trial = explorer.ordinary(*number).expect("kinds are left");
        let plan = plan_of(&explorer, &trial);
        let healthy = result(&plan, Outcome::Holds);
        let mut silent = result(&plan, Outcome::Holds);
        (silent.faults[0].recovery_us, silent.faults[0].healed_at_us) = (None, Some(1000));
        silent.faults[1].ready_us = Some(1000);
        let recorded = explorer.record(&trial, &plan, &silent, trial.length(), false);
        recorded.retry.is_some_and(|retry| {
            assert!(explorer.confirm_retry(&retry, retry.length()));
            explorer.record(&retry, &plan, &healthy, retry.length(), false);
            true
        })
    });
    assert_eq!(repeated.collect::<Vec<_>>(), [3, 9]);
}

#[test]
fn a_kind_that_alone_ends_acknowledgements_is_repeated_during_the_search() {
    let mut explorer = calibrated(described(3, ""), 1);
    let mut retry_after = |choose: &dyn Fn(&Explorer) -> Trial, is_silent: bool| {
        let trial = choose(&explorer);
        let plan = plan_of(&explorer, &trial);
        let mut result = result(&plan, Outcome::Holds);
        if is_silent {
            (result.faults[0].recovery_us, result.faults[0].healed_at_us) = (None, Some(1000));
        }
        (explorer.record(&trial, &plan, &result, trial.length(), false)).retry
    };
    let search = |explorer: &Explorer| explorer.search(1).expect("kinds are left");
    assert!(retry_after(&|explorer| alone(explorer, "kill"), false).is_none());
    assert!(retry_after(&|explorer| alone(explorer, "disk_full"), true).is_none());
    assert!(
        retry_after(&search, false).is_none(),
        "`disk_full` is not claimed"
    );
    let extended = retry_after(&|explorer| alone(explorer, "torn_write"), true);
    let extended = extended.expect("a short repetition");
    assert!(retry_after(&|_| extended.clone(), true).is_none());
    let probe = retry_after(&search, false).expect("a repetition");
    assert!(retry_after(&search, false).is_none());
    assert_eq!(probe.name, "only-torn-write-longer");
    assert!(plan_of(&explorer, &probe).expect.recovered_within.is_some());

    assert!(explorer.confirm_retry(&probe, probe.length()));
    assert!(!explorer.confirm_retry(&probe, probe.length() / 2));
    assert!(explorer.report.json().contains("only-torn-write"));
    record(&mut explorer, &probe, |plan| {
        checked(plan, "recovered", Outcome::Violated, "never")
    });
    let headline = explorer.report.findings[0].headline();
    assert!(headline.ends_with("under torn_write alone"), "{headline}");
}

#[test]
fn a_minimized_plan_serves_the_findings_that_it_reproduces() {
    let mut explorer = calibrated(described(3, ""), 1);
    for (number, check) in (1..).zip(["lost", "stale", "doubled"]) {
        let trial = explorer.search(number).expect("kinds are left");
        record(&mut explorer, &trial, |plan| {
            checked(plan, check, Outcome::Violated, "7")
        });
    }
    let report = &mut explorer.report;
    report.findings[0].plan = Some("shrunk.yaml".to_owned());
    report.findings[0].rate = Some([9, 10]);
    let counts = [("lost", 9), ("stale", 5), ("doubled", 4)];
    report.share_plan(0, &counts.map(|(check, n)| (check.to_owned(), n)).into());
    let rates: Vec<_> = report.findings.iter().map(|it| it.rate).collect();
    assert_eq!(rates, [Some([9, 10]), Some([5, 10]), None]);
    assert_eq!(report.findings[1].plan, report.findings[0].plan);
}

#[test]
fn reports_survive_json_merge_duplicates_and_escape_text() {
    let mut explorer = calibrated(described(3, ""), 1);
    record_search(&mut explorer, 2, |plan| {
        checked(plan, "lost", Outcome::Violated, "<script>\u{1b}[31m")
    });
    let mut merged = Exploration::from_json(&explorer.report.json()).expect("a report");
    assert_eq!(merged, explorer.report);
    merged.merge(explorer.report);
    assert_eq!((merged.runs.search, merged.findings.len()), (4, 1));
    assert_eq!(merged.findings[0].occurrences, 4);
    let style = TerminalStyle {
        width: Some(80),
        colour: false,
    };
    assert!(!merged.text(style).contains('\u{1b}'));
    for markup in [merged.html(&|_| None), merged.markdown(), merged.junit()] {
        assert!(!markup.contains("<script>") && !markup.contains('\u{1b}'));
    }
    let junit = merged.junit();
    let xml = roxmltree::Document::parse(&junit).expect("well-formed");
    assert_eq!(xml.root_element().attribute("failures"), Some("1"));
}

#[test]
fn a_search_without_acknowledgements_points_at_the_client() {
    let mut explorer = calibrated(built_in("chat"), 1);
    let baseline = explorer.baseline();
    record(&mut explorer, &baseline, |plan| {
        let mut result = result(plan, Outcome::Holds);
        result.traffic.acked = 0;
        result
    });
    let reasons = explorer.report().reasons();
    assert!(reasons[0].contains("system check --try"), "{reasons:?}");
}

#[test]
fn unread_assertions_prevent_a_pass() {
    let mut explorer = calibrated(described(3, "survives: [pause]"), 1);
    record_search(&mut explorer, 20, |plan| result(plan, Outcome::Holds));
    assert_eq!(explorer.report().verdict(), Verdict::Pass);
    record_search(&mut explorer, 2, |plan| {
        checked(plan, "assertions", Outcome::Inconclusive, "")
    });
    let report = explorer.report();
    assert_eq!(report.verdict(), Verdict::Inconclusive);
    assert_eq!(report.reasons().len(), 1, "{:?}", report.reasons());
}

#[test]
fn the_output_of_a_system_that_does_not_start_keeps_its_lines() {
    let mut explorer = calibrated(built_in("chat"), 1);
    let baseline = explorer.baseline();
    explorer.record_failure(&baseline, "s1 exited\n  | no such\x1b file");
    let style = TerminalStyle {
        width: None,
        colour: false,
    };
    let text = explorer.report().text(style);
    assert!(text.contains("s1 exited\n"), "{text}");
    assert!(!text.contains('\x1b'), "{text}");
}

#[test]
fn a_workload_without_acknowledgements_is_tried_once_more() {
    let mut explorer = Explorer::new(built_in("etcd"), 1, Some(FAILOVER));
    let mut trials = explorer.single_trials().into_iter();
    let first = trials.find(|trial| trial.purpose == Purpose::Variant);
    let first = first.expect("another workload");
    let mut run = |trial: &Trial, acked: u64| {
        let plan = plan_of(&explorer, trial);
        let mut result = result(&plan, Outcome::Holds);
        result.traffic.acked = acked;
        (explorer.record(trial, &plan, &result, trial.length(), false)).retry
    };
    let second = run(&first, 0).expect("a repetition");
    assert!(second.length() > first.length());
    assert!(run(&second, 0).is_none() && run(&second, 100).is_none());
    assert_eq!(explorer.profile.workloads[1..], [first.candidate.workload]);
}

#[test]
fn only_a_baseline_that_does_not_start_means_that_the_search_could_not_run() {
    let mut explorer = calibrated(described(3, ""), 1);
    explorer.record_failure(&alone(&explorer, "kill"), "s1 exited");
    assert_eq!(explorer.report.verdict(), Verdict::Inconclusive);
    explorer.record_failure(&explorer.baseline(), "s1 exited");
    assert_eq!(explorer.report.verdict(), Verdict::CouldNotRun);
    assert_eq!(explorer.report.reasons(), ["s1 exited"]);
}
