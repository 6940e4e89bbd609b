//! Tests of searches that continue an earlier one.

use std::collections::BTreeSet;

use super::claims::{as_planned, learn_from};
use super::scheduler::explore_with;
use super::sweeps::{explorer, pairs, surveyed, sweep};
use super::*;
use crate::explore::Ledger;

const CLAIM: &str = "survives: [kill, pause, partition, reset]";

fn saved(explorer: &mut Explorer) -> Ledger {
    explorer.record_pairs();
    Ledger::from_json(&explorer.ledger().json()).expect("valid")
}

fn successor(keys: &str, ledger: Ledger) -> Explorer {
    let mut explorer = Explorer::new(described(3, keys), 2, Some(FAILOVER));
    explorer.inherit(vec![ledger]);
    explorer
}

fn tried(runs: Vec<(Trial, Plan)>) -> BTreeSet<(String, &'static str)> {
    runs.iter().flat_map(|(trial, _)| pairs(trial)).collect()
}

#[test]
fn a_search_goes_on_with_the_untried_pairs_and_inherits_no_evidence() {
    let mut first = explorer(CLAIM);
    let earlier = tried(sweep(&mut first, 4, false, as_planned));
    let mut second = successor(CLAIM, saved(&mut first));
    assert_eq!(
        second.report,
        Explorer::new(described(3, CLAIM), 2, Some(FAILOVER)).report
    );
    second = surveyed(second);
    let later = tried(sweep(&mut second, 7, false, as_planned));
    assert_eq!(earlier.union(&later).count(), 16, "{earlier:?} {later:?}");
    second.record_pairs();
    let counts = second.report.pairs.expect("pairs");
    assert_eq!((counts.tried, counts.new), (16, 16 - earlier.len() as u64));
}

#[test]
fn merged_shards_count_each_pair_once() {
    let mut all = BTreeSet::new();
    let ledgers = [1, 2].map(|number| {
        let mut shard = explorer(CLAIM);
        shard.report.shard = Some([number, 2]);
        all.extend(tried(sweep(&mut shard, 3, false, as_planned)));
        saved(&mut shard)
    });
    let mut report = explorer(CLAIM).report;
    Ledger::union(ledgers.into())
        .expect("ledgers")
        .summarize_in(&mut report);
    assert_eq!(
        report.pairs.map(|counts| (counts.tried, counts.known)),
        Some((all.len() as u64, 16))
    );
}

#[test]
fn an_event_is_forgotten_once_enough_runs_have_lacked_it() {
    let ledger = saved(&mut explorer(CLAIM));
    for (runs, is_kept) in [(2, true), (3, false)] {
        let mut second = successor(CLAIM, ledger.clone());
        for _ in 0..runs {
            let trial = second.baseline();
            let plan = plan_of(&second, &trial);
            learn_from(&mut second, &trial, &plan, &as_planned(&plan));
        }
        let text = saved(&mut second).json();
        assert!(
            text.contains("wal") && text.contains("after-kill") == is_kept,
            "{text}"
        );
    }
}

#[test]
fn a_failing_plan_is_repeated_until_it_fails_again_or_has_passed_three_times() {
    let mut first = explorer(CLAIM);
    let (_, failing) =
        sweep(&mut first, 1, false, |plan| result(plan, Outcome::Violated)).remove(0);
    let ledger = saved(&mut first);
    for (outcomes, verdict) in [
        (&[Outcome::Holds, Outcome::Violated][..], 1),
        (&[Outcome::Holds; 3], 0),
    ] {
        let mut second = successor(CLAIM, ledger.clone());
        let mut next = second.inherited_trials().pop();
        for outcome in outcomes {
            let trial = next.expect("a repetition");
            let plan = plan_of(&second, &trial);
            assert_eq!(
                (emit::Parts::of(&plan).faults, plan.settle),
                (emit::Parts::of(&failing).faults, failing.settle)
            );
            next = second
                .record(
                    &trial,
                    &plan,
                    &result(&plan, *outcome),
                    trial.length(),
                    false,
                )
                .retry;
        }
        assert!(next.is_none());
        assert_eq!(
            (
                second.report.violations().count(),
                second.ledger().failing.len()
            ),
            (verdict, verdict)
        );
    }
    let mut narrower = successor("survives: [pause]", ledger);
    assert!(narrower.inherited_trials().is_empty());
    assert!(narrower.report.notes.concat().contains("is not repeated"));
}

#[test]
fn the_ledger_of_another_system_or_version_is_not_inherited() {
    let ledger = saved(&mut explorer(CLAIM));
    let mut other = Explorer::new(built_in("etcd"), 1, None);
    other.inherit(vec![ledger.clone()]);
    assert!(
        other.ledger().events.is_empty() && other.report.notes.concat().contains("starts afresh")
    );
    let mut own = Explorer::new(described(3, CLAIM), 2, Some(FAILOVER));
    own.inherit(vec![other.ledger().clone(), ledger.clone()]);
    assert_eq!(own.ledger().events, ledger.events);
    let newer = ledger.json().replace("\"version\":1", "\"version\":2");
    assert_eq!(
        Ledger::from_json(&newer),
        Err("it has version 2, not 1".to_owned())
    );
}

/// The ledger of a search whose only sweep was violated.
fn with_failing_plan(mut explorer: Explorer) -> Ledger {
    sweep(&mut explorer, 1, false, |plan| RunResult {
        faults: as_planned(plan).faults,
        ..result(plan, Outcome::Violated)
    });
    saved(&mut explorer)
}

#[test]
fn an_inherited_plan_has_the_limits_and_forbidden_events_of_the_new_search() {
    let mut first = explorer(CLAIM);
    let forbidding = "version: 1\nsystem: etcd\nworkload: register\ncluster: {servers: 3}\nforbid: [panic]\ntraffic: [{at: 0s, for: 1s, load: {clients: 1}}]";
    let forbidding =
        paxosctl_engine::plan::parse(Path::new("plan.yaml"), forbidding).expect("valid");
    first.profile.subject.base.events = forbidding.events;
    let ledger = with_failing_plan(first);
    assert!(ledger.json().contains("forbid"));
    let mut second = successor(CLAIM, ledger);
    second.profile.timing.start_limit = Duration::from_secs(300);
    let trial = second.inherited_trials().remove(0);
    let plan = plan_of(&second, &trial);
    assert_eq!(plan.settle, Duration::from_secs(300));
    assert!(!plan.source.contains("forbid"), "{}", plan.source);
}

#[test]
fn a_shard_repeats_the_plans_that_it_found() {
    let mut first = explorer(CLAIM);
    first.report.shard = Some([3, 4]);
    let ledger = with_failing_plan(first);
    for (shard, plans) in [
        ([3, 4], 1),
        ([1, 4], 0),
        ([1, 2], 1),
        ([2, 2], 0),
        ([1, 1], 1),
    ] {
        let mut second = Explorer::new(described(3, CLAIM), 2, Some(FAILOVER));
        second.report.shard = Some(shard);
        second.inherit(vec![ledger.clone()]);
        assert_eq!(second.inherited_trials().len(), plans, "{shard:?}");
    }
}

#[test]
fn a_plan_that_was_not_repeated_or_not_triggered_gets_a_note() {
    let ledger = with_failing_plan(explorer(CLAIM));
    let mut hurried = successor(CLAIM, ledger.clone());
    assert_eq!(saved(&mut hurried).failing.len(), 1);
    assert!(
        hurried
            .report
            .notes
            .concat()
            .contains("no time was left to repeat")
    );
    for has_effect in [true, false] {
        let mut second = successor(CLAIM, ledger.clone());
        let mut next = second.inherited_trials().pop();
        while let Some(trial) = next {
            let plan = plan_of(&second, &trial);
            let mut result = as_planned(&plan);
            result.faults.last_mut().expect("an aim").bit = has_effect;
            next = (second.record(&trial, &plan, &result, trial.length(), false)).retry;
        }
        second.record_pairs();
        let notes = second.report.notes.concat();
        assert_eq!(
            notes.contains("1 fault of it no longer took effect"),
            !has_effect,
            "{notes}"
        );
        assert!(!notes.contains("no time was left"), "{notes}");
    }
}

#[test]
fn a_ledger_keeps_the_text_of_its_targets_and_commands() {
    for target in ["leader", "follower", "servers", "s2", "s1,s3"] {
        let event = r#"{"command":["ends","order"]}"#;
        let fault =
            format!(r#"{{"kind":"kill","target":"{target}","at":0.0,"lasts":1.0,"ready":0.5}}"#);
        let text = format!(
            r#"{{"version":1,"events":[[{event},{{"stimuli":[{{"faults":[{fault}]}}]}}]]}}"#
        );
        let saved = Ledger::from_json(&text).expect("a ledger").json();
        assert!(saved.contains(event) && saved.contains(&fault), "{saved}");
    }
}

#[test]
fn a_file_pattern_that_no_plan_can_have_is_neither_inherited_nor_learned() {
    let text = r#"{"version":1,"system":"kv","events":[[{"file":["syncs","../x"]},{}],[{"file":["syncs","wal"]},{}]]}"#;
    let mut explorer = Explorer::new(described(3, ""), 1, Some(FAILOVER));
    explorer.inherit(vec![Ledger::from_json(text).expect("a ledger")]);
    let mut vocabulary = Vocabulary::default();
    vocabulary.add_file_operations("syncs", "a[", 1);
    explorer.learn(&explorer.baseline(), vocabulary);
    let events = explorer.ledger().events.keys().map(ToString::to_string);
    assert_eq!(Vec::from_iter(events), ["syncs `wal`"]);
}

#[test]
fn a_search_of_the_same_system_does_not_wait_for_the_failover_time_but_measures_it_again() {
    let search = |keys: &str, ledgers: Vec<Ledger>, failover: u64| {
        let mut explorer = Explorer::new(described(3, keys), 1, None);
        explorer.inherit(ledgers);
        let started = explore_with(&mut explorer, [failover, 60], 4, holds, |_, _, _| {
            Vocabulary::default()
        });
        let is_measurement = |(_, trial): &&(Duration, Trial)| trial.measures_failover();
        let measured = started
            .iter()
            .find(is_measurement)
            .expect("a measurement")
            .0;
        let screened = started
            .iter()
            .find(|(_, trial)| trial.purpose == Purpose::Screening);
        let has_waited = screened.expect("a screening").0 > measured;
        (
            saved(&mut explorer),
            has_waited,
            explorer.report.failover_us,
        )
    };
    let (ledger, has_waited, _) = search(CLAIM, Vec::new(), 1);
    assert!(has_waited);
    let (_, has_waited, failover_us) = search(CLAIM, vec![ledger.clone()], 2);
    assert_eq!((has_waited, failover_us), (false, Some(2_000_000)));
    assert!(search("survives: [process, partition]", vec![ledger], 1).1);
}
