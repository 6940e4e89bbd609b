//! Operator actions, membership changes and digests on real servers.

use crate::harness::{Need, require};
use crate::support::Workdir;

/// Runs these actions near the end of a short load, and returns the report of the passed run.
fn run_actions(system: &str, servers: u16, actions: &[&str]) -> String {
    let mut plan = format!(
        "version: 1\nsystem: {system}\nworkload: set\ncluster: {{servers: {servers}}}\nsettle: 60s\n\
         traffic: [{{at: 0s, for: 1s, load: {{clients: 2, rate: 50/s}}}}]\n\
         expect: {{traffic: {{before: 0, during: 0}}}}\nfaults:\n"
    );
    for action in actions {
        plan += &format!("  - {{at: 900ms, do: {action}}}\n");
    }
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", &plan);
    workdir
        .run(&["run", "plan.yaml", "--verbose"])
        .expect_code(0)
        .stdout
        .clone()
}

#[apply(slow!)]
fn etcd_is_maintained_while_a_member_is_replaced() {
    require(&[Need::Hosts, Need::Program("etcd")]);
    let system = "{use: etcd, arguments: --strict-reconfig-check=false}";
    let report = run_actions(
        system,
        3,
        &["{defrag: leader}", "{remove: follower}, for: 50ms"],
    );
    assert!(report.contains("digests of 3 replicas"), "{report}");
}

#[apply(slow!)]
fn a_redis_slot_moves_to_another_shard() {
    require(&[Need::Hosts, Need::Program("redis-server")]);
    let report = run_actions("redis-cluster", 6, &["{migrate-slot: s1}"]);
    assert!(report.contains("digests of 6 replicas"), "{report}");
}

#[apply(slow!)]
fn a_digest_excludes_stderr_and_removed_servers() {
    require(&[Need::Hosts, Need::Program("etcd")]);
    let system = "{use: etcd, arguments: --strict-reconfig-check=false, digest: {run: \"sh -c 'echo 7; echo {i} >&2'\"}}";
    let report = run_actions(system, 3, &["{remove: follower}"]);
    assert!(report.contains("digests of 2 replicas"), "{report}");
}
