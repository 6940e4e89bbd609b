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
fn an_action_restores_a_wiped_server_in_place_of_prepare() {
    require(&[Need::Disks, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    workdir.write_file(
        "plan.yaml",
        r#"version: 1
system:
  servers:
    prepare: "rm -f restored"
    start: "redis-server --bind {ip} --protected-mode no --appendonly yes --appendfsync always"
    ready: {tcp: 6379}
  clients: {speaks: redis}
  workloads: [set]
  do: {restore: "touch restored"}
cluster: {servers: 1}
traffic: [{at: 0s, for: 3s, load: {clients: 1, rate: 20/s}}]
faults: [{at: 300ms, wipe: s1}, {at: 1500ms, do: {restore: s1}}, {at: 2s, restart: s1}]
"#,
    );
    let run = workdir.run(&["run", "plan.yaml", "--out", "run", "--no-shrink"]);
    // The data is lost, because the action is no real restore. So the run keeps the server's directory.
    run.expect_code(1);
    assert!(
        workdir.path().join("run/nodes/s1/data/restored").exists(),
        "{}",
        run.stdout
    );
}

#[apply(costly!)]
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

#[apply(simulated!)]
fn an_etcd_member_rejoins_while_another_stays_removed() {
    require(&[Need::AllTests, Need::Hosts, Need::Program("etcd")]);
    let system = "{use: etcd, arguments: --strict-reconfig-check=false}";
    let report = run_actions(
        system,
        5,
        &["{remove: follower}", "{remove: follower}, for: 2s"],
    );
    assert!(report.contains("digests of 4 replicas"), "{report}");
}

/// A Redis primary with two replicas, whose port is set by `prepare`.
fn redis_plan(remove: &str, rest: &str) -> Workdir {
    require(&[Need::Hosts, Need::Program("redis-server")]);
    let system = r#"version: 1
system:
  servers:
    prepare: "sh -c 'echo port 7000 > redis.conf; [ {i} = 1 ] || echo replicaof {s1.ip} 7000 >> redis.conf'"
    start: "redis-server {dir}/redis.conf --protected-mode no --repl-diskless-sync-delay 0"
    ready: {tcp: 7000}
  clients: {speaks: redis, port: 7000, talk_to: leader}
  claims: durable
  do:
    remove: {run: "sh {here}/remove.sh {ip}", membership: remove}
    add: {run: "true", membership: add, wipe: true}
workload: set
cluster: {servers: 3}
"#;
    let workdir = Workdir::new();
    workdir.write_file("remove.sh", remove);
    workdir.write_file("plan.yaml", &format!("{system}{rest}"));
    workdir
}

#[apply(costly!)]
#[apply(simulated!)]
fn the_setup_after_a_wipe_survives_a_power_loss() {
    let rest = "traffic: [{at: 0s, for: 6s, load: {clients: 1, rate: 10/s}}]\n\
        faults: [{at: 1s, for: 500ms, do: {remove: s3}}, {at: 4s, power_off: s3, restart_after: 500ms}]\n";
    redis_plan("", rest)
        .run(&["run", "plan.yaml"])
        .expect_code(0);
}

#[apply(simulated!)]
fn the_children_of_an_action_end_at_its_timeout() {
    require(&[Need::AllTests]);
    // A child that survived the first attempt would stop the server after it has rejoined.
    let remove = r#"if mkdir attempted; then env -i setsid -f sh -c "sleep 35; redis-cli -h $1 -p 7000 shutdown nosave"; sleep 99; fi"#;
    let rest = "traffic: [{at: 0s, for: 38s, load: {clients: 1, rate: 4/s}}]\n\
        faults: [{at: 1s, for: 500ms, do: {remove: s3}}]\n";
    redis_plan(remove, rest)
        .run(&["run", "plan.yaml"])
        .expect_code(0);
}
