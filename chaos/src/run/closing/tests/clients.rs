//! The plan's clients: failing processes, error rates and stuck processes, each against its control.

use super::script::*;
use crate::saved::record::StuckClient;
use crate::under_test::ClosingStage::{Services, StuckClients};

/// A run in which process 1 of load1 fails, while its key works.
fn with_failing_process(client: &str) -> Script {
    let mut script = Script::started("queue", client, "");
    script.traffic(&["load1/1 enqueue q ok"; 20].join(", "));
    script.traffic("fault, load1/1 enqueue q error, load1/0 enqueue q ok");
    script
}

/// A run in which half the writes of these loads fail after the fault, although the last one of each succeeds.
fn with_errors(client: &str, loads: &[&str]) -> Script {
    let mut script = Script::started("queue", client, "");
    for load in loads {
        script.traffic(&vec![format!("{load}/0 write k ok"); 20].join(", "));
    }
    script.traffic("fault");
    for load in loads {
        script
            .traffic(&vec![format!("{load}/0 write k error, {load}/0 write k ok"); 20].join(", "));
    }
    script
}

#[test]
fn a_failing_process_is_reported_if_its_server_answers_before_and_after_its_retries() {
    let respond = errors_if(|sent| sent.client == "load1");
    assert_trace(with_failing_process(PINNED).stage(Services, &respond), "0.0 close history; stop load2; start probe RollCall
         0.1 probe/0 enqueue; probe/1 enqueue; probe/2 enqueue
         0.2 roll call: s1 w>w, s2 w>w, s3 w>w; load1/1 enqueue
         1.2 load1/1 enqueue
         2.2 load1/1 enqueue
         3.2 load1/1 enqueue
         4.2 load1/1 enqueue
         5.2 load1/1 enqueue
         6.2 load1/1 enqueue
         7.2 load1/1 enqueue; halt load1
         7.3 probe/0 enqueue; probe/1 enqueue; probe/2 enqueue
         7.4 FAILED after 8: {client:{client:load1,function:enqueue,is_write:true,server:s2}}; over");
}

#[test]
fn a_failing_process_is_excused_if_its_server_fails_the_second_roll_call() {
    let respond =
        errors_if(|sent| sent.server == "s2" && (sent.client == "load1" || sent.at_ms > 1000));
    let trace = with_failing_process(PINNED).stage(Services, &respond);
    assert_trace(
        from("7.2", trace),
        "7.2 load1/1 enqueue; halt load1
         7.3 probe/0 enqueue; probe/1 enqueue; probe/2 enqueue
         8.3 probe/1 enqueue
         9.3 probe/1 enqueue; over",
    );
}

#[test]
fn a_process_is_not_retried_if_its_server_fails_the_roll_call() {
    let respond = errors_if(|sent| sent.server == "s2");
    assert_trace(
        with_failing_process(PINNED).stage(Services, &respond),
        "0.0 close history; stop load2; start probe RollCall
         0.1 probe/0 enqueue; probe/1 enqueue; probe/2 enqueue
         1.1 probe/1 enqueue
         2.1 probe/1 enqueue
         3.0 roll call: s1 w>w, s2 w>, s3 w>w; halt load1; over",
    );
}

#[test]
fn a_process_that_recovers_needs_no_second_roll_call() {
    let respond = errors_if(|sent| sent.client == "load1" && sent.at_ms < 2000);
    assert_trace(with_failing_process(ROAMING).stage(Services, &respond), "0.0 close history; stop load2; start probe RollCall
         0.1 probe/0 enqueue
         0.2 roll call: any w>w; load1/1 enqueue
         1.2 load1/1 enqueue
         2.2 load1/1 enqueue
         2.3 recovered after 3: {client:{client:load1,function:enqueue,is_write:true,server:s2}}; halt load1
         2.3 over");
}

#[test]
fn loads_are_resumed_one_at_a_time_and_a_rate_that_stays_high_is_reported() {
    let mut script = with_errors(ROAMING, &["load1", "load2"]);
    assert_trace(
        script.stage(Services, &errors_if(|sent| sent.client == "load2")),
        "0.0 close history; start probe RollCall
         0.1 probe/0 enqueue
         0.2 roll call: any w>w; resume load1
         1.7 halt load1; resume load2
         8.7 halt load1; halt load2
         8.8 probe/0 enqueue
         8.9 ERRORS of load2: 35/35, earlier 0/20; over",
    );
}

#[test]
fn a_removed_server_is_killed_before_a_roaming_load_is_resumed() {
    let mut script = with_errors(ROAMING, &["load1"]);
    script.servers[2].is_absent = true;
    assert_trace(
        script.stage(Services, &healthy),
        "0.0 close history; stop load2; start probe RollCall
         0.1 probe/0 enqueue
         0.2 roll call: any w>w; resume load1; kill s3
         1.7 halt load1; over",
    );
}

#[test]
fn a_stuck_process_is_awaited_only_if_its_server_must_answer() {
    for (is_up, expected) in [
        (true, "3.0 stuck load1, silent: true; over"),
        (false, "0.0 over"),
    ] {
        let mut script = Script::started("register", PINNED, "");
        script.servers[0].is_up = is_up;
        script.stuck.push(StuckClient {
            client: "load1".into(),
            server: Some("s1".into()),
            from_us: 0,
            to_us: 0,
            is_silent: true,
        });
        assert_trace(script.stage(StuckClients, &healthy), expected);
    }
}

/// The end of a trace, from this time on.
fn from(time: &str, trace: String) -> String {
    trace[trace.find(time).expect("a request at that time")..].to_owned()
}
