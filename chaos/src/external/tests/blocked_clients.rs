//! Tests of limits on outages while clients wait for reads, or for the server that they are pinned to.

use std::time::Duration;

use super::faults::kill;
use super::recoveries::{exit_client, lose_quorum};
use super::{SyntheticRun, outcome, synthetic_run};
use crate::history::Line;
use crate::record::SidecarState;
use crate::result::{Outcome, Verdict};
use crate::system::Claim;
use crate::workload::{Model, Return};

pub(super) const SERVERS: &str = "servers: {start: kv, count: 3, ready: {tcp: 1}}";

#[test]
fn a_blocked_read_does_not_hide_an_outage() {
    for (during, expected) in [
        ("ann 450..1500 read [1]", Outcome::Inconclusive),
        ("ann 450..1500! read [1]", Outcome::Inconclusive),
        ("ann 450..700 read [1]", Outcome::Holds),
        (
            "ann 450..1000 read [1]\nann 1010..1500 add 3",
            Outcome::Inconclusive,
        ),
        (
            "ann 450..1500 read [1]\nbob 900..1000 add 3",
            Outcome::Holds,
        ),
    ] {
        let all = if during.contains("add 3") {
            "1,2,3"
        } else {
            "1,2"
        };
        let script = format!(
            "ann 10..11 add 1\n{during}\nann 1510..1511 add 2\nfinal 9000\nbob 9010..9020 read [{all}]"
        );
        let mut run = synthetic_run(Model::Set, Claim::Durable, &script);
        kill(&mut run);
        run.plan.expect.unavailable_max = Some(Duration::from_millis(900));
        run.plan.expect.recovered_within = Some(Duration::from_millis(900));
        let result = run.check();
        for check in ["unavailable", "recovered"] {
            assert_eq!(outcome(&result, check), Some(expected), "{check}: {during}");
        }
    }
}

#[test]
fn only_a_wait_for_a_healthy_server_proves_an_outage() {
    // The responses come from s2, s3 and s1 in turn, and s1 is killed at 300 ms.
    for (witness_ms, expected) in [(310, Outcome::Violated), (1_000, Outcome::Inconclusive)] {
        let script = format!(
            "cy 10..11 add 1\nbob {witness_ms}..1500 add 2\nann 310..1500 add 3\nfinal 9000\ncy 9010..9020 read [1,2,3]"
        );
        let run = pinned_run(&script, "{s1.ip} {s3.ip}");
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(expected),
            "{witness_ms}"
        );
    }
}

#[test]
fn a_fault_on_its_server_does_not_split_a_blocked_read() {
    for (end_ms, expected) in [(1_300, Outcome::Inconclusive), (1_050, Outcome::Holds)] {
        let script = format!(
            "cy 10..11 add 1\ncy 2000..2001 add 2\nann 50..{end_ms} read [1]\nfinal 9000\ncy 9010..9020 read [1,2]"
        );
        let run = pinned_run(&script, "{s1.ip}");
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(expected),
            "{end_ms}"
        );
    }
}

#[test]
fn a_wait_is_judged_across_a_timeout_and_across_another_clients_ack() {
    for waits in [
        "ann 50..400! read [1]\nann 410..1300 read [1]\ncy 2000..2001 add 2\ncy 2010..2011 add 3",
        "cy 305..601 add 2\nann 310..1600 add 3",
    ] {
        let script = format!("cy 10..11 add 1\n{waits}\nfinal 9000\ncy 9010..9020 read [1,2,3]");
        let run = pinned_run(&script, "{s1.ip}");
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(Outcome::Inconclusive),
            "{waits}"
        );
    }
}

#[test]
fn writes_that_pile_up_at_one_server_prove_no_outage() {
    let stuck = String::from_iter((310..340).map(|at| format!("ann {at}.. add {at}\n")));
    let script = format!(
        "{stuck}ann 320..321 add 1\nann 345..346 add 2\nann 350.. add 3\nfinal 9000\ncy 9010..9020 read [1,2]"
    );
    let mut run = pinned_run(&script, "{s1.ip} {s2.ip} {s3.ip}");
    run.plan.expect.unavailable_max = Some(Duration::from_millis(100));
    assert_eq!(
        outcome(&run.check(), "unavailable"),
        Some(Outcome::Inconclusive)
    );
}

#[test]
fn an_overtaken_write_proves_no_outage() {
    for (at_ms, expected) in [(50, Outcome::Inconclusive), (150, Outcome::Violated)] {
        let script = format!(
            "ann {at_ms}..4000? add 1\nbob 100..101 add 2\nbob 200..210! add 4\nbob 3500..4000? add 3\nfinal 9000\ncy 9010..9020 read [2]"
        );
        let mut run = synthetic_run(Model::Set, Claim::Durable, &script);
        run.plan.expect.unavailable_max = Some(Duration::from_secs(1));
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(expected),
            "{at_ms}"
        );
    }
}

#[test]
fn a_violation_cites_an_outage_that_is_not_exempt() {
    let script = "ann 50..6000? add 1\nbob 100..101 add 2\nbob 200..1500 add 3\nfinal 9000\ncy 9010..9020 read [2,3]";
    let mut run = synthetic_run(Model::Set, Claim::Durable, script);
    set_system(&mut run, SERVERS, "");
    let result = run.check();
    let check = result.checks.iter().find(|it| it.property == "unavailable");
    assert_eq!(check.expect("a limit").violations[0].at_us, Some(200_000));
}

#[test]
fn an_overtaken_write_does_not_decide_a_recovery() {
    for (later, expected) in [
        (
            "bob 450..451! add 3\nbob 1400..1401 add 4",
            Outcome::Inconclusive,
        ),
        (
            "bob 510..511! add 3\nbob 1700..1701! add 5\nbob 2900..2901! add 6\nbob 3000..3001 add 4",
            Outcome::Violated,
        ),
    ] {
        let script = format!(
            "ann 50..4000? add 1\nbob 100..101 add 2\n{later}\nfinal 9000\ncy 9010..9020 read [2,4]"
        );
        let mut run = synthetic_run(Model::Set, Claim::Durable, &script);
        kill(&mut run);
        run.plan.expect.recovered_within = Some(Duration::from_millis(700));
        assert_eq!(
            outcome(&run.check(), "recovered"),
            Some(expected),
            "{later}"
        );
    }
}

#[test]
fn a_hang_after_the_first_recovery_does_not_pass() {
    for (last, expected) in [
        ("ann 700.. read [1]", Verdict::Inconclusive),
        ("ann 700.. add 3", Verdict::Inconclusive),
        ("ann 700.. read [1]\nbob 8800..8801 add 4", Verdict::Pass),
        ("ann 700..9000 add 4", Verdict::Inconclusive),
        ("ann 700..9000! add 3", Verdict::Inconclusive),
        (
            "ann 7000..7001! add 3\nann 7900..7901! add 6\nann 8800..8801! add 7",
            Verdict::Inconclusive,
        ),
        ("ann 8800.. add 3", Verdict::Pass),
    ] {
        let all = if last.contains("add 4") {
            "1,2,4,5"
        } else {
            "1,2,5"
        };
        let reads = format!("cy 9010..9020 read [{all}]\n").repeat(3);
        let script = format!(
            "ann 10..11 add 1\nann 400..401 add 5\nann 600..601 add 2\n{last}\nfinal 9000\n{reads}"
        );
        let mut run = synthetic_run(Model::Set, Claim::Durable, &script);
        kill(&mut run);
        run.plan.expect.recovered_within = Some(Duration::from_secs(1));
        set_errors(&mut run, "aborted");
        let result = run.check();
        assert_eq!(result.verdict, expected, "{last}: {:?}", result.reasons);
    }
}

#[test]
fn a_blocked_read_and_a_clients_exit_add_up() {
    for (to_ms, expected) in [(900, Outcome::Holds), (1_400, Outcome::Inconclusive)] {
        let script = "ann 10..11 add 1\nann 100..700? read [1]\nann 3000..3001 add 2\nfinal 9000\ncy 9010..9020 read [1,2]";
        let mut run = synthetic_run(Model::Set, Claim::Durable, script);
        run.plan.expect.unavailable_max = Some(Duration::from_secs(1));
        exit_client(&mut run, 705..to_ms);
        assert_eq!(outcome(&run.check(), "unavailable"), Some(expected));
    }
}

#[test]
fn a_sidecars_exit_and_an_overtaken_write_each_explain_an_outage() {
    let script = "ann 50..6000? add 1\nbob 100..2000 add 2\nfinal 9000\ncy 9010..9020 read [2]";
    for (up_us, expected) in [
        (1_900_000, Outcome::Inconclusive),
        (200_000, Outcome::Violated),
    ] {
        let mut run = synthetic_run(Model::Set, Claim::Durable, script);
        run.plan.expect.unavailable_max = Some(Duration::from_secs(1));
        let states = [(90_000, false), (up_us, true)].map(|(at_us, is_up)| SidecarState {
            at_us,
            sidecar: "zk".to_owned(),
            is_up,
        });
        run.circumstances.sidecar_states.extend(states);
        assert_eq!(outcome(&run.check(), "unavailable"), Some(expected));
    }
}

#[test]
fn a_pause_within_a_quarter_of_a_long_limit_continues_a_wait() {
    for (next, expected) in [
        ("ann 6000..9000 add 2", Outcome::Inconclusive),
        ("ann 6001..9000 add 2", Outcome::Holds),
        (
            "ann 5500..9000 read [1]\nann 9010..9011 add 2",
            Outcome::Inconclusive,
        ),
    ] {
        let script = format!("ann 10..11 add 1\n{next}\nfinal 19000\ncy 19010..19020 read [1,2]");
        let mut run = synthetic_run(Model::Set, Claim::Durable, &script);
        run.plan.expect.unavailable_max = Some(Duration::from_secs(8));
        exit_client(&mut run, 100..4_000);
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(expected),
            "{next}"
        );
    }
}

#[test]
fn a_failed_write_continues_a_wait_as_a_blocked_read_does() {
    for (next, expected) in [
        ("6000..9000 add 2", Outcome::Inconclusive),
        ("6001..9000 add 2", Outcome::Holds),
        (
            "5500..9000 read [1]\nann 9010..9011 add 2",
            Outcome::Inconclusive,
        ),
    ] {
        let script = format!(
            "ann 10..11 add 1\nann 100..4000! add 3\nann {next}\nfinal 19000\ncy 19010..19020 read [1,2]"
        );
        let mut run = synthetic_run(Model::Set, Claim::Durable, &script);
        run.plan.expect.unavailable_max = Some(Duration::from_secs(8));
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(expected),
            "{next}"
        );
    }
}

#[test]
fn a_clients_exit_and_failed_writes_add_up_across_other_responses() {
    for (model, write, other) in [
        (Model::Queue, "enqueue", "dequeue null"),
        (Model::Set, "add", "read []"),
    ] {
        for (end_ms, expected) in [(900, Outcome::Holds), (1_400, Outcome::Inconclusive)] {
            let outage = String::from_iter((710..end_ms).step_by(100).map(|at| {
                format!(
                    "ann {at}..{} {other}\nann {}..{}! {write} {at}\n",
                    at + 1,
                    at + 10,
                    at + 11
                )
            }));
            let mut run = synthetic_run(model, Claim::Durable, &format!("{outage}final 9000"));
            set_system(&mut run, SERVERS, "");
            exit_client(&mut run, 100..700);
            assert_eq!(
                outcome(&run.check(), "unavailable"),
                Some(expected),
                "{write} until {end_ms}"
            );
        }
    }
}

#[test]
fn only_a_held_lock_may_refuse_until_the_end() {
    let refusals = String::from_iter(
        (7_000..9_000)
            .step_by(100)
            .map(|at| format!("ann {at}..{}! acquire x\n", at + 1)),
    );
    for (mark, expected) in [("?", Outcome::Holds), ("", Outcome::Inconclusive)] {
        let script = format!(
            "ann 10..11 acquire x\nbob 20..21! acquire x\nann 400..401 release x\n\
             ann 600..601 acquire x\nann 700..701{mark} release x\n{refusals}final 9000"
        );
        let mut run = super::workloads::run(Model::Mutex, Claim::Linearizable, &script);
        kill(&mut run);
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
fn dequeues_hide_no_outage_of_enqueues() {
    for (end_ms, expected) in [
        (700, Outcome::Holds),
        (1_500, Outcome::Inconclusive),
        (2_000, Outcome::Inconclusive),
    ] {
        let outage = String::from_iter((100..end_ms).step_by(100).map(|at| {
            format!(
                "ann {at}..{0}! enqueue {at}\nbob {at}..{0} dequeue null\n",
                at + 1
            )
        }));
        let mut run = synthetic_run(Model::Queue, Claim::Durable, &format!("{outage}final 9000"));
        set_system(&mut run, SERVERS, "");
        lose_quorum(&mut run, &(720..750));
        assert_eq!(outcome(&run.check(), "unavailable"), Some(expected));
    }
}

#[test]
fn only_an_empty_queue_may_refuse_until_the_end() {
    let refusals = String::from_iter(
        (7_000..9_000)
            .step_by(100)
            .map(|at| format!("bob {at}..{}! dequeue\n", at + 1)),
    );
    for (at_ms, expected) in [(700, Outcome::Holds), (9_010, Outcome::Inconclusive)] {
        let script = format!(
            "cy 2..3? dequeue\nann 10..11 enqueue 1\nann 400..401 enqueue 2\nann 410..411? enqueue 3\nbob 590..591 dequeue 3\n\
             bob 600..601 dequeue 1\n{refusals}final 9000\nbob {at_ms}..{} dequeue 2\nbob 9020..9021 dequeue null",
            at_ms + 1
        );
        let mut run = synthetic_run(Model::Queue, Claim::Durable, &script);
        kill(&mut run);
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
fn repeated_exits_of_a_client_add_up() {
    for (exits, expected) in [(5, Outcome::Holds), (15, Outcome::Inconclusive)] {
        let script = "ann 10..11 add 1\nann 3000..3001 add 2\nfinal 9000\ncy 9010..9020 read [1,2]";
        let mut run = pinned_run(script, "");
        for exit in 1..=exits {
            exit_client(&mut run, exit * 110..exit * 110 + 100);
        }
        assert_eq!(outcome(&run.check(), "unavailable"), Some(expected));
    }
}

#[test]
fn a_redirected_client_neither_proves_nor_hides_an_outage() {
    // s3 answers the second request.
    for (wait, all) in [("add 2", "1,2"), ("read [1]", "1")] {
        let script = format!(
            "cy 10..11 add 1\nann 310..1300 {wait}\nfinal 9000\ncy 9010..9020 read [{all}]"
        );
        let result = pinned_run(&script, "{s1.ip}").check();
        assert_eq!(
            outcome(&result, "unavailable"),
            Some(Outcome::Inconclusive),
            "{wait}"
        );
    }
}

#[test]
fn roles_and_shards_exempt_a_pinned_client_only_while_its_server_is_faulty() {
    for servers in [
        "servers: {start: kv, count: 3, ready: {tcp: 1}, tolerates: 1}",
        "servers: {start: kv, count: 3, ready: {tcp: 1}, shard_size: 3}",
        "servers: {start: kv, count: 3, ready: {tcp: 1}}, leader: {run: 'leader {key}'}",
    ] {
        for (wait, all, expected) in [
            ("2000..3500 read [1,2]", "1,2", Outcome::Inconclusive),
            ("2000..3500 add 3", "1,2,3", Outcome::Violated),
            ("310..1500 add 3", "1,2,3", Outcome::Inconclusive),
        ] {
            let script = format!(
                "cy 10..11 add 1\ncy 20..21 add 2\nann {wait}\nfinal 9000\ncy 9010..9020 read [{all}]"
            );
            let mut run = pinned_run(&script, "");
            set_system(&mut run, servers, "{s1.ip}");
            assert_eq!(
                outcome(&run.check(), "unavailable"),
                Some(expected),
                "{servers}: {wait}"
            );
        }
    }
}

#[test]
fn idle_time_after_the_last_failure_proves_no_outage() {
    for (failed_ms, acked_ms, expected) in [
        (400, 900, Outcome::Holds),
        (400, 1_300, Outcome::Inconclusive),
        (1_050, 1_300, Outcome::Violated),
        (1_050, 5_000, Outcome::Violated),
    ] {
        let script = format!(
            "ann 100..101! add 1\nann {failed_ms}..{}! add 2\nann {acked_ms}..{} add 3\nfinal 9000\ncy 9010..9020 read [3]",
            failed_ms + 1,
            acked_ms + 1
        );
        let mut run = synthetic_run(Model::Set, Claim::Durable, &script);
        set_system(&mut run, SERVERS, "");
        assert_eq!(
            outcome(&run.check(), "unavailable"),
            Some(expected),
            "{script}"
        );
    }
}

#[test]
fn a_key_that_fails_until_the_end_has_not_recovered() {
    for (from_ms, request, last, expected) in [
        (7_000, "write x 9", "y", Outcome::Inconclusive),
        (7_000, "cas x [1,9]", "y", Outcome::Inconclusive),
        (7_000, "write x 9", "x", Outcome::Holds),
        (8_500, "write x 9", "y", Outcome::Holds),
    ] {
        let failures = String::from_iter((from_ms..8_900).step_by(100).map(|at| {
            format!(
                "ann {at}..{0}! {request}\nbob {at}..{0} write y 1\n",
                at + 1
            )
        }));
        let script = format!(
            "ann 510..511 write x 1\n{failures}ann 8950..8951 write {last} 1\nfinal 9000\ncy 9010..9020 read x 1"
        );
        let mut run = synthetic_run(Model::Register, Claim::Linearizable, &script);
        kill(&mut run);
        set_system(&mut run, &sharded_servers(), "");
        run.plan.expect.recovered_within = run.plan.expect.unavailable_max.take();
        assert_eq!(
            outcome(&run.check(), "recovered"),
            Some(expected),
            "{request} from {from_ms}"
        );
    }
}

pub(super) fn sharded_servers() -> String {
    format!("{SERVERS}, leader: {{run: 'leader {{key}}'}}")
}

/// A run of the `set` workload in which s1 is killed.
fn pinned_run(script: &str, addresses: &str) -> SyntheticRun {
    let mut run = synthetic_run(Model::Set, Claim::Durable, script);
    kill(&mut run);
    set_system(&mut run, SERVERS, addresses);
    run
}

/// Gives the clients only these addresses, and limits outages to 900 ms.
pub(super) fn set_system(run: &mut SyntheticRun, servers: &str, addresses: &str) {
    let traffic = "traffic: [{at: 0s, for: 1s, load: {clients: 1}}]";
    let text = format!(
        "version: 1\nsystem: {{{servers}, clients: {{run: 'client {addresses}'}}}}\n{traffic}"
    );
    run.plan.system = crate::plan::parse("test.yaml".as_ref(), &text)
        .expect("a plan")
        .system;
    run.plan.expect.unavailable_max = Some(Duration::from_millis(900));
}

pub(super) fn set_errors(run: &mut SyntheticRun, error: &str) {
    set_errors_by_time(run, |_| error.to_owned());
}

pub(super) fn set_errors_by_time(run: &mut SyntheticRun, error: impl Fn(u64) -> String) {
    for line in &mut run.lines {
        if let Line::Return(Return {
            at_us,
            error: Some(text),
            ..
        }) = line
        {
            *text = error(*at_us);
        }
    }
}
