//! Tests of triggers: operations that follow other operations, and faults that wait for events.

use super::*;
use crate::under_test::Readiness;
use crate::workload::{Outcome, Return};

fn ok_response(id: u64, ms: u64) -> (Duration, Observation) {
    let response = Return {
        at_us: ms * 1000,
        id,
        outcome: Outcome::Ok,
        value: None,
        error: None,
        server: None,
        session: None,
        failure: None,
    };
    (Duration::from_millis(ms), Observation::Return(response))
}

fn leader(server: &str, ms: u64) -> (Duration, Observation) {
    let (at_us, server) = (ms * 1000, Some(server.to_owned()));
    (
        Duration::from_millis(ms),
        Observation::Leader { at_us, server },
    )
}

fn readiness(server: &str, is_ready: bool, ms: u64) -> (Duration, Observation) {
    let readiness = Readiness {
        at_us: ms * 1000,
        server: server.to_owned(),
        is_ready,
    };
    (Duration::from_millis(ms), Observation::Readiness(readiness))
}

#[test]
fn each_operation_waits_for_the_previous_response() {
    let text = "
version: 1
system: etcd
cluster: {servers: 3}
traffic:
  - {at: 1s, as: ann, write: {x: 1}}
  - {as: ann, read: x}
  - {as: bob, read: x}
settle: 1s
";
    let plan =
        plan::parse(Path::new("test.yaml"), text).unwrap_or_else(|errors| panic!("{errors}"));
    let mut fake = FakeBackend::new(&plan);
    for (at, response) in [
        ok_response(0, 1200),
        ok_response(1, 1700),
        ok_response(2, 1900),
    ] {
        fake.schedule(at, response);
    }
    run_fake(&plan, &mut fake);
    let begun: Vec<(u64, u64)> = (fake.ops.iter())
        .filter_map(|(at, op)| match op {
            Op::Do { id, .. } => Some((*id, at.as_millis() as u64 / 100)),
            _ => None,
        })
        .collect();
    assert_eq!(begun, [(0, 10), (1, 12), (2, 17)]);
}

#[test]
fn a_fault_waits_for_acknowledgements_and_for_leaders() {
    let plan = parse_plan(
        "[{at: 1s, as: ann, say: a}, {at: 2s, as: ann, say: b}, {at: 20s, as: ann, say: bye}]",
        "[{when: {acked: 2}, kill: leader, restart_after: 5s}, \
         {when: {leader_changed: 1}, every: 1s, times: 2, pause: s3, for: 500ms}, \
         {when: {acked: 99}, kill: s2}]",
    );
    let actions = actions(&plan, &mut FakeBackend::new(&plan));
    let (first, others) = actions.split_first().expect("it fired");
    assert!(first.starts_with("2.0"), "{first}");
    assert!(
        first.ends_with("f1.1 break kill [s1] s1 signal 9"),
        "{first}"
    );
    assert!(others[0].starts_with("2.3"), "{others:#?}");
    assert!(others[0].contains("f2.1 break pause [s3]"), "{others:#?}");
    assert!(others[2].starts_with("3.3"), "{others:#?}");
    let never = actions.last().expect("it is recorded");
    assert!(never.contains("f3.1"), "{actions:#?}");
    assert!(never.contains("error"), "{actions:#?}");
}

#[test]
fn fault_waits_for_another_fault_and_for_recovered_servers() {
    let plan = parse_plan(
        "[{at: 1s, as: ann, say: a}, {at: 20s, as: ann, say: bye}]",
        "[{at: 1s, kill: s3, restart_after: 2s}, \
         {when: {after: f1, and: 500ms}, kill: \"s1,s2\", restart_after: 1s}, \
         {when: {ready: s1}, for: 1s, pause: s3}, \
         {when: {ready: all}, for: 1s, pause: s2}, \
         {at: 9s, restart: s3}, \
         {when: {after: f5}, for: 1s, pause: s1}]",
    );
    assert_eq!(
        actions(&plan, &mut FakeBackend::new(&plan)),
        [
            "1s f1.1 break kill [s3] s3 signal 9",
            "3s f1.1 heal start [s3] s3 up",
            "3s f4.1 break pause [s2] s2 paused",
            "3.5s f2.1 break kill [s1 s2] s1 signal 9, s2 signal 9",
            "4s f4.1 heal resume []",
            "4.5s f2.1 heal start [s1 s2] s1 up, s2 up",
            "4.5s f3.1 break pause [s3] s3 paused",
            "5.5s f3.1 heal resume [s3] s3 resumed",
            "9s f5.1 break stop [s3] s3 exit 0",
            "9s f5.1 heal start [s3] s3 up",
            "9s f6.1 break pause [s1] s1 paused",
            "10s f6.1 heal resume [s1] s1 resumed",
        ]
    );
}

#[test]
fn events_before_the_arming_do_not_count_even_if_they_are_observed_after_it() {
    // Each action takes a second, so the events from 1 s to 2 s are observed after the arming.
    for (event, expected) in [
        ("acked: 1", "6."),
        ("leader_changed: 1", "5."),
        ("ready: s3", "7s"),
    ] {
        let text = format!(
            "version: 1\nsystem: etcd\ncluster: {{servers: 3}}\nsettle: 1s\n\
            traffic: [{{at: 500ms, as: ann, write: {{x: 1}}}}, {{at: 3s, as: ann, read: x}}, {{at: 9s, as: ann, read: x}}]\n\
            faults: [{{at: 1s, pause: s2}}, {{when: {{{event}, from: 1500ms}}, kill: s2}}]\n"
        );
        let plan =
            plan::parse(Path::new("test.yaml"), &text).unwrap_or_else(|errors| panic!("{errors}"));
        let mut fake = FakeBackend::new(&plan);
        fake.apply_latency = Duration::from_secs(1);
        for (at, observation) in [
            leader("s1", 100),
            readiness("s3", false, 200),
            leader("s3", 1100),
            readiness("s3", true, 1200),
            ok_response(0, 1300),
            readiness("s3", false, 4000),
            leader("s1", 5100),
            ok_response(1, 6100),
            readiness("s3", true, 7000),
        ] {
            fake.schedule(at, observation);
        }
        let actions = actions(&plan, &mut fake);
        assert!(actions[1].starts_with(expected), "{event}: {actions:#?}");
    }
}

#[test]
fn an_event_after_until_fires_nothing() {
    for (until, fires) in [("2900ms", false), ("3100ms", true)] {
        let text = format!(
            "version: 1\nsystem: etcd\ncluster: {{servers: 3}}\nsettle: 1s\n\
            traffic: [{{at: 9s, as: ann, read: x}}]\n\
            faults: [{{when: {{leader_changed: 1, until: {until}}}, kill: s2}}]\n"
        );
        let plan =
            plan::parse(Path::new("test.yaml"), &text).unwrap_or_else(|errors| panic!("{errors}"));
        let mut fake = FakeBackend::new(&plan);
        for (at, observation) in [leader("s1", 100), leader("s3", 3000)] {
            fake.schedule(at, observation);
        }
        let actions = actions(&plan, &mut fake);
        assert_eq!(actions[0].contains("s2"), fires, "{actions:#?}");
        assert!(
            actions[0].starts_with(if fires { "3" } else { "2.9" }),
            "{actions:#?}"
        );
    }
}

#[test]
fn a_stopped_server_is_not_ready_before_its_restart() {
    let text = "version: 1\nsystem: etcd\ncluster: {servers: 3}\nsettle: 1s\n\
        traffic: [{at: 9s, as: ann, read: x}]\n\
        faults: [{at: 1s, pause: s2}, {at: 1500ms, stop: s3, restart_after: 3s}, {when: {ready: s3}, kill: s2}]\n";
    let plan =
        plan::parse(Path::new("test.yaml"), text).unwrap_or_else(|errors| panic!("{errors}"));
    let mut fake = FakeBackend::new(&plan);
    fake.apply_latency = Duration::from_secs(1);
    for (at, observation) in [1200, 2500, 4000, 7000].map(|ms| readiness("s3", true, ms)) {
        fake.schedule(at, observation);
    }
    let actions = actions(&plan, &mut fake);
    assert!(actions[3].starts_with("7s f3.1"), "{actions:#?}");
}

#[test]
fn a_server_is_not_ready_while_one_of_its_processes_is_due_to_restart() {
    for (outage, expected) in [
        ("restart_after: 3s}", "4.5s"),
        ("}, {at: 4s, restart: s2/sentinel}", "4.5s"),
        (
            "}, {when: {after: f1, and: 1500ms}, restart: s2/sentinel}",
            "4.5s",
        ),
        ("}", "2.5s"),
        ("}, {at: 4s, restart: s3}", "2.5s"),
        ("}, {when: {after: late}, restart: s2/sentinel}", "2.5s"),
    ] {
        for event in ["ready: s2", "after: f1"] {
            let text = format!(
                "version: 1\nsystem: redis\ncluster: {{servers: 3}}\nsettle: 1s\n\
                traffic: [{{at: 0s, for: 9s, load: {{clients: 1}}}}]\n\
                faults: [{{at: 2s, restart: s2/redis}}, {{name: late, when: {{{event}}}, pause: s1, for: 1s}}, \
                {{at: 1s, kill: s2/sentinel, {outage}]\n"
            );
            let plan = plan::parse(Path::new("test.yaml"), &text)
                .unwrap_or_else(|errors| panic!("{errors}"));
            let mut fake = FakeBackend::new(&plan);
            for (at, observation) in [2500, 4500].map(|ms| readiness("s2", true, ms)) {
                fake.schedule(at, observation);
            }
            let actions = actions(&plan, &mut fake);
            let expected = format!("{expected} late.1 break");
            assert!(
                actions.iter().any(|it| it.starts_with(&expected)),
                "{outage}, {event}: {actions:#?}"
            );
        }
    }
}

#[test]
fn a_fault_that_has_waited_selects_the_current_leader() {
    let text = "version: 1\nsystem: etcd\ncluster: {servers: 3}\nsettle: 1s\n\
        traffic: [{at: 9s, as: ann, read: x}]\nfaults: [{at: 1s, pause: s3}, {at: 1s, kill: leader}]\n";
    let plan =
        plan::parse(Path::new("test.yaml"), text).unwrap_or_else(|errors| panic!("{errors}"));
    let mut fake = FakeBackend::new(&plan);
    fake.apply_latency = Duration::from_secs(1);
    for (at, observation) in [leader("s1", 100), leader("s2", 1500)] {
        fake.schedule(at, observation);
    }
    let actions = actions(&plan, &mut fake);
    assert!(
        actions[1].starts_with("2s f2.1 break kill [s2]"),
        "{actions:#?}"
    );
}
