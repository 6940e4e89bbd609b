//! Tests of the client-side checks: `prefix`, `seen-by`, `reads`, `told-no-majority` and `rerouted`.

use std::time::Duration;

use paxosctl_faults::ServerId;
use paxosctl_node::event::Event;

use crate::chat::check::support::*;
use crate::plan::{Traffic, TrafficAction};
use crate::saved::history::Line;

fn chat() -> TestHistory {
    let mut story = TestHistory::new(3);
    story.say("ann", "one");
    story.say("bob", "two");
    story.say("ann", "three");
    story
}

fn delivered_to_bob(line: &Line, wanted: u64) -> bool {
    matches!(line, Line::Node { node, what: Event::Delivered { index, .. }, .. }
        if node == "bob" && *index == wanted)
}

#[test]
fn gaps_and_repeats_in_deliveries_are_reported() {
    let mut story = chat().finish();
    story.remove(|line| delivered_to_bob(line, 2));
    let result = story.check();
    assert_violated(&result, &["prefix"]);
    assert_eq!(
        message(&result, "prefix"),
        "bob received index 3 and not index 2 before it"
    );
    assert_eq!(result.violations().count(), 1);

    let mut story = chat().finish();
    let position = story
        .lines
        .iter()
        .position(|line| delivered_to_bob(line, 2))
        .expect("shown");
    let copy = story.lines[position].clone();
    story.lines.insert(position, copy);
    let result = story.check();
    assert_violated(&result, &["prefix"]);
    assert_eq!(
        message(&result, "prefix"),
        "bob received index 2 after index 2"
    );
}

#[test]
fn what_a_client_sees_is_what_the_log_holds() {
    let mut story = chat().finish();
    story.edit(|node, _, event| {
        if let Event::Delivered {
            index: 2, digest, ..
        } = event
            && node == "ann"
        {
            *digest ^= 1;
        }
    });
    assert_violated(&story.check(), &["prefix"]);

    let mut story = chat().finish();
    story.edit(|node, _, event| {
        if let Event::Delivered {
            index: 2,
            from,
            seq,
            ..
        } = event
            && node == "ann"
        {
            (*from, *seq) = (client(1), 2);
        }
    });
    let result = story.check();
    // By its sequence number, the third message is then one that ann already received.
    assert_violated(&result, &["no-duplicates", "prefix", "sessions"]);
    assert_eq!(
        message(&result, "prefix"),
        "ann received message 2 of ann at index 2, where the log has bob's message 1 \"two\""
    );
}

#[test]
fn missing_tail_is_reported_only_for_a_live_client_with_time() {
    // The run continued for longer than the settle time.
    let long = |story: &mut TestHistory| {
        for line in &mut story.lines {
            if let Line::End { at_us, .. } = line {
                *at_us += 20_000_000;
            }
        }
    };
    let mut story = chat().finish();
    story.remove(|line| delivered_to_bob(line, 3));
    long(&mut story);
    let result = story.check();
    assert_violated(&result, &["prefix"]);
    assert_eq!(
        message(&result, "prefix"),
        "bob has seen 2 of 3 messages by the end"
    );

    // The run ended immediately, so bob may have been about to see the message.
    let mut story = chat().finish();
    story.remove(|line| delivered_to_bob(line, 3));
    assert_inconclusive(&story.check(), &["prefix"]);

    // bob left.
    let mut story = chat();
    story.plan.traffic.push(Traffic {
        at: Duration::from_millis(350),
        line: 9,
        what: TrafficAction::Leave {
            client: "bob".to_string(),
        },
    });
    let mut story = story.finish();
    story.remove(|line| delivered_to_bob(line, 3));
    long(&mut story);
    assert_passes(&story.check());

    // bob was killed and never came back.
    let mut story = chat();
    story.kill(&["bob"]);
    story.say_unacked("ann", "filler");
    let mut story = story.finish();
    story.remove(|line| delivered_to_bob(line, 3));
    long(&mut story);
    assert_passes(&story.check());
}

#[test]
fn a_new_session_of_the_same_process_begins_anew() {
    let mut story = chat();
    let joined = Event::Joined {
        client: client(77),
        name: "bob".to_string(),
        server: ServerId(3),
    };
    let at_us = story.now_us + 30_000;
    story.lines.push(node(at_us, "bob", joined));
    for (index, from, seq, text) in [(1, 1, 1, "one"), (2, 2, 1, "two"), (3, 1, 2, "three")] {
        let digest = crc32c::crc32c(text.as_bytes());
        let delivery = Event::Delivered {
            client: client(77),
            index,
            from: client(from),
            seq,
            digest,
        };
        story.lines.push(node(at_us + index, "bob", delivery));
    }
    assert_passes(&story.finish().check());
}

/// Requires every client to see ann's second message, which is the plan's third line.
fn expect_seen(story: &mut TestHistory, within: Option<Duration>) {
    if let TrafficAction::Say {
        seen_by,
        within: limit,
        ..
    } = &mut story.plan.traffic[2].what
    {
        *seen_by = vec!["ann".to_string(), "bob".to_string()];
        *limit = within;
    }
}

#[test]
fn seen_by_is_checked_to_the_microsecond() {
    let mut story = chat().finish();
    expect_seen(&mut story, Some(Duration::from_millis(10)));
    let result = story.check();
    assert_passes(&result);
    let check = result
        .checks
        .iter()
        .find(|check| check.property == "seen-by")
        .expect("judged");
    assert_eq!(check.evidence, "2 expectations, slowest 10.0 ms");

    expect_seen(&mut story, Some(Duration::from_micros(9_999)));
    assert_violated(&story.check(), &["seen-by"]);
    expect_seen(&mut story, Some(Duration::from_millis(9)));
    let result = story.check();
    assert_violated(&result, &["seen-by"]);
    assert_eq!(
        message(&result, "seen-by"),
        "ann's message 2 \"three\" was delivered to ann after 10.0 ms; the limit is 9.0 ms (line 3 of the plan)"
    );
    // The violation occurs when the limit expires.
    let violation = result.violations().next().expect("a violation");
    assert_eq!(violation.at_us, Some(309_000));
}

#[test]
fn seen_by_tells_equal_texts_apart_by_their_order() {
    let mut story = TestHistory::new(3);
    story.say("ann", "hi");
    story.say("ann", "filler");
    story.say("ann", "hi");
    expect_seen(&mut story, Some(Duration::from_millis(10)));
    let mut story = story.finish();
    story.edit(|_, at_us, event| {
        if matches!(event, Event::Delivered { index: 3, .. }) {
            *at_us += 1;
        }
    });
    assert_violated(&story.check(), &["seen-by"]);
}

#[test]
fn expectation_on_an_unsent_message_is_inconclusive() {
    let mut story = chat();
    story.plan.traffic[2].what = TrafficAction::Say {
        client: "ann".to_string(),
        text: "other".to_string(),
        seen_by: vec!["bob".to_string()],
        within: None,
        learned: Vec::new(),
    };
    let result = story.finish().check();
    // The message that ann did send is not in the plan, either.
    assert!(
        properties_with(&result, crate::saved::result::Outcome::Inconclusive).contains(&"seen-by")
    );
}

fn read(story: &mut TestHistory, requested_us: u64, done_us: u64, length: u64) {
    let request = Event::ReadAsked {
        client: client(2),
        id: 1,
    };
    let done = Event::ReadDone {
        client: client(2),
        id: 1,
        length,
        server: ServerId(2),
    };
    story.lines.push(node(requested_us, "bob", request));
    story.lines.push(node(done_us, "bob", done));
}

#[test]
fn read_sees_all_earlier_acks_and_nothing_unsent() {
    let run_checks = |requested_us: u64, done_us: u64, length: u64| {
        let mut story = TestHistory::new(3);
        let first = story.say("ann", "one");
        let second = story.say("bob", "two");
        assert_eq!((first.acked_us, second.sent_us), (104_000, 200_000));
        read(&mut story, requested_us, done_us, length);
        story.finish().check()
    };
    // A read invoked in the same microsecond as the acknowledgement is concurrent with it.
    assert_passes(&run_checks(104_000, 150_000, 0));
    let stale = run_checks(104_001, 150_000, 0);
    assert_violated(&stale, &["reads"]);
    assert_eq!(
        message(&stale, "reads"),
        "bob's read 1 was answered by s2 with 0 messages, but index 1 was acknowledged before the read began"
    );
    // The second message may be seen as soon as it is sent.
    assert_passes(&run_checks(104_001, 200_000, 2));
    let early = run_checks(104_001, 199_999, 2);
    // bob has seen the index of a message that he sends later.
    assert_violated(&early, &["reads", "sessions"]);
}

#[test]
fn an_unanswered_read_proves_nothing() {
    let mut story = chat();
    let request = Event::ReadAsked {
        client: client(2),
        id: 1,
    };
    story.lines.push(node(350_000, "bob", request));
    assert_passes(&story.finish().check());
}

#[test]
fn named_clients_must_be_notified_of_quorum_loss() {
    let mut story = chat();
    story.plan.expect.told_no_majority = vec!["bob".to_string()];
    let notification = |majority| {
        node(
            310_000,
            "bob",
            Event::ToldMajority {
                client: client(2),
                majority,
            },
        )
    };
    story.lines.push(notification(true));
    let mut story = story.finish();
    assert_violated(&story.check(), &["told-no-majority"]);
    story.insert(notification(false));
    assert_passes(&story.check());
}

#[test]
fn starvation_excuses_no_notification_that_was_never_due() {
    let mut story = chat();
    story.plan.expect.told_no_majority = vec!["bob".to_string()];
    let mut story = story.finish();
    let Some(Line::End {
        at_us,
        circumstances,
        ..
    }) = story.lines.last_mut()
    else {
        panic!("the history has ended");
    };
    circumstances.cpu_waits = vec![crate::saved::record::CpuWait {
        from_us: 0,
        to_us: *at_us,
        waited_us: *at_us / 2,
        is_saturating: false,
    }];
    assert_violated(&story.check(), &["told-no-majority"]);
}

#[test]
fn a_reroute_ends_at_another_server() {
    let mut story = chat();
    story.plan.expect.rerouted = vec!["ann".to_string()];
    let mut story = story.finish();
    let result = story.check();
    assert_violated(&result, &["rerouted"]);
    assert_eq!(message(&result, "rerouted"), "ann was never rerouted");

    let lost = Event::Rerouting {
        client: client(1),
        from: Some(ServerId(1)),
        reason: "connection lost".to_string(),
    };
    story.insert(node(320_000, "ann", lost));
    let result = story.check();
    assert_violated(&result, &["rerouted"]);
    assert_eq!(
        message(&result, "rerouted"),
        "ann lost its server and never reconnected"
    );

    let joined = Event::Joined {
        client: client(1),
        name: "ann".to_string(),
        server: ServerId(3),
    };
    story.insert(node(330_000, "ann", joined));
    let result = story.check();
    assert_passes(&result);
    assert_eq!(result.clients[0].journey, ["s1", "s3"]);
    assert_eq!(result.clients[0].reroutes, 1);
}

/// Adds a page of the messages of [`chat`], delivered to bob and modified by `change`.
fn with_page(change: impl FnOnce(&mut u64, &mut u64, &mut u32)) -> TestHistory {
    let mut story = chat().finish();
    let messages: Vec<_> = story
        .lines
        .iter()
        .filter_map(|line| match line {
            Line::Node {
                node,
                what: Event::Delivered {
                    from, seq, digest, ..
                },
                ..
            } if node == "bob" => Some((*from, *seq, *digest)),
            _ => None,
        })
        .collect();
    let client = story
        .lines
        .iter()
        .find_map(|line| match line {
            Line::Node {
                node,
                what: Event::Joined { client, .. },
                ..
            } if node == "bob" => Some(*client),
            _ => None,
        })
        .expect("bob joined");
    let (mut first, mut count) = (2, 2);
    let mut digest = paxosctl_node::event::page_digest(messages[1..].iter().copied());
    change(&mut first, &mut count, &mut digest);
    let page = Event::Page {
        client,
        first,
        count,
        digest,
    };
    story.insert(Line::Node {
        at_us: 900_000,
        node: "bob".into(),
        what: page,
    });
    story
}

#[test]
fn page_matches_a_range_of_the_log() {
    let result = with_page(|_, _, _| {}).check();
    assert_passes(&result);
    let pages = result.checks.iter().find(|check| check.property == "pages");
    assert_eq!(pages.expect("judged").evidence, "1 page of 2 messages");

    let result = with_page(|_, _, digest| *digest ^= 1).check();
    assert_violated(&result, &["pages"]);
    assert_eq!(
        message(&result, "pages"),
        "bob received a page of 2 messages from index 2 on, and the log holds something else there"
    );

    let result = with_page(|first, _, _| *first = 3).check();
    assert_violated(&result, &["pages"]);
    assert!(message(&result, "pages").ends_with("but the log has 3 messages"));
}

#[test]
fn an_empty_page_says_that_the_chat_ends_before_it() {
    // bob requests a page from an index on, after a read returned three messages.
    let run_checks = |from: u64, read_us: u64| {
        let mut story = with_page(|first, count, _| (*first, *count) = (from, 0));
        let (client, id) = (client(2), 1);
        story.insert(node(890_000, "bob", Event::ReadAsked { client, id }));
        let done = Event::ReadDone {
            client,
            id,
            length: 3,
            server: ServerId(2),
        };
        story.insert(node(read_us, "bob", done));
        story.check()
    };
    assert_passes(&run_checks(4, 899_999));
    assert_passes(&run_checks(3, 900_000));
    let result = run_checks(3, 899_999);
    assert_violated(&result, &["pages"]);
    assert_eq!(
        message(&result, "pages"),
        "bob received a page of 0 messages from index 3 on, though it knew of 3 messages before"
    );
}

#[test]
fn writes_follow_reads() {
    let run_checks = |delivered_us: u64| {
        let mut story = chat().finish();
        // Set the time at which bob receives his own message.
        story.edit(|node, at_us, event| {
            if node == "bob" && matches!(event, Event::Delivered { from, .. } if from.0 == 2) {
                *at_us = delivered_us;
            }
        });
        story.check()
    };
    assert_passes(&run_checks(200_000));
    let result = run_checks(199_999);
    assert_violated(&result, &["sessions"]);
    assert_eq!(
        message(&result, "sessions"),
        "bob's message is at index 2, though it had seen index 2 before it sent the message (writes follow reads)"
    );
}

#[test]
fn reads_are_monotonic_across_clients() {
    // The third message is in flight and unacknowledged, so the reads may or may not see it.
    let run_checks = |first: (u64, u64, u64), second: (u64, u64, u64)| {
        let mut story = chat().finish();
        story.edit(|_, at_us, event| match event {
            Event::Acked { index: 3, .. } => *at_us = 900_000,
            Event::Delivered { index: 3, .. } => *at_us = 910_000,
            _ => {}
        });
        for (client, name, (requested_us, done_us, length)) in
            [(1, "ann", first), (2, "bob", second)]
        {
            let client = crate::chat::check::support::client(client);
            story.insert(node(requested_us, name, Event::ReadAsked { client, id: 7 }));
            let server = ServerId(2);
            let done = Event::ReadDone {
                client,
                id: 7,
                length,
                server,
            };
            story.insert(node(done_us, name, done));
        }
        story.check()
    };
    let first = (400_000, 410_000, 3);
    assert_passes(&run_checks(first, (410_001, 420_000, 3)));
    // A read invoked before the other completed may be linearized before it.
    assert_passes(&run_checks(first, (410_000, 420_000, 2)));
    let result = run_checks(first, (410_001, 420_000, 2));
    assert_violated(&result, &["reads"]);
    assert_eq!(
        message(&result, "reads"),
        "bob's read 7 was answered by s2 with 2 messages, but index 3 was read before the read began"
    );
    // A delivery to any client also sets a lower bound.
    assert_violated(
        &run_checks((910_001, 920_000, 3), (910_001, 920_000, 2)),
        &["reads", "sessions"],
    );
}

#[test]
fn read_must_not_include_a_message_sent_later() {
    let mut story = chat();
    // Four messages were sent by then, but the one at index 4 is not among them.
    story.say_unacked("bob", "lost");
    story.now_us += 100_000;
    story.say("ann", "four");
    let mut story = story.finish();
    story.insert(node(
        450_000,
        "ann",
        Event::ReadAsked {
            client: client(1),
            id: 1,
        },
    ));
    let done = |length| Event::ReadDone {
        client: client(1),
        id: 1,
        length,
        server: ServerId(2),
    };
    let with = |length| {
        let mut story = story.clone();
        story.insert(node(460_000, "ann", done(length)));
        story.check()
    };
    assert_passes(&with(3));
    let result = with(4);
    assert_violated(&result, &["reads", "sessions"]);
    assert_eq!(
        message(&result, "reads"),
        "ann's read 1 was answered by s2 with 4 messages, but one of them was sent only later, at 0.600 s"
    );
}
