//! Tests of the check `ballots`.

use paxosctl_faults::ServerId;
use paxosctl_node::event::Event;
use paxosctl_node::ids::{Ballot, Slot};

use super::protocol::accepted_by;
use crate::chat::check::support::*;

#[test]
fn decreasing_promise_is_reported() {
    let run_checks = |round: u64| {
        let mut story = TestHistory::new(3);
        story.say("ann", "one");
        let mut story = story.finish();
        let ballot = Ballot::new(round, ServerId(1));
        story.insert(node(
            400_000,
            "s2",
            Event::Promised {
                ballot: Ballot::new(2, ServerId(3)),
            },
        ));
        story.insert(node(400_001, "s2", Event::Promised { ballot }));
        story.check()
    };
    assert_passes(&run_checks(3));
    let result = run_checks(2);
    assert_violated(&result, &["ballots"]);
    assert_eq!(message(&result, "ballots"), "s2 promised 2.s1 after 2.s3");
}

#[test]
fn a_promise_is_kept_over_a_restart() {
    let run_checks = |round: u64| {
        let mut story = TestHistory::new(3);
        story.say("ann", "one");
        let fault = story.kill(&["s3"]);
        story.say_to("bob", "two", &[0, 1]);
        let value = story.logs[0][1].clone();
        story.start(&fault, &["s3"]);
        story.logs[2].push(value);
        story.plan.expect.traffic.after = Some(0);
        let mut story = story.finish();
        story.edit(|_, _, event| {
            if let Event::Recovered {
                promised,
                formed: true,
                ..
            } = event
            {
                promised.round = round;
            }
        });
        story.check()
    };
    assert_passes(&run_checks(1));
    assert_passes(&run_checks(2));
    let result = run_checks(0);
    assert_violated(&result, &["ballots"]);
    assert_eq!(
        message(&result, "ballots"),
        "s3 restarted with the promise 0.s1, having promised 1.s1 before: it forgot"
    );
}

#[test]
fn nothing_is_accepted_below_a_promise() {
    let run_checks = |at_us: u64| {
        let mut story = TestHistory::new(3);
        story.say("ann", "one");
        let mut story = story.finish();
        // s3 promises a higher ballot; the order of the records is what counts.
        let promised = node(
            at_us,
            "s3",
            Event::Promised {
                ballot: Ballot::new(2, ServerId(2)),
            },
        );
        let position = story
            .lines
            .iter()
            .position(|line| accepted_by(line, "s3", 1))
            .expect("there");
        let position = if at_us < 101_002 {
            position
        } else {
            position + 1
        };
        story.lines.insert(position, promised);
        story.check()
    };
    assert_passes(&run_checks(101_003));
    let result = run_checks(101_001);
    assert_violated(&result, &["ballots"]);
    assert_eq!(
        message(&result, "ballots"),
        "s3 accepted slot 1 in ballot 1.s1 after it had promised 2.s2"
    );
}

#[test]
fn a_ballot_leads_once_at_its_own_server_only() {
    let run_checks = |leader: &str, ballot: Ballot| {
        let mut story = TestHistory::new(3);
        story.say("ann", "one");
        let mut story = story.finish();
        for server in ["s2", "s3"] {
            story.insert(node(400_000, server, Event::Promised { ballot }));
        }
        let leading = Event::Leading {
            ballot,
            promised_by: vec![ServerId(2), ServerId(3)],
            after: Slot(1),
        };
        story.insert(node(400_000, leader, leading));
        story.check()
    };
    assert_passes(&run_checks("s2", Ballot::new(2, ServerId(2))));
    let result = run_checks("s2", Ballot::new(1, ServerId(1)));
    assert_violated(&result, &["ballots"]);
    let messages: Vec<&str> = result.violations().map(|v| v.message.as_str()).collect();
    assert_eq!(
        messages,
        [
            "s2 leads in ballot 1.s1, which is not its own",
            "s2 leads in ballot 1.s1, in which s1 led before",
        ]
    );
    // The same server leads in the same ballot again: it forgot that it had used the ballot.
    let result = run_checks("s1", Ballot::new(1, ServerId(1)));
    assert_violated(&result, &["ballots"]);
    assert_eq!(
        message(&result, "ballots"),
        "s1 leads in ballot 1.s1, in which s1 led before"
    );
}

#[test]
fn a_ballot_is_opened_once() {
    let run_checks = |ballot: Ballot| {
        let mut story = TestHistory::new(3);
        story.say("ann", "one");
        let mut story = story.finish();
        story.insert(node(400_000, "s1", Event::Promised { ballot }));
        story.check()
    };
    // Another server's ballot may be promised again: its Prepare was repeated.
    assert_passes(&run_checks(Ballot::new(2, ServerId(1))));
    let result = run_checks(Ballot::new(1, ServerId(1)));
    assert_violated(&result, &["ballots"]);
    assert_eq!(
        message(&result, "ballots"),
        "s1 opened its ballot 1.s1 a second time"
    );
}
