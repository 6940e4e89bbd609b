//! Tests of orders of faults, saturating loads and operator actions.

use std::collections::BTreeSet;

use super::*;
use crate::explore::candidate::fault::{PlannedFault, Start};
use crate::explore::generate::traffic::Volume;
use crate::explore::review::reached;
use paxosctl_engine::fault::{FaultEffect, NodeSelector};
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::result::InconclusiveCause;
use paxosctl_engine::schedule::{self, ClusterView, injection_rng};

const ACTIONS: &str = "leader: {run: probe}, do: {promote: promote, defrag: {run: defrag, safe: any}, \
    resign: {run: resign, safe: leader}, remove: {run: remove, safe: any, membership: remove}, \
    add: {run: add, membership: add}}";

/// The orders of a run in which s1 always leads, and every fault fires as planned.
fn orders_of(plan: &Plan) -> BTreeSet<String> {
    let view = ClusterView {
        leader: Some("s1".to_owned()),
        ..ClusterView::from_plan(plan)
    };
    let mut result = result(plan, Outcome::Holds);
    for (row, fault) in result.faults.iter_mut().zip(&plan.faults) {
        let target = schedule::resolve(&fault.spec, &view, &mut injection_rng(1, &fault.id, 1));
        row.resolved = target.expect("a target").names();
        row.fired_at_us = micros(fault.at);
        row.healed_at_us = fault.lasts.map(|lasts| micros(fault.at + lasts));
    }
    reached::orders(plan, &result, FAILOVER)
}

fn saturating(explorer: &Explorer) -> Trial {
    (1..)
        .filter_map(|number| explorer.search(number))
        .find(|it| it.candidate.is_saturating)
        .expect("a trial")
}

fn trials_of(explorer: &Explorer, strategy: &'static str, runs: u64) -> Vec<Trial> {
    let trials = (1..=runs).filter_map(|number| explorer.search(number));
    trials
        .filter(|it| it.purpose == Purpose::Search(strategy))
        .collect()
}

#[test]
fn an_order_ignores_names_times_and_mild_faults() {
    let plan = parse(
        "version: 1\nsystem: etcd\ncluster: {servers: 3}\ntraffic: [{at: 0s, for: 20s, load: {clients: 1}}]\nfaults:
- {at: 0s, for: 19s, delay: {link: s1 -> s2, by: 5ms}}
- {at: 1s, kill: s1, restart_after: 2s}
- {at: 2s, for: 2s, partition: s2 | rest}
- {at: 6s, power_off: s3, restart_after: 3s}
- {at: 7s, for: 5s, partition: s1 | rest}",
    );
    assert_eq!(
        Vec::from_iter(orders_of(&plan)),
        ["3: kill a, cut b, restart a, heal b"]
    );
}

#[test]
#[ignore = "slow: full tier"]
fn costly_generated_orders_cover_every_size_and_interleaving() {
    let explorer = calibrated(built_in("etcd"), 1);
    let trials = trials_of(&explorer, "orders", 1500);
    let orders = trials
        .iter()
        .flat_map(|it| orders_of(&plan_of(&explorer, it)));
    let orders: BTreeSet<String> = orders.collect();
    assert!(orders.len() * 2 > trials.len(), "{}", orders.len());
    for expected in [
        "2: ",
        "4: ",
        "5: ",
        "3: hold a, pause a, resume a, release a",
        "3: cut a, pause a, resume a, heal a",
        "3: kill a, kill b, restart a",
        "3: kill a, kill b, restart b",
        "3: kill a, kill b, kill c, restart a",
    ] {
        assert!(
            orders.iter().any(|it| it.starts_with(expected)),
            "{expected}"
        );
    }
}

#[test]
fn data_that_is_too_large_to_read_lowers_the_load_and_is_no_suspicion() {
    let mut explorer = calibrated(described(3, ""), 1);
    let trial = saturating(&explorer);
    assert!(trial.body().contains("mix: {add: 1}"), "{}", trial.body());
    let plan = plan_of(&explorer, &trial);
    let mut result = result(&plan, Outcome::Holds);
    result.traffic.acked = 50_000;
    explorer.record(&trial, &plan, &result, trial.length(), false);
    assert!(explorer.profile.write_limit.current > 100_000);

    result.checks[0].outcome = Outcome::Inconclusive;
    result.checks[0].cause = Some(InconclusiveCause::FinalReads);
    let recorded = explorer.record(&trial, &plan, &result, trial.length(), false);
    assert_eq!(explorer.profile.write_limit.current, 25_000);
    assert!(explorer.report.evidence.suspicions.is_empty());
    let lighter = recorded.retry.expect("a repetition");
    record(&mut explorer, &lighter, |_| result.clone());
    assert_eq!(explorer.report.evidence.suspicions.len(), 1);
}

#[test]
fn only_safe_actions_run_and_the_others_are_reported() {
    let mut explorer = calibrated(described(3, ACTIONS), 1);
    for trial in (1..=100).filter_map(|number| explorer.search(number)) {
        for fault in plan_of(&explorer, &trial).faults {
            let Some(action) = fault.spec.action_name() else {
                continue;
            };
            assert!(!["promote", "add"].contains(&action), "{fault:?}");
            assert!(
                action != "resign" || fault.spec.selects(&NodeSelector::Leader),
                "{fault:?}"
            );
            assert_eq!(action == "remove", fault.lasts.is_some(), "{fault:?}");
        }
    }
    record_search(&mut explorer, 60, |plan| {
        // One fault after the other, so that no crash interrupts an action.
        let mut result = result(plan, Outcome::Holds);
        for (row, at_us) in result.faults.iter_mut().zip(1_000_000..) {
            (row.fired_at_us, row.healed_at_us) = (at_us, Some(at_us));
        }
        result
    });
    let never = (
        "actions never completed",
        "promote (not declared `safe`)".to_owned(),
    );
    assert_eq!(explorer.report.reach.lines().last(), Some(&never));
}

#[test]
fn actions_stay_within_a_spared_majority() {
    let keys = format!("survives: {{faults: [kill], spare: majority}}, {ACTIONS}");
    let explorer = calibrated(described(3, &keys), 1);
    for trial in trials_of(&explorer, "quiet", 120) {
        let plan = plan_of(&explorer, &trial);
        assert!(trial.candidate.actions() != ["remove"] || plan.faults.len() == 1);
        for (index, kind) in kinds_of(&plan).into_iter().enumerate().skip(1) {
            // A kill accompanies an action, and all else waits for the previous fault.
            let previous = &plan.faults[index
                - if kind == "kill" && plan.faults[index].when == plan.faults[index - 1].when {
                    2
                } else {
                    1
                }];
            let (fault, before) = (
                &trial.candidate.faults[index],
                &trial.candidate.faults[index - 1],
            );
            assert!(
                previous.id == plan.faults[index - 1].id
                    || (before.spec.action_name().is_some() && fault.spec.on == before.spec.on)
            );
            let after = plan::TriggerEvent::After(previous.id.clone());
            assert_eq!(plan.faults[index].when, Some(after.into()));
        }
    }
}

#[test]
fn stalls_never_accompany_a_fault_that_destroys_data() {
    let mut subject = described(3, "survives: [pause, wipe]");
    subject.is_simulated = true;
    let trials = trials_of(&calibrated(subject, 1), "destructive", 200);
    assert!(trials.len() > 5);
    assert!(trials.iter().all(|trial| !trial.body().contains("stalls")));
}

#[test]
fn every_plan_of_the_search_has_a_fault() {
    for servers in [1, 3] {
        let explorer = calibrated(described(servers, "survives: [kill, pause]"), 1);
        for trial in (1..=200).filter_map(|number| explorer.search(number)) {
            let faults = plan_of(&explorer, &trial).faults;
            assert!(!faults.is_empty(), "{}: {}", trial.name, trial.describe());
        }
    }
}

#[test]
fn a_digest_that_always_fails_after_an_action_prevents_a_pass() {
    let mut explorer = calibrated(described(3, ACTIONS), 1);
    record_search(&mut explorer, 100, |plan| {
        let defrag = FaultEffect::Step("defrag".to_owned());
        let outcome = match plan.faults.iter().any(|it| it.spec.effect() == defrag) {
            true => Outcome::Inconclusive,
            false => Outcome::Holds,
        };
        checked(plan, "converged", outcome, "")
    });
    let reasons = explorer.report.reasons().concat();
    assert!(
        reasons.contains("no run with `defrag` decided `converged`"),
        "{reasons}"
    );
}

#[test]
fn an_action_that_was_only_ever_interrupted_is_reported() {
    let mut explorer = calibrated(described(3, ACTIONS), 1);
    let mut trials = trials_of(&explorer, "quiet", 400).into_iter();
    let trial =
        trials.find(|it| it.candidate.actions() == ["defrag"] && it.body().contains("kill: "));
    // All faults of this result coincide on s1.
    record(&mut explorer, &trial.expect("a run"), |plan| {
        result(plan, Outcome::Holds)
    });
    let (_, never) = explorer.report.reach.lines().pop().expect("a line");
    assert!(never.contains("defrag (failed or met a crash"), "{never}");
    assert_eq!(explorer.report.kinds["do"].effective, 0);
}

#[test]
fn one_silent_saturating_run_is_a_suspicion_until_its_repetition_passes() {
    let mut explorer = calibrated(described(3, ""), 1);
    let trial = saturating(&explorer);
    let plan = plan_of(&explorer, &trial);
    let mut silent = result(&plan, Outcome::Holds);
    silent.faults[0].recovery_us = None;
    silent.faults[0].healed_at_us = Some(micros(trial.length() * 11 / 20));
    let recorded = explorer.record(&trial, &plan, &silent, trial.length(), false);
    assert_eq!(explorer.report.evidence.suspicions.len(), 1);
    let repetition = recorded.retry.expect("a repetition");
    record(&mut explorer, &repetition, |plan| {
        result(plan, Outcome::Holds)
    });
    assert!(explorer.report.evidence.suspicions.is_empty());
}

#[test]
fn a_cancelled_saturating_run_is_a_suspicion_if_it_had_long_been_silent() {
    for (cancelled_s, suspicions) in [(3, 0), (60, 1)] {
        let mut explorer = calibrated(described(3, ""), 1);
        let trial = saturating(&explorer);
        let plan = plan_of(&explorer, &trial);
        let mut silent = result(&plan, Outcome::Holds);
        silent.faults[0].recovery_us = None;
        silent.duration_us = cancelled_s * 1_000_000;
        silent.set_verdict(Verdict::Interrupted);
        explorer.record(&trial, &plan, &silent, trial.length(), false);
        assert_eq!(explorer.report.evidence.suspicions.len(), suspicions);
    }
}

#[test]
fn with_a_spared_majority_an_action_overlaps_only_faults_on_its_own_server() {
    let keys = "leader: {run: probe}, survives: {faults: [kill], spare: majority}, do: {a: {run: a, safe: any}, b: {run: b, safe: follower}}";
    let mut overlaps = 0;
    for trial in trials_of(&calibrated(described(3, keys), 1), "quiet", 60) {
        let awaited = |fault: &PlannedFault| match &fault.start {
            Start::When(when, _) => Some(when.cause.clone()),
            Start::At(_) | Start::Every(..) => None,
        };
        for pair in trial
            .candidate
            .faults
            .windows(2)
            .filter(|it| awaited(&it[0]) == awaited(&it[1]))
        {
            overlaps += 1;
            assert_eq!(pair[0].spec.on, pair[1].spec.on);
            assert!(
                pair[0]
                    .spec
                    .nodes()
                    .and_then(NodeSelector::single_name)
                    .is_some(),
                "{}",
                trial.body()
            );
        }
    }
    assert!(overlaps > 0);
}

#[test]
fn the_first_runs_of_the_search_try_every_safe_action() {
    let (_, started) = super::scheduler::explore(described(3, ACTIONS), [1, 3], 4, holds);
    let first = started
        .iter()
        .filter(|it| matches!(it.1.purpose, Purpose::Search(_)))
        .take(3);
    assert_eq!(
        BTreeSet::from_iter(first.flat_map(|it| it.1.candidate.actions())),
        ["defrag", "remove", "resign"].into()
    );
}

#[test]
fn only_heavy_runs_have_many_operations_for_each_fault() {
    let mut explorer = calibrated(built_in("etcd"), 1);
    explorer.profile.timing.after_crash = Some(Duration::from_secs(2));
    // The operations and the faults of the other runs, and of the heavy ones.
    let mut sums = [(0.0, 0); 2];
    for candidate in (1..80).filter_map(|number| Some(explorer.ordinary(number)?.candidate)) {
        let rate: f64 = candidate.loads.iter().map(|load| load.rate).sum();
        let sum = &mut sums[usize::from(candidate.volume == Volume::Heavy)];
        sum.0 += rate * candidate.length.as_secs_f64();
        sum.1 += candidate
            .faults
            .iter()
            .map(PlannedFault::firings)
            .sum::<u32>();
        assert!(
            candidate.loads[0].rate * candidate.pace >= 1.0,
            "{candidate:?}"
        );
    }
    let [usual, heavy] = sums.map(|(operations, faults)| operations / f64::from(faults));
    assert!(usual < 50.0 && heavy > 200.0, "{usual} {heavy}");
}

#[test]
fn most_runs_take_the_shortcuts_of_a_description_that_has_any() {
    let taken = |system| {
        let plans = search_plans(&calibrated(built_in(system), 1), 40);
        plans
            .iter()
            .filter(|plan| plan.cluster.takes_shortcuts)
            .count()
    };
    assert!((30..40).contains(&taken("postgres")));
    assert_eq!(taken("etcd"), 0);
}
