//! Tests of the checks `acked`, `unavailable`, `ack-latency` and `no-ack-during`.

use std::time::Duration;

use paxosctl_faults::ServerId;
use paxosctl_node::event::Event;

use crate::chat::check::support::*;
use crate::fault::{FaultSpec, Partition};
use crate::saved::history::{FaultStep, Line};
use crate::saved::result::RunResult;
use crate::under_test::NodeChange;

fn acked_at(story: &mut TestHistory, wanted: u64, at: u64) {
    story.edit(|_, at_us, event| {
        if matches!(event, Event::Acked { index, .. } if *index == wanted) {
            *at_us = at;
        }
    });
}

/// The second message is sent while the two sides are partitioned, and acknowledged soon after the heal.
fn sent_during_partition(
    mut story: TestHistory,
    name: &str,
    left: &[&str],
    right: &[&str],
) -> RunResult {
    let groups = Partition::Groups(Vec::new());
    let fault = story.plan_fault(FaultSpec::cut(groups));
    story.partition(&fault, left, right);
    story.say(name, "two");
    story.hits(&fault, 1);
    story.now_us = 5_000_000;
    story.partition(&fault, &[], &[]);
    let mut story = story.finish();
    acked_at(&mut story, 2, 5_200_000);
    story.check()
}

#[test]
fn the_acked_share_is_compared_exactly() {
    let run_checks = |share: f64| {
        let mut story = TestHistory::new(3);
        story.say("ann", "one");
        story.say("ann", "two");
        story.say("ann", "three");
        story.say_unacked("bob", "four");
        story.plan.expect.acked = Some(share);
        story.finish().check()
    };
    assert_passes(&run_checks(0.75));
    let result = run_checks(1.0);
    assert_violated(&result, &["acked"]);
    assert_eq!(
        message(&result, "acked"),
        "3 of 4 messages were acknowledged (75.00%), but the plan requires 100%; the first unacknowledged one is bob's message 1 \"four\""
    );
}

#[test]
fn the_longest_gap_is_counted_while_a_message_is_open() {
    let run_checks = |acked_us: u64| {
        let mut story = TestHistory::new(3);
        story.say("ann", "one");
        story.plan.expect.unavailable_max = Some(Duration::from_millis(500));
        story.now_us += 5_000_000;
        story.say("ann", "two");
        let mut story = story.finish();
        acked_at(&mut story, 2, acked_us);
        story.check()
    };
    // Five idle seconds without a pending message are not a gap.
    let result = run_checks(5_700_000);
    assert_passes(&result);
    assert_eq!(result.traffic.longest_gap_us, Some(500_000));
    assert_eq!(result.traffic.longest_gap_at_us, Some(5_200_000));
    let result = run_checks(5_700_001);
    assert_violated(&result, &["unavailable"]);
    assert_eq!(
        message(&result, "unavailable"),
        "nothing was acknowledged for 500 ms from 5.200 s on, with a quorum available; the limit is 500 ms"
    );
}

#[test]
fn another_acknowledgement_ends_a_gap() {
    let mut story = TestHistory::new(3);
    story.plan.expect.unavailable_max = Some(Duration::from_millis(300));
    story.say("ann", "slow");
    story.say("bob", "quick");
    let mut story = story.finish();
    acked_at(&mut story, 1, 500_000);
    let result = story.check();
    assert_passes(&result);
    // From bob's acknowledgement at 204 ms to ann's at 500 ms.
    assert_eq!(result.traffic.longest_gap_us, Some(296_000));
}

#[test]
fn service_is_required_only_with_a_quorum() {
    let run_checks = |acked_us: u64| {
        let mut story = TestHistory::new(3);
        story.plan.expect.unavailable_max = Some(Duration::from_millis(300));
        story.say("ann", "one");
        let fault = story.kill(&["s2", "s3"]);
        // Sent at 300 ms, acknowledged when the servers are back.
        story.say("ann", "two");
        story.now_us = 9_000_000;
        story.start(&fault, &["s2", "s3"]);
        let mut story = story.finish();
        acked_at(&mut story, 2, acked_us);
        story.check()
    };
    // The start was observed at 9.105 s; from then on the clock runs.
    let result = run_checks(9_405_000);
    assert_passes(&result);
    assert_eq!(result.traffic.longest_gap_us, Some(300_000));
    assert_eq!(result.traffic.longest_gap_at_us, Some(9_105_000));
    assert_violated(&run_checks(9_405_001), &["unavailable"]);
}

#[test]
fn partitioned_client_needs_no_service() {
    let run_checks = |left: &[&str], right: &[&str]| {
        let mut story = TestHistory::new(3);
        story.plan.expect.unavailable_max = Some(Duration::from_millis(300));
        story.say("ann", "one");
        sent_during_partition(story, "ann", left, right)
    };
    // The client is cut off from all servers, or from the quorum together with the leader.
    assert_passes(&run_checks(&["ann"], &["s1", "s2", "s3"]));
    assert_passes(&run_checks(&["ann", "s1"], &["s2", "s3"]));
    // The client can reach s2 and s3, so service is required.
    assert_violated(&run_checks(&["s1"], &["s2", "s3"]), &["unavailable"]);
    assert_violated(&run_checks(&["ann"], &["s1"]), &["unavailable"]);
    assert_violated(
        &run_checks(&["s1"], &["s2", "s3", "balancer"]),
        &["unavailable"],
    );
    // Its server s1 is cut off, and so is the balancer, which alone could reroute it: either from the client, or from a
    // quorum of servers, without which it routes no client.
    assert_passes(&run_checks(&["s1", "balancer"], &["s2", "s3", "ann"]));
    assert_passes(&run_checks(&["s1", "balancer"], &["s2", "s3"]));
}

#[test]
fn required_service_depends_on_each_sessions_server() {
    // The balancer is dead, and so is one server, for five seconds. A session of the load, which is at s2, waits for a
    // response meanwhile.
    let run_checks = |dead: &str, elsewhere: Event| {
        let mut story = TestHistory::with_clients(3, &["ann", "load1"]);
        story.plan_load("load1");
        story.plan.expect.unavailable_max = Some(Duration::from_millis(300));
        story.say("ann", "one");
        story.lines.push(node(150_000, "load1", elsewhere));
        story.kill(&["balancer"]);
        let fault = story.kill(&[dead]);
        let index = if dead == "s2" { 1 } else { 2 };
        story.say_to("load1", "two", &[0, 3 - index]);
        let missed = story.logs[0][1].clone();
        story.now_us = 5_000_000;
        story.start(&fault, &[dead]);
        story.logs[index].push(missed);
        let mut story = story.finish();
        acked_at(&mut story, 2, 5_200_000);
        story.check()
    };
    let another_at = |server| Event::Joined {
        client: client(77),
        name: "load1".to_owned(),
        server: ServerId(server),
    };
    assert_passes(&run_checks("s2", another_at(1)));
    assert_violated(&run_checks("s3", another_at(3)), &["unavailable"]);
    // The balancer had routed the session to s3 before the crashes, and it failed to join there.
    let lost = Event::Rerouting {
        client: client(2),
        from: Some(ServerId(3)),
        reason: "silent".to_owned(),
    };
    assert_passes(&run_checks("s3", lost));
}

#[test]
fn without_the_balancer_service_must_be_possible_under_every_leader() {
    // s1 and s3 do not reach each other, and any of the three may lead. ann is at s1, bob at s2.
    let run_checks = |name: &str| {
        let mut story = TestHistory::new(3);
        story.plan.expect.unavailable_max = Some(Duration::from_millis(300));
        story.say("ann", "one");
        story.kill(&["balancer"]);
        sent_during_partition(story, name, &["s1"], &["s3"])
    };
    assert_passes(&run_checks("ann"));
    assert_violated(&run_checks("bob"), &["unavailable"]);
}

#[test]
fn a_message_that_is_never_answered_is_open_to_the_end() {
    let mut story = TestHistory::new(3);
    story.plan.expect.unavailable_max = Some(Duration::from_millis(900));
    story.say("ann", "one");
    story.say_unacked("ann", "two");
    let result = story.finish().check();
    assert_violated(&result, &["unavailable"]);
}

#[test]
fn latency_percentiles_are_exact() {
    let run_checks = |p50: u64, max: u64| {
        let mut story = TestHistory::new(3);
        for number in 0..4 {
            story.say("ann", &format!("message {number}"));
        }
        story.plan.expect.ack_latency.p50 = Some(Duration::from_micros(p50));
        story.plan.expect.ack_latency.max = Some(Duration::from_micros(max));
        let mut story = story.finish();
        // 4 ms, 5 ms, 6 ms and 50 ms.
        acked_at(&mut story, 2, 205_000);
        acked_at(&mut story, 3, 306_000);
        acked_at(&mut story, 4, 450_000);
        story.check()
    };
    assert_passes(&run_checks(5_000, 50_000));
    let result = run_checks(4_999, 50_000);
    assert_violated(&result, &["ack-latency-p50"]);
    let result = run_checks(5_000, 49_000);
    assert_violated(&result, &["ack-latency-max"]);
    assert_eq!(
        message(&result, "ack-latency-max"),
        "max is 50.0 ms; the limit is 49.0 ms"
    );
    let latency = result.traffic.latency.expect("acknowledged");
    assert_eq!(
        (latency.p50_us, latency.p95_us, latency.max_us),
        (5_000, 50_000, 50_000)
    );
}

/// s3 is down from 205 ms until 400 ms or later; a message is sent at 300 ms.
fn during(acked: bool) -> TestHistory {
    let mut story = TestHistory::new(3);
    story.say("ann", "one");
    let fault = story.kill(&["s3"]);
    story.plan.expect.no_ack_during = vec![fault.clone()];
    if acked {
        story.say_to("ann", "during", &[0, 1]);
        let missed = story.logs[0][1].clone();
        story.logs[2].push(missed);
    } else {
        story.say_unacked("ann", "during");
    }
    story.start(&fault, &["s3"]);
    story.say("bob", "after");
    story.finish()
}

#[test]
fn no_ack_during_covers_messages_sent_in_the_fault() {
    assert_passes(&during(false).check());
    let result = during(true).check();
    assert_violated(&result, &["no-ack-during"]);
    assert_eq!(
        message(&result, "no-ack-during"),
        "ann's message 2 \"during\" was sent at 0.300 s and acknowledged at 0.304 s, during f1 (kill s3)"
    );
    // Acknowledged just as the heal began.
    let mut story = during(true);
    acked_at(&mut story, 2, 400_000);
    assert_passes(&story.check());
}

#[test]
fn no_ack_during_a_fault_without_effect_accuses_nobody() {
    let mut story = during(true);
    for line in &mut story.lines {
        if let Line::Action(action) = line
            && action.step == FaultStep::Break
        {
            action.changes = vec![NodeChange::noop("s3", "it was down")];
        }
    }
    assert_inconclusive(&story.check(), &["no-ack-during", "faults-bit"]);
}

#[test]
fn no_ack_during_without_traffic_is_inconclusive() {
    let mut story = during(false);
    story.edit(|_, at_us, event| {
        if matches!(event, Event::Say { seq: 2, .. }) {
            *at_us = 205_000;
        }
    });
    assert_inconclusive(&story.check(), &["no-ack-during"]);
}

/// s2 and s3 are observed to be down from 300 ms to 9.1 s. A message of ann waits meanwhile, and is acknowledged at
/// `acked_us`.
fn blackout(acked_us: u64) -> TestHistory {
    let mut story = TestHistory::new(3);
    story.say("ann", "one");
    story.say("ann", "two");
    let fault = story.kill(&["s2", "s3"]);
    story.say("ann", "three");
    story.now_us = 9_000_000;
    story.start(&fault, &["s2", "s3"]);
    story.plan.expect.nothing_chosen_during = vec![fault];
    let mut story = story.finish();
    acked_at(&mut story, 3, acked_us);
    story.edit(|_, at_us, event| match event {
        Event::Accepted(acceptance) if acceptance.slot.0 == 3 => *at_us = acked_us - 2,
        Event::Chosen { upto } if upto.0 == 3 => *at_us = acked_us - 1,
        Event::ChosenOnDisk { upto } if upto.0 == 3 => *at_us = acked_us - 1,
        Event::Recovered {
            chosen,
            formed: true,
            ..
        } => chosen.0 = 2,
        _ => {}
    });
    // Sort by time, as a server's events are.
    story.lines.sort_by_key(|line| match line {
        crate::saved::history::Line::Node { at_us, .. } => *at_us,
        crate::saved::history::Line::Action(action) => action.done_us,
        crate::saved::history::Line::Run(_) => 0,
        crate::saved::history::Line::Phase { at_us, .. } => *at_us,
        crate::saved::history::Line::Log { .. } | crate::saved::history::Line::Slot { .. } => {
            u64::MAX - 1
        }
        _ => u64::MAX,
    });
    story
}

#[test]
fn ack_gap_is_excused_only_by_a_fault() {
    let result = blackout(9_705_000).check();
    assert_passes(&result);
    let windows: Vec<(u64, u64, bool, &str)> = result
        .windows
        .iter()
        .map(|window| {
            (
                window.from_us,
                window.to_us,
                window.owed,
                window.why.as_str(),
            )
        })
        .collect();
    assert_eq!(
        windows,
        [
            (400_000, 9_105_000, false, "no quorum was available"),
            (9_105_000, 9_705_000, true, "a quorum was available"),
        ]
    );
    assert_eq!(result.windows[0].faults, ["f1 (kill s2,s3)"]);
    assert_eq!(result.traffic.longest_gap_us, Some(600_000));
    // A window is reported only if it lasts at least half a second.
    assert_eq!(blackout(9_605_000).check().windows.len(), 2);
    assert_eq!(blackout(9_604_999).check().windows.len(), 1);
}

#[test]
fn recovery_is_the_time_from_the_healing_to_the_next_acknowledgement() {
    let run_checks = |limit_us: u64| {
        let mut story = blackout(9_705_000);
        story.plan.expect.recovered_within = Some(Duration::from_micros(limit_us));
        story.check()
    };
    let result = run_checks(600_000);
    assert_passes(&result);
    let row = &result.faults[0];
    assert_eq!(
        (row.healed_at_us, row.recovery_us),
        (Some(9_105_000), Some(600_000))
    );
    assert_eq!(row.level_us, Some(0), "nothing was chosen meanwhile");
    let result = run_checks(599_999);
    assert_violated(&result, &["recovered"]);
    assert_eq!(
        message(&result, "recovered"),
        "nothing was acknowledged for 600 ms from 9.105 s on, after f1 (kill s2,s3) was healed, with a quorum available; the limit is 600 ms"
    );
}

#[test]
fn recovery_counts_from_the_first_pending_request() {
    let mut story = during(true);
    // Healed at 405 ms; bob sends at 500 ms and is acknowledged 4 ms later.
    story.plan.expect.no_ack_during.clear();
    story.plan.expect.recovered_within = Some(Duration::from_millis(4));
    story.edit(|_, _, event| {
        if let Event::Recovered {
            chosen,
            formed: true,
            ..
        } = event
        {
            chosen.0 = 1;
        }
    });
    let result = story.check();
    assert_passes(&result);
    assert_eq!(result.faults[0].recovery_us, Some(4_000));
    // s3 caught up along with bob's message.
    assert_eq!(result.faults[0].level_us, Some(99_000));
}

#[test]
fn nothing_sent_during_a_fault_may_be_chosen() {
    assert_passes(&blackout(9_705_000).check());
    // Chosen as the healing began, and a microsecond before.
    let run_checks = |chosen: u64| {
        let mut story = blackout(9_705_000);
        story.edit(|node, at_us, event| {
            let moved = match event {
                Event::Accepted(acceptance) => acceptance.slot.0 == 3,
                Event::Chosen { upto } => upto.0 == 3 && node == "s1",
                _ => false,
            };
            if moved {
                *at_us = chosen;
            }
        });
        story.check()
    };
    assert_passes(&run_checks(9_100_000));
    let result = run_checks(9_099_999);
    assert_violated(&result, &["nothing-chosen-during"]);
    assert_eq!(
        message(&result, "nothing-chosen-during"),
        "ann's message 3 \"three\" was sent at 0.400 s and chosen in slot 3 at 9.100 s, during f1 (kill s2,s3)"
    );

    let mut story = during(false);
    story.plan.expect.nothing_chosen_during = std::mem::take(&mut story.plan.expect.no_ack_during);
    story.edit(|_, at_us, event| {
        if matches!(event, Event::Say { seq: 2, .. }) {
            *at_us = 205_000;
        }
    });
    assert_inconclusive(&story.check(), &["nothing-chosen-during"]);
}
