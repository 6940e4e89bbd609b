//! Violations that only a third message, log or event reveals: a check must compare with everything earlier, not only
//! with the first or the last item.

use std::time::Duration;

use paxosctl_faults::ServerId;
use paxosctl_node::event::{Acceptance, Event};
use paxosctl_node::ids::{Ballot, Slot};
use paxosctl_node::value::Value;

use crate::chat::check::support::*;
use crate::plan::TrafficAction;
use crate::saved::history::Line;

/// ann sends this many messages, 100 ms apart: the first at 100 ms, acknowledged at 104 ms.
fn with_ann_messages(messages: usize) -> TestHistory {
    let mut story = TestHistory::new(3);
    for text in ["one", "two", "three", "four"].iter().take(messages) {
        story.say("ann", text);
    }
    story
}

/// bob reads the chat.
fn read(story: &mut TestHistory, id: u64, requested_us: u64, done_us: u64, length: u64) {
    let (client, server) = (client(2), ServerId(2));
    let request = Event::ReadAsked { client, id };
    let done = Event::ReadDone {
        client,
        id,
        length,
        server,
    };
    story.insert(node(requested_us, "bob", request));
    story.insert(node(done_us, "bob", done));
}

fn accepted(round: u64, server: u16, slot: u64, digest: u32) -> Event {
    Event::Accepted(Acceptance {
        ballot: Ballot::new(round, ServerId(server)),
        slot: Slot(slot),
        digest,
    })
}

#[test]
fn acknowledgements_of_one_client_ascend_all_the_way() {
    let mut story = with_ann_messages(3).finish();
    story.edit(|_, _, event| {
        if let Event::Acked { index, slot, .. } = event
            && *index > 1
        {
            *index = 5 - *index;
            *slot = Slot(*index);
        }
    });
    let result = story.check();
    assert_eq!(
        messages(&result, "client-order"),
        [
            "ann's message 3 \"three\" was acknowledged at index 2 (slot 2), not after its predecessor, at index 3 (slot 3)"
        ]
    );
}

#[test]
fn a_later_ballot_has_one_value_too() {
    let mut story = with_ann_messages(1).finish();
    story.insert(node(400_000, "s2", accepted(2, 2, 1, 7)));
    story.insert(node(400_001, "s3", accepted(2, 2, 1, 8)));
    let result = story.check();
    assert_eq!(
        messages(&result, "one-value"),
        [
            "ballot 2.s2 proposed two values in slot 1: s2 accepted one (digest 00000007), s3 another (digest 00000008)"
        ]
    );
}

#[test]
fn a_read_sees_the_longest_chat_that_was_acknowledged_and_not_the_last() {
    let mut story = with_ann_messages(4).finish();
    // The last message was acknowledged first, and delivered to nobody.
    story.edit(|_, at_us, event| {
        if let Event::Acked { index: 1..=3, .. } = event {
            *at_us += 400_000;
        }
    });
    story.remove(|line| {
        matches!(
            line,
            Line::Node {
                what: Event::Delivered { .. },
                ..
            }
        )
    });
    read(&mut story, 1, 800_000, 810_000, 3);
    let result = story.check();
    assert_eq!(
        messages(&result, "reads"),
        [
            "bob's read 1 was answered by s2 with 3 messages, but index 4 was acknowledged before the read began"
        ]
    );
}

#[test]
fn read_sees_no_later_message_at_any_index() {
    let mut story = TestHistory::with_clients(3, &["ann", "bob", "cid"]);
    story.say("ann", "one");
    story.say("bob", "two");
    story.say("cid", "three");
    for log in &mut story.logs {
        log.rotate_right(1);
    }
    let mut story = story.finish();
    read(&mut story, 1, 210_000, 250_000, 2);
    let result = story.check();
    assert_eq!(
        messages(&result, "reads"),
        [
            "bob's read 1 was answered by s2 with 2 messages, but one of them was sent only later, at 0.300 s"
        ]
    );
}

#[test]
fn a_client_knows_the_longest_chat_that_it_saw() {
    // A slow read returns less than a read that completed before it.
    let mut story = with_ann_messages(3).finish();
    read(&mut story, 1, 50_000, 370_000, 1);
    read(&mut story, 2, 350_000, 360_000, 3);
    read(&mut story, 3, 380_000, 390_000, 2);
    let expected = "bob read a chat of 2 messages, though it had seen index 3 (monotonic reads)";
    assert_eq!(messages(&story.check(), "sessions"), [expected]);

    // The client rejoined, and receives the chat again from the start.
    let mut story = with_ann_messages(3).finish();
    let client = client(77);
    let joined = Event::Joined {
        client,
        name: "bob".to_string(),
        server: ServerId(3),
    };
    let delivered = Event::Delivered {
        client,
        index: 1,
        from: self::client(1),
        seq: 1,
        digest: crc32c::crc32c(b"one"),
    };
    story.insert(node(340_000, "bob", joined));
    story.insert(node(350_000, "bob", delivered));
    read(&mut story, 1, 380_000, 390_000, 2);
    assert_eq!(messages(&story.check(), "sessions"), [expected]);
}

#[test]
fn writes_are_monotonic_across_sessions() {
    // Each message has its own session, so that the log may hold them in any order.
    let texts = ["one", "two", "three"];
    let value = |position: usize| {
        let session = 10 + position as u64;
        Value::batch(vec![command(session, 1, "ann", texts[position])])
    };
    let mut story = with_ann_messages(3);
    for log in &mut story.logs {
        *log = [1, 2, 0].map(value).to_vec();
    }
    let mut story = story.finish();
    story.remove(|line| {
        matches!(
            line,
            Line::Node {
                what: Event::Delivered { .. },
                ..
            }
        )
    });
    story.edit(|_, _, event| {
        if let Event::Say { client, seq, .. } | Event::Acked { client, seq, .. } = event {
            (*client, *seq) = (self::client(9 + *seq), 1);
        }
    });
    let because =
        "though its own index 3 was acknowledged before it sent the message (monotonic writes)";
    assert_eq!(
        messages(&story.check(), "sessions"),
        [1, 2].map(|index| format!("ann's message is at index {index}, {because}"))
    );
}

#[test]
fn what_the_longest_logs_lack_is_missing_though_a_shorter_one_has_it() {
    let mut story = TestHistory::new(3);
    story.say("ann", "one");
    story.say("bob", "two");
    story.say("ann", "three");
    for log in &mut story.logs[..2] {
        log[1] = Value::Noop;
    }
    story.logs[2].truncate(2);
    let result = story.finish().check();
    assert_eq!(
        message(&result, "acked-present"),
        "bob's message 1 \"two\" was acknowledged by s1 at index 2 (slot 2), and is missing from the log on s1, s2"
    );
}

#[test]
fn premature_choice_is_found_beyond_a_shorter_log() {
    let mut story = with_ann_messages(3);
    story.logs[2].truncate(1);
    let mut story = story.finish();
    story.edit(|_, at_us, event| {
        if matches!(event, Event::Chosen { upto: Slot(3) }) {
            *at_us = 299_000;
        }
    });
    let result = story.check();
    let early = message(&result, "nothing-invented");
    assert!(
        early.ends_with("chosen 1.0 ms before it was sent"),
        "{early}"
    );
}

#[test]
fn reported_choice_is_checked_without_a_log() {
    let mut story = with_ann_messages(3).finish();
    story.insert(node(400_000, "s1", Event::Chosen { upto: Slot(4) }));
    let result = story.check();
    assert_eq!(
        messages(&result, "chosen-majority"),
        [
            "slot 4 is chosen, but when it was reported as chosen, at 0.400 s it was accepted by no server; 2 of 3 servers are a majority"
        ]
    );
}

#[test]
fn a_promise_binds_whatever_was_promised_after_it() {
    let promised = |round, server| Event::Promised {
        ballot: Ballot::new(round, ServerId(server)),
    };
    let broken = ["s2 promised 3.s1 after 5.s3", "s2 promised 4.s1 after 5.s3"];
    // Accepting in a ballot implies promising it.
    for first in [promised(5, 3), accepted(5, 3, 9, 7)] {
        let mut story = with_ann_messages(1).finish();
        for (at_us, event) in (400_000..).zip([first, promised(3, 1), promised(4, 1)]) {
            story.insert(node(at_us, "s2", event));
        }
        assert_eq!(messages(&story.check(), "ballots"), broken);
    }
}

#[test]
fn a_number_that_comes_back_is_a_duplicate_however_often() {
    let mut story = with_ann_messages(3).finish();
    for (index, seq) in [(4, 1), (5, 2)] {
        let delivered = Event::Delivered {
            client: client(2),
            index,
            from: client(1),
            seq,
            digest: 0,
        };
        story.insert(node(400_000 + index, "bob", delivered));
    }
    assert_eq!(
        messages(&story.check(), "no-duplicates"),
        [4, 5].map(|index| format!(
            "bob received message {} of ann again at index {index}",
            index - 3
        ))
    );
}

#[test]
fn an_empty_page_contradicts_the_longest_chat_that_was_known() {
    let mut story = with_ann_messages(3).finish();
    read(&mut story, 1, 400_000, 410_000, 3);
    for (at_us, first, count) in [(420_000, 1, 1), (430_000, 3, 0)] {
        let page = Event::Page {
            client: client(2),
            first,
            count,
            digest: 0,
        };
        story.insert(node(at_us, "bob", page));
    }
    let result = story.check();
    assert_eq!(
        messages(&result, "pages").last(),
        Some(
            &"bob received a page of 0 messages from index 3 on, though it knew of 3 messages before"
        )
    );
}

#[test]
fn highest_chosen_index_must_be_kept() {
    let mut story = with_ann_messages(3);
    let less = Event::ChosenOnDisk { upto: Slot(1) };
    story.lines.push(node(350_000, "s3", less));
    let fault = story.kill(&["s3"]);
    story.start(&fault, &["s3"]);
    let mut story = story.finish();
    story.edit(|_, _, event| {
        if let Event::Recovered { chosen, .. } = event
            && chosen.0 == 3
        {
            *chosen = Slot(2);
        }
    });
    assert_eq!(
        messages(&story.check(), "chosen-index"),
        ["s3 had persisted 3 slots as chosen, but restarted with 2: it forgot"]
    );

    let mut story = with_ann_messages(3).finish();
    story.insert(node(400_000, "s3", Event::Chosen { upto: Slot(2) }));
    assert_eq!(
        messages(&story.check(), "chosen-index"),
        ["s3 knew 3 slots as chosen, and then only 2"]
    );
}

#[test]
fn delivery_gap_is_reported_once() {
    let mut story = with_ann_messages(4).finish();
    story.remove(|line| {
        matches!(line, Line::Node { node, what: Event::Delivered { index: 2, .. }, .. }
            if node == "bob")
    });
    assert_eq!(
        messages(&story.check(), "prefix"),
        ["bob received index 3 and not index 2 before it"]
    );
}

#[test]
fn seen_by_uses_the_first_delivery() {
    let mut story = with_ann_messages(1);
    if let TrafficAction::Say {
        seen_by, within, ..
    } = &mut story.plan.traffic[0].what
    {
        *seen_by = vec!["bob".to_string()];
        *within = Some(Duration::from_millis(10));
    }
    let mut story = story.finish();
    let again = Event::Delivered {
        client: client(2),
        index: 1,
        from: client(1),
        seq: 1,
        digest: crc32c::crc32c(b"one"),
    };
    story.insert(node(400_000, "bob", again));
    assert_eq!(messages(&story.check(), "seen-by"), [""; 0]);
}
