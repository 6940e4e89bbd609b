//! Tests of disk and clock faults: whether they took effect, and what they excuse.

use paxosctl_faults::host::ClockRate;
use paxosctl_node::event::Event;
use paxosctl_node::ids::{Ballot, Slot};

use crate::chat::check::support::*;
use crate::fault::tests::parse_spec;
use crate::fault::{DiskDamage, FaultEffect, LogRegion};
use crate::saved::history::FaultStep;
use crate::saved::result::{Outcome, RunResult, Verdict};
use crate::under_test::{Action, NodeChange};

fn owned(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| name.to_string()).collect()
}

fn rules_loaded(names: &[&str], generation: u64) -> Vec<NodeChange> {
    let changes = names.iter().map(|node| NodeChange::Machine {
        node: node.to_string(),
        generation,
    });
    changes.collect()
}

/// s3 has a host fault from rule generation 1 until generation 2; `meanwhile` runs in between.
fn with_host_fault(item: &str, meanwhile: impl Fn(&mut TestHistory, &str)) -> TestHistory {
    let mut story = TestHistory::new(3);
    story.say("ann", "before");
    let spec = parse_spec(item);
    let planned = spec.to_string();
    let FaultEffect::Machine(host_fault) = spec.effect() else {
        panic!("{planned} is no trouble of a machine");
    };
    let rule = paxosctl_faults::host::HostFaultRule {
        id: "f1".into(),
        node: "s3".into(),
        files: None,
        what: host_fault,
    };
    let id = story.plan_fault(spec);
    let rules = vec![rule];
    let action = Action::Machine { rules };
    story.act(
        &id,
        FaultStep::Break,
        &planned,
        &["s3"],
        action,
        rules_loaded(&["s3"], 1),
    );
    story.say("ann", "during");
    meanwhile(&mut story, &planned);
    let action = Action::Machine { rules: Vec::new() };
    story.act(
        &id,
        FaultStep::Heal,
        &planned,
        &["s3"],
        action,
        rules_loaded(&["s3"], 2),
    );
    if planned.contains("torn") || planned.contains("fsync") || planned.contains("full") {
        story.start(&id, &["s3"]);
    }
    story.say("bob", "after");
    story.finish()
}

fn report_hit(story: &mut TestHistory, generation: u64, hits: u64, description: &str) {
    let event = Event::DiskTrouble {
        generation,
        rule: "f1".into(),
        hits,
        what: description.into(),
    };
    story.lines.push(node(story.now_us, "s3", event));
}

fn report_exit(story: &mut TestHistory, planned: &str) {
    let changes = vec![NodeChange::Exited {
        node: "s3".into(),
        status: "exit 3".into(),
    }];
    let action = Action::Fall {
        nodes: owned(&["s3"]),
    };
    story.act("f1", FaultStep::Break, planned, &["s3"], action, changes);
}

fn clock_set(
    story: &mut TestHistory,
    generation: u64,
    before_us: i64,
    after_us: i64,
    permille: u32,
) {
    let rate = ClockRate::from_millionths(permille * 1000);
    let event = Event::ClockSet {
        generation,
        before_us,
        after_us,
        rate,
    };
    story.lines.push(node(story.now_us, "s3", event));
}

#[track_caller]
fn assert_no_effect(result: &RunResult, problem: &str) {
    assert_eq!(
        result.verdict,
        Verdict::Inconclusive,
        "{:?}",
        result.reasons
    );
    assert_eq!(result.faults[0].problem.as_deref(), Some(problem));
    assert!(!result.faults[0].bit);
}

#[test]
fn fatal_disk_fault_needs_a_hit_and_an_exit() {
    let good = with_host_fault("fail_fsync: s3", |story, planned| {
        report_hit(story, 1, 1, "a sync failed");
        report_exit(story, planned);
    });
    let result = good.check();
    assert_passes(&result);
    assert_eq!(
        result.faults[0].effect,
        "s3: a sync failed, s3 terminated: exit 3"
    );
    assert_eq!(result.replicas[2].restarts, 1);

    let silent = with_host_fault("fail_fsync: s3", report_exit);
    assert_no_effect(&silent.check(), "s3 synced nothing that could have failed");
    // A hit under a later rule generation does not count for this injection.
    let late = with_host_fault("disk_full: {node: s3, after: 9}", |story, planned| {
        report_hit(story, 2, 1, "no space left");
        report_exit(story, planned);
    });
    assert_no_effect(&late.check(), "s3 did not fill its disk");
    let alive = with_host_fault("fail_fsync: s3", |story, _| {
        report_hit(story, 1, 1, "a sync failed");
    });
    assert_no_effect(&alive.check(), "s3 was not observed to exit");
}

#[test]
fn torn_write_needs_a_truncated_tail() {
    let story = with_host_fault("torn_write: s3", |story, planned| {
        report_hit(story, 1, 1, "killed in the middle of a write");
        report_exit(story, planned);
    });
    assert_no_effect(
        &story.check(),
        "s3 had no torn write to truncate when it restarted",
    );
    let mut story = story;
    story.edit(|_, _, event| {
        if let Event::Recovered { cut_bytes, .. } = event {
            *cut_bytes = 17;
        }
    });
    let result = story.check();
    assert_passes(&result);
    let effect = &result.faults[0].effect;
    assert!(
        effect.contains("s3: 17 bytes truncated at restart"),
        "{effect}"
    );
}

#[test]
fn slow_disk_must_delay_an_fsync() {
    let slow = "slow_disk: {node: s3, by: 5ms, probability: 50%}";
    let story = with_host_fault(slow, |story, _| {
        report_hit(story, 1, 1, "a sync was delayed");
        report_hit(story, 1, 12, "a sync was delayed");
    });
    let result = story.check();
    assert_passes(&result);
    assert_eq!(result.faults[0].effect, "s3: 12 syncs delayed");
    let idle = with_host_fault(slow, |_, _| {});
    assert_no_effect(&idle.check(), "no sync of s3 was delayed");
}

#[test]
fn a_clock_must_jump_the_right_way_and_run_at_the_right_speed() {
    let jump = |after_us| {
        let back = "clock: {node: s3, jump: -30s}";
        let story = with_host_fault(back, |story, _| clock_set(story, 1, 0, after_us, 1000));
        story.check()
    };
    let result = jump(-30_000_000);
    assert_passes(&result);
    assert_eq!(result.faults[0].effect, "s3: clock jumped by -30 s");
    assert_no_effect(&jump(30_000_000), "the clock of s3 jumped by +30 s");
    assert_no_effect(&jump(0), "the clock of s3 jumped by +0 s");

    let rate = |permille, gained_us| {
        let fast = "clock: {node: s3, rate: 1.5}";
        let story = with_host_fault(fast, |story, _| {
            clock_set(story, 1, 0, 0, permille);
            clock_set(story, 2, gained_us, 0, 1000);
        });
        story.check()
    };
    let result = rate(1500, 512_345);
    assert_passes(&result);
    assert_eq!(
        result.faults[0].effect,
        "s3: clock ran at 1.5, and drifted by +0.5 s"
    );
    assert_no_effect(&rate(1500, 0), "the clock of s3 gained +0 s");
    assert_no_effect(
        &rate(700, 512_345),
        "the clock of s3 runs at a different rate than planned",
    );
    let silent = with_host_fault("clock: {node: s3, rate: 1.5}", |_, _| {});
    assert_no_effect(&silent.check(), "s3 did not report that its clock was set");
}

/// The named servers' disks are corrupted while they are down. They restart with a new WAL and catch up.
fn damaged(names: &[&str]) -> TestHistory {
    let mut story = TestHistory::new(3);
    story.say("ann", "before");
    let spec = parse_spec(&format!(
        "flip_byte: {{node: [{}], where: end}}",
        names.join(", ")
    ));
    let planned = spec.to_string();
    let id = story.plan_fault(spec);
    let exited = names.iter().map(|node| NodeChange::Exited {
        node: node.to_string(),
        status: "signal 9".into(),
    });
    let (nodes, changes) = (owned(names), exited.collect());
    let kill = Action::Kill {
        nodes: nodes.clone(),
    };
    story.act(&id, FaultStep::Break, &planned, names, kill, changes);
    let flipped = names.iter().map(|node| NodeChange::Flipped {
        node: node.to_string(),
        file: "00000001.log".into(),
        offset: 70,
        from: 1,
        to: 3,
    });
    let changes = flipped.collect();
    let damage = Action::Damage {
        nodes,
        damage: DiskDamage::FlipByte {
            place: LogRegion::End,
        },
        files: None,
        seed: 1,
    };
    story.act(&id, FaultStep::Break, &planned, names, damage, changes);
    let up: Vec<usize> = (0..3)
        .filter(|at| !names.contains(&format!("s{}", at + 1).as_str()))
        .collect();
    if up.len() > 1 {
        story.say_to("ann", "during", &up);
    } else {
        story.say_unacked("ann", "during");
    }
    story.start(&id, names);
    for name in names {
        let at_us = story.now_us + 1000;
        let set_aside = Event::LogSetAside {
            file: format!("/run/{name}/log/00000001.log"),
            offset: 48,
            what: "the checksum of group 1 is wrong".into(),
            to: "log.damaged-1".into(),
        };
        story.lines.push(node(at_us, name, set_aside));
        let reason = "its log was damaged".to_string();
        story
            .lines
            .push(node(at_us + 2000, name, Event::NotVoting { reason }));
    }
    if up.len() > 1 {
        let missed = story.logs[0][1].clone();
        story.logs[2].push(missed);
        story.say_to("bob", "after", &[0, 1, 2]);
    }
    let mut story = story.finish();
    story.edit(|name, at_us, event| {
        if let Event::Recovered {
            promised,
            accepted,
            chosen,
            incarnation,
            formed,
            ..
        } = event
            && names.contains(&name)
            && *at_us > 0
        {
            (*promised, *chosen, *incarnation) = (Ballot::ZERO, Slot(0), 99);
            (*accepted, *formed) = (Vec::new(), false);
        }
    });
    // From then on these servers only learn, and do not vote.
    let silent_from = 400_000;
    if up.len() < 2 {
        return story;
    }
    story.remove(|line| match line {
        crate::saved::history::Line::Node { at_us, node, what } => {
            *at_us > silent_from
                && names.contains(&node.as_str())
                && matches!(what, Event::Accepted { .. })
        }
        _ => false,
    });
    story
}

#[test]
fn a_server_with_a_damaged_log_comes_back_and_does_not_vote() {
    let story = damaged(&["s3"]);
    let result = story.check();
    assert_passes(&result);
    assert_eq!(
        result.faults[0].effect,
        "s3 terminated: signal 9, s3: 00000001.log byte 70 01 → 03, s3: damage found and log set aside \
         (00000001.log, byte 48: the checksum of group 1 is wrong)"
    );
    assert_eq!(result.replicas[2].state, "not voting");

    // The server may detect the corruption only later, while running.
    let mut late = damaged(&["s3"]);
    late.edit(|_, at_us, event| {
        if let Event::LogSetAside { .. } = event {
            *at_us += 10_000_000;
        }
    });
    let late = late.check();
    assert_passes(&late);
    assert_eq!(late.faults[0].effect, result.faults[0].effect);

    let mut votes = damaged(&["s3"]);
    let ballot = Ballot::new(9, paxosctl_faults::ServerId(1));
    votes.insert(node(600_000, "s3", Event::Promised { ballot }));
    assert_violated(&votes.check(), &["voters"]);

    let mut unnoticed = damaged(&["s3"]);
    unnoticed.remove(|line| {
        matches!(
            line,
            crate::saved::history::Line::Node {
                what: Event::LogSetAside { .. },
                ..
            }
        )
    });
    assert_no_effect(
        &unnoticed.check(),
        "s3 did not notice that its disk was changed",
    );
}

#[test]
fn no_progress_is_required_without_a_voting_quorum() {
    let result = damaged(&["s2", "s3"]).check();
    let outcome = |property: &str| {
        let mut checks = result.checks.iter();
        let check = checks.find(|check| check.property == property);
        check.map(|check| (check.outcome, check.evidence.clone()))
    };
    assert_eq!(
        outcome("convergence"),
        Some((
            Outcome::NotJudged,
            "1 server of 3 can still vote".to_string()
        ))
    );
    assert_passes(&result);
}
