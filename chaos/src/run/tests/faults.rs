//! Tests of faults that overlap, heal in any order, or have nothing to act on.

use paxosctl_faults::host::ClockRate;
use paxosctl_faults::host::HostFault;
use paxosctl_faults::link::{Distribution, LinkFault, Side};

use super::*;
use crate::schedule::ResolvedTarget;

#[test]
fn two_faults_on_one_node_heal_in_any_order() {
    let plan = parse_plan(
        FINAL_MESSAGE,
        "[{at: 1s, kill: s3, restart_after: 5s}, {at: 2s, kill: s3, restart_after: 1s},
          {at: 8s, for: 4s, pause: s2}, {at: 9s, for: 1s, pause: s2}]",
    );
    assert_eq!(
        actions(&plan, &mut FakeBackend::new(&plan)),
        [
            "1s f1.1 break kill [s3] s3 signal 9",
            "2s f2.1 break kill [s3] s3 nothing: it is down",
            "3s f2.1 heal start [] s3 nothing: another fault keeps it down",
            "6s f1.1 heal start [s3] s3 up",
            "8s f3.1 break pause [s2] s2 paused",
            "9s f4.1 break pause [s2] s2 paused",
            "10s f4.1 heal resume [] s2 nothing: another fault keeps it paused",
            "12s f3.1 heal resume [s2] s2 resumed",
        ]
    );
}

#[test]
fn a_kill_ends_a_pause_and_a_dead_node_is_not_paused() {
    let plan = parse_plan(
        FINAL_MESSAGE,
        "[{at: 1s, for: 5s, pause: s3}, {at: 2s, kill: s3, restart_after: 6s},
          {at: 4s, for: 1s, pause: s3}]",
    );
    assert_eq!(
        actions(&plan, &mut FakeBackend::new(&plan)),
        [
            "1s f1.1 break pause [s3] s3 paused",
            "2s f2.1 break kill [s3] s3 signal 9",
            "4s f3.1 break pause [s3] s3 nothing: it is down",
            "5s f3.1 heal resume []",
            "6s f1.1 heal resume []",
            "8s f2.1 heal start [s3] s3 up",
        ]
    );
}

#[test]
fn stop_resumes_paused_node_and_restart_starts_down_node() {
    let plan = parse_plan(
        FINAL_MESSAGE,
        "[{at: 1s, for: 9s, pause: s3}, {at: 2s, stop: s3, restart_after: 8s},
          {at: 3s, restart: \"s2,s3\"}, {at: 5s, kill: s1}, {at: 6s, restart: s1}]",
    );
    assert_eq!(
        actions(&plan, &mut FakeBackend::new(&plan)),
        [
            "1s f1.1 break pause [s3] s3 paused",
            "2s f2.1 break resume [s3] s3 resumed",
            "2s f2.1 break stop [s3] s3 exit 0",
            "3s f3.1 break stop [s2] s2 exit 0",
            "3s f3.1 heal start [s2 s3] s2 up, s3 up",
            "5s f4.1 break kill [s1] s1 signal 9",
            "6s f5.1 break start [s1] s1 up",
            "10s f1.1 heal resume []",
            "10s f2.1 heal start []",
        ]
    );
}

#[test]
fn remaining_faults_heal_in_order_at_the_end() {
    let plan = parse_plan(
        FINAL_MESSAGE,
        "[{at: 1s, kill: s1}, {at: 2s, pause: s2}, {at: 3s, partition: \"s2 | s3\"}]",
    );
    assert_eq!(
        actions(&plan, &mut FakeBackend::new(&plan))[3..],
        [
            "20s heal.1 heal resume [s2] s2 resumed",
            "20s heal.1 heal links [0 rules]",
            "20s heal.1 heal start [s1] s1 up",
        ]
    );
}

#[test]
fn active_link_faults_apply_together() {
    let plan = parse_plan(
        FINAL_MESSAGE,
        "[{at: 1s, for: 4s, partition: \"s1 | s2\"},
          {at: 2s, for: 1s, delay: {link: \"s2 -> s3\", by: 10ms, jitter: 2ms, kinds: [accept]}},
          {at: 4s, for: 2s, drop: {link: \"ann -> s1\", probability: 25%}}]",
    );
    let (lines, _) = run_fake(&plan, &mut FakeBackend::new(&plan));
    let tables: Vec<(u64, Vec<String>, Vec<String>)> = lines
        .iter()
        .filter_map(|line| match line {
            Line::Action(ActionLine {
                at_us,
                action: Action::Links { rules },
                resolved,
                ..
            }) => Some((at_us / 1_000_000, resolved.clone(), rules_text(rules))),
            _ => None,
        })
        .collect();
    let cut = [
        "f1 s1->s2 Send",
        "f1 s1->s2 Receive",
        "f1 s2->s1 Send",
        "f1 s2->s1 Receive",
    ];
    let delay = ["f2 s2->s3 Send"];
    let drop = ["f3 ann->s1 Send"];
    let table = |at: u64, links: &[&str], rules: &[&[&str]]| {
        let owned = |texts: &[&str]| texts.iter().map(|t| t.to_string()).collect::<Vec<_>>();
        (at, owned(links), owned(&rules.concat()))
    };
    assert_eq!(
        tables,
        [
            table(1, &["s1->s2", "s2->s1"], &[&cut]),
            table(2, &["s2->s3"], &[&cut, &delay]),
            table(3, &["s2->s3"], &[&cut]),
            table(4, &["ann->s1"], &[&cut, &drop]),
            table(5, &["s1->s2", "s2->s1"], &[&drop]),
            table(6, &["ann->s1"], &[]),
        ]
    );
    let rules = lines.iter().find_map(|line| match line {
        Line::Action(ActionLine {
            at_us: 2_000_000,
            action: Action::Links { rules },
            ..
        }) => Some(rules.clone()),
        _ => None,
    });
    let delay = rules.and_then(|rules| rules.last().cloned()).unwrap();
    assert_eq!(
        delay.what,
        LinkFault::Delay {
            by_us: 10_000,
            jitter_us: 2_000,
            distribution: Distribution::Uniform,
        }
    );
    assert_eq!(delay.kinds, [paxosctl_faults::link::MessageKind::Accept]);
    assert_eq!(delay.on, Side::Send);
}

/// A crash caused by a disk fault is attributed to its injection. The fault holds the server down, and is removed
/// before the restart.
#[test]
fn server_crashed_by_disk_fault_is_held_down_and_restarted() {
    let plan = parse_plan(
        FINAL_MESSAGE,
        "[{at: 1s, fail_fsync: s3, restart_after: 3s},
          {at: 5s, for: 4s, disk_full: {node: s2, after: 1KiB}},
          {at: 10s, for: 2s, slow_disk: {node: s1, by: 5ms}},
          {at: 14s, disk_full: s3}]",
    );
    let mut fake = FakeBackend::new(&plan);
    crash_on_disk_fault(&mut fake, 1200, "s3", "f1");
    crash_on_disk_fault(&mut fake, 7000, "s2", "f2");
    // The fault hits at the last moment and is healed at once.
    crash_on_disk_fault(&mut fake, 20_100, "s3", "f4");
    fake.never_acks = true;
    assert_eq!(
        actions(&plan, &mut fake),
        [
            "1s f1.1 break machine [s3] s3 told",
            "1.2s f1.1 break fall [s3] s3 exit 3",
            // The one-shot rule is spent, so healing only restarts the server.
            "4s f1.1 heal start [s3] s3 up",
            "5s f2.1 break machine [s2] s2 told",
            "7s f2.1 break fall [s2] s2 exit 3",
            "9s f2.1 heal machine [] s2 told later",
            "9s f2.1 heal start [s2] s2 up",
            "10s f3.1 break machine [s1] s1 told",
            "12s f3.1 heal machine [] s1 told",
            "14s f4.1 break machine [s3] s3 told",
            "20s heal.1 heal machine [] s3 told",
            "20.1s f4.1 break fall [s3] s3 exit 3",
            "20.11s f4.1 heal start [s3] s3 up",
        ]
    );
}

/// Schedules a disk fault hit that crashes the server; the exit is observed 10 ms later.
fn crash_on_disk_fault(fake: &mut FakeBackend, ms: u64, node: &str, rule: &str) {
    crash_with_late_report(fake, ms, ms, node, rule);
}

/// Like [`crash_on_disk_fault`], but the server's report of the hit is delayed too.
fn crash_with_late_report(
    fake: &mut FakeBackend,
    ms: u64,
    reported_ms: u64,
    node: &str,
    rule: &str,
) {
    let hit = Event::DiskTrouble {
        generation: 1,
        rule: rule.to_owned(),
        hits: 1,
        what: "struck".to_owned(),
    };
    let event = NodeEvent {
        at_us: ms * 1000,
        event: hit,
    };
    let node = node.to_owned();
    let report = Observation::Node {
        node: node.clone(),
        event,
    };
    fake.schedule(Duration::from_millis(reported_ms), report);
    let fell = Observation::Fell {
        node,
        status: "exit 3".to_owned(),
        rule: rule.to_owned(),
    };
    fake.schedule(Duration::from_millis(reported_ms + 10), fell);
}

/// All rules, including the spent rule, are reinstalled before the run learns of the crash. The spent rule must not hit
/// the restarted server.
#[test]
fn spent_rule_that_was_reinstalled_is_removed() {
    let plan = parse_plan(
        FINAL_MESSAGE,
        "[{at: 1s, fail_fsync: s3, restart_after: 3s},
          {at: 1.1s, for: 105ms, slow_disk: {node: s1, by: 5ms}}]",
    );
    let healed = |reported_ms: u64| {
        let mut fake = FakeBackend::new(&plan);
        crash_with_late_report(&mut fake, 1200, reported_ms, "s3", "f1");
        fake.never_acks = true;
        let mut actions = actions(&plan, &mut fake);
        actions.drain(..4);
        actions
    };
    let start = "4s f1.1 heal start [s3] s3 up";
    // The backend had dropped the rule, and it was reinstalled.
    assert_eq!(
        healed(1200),
        ["4s f1.1 heal machine [] s3 told later", start]
    );
    // The backend dropped the rule afterwards, so healing only restarts the server.
    assert_eq!(healed(1207), [start]);
}

#[test]
fn disk_is_damaged_only_while_its_server_is_down() {
    let plan = parse_plan(
        FINAL_MESSAGE,
        "[{at: 1s, flip_byte: s3, restart_after: 3s}, {at: 2s, wipe: s3, restart_after: 4s},
          {at: 7s, kill: s2}, {at: 8s, wipe: s2}]",
    );
    assert_eq!(
        actions(&plan, &mut FakeBackend::new(&plan)),
        [
            "1s f1.1 break kill [s3] s3 signal 9",
            "1s f1.1 break damage [s3] s3 flipped",
            "2s f2.1 break damage [s3] s3 wiped",
            "4s f1.1 heal start [] s3 nothing: another fault keeps it down",
            "6s f2.1 heal start [s3] s3 up",
            "7s f3.1 break kill [s2] s2 signal 9",
            "8s f4.1 break damage [s2] s2 wiped",
            "20s heal.1 heal start [s2] s2 up",
        ]
    );
}

#[test]
fn power_loss_kills_all_before_dropping_unsynced_data() {
    let plan = parse_plan(
        FINAL_MESSAGE,
        "[{at: 1s, power_off: all, restart_after: 2s}]",
    );
    assert_eq!(
        actions(&plan, &mut FakeBackend::new(&plan)),
        [
            "1s f1.1 break kill [s1 s2 s3] s1 signal 9, s2 signal 9, s3 signal 9",
            "1s f1.1 break damage [s1 s2 s3] s1 lost its power, s2 lost its power, s3 lost its power",
            "3s f1.1 heal start [s1 s2 s3] s1 up, s2 up, s3 up",
        ]
    );
}

/// A server that trusts a checkpoint detects the corruption only after startup, and then restarts.
#[test]
fn final_reads_wait_until_corruption_is_detected() {
    let plan = parse_plan(
        "[{at: 2s, as: ann, say: bye}]",
        "[{at: 1s, flip_byte: s3, restart_after: 500ms}]",
    );
    let read_at = |noticed: Option<Duration>| {
        let mut fake = FakeBackend::new(&plan);
        if let Some(at) = noticed {
            let set_aside = Event::LogSetAside {
                file: "00000001.log".into(),
                offset: 48,
                what: "changed".into(),
                to: "log.damaged-1".into(),
            };
            fake.emit(at, "s3", set_aside);
        }
        let (lines, _) = run_fake(&plan, &mut fake);
        let reads = lines.iter().find_map(|line| match line {
            Line::Phase { at_us, phase } => (*phase == Phase::FinalReads).then_some(*at_us),
            _ => None,
        });
        reads.unwrap()
    };
    let at_once = read_at(Some(Duration::from_millis(1600)));
    assert!(at_once < 3_000_000, "{at_once}");
    let later = read_at(Some(Duration::from_secs(4)));
    assert!((4_000_000..4_300_000).contains(&later), "{later}");
    // The wait is bounded.
    let never = read_at(None);
    assert!((6_000_000..7_000_000).contains(&never), "{never}");
}

#[test]
fn host_faults_on_one_server_apply_together() {
    let plan = parse_plan(
        FINAL_MESSAGE,
        "[{at: 1s, for: 4s, clock: {node: s1, jump: -30s}}, {at: 2s, for: 1s, clock: {node: s1, rate: 2}}]",
    );
    let (lines, _) = run_fake(&plan, &mut FakeBackend::new(&plan));
    let tables: Vec<Vec<HostFault>> = lines
        .iter()
        .filter_map(|line| match line {
            Line::Action(ActionLine {
                action: Action::Machine { rules },
                ..
            }) => Some(rules.iter().map(|rule| rule.what).collect()),
            _ => None,
        })
        .collect();
    let jump = HostFault::Clock {
        jump_us: -30_000_000,
        rate: ClockRate::TRUE,
    };
    let fast = HostFault::Clock {
        jump_us: 0,
        rate: ClockRate::from_millionths(2_000_000),
    };
    assert_eq!(tables, [vec![jump], vec![jump, fast], vec![jump], vec![]]);
}

#[test]
fn a_mode_becomes_rules_at_its_servers_and_ends() {
    let plan = parse_plan(
        FINAL_MESSAGE,
        "[{at: 1s, for: 2s, mode: {s1: \"p:10::c:30\", s3: d}}]",
    );
    let (lines, _) = run_fake(&plan, &mut FakeBackend::new(&plan));
    let tables: Vec<(u64, Vec<String>, Vec<String>)> = lines
        .iter()
        .filter_map(|line| match line {
            Line::Action(ActionLine {
                at_us,
                action: Action::Links { rules },
                resolved,
                ..
            }) => Some((at_us / 1_000_000, resolved.clone(), rules_text(rules))),
            _ => None,
        })
        .collect();
    let texts = |texts: &[&str]| texts.iter().map(|t| t.to_string()).collect::<Vec<_>>();
    assert_eq!(
        tables,
        [
            (
                1,
                texts(&["s1", "s3"]),
                texts(&[
                    "f1 *->s1 Receive",
                    "f1 *->s1 Receive",
                    "f1 *->s3 Receive",
                    "f1 s3->* Send",
                ])
            ),
            (3, texts(&["s1", "s3"]), Vec::new()),
        ]
    );
}

#[test]
fn a_side_that_the_plan_names_is_the_only_one() {
    let sides = |keys: &str| {
        let plan = parse_plan(
            FINAL_MESSAGE,
            &format!("[{{at: 1s, for: 1s, drop: {{link: s1->s2{keys}}}}}]"),
        );
        let links = ResolvedTarget::Links(vec![("s1".to_owned(), "s2".to_owned())]);
        let rules = crate::run::rules("f1", &plan.faults[0].spec, &links);
        rules.iter().map(|rule| rule.on).collect::<Vec<_>>()
    };
    assert_eq!(sides(""), [Side::Send, Side::Receive]);
    assert_eq!(sides(", probability: 50%"), [Side::Send]);
    assert_eq!(sides(", side: receive"), [Side::Receive]);
    assert_eq!(sides(", side: send"), [Side::Send]);
}

fn rules_text(rules: &[paxosctl_faults::link::Rule]) -> Vec<String> {
    rules
        .iter()
        .map(|rule| format!("{} {}->{} {:?}", rule.id, rule.from, rule.to, rule.on))
        .collect()
}

#[test]
fn injection_waits_for_a_leader_and_keeps_its_duration() {
    let plan = parse_plan(
        FINAL_MESSAGE,
        "[{at: 1s, kill: leader, restart_after: 5s}, {at: 1100ms, for: 1s, pause: leader}]",
    );
    assert_eq!(
        actions(&plan, &mut FakeBackend::new(&plan)),
        [
            "1s f1.1 break kill [s1] s1 signal 9",
            "1.3s f2.1 break pause [s2] s2 paused",
            "2.3s f2.1 heal resume [s2] s2 resumed",
            "6s f1.1 heal start [s1] s1 up",
        ]
    );
}

#[test]
fn unresolved_selector_is_recorded() {
    let plan = parse_plan(
        FINAL_MESSAGE,
        "[{at: 1s, kill: servers, restart_after: 8s}, {at: 2s, for: 1s, pause: leader}]",
    );
    let mut fake = FakeBackend::new(&plan);
    assert_eq!(
        actions(&plan, &mut fake)[1],
        "4s f2.1 break pause [] error: no leader is currently known"
    );
}

#[test]
fn a_failed_action_is_recorded_and_the_run_goes_on() {
    let plan = parse_plan(FINAL_MESSAGE, "[{at: 1s, kill: s1}, {at: 2s, kill: s2}]");
    let mut fake = FakeBackend::new(&plan);
    fake.failing.insert(0);
    let (lines, outcome) = run_fake(&plan, &mut fake);
    assert!(matches!(outcome, RunOutcome::Complete));
    let history = history(&lines);
    assert!(history.contains(&"1s f1.1 break kill [s1] error: it did not work".to_owned()));
    assert!(history.contains(&"2s f2.1 break kill [s2] s2 signal 9".to_owned()));
    assert_eq!(history.last().map(String::as_str), Some("20.25s end"));
}

#[test]
fn a_heal_that_is_slightly_late_still_precedes_the_faults_of_its_planned_time() {
    let plan = parse_plan(
        FINAL_MESSAGE,
        "[{at: 1s, pause: s3}, {at: 1s, pause: s2, for: 1s}, {at: 2s, restart: s1}, {at: 2s, kill: s1}]",
    );
    let mut fake = FakeBackend::new(&plan);
    fake.apply_latency = Duration::from_millis(10);
    let actions = actions(&plan, &mut fake);
    for (action, expected) in
        actions[2..6]
            .iter()
            .zip(["f2.1 heal", "f3.1 break", "f3.1 heal", "f4.1 break"])
    {
        assert!(action.contains(expected), "{actions:#?}");
    }
}
