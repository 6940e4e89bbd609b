//! Roles, shards and sidecars as fault targets, and large clusters, on real processes.

use crate::harness::{Need, require};
use crate::support::Workdir;

/// Routers that forward to one store. A router starts only if the store was set up, and so proves the start order. The
/// shards of `spare` hold no data, and each names its last server as its leader.
const SYSTEM: &str = r#"version: 1
name: routed
lists:
  store: {each: "{ip}", of: data}
  mates: {each: "{name}", of: shard, join: " "}
servers:
  start: "redis-server --bind {ip} --protected-mode no --appendonly yes --appendfsync always"
  ready: {tcp: 6379}
roles:
  data: {count: 1, clients: false, once_ready: "redis-cli -h {ip} set formed yes"}
  spare:
    count: 4
    shard_size: 2
    clients: false
    leader: {run: "sh -c 'for name in {mates}; do last=$name; done; echo $last'"}
  routers:
    count: 2
    after: data
    prepare: "sh -c 'redis-cli -h {store} get formed | grep yes'"
    start: "busybox nc -ll -p 6379 -e busybox nc {store} 6379"
beside:
  watcher:
    start: "sh -c 'redis-server --protected-mode no & while sleep 0.1; do timeout 0.2 redis-cli -h s2 ping; done'"
    ready: {tcp: 6379}
    runs: always
clients: {speaks: redis}
workloads: [set]
claims: durable
"#;

fn workdir() -> Workdir {
    require(&[
        Need::Hosts,
        Need::Program("redis-server"),
        Need::Program("busybox"),
    ]);
    let workdir = Workdir::new();
    workdir.write_file("routed.yaml", SYSTEM);
    workdir
}

#[apply(slow!)]
fn faults_target_roles_shards_and_sidecars() {
    let workdir = workdir();
    let plan = r#"version: 1
system: routed.yaml
traffic: [{at: 0s, for: 4s, load: {clients: 2, rate: 40/s}}]
faults:
  - {at: 500ms, for: 1s, partition: "spare.1 | watcher"}
  - {at: 1s, kill: leader of spare.2, restart_after: 300ms}
  - {at: 1800ms, for: 200ms, pause: watcher}
  - {at: 2500ms, kill: watcher, restart_after: 300ms}
settle: 60s
"#;
    workdir.write_file("plan.yaml", plan);
    let output = workdir.run(&["run", "plan.yaml", "--report", "json"]);
    let result: serde_json::Value =
        serde_json::from_str(&output.expect_code(0).stdout).expect("JSON");
    let resolved = |fault: usize| result["faults"][fault]["resolved"][0].clone();
    assert_eq!(
        [0, 1, 2, 3].map(resolved),
        ["s2->watcher", "s5", "watcher", "watcher"]
    );
    assert_eq!(result["groups"][2]["name"], "spare.2");
    let has_led = |index: usize| result["replicas"][index]["led_us"].as_u64() > Some(0);
    assert_eq!([1, 2, 3, 4].map(has_led), [false, true, false, true]);
    let replicas = result["replicas"].as_array().expect("rows").iter();
    let answering = replicas.filter(|row| row["answered"].as_u64() > Some(0));
    let answering: Vec<_> = answering.map(|row| row["server"].clone()).collect();
    assert_eq!(answering, ["s6", "s7"]);
}

#[apply(slow!)]
fn interactive_commands_know_roles_and_sidecars() {
    struct Down<'a>(&'a Workdir);
    impl Drop for Down<'_> {
        fn drop(&mut self) {
            self.0.run(&["down"]);
        }
    }
    let workdir = workdir();
    let _down = Down(&workdir);
    let ok = |arguments: &[&str]| workdir.run(arguments).expect_code(0).stdout.clone();
    let state = |node: &str| {
        let status: serde_json::Value = serde_json::from_str(&ok(&["ps", "--json"])).expect("JSON");
        let mut nodes = status["nodes"].as_array().expect("a list").iter();
        let node = nodes.find(|it| it["name"] == node).expect("a node");
        let text = |field: &str| node[field].as_str().unwrap_or("-");
        format!("{} {}", text("group"), text("state"))
    };
    workdir
        .run(&["up", "routed.yaml", "-d", "--servers", "3"])
        .expect_code(2);
    ok(&["up", "routed.yaml", "-d"]);
    let status: serde_json::Value = serde_json::from_str(&ok(&["ps", "--json"])).expect("JSON");
    let roles = [0, 1, 2].map(|index| status["nodes"][index]["role"].as_str());
    assert_eq!(roles, [None, Some("follower"), Some("leader")]);
    ok(&["kill", "leader of spare.1"]);
    ok(&["kill", "watcher"]);
    assert_eq!([state("s3"), state("watcher")], ["spare.1 down", "- down"]);
    ok(&["heal", "spare"]);
    assert_eq!([state("s3"), state("watcher")], ["spare.1 up", "- down"]);
    ok(&["heal"]);
    ok(&["isolate", "random(1) of routers"]);
    assert!(ok(&["logs", "spare.2"]).contains("s4"));
    let plan = ok(&["plan", "export"]);
    assert!(
        plan.contains("kill: watcher") && plan.contains("->watcher"),
        "{plan}"
    );
    workdir.write_file("again.yaml", &plan);
    ok(&["validate", "again.yaml"]);
}

#[apply(slow!)]
fn fifty_servers_run_within_a_low_descriptor_limit() {
    require(&[
        Need::Hosts,
        Need::Program("redis-server"),
        Need::Program("busybox"),
    ]);
    let workdir = Workdir::new();
    let plan = r#"version: 1
system:
  servers: {ready: {tcp: 6379}}
  roles:
    idle: {count: 49, clients: false, start: "busybox nc -ll -p 6379 -e true"}
    store: {count: 1, start: "redis-server --bind {ip} --protected-mode no"}
  clients: {speaks: redis}
  workloads: [set]
traffic: [{at: 0s, for: 2s, load: {clients: 2, rate: 40/s}}]
faults: [{at: 500ms, kill: "s1,s10,s49", restart_after: 200ms}]
settle: 60s
"#;
    workdir.write_file("plan.yaml", plan);
    let child = workdir
        .shell("ulimit -Sn 256; paxosctl run plan.yaml")
        .spawn();
    let output = crate::support::wait_for_exit(child.expect("a shell"));
    assert!(
        output.expect_code(0).stdout.contains("50 servers"),
        "{output:?}"
    );
}

#[apply(slow!)]
fn concurrent_runs_raise_the_limit_on_open_files_but_not_for_their_servers() {
    require(&[Need::Hosts, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    let plan = r#"version: 1
system:
  servers:
    count: 3
    start: "sh -c 'test $(ulimit -Sn) = 64 && exec redis-server --bind {ip} --protected-mode no'"
    ready: {tcp: 6379}
  clients: {speaks: redis, own: "{s1.ip}:6379"}
  workloads: [set]
traffic: [{at: 0s, as: ann, add: 1}, {at: 1s, as: ann, read: all}]
"#;
    workdir.write_file("plan.yaml", plan);
    let mut shell = workdir.shell("ulimit -Sn 64; paxosctl run plan.yaml --runs 3 --jobs 3");
    crate::support::wait_for_exit(shell.spawn().expect("a shell")).expect_code(0);
}
