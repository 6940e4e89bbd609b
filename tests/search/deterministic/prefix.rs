//! A change of the faults after some time changes nothing before it.
//!
//! A fault or trigger changes nothing before it fires, provided that the plans have the same setup
//! (`Plan::with_fixed_setup`).

use std::path::Path;

use paxosctl_engine::plan::{Plan, emit, parse};

use super::{read, simulate};
use crate::harness::{Need, require};
use crate::support::Workdir;

const PLAN: &str = r#"version: 1
system:
  servers: {start: "redis-server --protected-mode no --appendonly yes --appendfsync always", ready: {tcp: 6379}}
  clients: {speaks: redis}
  workloads: [set]
  do: {mark: {run: "true", server_args: "--hz 20"}}
cluster: {servers: 1}
settle: 1s
traffic: [{at: 0s, for: 1500ms, load: {clients: 2, rate: 30/s}}]
faults:
  - {at: 300ms, kill: s1, restart_after: 100ms}
"#;

fn with_faults(faults: &[&str]) -> Plan {
    let text = faults.iter().fold(PLAN.to_owned(), |text, fault| {
        format!("{text}  - {fault}\n")
    });
    parse(Path::new("/plan.yaml"), &text).unwrap_or_else(|errors| panic!("{errors}"))
}

#[apply(slow!)]
fn derived_plans_keep_the_calls_before_their_first_change() {
    require(&[Need::Disks, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    let calls = |name: &str, plan: &Plan| {
        workdir.write_file("plan.yaml", &emit::yaml(plan));
        simulate(&workdir, name, &["plan.yaml", "--trace"]);
        read(&workdir, name, "calls.txt")
    };
    let parent = with_faults(&[
        "{at: 1s, do: {mark: s1}}",
        "{at: 1100ms, power_off: s1, restart_after: 100ms}",
    ]);
    let original = calls("parent", &parent);

    let seconds = |line: &str| {
        line.split(' ')
            .next()
            .and_then(|it| it.parse::<f64>().ok())
            .expect("a time")
    };
    let mut divergences = Vec::new();
    for (index, faults) in [
        &[
            "{at: 1001ms, do: {mark: s1}}",
            "{at: 1100ms, power_off: s1, restart_after: 100ms}",
        ][..],
        &[],
        &[
            "{at: 1100ms, for: 100ms, monotonic_clock: {node: s1, rate: 0.5}}",
            "{at: 1200ms, roll_back: s1}",
        ],
        &[
            "{at: 1100ms, for: 100ms, isolate: s1}",
            "{when: {prints: {s1: never}}, kill: s1}",
        ],
        &[
            "{when: {syncs: {any: '*'}, from: 1020ms}, kill: s1}",
            "{when: {acked: 1000}, pause: s1}",
        ],
    ]
    .into_iter()
    .enumerate()
    {
        let derived = Plan {
            faults: with_faults(faults).faults,
            ..parent.clone().with_fixed_setup()
        };
        let changed = calls(&format!("derived-{index}"), &derived);
        let (old, new) = original
            .lines()
            .zip(changed.lines())
            .find(|(old, new)| old != new)
            .expect("a change");
        divergences.push(seconds(old).min(seconds(new)));
    }
    // All diverge at the parent's action. These times include the start of the cluster.
    assert!(
        divergences
            .iter()
            .all(|&at| at > 1.0 && at == divergences[0]),
        "{divergences:?}"
    );
}
