//! Tests of the violations that a starved run withdraws, and of those that stand.

use std::ops::Range;
use std::time::Duration;

use super::recoveries::adds;
use super::{SyntheticRun, outcome, synthetic_run};
use crate::record::CpuWait;
use crate::result::{Outcome, RunResult};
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
