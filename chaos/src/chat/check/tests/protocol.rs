//! Tests of the check `ack-majority`.

use paxosctl_faults::ServerId;
use paxosctl_node::event::{Acceptance, Event};
use paxosctl_node::ids::{Ballot, Slot};

use crate::chat::check::support::*;
use crate::fault::{FaultSpec, GroupMember, NodeSelector, Partition};
use crate::saved::history::{FaultStep, Line};
use crate::under_test::{Action, NodeChange};

pub(super) fn accepted_by(line: &Line, server: &str, wanted: u64) -> bool {
    matches!(line, Line::Node { node, what: Event::Accepted(Acceptance { slot, .. }), .. }
        if node == server && slot.0 == wanted)
}

/// Digest of the value that the servers hold in a slot.
fn digest(story: &TestHistory, slot: usize) -> u32 {
    story.logs[0][slot - 1].digest()
}

/// Makes the owner of `ballot` lead with promises from these servers, knowing nothing as chosen.
fn leads(story: &mut TestHistory, at_us: u64, ballot: Ballot, promised_by: &[u16]) {
    for server in promised_by {
        let promised = Event::Promised { ballot };
        story.insert(node(at_us - 1, &format!("s{server}"), promised));
    }
    let leading = Event::Leading {
        ballot,
        promised_by: promised_by.iter().map(|&server| ServerId(server)).collect(),
        after: Slot(0),
    };
    story.insert(node(
        at_us,
        &ballot.owner().expect("owned").to_string(),
        leading,
    ));
}

/// Moves every report of this slot as chosen to the given time.
fn chosen_at(story: &mut TestHistory, wanted: u64, at: u64) {
    story.edit(|_, at_us, event| {
        if matches!(event, Event::Chosen { upto } if upto.0 == wanted) {
            *at_us = at;
        }
    });
}

#[test]
fn an_acknowledgement_needs_a_majority_of_acceptances_before_it() {
    let mut story = TestHistory::new(3);
    story.say("ann", "one");
    story.say("bob", "two");
    let mut story = story.finish();
    // Two of three are enough.
    story.remove(|line| accepted_by(line, "s3", 2));
    assert_passes(&story.check());
    chosen_at(&mut story, 2, 205_000);

    // The second acceptance came in the microsecond of the acknowledgement, and then one later.
    let late = |at: u64| {
        move |node: &str, at_us: &mut u64, event: &mut Event| {
            if node == "s2" && matches!(event, Event::Accepted(Acceptance { slot: Slot(2), .. })) {
                *at_us = at;
            }
        }
    };
    story.edit(late(204_000));
    assert_passes(&story.check());
    story.edit(late(204_001));
    let result = story.check();
    assert_violated(&result, &["ack-majority"]);
    assert_eq!(
        message(&result, "ack-majority"),
        "bob's message 1 \"two\" was acknowledged by s1 at 0.204 s, when slot 2 was accepted by s1 in ballot 1.s1; 2 of 3 servers are a majority"
    );
    let violation = result.violations().next().expect("a violation");
    assert_eq!(violation.at_us, Some(204_000));
}

#[test]
fn acceptances_in_different_ballots_do_not_add_up() {
    let run_checks = |ballot: Ballot| {
        let mut story = TestHistory::new(3);
        story.say("ann", "one");
        let mut story = story.finish();
        story.remove(|line| accepted_by(line, "s3", 1));
        // Move s2's acceptance to another ballot. A quorum must be within one ballot.
        story.edit(|node, _, event| {
            if node == "s2"
                && let Event::Accepted(acceptance) = event
            {
                acceptance.ballot = ballot;
            }
        });
        let higher = Event::Promised { ballot };
        if ballot.server == 2 {
            let leading = Event::Leading {
                ballot,
                promised_by: vec![ServerId(2), ServerId(3)],
                after: Slot(0),
            };
            for line in [
                node(1, "s2", higher.clone()),
                node(1, "s3", higher),
                node(1, "s2", leading),
            ] {
                let position = story.lines.len() - 1;
                let first = story
                    .lines
                    .iter()
                    .position(|line| accepted_by(line, "s2", 1));
                story.lines.insert(first.unwrap_or(position), line);
            }
        }
        story.check()
    };
    assert_passes(&run_checks(Ballot::new(1, ServerId(1))));
    let result = run_checks(Ballot::new(2, ServerId(2)));
    assert_violated(&result, &["ack-majority", "chosen-majority"]);
    assert_eq!(
        message(&result, "chosen-majority"),
        "slot 1 is chosen, but when it was reported as chosen, at 0.102 s it was accepted by s1 in ballot 1.s1, s2 in ballot 2.s2; 2 of 3 servers are a majority"
    );
}

#[test]
fn an_acceptance_in_a_later_ballot_counts_there() {
    let mut story = TestHistory::new(3);
    story.say("ann", "one");
    let higher = Ballot::new(2, ServerId(2));
    let mut story = story.finish();
    story.remove(|line| accepted_by(line, "s2", 1));
    story.remove(|line| accepted_by(line, "s3", 1));
    chosen_at(&mut story, 1, 103_800);
    assert_violated(&story.check(), &["ack-majority", "chosen-majority"]);
    // s1, which accepted it first, accepts it again from a new leader, and so does s3.
    leads(&mut story, 103_000, higher, &[1, 2]);
    let digest = digest(&story, 1);
    for server in ["s1", "s3"] {
        let event = Event::Accepted(Acceptance {
            ballot: higher,
            slot: Slot(1),
            digest,
        });
        story.insert(node(103_500, server, event));
    }
    assert_passes(&story.check());
}

#[test]
fn acceptance_reported_only_by_recovery_counts() {
    let mut story = TestHistory::new(3);
    story.say("ann", "one");
    let mut story = story.finish();
    story.remove(|line| accepted_by(line, "s2", 1));
    story.remove(|line| accepted_by(line, "s3", 1));
    chosen_at(&mut story, 1, 103_500);
    let acceptance = Acceptance {
        ballot: story.ballot,
        slot: Slot(1),
        digest: digest(&story, 1),
    };
    let recovered = |at_us: u64| {
        let event = Event::Recovered {
            promised: acceptance.ballot,
            accepted: vec![acceptance],
            chosen: Slot(0),
            incarnation: 2,
            formed: true,
            cut_bytes: 0,
        };
        let mut story = story.clone();
        story.remove(|line| matches!(line, Line::Node { node, what: Event::ChosenOnDisk { .. }, .. } if node == "s2"));
        let own = |line: &Line| matches!(line, Line::Node { node, what: Event::Chosen { .. }, .. } if node == "s2");
        let position = story.lines.iter().position(own).expect("there");
        story.lines.insert(position, node(at_us, "s2", event));
        story.check()
    };
    assert_passes(&recovered(103_500));
    assert_violated(&recovered(103_501), &["chosen-majority"]);
    assert_violated(&recovered(104_001), &["ack-majority", "chosen-majority"]);
}

#[test]
fn without_any_protocol_record_acknowledgements_are_not_proved() {
    let mut story = TestHistory::new(3);
    story.say("ann", "one");
    let mut story = story.finish();
    story.remove(|line| {
        matches!(
            line,
            Line::Node {
                what: Event::Accepted(_),
                ..
            }
        )
    });
    assert_inconclusive(&story.check(), &["ack-majority", "chosen-majority"]);
}

/// s2 and s3 are killed at 300 ms, observed at 305 ms; their restart begins at 500 ms.
fn two_down(during: impl FnOnce(&mut TestHistory)) -> TestHistory {
    let mut story = TestHistory::new(3);
    story.say("ann", "one");
    story.say("bob", "two");
    let fault = story.kill(&["s2", "s3"]);
    during(&mut story);
    story.now_us = 400_000;
    story.start(&fault, &["s2", "s3"]);
    story.say("ann", "last");
    story.finish()
}

#[test]
fn nothing_sent_without_a_quorum_is_acknowledged() {
    // The events claim acceptances, but the observed process states refute them.
    let mut story = two_down(|story| {
        story.say("ann", "while down");
    });
    let result = story.check();
    assert_violated(&result, &["ack-majority"]);
    assert_eq!(
        message(&result, "ack-majority"),
        "ann's message 2 \"while down\" was sent at 0.400 s and acknowledged by s1 at 0.404 s, while no quorum could communicate (0.305 s to 0.500 s), not even sequentially"
    );
    let violation = result.violations().next().expect("one");
    assert_eq!(violation.active_faults, ["f1 (kill s2,s3)"]);

    // Sent before the second server was seen to be dead, so the message may have been in flight.
    story.edit(|_, at_us, event| {
        if matches!(event, Event::Say { client, seq: 2, .. } if client.0 == 1) {
            *at_us = 305_000;
        }
    });
    assert_passes(&story.check());

    // Acknowledged as the first server was being started.
    let mut story = two_down(|story| {
        story.say("ann", "while down");
    });
    story.edit(|_, at_us, event| {
        if matches!(event, Event::Acked { client, seq: 2, .. } if client.0 == 1) {
            *at_us = 500_000;
        }
    });
    assert_passes(&story.check());
}

#[test]
fn unacknowledged_message_without_a_quorum_passes() {
    let story = two_down(|story| {
        story.say_unacked("bob", "while down");
    });
    let result = story.check();
    assert_passes(&result);
    let check = result
        .checks
        .iter()
        .find(|c| c.property == "ack-majority")
        .expect("judged");
    assert_eq!(
        check.evidence,
        "3 acknowledgements; 1 sent without a quorum"
    );
}

fn partition(cut: impl Fn(&mut TestHistory, &str)) -> TestHistory {
    let mut story = TestHistory::new(3);
    story.say("ann", "one");
    let groups =
        [GroupMember::Nodes(NodeSelector::Leader), GroupMember::Rest].map(|member| vec![member]);
    let fault = story.plan_fault(FaultSpec::cut(Partition::Groups(groups.to_vec())));
    cut(&mut story, &fault);
    story.say("ann", "during");
    story.hits(&fault, 12);
    story.partition(&fault, &[], &[]);
    story.say("ann", "after");
    story.finish()
}

#[test]
fn a_partition_leaves_a_majority_or_not() {
    // One server is partitioned away; the other two continue.
    assert_passes(
        &partition(|story, fault| story.partition(fault, &["s1"], &["s2", "s3"])).check(),
    );

    // Every server is isolated.
    let story = partition(|story, fault| {
        story.partition(fault, &["s1", "s2", "s3"], &["s1", "s2", "s3"]);
    });
    assert_violated(&story.check(), &["ack-majority"]);
}

#[test]
fn dead_mode_counts_as_a_partition_but_delays_do_not() {
    let run_checks = |modes: &[(&str, &str)]| {
        let mut story = partition(|story, fault| story.partition(fault, &["s1"], &["s2"]));
        for line in &mut story.lines {
            if let Line::Action(action) = line
                && action.step == FaultStep::Break
                && let Action::Links { rules } = &mut action.action
            {
                let modes = modes.iter().flat_map(|(server, mode)| {
                    let mode: paxosctl_node::net_faults::Mode = mode.parse().expect("a mode");
                    mode.rules("f1", server)
                });
                *rules = modes.collect();
            }
        }
        story.check()
    };
    assert_passes(&run_checks(&[("s3", "d")]));
    assert_passes(&run_checks(&[("s2", "a:20::c:30"), ("s3", "s:30")]));
    assert_violated(&run_checks(&[("s2", "d"), ("s3", "d")]), &["ack-majority"]);
}

#[test]
fn dropping_inessential_messages_is_no_partition() {
    use paxosctl_faults::link::MessageKind;
    let run_checks = |kinds: &[MessageKind]| {
        let all = ["s1", "s2", "s3"];
        let mut story = partition(|story, fault| story.partition(fault, &all, &all));
        for line in &mut story.lines {
            if let Line::Action(action) = line
                && let Action::Links { rules } = &mut action.action
            {
                for rule in rules {
                    rule.kinds = kinds.to_vec();
                }
            }
        }
        story.check()
    };
    assert_passes(&run_checks(&[MessageKind::Commit, MessageKind::Heartbeat]));
    assert_violated(&run_checks(&MessageKind::all_service()), &["ack-majority"]);
}

#[test]
fn partition_not_loaded_by_a_paused_server_is_uncertain() {
    let mut story = partition(|story, fault| {
        story.partition(fault, &["s1", "s2", "s3"], &["s1", "s2", "s3"]);
    });
    let paused = Line::Action(crate::saved::history::ActionLine {
        call: None,
        at_us: 150_000,
        done_us: 155_000,
        fault: "heal".to_string(),
        firing: 1,
        step: FaultStep::Break,
        planned: "pause".to_string(),
        resolved: Vec::new(),
        action: Action::Pause {
            nodes: vec!["s2".to_string()],
        },
        changes: vec![NodeChange::Paused {
            node: "s2".to_string(),
        }],
        error: None,
    });
    let resumed = Line::Action(crate::saved::history::ActionLine {
        call: None,
        at_us: 230_000,
        done_us: 235_000,
        fault: "heal".to_string(),
        firing: 1,
        step: FaultStep::Heal,
        planned: "resume".to_string(),
        resolved: Vec::new(),
        action: Action::Resume {
            nodes: vec!["s2".to_string()],
        },
        changes: vec![NodeChange::Resumed {
            node: "s2".to_string(),
        }],
        error: None,
    });
    for line in &mut story.lines {
        if let Line::Action(action) = line
            && action.step == FaultStep::Break
            && let Action::Links { rules } = &mut action.action
        {
            for rule in rules.iter_mut() {
                rule.on = paxosctl_faults::link::Side::Receive;
            }
            // Only s2's own rules separate it from the others.
            rules.retain(|rule| rule.to == "s2" || rule.to == "s3" && rule.from != "s2");
            for change in &mut action.changes {
                if let NodeChange::Links { node, generation } = change
                    && node == "s2"
                {
                    *change = NodeChange::LinksLater {
                        node: node.clone(),
                        generation: *generation,
                    };
                }
            }
        }
    }
    story.insert(paused);
    story.insert(resumed);
    assert_passes(&story.check());
}

/// At most two of five servers are up at a time. s1 proposes; s2 accepts and is killed; s3 restarts and accepts too. If
/// `waits`, the message is acknowledged after that; otherwise before s3 restarted.
fn staggered_acceptances(waits: bool) -> Vec<String> {
    let mut story = TestHistory::new(5);
    story.say("ann", "one");
    story.say("bob", "two");
    let first = story.kill(&["s3", "s4", "s5"]);
    let sent_us = story.say_to("ann", "spread", &[0, 1, 2]).sent_us;
    let second = story.kill(&["s2"]);
    story.start(&first, &["s3"]);
    let back_us = story.now_us;
    let value = story.logs[0][2].clone();
    story.now_us += 100_000;
    for server in [3, 4] {
        story.logs[server].push(value.clone());
    }
    story.start(&second, &["s2", "s4", "s5"]);
    story.say("bob", "last");
    let mut story = story.finish();
    story.edit(|node, at_us, event| {
        let later = match event {
            Event::Accepted(acceptance) => acceptance.slot == Slot(3) && node == "s3",
            Event::Chosen { upto } | Event::ChosenOnDisk { upto } => *upto == Slot(3),
            Event::Acked { slot, .. } => *slot == Slot(3),
            Event::Delivered { index, .. } => *index == 3,
            _ => false,
        };
        if waits && later {
            *at_us = back_us + 10_000;
        }
        if let Event::Recovered {
            chosen,
            formed: true,
            ..
        } = event
        {
            *chosen = Slot(2);
        }
    });
    assert!(sent_us < back_us);
    let result = story.check();
    result.violated().map(str::to_owned).collect()
}

#[test]
fn a_majority_on_disk_need_never_have_been_up_at_once() {
    let named = |failed: &[String]| failed.iter().any(|check| check == "ack-majority");
    let failed = staggered_acceptances(true);
    assert!(!named(&failed), "{failed:?}");
    let failed = staggered_acceptances(false);
    assert!(named(&failed), "{failed:?}");
}
