//! The calibration matrix of starts: every fault that starts a server, and every kind of operator action, against a correct
//! store and against each bug that shows afterwards.
//!
//! A bug must give the same verdict, from the same check, after every kind of start and operator action.

use super::*;
use crate::fault::{FaultEffect, HealPolicy, KINDS};

/// One fault for each declared kind that ends with a start, and for each action of the description.
fn faults() -> Vec<String> {
    let restarts = KINDS.iter().filter_map(|kind| match kind.default_effect() {
        FaultEffect::Restart => Some(format!("{}: s2", kind.name)),
        // The store has no disk that could fail.
        FaultEffect::Machine(_) => None,
        effect => (effect.heal_policy() == HealPolicy::StartsAgain)
            .then(|| format!("{}: s2, restart_after: 1s", kind.name)),
    });
    let plan = parse(SYSTEM, "").expect("it is valid");
    let system = plan.system.description().expect("a description");
    let actions = system
        .steps
        .keys()
        .filter(|name| system.operator.add_action() != Some(name));
    let actions = actions.map(|name| match system.operator.removes(name) {
        true => format!("do: {{{name}: s2}}, for: 2s"),
        false => format!("do: {{{name}: s2}}"),
    });
    let others = [
        "restart: {node: s2, program: kv2}",
        "do: {remove: s2}}, {at: 3s, do: {add: s2}",
    ]
    .map(str::to_owned);
    restarts
        .chain(actions)
        .chain(others)
        .map(|fault| format!("faults: [{{at: 1500ms, {fault}}}]"))
        .collect()
}

#[test]
fn each_bug_has_the_same_result_after_every_start_and_action() {
    let (faults, limit) = (faults(), "expect: {recovered_within: 4s}");
    assert!(faults.len() >= 12, "{faults:?}");
    for fault in faults {
        for (bug, expect, verdict, check) in [
            (None, limit, Verdict::Pass, None),
            (
                Some(Bug::Crashes),
                "",
                Verdict::Violated,
                Some("nodes-alive"),
            ),
            (
                Some(Bug::NeverReady),
                "",
                Verdict::Violated,
                Some("settled"),
            ),
            (
                Some(Bug::RejectsWrites),
                "",
                Verdict::Inconclusive,
                Some("traffic"),
            ),
            (
                Some(Bug::RejectsWrites),
                limit,
                Verdict::Violated,
                Some("recovered"),
            ),
        ] {
            let result = Store {
                bug,
                ..Store::default()
            }
            .run(SYSTEM, &format!("{fault}\n{expect}"));
            let first = result.reasons.first().and_then(|it| it.check());
            assert_eq!(
                (result.verdict, first),
                (verdict, check),
                "{fault} {bug:?}: {:?}",
                result.reason_texts()
            );
        }
    }
}

#[test]
fn an_absent_server_may_abort_only_where_the_description_says_so() {
    for (status, allowed, failing_starts, verdict) in [
        ("signal 15", &[][..], 1, Verdict::Pass),
        ("signal 9", &[], 0, Verdict::Pass),
        ("signal 9", &[], 1, Verdict::Violated),
        ("signal 6", &["add"], 0, Verdict::Violated),
        ("signal 6", &["remove"], 0, Verdict::Pass),
        ("signal 6", &["remove"], 1, Verdict::Violated),
        ("signal 6", &["remove", "add"], 1, Verdict::Pass),
        ("signal 11", &["remove", "add"], 0, Verdict::Violated),
    ] {
        let allow = |system: String, name| {
            system.replace(
                &format!("run: {name},"),
                &format!("run: {name}, may_abort: Yes,"),
            )
        };
        let system = allowed.iter().fold(SYSTEM.to_owned(), allow);
        let mut store = Store {
            status: Some(status),
            failing_starts,
            ..Store::default()
        };
        let result = store.run(&system, &format!("faults: [{REMOVAL}]"));
        assert_eq!(result.verdict, verdict, "{status} {allowed:?}");
        assert_eq!(result.json().contains("may_abort"), status == "signal 6");
    }
}

#[test]
fn arguments_that_a_shell_would_drop_are_an_error_where_they_are_needed() {
    for (start, forwards) in [
        ("sh -c 'exec kv'", false),
        ("env A=1 bash -ec 'kv'", false),
        ("sh -c 'kv $@'", false),
        ("sh -c 'kv $@' kv", true),
        ("sh kv.sh -c 1", true),
    ] {
        for key in ["start", "start: kv, restart"] {
            let system = SYSTEM.replace("start: kv", &format!("{key}: \"{start}\""));
            for (fault, is_needed) in [
                (REMOVAL, true),
                ("{at: 1s, do: {defrag: s1}}", true),
                ("{at: 1s, do: {remove: s1}}", false),
            ] {
                assert_eq!(
                    parse(&system, &format!("faults: [{fault}]")).is_ok(),
                    forwards || !is_needed,
                    "{system} {fault}"
                );
            }
        }
    }
}
