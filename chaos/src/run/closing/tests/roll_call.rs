//! The roll calls before and after the run.

use super::script::*;
use crate::under_test::ClosingStage::Services;
use crate::workload::OpKind;

const FAULT: &str = "faults: [{at: 1s, for: 1s, pause: s1}]";

#[test]
fn a_healthy_cluster_is_asked_once_before_the_run_and_once_after_it() {
    let mut script = Script::new("register", PINNED, FAULT);
    assert_trace(
        script.start(&healthy),
        "0.0 start probe RollCall
         0.1 probe/0 write rollcall; probe/1 write rollcall; probe/2 write rollcall
         0.2 probe/0 read k0; probe/1 read k0; probe/2 read k0
         0.3 stop probe; over",
    );
    assert_trace(
        script.stage(Services, &healthy),
        "0.0 close history; stop load1; stop load2; start probe RollCall
         0.1 probe/0 write rollcall; probe/1 write rollcall; probe/2 write rollcall
         0.2 probe/0 read k0; probe/1 read k0; probe/2 read k0
         0.3 roll call: s1 rw>rw, s2 rw>rw, s3 rw>rw; over",
    );
}

#[test]
fn a_run_without_faults_or_failures_has_no_roll_call() {
    let mut script = Script::new("register", PINNED, "");
    assert_trace(script.start(&healthy), "0.0 over");
    script.traffic("load1/0 write k ok");
    assert_trace(script.stage(Services, &healthy), "0.0 close history; over");
}

#[test]
fn a_broken_server_is_asked_until_the_limit() {
    let mut script = Script::started("register", PINNED, "");
    let respond = errors_if(|sent| sent.server == "s3" && sent.operation.function == OpKind::Write);
    assert_trace(
        script.stage(Services, &respond),
        "0.0 close history; stop load1; stop load2; start probe RollCall
         0.1 probe/0 write rollcall; probe/1 write rollcall; probe/2 write rollcall
         0.2 probe/0 read k0; probe/1 read k0
         1.1 probe/2 read k0
         1.3 probe/2 write rollcall
         2.3 probe/2 write rollcall
         3.0 roll call: s1 rw>rw, s2 rw>rw, s3 rw>r; over",
    );
}

#[test]
fn a_slow_recovery_ends_the_roll_call_with_its_answer() {
    let mut script = Script::started("queue", PINNED, "");
    let respond = errors_if(|sent| sent.server == "s2" && sent.at_ms < 2000);
    assert_trace(
        script.stage(Services, &respond),
        "0.0 close history; stop load1; stop load2; start probe RollCall
         0.1 probe/0 enqueue; probe/1 enqueue; probe/2 enqueue
         1.1 probe/1 enqueue
         2.1 probe/1 enqueue
         2.2 roll call: s1 w>w, s2 w>w, s3 w>w; over",
    );
}

#[test]
fn a_dead_server_need_not_answer() {
    let mut script = Script::started("queue", PINNED, "");
    script.servers[1].is_up = false;
    assert_trace(
        script.stage(Services, &errors_if(|sent| sent.server == "s2")),
        "0.0 close history; stop load1; stop load2; start probe RollCall
         0.1 probe/0 enqueue; probe/1 enqueue; probe/2 enqueue
         0.2 roll call: s1 w>w, s2 w> exempt, s3 w>w; over",
    );
}

#[test]
fn a_new_leader_answers_for_the_old_one() {
    let mut script = Script::new("queue", PINNED, FAULT);
    assert_trace(script.start(&errors_if(|sent| sent.server != "s1")), "0.0 start probe RollCall
         0.1 probe/0 enqueue; probe/1 enqueue; probe/2 enqueue
         0.3 probe/0 enqueue
         0.5 probe/0 enqueue
         0.7 probe/0 enqueue
         0.9 probe/0 enqueue
         1.0 stop probe; backdate 1 null; backdate 4 null; backdate 5 null; backdate 6 null; backdate 7 null
         1.0 over");
    assert_trace(
        script.stage(Services, &errors_if(|sent| sent.server != "s2")),
        "0.0 close history; stop load1; stop load2; start probe RollCall
         0.1 probe/0 enqueue; probe/1 enqueue; probe/2 enqueue
         0.2 roll call: s1 w>, s2 >w, s3 >; over",
    );
}

#[test]
fn a_server_that_serves_clients_before_the_fault_counts_although_it_missed_the_first_roll_call() {
    let mut script = Script::new("queue", PINNED, FAULT);
    script.start(&errors_if(|sent| sent.server != "s1"));
    script.traffic("load1/2 enqueue q ok");
    script.wait(1100, &healthy);
    script.traffic("load1/0 enqueue q ok, load1/1 enqueue q ok, fault");
    assert_trace(
        script.stage(Services, &healthy),
        "0.0 close history; stop load1; stop load2; start probe RollCall
         0.1 probe/0 enqueue; probe/1 enqueue; probe/2 enqueue
         0.2 roll call: s1 w>w, s2 w>w, s3 >w; over",
    );
}
