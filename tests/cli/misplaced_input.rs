//! Files and keys that a user puts where they do not belong: the error must name the cause.

use crate::harness::{Need, require};
use crate::support::Workdir;

#[apply(fast!)]
fn every_command_recognizes_a_kubernetes_manifest() {
    let workdir = Workdir::new();
    workdir.write_file(
        "kv.yaml",
        "apiVersion: v1\nkind: ConfigMap\n---\napiVersion: apps/v1\nkind: StatefulSet\n",
    );
    workdir.write_file("system.yaml", "version: 1\nsystem: kv.yaml\n");
    workdir.write_file("part.yaml", "version: 1\nroles: {db: {use: kv.yaml}}\n");
    workdir.write_file(
        "import.yaml",
        "version: 1\ncompose: kv.yaml\nservers: [kv]\n",
    );
    for line in [
        "run kv.yaml",
        "up kv.yaml",
        "explore kv.yaml",
        "system check kv.yaml",
        "system new store --from kv.yaml",
        "system new store --from .",
        "run system.yaml",
        "system check part.yaml",
        "system check import.yaml",
    ] {
        let output = workdir.run(&Vec::from_iter(line.split(' ')));
        let printed = format!("{}{}", output.stdout, output.stderr);
        assert_ne!(output.code(), 0, "{line}");
        assert!(printed.contains("Kubernetes manifest"), "{line}: {printed}");
        assert!(printed.contains("kv.yaml:2:"), "{line}: {printed}");
    }
}

const SIDECAR: &str = r#"version: 1
system:
  servers: {count: 1, start: "redis-server --protected-mode no", ready: {tcp: 6379}, names: [kv.test]}
  beside:
    mail:
      start: sleep 1000
      KEY
      runs: always
  load: "redis-cli -e -h kv.test ping"
  checks: "getent hosts smtp.example.test"
traffic: [{at: 0s, for: 300ms, load: {clients: 1, rate: 20/s}}]
"#;

#[apply(fast!)]
fn a_key_that_needs_an_image_is_named_where_it_is_written() {
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", &SIDECAR.replace("KEY", "workdir: /srv"));
    let output = workdir.run(&["run", "plan.yaml"]);
    let error = &output.expect_code(2).stderr;
    assert!(error.contains("`workdir` needs `image`"), "{error}");
    assert!(error.contains("plan.yaml:7:7"), "{error}");
}

#[apply(simulated!)]
fn aliases_need_no_image() {
    require(&[
        Need::Hosts,
        Need::Program("getent"),
        Need::Program("redis-server"),
    ]);
    let workdir = Workdir::new();
    let plan = SIDECAR.replace("KEY", "names: [smtp.example.test]");
    workdir.write_file("plan.yaml", &plan);
    workdir.run(&["run", "plan.yaml"]).expect_code(0);
}

#[apply(fast!)]
fn a_fault_can_name_a_compose_service() {
    let workdir = Workdir::new();
    workdir.write_file(
        "compose.yaml",
        "services:\n  front: {image: kv, hostname: gate}\n  back: {image: kv, deploy: {replicas: 2}}\n",
    );
    let validate = |fault: &str| {
        let plan = format!(
            "version: 1
system: {{compose: compose.yaml, servers: [front, back], clients: {{speaks: redis}}, workloads: [set]}}
traffic: [{{at: 0s, for: 3s, load: {{clients: 1}}}}]
faults: [{{at: 1s, {fault}}}]
"
        );
        workdir.write_file("plan.yaml", &plan);
        workdir.run(&["validate", "plan.yaml"])
    };
    validate("restart: front").expect_code(0);
    validate("restart: side").expect_code(2);
    // A server cannot be on both sides of a partition.
    for (server, code) in [("s1", 0), ("s2", 2), ("s3", 2)] {
        validate(&format!("for: 1s, partition: 'back | {server}'")).expect_code(code);
    }
}

#[apply(simulated!)]
fn a_check_that_waits_for_a_dead_server_does_not_blame_the_load() {
    require(&[Need::Hosts, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    workdir.write_file(
        "plan.yaml",
        r#"version: 1
system:
  roles:
    kv: {count: 1, start: "redis-server --protected-mode no", ready: {tcp: 6379}}
    worker: {count: 1, start: "sh -c 'test ! -e used && touch used && echo up && exec sleep 1000'", ready: {prints: up}}
  load: "redis-cli -e -h {kv.ip} ping"
  checks: "redis-cli -e -h {kv.ip} ping"
traffic: [{at: 0s, for: 1s, load: {clients: 1, rate: 10/s}}]
faults: [{at: 200ms, kill: worker, restart_after: 100ms}]
settle: 1s
"#,
    );
    let run = workdir.run(&["run", "plan.yaml"]);
    let report = &run.expect_code(1).stdout;
    assert!(report.contains("not all servers were ready"), "{report}");
    assert!(!report.contains("load-ineffective"), "{report}");
}
