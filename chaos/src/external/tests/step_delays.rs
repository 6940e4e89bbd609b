//! Tests of the verdicts that a step's wait for another step puts in doubt, and of those that stand.

use super::probe_delays::{pause, plan_load};
use super::recoveries::adds;
use super::{SyntheticRun, outcome, synthetic_run};
use crate::fault::tests::parse_spec;
use crate::plan::Fault;
use crate::record::{PlanStep, ProbeDelay, StepDelay};
use crate::result::Outcome::{Holds, Inconclusive, Violated};
use crate::system::Claim;
use crate::workload::Model;

fn injection(fault: &str) -> PlanStep {
    PlanStep::Injection {
        fault: fault.to_owned(),
        firing: 1,
    }
}

/// Records that a step waited for f1.
fn wait(run: &mut SyntheticRun, step: PlanStep, due_ms: u64, delay_ms: u64) {
    run.circumstances.step_delays.push(StepDelay {
        step,
        due_us: due_ms * 1000,
        delay_us: delay_ms * 1000,
        blocked_by: injection("f1"),
        overtaking_line: None,
    });
}

/// Adds a fault of 10 ms.
fn timely<'a>(run: &'a mut SyntheticRun, spec: &str, at_ms: u64) -> &'a mut Fault {
    let fault = pause(run, at_ms, 10, at_ms..at_ms + 10);
    fault.spec = parse_spec(spec);
    fault
}

/// Adds f1, and a fault that was due at 1 s and waited for it.
fn delayed<'a>(run: &'a mut SyntheticRun, spec: &str, delay_ms: u64) -> &'a mut Fault {
    timely(run, "pause: s1", 100);
    wait(run, injection("f2"), 1_000, delay_ms);
    let fault = pause(run, 1_000, 10, 1_000 + delay_ms..1_010 + delay_ms);
    fault.spec = parse_spec(spec);
    fault
}

#[test]
fn only_procedures_and_random_faults_may_wait_long() {
    for (spec, is_random, delay_ms, expected) in [
        ("kill: s1", false, 499, Holds),
        ("kill: s1", false, 500, Inconclusive),
        ("kill: s1", true, 2_000, Holds),
        ("stop: s1", false, 2_000, Holds),
    ] {
        let mut run = adds(0..0, 4_000);
        delayed(&mut run, spec, delay_ms).drawn_by = is_random.then(|| "r".into());
        let result = run.check();
        assert_eq!(
            outcome(&result, "faults-bit"),
            Some(expected),
            "{spec} {delay_ms}"
        );
        assert_eq!(result.longest_delay.is_some(), !is_random);
        assert!(
            result.faults[1]
                .effect
                .ends_with("late, because f1 was still in progress")
        );
    }
}

#[test]
fn no_wait_may_cross_traffic_or_a_fault_outside_the_procedure() {
    for (at_ms, expected) in [(1_200, Inconclusive), (1_400, Holds)] {
        let mut run = adds(0..0, 4_000);
        delayed(&mut run, "stop: s1", 300);
        plan_load(&mut run, 0..at_ms);
        assert_eq!(outcome(&run.check(), "faults-bit"), Some(expected));
        for (other, expected) in [("pause: s1", expected), ("stop: s1", Holds)] {
            let mut run = adds(0..0, 4_000);
            delayed(&mut run, "stop: s1", 300);
            timely(&mut run, other, at_ms);
            assert_eq!(
                outcome(&run.check(), "faults-bit"),
                Some(expected),
                "{other}"
            );
        }
    }
}

#[test]
fn traffic_may_wait_unless_it_moves_past_a_fault() {
    // The load runs from 1.7 s to 2.7 s, instead of from 1 s to 2 s.
    for (fault_ms, expected) in [
        (1_500, Inconclusive),
        (1_800, Holds),
        (2_100, Inconclusive),
        (2_800, Holds),
    ] {
        let mut run = adds(0..0, 4_000);
        timely(&mut run, "stop: s1", 900);
        timely(&mut run, "kill: s1", fault_ms);
        plan_load(&mut run, 1_000..2_000);
        wait(
            &mut run,
            PlanStep::Traffic { index: 0, line: 3 },
            1_000,
            700,
        );
        assert_eq!(
            outcome(&run.check(), "faults-bit"),
            Some(expected),
            "{fault_ms}"
        );
    }
}

#[test]
fn a_heal_that_waited_excuses_the_outage_that_it_prolonged() {
    let mut run = adds(600..2_010, 4_000);
    run.plan.expect.unavailable_max = Some(std::time::Duration::from_millis(500));
    timely(&mut run, "stop: s1", 700);
    pause(&mut run, 600, 200, 600..2_000);
    assert_eq!(outcome(&run.check(), "unavailable"), Some(Violated));
    wait(
        &mut run,
        PlanStep::Heal {
            fault: "f2".into(),
            firing: 1,
        },
        800,
        1_200,
    );
    assert_eq!(outcome(&run.check(), "unavailable"), Some(Inconclusive));
}

#[test]
fn a_loss_stands_unless_a_wait_has_pushed_dangerous_faults_together() {
    // The first fault moves from 1 s to 2 s.
    for (first, second, second_ms, expected) in [
        ("kill: s1", "kill: s1", 3_000, Inconclusive),
        ("kill: s1", "kill: s1", 3_100, Violated),
        ("kill: s1", "kill: s1", 500, Violated),
        ("kill: s1", "pause: s1", 2_100, Violated),
        ("wipe: s1", "pause: s1", 4_900, Inconclusive),
        ("wipe: s1", "pause: s1", 5_100, Violated),
        ("stop: s1", "stop: s1", 2_100, Inconclusive),
    ] {
        let mut run = loss(40);
        delayed(&mut run, first, 1_000);
        timely(&mut run, second, second_ms);
        assert_eq!(
            outcome(&run.check(), "lost"),
            Some(expected),
            "{first} {second} {second_ms}"
        );
    }
}

fn loss(written_ms: u64) -> SyntheticRun {
    let script = format!(
        "ann 10..20 add 1\nann 30..{written_ms} add 2\nfinal 20000\nbob 20010..20020 read [1]"
    );
    synthetic_run(Model::Set, Claim::Durable, &script)
}

#[test]
fn a_rolling_restart_that_has_fallen_behind_excuses_no_loss() {
    let mut run = loss(40);
    delayed(&mut run, "stop: s1", 1_000);
    run.plan.faults[0].spec = parse_spec("stop: s1");
    timely(&mut run, "stop: s1", 2_100);
    assert_eq!(outcome(&run.check(), "lost"), Some(Violated));
}

#[test]
fn a_much_longer_fault_is_in_doubt_and_excuses_the_loss_of_writes_from_its_time() {
    for (lasts_ms, delay_ms, written_ms, fault, lost) in [
        (1_000, 499, 40, Holds, Violated),
        (1_000, 500, 40, Inconclusive, Inconclusive),
        (4_000, 999, 40, Holds, Violated),
        (4_000, 1_000, 40, Inconclusive, Inconclusive),
        (1_000, 500, 12_000, Inconclusive, Violated),
    ] {
        let mut run = loss(written_ms);
        timely(&mut run, "stop: s1", 200);
        pause(&mut run, 100, lasts_ms, 100..100 + lasts_ms + delay_ms).spec =
            parse_spec("stop: s1");
        wait(
            &mut run,
            PlanStep::Heal {
                fault: "f2".into(),
                firing: 1,
            },
            100 + lasts_ms,
            delay_ms,
        );
        let result = run.check();
        let outcomes = ["faults-bit", "lost"].map(|it| outcome(&result, it));
        assert_eq!(
            outcomes,
            [Some(fault), Some(lost)],
            "{lasts_ms} {delay_ms} {written_ms}"
        );
    }
}

#[test]
fn a_brief_pause_must_not_double() {
    for (spec, lasts_ms, expected) in [
        ("pause: s1", 300, Inconclusive),
        ("pause: s1", 301, Holds),
        ("kill: s1", 300, Holds),
    ] {
        let mut run = adds(0..0, 4_000);
        timely(&mut run, "stop: s1", 50);
        pause(&mut run, 100, lasts_ms, 100..400 + lasts_ms).spec = parse_spec(spec);
        let heal = PlanStep::Heal {
            fault: "f2".into(),
            firing: 1,
        };
        wait(&mut run, heal, 100 + lasts_ms, 300);
        assert_eq!(
            outcome(&run.check(), "faults-bit"),
            Some(expected),
            "{spec} {lasts_ms}"
        );
    }
}

#[test]
fn the_result_names_the_longest_delay_of_any_kind() {
    let mut run = adds(0..0, 4_000);
    let longest = |run: &SyntheticRun| run.check().longest_delay.unwrap();
    delayed(&mut run, "stop: s1", 300);
    assert!(longest(&run).starts_with("f2 was injected"));
    plan_load(&mut run, 2_000..4_000);
    wait(
        &mut run,
        PlanStep::Traffic { index: 0, line: 3 },
        2_000,
        400,
    );
    assert!(longest(&run).starts_with("the traffic in line 3"));
    pause(&mut run, 3_000, 10, 3_800..3_810);
    run.circumstances.probe_delays.push(ProbeDelay {
        fault: "f3".into(),
        firing: 1,
        from_us: 3_000_000,
        to_us: 3_800_000,
    });
    assert!(longest(&run).contains("delayed f3"));
}

/// Adds f1, a pause of 500 ms that was due at 1 s and waited for its target until 2 s.
fn deferred(run: &mut SyntheticRun) -> &mut Fault {
    wait(run, injection("f1"), 1_000, 1_000);
    run.circumstances.step_delays[0].blocked_by = PlanStep::TargetSelection;
    pause(run, 1_000, 500, 2_000..2_500)
}

#[test]
fn no_step_may_overtake_a_fault_that_waits_for_its_target_or_its_heal() {
    for (at_ms, expected) in [
        (900, Holds),
        (1_200, Inconclusive),
        (2_400, Inconclusive),
        (2_600, Holds),
    ] {
        let mut run = adds(0..0, 4_000);
        deferred(&mut run).spec = parse_spec("isolate: s1");
        timely(&mut run, "stop: s1", at_ms);
        assert_eq!(
            outcome(&run.check(), "faults-bit"),
            Some(expected),
            "{at_ms}"
        );
    }
}

#[test]
fn a_slow_failover_is_not_excused_by_the_fault_that_waited_for_it() {
    for (limit_ms, expected) in [(1_000, Violated), (1_600, Inconclusive)] {
        let mut run = adds(600..2_510, 4_000);
        run.plan.expect.unavailable_max = Some(std::time::Duration::from_millis(limit_ms));
        deferred(&mut run);
        timely(&mut run, "kill: s1", 600);
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(expected),
            "{limit_ms}"
        );
    }
}

#[test]
fn pauses_that_a_delay_has_merged_excuse_a_loss() {
    for (at_ms, expected) in [(2_400, Inconclusive), (2_600, Violated)] {
        let mut run = loss(40);
        wait(&mut run, injection("f1"), 500, 1_000);
        pause(&mut run, 500, 1_000, 1_500..2_500);
        pause(&mut run, at_ms, 1_000, at_ms..at_ms + 1_000);
        assert_eq!(outcome(&run.check(), "lost"), Some(expected), "{at_ms}");
    }
}

#[test]
fn heals_must_keep_their_order() {
    for (healed_ms, expected) in [(2_400, Inconclusive), (2_600, Holds)] {
        let mut run = adds(0..0, 4_000);
        deferred(&mut run).spec = parse_spec("isolate: s1");
        pause(&mut run, 100, healed_ms - 100, 100..healed_ms);
        assert_eq!(
            outcome(&run.check(), "faults-bit"),
            Some(expected),
            "{healed_ms}"
        );
    }
}
