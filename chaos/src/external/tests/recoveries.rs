//! Tests of outages that the servers are not to blame for, and of the figures reported about them.

use std::ops::Range;
use std::time::Duration;

use paxosctl_tables::link::{LinkFault, Rule, Side};
use serde_json::json;

use super::faults::{add_action, kill};
use super::{SyntheticRun, outcome, synthetic_run};
use crate::history::{FaultStep, HEAL, Line};
use crate::record::{ClientOutage, SidecarState, ThreadHold};
use crate::report::TerminalStyle;
use crate::result::{Outcome, Verdict};
use crate::system::Claim;
use crate::under_test::{Action, NodeChange, Readiness};
use crate::workload::Model;

/// Leaves ann without a client process.
pub(super) fn exit_client(run: &mut SyntheticRun, during_ms: Range<u64>) {
    run.circumstances.client_outages.push(ClientOutage {
        client: "ann".to_owned(),
        from_us: during_ms.start * 1_000,
        to_us: during_ms.end * 1_000,
    });
}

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
    synthetic_run(Model::Set, Claim::Durable, &script)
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
fn an_outage_that_a_sidecars_exit_explains_is_inconclusive() {
    for (down, expected) in [
        ([1_000, 2_900], Outcome::Inconclusive),
        ([1_000, 1_200], Outcome::Violated),
        ([3_200, 3_900], Outcome::Violated),
    ] {
        let mut run = adds(1_000..3_000, 4_000);
        run.plan.expect.unavailable_max = Some(Duration::from_secs(1));
        for (at_ms, is_up) in down.into_iter().zip([false, true]) {
            let (at_us, sidecar) = (at_ms * 1_000, "zk".to_owned());
            run.circumstances.sidecar_states.push(SidecarState {
                at_us,
                sidecar,
                is_up,
            });
        }
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(expected),
            "{down:?}"
        );
    }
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
fn a_register_that_accepts_only_cas_has_not_recovered() {
    let pair = |at: u64| {
        let (to, old) = (at + 1, at - 50);
        format!("ann {at}..{to}! write x {to}\nbob {at}..{to} cas x [{old},{at}]\n")
    };
    let pairs: String = (600..4_000).step_by(50).map(pair).collect();
    let script = format!("ann 10..20 write x 550\n{pairs}final 9000");
    let mut run = synthetic_run(Model::Register, Claim::Linearizable, &script);
    kill(&mut run);
    run.plan.expect.recovered_within = Some(Duration::from_secs(2));
    assert_eq!(outcome(&run.check(), "recovered"), Some(Outcome::Violated));
}

#[test]
fn a_fault_that_was_tolerated_does_not_excuse_a_later_outage() {
    for (outage, expected) in [
        (700..4_000, Outcome::Inconclusive),
        (3_500..4_000, Outcome::Holds),
    ] {
        let mut run = adds(outage, 4_000);
        // s2 is down from 300 ms on, and s1 from 400 to 600 ms.
        kill(&mut run);
        let first = run.lines.iter().find(|it| matches!(it, Line::Action(_)));
        let lasting =
            serde_json::from_str(&json!(first).to_string().replace("s1", "s2")).expect("a line");
        for line in &mut run.lines {
            if let Line::Action(action) = line {
                (action.at_us, action.done_us, action.firing) =
                    (action.at_us + 100_000, action.done_us + 100_000, 2);
            }
        }
        run.lines.insert(0, lasting);
        let started = NodeChange::Started {
            node: "s2".to_owned(),
            pid: 8,
        };
        let start = Action::Start {
            nodes: vec!["s2".to_owned()],
        };
        add_action(&mut run, FaultStep::Heal, 9_000, start, vec![started]);
        if let Some(Line::Action(last)) = run.lines.last_mut() {
            last.fault = HEAL.to_owned();
        }
        run.lines.push(readiness("s1", 610, true));
        run.plan.expect.recovered_within = Some(Duration::from_secs(1));
        let result = run.check();
        assert_eq!(
            outcome(&result, "traffic"),
            Some(expected),
            "{:?}",
            result.reasons
        );
    }
}

#[test]
fn a_load_without_a_process_shows_no_availability() {
    for (to_ms, expected) in [(900, Outcome::Holds), (3_000, Outcome::Inconclusive)] {
        let script = "ann 10..11 add 1\nann 390..391 add 2\nann 3000..3001 add 3\nfinal 9000\nbob 9010..9020 read [1,2,3]";
        let mut run = synthetic_run(Model::Set, Claim::Durable, script);
        run.plan.expect.unavailable_max = Some(Duration::from_secs(1));
        exit_client(&mut run, 400..to_ms);
        assert_eq!(outcome(&run.check(), "unavailable"), Some(expected));
    }
}

#[test]
fn a_later_loss_of_quorum_excuses_only_its_own_time() {
    // The heal is at 500 ms, and the next acknowledgement at 3,000 ms.
    for (lost_ms, expected) in [
        (600..2_900, Outcome::Holds),
        (600..700, Outcome::Inconclusive),
        (1_600..2_900, Outcome::Violated),
    ] {
        let mut run = adds(300..3_000, 4_000);
        kill(&mut run);
        run.plan.expect.recovered_within = Some(Duration::from_secs(1));
        lose_quorum(&mut run, &lost_ms);
        assert_eq!(
            outcome(&run.check(), "recovered"),
            Some(expected),
            "{lost_ms:?}"
        );
    }
}

pub(super) fn lose_quorum(run: &mut SyntheticRun, ms: &Range<u64>) {
    run.circumstances
        .thread_holds
        .extend(["s1", "s2", "s3"].map(|server| ThreadHold {
            fault: "f2".to_owned(),
            is_stall: false,
            server: server.to_owned(),
            from_us: ms.start * 1_000,
            to_us: ms.end * 1_000,
        }));
}

#[test]
fn brief_or_repeated_exemptions_hide_no_outage() {
    for (length_ms, times, expected) in [
        (20, 1, Outcome::Inconclusive),
        (200, 1, Outcome::Holds),
        (200, 2, Outcome::Inconclusive),
    ] {
        let mut run = adds(200..900 + 1_000 * times, 4_000);
        run.plan.expect.unavailable_max = Some(Duration::from_secs(1));
        for second in 1..=times {
            lose_quorum(&mut run, &(second * 1_000..second * 1_000 + length_ms));
        }
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(expected),
            "{times} of {length_ms} ms"
        );
    }
}

#[test]
fn a_client_outage_neither_violates_nor_satisfies_recovered() {
    let slow_start = "ann 510..511! add 3\nann 3000..3001 add 4";
    for rest in [slow_start, "ann 510..511 add 4"] {
        let script = format!(
            "ann 10..11 add 1\nann 390..391 add 2\n{rest}\nfinal 9000\nbob 9010..9020 read [1,2,4]"
        );
        let mut run = synthetic_run(Model::Set, Claim::Durable, &script);
        kill(&mut run);
        run.plan.expect.recovered_within = Some(Duration::from_secs(1));
        exit_client(&mut run, 512..3_000);
        assert_eq!(
            outcome(&run.check(), "recovered"),
            Some(Outcome::Inconclusive),
            "{rest}"
        );
    }
}

#[test]
fn only_requests_show_a_slow_recovery() {
    use Outcome::{Holds, Inconclusive, Violated};
    // The heal is at 500 ms, and the limit is 1 s. `!` marks a failure.
    for (requests, lost_ms, expected) in [
        ("510..511! 1400..1401", None, Holds),
        ("510..511! 1300..1301! 2100..2101", None, Inconclusive),
        ("510..511! 1490..1530", None, Inconclusive),
        (
            "510..511! 1300..1301! 1600..1601! 2100..2101",
            None,
            Violated,
        ),
        ("510..1600", None, Violated),
        ("510..511! 3000..3001! 3100..3101", None, Inconclusive),
        (
            "510..511! 3000..3001! 4100..4101! 4200..4201",
            None,
            Violated,
        ),
        (
            "510..511! 3000..3001! 4100..4101! 4200..4201",
            Some(2_800..2_900),
            Inconclusive,
        ),
        ("3000..3001", None, Holds),
        ("3000..3001! 3100..3101", None, Inconclusive),
        ("3000..3800", None, Inconclusive),
        ("3000..3800", Some(2_800..2_900), Inconclusive),
        ("3000..3800", Some(600..2_900), Holds),
        ("1300..1301! 2200..2201", None, Inconclusive),
        (
            "290..510 520..521! 1300..1301! 1600..1601! 2100..2101",
            None,
            Violated,
        ),
        ("290..510", None, Inconclusive),
        ("290..1100 1101..1900", None, Inconclusive),
    ] {
        let adds = requests
            .split(' ')
            .zip(1..)
            .map(|(span, element)| format!("ann {span} add {element}\n"));
        let script = format!("ann 10..11 add 0\n{}final 9000", String::from_iter(adds));
        let mut run = synthetic_run(Model::Set, Claim::Durable, &script);
        kill(&mut run);
        run.plan.expect.recovered_within = Some(Duration::from_secs(1));
        lost_ms.iter().for_each(|ms| lose_quorum(&mut run, ms));
        assert_eq!(
            outcome(&run.check(), "recovered"),
            Some(expected),
            "{requests} {lost_ms:?}"
        );
    }
}

#[test]
fn refused_connections_prove_no_outage() {
    for (healed_ms, expected) in [(2_900, Outcome::Inconclusive), (900, Outcome::Violated)] {
        let mut run = adds(300..3_000, 4_000);
        let [id, from, to] = ["f2", "ann", "*"].map(str::to_owned);
        let rule = Rule {
            id,
            from,
            to,
            kinds: Vec::new(),
            types: Vec::new(),
            on: Side::Send,
            probability: 1.0,
            what: LinkFault::Refuse,
        };
        kill(&mut run);
        for (step, at_ms, rules) in [
            (FaultStep::Break, 700, vec![rule]),
            (FaultStep::Heal, healed_ms, Vec::new()),
        ] {
            add_action(&mut run, step, at_ms, Action::Links { rules }, Vec::new());
            if let Some(Line::Action(last)) = run.lines.last_mut() {
                last.fault = "f2".to_owned();
            }
        }
        let limit = Some(Duration::from_secs(1));
        (
            run.plan.expect.recovered_within,
            run.plan.expect.unavailable_max,
        ) = (limit, limit);
        for check in ["recovered", "unavailable"] {
            assert_eq!(outcome(&run.check(), check), Some(expected), "{check}");
        }
    }
}
