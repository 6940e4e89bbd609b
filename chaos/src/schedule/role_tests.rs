//! Tests of the selectors and the fault budget of systems with roles, shards and sidecars.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::seq::IndexedRandom;

use super::{ClusterView, ResolvedTarget, expand_random, injection_rng, resolve_in};
use crate::fault::{FaultEffect, FaultSpec, SelectorKind};
use crate::plan::Plan;
use crate::plan::roles_tests::{SHARDED, keyed, plan, uniform};
use crate::under_test::ServerQuery;

/// Resolves a selector in a healthy cluster, in which `seed` chooses each group's leader.
fn resolved(plan: &Plan, spec: &FaultSpec, seed: u64) -> ResolvedTarget {
    let layout = plan.layout();
    let mut locate = |query: &ServerQuery| {
        let ServerQuery::Leader(group) = query else {
            return Err(query.unknown());
        };
        let servers = &layout.find(group).expect("a group").servers;
        let leader = servers.choose(&mut injection_rng(seed, group, 0));
        Ok(leader.expect("a server").clone())
    };
    let view = ClusterView::from_plan(plan);
    let rng = &mut injection_rng(seed, "f", 1);
    resolve_in(spec, &view, &layout, &mut locate, rng).expect("a target")
}

/// The distinct targets of a fault over many seeds.
fn targets(fault: &str) -> BTreeSet<Vec<String>> {
    let plan = plan(SHARDED, &format!("faults: [{{at: 1s, {fault}}}]"));
    let target = |seed| resolved(&plan, &plan.faults[0].spec, seed).names();
    (0..100).map(target).collect()
}

fn joined(fault: &str) -> Vec<String> {
    targets(fault).iter().map(|names| names.join(" ")).collect()
}

#[test]
fn picks_stay_within_their_role_or_shard() {
    assert_eq!(joined("kill: routers"), ["s10 s11"]);
    assert_eq!(joined("kill: random(1) of config"), ["s1", "s2", "s3"]);
    assert_eq!(joined("kill: leader of data.2"), ["s7", "s8", "s9"]);
    assert_eq!(joined("kill: leader of data").len(), 6);
    assert_eq!(joined("kill: leaders of data").len(), 9);
    assert_eq!(
        joined("kill: majority of data"),
        ["s4 s5", "s4 s6", "s5 s6", "s7 s8", "s7 s9", "s8 s9"]
    );
    // Both parts mean the same shard.
    for names in targets("kill: \"leader of data, followers of data\"") {
        let mut names = names;
        names.sort();
        assert!(
            names == ["s4", "s5", "s6"] || names == ["s7", "s8", "s9"],
            "{names:?}"
        );
    }
}

#[test]
fn followers_belong_to_the_leaders_that_the_fault_names() {
    // The shards are s1-s2, s3-s4 and s5-s6. s3 is `leader`, and sN leads the key kN.
    let target = |system: &str, fault: &str| {
        let plan = plan(system, &format!("faults: [{{at: 1s, {fault}}}]"));
        let view = ClusterView {
            leader: Some("s3".to_owned()),
            ..ClusterView::from_plan(&plan)
        };
        let mut locate = |query: &ServerQuery| match query {
            ServerQuery::KeyLeader(key) => Ok(key.replace('k', "s")),
            _ => Ok("s7".to_owned()),
        };
        let (spec, rng) = (&plan.faults[0].spec, &mut injection_rng(1, "f", 1));
        let target = resolve_in(spec, &view, &plan.layout(), &mut locate, rng);
        target.expect(fault).names().join(" ")
    };
    let pairs = keyed("count: 6, shard_size: 2");
    for (fault, expected) in [
        ("partition: 'leader(k1) | followers'", "s1->s2 s2->s1"),
        ("partition: 'follower | leader(k6)'", "s5->s6 s6->s5"),
        ("drop: {link: 'followers -> leader(k1)'}", "s2->s1"),
        (
            "drop: {link: ['leader(k1) -> s6', 'follower -> s6']}",
            "s1->s6 s2->s6",
        ),
        ("kill: 'leader(k1), leader(k5), followers'", "s1 s5 s2 s6"),
        ("kill: 'leader, leader(k1), followers'", "s3 s1 s2 s4"),
        ("kill: followers", "s4"),
        ("kill: 'followers(k1)'", "s2"),
        ("kill: 'follower(k6)'", "s5"),
        ("partition: 'leader(k1) -> followers(k5)'", "s1->s6"),
    ] {
        assert_eq!(target(&pairs, fault), expected, "{fault}");
    }
    let unsharded = keyed("count: 3");
    assert_eq!(target(&unsharded, "kill: 'followers(k1)'"), "s2 s3");
    assert_eq!(
        target(&unsharded, "partition: 'leader(k1) -> followers'"),
        "s1->s2 s1->s3"
    );
    let roles = format!("{SHARDED}  leader: {{run: who}}\n");
    assert_eq!(
        target(&roles, "partition: 'leader of data.2 -> followers'"),
        "s7->s8 s7->s9"
    );
}

#[test]
fn a_role_in_a_partition_is_what_the_other_groups_leave_of_it() {
    for partition in [
        "leader of config | config",
        "config | random(1) of config",
        "config | s2",
    ] {
        for links in targets(&format!("partition: \"{partition}\"")) {
            assert_eq!(links.len(), 4, "{partition}: {links:?}");
        }
    }
}

#[test]
fn sidecars_are_affected_where_they_are_named_and_by_isolate() {
    let affects_proxy = |fault| joined(fault).iter().all(|names| names.contains("proxy"));
    for fault in [
        "kill: proxy",
        "isolate: s1",
        "partition: \"s1 | proxy\"",
        "partition: \"s1 | rest,proxy\"",
    ] {
        assert!(affects_proxy(fault), "{fault}");
    }
    for fault in [
        "kill: all",
        "partition: \"s1 | rest\"",
        "partition: halves",
        "drop: {link: all <-> all}",
    ] {
        assert!(!affects_proxy(fault), "{fault}");
    }
    assert!(!joined("isolate: s1")[0].contains("init"));
}

/// The servers that the plan's faults harm at this time, computed without the budget's code.
fn harmed(plan: &Plan, at: Duration, seed: u64) -> BTreeSet<String> {
    let servers = plan.servers();
    let active = plan.faults.iter();
    let active = active.filter(|it| it.at <= at && at <= it.at + it.lasts.unwrap_or_default());
    let mut harmed = BTreeSet::new();
    for (number, fault) in (0..).zip(active) {
        let is_cut = matches!(
            fault.spec.kind.target,
            SelectorKind::Groups | SelectorKind::Alone
        );
        match resolved(plan, &fault.spec, seed + number) {
            ResolvedTarget::Nodes(nodes) => harmed.extend(nodes),
            ResolvedTarget::Links(cut) if is_cut => {
                let lost = |server: &String| {
                    let peers = servers.iter().filter(|peer| {
                        cut.contains(&(server.clone(), (*peer).clone()))
                            || cut.contains(&((*peer).clone(), server.clone()))
                    });
                    peers.count()
                };
                let minority = servers.iter().filter(|it| 2 * lost(it) > servers.len());
                harmed.extend(minority.cloned());
            }
            _ => {}
        }
    }
    harmed
}

#[test]
fn random_faults_spare_the_quorum_of_every_group() {
    let storm = "faults:\n  - {at: 1s, for: 20s, random: {pick: [kill, pause, partition, isolate], every: 200ms..600ms, lasts: 2s}}";
    let planned = format!("{storm}\n  - {{at: 8s, kill: random(1) of data, restart_after: 5s}}");
    let pairs = uniform("count: 6, shard_size: 2, tolerates: {per_shard: 1, total: 2}");
    for (plan, most) in [(plan(SHARDED, &planned), 4), (plan(&pairs, storm), 2)] {
        let layout = plan.layout();
        let mut worst = 0;
        for seed in 0..8 {
            let expanded = expand_random(&plan, seed);
            for fault in &expanded.faults {
                let harmed = harmed(&expanded, fault.at, seed);
                assert!(
                    layout.has_quorums(|server| !harmed.contains(server)),
                    "seed {seed}: {harmed:?}"
                );
                worst = worst.max(harmed.len());
            }
        }
        assert_eq!(worst, most, "the budgets of all groups are used");
    }
}

#[test]
fn no_server_is_harmed_at_random_while_a_sidecar_is_down() {
    let faults = "faults:\n  - {at: 0s, kill: proxy, restart_after: 10s}\n  - {at: 1s, for: 20s, random: {pick: [pause], every: 1s}}";
    let faults = expand_random(&plan(SHARDED, faults), 1).faults;
    let pauses = faults
        .iter()
        .filter(|it| it.spec.effect() == FaultEffect::Pause);
    let first = pauses.map(|fault| fault.at).min().expect("some pause");
    assert!(first > Duration::from_secs(10), "{first:?}");
}
