use std::path::Path;
use std::time::Duration;

use super::*;
use crate::plan;

fn parse_plan(faults: &str) -> Plan {
    let text = format!(
        "version: 1
cluster: {{servers: 5, clients: [ann, bob]}}
traffic:
  - {{at: 1s, for: 60s, load: {{clients: 2}}}}
faults:
{faults}
"
    );
    plan::parse(Path::new("test.yaml"), &text).unwrap_or_else(|errors| panic!("{errors}"))
}

fn view() -> ClusterView {
    let names = |names: &[&str]| {
        names
            .iter()
            .map(|name| name.to_string())
            .collect::<Vec<_>>()
    };
    ClusterView {
        others: vec!["balancer".to_owned()],
        servers: names(&["s1", "s2", "s3", "s4", "s5"]),
        clients: names(&["ann", "bob", "load1"]),
        loads: ["load1".to_owned()].into(),
        leader: Some("s2".to_owned()),
        server_of: [("ann".to_owned(), "s4".to_owned())].into(),
        ..ClusterView::default()
    }
}

fn resolved(fault: &str, view: &ClusterView, seed: u64) -> Result<String, String> {
    let plan = parse_plan(&format!("  - {{at: 2s, for: 1s, {fault}}}"));
    let mut rng = injection_rng(seed, "f1", 1);
    match resolve(&plan.faults[0].spec, view, &mut rng) {
        Ok(ResolvedTarget::Nodes(nodes)) => Ok(nodes.join(" ")),
        Ok(ResolvedTarget::Links(links)) => Ok(dry_run::link_names(&links).join(" ")),
        Ok(ResolvedTarget::Modes(modes)) => {
            let formatted = modes
                .iter()
                .map(|(server, mode)| format!("{server}={mode}"));
            Ok(formatted.collect::<Vec<_>>().join(" "))
        }
        Err(reason) => Err(reason.to_string()),
    }
}

#[test]
fn isolate_cuts_sidecar_links_and_all_excludes_sidecars() {
    let text = "version: 1
system:
  servers: {start: kv, ready: {tcp: 7000}}
  beside: {sentinel: {start: watch}, setup: {start: init, runs: once}}
  clients: {speaks: lines}
  workloads: [set]
cluster: {servers: 2}
traffic: [{at: 0s, for: 5s, load: {clients: 1}}]
faults: [{at: 1s, for: 1s, isolate: s1}, {at: 3s, kill: all, restart_after: 1s}]
";
    let plan = crate::plan::parse(std::path::Path::new("plan.yaml"), text).expect("a valid plan");
    let view = ClusterView::from_plan(&plan);
    let targets = |index: usize| {
        let resolved = resolve(
            &plan.faults[index].spec,
            &view,
            &mut injection_rng(1, "f", 1),
        );
        resolved.expect("targets").names().join(" ")
    };
    let (isolated, killed) = (targets(0), targets(1));
    assert!(
        isolated.contains("s1->sentinel") && isolated.contains("sentinel->s1"),
        "{isolated}"
    );
    assert!(
        !isolated.contains("setup") && !killed.contains("sentinel"),
        "{isolated}; {killed}"
    );
}

#[test]
fn a_timeline_is_in_the_order_of_time_and_heals_first() {
    let plan = parse_plan(
        "  - {at: 2s, every: 4s, times: 2, kill: leader, restart_after: 2s}
  - {at: 4s, pause: s1}",
    );
    let steps: Vec<_> = timeline(&plan)
        .steps
        .iter()
        .map(|s| (s.at.as_secs(), s.fault, s.firing, s.step))
        .collect();
    assert_eq!(
        steps,
        [
            (2, 0, 1, FaultStep::Break),
            (4, 0, 1, FaultStep::Heal),
            (4, 1, 1, FaultStep::Break),
            (6, 0, 2, FaultStep::Break),
            (8, 0, 2, FaultStep::Heal),
        ]
    );
    assert_eq!(timeline(&plan).ends_at, Duration::from_secs(61));
}

#[test]
fn selectors_resolve_against_the_view() {
    let view = view();
    let pause = |target: &str| resolved(&format!("pause: \"{target}\""), &view, 1);
    assert_eq!(pause("leader"), Ok("s2".into()));
    assert_eq!(pause("followers"), Ok("s1 s3 s4 s5".into()));
    assert_eq!(pause("servers"), Ok("s1 s2 s3 s4 s5".into()));
    assert_eq!(pause("clients"), Ok("ann bob load1".into()));
    assert_eq!(pause("server-of(ann)"), Ok("s4".into()));
    assert_eq!(
        pause("server-of(bob)"),
        Err("bob is not connected to a server".into())
    );
    assert_eq!(pause("leader,s1,balancer"), Ok("s2 s1 balancer".into()));
    assert_eq!(
        pause("all"),
        Ok("s1 s2 s3 s4 s5 balancer ann bob load1".into())
    );
    let leaderless = ClusterView {
        leader: None,
        ..view.clone()
    };
    for target in ["leader", "follower", "followers"] {
        let result = resolved(&format!("pause: {target}"), &leaderless, 1);
        assert_eq!(result, Err("no leader is currently known".into()));
    }
}

#[test]
fn loads_are_not_killed() {
    let plan = parse_plan("  - {at: 2s, kill: all}");
    let mut rng = injection_rng(1, "f1", 1);
    let Ok(ResolvedTarget::Nodes(nodes)) = resolve(&plan.faults[0].spec, &view(), &mut rng) else {
        panic!("`all` means nodes");
    };
    assert_eq!(nodes.join(" "), "s1 s2 s3 s4 s5 balancer ann bob");
}

#[test]
fn a_mode_is_resolved_for_each_server_once() {
    let view = view();
    let mode = |modes: &str| resolved(&format!("mode: {modes}"), &view, 1);
    assert_eq!(
        mode("{s1: p:1, \"s3,s2\": d}"),
        Ok("s1=p:1 s3=d:0 s2=d:0".into())
    );
    // s2 is the leader, and its first mode wins.
    assert_eq!(mode("{leader: a:1, s2: a:2}"), Ok("s2=a:1".into()));
    assert_eq!(mode("{server-of(ann): c:1}"), Ok("s4=c:1".into()));
    assert_eq!(
        mode("{server-of(bob): c:1}"),
        Err("bob is not connected to a server".into())
    );
    let both = mode("{s1: p:1, random(4): a:1}").expect("servers");
    assert_eq!(both, "s1=p:1 s2=a:1 s3=a:1 s4=a:1 s5=a:1");
}

#[test]
fn links_reach_every_kind_of_node() {
    let view = view();
    let drop = |link: &str| resolved(&format!("drop: {{link: \"{link}\"}}"), &view, 1);
    assert_eq!(drop("s1 -> rest"), Ok("s1->s2 s1->s3 s1->s4 s1->s5".into()));
    assert_eq!(
        drop("rest <-> s1,s2,leader"),
        Ok("s3->s1 s3->s2 s4->s1 s4->s2 s5->s1 s5->s2 \
            s1->s3 s1->s4 s1->s5 s2->s3 s2->s4 s2->s5"
            .into())
    );
    assert_eq!(drop("ann <-> server-of(ann)"), Ok("ann->s4 s4->ann".into()));
    assert_eq!(
        drop("servers -> balancer"),
        Ok("s1->balancer s2->balancer s3->balancer s4->balancer s5->balancer".into())
    );
    assert_eq!(
        drop("leader <-> followers"),
        Ok("s2->s1 s2->s3 s2->s4 s2->s5 s1->s2 s3->s2 s4->s2 s5->s2".into())
    );
    // Five servers, the balancer, two clients and a load, each with the eight others.
    let all = drop("all <-> all").expect("links");
    assert_eq!(all.split(' ').count(), 9 * 8);
    let picked = drop("random(2) -> rest").expect("links");
    assert_eq!(picked.split(' ').count(), 2 * 3, "{picked}");
}

#[test]
fn links_never_join_a_node_to_itself() {
    let view = view();
    let delay = |link: &str| resolved(&format!("delay: {{link: \"{link}\", by: 1ms}}"), &view, 1);
    assert_eq!(delay("s1 -> s2"), Ok("s1->s2".into()));
    assert_eq!(delay("s1 <- s2"), Ok("s2->s1".into()));
    assert_eq!(delay("ann <-> s1"), Ok("ann->s1 s1->ann".into()));
    assert_eq!(
        delay("leader -> followers"),
        Ok("s2->s1 s2->s3 s2->s4 s2->s5".into())
    );
    assert_eq!(delay("s1 -> s1,s2,s3"), Ok("s1->s2 s1->s3".into()));
    assert_eq!(
        delay("leader -> s2"),
        Err("both sides resolve to the same node".into())
    );
}

#[test]
fn random_link_end_is_consistent_and_avoids_the_other_side() {
    for seed in 0..50 {
        let result = resolved("drop: {link: \"random(1) <-> s3\"}", &view(), seed).unwrap();
        let (there, back) = result.split_once(' ').unwrap();
        let picked = there.strip_suffix("->s3").unwrap();
        assert_ne!(picked, "s3");
        assert_eq!(back, format!("s3->{picked}"));
    }
}

#[test]
fn rest_is_the_servers_that_no_group_names() {
    let view = view();
    let partition = |groups: &str| resolved(&format!("partition: \"{groups}\""), &view, 1);
    assert_eq!(
        partition("leader,s1 | rest"),
        Ok("s2->s3 s2->s4 s2->s5 s1->s3 s1->s4 s1->s5 \
            s3->s2 s3->s1 s4->s2 s4->s1 s5->s2 s5->s1"
            .into())
    );
    assert_eq!(partition("s1 | s2"), Ok("s1->s2 s2->s1".into()));
    assert_eq!(partition("ann -> rest").unwrap().split(' ').count(), 5);
    assert_eq!(
        partition("s1 -> s2,balancer"),
        Ok("s1->s2 s1->balancer".into())
    );
    // s2 leads: it is in the first group.
    assert_eq!(partition("leader | s2,s3"), Ok("s2->s3 s3->s2".into()));
    assert_eq!(
        partition("leader | s2"),
        Err("only one group has a node in it now".into())
    );
    for seed in 0..20 {
        let result = resolved("partition: \"random(1) | s1,s2,s3,s4\"", &view, seed).unwrap();
        assert!(result.starts_with("s5->s1"), "{result}");
    }
}

#[test]
fn random_pick_prefers_live_servers_and_is_deterministic() {
    let mut view = view();
    view.down = ["s1".to_owned(), "s2".to_owned()].into();
    view.paused = ["s3".to_owned()].into();
    for seed in 0..20 {
        let result = resolved("pause: random(2)", &view, seed);
        assert_eq!(result, Ok("s4 s5".into()));
        let three = resolved("pause: random(3)", &view, seed).unwrap();
        assert!(three.ends_with("s4 s5"), "{three}");
    }
    let spec = parse_plan("  - {at: 2s, kill: random(2)}")
        .faults
        .remove(0)
        .spec;
    view = super::tests::view();
    let draw = |seed, fault: &str, injection| {
        let mut rng = injection_rng(seed, fault, injection);
        resolve(&spec, &view, &mut rng)
    };
    let draws: std::collections::BTreeSet<String> = (0..100)
        .map(|seed| format!("{:?}", draw(seed, "f1", 1)))
        .collect();
    assert_eq!(
        draws.len(),
        10,
        "every pair of five servers is drawn: {draws:?}"
    );
    assert_eq!(draw(7, "f2", 3), draw(7, "f2", 3));
    let of_firings = (1..30).map(|injection| format!("{:?}", draw(7, "f2", injection)));
    assert!(of_firings.collect::<std::collections::BTreeSet<_>>().len() > 3);
}

#[test]
fn a_dry_run_lists_traffic_and_faults_in_the_order_of_time() {
    let plan = parse_plan(
        "  - {at: 500ms, for: 1s, pause: s3}
  - {at: 2s, kill: leader, restart_after: 1s}
  - {at: 3s, for: 1s, partition: \"s1 | s2\"}",
    );
    let rows: Vec<String> = dry_run(&plan, 1)
        .iter()
        .map(|row| format!("{:?} {}: {} [{}]", row.at, row.subject, row.action, row.on))
        .collect();
    assert_eq!(
        rows,
        [
            "500ms f1: pause s3 [s3]",
            "1s load1: 2 sessions for 60s, closed loop, 64 bytes []",
            "1.5s f1: resume []",
            "2s f2: kill leader [resolved when it fires]",
            "3s f2: restart []",
            "3s f3: partition s1 | s2 [s1->s2, s2->s1]",
            "4s f3: heal the links []",
        ]
    );
}

#[test]
fn shapes_cut_what_their_name_says() {
    let view = ClusterView {
        servers: (1..=5).map(|n| format!("s{n}")).collect(),
        clients: vec!["ann".into()],
        others: vec!["balancer".into()],
        leader: Some("s4".into()),
        ..ClusterView::default()
    };
    for seed in 0..20 {
        // The leader is at an end of the chain, and no bridge: it loses most of its links.
        for (shape, cut) in [("chain", 3), ("bridge", 2), ("majorities-ring", 2)] {
            let result = resolved(&format!("partition: {shape}"), &view, seed).unwrap();
            let lost = result.split(' ').filter(|link| link.starts_with("s4->"));
            assert_eq!(lost.count(), cut, "{shape}: {result}");
        }
    }
    assert_eq!(
        resolved("isolate: s4", &view, 1).unwrap(),
        resolved("partition: {isolate: s4}", &view, 1).unwrap()
    );
    let result = resolved("partition: \"isolate: ann\"", &view, 1).unwrap();
    assert_eq!(result.split(' ').count(), 12, "{result}");
    assert!(result.contains("balancer->ann") && result.contains("ann->s5"));
    let chain = resolved("partition: \"chain(s1,s2,s3,s4,s5)\"", &view, 1).unwrap();
    assert!(!chain.contains("s4->s5") && chain.contains("s1->s3") && chain.contains("s5->s1"));
}

#[test]
fn no_leader_faults_without_leader_detection() {
    let generated_for = |system: &str| -> Vec<(Duration, String)> {
        let text = format!(
            "version: 1
system: {system}
cluster: {{servers: 3}}
traffic:
  - {{at: 0s, for: 60s, load: {{clients: 2}}}}
faults:
  - {{at: 1s, for: 50s, random: {{pick: [kill, pause, partition], every: 1s..2s}}}}
"
        );
        let plan = plan::parse(Path::new("test.yaml"), &text);
        let plan = expand_random(&plan.unwrap_or_else(|errors| panic!("{errors}")), 7);
        let faults = plan.faults.iter();
        faults
            .map(|fault| (fault.at, fault.spec.to_string()))
            .collect()
    };
    let needs_leader =
        |(_, spec): &&(Duration, String)| spec.contains("leader") || spec.contains("follower");
    let (known, unknown) = (generated_for("etcd"), generated_for("galera"));
    assert!(known.iter().any(|fault| needs_leader(&fault)));
    assert_eq!(unknown.iter().find(needs_leader), None);
    // All other faults are the same.
    assert_eq!(known.len(), unknown.len());
    for (known, unknown) in known.iter().zip(&unknown) {
        assert!(
            known == unknown || needs_leader(&known),
            "{known:?} {unknown:?}"
        );
    }
}
