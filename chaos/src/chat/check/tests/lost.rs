//! Tests of the data loss that wiping a majority of the disks does and does not excuse.

use std::collections::BTreeSet;

use paxosctl_faults::ServerId;
use paxosctl_node::event::{Event, page_digest};
use paxosctl_node::ids::{Ballot, Slot};

use crate::chat::check::support::*;
use crate::fault::DiskDamage;
use crate::saved::history::{FaultStep, Line};
use crate::saved::result::{Outcome, RunResult};
use crate::under_test::{Action, NodeChange};

/// s3 knows only the first message when it is killed. Two more are acknowledged, delivered, read and paged. Then the
/// named servers are killed and wiped, and all restart with what is left.
fn wiped(names: &[&str]) -> TestHistory {
    let mut story = TestHistory::new(3);
    story.say("ann", "one");
    let fault = story.kill(&["s3"]);
    story.say_to("bob", "two", &[0, 1]);
    story.say_to("bob", "three", &[0, 1]);
    let (id, client) = (1, client(1));
    let at_us = story.now_us + 20_000;
    story
        .lines
        .push(node(at_us, "ann", Event::ReadAsked { client, id }));
    let done = Event::ReadDone {
        client,
        id,
        length: 3,
        server: ServerId(1),
    };
    story.lines.push(node(at_us + 1, "ann", done));
    let page = Event::Page {
        client,
        first: 2,
        count: 1,
        digest: page_digest([(crate::chat::check::support::client(2), 1, 7)].into_iter()),
    };
    story.lines.push(node(at_us + 2, "ann", page));

    let nodes: Vec<String> = names.iter().map(|name| name.to_string()).collect();
    let exited = nodes.iter().map(|node| NodeChange::Exited {
        node: node.clone(),
        status: "signal 9".to_string(),
    });
    let changes = exited.collect();
    let kill = Action::Kill {
        nodes: nodes.clone(),
    };
    story.act(&fault, FaultStep::Break, "wipe", names, kill, changes);
    let emptied = nodes.iter().map(|node| NodeChange::Wiped {
        node: node.clone(),
        bytes: 100,
    });
    let changes = emptied.collect();
    let wipe = Action::Damage {
        nodes,
        damage: DiskDamage::Wipe,
        files: None,
        seed: 1,
    };
    story.act(&fault, FaultStep::Break, "wipe", names, wipe, changes);
    let wiped_us = story.now_us;
    for log in &mut story.logs {
        log.truncate(1);
    }
    let all: BTreeSet<&str> = names.iter().copied().chain(["s3"]).collect();
    story.start(&fault, &Vec::from_iter(all));
    let mut story = story.finish();
    story.edit(|node, at_us, event| {
        if let Event::Recovered {
            promised,
            chosen,
            incarnation,
            formed,
            ..
        } = event
            && *at_us > wiped_us
            && names.contains(&node)
        {
            (*promised, *chosen, *incarnation, *formed) = (Ballot::ZERO, Slot(0), 99, false);
        }
    });
    story
}

fn outcome_of<'a>(result: &'a RunResult, property: &str) -> (Outcome, &'a str) {
    let mut checks = result.checks.iter();
    let check = checks.find(|check| check.property == property);
    let check = check.expect("judged");
    (check.outcome, &check.evidence)
}

#[test]
fn loss_with_a_wiped_quorum_is_inconclusive() {
    let mut story = wiped(&["s1", "s2"]);
    // Make bob's first message indeterminate.
    story.remove(|line| {
        matches!(line, Line::Node { what: Event::Acked { client, seq: 1, .. }, .. } if client.0 == 2)
    });
    let result = story.check();
    assert_eq!(result.violated().collect::<Vec<_>>(), [""; 0]);
    let reason = "beyond the end of the logs: the disks of 2 of 3 servers were changed";
    for (property, counts) in [
        ("acked-present", "1 of 2 acknowledged messages"),
        ("prefix", "4 of 6 deliveries"),
        ("pages", "1 of 1 page"),
        ("reads", "1 of 1 read"),
    ] {
        let expected = format!("{counts} {reason}");
        assert_eq!(
            outcome_of(&result, property),
            (Outcome::Inconclusive, expected.as_str())
        );
    }
}

#[test]
fn loss_with_an_intact_quorum_is_a_violation() {
    let result = wiped(&["s1"]).check();
    let failed: Vec<&str> = result.violated().collect();
    for property in ["acked-present", "prefix", "pages", "reads"] {
        assert!(failed.contains(&property), "{property}: {failed:?}");
    }
}

/// Servers that all lost their disks cannot know that there was a cluster before.
#[test]
fn wiping_all_disks_lifts_earlier_constraints() {
    let mut story = wiped(&["s1", "s2", "s3"]);
    let mut at_us = story.now_us;
    let mut then = |name: &str, event: Event| {
        at_us += 1;
        story.insert(node(at_us, name, event));
    };
    let ballot = Ballot::new(1, ServerId(1));
    for server in ["s1", "s2", "s3"] {
        then(server, Event::Formed);
        then(server, Event::Promised { ballot });
    }
    let promised_by = vec![ServerId(1), ServerId(2), ServerId(3)];
    let after = Slot(0);
    then(
        "s1",
        Event::Leading {
            ballot,
            promised_by,
            after,
        },
    );
    let (client, id, server) = (client(1), 2, ServerId(1));
    then("ann", Event::ReadAsked { client, id });
    let length = 0;
    then(
        "ann",
        Event::ReadDone {
            client,
            id,
            length,
            server,
        },
    );
    let result = story.check();
    assert_eq!(result.violated().collect::<Vec<_>>(), [""; 0]);
    let reason = "the disks of all servers were changed: no server remembers another's disk";
    assert_eq!(
        outcome_of(&result, "voters"),
        (Outcome::Inconclusive, reason)
    );
}

#[test]
fn conflict_with_the_surviving_log_is_still_a_violation() {
    let mut story = wiped(&["s1", "s2"]);
    for line in &mut story.lines {
        if let Line::Slot { value, .. } = line {
            *value = TestHistory::value(1, 1, "ann", "other");
        }
    }
    let failed = |story: &TestHistory| -> Vec<String> {
        let result = story.check_logs_only();
        result.violated().map(str::to_owned).collect()
    };
    assert!(failed(&story).contains(&"prefix".to_owned()));

    let mut story = wiped(&["s1", "s2"]);
    story.edit(|_, _, event| {
        if let Event::Acked { client, index, .. } = event
            && client.0 == 2
        {
            *index = 1;
        }
    });
    assert!(failed(&story).contains(&"acked-present".to_owned()));
}

#[test]
fn reported_chosen_index_of_a_live_server_is_not_excused() {
    let mut story = wiped(&["s1", "s2"]);
    let at_us = story.now_us + 10_000;
    story.insert(node(at_us, "s3", Event::Chosen { upto: Slot(3) }));
    let failed: Vec<String> = story.check().violated().map(str::to_owned).collect();
    assert!(failed.contains(&"acked-present".to_owned()), "{failed:?}");
}

/// s3 stores a message, is killed, and restarts with its WAL rolled back to before that. It catches up, and votes if
/// `votes` is set.
fn rolled_back(votes: bool) -> TestHistory {
    let mut story = TestHistory::new(3);
    story.say("ann", "one");
    let fault = story.kill(&["s3"]);
    let node_name = "s3".to_owned();
    let roll_back = Action::Damage {
        nodes: vec![node_name.clone()],
        damage: DiskDamage::RollBack,
        files: None,
        seed: 1,
    };
    let changes = vec![NodeChange::RolledBack { node: node_name }];
    story.act(
        &fault,
        FaultStep::Break,
        "roll_back s3",
        &["s3"],
        roll_back,
        changes,
    );
    story.say_to("bob", "two", &[0, 1]);
    story.start(&fault, &["s3"]);
    if votes {
        let missed = story.logs[0][1].clone();
        story.logs[2].push(missed);
        story.say("ann", "three");
    } else {
        let reason = "its log is an older copy of itself".to_owned();
        let at_us = story.now_us + 10_000;
        story
            .lines
            .push(node(at_us, "s3", Event::NotVoting { reason }));
        story.say_to("ann", "three", &[0, 1]);
        let missed = story.logs[0][1..].to_vec();
        story.logs[2].extend(missed);
    }
    let mut story = story.finish();
    story.edit(|node, _, event| {
        if let Event::Recovered {
            promised,
            accepted,
            chosen,
            formed: true,
            ..
        } = event
            && node == "s3"
        {
            accepted.clear();
            (*promised, *chosen) = (Ballot::ZERO, Slot(0));
        }
    });
    story
}

#[test]
fn rolled_back_server_may_forget_but_not_vote() {
    assert_passes(&rolled_back(false).check());
    let result = rolled_back(true).check();
    assert_violated(&result, &["acceptances-kept"]);
    assert_eq!(
        message(&result, "acceptances-kept"),
        "s3 votes although its log was rolled back: it forgot that it had accepted slot 1 in ballot 1.s1"
    );

    // Only the rollback fault excuses the loss.
    let mut story = rolled_back(false);
    story.remove(|line| matches!(line, Line::Action(action) if action.planned == "roll_back s3"));
    let failed = story.check();
    let failed: Vec<&str> = failed.violated().collect();
    assert!(failed.contains(&"acceptances-kept") && failed.contains(&"ballots"));
}
