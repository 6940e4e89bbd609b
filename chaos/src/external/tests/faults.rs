//! Tests of the checks that depend on faults and their timing.

use std::time::Duration;

use serde_json::json;

use super::{SyntheticRun, outcome, synthetic_run, violated};
use crate::fault::FaultSpec;
use crate::fault::tests::parse_spec;
use crate::plan::{Fault, Load, Traffic, TrafficAction};
use crate::saved::history::{ActionLine, FaultStep, Line, Phase};
use crate::saved::result::{Outcome, Verdict};
use crate::system::Claim;
use crate::under_test::{Action, NodeChange};
use crate::workload::{self, Model, OpKind, Operation};

/// A run in which Ann appends every 10 ms, except during `silent`.
pub(super) fn append_run(silent: std::ops::Range<u64>) -> SyntheticRun {
    let mut script = String::new();
    let mut all = Vec::new();
    for number in 1..90 {
        let from = number * 10;
        if !silent.contains(&from) {
            script.push_str(&format!("ann {from}..{} append {number}\n", from + 5));
            all.push(number);
        }
    }
    script.push_str(&format!("final 1000\nbob 1010..1020 read {}", json!(all)));
    synthetic_run(Model::Log, Claim::Linearizable, &script)
}

pub(super) fn fault(spec: FaultSpec) -> Fault {
    Fault {
        id: "f1".to_owned(),
        line: 9,
        at: Duration::from_millis(300),
        when: None,
        every: None,
        times: 1,
        lasts: Some(Duration::from_millis(200)),
        spec,
        drawn_by: None,
        restores: None,
    }
}

pub(super) fn add_action(
    run: &mut SyntheticRun,
    step: FaultStep,
    at_ms: u64,
    action: Action,
    changes: Vec<NodeChange>,
) {
    run.lines.push(Line::Action(ActionLine {
        call: None,
        at_us: at_ms * 1_000,
        done_us: at_ms * 1_000 + 500,
        fault: "f1".to_owned(),
        firing: 1,
        step,
        planned: "kill s1".to_owned(),
        resolved: vec!["s1".to_owned()],
        action,
        changes,
        error: None,
    }));
}

/// Kills s1 from 300 to 500 ms.
pub(super) fn kill(run: &mut SyntheticRun) {
    kill_during(run, &["s1"], 300..500);
}

fn kill_during(run: &mut SyntheticRun, servers: &[&str], millis: std::ops::Range<u64>) {
    let nodes = Vec::from_iter(servers.iter().map(|&server| server.to_owned()));
    run.plan.faults = vec![fault(parse_spec(&format!("kill: [{}]", nodes.join(", "))))];
    let exited = nodes.iter().cloned().map(|node| NodeChange::Exited {
        node,
        status: "signal 9".to_owned(),
    });
    let killed = Action::Kill {
        nodes: nodes.clone(),
    };
    add_action(
        run,
        FaultStep::Break,
        millis.start,
        killed,
        exited.collect(),
    );
    let started = (nodes.iter().cloned()).map(|node| NodeChange::Started { node, pid: 7 });
    let started = started.collect();
    add_action(
        run,
        FaultStep::Heal,
        millis.end,
        Action::Start { nodes },
        started,
    );
}

#[test]
fn kill_counts_as_effective() {
    let mut run = append_run(0..0);
    kill(&mut run);
    run.lines.push(Line::Leader {
        at_us: 0,
        server: Some("s1".to_owned()),
    });
    run.lines.push(Line::Leader {
        at_us: 400_000,
        server: Some("s2".to_owned()),
    });
    let result = run.check();
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reasons);
    let [row] = &result.faults[..] else {
        panic!("one fault");
    };
    assert!(row.bit);
    assert_eq!(row.effect, "s1 terminated: signal 9");
    assert_eq!(
        (result.replicas[0].restarts, result.replicas[0].led_us),
        (1, Some(400_000))
    );
    assert_eq!(result.traffic.sent, 89);
    assert_eq!(result.clients[0].journey, ["s1", "s2", "s3"]);
}

/// Outcome and summary of the `traffic` check when s1 is killed from 300 to 500 ms.
fn traffic_around_kill(script: &str) -> (Outcome, String) {
    let mut run = synthetic_run(Model::Register, Claim::Linearizable, script);
    kill(&mut run);
    let result = run.check();
    let traffic = result
        .checks
        .iter()
        .find(|check| check.property == "traffic");
    let traffic = traffic.expect("it is judged");
    (traffic.outcome, traffic.evidence.clone())
}

#[test]
fn earlier_failures_are_no_traffic_during_a_fault() {
    let around = "ann 10..20 write x 1\nann 30..40! write x 2\nann 50..60? write x 3\n\
                  ann 600..610 write x 4\nbob 620..630 read x 4\nfinal 1000\nbob 1010..1020 read x 4";
    let (outcome, summary) = traffic_around_kill(around);
    assert_eq!(outcome, Outcome::Inconclusive);
    assert!(
        summary.starts_with("nothing was invoked or outstanding during f1"),
        "{summary}"
    );
    let open = format!("{around}\nbob 290..310 read x 1");
    assert_eq!(traffic_around_kill(&open).0, Outcome::Holds);
}

#[test]
fn reads_are_traffic_too() {
    let read = "ann 10..20 write x 1\nbob 350..360 read x 1\nbob 700..710 read x 1\nfinal 1000\n\
                bob 1010..1020 read x 1";
    assert_eq!(traffic_around_kill(read).0, Outcome::Holds);
}

#[test]
fn a_fault_without_traffic_proves_nothing() {
    let mut run = append_run(290..600);
    kill(&mut run);
    let result = run.check();
    assert_eq!(outcome(&result, "traffic"), Some(Outcome::Inconclusive));
    assert!(
        result.reason_texts()[0].contains("nothing was invoked or outstanding during f1"),
        "{:?}",
        result.reasons
    );
}

#[test]
fn expected_violation_with_inconclusive_check_is_inconclusive() {
    let mut run = append_run(290..600);
    kill(&mut run);
    for line in &mut run.lines {
        if let Line::Return(response) = line
            && let Some(elements) = response
                .value
                .as_mut()
                .and_then(|value| value.as_array_mut())
        {
            elements.retain(|element| *element != 7);
        }
    }
    let result = run.check();
    let outcomes = ["lost", "traffic"].map(|property| outcome(&result, property));
    assert_eq!(
        outcomes,
        [Some(Outcome::Violated), Some(Outcome::Inconclusive)]
    );
    assert_eq!((result.verdict, result.exit_code), (Verdict::Violated, 1));

    run.plan.expect.violated = vec!["lost".to_owned()];
    let result = run.check();
    assert_eq!(
        (result.verdict, result.exit_code),
        (Verdict::Inconclusive, 4)
    );
    assert!(!result.expected);

    // An unexpected violation outweighs an inconclusive check.
    run.plan.expect.violated = vec!["stale".to_owned()];
    let result = run.check();
    assert_eq!((result.verdict, result.exit_code), (Verdict::Violated, 1));
}

#[test]
fn a_load_that_does_not_get_through_proves_nothing() {
    let mut run = append_run(0..0);
    let load = Load {
        clients: 1,
        rate: None,
        arrivals: Default::default(),
        burst: None,
        mix: Default::default(),
        kafka: Default::default(),
        watch: Default::default(),
        work: None,
        bytes: (0, 0),
        lasts: Duration::from_millis(900),
        seed: 0,
    };
    let name = "load1".to_owned();
    run.plan.traffic = vec![Traffic {
        at: Duration::ZERO,
        line: 3,
        what: TrafficAction::Load { name, load },
    }];
    let append = |number: i64| Operation {
        function: OpKind::Append,
        key: None,
        value: Some(number.into()),
    };
    run.add(
        (7_000, "load1"),
        1_000,
        Some(9_000),
        workload::Outcome::Fail,
        append(-1),
    );
    run.add(
        (7_001, "load1"),
        10_000,
        Some(19_000),
        workload::Outcome::Unknown,
        append(-2),
    );
    let result = run.check();
    assert_eq!(
        result.reason_texts(),
        ["traffic: load1 invoked 2 operations, and none was acknowledged"]
    );
}

#[test]
fn repeated_failures_form_one_gap() {
    let mut run = append_run(300..700);
    for at in 30..70 {
        let append = Operation {
            function: OpKind::Append,
            key: None,
            value: Some((1_000 + at).into()),
        };
        let (id, at_us) = (7_000 + at, at * 10_000);
        run.add(
            (id, "ann"),
            at_us,
            Some(at_us + 200),
            workload::Outcome::Fail,
            append,
        );
    }
    run.plan.expect.unavailable_max = Some(Duration::from_millis(350));
    let result = run.check();
    assert_eq!(violated(&result), ["unavailable"]);
    assert_eq!(result.traffic.longest_gap_us, Some(405_000));
    assert_eq!(result.traffic.failed, 40);
    run.plan.expect.unavailable_max = Some(Duration::from_millis(450));
    assert_eq!(run.check().verdict, Verdict::Pass);
    run.plan.expect.acked = Some(0.9);
    let result = run.check();
    assert_eq!(violated(&result), ["acked"]);
    assert!(
        result.reason_texts()[0].contains("49 of 89 operations were acknowledged"),
        "{:?}",
        result.reasons
    );
}

#[test]
fn ack_during_a_forbidden_window_is_a_violation() {
    let mut run = append_run(0..0);
    kill(&mut run);
    run.plan.expect.no_ack_during = vec!["f1".to_owned()];
    let result = run.check();
    assert_eq!(violated(&result), ["no-ack-during"]);
    assert!(
        result.reason_texts()[0].contains("append 31 by ann"),
        "{:?}",
        result.reasons
    );
}

#[test]
fn a_stop_of_one_paused_server_only_interrupts_the_forbidden_window() {
    // The only request is acknowledged at 420 ms.
    for (restart_ms, expected) in [(700, Outcome::Violated), (350, Outcome::Inconclusive)] {
        let mut run = synthetic_run(
            Model::Register,
            Claim::Linearizable,
            "ann 410..420 write x 1\nfinal 1000\nbob 1010..1020 read x 1",
        );
        let (s1, s2) = (|| "s1".to_owned(), || "s2".to_owned());
        let (paused, resumed) = (
            |node| NodeChange::Paused { node },
            |node| NodeChange::Resumed { node },
        );
        let exited = NodeChange::Exited {
            node: s1(),
            status: "exit 0".to_owned(),
        };
        let started = NodeChange::Started { node: s1(), pid: 7 };
        for (id, step, at_ms, action, changes) in [
            (
                "f1",
                FaultStep::Break,
                100,
                Action::Pause {
                    nodes: vec![s1(), s2()],
                },
                vec![paused(s1()), paused(s2())],
            ),
            (
                "f2",
                FaultStep::Break,
                200,
                Action::Resume { nodes: vec![s1()] },
                vec![resumed(s1())],
            ),
            (
                "f2",
                FaultStep::Break,
                210,
                Action::Stop { nodes: vec![s1()] },
                vec![exited],
            ),
            (
                "f2",
                FaultStep::Heal,
                restart_ms,
                Action::Start { nodes: vec![s1()] },
                vec![started],
            ),
            (
                "f1",
                FaultStep::Heal,
                800,
                Action::Resume { nodes: vec![s2()] },
                vec![resumed(s2())],
            ),
        ] {
            add_action(&mut run, step, at_ms, action, changes);
            if let Some(Line::Action(line)) = run.lines.last_mut() {
                line.fault = id.to_owned();
            }
        }
        run.plan.faults = vec![fault(parse_spec("pause: [s1, s2]"))];
        run.plan.expect.no_ack_during = vec!["f1".to_owned()];
        assert_eq!(outcome(&run.check(), "no-ack-during"), Some(expected));
    }
}

#[test]
fn a_server_that_dies_and_a_system_that_does_not_come_back_are_violations() {
    let mut run = append_run(0..0);
    run.lines.push(Line::Died {
        at_us: 500_000,
        node: "s2".to_owned(),
        status: "exit 1".to_owned(),
        last_lines: vec!["panic: no such key".to_owned()],
    });
    let result = run.check();
    assert_eq!(violated(&result), ["nodes-alive"]);

    let lines = append_run(0..0).all_lines();
    let mut writer = crate::saved::history::HistoryWriter::new(Vec::new());
    let converged = |line: &&Line| {
        !matches!(
            line,
            Line::Phase {
                phase: Phase::Converged,
                ..
            }
        )
    };
    for line in lines.iter().filter(converged) {
        writer.write(line).expect("memory");
    }
    let bytes = writer.finish().expect("memory");
    let parsed = crate::external::read(&bytes[..]).expect("a history");
    let result = crate::external::check::judge(&parsed, &run.plan);
    assert_eq!(violated(&result), ["settled"]);
}

#[test]
fn scripted_reads_must_see_the_expected_value() {
    let mut run = synthetic_run(
        Model::Register,
        Claim::Durable,
        "ann 10..20 write x 1\nbob 30..40 read x 1\nbob 50..60 read x 1\nfinal 100\nbob 110..120 read x 1",
    );
    let read = |line, sees| Traffic {
        at: Duration::ZERO,
        line,
        what: TrafficAction::Do {
            client: "bob".to_owned(),
            operation: Operation {
                function: OpKind::Read,
                key: Some("x".into()),
                value: None,
            },
            sees: Some(sees),
            follows: false,
        },
    };
    // The script's ids start at 1 and its first operation is a write, so pad the plan's traffic.
    run.plan.traffic = vec![read(3, json!(1)), read(3, json!(1))];
    run.plan.traffic[0].what = TrafficAction::Join {
        client: "bob".to_owned(),
    };
    run.plan.traffic[1] = run.plan.traffic[0].clone();
    run.plan
        .traffic
        .extend([read(4, json!(1.0)), read(5, json!(1))]);
    assert_eq!(run.check().verdict, Verdict::Pass);
    run.plan.traffic[3] = read(5, json!(2));
    let result = run.check();
    assert_eq!(violated(&result), ["sees"]);
    assert!(
        result.reason_texts()[0].ends_with("the plan expects 2 (line 5 of the plan)"),
        "{:?}",
        result.reasons
    );
    run.plan
        .traffic
        .extend([read(6, json!(1)), read(7, json!(1))]);
    run.plan.traffic[3] = read(5, json!(1));
    let result = run.check();
    assert_eq!(
        result.reason_texts(),
        ["sees: bob never invoked `read x` (line 6 of the plan)"]
    );
}

#[test]
fn a_system_that_answers_no_final_read_does_not_pass() {
    for (read, verdict) in [
        ("1010..1020 read x 1", Verdict::Pass),
        ("1010..1020? read x", Verdict::Inconclusive),
    ] {
        let script = format!("ann 10..20 write x 1\nann 30..40 read x 1\nfinal 1000\nbob {read}");
        let result = synthetic_run(Model::Register, Claim::Linearizable, &script).check();
        assert_eq!(result.verdict, verdict, "{:?}", result.reasons);
    }
}
