//! Tests of the verdicts that a slow probe puts in doubt, and of those that stand.

use std::ops::Range;
use std::time::Duration;

use super::faults::{add_action, fault};
use super::recoveries::adds;
use super::{SyntheticRun, outcome, synthetic_run};
use crate::fault::tests::parse_spec;
use crate::history::{FaultStep, Line};
use crate::plan::{Arming, Burst, Fault, TrafficAction, Trigger, TriggerEvent};
use crate::record::ProbeDelay;
use crate::result::Outcome;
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

/// Adds a pause of 300 ms whose probe took from `due_ms` until 200 ms later.
fn probed_pause(run: &mut SyntheticRun, due_ms: u64) -> &mut Fault {
    run.circumstances.probe_delays.push(ProbeDelay {
        fault: format!("f{}", run.plan.faults.len() + 1),
        firing: 1,
        from_us: due_ms * 1000,
        to_us: (due_ms + 200) * 1000,
    });
    pause(run, due_ms, 300, due_ms + 200..due_ms + 500)
}

/// Plans a load that outlasts the faults.
fn begin_traffic(run: &mut SyntheticRun, at_ms: u64) {
    plan_load(run, at_ms..9_000);
}

pub(super) fn plan_load(run: &mut SyntheticRun, ms: Range<u64>) {
    let text = format!(
        "version: 1\ncluster: {{servers: 3}}\ntraffic: [{{at: {}ms, for: {}ms, load: {{clients: 1}}}}]",
        ms.start,
        ms.end - ms.start
    );
    let plan = crate::plan::parse("test.yaml".as_ref(), &text);
    run.plan
        .traffic
        .extend(plan.unwrap_or_else(|errors| panic!("{errors}")).traffic);
}

/// A run whose random block has one slow probe, from 1 s to 1.2 s, and tolerates the doubt about that fault.
fn random_probe(traffic_ms: u64) -> SyntheticRun {
    let mut run = adds(0..0, 4_000);
    probed_pause(&mut run, 1_000).drawn_by = Some("r".into());
    pause(&mut run, 3_000, 10, 3_000..3_010).drawn_by = Some("r".into());
    begin_traffic(&mut run, traffic_ms);
    run
}

#[test]
fn a_fault_that_another_probe_moves_across_traffic_is_in_doubt() {
    for (due_ms, lasts_ms, actual_ms, traffic_ms, expected) in [
        (1_050, 10, 1_201..1_211, 1_100, Outcome::Inconclusive),
        (1_100, 10, 1_201..1_211, 1_100, Outcome::Holds),
        // The heal moves with its fault.
        (1_050, 500, 1_201..1_701, 1_600, Outcome::Inconclusive),
        (1_050, 500, 1_201..1_701, 1_550, Outcome::Holds),
        (1_050, 10, 1_201..1_211, 1_211, Outcome::Holds),
        (1_200, 10, 1_201..1_211, 1_100, Outcome::Holds),
        // Only the heal waits.
        (900, 150, 900..1_201, 1_100, Outcome::Inconclusive),
        (900, 250, 900..1_201, 1_100, Outcome::Holds),
        (900, 50, 900..950, 1_100, Outcome::Holds),
    ] {
        let mut run = random_probe(traffic_ms);
        pause(&mut run, due_ms, lasts_ms, actual_ms);
        let outcome = outcome(&run.check(), "faults-bit");
        assert_eq!(outcome, Some(expected), "{due_ms} {lasts_ms} {traffic_ms}");
    }
}

#[test]
fn a_triggered_fault_is_in_doubt_if_it_may_have_moved_across_traffic() {
    let acked = || TriggerEvent::Acked(1);
    let after = || TriggerEvent::After("f1".into());
    let elected = || TriggerEvent::LeaderChanged(1);
    let from_time = |ms| Some(Arming::Time(Duration::from_millis(ms)));
    let from_fault = || Some(Arming::Fault("f1".into()));
    for (event, from, and_ms, begun_ms, traffic_ms, is_in_doubt) in [
        (acked(), None, 0, 900, 1_100, false),
        // The fault or its event may have been due during the probe.
        (acked(), None, 0, 1_201, 1_100, true),
        (acked(), None, 0, 1_450, 1_100, false),
        (acked(), None, 500, 1_201, 1_100, true),
        (acked(), None, 500, 1_701, 1_600, true),
        (acked(), None, 500, 1_701, 1_100, false),
        (acked(), from_time(1_100), 0, 1_201, 1_100, false),
        (acked(), from_time(1_300), 0, 1_301, 1_100, false),
        // The event may depend on the delayed fault.
        (acked(), None, 0, 2_000, 1_900, false),
        (acked(), from_fault(), 0, 2_000, 1_900, true),
        (after(), None, 500, 2_001, 1_900, true),
        (after(), None, 500, 2_001, 1_800, false),
        (elected(), None, 0, 2_000, 1_900, true),
        (elected(), from_time(1_900), 0, 2_000, 1_900, false),
    ] {
        let case = format!("{event:?} {from:?} {and_ms} {begun_ms} {traffic_ms}");
        let mut run = random_probe(traffic_ms);
        pause(&mut run, and_ms, 10, begun_ms..begun_ms + 10).when = Some(Trigger { event, from });
        let expected = if is_in_doubt {
            Outcome::Inconclusive
        } else {
            Outcome::Holds
        };
        assert_eq!(
            outcome(&run.check(), "faults-bit"),
            Some(expected),
            "{case}"
        );
    }
}

#[test]
fn a_fault_that_was_to_follow_a_load_at_once_is_in_doubt() {
    // The pause is due at 1 s, and its heal at 1.3 s.
    for (end_ms, expected) in [
        (800, Outcome::Holds),
        (801, Outcome::Inconclusive),
        (1_000, Outcome::Inconclusive),
        (1_300, Outcome::Holds),
    ] {
        let mut run = adds(0..0, 4_000);
        probed_pause(&mut run, 1_000);
        plan_load(&mut run, 0..end_ms);
        assert_eq!(
            outcome(&run.check(), "faults-bit"),
            Some(expected),
            "{end_ms}"
        );
    }
}

#[test]
fn a_late_fault_inherits_at_most_an_earlier_shift() {
    // The fault is due at 2 s, and waits for something else, such as an election.
    for (begun_ms, traffic_ms, expected) in [
        (2_050, 2_020, Outcome::Holds),
        (2_500, 2_400, Outcome::Inconclusive),
        (2_500, 2_200, Outcome::Holds),
    ] {
        let mut run = random_probe(traffic_ms);
        pause(&mut run, 2_000, 10, begun_ms..begun_ms + 10);
        let outcome = outcome(&run.check(), "faults-bit");
        assert_eq!(outcome, Some(expected), "{begun_ms} {traffic_ms}");
    }
}

#[test]
fn a_load_that_meets_the_failover_of_a_delayed_fault_is_excused() {
    // The delayed pause ends at 1.5 s.
    for (traffic_ms, expected) in [(11_500, Outcome::Inconclusive), (11_501, Outcome::Violated)] {
        let mut run = adds(2_000..4_000, 5_000);
        run.plan.expect.acked = Some(1.0);
        probed_pause(&mut run, 1_000);
        plan_load(&mut run, traffic_ms..12_000);
        assert_eq!(outcome(&run.check(), "acked"), Some(expected));
    }
}

#[test]
fn a_burst_counts_as_traffic_of_its_own() {
    // The pause moves from 1 s to 1.2 s, and its heal from 1.3 s to 1.5 s.
    for (every_ms, fault, acked) in [
        (1_000, Outcome::Inconclusive, Outcome::Inconclusive),
        (1_400, Outcome::Inconclusive, Outcome::Inconclusive),
        (2_000, Outcome::Holds, Outcome::Inconclusive),
        (150, Outcome::Inconclusive, Outcome::Inconclusive),
        (100, Outcome::Holds, Outcome::Inconclusive),
        (12_000, Outcome::Holds, Outcome::Violated),
    ] {
        let mut run = adds(2_000..4_000, 5_000);
        run.plan.expect.acked = Some(1.0);
        probed_pause(&mut run, 1_000);
        plan_load(&mut run, 0..20_000);
        if let TrafficAction::Load { load, .. } = &mut run.plan.traffic[0].what {
            load.burst = Some(Burst { of: 5, every_ms });
        }
        let result = run.check();
        let outcomes = ["faults-bit", "acked"].map(|it| outcome(&result, it));
        assert_eq!(outcomes, [Some(fault), Some(acked)], "{every_ms}");
    }
}

#[test]
fn a_probe_excuses_a_recovery_only_near_another_fault() {
    // The delayed pause ends at 1.5 s, and the system recovers at 4 s.
    for (other_ms, expected) in [
        (500, Outcome::Inconclusive),
        (3_000, Outcome::Inconclusive),
        (4_500, Outcome::Violated),
    ] {
        let mut run = adds(1_200..4_000, 5_000);
        run.plan.expect.recovered_within = Some(Duration::from_secs(2));
        probed_pause(&mut run, 1_000);
        pause(&mut run, other_ms, 10, other_ms..other_ms + 10);
        assert_eq!(
            outcome(&run.check(), "recovered"),
            Some(expected),
            "{other_ms}"
        );
    }
}

#[test]
fn an_outage_that_a_late_heal_prolongs_is_excused() {
    // The first pause was to end at 1.05 s, and the limit runs out before the probe ends.
    let mut run = adds(600..1_210, 4_000);
    run.plan.expect.unavailable_max = Some(Duration::from_millis(500));
    pause(&mut run, 600, 450, 600..1_201);
    assert_eq!(
        outcome(&run.check(), "unavailable"),
        Some(Outcome::Violated)
    );
    probed_pause(&mut run, 1_000);
    assert_eq!(
        outcome(&run.check(), "unavailable"),
        Some(Outcome::Inconclusive)
    );
}

#[test]
fn the_row_of_a_fault_shows_its_own_wait() {
    let mut run = random_probe(0);
    pause(&mut run, 1_050, 10, 1_201..1_211);
    let effects = Vec::from_iter(run.check().faults.into_iter().map(|row| row.effect));
    let expected = [
        "s1 paused; delayed by probes for 200 ms",
        "s1 paused; delayed by probes for 151 ms",
        "s1 paused",
    ];
    assert_eq!(effects, expected);
}

#[test]
fn a_probe_excuses_an_outage_only_if_it_met_a_step_within_the_limit() {
    // The outage lasts from 2 s to 4 s, and exceeds its limit at 3 s.
    for (due_ms, traffic_ms, expected) in [
        (1_400, 0, Outcome::Violated),
        (1_400, 1_400, Outcome::Violated),
        (1_400, 1_500, Outcome::Inconclusive),
        (1_400, 1_650, Outcome::Inconclusive),
        (1_400, 2_900, Outcome::Inconclusive),
        (1_400, 3_100, Outcome::Violated),
        (3_100, 3_200, Outcome::Violated),
    ] {
        let mut run = adds(2_000..4_000, 5_000);
        run.plan.expect.unavailable_max = Some(Duration::from_secs(1));
        probed_pause(&mut run, due_ms);
        begin_traffic(&mut run, traffic_ms);
        let outcome = outcome(&run.check(), "unavailable");
        assert_eq!(outcome, Some(expected), "{due_ms} {traffic_ms}");
    }
}

#[test]
fn a_probe_excuses_an_outage_until_the_faults_that_it_held_up_have_failed_over() {
    for (lasts_ms, expected) in [(10, Outcome::Violated), (1_500, Outcome::Inconclusive)] {
        let mut run = adds(11_000..13_000, 14_000);
        run.plan.expect.unavailable_max = Some(Duration::from_secs(1));
        probed_pause(&mut run, 100);
        pause(&mut run, 200, lasts_ms, 301..301 + lasts_ms);
        assert_eq!(outcome(&run.check(), "unavailable"), Some(expected));
    }
}

#[test]
fn a_fault_that_follows_the_delayed_fault_excuses_no_outage() {
    for (event, expected) in [
        (TriggerEvent::After("f1".into()), Outcome::Violated),
        (TriggerEvent::Acked(1), Outcome::Inconclusive),
    ] {
        let mut run = adds(2_000..4_000, 5_000);
        run.plan.expect.unavailable_max = Some(Duration::from_secs(1));
        probed_pause(&mut run, 1_400);
        pause(&mut run, 0, 10, 1_950..1_960).when = Some(Trigger { event, from: None });
        assert_eq!(outcome(&run.check(), "unavailable"), Some(expected));
    }
}

#[test]
fn a_probe_excuses_no_loss() {
    let script = "ann 10..20 add 1\nann 30..40 add 2\nfinal 1000\nbob 1010..1020 read [1]";
    let mut run = synthetic_run(Model::Set, Claim::Durable, script);
    probed_pause(&mut run, 0);
    begin_traffic(&mut run, 100);
    assert_eq!(outcome(&run.check(), "lost"), Some(Outcome::Violated));
}
