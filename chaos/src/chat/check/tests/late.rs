//! Tests of events during the final reads, and of loads that had to be stopped before them.

use paxosctl_faults::ServerId;
use paxosctl_node::event::{Acceptance, Event};
use paxosctl_node::ids::Slot;

use crate::chat::check::support::*;
use crate::saved::history::{Line, Phase};

/// A correct run plus one message of bob that is in no log: sent, accepted, acknowledged and delivered `after_us` after
/// the last message. The final reads start 1.02 s after that last message.
fn with_late_message(after_us: u64) -> TestHistory {
    let mut story = TestHistory::new(3);
    story.say("ann", "one");
    story.say("bob", "two");
    let at_us = story.now_us + after_us;
    let ballot = story.ballot;
    let value = TestHistory::value(2, 2, "bob", "late");
    let mut story = story.finish();
    let sent = Event::Say {
        client: client(2),
        name: "bob".to_string(),
        seq: 2,
        at_ms: 0,
        text: "late".to_string(),
    };
    story.insert(node(at_us - 2, "bob", sent));
    for server in ["s1", "s2"] {
        let accepted = Event::Accepted(Acceptance {
            ballot,
            slot: Slot(3),
            digest: value.digest(),
        });
        story.insert(node(at_us - 1, server, accepted));
    }
    let acked = Event::Acked {
        client: client(2),
        seq: 2,
        index: 3,
        slot: Slot(3),
        server: ServerId(1),
    };
    story.insert(node(at_us, "bob", acked));
    let delivered = Event::Delivered {
        client: client(1),
        index: 3,
        from: client(2),
        seq: 2,
        digest: crc32c::crc32c(b"late"),
    };
    story.insert(node(at_us, "ann", delivered));
    let read = Event::ReadDone {
        client: client(1),
        id: 1,
        length: 3,
        server: ServerId(1),
    };
    let request = Event::ReadAsked {
        client: client(1),
        id: 1,
    };
    story.insert(node(at_us - 1, "ann", request));
    story.insert(node(at_us, "ann", read));
    story
}

#[test]
fn what_was_acknowledged_while_the_logs_were_read_need_not_be_in_them() {
    let failed: Vec<String> = with_late_message(1_021_000)
        .check()
        .violated()
        .map(str::to_owned)
        .collect();
    assert_eq!(failed, [""; 0]);
    let result = with_late_message(1_019_000).check();
    assert_violated(&result, &["acked-present", "prefix", "reads"]);
}

/// A load is stopped `after_us` after the heal, and the replicas converge `converge_us` later.
fn stopped(after_us: u64, converge_us: u64) -> TestHistory {
    let mut story = TestHistory::with_clients(3, &["ann", "load1"]);
    story.say("ann", "one");
    story.say("load1", "two");
    story.plan_load("load1");
    let mut story = story.finish();
    let healed_us = story.now_us + 1_000_000;
    for line in &mut story.lines {
        match line {
            Line::Phase { at_us, phase } if *phase == Phase::Converged => {
                *at_us = healed_us + after_us + converge_us;
            }
            Line::Phase { at_us, phase } if *phase == Phase::FinalReads => {
                *at_us = healed_us + after_us + converge_us + 1;
            }
            Line::End { at_us, .. } => *at_us = healed_us + after_us + converge_us + 2,
            _ => {}
        }
    }
    if after_us > 0 {
        let stopping = Event::Stopping {
            reason: "asked to stop".to_string(),
        };
        story.insert(node(healed_us + after_us, "load1", stopping));
    }
    story
}

#[test]
fn convergence_time_counts_from_the_last_load_exit() {
    let failed = |story: TestHistory| story.check().violated().any(|check| check == "convergence");
    assert!(!failed(stopped(0, 10_000_000)));
    assert!(failed(stopped(0, 10_000_001)));
    assert!(!failed(stopped(12_000_000, 10_000_000)));
    assert!(failed(stopped(12_000_000, 10_000_001)));
}
