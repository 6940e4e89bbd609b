//! Tests that a healthy shard does not hide a dead one.

use super::faults::kill;
use super::{SyntheticRun, outcome, synthetic_run};
use crate::saved::history::Line;
use crate::saved::result::{Outcome, Verdict};
use crate::system::{Claim, System};
use crate::under_test::Readiness;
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

#[test]
fn a_key_that_was_used_only_while_its_shard_recovered_is_no_dead_shard() {
    // s1 restarts at 500 ms. The key k2 fails three times from `from`, and k0 succeeds until `until`.
    let verdict = |from: u64, until: u64, ready_ms: u64| {
        let acked = (10..=until).step_by(5);
        let mut script: String = acked
            .map(|at| format!("ann {at}..{at} write k0 {at}\n"))
            .collect();
        script.extend((from..from + 3).map(|at| format!("bob {at}..{at}! write k2 {at}\n")));
        script += &format!(
            "bob 291..292 read k0 290\nbob 591..592 read k0 590\nfinal 3000\nbob 3010..3011 read k0 {until}"
        );
        script += "\nbob 20..21 write k1 1\nbob 3020..3021 read k1 1";
        let mut run = synthetic_run(Model::Register, Claim::Durable, &script);
        kill(&mut run);
        make_sharded(&mut run);
        for (at_ms, is_ready) in [(500, false), (ready_ms, true)] {
            let (at_us, server) = (at_ms * 1_000, "s1".to_owned());
            run.lines.push(Line::Readiness(Readiness {
                at_us,
                server,
                is_ready,
            }));
        }
        let result = run.check();
        outcome(&result, "traffic").expect("a check")
    };
    assert_eq!(verdict(600, 800, 700), Outcome::Holds);
    assert_eq!(verdict(600, 800, 550), Outcome::Inconclusive);
    assert_eq!(verdict(600, 2_000, 550), Outcome::Holds);
    assert_eq!(verdict(100, 2_000, 550), Outcome::Inconclusive);
}
