//! Tests of the inconclusive runs that name an overloaded machine as their likely cause, and of those that do not.

use super::faults::{add_action, append_run, fault, kill};
use super::link_faults::cut;
use super::{SyntheticRun, synthetic_run};
use crate::external::check::{Context, examine};
use crate::fault::tests::parse_spec;
use crate::plan::{Trigger, TriggerEvent, WatchedServer};
use crate::report::{FailedRun, FailureGroups, Series, TerminalStyle, html_index};
use crate::saved::history::{FaultStep, Line};
use crate::saved::record::CpuWait;
use crate::saved::result::{CheckResult, Conclusion, ReasonCode, RunResult, Verdict};
use crate::system::Claim;
use crate::under_test::{Action, NodeChange};
use crate::workload::Model;

const CAUSE: &str = "the machine was overloaded, which is the likely cause";

/// Checks a run that lost this percentage of its time, and asserts that the loss changes none of its checks.
fn overloaded(run: &SyntheticRun, percent: u64) -> RunResult {
    let (idle, result) = (run.check(), with_lost_time(run, percent).check());
    assert_eq!(
        (result.verdict, &result.checks),
        (idle.verdict, &idle.checks)
    );
    result
}

fn with_lost_time(run: &SyntheticRun, percent: u64) -> SyntheticRun {
    let (duration_us, mut run) = (run.check().duration_us, run.clone());
    run.circumstances.cpu_waits = vec![CpuWait {
        from_us: 0,
        to_us: duration_us,
        waited_us: duration_us * percent / 100,
        is_saturating: false,
    }];
    run
}

fn names_overload(result: &RunResult) -> bool {
    result.reason_texts().concat().contains(CAUSE)
}

/// A run in which nothing was acknowledged before its fault.
fn late_traffic() -> SyntheticRun {
    let mut run = append_run(0..600);
    kill(&mut run);
    run
}

#[test]
fn overload_is_named_from_a_quarter_of_the_run_on() {
    for (percent, is_named) in [(0, false), (24, false), (25, true), (94, true)] {
        let result = overloaded(&late_traffic(), percent);
        assert_eq!(result.verdict, Verdict::Inconclusive);
        assert_eq!(names_overload(&result), is_named, "{percent} %");
        assert!(result.first_reason().starts_with("traffic: "));
    }
}

#[test]
fn a_decided_run_names_no_overload() {
    let script = "ann 10..20 add 1\nann 30..40 add 2\nfinal 1000\nbob 1010..1020 read [2]";
    for (run, verdict) in [
        (append_run(0..0), Verdict::Pass),
        (
            synthetic_run(Model::Set, Claim::Linearizable, script),
            Verdict::Violated,
        ),
    ] {
        let result = overloaded(&run, 90);
        assert_eq!((result.verdict, names_overload(&result)), (verdict, false));
    }
}

#[test]
fn every_report_names_the_overload_with_its_figure_and_remedy() {
    let checked = overloaded(&late_traffic(), 50);
    let result = RunResult::from_json(&checked.json()).expect("a result");
    assert_eq!(result.reasons, checked.reasons);
    let style = TerminalStyle {
        width: None,
        colour: false,
    };
    let expected = format!(
        "{CAUSE}: the run waited for a processor for 1.00 s of 2.00 s; repeat it with fewer jobs, or on an idle machine"
    );
    for report in [
        result.footer(None, style),
        result.markdown(),
        result.html(None, None),
        result.json(),
        RunResult::junit_of([("run", &result)]),
        html_index([(&result.clone().without_details(), None)]),
    ] {
        assert!(report.contains(&expected), "{report}");
    }
}

#[test]
fn a_series_counts_its_overloaded_runs_across_shards() {
    let shard = |percents: &[u64]| {
        let (mut series, mut groups) = (Series::default(), FailureGroups::default());
        for &percent in percents {
            let result = overloaded(&late_traffic(), percent);
            series.add(&result, FailedRun::new(&result, &mut groups).as_ref());
        }
        let stored = serde_json::to_string(&series).expect("JSON");
        serde_json::from_str::<Series>(&stored).expect("a series")
    };
    let mut series = shard(&[0, 10]);
    assert!(!series.rates_text(500).contains("overloaded"));
    series.merge(shard(&[40, 0, 94]));
    for report in [series.rates_text(500), series.junit(&[])] {
        assert!(
            report.contains("overloaded, which is the likely cause of 2 inconclusive runs")
                && report.contains("up to 94 %"),
            "{report}"
        );
    }
}

#[test]
fn a_reason_that_waiting_cannot_cause_rules_overload_out() {
    use ReasonCode::{DataOutsideDisk, Deviation, NothingCompared, Starved};
    for (run, added, is_named) in [
        (late_traffic(), DataOutsideDisk, false),
        (late_traffic(), NothingCompared, true),
        // The starved check names the machine itself.
        (late_traffic(), Starved, false),
        (append_run(0..0), NothingCompared, false),
        (late_traffic(), Deviation, true),
    ] {
        let history = with_lost_time(&run, 90).parsed_history();
        let context = Context::new(&history, &run.plan);
        let mut examination = examine(&context);
        examination.add(CheckResult::new(
            "events",
            Conclusion::Inconclusive(added),
            String::new(),
        ));
        let result = examination.conclude();
        assert_eq!(result.verdict, Verdict::Inconclusive);
        assert_eq!(names_overload(&result), is_named, "{added:?}");
    }
}

#[test]
fn a_fault_that_matched_none_of_the_traffic_is_not_blamed_on_the_machine() {
    // The cut begins at 300 ms. Up to 500 ms, these silences leave four and five acknowledgements.
    for (silent, length_ms, port, is_named) in [
        (300..460, 200, Some("2380"), true),
        (300..450, 200, Some("2380"), false),
        (0..0, 999, None, true),
        (0..0, 1_000, None, false),
    ] {
        let mut run = append_run(silent);
        cut(&mut run);
        let [.., Line::Action(injection), Line::Action(heal)] = &mut run.lines[..] else {
            panic!("the cut and its heal come last");
        };
        if let Action::Links { rules } = &mut injection.action {
            rules[0].ports = Vec::from_iter(port.map(|port| port.parse().expect("a port")));
        }
        heal.done_us = injection.done_us + length_ms * 1_000;
        heal.at_us = heal.done_us;
        let result = overloaded(&run, 90);
        assert_eq!(result.verdict, Verdict::Inconclusive);
        assert_eq!(names_overload(&result), is_named, "{length_ms} ms");
    }
}

#[test]
fn only_a_trigger_that_more_progress_would_fire_is_blamed_on_the_machine() {
    let prints = TriggerEvent::Prints {
        server: WatchedServer::Any,
        text: "misspelt".to_owned(),
    };
    let mut run = append_run(0..0);
    let acked = run.check().traffic.acked;
    for (event, is_named) in [
        (TriggerEvent::Acked(100 * acked), true),
        (TriggerEvent::Acked(100 * (acked + 2)), false),
        (TriggerEvent::Ready(None), true),
        (TriggerEvent::LeaderChanged(1), false),
        (prints, false),
    ] {
        run.plan.faults = vec![fault(parse_spec("kill: s1"))];
        run.plan.faults[0].when = Some(Trigger {
            event: event.clone(),
            from: None,
            until: None,
        });
        let result = overloaded(&run, 90);
        assert_eq!(result.verdict, Verdict::Inconclusive);
        assert_eq!(names_overload(&result), is_named, "{event:?}");
    }
}

#[test]
fn a_fault_that_the_plan_dooms_is_not_blamed_on_the_machine() {
    let mut on_dead_node = append_run(0..0);
    on_dead_node.plan.faults = vec![fault(parse_spec("pause: s1"))];
    let nodes = vec!["s1".to_owned()];
    let changes = vec![NodeChange::noop("s1", "it was down")];
    let pause = Action::Pause { nodes };
    add_action(&mut on_dead_node, FaultStep::Break, 300, pause, changes);
    let load_from = |millis: u64| {
        let text = format!(
            "version: 1\ncluster: {{servers: 3}}\ntraffic: [{{at: {millis}ms, for: 1s, load: {{clients: 1}}}}]"
        );
        let plan = crate::plan::parse("plan.yaml".as_ref(), &text).expect("a plan");
        let mut run = late_traffic();
        run.plan.traffic = plan.traffic;
        run
    };
    // The kill lasts until 500 ms.
    for (run, is_named) in [
        (on_dead_node, false),
        (load_from(500), false),
        (load_from(499), true),
    ] {
        let result = overloaded(&run, 90);
        assert_eq!(result.verdict, Verdict::Inconclusive);
        assert_eq!(names_overload(&result), is_named);
    }
}
