//! Servers that were never members join, as voters and as learners.

use super::*;

/// Runs the faults on three servers, of which only s1 is a member.
fn run_growth(store: &mut Store, faults: &str) -> RunResult {
    let actions =
        "do: {learn: {run: learn, membership: learner}, vote: {run: vote, membership: promote}, ";
    let system = SYSTEM.replace("do: {", actions);
    let mut plan = parse(&system, &format!("faults: [{faults}]")).expect("a plan");
    plan.cluster.members = Some(1);
    store.down.extend(plan.newcomers());
    store.absent.extend(plan.newcomers());
    store.run_plan(&plan)
}

/// Like [`run_growth`], with the expected verdict. Returns the backend's log.
#[track_caller]
fn grow(mut store: Store, faults: &str, verdict: Verdict) -> String {
    let result = run_growth(&mut store, faults);
    assert_eq!(
        result.verdict, verdict,
        "{:?} {:?}",
        result.reasons, store.log
    );
    store.log.join(", ")
}

#[test]
fn new_servers_join_one_at_a_time() {
    let log = grow(
        Store::default(),
        "{at: 1s, do: {add: \"s2,s3\"}}",
        Verdict::Pass,
    );
    assert_eq!(
        log,
        "1 add s2, 2 wipe s2, 2 start s2, 2 add s3, 3 wipe s3, 3 start s3"
    );
}

#[test]
fn a_promotion_waits_for_the_learner() {
    let log = grow(
        Store::default(),
        "{at: 1s, do: {learn: s2}}, {at: 1s, do: {vote: s2}}",
        Verdict::Pass,
    );
    assert_eq!(log, "1 learn s2, 2 wipe s2, 2 start s2, 2 vote s2");
}

#[test]
fn a_learner_restarts_after_a_fault() {
    let faults = "{at: 1s, do: {learn: s2}}, {at: 5s, kill: s2, restart_after: 1s}";
    assert!(grow(Store::default(), faults, Verdict::Pass).ends_with("5 kill s2, 6 start s2"));
}

#[test]
fn only_a_new_server_is_added_and_only_a_learner_promoted() {
    for fault in ["{at: 1s, do: {add: s1}}", "{at: 1s, do: {vote: s2}}"] {
        assert_eq!(grow(Store::default(), fault, Verdict::Inconclusive), "");
    }
}

#[test]
fn a_new_server_that_crashes_or_never_becomes_ready_is_a_violation() {
    let crashing = Store {
        failing_starts: 1,
        status: Some("signal 11"),
        ..Store::default()
    };
    let unready = Store {
        bug: Some(Bug::NeverReady),
        ..Store::default()
    };
    for store in [crashing, unready] {
        grow(store, "{at: 1s, do: {add: s2}}", Verdict::Violated);
    }
}

#[test]
fn readiness_is_not_demanded_if_the_quorum_may_need_a_server_that_never_started() {
    for (action, script, verdict) in [
        ("add", Some(FAILS), Verdict::Inconclusive),
        ("learn", Some(FAILS), Verdict::Violated),
        ("add", None, Verdict::Violated),
    ] {
        let store = Store {
            action: script,
            never_settles: true,
            ..Store::default()
        };
        grow(store, &format!("{{at: 1s, do: {{{action}: s2}}}}"), verdict);
    }
}

#[test]
fn a_violation_that_a_missing_quorum_may_explain_stays_visible() {
    let mut store = Store {
        action: Some(FAILS),
        never_settles: true,
        ..Store::default()
    };
    let result = run_growth(&mut store, "{at: 1s, do: {add: s2}}");
    let settled = result
        .checks
        .iter()
        .find(|check| check.property == "settled");
    let withdrawn = settled.and_then(|check| check.withdrawn.as_ref());
    assert_eq!(withdrawn.map(|verdict| verdict.violations.len()), Some(1));
}
