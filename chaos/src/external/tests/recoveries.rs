//! Tests of outages that the servers are not to blame for, and of the figures reported about them.

use std::ops::Range;
use std::time::Duration;

use serde_json::json;

use super::faults::kill;
use super::{SyntheticRun, outcome, synthetic_run};
use crate::report::TerminalStyle;
use crate::saved::history::Line;
use crate::saved::result::{Outcome, Verdict};
use crate::system::Claim;
use crate::under_test::Readiness;
use crate::workload::Model;

/// Adds an element every 10 ms until `end`. The adds fail during `outage`.
pub(super) fn adds(outage: Range<u64>, end: u64) -> SyntheticRun {
    let times = (10..end).step_by(10);
    let mut script = String::new();
    for at in times.clone() {
        let mark = if outage.contains(&at) { "!" } else { "" };
        script += &format!("ann {at}..{}{mark} add {at}\n", at + 1);
    }
    let acked: Vec<u64> = times.filter(|at| !outage.contains(at)).collect();
    let at = end.max(9_000);
    script += &format!(
        "final {at}\nbob {}..{} read {}",
        at + 10,
        at + 20,
        json!(acked)
    );
    SyntheticRun {
        heal_ms: Some(end),
        ..synthetic_run(Model::Set, Claim::Durable, &script)
    }
}

fn parse_plan(rest: &str) -> crate::plan::Plan {
    let system = "system: {servers: {start: kv, ready: {tcp: 1}}, clients: {run: client}, beside: {zk: {start: zk}}}";
    let text = format!(
        "version: 1\n{system}\ncluster: {{servers: 3}}\ntraffic: [{{at: 0s, for: 1s, load: {{clients: 1}}}}]\n{rest}"
    );
    let plan = crate::plan::parse("test.yaml".as_ref(), &text);
    plan.unwrap_or_else(|errors| panic!("{errors}"))
}

fn readiness(server: &str, at_ms: u64, is_ready: bool) -> Line {
    let (at_us, server) = (at_ms * 1_000, server.to_owned());
    Line::Readiness(Readiness {
        at_us,
        server,
        is_ready,
    })
}

#[test]
fn a_killed_sidecar_is_out_until_it_is_ready() {
    for (ready_ms, expected) in [(2_900, Outcome::Holds), (600, Outcome::Violated)] {
        let mut run = adds(300..3_000, 4_000);
        kill(&mut run);
        for line in run
            .lines
            .iter_mut()
            .filter(|it| matches!(it, Line::Action(_)))
        {
            let renamed = json!(line).to_string().replace("s1", "zk");
            *line = serde_json::from_str(&renamed).expect("a line");
        }
        run.lines.push(readiness("zk", ready_ms, true));
        run.plan.system = parse_plan("").system;
        run.plan.expect.unavailable_max = Some(Duration::from_secs(1));
        assert_eq!(outcome(&run.check(), "unavailable"), Some(expected));
    }
}

#[test]
fn a_trigger_may_fire_again_as_the_traffic_ends() {
    // s1 is down from 300 to 500 ms, and from 1,300 to 1,500 ms. Nothing is acknowledged after that.
    let check = |end| {
        let mut run = adds(1_300..end, end);
        kill(&mut run);
        let mut again = run.lines.clone();
        again.retain_mut(|line| {
            let Line::Action(action) = line else {
                return false;
            };
            (action.at_us, action.done_us) = (action.at_us + 1_000_000, action.done_us + 1_000_000);
            action.firing = 2;
            true
        });
        run.lines.extend(again);
        let fault =
            "faults: [{when: {prints: {any: added}}, times: 9, kill: s1, restart_after: 200ms}]";
        run.plan.faults = parse_plan(fault).faults;
        run.plan.expect.recovered_within = Some(Duration::from_secs(1));
        run.check()
    };
    for end in [1_400, 1_700] {
        let result = check(end);
        assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reasons);
    }
    let never_recovers = check(5_000);
    assert_eq!(
        outcome(&never_recovers, "traffic"),
        Some(Outcome::Inconclusive)
    );
    assert_eq!(
        outcome(&never_recovers, "recovered"),
        Some(Outcome::Violated)
    );
}

#[test]
fn a_restart_without_a_later_acknowledgement_has_no_recovery_time() {
    let mut run = adds(300..2_000, 2_000);
    run.servers = 1;
    kill(&mut run);
    run.lines
        .extend([readiness("s1", 500, false), readiness("s1", 4_500, true)]);
    let result = run.check();
    let stall = result.windows.last().expect("a stall");
    assert_eq!((&*stall.why, stall.faults.len()), ("s1 was starting", 0));
    let tables = result.tables(TerminalStyle {
        width: None,
        colour: false,
    });
    assert!(tables.contains("ready in 4.00 s"), "{tables}");
}

#[test]
fn an_acknowledgement_after_the_heal_does_not_hide_that_writes_stopped() {
    // s1 is back at 500 ms.
    for (outage, stall_ms, expected) in [
        (700..4_000, Some(700), Outcome::Violated),
        (3_000..4_000, Some(3_000), Outcome::Holds),
        (700..3_900, None, Outcome::Holds),
    ] {
        let mut run = adds(outage, 4_000);
        kill(&mut run);
        run.plan.expect.recovered_within = Some(Duration::from_secs(2));
        let result = run.check();
        assert_eq!(result.write_stall.map(|it| it.from_us / 1_000), stall_ms);
        assert_eq!(outcome(&result, "recovered"), Some(expected));
    }
}

#[test]
fn dequeues_and_read_only_transactions_are_no_recovery() {
    for (model, write, read) in [
        (Model::Queue, "enqueue N", "dequeue"),
        (
            Model::ListAppend,
            r#"txn [["append",1,N]]"#,
            r#"txn [["r",1,[]]]"#,
        ),
    ] {
        let pair = |at: u64| {
            let (write, to) = (write.replace('N', &at.to_string()), at + 1);
            format!("ann {at}..{to}! {write}\nbob {at}..{to} {read}\n")
        };
        let script: String = (600..4_000).step_by(50).map(pair).collect();
        let mut run = synthetic_run(model, Claim::Linearizable, &(script + "final 9000"));
        kill(&mut run);
        run.plan.expect.recovered_within = Some(Duration::from_secs(2));
        let recovered = outcome(&run.check(), "recovered");
        assert_eq!(recovered, Some(Outcome::Violated), "{model:?}");
    }
}

#[test]
fn a_lock_may_stay_taken_after_the_last_recovery() {
    for (acquired_ms, expected) in [(600, Outcome::Holds), (100, Outcome::Violated)] {
        let refusals = (700..4_000)
            .step_by(50)
            .map(|at| format!("bob {at}..{at}! acquire k0\n"));
        let script = format!(
            "ann {acquired_ms}..{acquired_ms} acquire k0\n{}final 4000",
            String::from_iter(refusals)
        );
        let mut run = synthetic_run(Model::Mutex, Claim::Linearizable, &script);
        kill(&mut run);
        run.plan.expect.recovered_within = Some(Duration::from_secs(2));
        assert_eq!(outcome(&run.check(), "recovered"), Some(expected));
    }
}
