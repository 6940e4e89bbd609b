//! Tests that a healthy shard does not hide a dead one.

use std::ops::Range;
use std::time::Duration;

use super::faults::kill;
use super::{SyntheticRun, outcome, synthetic_run};
use crate::result::{Outcome, Verdict};
use crate::system::{Claim, System};
use crate::workload::Model;

fn make_sharded(run: &mut SyntheticRun) {
    let system = "
system: {servers: {start: kv, ready: {tcp: 1}}, clients: {run: client}, leader: {run: 'leader {key}'}}
cluster: {servers: 3}";
    let text = format!("version: 1{system}\ntraffic: [{{at: 0s, for: 1s, load: {{clients: 1}}}}]");
    let plan = crate::plan::parse("test.yaml".as_ref(), &text);
    let system: System = plan.unwrap_or_else(|errors| panic!("{errors}")).system;
    run.plan.claims = Some(Claim::for_plan(&run.plan));
    run.plan.system = system;
}

/// Writes k0 every 10 ms and k1 every `step` ms, for 3 s. The writes to k1 fail during `outage`. s1 is down from 300 to
/// 500 ms.
fn two_registers(outage: Range<u64>, step: usize) -> SyntheticRun {
    let mut script = String::new();
    let mut last = "null".to_owned();
    for at in (10..3_000).step_by(10) {
        script += &format!("ann {at}..{} write k0 {at}\n", at + 1);
    }
    for at in (15..3_000).step_by(step) {
        let mark = if outage.contains(&at) { "!" } else { "" };
        script += &format!("bob {at}..{}{mark} write k1 {at}\n", at + 1);
        if mark.is_empty() {
            last = at.to_string();
        }
    }
    script += &format!("final 3100\nann 3110..3111 read k0 2990\nann 3112..3113 read k1 {last}");
    let mut run = synthetic_run(Model::Register, Claim::Linearizable, &script);
    kill(&mut run);
    run
}

#[test]
fn the_outage_of_one_key_counts_in_a_sharded_system() {
    for (outage, step, is_sharded, expected) in [
        (300..3_000, 20, true, Outcome::Violated),
        (300..2_000, 20, true, Outcome::Violated),
        (300..3_000, 400, true, Outcome::Inconclusive),
        (300..1_200, 20, true, Outcome::Holds),
        // The key is idle for longer than the limit after one failure.
        (0..100, 1_400, true, Outcome::Holds),
        (300..3_000, 20, false, Outcome::Holds),
    ] {
        let mut run = two_registers(outage.clone(), step);
        if is_sharded {
            make_sharded(&mut run);
        }
        run.plan.expect.unavailable_max = Some(Duration::from_secs(1));
        run.plan.expect.recovered_within = Some(Duration::from_secs(1));
        let result = run.check();
        for check in ["unavailable", "recovered"] {
            let case = format!("{check}, {outage:?}, every {step} ms");
            assert_eq!(outcome(&result, check), Some(expected), "{case}");
        }
    }
}

#[test]
fn a_shard_that_accepts_no_write_does_not_pass_a_short_run() {
    let verdict = |failures: u64| {
        let failed = (20..20 + failures).map(|at| format!("ann {at}..{at}! write k1 {at}\n"));
        let rest = "ann 10..11 write k0 1\nfinal 100\nbob 110..111 read k0 1";
        let script = failed.collect::<String>() + rest;
        let mut run = synthetic_run(Model::Register, Claim::Linearizable, &script);
        make_sharded(&mut run);
        run.check().verdict
    };
    assert_eq!(
        (verdict(2), verdict(3)),
        (Verdict::Pass, Verdict::Inconclusive)
    );
}

#[test]
fn a_linearizable_register_without_a_final_read_does_not_pass() {
    let refused = "bob 112..113! read k1\nbob 114..115! read k1";
    for (reads, is_sharded, expected) in [
        (
            "bob 112..113! read k1\nbob 114..115 read k1 2",
            true,
            Verdict::Pass,
        ),
        (refused, true, Verdict::Inconclusive),
        (refused, false, Verdict::Inconclusive),
        // The final reads ran out of time.
        ("bob 112..113? read k1", true, Verdict::Inconclusive),
        ("bob 112..113? read k1", false, Verdict::Pass),
    ] {
        let script = format!(
            "ann 10..11 write k0 1\nann 12..13 write k1 2\nfinal 100\nbob 110..111 read k0 1\n{reads}"
        );
        let mut run = synthetic_run(Model::Register, Claim::Linearizable, &script);
        if is_sharded {
            make_sharded(&mut run);
        }
        assert_eq!(run.check().verdict, expected, "{reads}, {is_sharded}");
    }
}
