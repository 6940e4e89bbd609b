//! Tests of the `learned` check.

use std::time::Duration;

use paxosctl_node::event::Event;
use paxosctl_node::ids::Slot;

use crate::chat::check::support::*;
use crate::plan::{Learned, TrafficAction};
use crate::saved::history::Line;
use crate::saved::result::Outcome;

/// Two messages; the second, in slot 2, is sent at 0.2 s and chosen at s1, s2 and s3 after 2, 3 and 4 ms. The run goes
/// on for a second.
fn chat() -> TestHistory {
    let mut story = TestHistory::new(3);
    story.say("ann", "one");
    story.say("bob", "two");
    story
}

fn expect_learned(
    story: &mut TestHistory,
    by: &[&str],
    after_us: Option<u64>,
    within_us: Option<u64>,
) {
    if let TrafficAction::Say { learned, .. } = &mut story.plan.traffic[1].what {
        learned.push(Learned {
            by: by.iter().map(|name| name.to_string()).collect(),
            after: after_us.map(Duration::from_micros),
            within: within_us.map(Duration::from_micros),
        });
    }
}

/// s1 learns slot 2 only at this time.
fn learns_at(story: &mut TestHistory, learned_us: u64) {
    story.edit(move |node, at_us, event| {
        if node == "s1" && matches!(event, Event::Chosen { upto: Slot(2) }) {
            *at_us = learned_us;
        }
    });
}

#[test]
fn within_is_checked_to_the_microsecond() {
    let mut story = chat().finish();
    expect_learned(&mut story, &["s1", "s2", "s3"], None, Some(4_000));
    let result = story.check();
    assert_passes(&result);
    let check = result
        .checks
        .iter()
        .find(|check| check.property == "learned");
    let summary = check.map(|check| check.evidence.as_str());
    assert_eq!(summary, Some("3 expectations, slowest 4.0 ms"));

    let mut story = chat().finish();
    expect_learned(&mut story, &["s1", "s2", "s3"], None, Some(3_999));
    let result = story.check();
    assert_violated(&result, &["learned"]);
    assert_eq!(
        message(&result, "learned"),
        "s3 learned it after 4.0 ms; the limit is 4.0 ms: bob's message 1 \"two\" (line 2 of the plan)"
    );
}

#[test]
fn after_is_checked_to_the_microsecond() {
    let mut story = chat().finish();
    learns_at(&mut story, 200_000 + 300_000);
    expect_learned(&mut story, &["s1"], Some(300_000), Some(330_000));
    assert_passes(&story.check());
    learns_at(&mut story, 200_000 + 299_999);
    let result = story.check();
    assert_violated(&result, &["learned"]);
    let text = message(&result, "learned");
    assert!(
        text.starts_with("s1 learned it after 300 ms, earlier than the minimum of 300 ms: bob's"),
        "{text}"
    );
}

#[test]
fn higher_chosen_index_counts_as_learned() {
    let mut story = chat();
    story.say("ann", "three");
    let mut story = story.finish();
    story.remove(|line| {
        matches!(line, Line::Node { node, what: Event::Chosen { upto: Slot(2) }, .. } if node == "s1")
    });
    // Slot 3 is chosen at s1 at 0.302 s, 102 ms after bob's message was sent.
    expect_learned(&mut story, &["s1"], Some(102_000), Some(102_001));
    assert_passes(&story.check());
    expect_learned(&mut story, &["s1"], Some(102_001), None);
    assert_violated(&story.check(), &["learned"]);
}

#[test]
fn recovered_slots_count_as_learned_at_startup() {
    let mut story = chat();
    let fault = story.kill(&["s1"]);
    story.start(&fault, &["s1"]);
    let mut story = story.finish();
    story.remove(|line| {
        matches!(line, Line::Node { node, what: Event::Chosen { upto: Slot(2) }, .. } if node == "s1")
    });
    // s1 was killed at 0.3 s and recovered slot 2 at 0.402 s.
    expect_learned(&mut story, &["s1"], Some(202_000), Some(202_001));
    let learned = |story: &TestHistory| {
        let result = story.check();
        let check = result
            .checks
            .iter()
            .find(|check| check.property == "learned");
        check.map(|check| check.outcome)
    };
    assert_eq!(learned(&story), Some(Outcome::Holds));
    expect_learned(&mut story, &["s1"], None, Some(201_999));
    assert_eq!(learned(&story), Some(Outcome::Violated));
}

#[test]
fn never_is_too_late_unless_the_run_ended_before() {
    let run_checks = |after_us, within_us| {
        let mut story = chat().finish();
        story.remove(|line| {
            matches!(line, Line::Node { node, what: Event::Chosen { upto: Slot(2) }, .. } if node == "s1")
        });
        expect_learned(&mut story, &["s1"], after_us, within_us);
        let result = story.check();
        let check = result
            .checks
            .into_iter()
            .find(|check| check.property == "learned");
        check.expect("judged").outcome
    };
    assert_eq!(run_checks(None, Some(500_000)), Outcome::Violated);
    assert_eq!(run_checks(None, Some(60_000_000)), Outcome::Inconclusive);
    assert_eq!(run_checks(Some(500_000), None), Outcome::Holds);
    assert_eq!(run_checks(Some(60_000_000), None), Outcome::Inconclusive);
}

#[test]
fn a_message_in_no_log_was_learned_by_nobody() {
    let run_checks = |within_us| {
        let mut story = TestHistory::new(3);
        story.say("ann", "one");
        story.say_unacked("bob", "two");
        let mut story = story.finish();
        expect_learned(&mut story, &["s1"], Some(1), within_us);
        let result = story.check();
        let check = result
            .checks
            .into_iter()
            .find(|check| check.property == "learned");
        check.expect("judged").outcome
    };
    assert_eq!(run_checks(Some(500_000)), Outcome::Violated);
    assert_eq!(run_checks(None), Outcome::Inconclusive);
}
