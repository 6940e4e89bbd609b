//! The retries of keys, locks and deliveries, and the takeover.

use serde_json::json;

use super::script::*;
use crate::under_test::ClosingStage::{Deliveries, Services, Takeover};
use crate::workload::{OpKind, Operation};

/// The key k fails, and the process that met the error has succeeded since.
const BROKEN_KEY: &str = "load1/0 write k ok, load1/0 write k error, load1/0 write j ok";
const STALLED_QUEUE: &str =
    "load1/0 enqueue q ok, load1/1 dequeue q 1, load1/0 enqueue q ok, load1/2 dequeue q ok";

fn after(workload: &str, rest: &str, traffic: &str) -> Script {
    let mut script = Script::new(workload, PINNED, rest);
    script.start(&healthy);
    script.traffic(&["load1/0 read j ok"; 10].join(", "));
    script.traffic(traffic);
    script
}

#[test]
fn a_broken_key_is_retried_on_every_server_until_the_limit() {
    let mut script = after("register", "", BROKEN_KEY);
    assert_trace(
        script.stage(Services, &|_| Response::Error),
        "0.0 close history; stop load1; stop load2; start probe Control
         0.1 probe/0 write k; probe/1 write k; probe/2 write k
         1.1 probe/0 write k; probe/1 write k; probe/2 write k
         2.1 probe/0 write k; probe/1 write k; probe/2 write k
         3.0 FAILED after 9: {key:{is_write:true,key:k}}; over",
    );
}

#[test]
fn a_key_has_recovered_if_any_server_answers() {
    let mut script = after("register", "", BROKEN_KEY);
    let respond = errors_if(|sent| sent.server != "s3" || sent.at_ms < 1000);
    assert_trace(
        script.stage(Services, &respond),
        "0.0 close history; stop load1; stop load2; start probe Control
         0.1 probe/0 write k; probe/1 write k; probe/2 write k
         1.1 probe/0 write k; probe/1 write k; probe/2 write k
         1.2 recovered after 6: {key:{is_write:true,key:k}}; over",
    );
}

#[test]
fn no_key_is_retried_if_a_member_is_down_or_the_plan_forbids_it() {
    let mut with_dead_member = after("register", "", BROKEN_KEY);
    with_dead_member.servers[2].is_up = false;
    for mut script in [
        with_dead_member,
        after("register", "probe: false", BROKEN_KEY),
    ] {
        assert_trace(script.stage(Services, &healthy), "0.0 close history; over");
    }
}

#[test]
fn a_free_lock_must_be_granted_unless_an_acquire_may_have_taken_it() {
    let traffic = "load1/0 acquire l 1, load1/0 release l ok, load1/1 acquire l refused";
    let mut script = after("mutex", "", traffic);
    assert_trace(
        script.stage(Services, &|_| Response::Refused),
        "0.0 close history; stop load1; stop load2; start probe Control
         0.1 probe/0 acquire l; probe/1 acquire l; probe/2 acquire l
         1.1 probe/0 acquire l; probe/1 acquire l; probe/2 acquire l
         2.1 probe/0 acquire l; probe/1 acquire l; probe/2 acquire l
         3.0 FAILED after 9: {lock:{key:l}}; over",
    );
    let mut script = after("mutex", "", traffic);
    script.limit = std::time::Duration::from_secs(10);
    assert_trace(
        script.stage(Services, &|_| Response::Silence),
        "0.0 close history; stop load1; stop load2; start probe Control
         0.1 probe/0 acquire l; probe/1 acquire l; probe/2 acquire l
         5.1 over",
    );
}

#[test]
fn any_consumer_may_get_the_waiting_element_and_each_dequeue_is_awaited() {
    let mut script = after("queue", "", STALLED_QUEUE);
    let respond = |sent: &Sent| match sent.process {
        1 => Response::Error,
        _ => Response::Ok(json!(2)),
    };
    assert_trace(
        script.stage(Deliveries, &respond),
        "0.0 load1/1 dequeue q; load1/2 dequeue q
         0.9 recovered after 2: {delivery:{key:q}}; over",
    );
}

#[test]
fn consumers_that_only_get_errors_are_left_to_the_retries_of_clients() {
    let mut script = after("queue", "", STALLED_QUEUE);
    assert_trace(
        script.stage(Deliveries, &|_| Response::Error),
        "0.0 load1/1 dequeue q; load1/2 dequeue q
         1.0 load1/1 dequeue q; load1/2 dequeue q
         2.0 load1/1 dequeue q; load1/2 dequeue q
         2.9 over",
    );
}

#[test]
fn the_consumer_of_a_stalled_partition_polls_and_sends_in_turn() {
    let mut script = after("kafka", "", "load1/0 send p [0,1], load1/0 send p [1,2]");
    let poll = Operation {
        function: OpKind::Poll,
        key: None,
        value: Some(json!({"assign": ["p"]})),
    };
    let delivery = |offset: u64| Response::Ok(json!({"records": {"p": [[offset, 1]]}}));
    for response in [delivery(0), OK, OK, OK] {
        script.play("load1", 1, poll.clone(), response);
    }
    let respond = |sent: &Sent| match sent.operation.function {
        OpKind::Poll if sent.at_ms > 0 => delivery(2),
        _ => OK,
    };
    assert_trace(
        script.stage(Deliveries, &respond),
        "0.0 load1/1 poll {assign:[p]}
         0.1 load1/1 send p
         0.3 load1/1 poll {assign:[p]}
         0.4 recovered after 3: {delivery:{key:p}}; over",
    );
}

#[test]
fn the_founder_is_killed_only_if_the_others_are_a_quorum() {
    let mut script = Script::started("register", PINNED, "");
    assert_trace(
        script.stage(Takeover, &healthy),
        "0.0 start probe RollCall; kill founder
         0.1 probe/1 write rollcall; probe/2 write rollcall
         0.2 stop probe; recovered after 2: takeover; over",
    );
    let mut script = Script::started("register", PINNED, "");
    script.servers[2].is_up = false;
    assert_trace(script.stage(Takeover, &healthy), "0.0 over");
}
