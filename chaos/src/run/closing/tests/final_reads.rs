//! The final reads, and the final polls of watches.

use std::cell::Cell;

use serde_json::json;

use super::script::*;
use crate::run::closing::SessionStatus;
use crate::under_test::ClosingStage::Watches;
use crate::workload::watch::{self, WatchGenerator, WatchOptions};
use crate::workload::{OpKind, OpMix};

#[test]
fn every_key_is_read_through_each_running_server() {
    let mut script = Script::started("register", PINNED, "");
    script.servers[1].is_paused = true;
    assert_trace(
        script.final_reads(OpKind::Read, &["a", "b"], None, &healthy),
        "0.0 start reader on s1
         0.1 reader/0 read a; reader/0 read b
         0.2 stop reader; start reader on s3
         0.3 reader/0 read a; reader/0 read b
         0.4 stop reader; all read; over",
    );
}

#[test]
fn a_silent_server_gets_a_second_turn_after_the_others() {
    let mut script = Script::started("register", PINNED, "");
    let respond = |sent: &Sent| {
        if sent.server == "s1" {
            Response::Silence
        } else {
            OK
        }
    };
    assert_trace(
        script.final_reads(OpKind::Read, &["a"], None, &respond),
        "0.0 start reader on s1
         0.1 reader/0 read a
         2.1 stop reader; start reader on s2
         2.2 reader/0 read a
         2.3 stop reader; start reader on s3
         2.4 reader/0 read a
         2.5 stop reader; start reader on s1
         2.6 reader/0 read a
         7.7 reader/0 read a
         8.6 stop reader; all read; over",
    );
}

#[test]
fn a_queue_is_drained_through_one_server() {
    let mut script = Script::started("queue", PINNED, "");
    let elements = Cell::new(2);
    let respond = |_: &Sent| match elements.replace(elements.get() - 1) {
        0 => OK,
        element => Response::Ok(json!(element)),
    };
    assert_trace(
        script.final_reads(OpKind::Dequeue, &["q"], None, &respond),
        "0.0 start reader on s1
         0.1 reader/0 dequeue q
         0.2 reader/0 dequeue q
         0.3 reader/0 dequeue q
         0.4 stop reader; all read; over",
    );
}

#[test]
fn a_partition_is_read_page_by_page_and_once_if_the_client_finds_its_leader() {
    let mut script = Script::started("kafka", ROAMING, "");
    let respond = |sent: &Sent| {
        let from = sent
            .operation
            .value
            .as_ref()
            .and_then(|offset| offset.as_u64());
        Response::Ok(json!({"next": from.expect("an offset") + 10, "end": 20}))
    };
    assert_trace(
        script.final_reads(OpKind::Read, &["p"], Some(json!(0)), &respond),
        "0.0 start reader on s1
         0.1 reader/0 read p 0
         0.2 reader/0 read p 10
         0.3 stop reader; all read; over",
    );
}

#[test]
fn a_watch_is_polled_until_it_has_caught_up_unless_its_server_is_down() {
    let mut script = Script::started("watch", PINNED, "");
    script.traffic("load1/0 send k0 [5,1]");
    let work = OpMix {
        mix: vec![(OpKind::Poll, 1)],
        keys: 1,
        zipf: None,
        is_pinned: false,
    };
    let options = WatchOptions {
        watches: 1,
        progress: false,
    };
    let mut watches = WatchGenerator::new(&work, options, (0, 0), 1, (0, 1));
    for session in 0..2 {
        watches.generate(session);
        let server = Some(format!("s{}", session + 1));
        script.clients[0].sessions.push(SessionStatus {
            server,
            accepts_operation: true,
        });
    }
    script.closing.adopt_watches("load1", watches);
    script.servers[1].is_up = false;
    let respond = |sent: &Sent| {
        let events = if sent.at_ms == 0 {
            json!([])
        } else {
            json!([[5, "k0", 1]])
        };
        let request = sent.operation.value.as_ref().expect("watches");
        let recorded = watch::record(OpKind::Poll, request, &json!([{"events": events}]));
        Response::Ok(recorded.expect("a valid response"))
    };
    assert_trace(
        script.stage(Watches, &respond),
        "0.0 load1/0 poll {catch_up:{overdue:false,stream:load1/0},watches:[{from:1,id:1}]}
         0.2 load1/0 poll {catch_up:{overdue:false,stream:load1/0},watches:[{from:1,id:1}]}
         0.3 over",
    );
}
