//! Tests of the violations that a starved run withdraws, and of those that stand.

use std::ops::Range;
use std::time::Duration;

use super::faults::kill;
use super::recoveries::adds;
use super::{SyntheticRun, outcome, synthetic_run};
use crate::saved::history::Line;
use crate::saved::record::CpuWait;
use crate::saved::result::{Outcome, RunResult};
use crate::system::Claim;
use crate::workload::Model;

/// Checks a run that lost this percentage of these milliseconds.
fn starved(mut run: SyntheticRun, ms: Range<u64>, percent: u64) -> RunResult {
    run.circumstances.cpu_waits = vec![CpuWait {
        from_us: ms.start * 1000,
        to_us: ms.end * 1000,
        waited_us: (ms.end - ms.start) * 10 * percent,
        is_saturating: false,
    }];
    run.check()
}

#[test]
fn an_outage_stands_if_the_system_had_its_whole_limit() {
    for (ms, percent, expected) in [
        (1_000..3_000, 80, Outcome::Inconclusive),
        (1_000..3_000, 30, Outcome::Violated),
        (3_100..9_000, 100, Outcome::Violated),
    ] {
        let mut run = adds(1_000..3_000, 4_000);
        run.plan.expect.unavailable_max = Some(Duration::from_secs(1));
        let result = starved(run, ms.clone(), percent);
        assert_eq!(outcome(&result, "unavailable"), Some(expected), "{ms:?}");
        assert_eq!(
            result.is_undecided_by_starvation(),
            expected == Outcome::Inconclusive
        );
    }
}

/// A run whose final read, at the end of a `settle` of 900 ms, returns these elements.
fn reads(claim: Claim, elements: &str) -> SyntheticRun {
    let script = format!(
        "ann 10..20 add 1\nann 30..40 add 2\nfinal 1000\nbob 1010..1020 read {elements}\nbob 1900..1910 read {elements}"
    );
    let mut run = synthetic_run(Model::Set, claim, &script);
    run.plan.settle = Duration::from_millis(900);
    run
}

#[test]
fn only_a_violation_that_waiting_could_undo_is_withdrawn() {
    let check = |run, name| outcome(&starved(run, 0..2_000, 90), name);
    let lagging = reads(Claim::Durable, "[1]");
    assert_eq!(outcome(&lagging.check(), "lost"), Some(Outcome::Violated));
    assert_eq!(check(lagging.clone(), "lost"), Some(Outcome::Inconclusive));
    let mut expected = lagging;
    expected.plan.expect.violated = vec!["lost".to_owned()];
    for (run, name) in [
        (expected, "lost"),
        (reads(Claim::Linearizable, "[1]"), "lost"),
        (reads(Claim::Durable, "[1,2,3]"), "invented"),
    ] {
        assert_eq!(check(run, name), Some(Outcome::Violated), "{name}");
    }
}

#[test]
fn a_run_that_ends_before_its_limit_is_not_excused() {
    // The run ends 1,000.3 ms after healing.
    for (settle_us, expected) in [
        (1_000_300, Outcome::Inconclusive),
        (1_000_301, Outcome::Violated),
    ] {
        let mut run = reads(Claim::Durable, "[1]");
        run.plan.settle = Duration::from_micros(settle_us);
        let result = starved(run, 0..2_000, 90);
        assert_eq!(outcome(&result, "lost"), Some(expected), "{settle_us}");
    }
}

#[test]
fn each_late_recovery_needs_its_own_excuse() {
    let script = "ann 10..20 add 1
                  ann 400..900 add 2
                  ann 1400..1900 add 3
                  final 3000
                  bob 3010..3020 read [1,2,3]";
    // s1 restarts at 500 and at 1,500 ms, so each recovery takes 400 ms.
    let mut run = synthetic_run(Model::Set, Claim::Durable, script);
    kill(&mut run);
    for line in &mut run.lines {
        if let Line::Action(action) = line {
            action.at_us += 1_000_000;
            action.done_us += 1_000_000;
            action.firing = 2;
        }
    }
    kill(&mut run);
    run.plan.expect.recovered_within = Some(Duration::from_millis(200));
    for (ms, expected) in [
        (0..2_000, Outcome::Inconclusive),
        (0..1_000, Outcome::Violated),
        (1_000..2_000, Outcome::Violated),
    ] {
        let result = starved(run.clone(), ms.clone(), 90);
        assert_eq!(outcome(&result, "recovered"), Some(expected), "{ms:?}");
    }
}

#[test]
fn delays_are_reported_only_if_they_are_notable() {
    let run = reads(Claim::Durable, "[1,2]");
    assert_eq!(starved(run.clone(), 0..2_000, 5).machine, None);
    let mut late = run;
    late.circumstances.fault_delay_us = Some(2_300_000);
    let result = starved(late, 0..2_000, 50);
    let text = result.markdown();
    assert!(
        text.contains("for 1.00 s of 2.00 s; faults fired up to 2.30 s late"),
        "{text}"
    );
    assert_eq!(
        RunResult::from_json(&result.json())
            .expect("a result")
            .machine,
        result.machine
    );
}

#[test]
fn starvation_during_the_longest_outage_excuses_no_other() {
    let script = "ann 0..900 add 1\nann 1000..1600 add 2\nfinal 3000\nbob 3010..3020 read [1,2]";
    let mut run = synthetic_run(Model::Set, Claim::Durable, script);
    run.plan.expect.unavailable_max = Some(Duration::from_millis(500));
    for (ms, expected) in [
        (0..2_000, Outcome::Inconclusive),
        (0..1_000, Outcome::Violated),
    ] {
        assert_eq!(
            outcome(&starved(run.clone(), ms, 90), "unavailable"),
            Some(expected)
        );
    }
}
