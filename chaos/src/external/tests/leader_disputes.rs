//! Tests of the verdicts that a disputed leader puts in doubt, and of those that stand.

use std::ops::Range;
use std::time::Duration;

use super::probe_delays::pause;
use super::recoveries::adds;
use super::{SyntheticRun, outcome, synthetic_run};
use crate::record::LeaderDispute;
use crate::result::Outcome;
use crate::system::Claim;
use crate::workload::Model;

fn disputed_pause(run: &mut SyntheticRun, ms: Range<u64>) {
    let fault = pause(run, ms.start, ms.end - ms.start, ms).id.clone();
    let dispute = LeaderDispute { fault, firing: 1 };
    run.circumstances.leader_disputes.push(dispute);
}

#[test]
fn a_disputed_fault_is_in_doubt_and_marked() {
    let mut run = adds(0..0, 4_000);
    pause(&mut run, 500, 10, 500..510);
    assert_eq!(outcome(&run.check(), "faults-bit"), Some(Outcome::Holds));
    disputed_pause(&mut run, 1_000..1_010);
    let result = run.check();
    assert_eq!(outcome(&result, "faults-bit"), Some(Outcome::Inconclusive));
    let marks = result.faults.iter().map(|it| it.effect.contains("missed"));
    assert_eq!(Vec::from_iter(marks), [false, true]);
}

#[test]
fn a_disputed_fault_excuses_only_an_outage_that_it_may_have_caused() {
    // The outage begins at 11 s, and exceeds its limit at 12 s.
    for (ms, expected) in [
        (500..900, Outcome::Violated),
        (500..1_100, Outcome::Inconclusive),
        (11_900..11_910, Outcome::Inconclusive),
        (12_100..12_110, Outcome::Violated),
    ] {
        let mut run = adds(11_000..13_000, 14_000);
        run.plan.expect.unavailable_max = Some(Duration::from_secs(1));
        disputed_pause(&mut run, ms.clone());
        let outcome = outcome(&run.check(), "unavailable");
        assert_eq!(outcome, Some(expected), "{ms:?}");
    }
}

#[test]
fn a_disputed_fault_excuses_no_loss() {
    let script = "ann 10..20 add 1\nann 30..40 add 2\nfinal 1000\nbob 1010..1020 read [1]";
    let mut run = synthetic_run(Model::Set, Claim::Durable, script);
    disputed_pause(&mut run, 100..200);
    assert_eq!(outcome(&run.check(), "lost"), Some(Outcome::Violated));
}
