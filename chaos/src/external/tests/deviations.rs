//! Tests of the verdicts of runs that deviate from their plan.

use std::ops::Range;
use std::time::Duration;

use super::faults::{add_action, fault};
use super::recoveries::adds;
use super::{SyntheticRun, outcome, synthetic_run};
use crate::fault::tests::parse_spec;
use crate::plan::{self, Fault, Plan, TriggerEvent};
use crate::saved::history::{FaultStep, Line};
use crate::saved::record::{PlanStep, ProbeDelay, StepDelay};
use crate::saved::result::Outcome;
use crate::system::Claim;
use crate::under_test::{Action, NodeChange};
use crate::workload::Model;

/// Adds a pause of s1 that was planned for `due_ms` and this duration, and was in force during `actual_ms`.
pub(super) fn pause(
    run: &mut SyntheticRun,
    due_ms: u64,
    lasts_ms: u64,
    actual_ms: Range<u64>,
) -> &mut Fault {
    let id = format!("f{}", run.plan.faults.len() + 1);
    let (node, nodes) = (|| "s1".to_owned(), || vec!["s1".to_owned()]);
    let paused = vec![NodeChange::Paused { node: node() }];
    let resumed = vec![NodeChange::Resumed { node: node() }];
    let first = run.lines.len();
    add_action(
        run,
        FaultStep::Break,
        actual_ms.start,
        Action::Pause { nodes: nodes() },
        paused,
    );
    add_action(
        run,
        FaultStep::Heal,
        actual_ms.end,
        Action::Resume { nodes: nodes() },
        resumed,
    );
    for line in &mut run.lines[first..] {
        if let Line::Action(action) = line {
            action.fault.clone_from(&id);
        }
    }
    run.plan.faults.push(Fault {
        id,
        at: Duration::from_millis(due_ms),
        lasts: Some(Duration::from_millis(lasts_ms)),
        ..fault(parse_spec("pause: s1"))
    });
    run.plan.faults.last_mut().unwrap()
}

/// Records that a step of the latest fault waited for its target.
fn wait(run: &mut SyntheticRun, is_heal: bool, due_ms: u64, delay_ms: u64) {
    let (fault, firing) = (format!("f{}", run.plan.faults.len()), 1);
    let step = if is_heal {
        PlanStep::Heal { fault, firing }
    } else {
        PlanStep::Injection { fault, firing }
    };
    run.circumstances.step_delays.push(StepDelay {
        step,
        due_us: due_ms * 1000,
        delay_us: delay_ms * 1000,
        blocked_by: PlanStep::TargetSelection,
        overtaking_line: None,
    });
}

/// Adds a fault with this planned period, whose injection and heal wait for these times.
fn delayed(run: &mut SyntheticRun, planned_ms: Range<u64>, delays_ms: [u64; 2]) -> &mut Fault {
    let Range { start, end } = planned_ms;
    let actual_ms = start + delays_ms[0]..end + delays_ms[0] + delays_ms[1];
    pause(run, start, end - start, actual_ms);
    for (is_heal, due_ms, delay_ms) in [
        (false, start, delays_ms[0]),
        (true, end + delays_ms[0], delays_ms[1]),
    ] {
        if delay_ms > 0 {
            wait(run, is_heal, due_ms, delay_ms);
        }
    }
    run.plan.faults.last_mut().unwrap()
}

fn deviates(run: &SyntheticRun) -> bool {
    outcome(&run.check(), "faults-bit") == Some(Outcome::Inconclusive)
}

fn plan_with(rest: &str) -> Plan {
    let text = format!("version: 1\nsystem: etcd\ncluster: {{servers: 3}}\n{rest}");
    plan::parse("a.yaml".as_ref(), &text).unwrap_or_else(|errors| panic!("{errors}"))
}

#[test]
fn a_wait_that_changes_nothing_gets_a_note() {
    for (delay_ms, has_note) in [(249, false), (250, true), (2_000, true)] {
        let mut run = adds(0..0, 4_000);
        delayed(&mut run, 1_000..1_100, [delay_ms, 0]);
        let result = run.check();
        assert_eq!(outcome(&result, "faults-bit"), Some(Outcome::Holds));
        assert_eq!(result.longest_delay.is_some(), has_note);
        assert_eq!(result.faults[0].effect.contains("late, because"), has_note);
    }
}

#[test]
fn a_wait_deviates_if_it_changes_an_overlap() {
    for (other_ms, delay_ms, expected) in [
        (1_500..1_600, 249, false),
        (1_500..1_600, 250, true),
        (1_800..1_900, 300, false),
        (1_799..1_900, 300, true),
        (100..1_000, 300, false),
        (100..1_300, 300, true),
        (100..1_301, 300, false),
        // The faults change places, which matters only to some plans.
        (1_600..1_700, 1_000, false),
    ] {
        let mut run = adds(0..0, 4_000);
        delayed(&mut run, 1_000..1_500, [delay_ms, 0]);
        delayed(&mut run, other_ms.clone(), [0, 0]);
        assert_eq!(deviates(&run), expected, "{other_ms:?} {delay_ms}");
        run.plan.faults[1].drawn_by = Some("r".into());
        assert!(!deviates(&run), "random faults have no chosen time");
    }
}

#[test]
fn a_wait_deviates_if_it_changes_a_duration() {
    for (lasts_ms, delay_ms, expected) in [
        (1_000, 499, false),
        (1_000, 500, true),
        (3_000, 749, false),
        (3_000, 750, true),
        (300, 299, false),
        (300, 300, true),
        (10, 239, false),
        (10, 250, true),
    ] {
        let mut run = adds(0..0, 5_000);
        delayed(&mut run, 100..100 + lasts_ms, [0, delay_ms]);
        assert_eq!(deviates(&run), expected, "{lasts_ms} {delay_ms}");
    }
}

#[test]
fn a_fault_lasts_at_least_as_long_as_its_own_shutdown() {
    for (exit_ms, expected) in [(2_500, false), (1_900, true)] {
        let mut run = adds(0..0, 4_000);
        delayed(&mut run, 1_000..1_200, [0, 1_300]);
        for line in &mut run.lines {
            if let Line::Action(line) = line {
                line.done_us = line.done_us.max(exit_ms * 1000);
            }
        }
        assert_eq!(deviates(&run), expected, "{exit_ms}");
    }
}

#[test]
fn a_trigger_that_holds_its_server_begins_its_fault() {
    for (event, expected) in [("syncs: {s1: '*'}", true), ("prints: {s1: x}", false)] {
        let mut run = adds(0..0, 4_000);
        let text = format!(
            "faults: [{{when: {{{event}}}, pause: s1}}]\ntraffic: [{{at: 0s, as: ann, read: x}}]"
        );
        delayed(&mut run, 1_000..1_100, [600, 0]).when = plan_with(&text).faults[0].when.clone();
        assert_eq!(deviates(&run), expected, "{event}");
    }
}

#[test]
fn a_triggered_fault_is_planned_beside_the_faults_of_its_event() {
    // The first fault moves from 1 s to 2 s, and lasts 500 ms.
    for (event_ms, delay_ms, expected) in [(2_200, 0, false), (2_200, 400, true), (1_200, 0, true)]
    {
        let mut run = adds(0..0, 4_000);
        delayed(&mut run, 1_000..1_500, [1_000, 0]);
        let fault = delayed(&mut run, event_ms..event_ms + 100, [delay_ms, 0]);
        (fault.at, fault.when) = (Duration::ZERO, Some(TriggerEvent::LeaderChanged(1).into()));
        assert_eq!(deviates(&run), expected, "{event_ms} {delay_ms}");
    }
}

#[test]
fn order_matters_only_to_a_plan_that_depends_on_it() {
    for (at_ms, sees, expected) in [
        (1_000, ", sees: 1", false),
        (1_001, ", sees: 1", true),
        (1_001, "", false),
        (1_050, ", sees: 1", false),
        (1_520, ", sees: 1", true),
    ] {
        let mut run = adds(0..0, 4_000);
        delayed(&mut run, 1_000..1_500, [50, 0]);
        run.plan.traffic = plan_with(&format!(
            "traffic: [{{at: {at_ms}ms, as: ann, read: x{sees}}}]"
        ))
        .traffic;
        assert_eq!(deviates(&run), expected, "{at_ms}{sees}");
    }
    let mut run = adds(0..0, 4_000);
    delayed(&mut run, 1_000..1_100, [1_000, 0]);
    delayed(&mut run, 1_500..1_600, [0, 0]);
    assert!(!deviates(&run));
    run.plan.expect.no_ack_during = vec!["f2".into()];
    assert!(deviates(&run));
}

#[test]
fn only_a_later_violation_is_withdrawn() {
    // The heal is due at 3 s, and comes at 4 s.
    for (outage_ms, expected) in [
        (600..1_800, Outcome::Violated),
        (4_100..5_300, Outcome::Inconclusive),
    ] {
        let mut run = adds(outage_ms, 6_000);
        run.plan.expect.unavailable_max = Some(Duration::from_millis(500));
        delayed(&mut run, 2_500..3_000, [0, 1_000]);
        assert_eq!(outcome(&run.check(), "unavailable"), Some(expected));
    }
}

#[test]
fn a_loss_or_a_slow_request_is_dated_by_its_first_sign() {
    for (first_ms, expected) in [(1_000, Outcome::Violated), (5_000, Outcome::Inconclusive)] {
        let script = format!(
            "ann 10..20 add 1\nann {first_ms}..{} add 1\nbob {}..{} read 1\nann 7000..7300 add 1\nfinal 9000\nbob 9010..9020 read 2",
            first_ms + 300,
            first_ms + 400,
            first_ms + 410
        );
        let mut run = synthetic_run(Model::Counter, Claim::Linearizable, &script);
        run.plan.expect.ack_latency.max = Some(Duration::from_millis(200));
        delayed(&mut run, 2_500..3_000, [0, 1_000]);
        let result = run.check();
        for check in ["lost", "ack-latency-max"] {
            assert_eq!(
                outcome(&result, check),
                Some(expected),
                "{check} {first_ms}"
            );
        }
    }
}

#[test]
fn only_a_response_that_the_claim_forbids_dates_a_loss() {
    let set = "ann 10..20 add 1\nbob 1000..1010 read []\nfinal 9000\nbob 9010..9020 read []";
    let queue = "ann 10..20 enqueue 1\nbob 1000..1010 dequeue null\nfinal 9000\nbob 9010..9020 dequeue null";
    for (model, script) in [(Model::Set, set), (Model::Queue, queue)] {
        for (claim, expected) in [
            (Claim::Linearizable, Outcome::Violated),
            (Claim::Durable, Outcome::Inconclusive),
        ] {
            let mut run = synthetic_run(model, claim, script);
            assert_eq!(outcome(&run.check(), "lost"), Some(Outcome::Violated));
            delayed(&mut run, 2_500..3_000, [0, 1_000]);
            assert_eq!(
                outcome(&run.check(), "lost"),
                Some(expected),
                "{model:?} {claim:?}"
            );
        }
    }
}

#[test]
fn a_probe_of_an_older_history_is_a_wait_for_the_target() {
    let mut run = adds(0..0, 4_000);
    pause(&mut run, 1_000, 500, 1_800..2_300);
    delayed(&mut run, 2_000..2_100, [0, 0]);
    assert!(!deviates(&run));
    run.circumstances.probe_delays.push(ProbeDelay {
        fault: "f1".into(),
        firing: 1,
        from_us: 1_000_000,
        to_us: 1_800_000,
    });
    assert!(deviates(&run));
}
