//! Tests of plan shrinking, with oracles whose failure conditions are known.

use std::cell::Cell;

use paxosctl_engine::fault::{FaultEffect, Selector};
use paxosctl_engine::fnv::fnv1a;
use paxosctl_engine::plan::{Fault, Plan, TrafficAction};
use paxosctl_search::shrink::{Budget, Oracle, ShrinkAttempt, ShrinkResult, StopReason, shrink};
use proptest::prelude::*;

use crate::support::random_plans::plans;
use crate::support::read::read;
use crate::support::smaller::smaller;

const SEED: u64 = 7;

fn budget() -> Budget<'static> {
    Budget {
        runs: 100_000,
        seeds: 1,
        stop: &|| false,
    }
}

fn shrink_plan(plan: &Plan, oracle: &mut dyn Oracle) -> ShrinkResult {
    shrink(plan, SEED, &budget(), oracle, &mut |_| {})
}

/// Shrinks a plan with these faults under the predicate `fails`, keeping the cluster's size, and returns the remaining
/// faults as text.
fn shrunk_faults(faults: &str, fails: impl Fn(&[Fault]) -> bool) -> Vec<String> {
    let plan = read(&format!(
        "version: 1\ncluster: {{servers: 5, clients: [ann, bob]}}\ntraffic: [{{at: 60s, as: ann, say: x}}]\nfaults:\n{faults}"
    ));
    let five = |plan: &Plan| plan.cluster.servers == 5 && plan.cluster.clients.len() == 2;
    let shrunk = shrink_plan(&plan, &mut |plan: &Plan, _: u64| {
        five(plan) && fails(&plan.faults)
    });
    assert_eq!(shrunk.ending, StopReason::Minimal);
    let lines = shrunk.plan.source.lines();
    let lines = lines.skip_while(|line| *line != "faults:").skip(1);
    let lines = lines.take_while(|line| line.starts_with("  - "));
    lines
        .map(|line| line.trim_start_matches("  - ").to_owned())
        .collect()
}

fn is_kill(fault: &Fault) -> bool {
    fault.spec.effect() == FaultEffect::Kill
}

const STORM: &str = "
version: 1
name: storm
cluster: {servers: 5, first_leader: s3, clients: [ann, bob, cy]}
traffic:
  - {at: 500ms, for: 30s, load: {clients: 8, rate: 120.5/s, arrivals: poisson, bytes: 16..512}}
  - {at: 1s, every: 1s, times: 28, as: ann, say: still there?}
  - {at: 2s, as: bob, say: hello, seen_by: all, within: 2s}
  - {at: 3s, join: dee}
  - {at: 4s, as: dee, say: hello}
  - {at: 29.5s, as: cy, say: done, seen_by: all}
faults:
  - {at: 1.5s, for: 2s, pause: follower}
  - {at: 2.345s, every: 4s, times: 3, kill: \"leader,s2\", restart_after: 1.5s}
  - {at: 6s, for: 2s, name: cut, partition: \"s2,leader | rest\"}
  - {at: 15s, for: 3.3s, partition: \"s4,s1,ann | s2,s3 | s5\"}
  - {at: 16s, for: 3s, delay: {link: \"leader <-> rest\", by: 20ms, jitter: 3ms}}
  - {at: 20s, for: 8s, name: more, random: {every: 300ms..900ms}}
settle: 20s
expect: {acked: 100%, converged_within: 5s, no_ack_during: [cut], rerouted: [bob]}
";

/// Fails if a kill is followed by a partition that names s1, in a cluster of at least three servers.
fn is_cut_after_kill(plan: &Plan, _seed: u64) -> bool {
    let kills = plan.faults.iter().filter(|fault| is_kill(fault));
    let Some(first) = kills.map(|fault| fault.at).min() else {
        return false;
    };
    let cuts = plan.faults.iter().filter(|fault| {
        matches!(fault.spec.on, Selector::Partition(_)) && fault.spec.to_string().contains("s1")
    });
    plan.cluster.servers >= 3 && cuts.into_iter().any(|fault| fault.at > first)
}

#[test]
fn a_kill_and_a_later_cut_are_all_that_is_left_of_a_storm() {
    let shrunk = shrink_plan(&read(STORM), &mut is_cut_after_kill);
    assert_eq!(
        shrunk.plan.source,
        "\
version: 1
name: storm
seed: 7
cluster:
  servers: 3
  clients: [ann]
traffic:
  - {at: 100ms, as: ann, say: \"still there?\"}
faults:
  - {at: 0s, kill: s1}
  - {at: 100ms, partition: \"s1 | rest\"}
settle: 5s
"
    );
    assert_eq!(shrunk.ending, StopReason::Minimal);
    assert_eq!(shrunk.log.len() as u32, shrunk.kept);
    assert_eq!(
        shrunk.log[0],
        "without 8 faults, more.4 to more.11: still fails"
    );
    assert!(shrunk.tried < 120, "{}", shrunk.tried);
    assert_eq!(read(&shrunk.plan.source).faults, shrunk.plan.faults);
    let again = shrink_plan(&shrunk.plan, &mut is_cut_after_kill);
    assert_eq!((again.ending, again.kept), (StopReason::Minimal, 0));
    assert_eq!(again.plan, shrunk.plan);
}

#[test]
fn shrinking_is_deterministic() {
    let tried = || {
        let mut tried = Vec::new();
        let mut progress =
            |attempt: &ShrinkAttempt| tried.push((attempt.what.to_owned(), attempt.fails));
        let plan = read(STORM);
        shrink(
            &plan,
            SEED,
            &budget(),
            &mut is_cut_after_kill,
            &mut progress,
        );
        tried
    };
    assert_eq!(tried(), tried());
}

#[test]
#[ignore = "slow: full tier"]
fn stops_on_budget_with_a_plan_that_still_fails() {
    let plan = read(STORM);
    for runs in [1, 2, 10, 30] {
        let calls = Cell::new(0);
        let mut oracle = |plan: &Plan, seed: u64| {
            calls.set(calls.get() + 1);
            is_cut_after_kill(plan, seed)
        };
        let limited = Budget { runs, ..budget() };
        let shrunk = shrink(&plan, SEED, &limited, &mut oracle, &mut |_| {});
        assert_eq!((shrunk.tried, calls.get()), (runs, runs));
        assert_eq!(shrunk.ending, StopReason::OutOfRuns);
        assert!(is_cut_after_kill(&shrunk.plan, shrunk.seed));

        calls.set(0);
        let stopped = Budget {
            stop: &|| calls.get() >= runs,
            ..budget()
        };
        let shrunk = shrink(&plan, SEED, &stopped, &mut oracle, &mut |_| {});
        assert_eq!((shrunk.tried, shrunk.ending), (runs, StopReason::Stopped));
    }
}

#[test]
fn unreproducible_failure_is_not_shrunk() {
    let plan = read(STORM);
    let shrunk = shrink_plan(&plan, &mut |_: &Plan, _: u64| false);
    assert_eq!(shrunk.ending, StopReason::NotReproduced);
    assert_eq!((shrunk.tried, shrunk.kept), (1, 0));
    assert!(shrunk.plan.faults.len() > plan.faults.len());
}

#[test]
fn smaller_plan_may_need_another_seed() {
    let plan = read(STORM);
    let mut oracle = |plan: &Plan, seed: u64| {
        plan.faults.iter().any(is_kill) && seed == if plan.faults.len() > 5 { SEED } else { 3 }
    };
    let shrunk = shrink_plan(&plan, &mut oracle);
    assert_eq!((shrunk.plan.faults.len(), shrunk.seed), (6, SEED));
    let more = Budget {
        seeds: 4,
        ..budget()
    };
    let shrunk = shrink(&plan, SEED, &more, &mut oracle, &mut |_| {});
    assert_eq!((shrunk.plan.faults.len(), shrunk.seed), (1, 3));
    assert_eq!(shrunk.plan.seed, Some(3));
}

#[test]
fn nodes_that_the_oracle_reports_hit_are_tried_first() {
    /// Records the failing faults that were tried.
    struct RecordingOracle(Vec<String>);
    impl Oracle for RecordingOracle {
        fn fails(&mut self, plan: &Plan, _seed: u64) -> bool {
            let fails = plan.cluster.servers == 3 && plan.faults.len() == 1;
            if fails {
                self.0.push(plan.faults[0].spec.to_string());
            }
            fails
        }
        fn hit(&self, fault: &str) -> Vec<String> {
            assert_eq!(fault, "f1");
            vec!["s2".to_owned()]
        }
    }
    let plan = read(
        "version: 1\ncluster: {servers: 3, clients: [ann]}\ntraffic: [{at: 0s, as: ann, say: x}]\nfaults: [{at: 0s, kill: leader}]\n",
    );
    let mut oracle = RecordingOracle(Vec::new());
    shrink_plan(&plan, &mut oracle);
    oracle.0.dedup();
    assert_eq!(oracle.0, ["kill leader", "kill s2"]);
}

#[test]
fn selectors_become_as_simple_as_the_failure_allows() {
    let with = |faults: &str, part: &str| -> Vec<String> {
        shrunk_faults(&format!("  - {{at: 0s, {faults}}}\n"), |faults| {
            faults
                .iter()
                .any(|fault| fault.spec.to_string().contains(part))
        })
    };
    for (fault, part, left) in [
        ("kill: leader", "kill", "{at: 0s, kill: s1}"),
        ("kill: servers", "kill", "{at: 0s, kill: s1}"),
        ("kill: [leader, s3, balancer]", "s3", "{at: 0s, kill: s3}"),
        ("pause: \"s1,s2,s4\"", "s4", "{at: 0s, pause: s4}"),
        (
            "every: 3s, times: 7, restart: random(3)",
            "restart",
            "{at: 0s, restart: s1}",
        ),
        (
            "partition: \"s1,s2 | s3,bob | s4 | s5\"",
            "bob",
            "{at: 0s, partition: \"bob | s5\"}",
        ),
        (
            "partition: \"leader,s2 -> rest\"",
            "->",
            "{at: 0s, partition: \"s1 -> rest\"}",
        ),
        (
            "for: 3s, partition: halves",
            "partition",
            "{at: 0s, partition: \"s1 | rest\"}",
        ),
        ("isolate: leader", "isolate", "{at: 0s, isolate: s1}"),
        (
            "for: 2s, delay: {link: \"leader <-> rest\", by: 23ms, jitter: 9ms, distribution: pareto, probability: 3%, side: receive, kinds: [commit, learn]}",
            "commit",
            "{at: 0s, delay: {link: \"s1->s2\", by: 20ms, kinds: commit}}",
        ),
        (
            "duplicate: {link: s1<->s2, copies: 4}",
            "duplicate",
            "{at: 0s, duplicate: {link: \"s1->s2\"}}",
        ),
        (
            "slow_disk: {node: followers, by: 30ms, jitter: 20ms, probability: 20%}",
            "±",
            "{at: 0s, slow_disk: {node: s2, by: 30ms, jitter: 20ms}}",
        ),
        (
            "disk_full: {node: s2, after: 1MiB}",
            "full",
            "{at: 0s, disk_full: s2}",
        ),
        (
            "mode: {\"s1,s3\": d, s2: s:1}",
            "s3",
            "{at: 0s, mode: {s3: \"d:0\"}}",
        ),
        (
            "torn_write: random(1), restart_after: 3s",
            "torn",
            "{at: 0s, torn_write: s1}",
        ),
        ("wipe: \"follower,leader\"", "wipe", "{at: 0s, wipe: s2}"),
    ] {
        assert_eq!(with(fault, part), [left], "{fault}");
    }
}

#[test]
fn shape_becomes_explicit_groups() {
    // The seed chooses the groups, so only their sizes identify the shape.
    let groups = |fault: &Fault| -> Vec<usize> {
        let description = fault.spec.to_string();
        match description.strip_prefix("partition ") {
            Some(groups) if groups.contains('|') => {
                let sizes = groups.split('|').map(|group| group.split(',').count());
                sizes.collect()
            }
            _ => Vec::new(),
        }
    };
    for (shape, sizes) in [("bridge", [2, 2]), ("halves", [3, 2])] {
        let left = shrunk_faults(&format!("  - {{at: 0s, partition: {shape}}}\n"), |faults| {
            faults.iter().any(|fault| {
                fault.spec.to_string() == format!("partition {shape}") || groups(fault) == sizes
            })
        });
        assert!(left[0].contains(" | "), "{left:?}");
    }
}

#[test]
fn times_become_short_and_round() {
    let left = shrunk_faults(
        "  - {at: 7.345s, for: 8.917s, pause: s1}\n  - {at: 12.021s, for: 5.3s, isolate: s2}\n",
        |faults| match faults {
            [one, other] => {
                let ends = |fault: &Fault| Some(fault.at + fault.lasts?);
                ends(one) > Some(other.at)
                    && ends(other) > ends(one)
                    && other.at.as_millis() >= one.at.as_millis() + 1234
            }
            _ => false,
        },
    );
    assert_eq!(
        left,
        [
            "{at: 0s, for: 1.32s, pause: s1}",
            "{at: 1.3s, for: 100ms, partition: \"s1 | rest\"}"
        ]
    );
}

#[test]
fn loads_become_small() {
    let plan = read(
        "version: 1\ncluster: {servers: 3, clients: [ann, bob]}\ntraffic:
  - {at: 1s, for: 9s, load: {clients: 3}}
  - {at: 2s, for: 20s, load: {clients: 90, rate: 300/s, arrivals: poisson, burst: {of: 50, every: 2s}, bytes: 1KiB..2KiB, mix: {send: 2, read: 5}}}
  - {at: 3s, for: 9s, load: {clients: 3}}
faults: [{at: 5s, pause: load2}]\n",
    );
    let load = |plan: &Plan| {
        plan.traffic.iter().find_map(|traffic| match &traffic.what {
            TrafficAction::Load { load, .. } if load.mix.read > 0 => Some(load.clone()),
            _ => None,
        })
    };
    let mut oracle = |plan: &Plan, _: u64| {
        load(plan)
            .is_some_and(|load| load.clients >= 13 && load.rate > Some(41.0) && load.bytes.1 > 70)
            && plan
                .faults
                .iter()
                .any(|fault| fault.spec.to_string().contains("load"))
    };
    let shrunk = shrink_plan(&plan, &mut oracle);
    let lines: Vec<&str> = shrunk.plan.source.lines().collect();
    assert_eq!(
        lines[3..],
        [
            "cluster:",
            "  servers: 1",
            "traffic:",
            "  - {at: 0s, for: 100ms, load: {clients: 13, rate: 42/s, bytes: 1KiB, mix: {send: 2, read: 5}}}",
            "faults:",
            "  - {at: 0s, pause: load1}",
            "settle: 5s",
        ]
    );
}

#[test]
fn named_servers_are_renumbered_to_shrink_the_cluster() {
    let plan = read(
        "version: 1\ncluster: {servers: 7, clients: [ann]}\ntraffic: [{at: 2s, as: ann, say: x, learned: [{by: \"s6,s7\", within: 1s}]}]\nfaults: [{at: 0s, partition: \"s7,s6 | s1\"}, {at: 1s, kill: s4}]\n",
    );
    let mut oracle = |plan: &Plan, _: u64| {
        plan.cluster.servers >= 5
            && plan.faults.len() == 2
            && plan.faults[0].spec.to_string().split(',').count() == 2
    };
    let shrunk = shrink_plan(&plan, &mut oracle);
    let description: Vec<String> = shrunk
        .plan
        .faults
        .iter()
        .map(|fault| fault.spec.to_string())
        .collect();
    assert_eq!(description, ["partition s3,s2 | s1", "kill s4"]);
    assert_eq!(shrunk.plan.cluster.servers, 5);
}

/// A family of failure conditions, monotone and not, selected by `which`.
fn fails_by_rule(which: u64, plan: &Plan) -> bool {
    let kinds = plan.faults.iter().map(|fault| {
        let description = fault.spec.to_string();
        fnv1a(description.split(' ').next().unwrap_or_default().bytes()) % 4
    });
    let kinds: Vec<u64> = kinds.collect();
    let says = plan
        .traffic
        .iter()
        .filter(|traffic| matches!(traffic.what, TrafficAction::Say { .. }));
    match which % 4 {
        0 => kinds.contains(&(which / 4 % 4)) && kinds.contains(&(which / 16 % 4)),
        1 => kinds.len() as u64 >= which / 4 % 4 && says.count() as u64 >= which / 16 % 4,
        2 => kinds.len() % 3 == 1 || plan.traffic.len() % 3 == 2,
        // An arbitrary third of all plans.
        _ => fnv1a(format!("{which} {}", plan.source).bytes()).is_multiple_of(3),
    }
}

proptest! {
    #![proptest_config(test_settings::seeded(30))]

    #[test]
    #[ignore = "slow: full tier"]
    fn nothing_more_can_be_removed(plan in plans(), which in any::<u64>()) {
        let mut is_first = true;
        let mut oracle = |plan: &Plan, _: u64| std::mem::take(&mut is_first) || fails_by_rule(which, plan);
        let shrunk = shrink_plan(&plan, &mut oracle);
        prop_assert_eq!(shrunk.ending, StopReason::Minimal);
        prop_assert!(shrunk.kept == 0 || fails_by_rule(which, &shrunk.plan));
        for (what, smaller) in smaller(&shrunk.plan) {
            prop_assert!(!fails_by_rule(which, &smaller), "{} {}", what, shrunk.plan.source);
        }
    }
}
