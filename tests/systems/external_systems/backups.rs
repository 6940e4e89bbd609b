//! The shared directory, and plans that restore a backup.

use crate::harness::{Need, require};
use crate::support::Workdir;

#[apply(simulated!)]
fn the_shared_directory_survives_faults_and_is_kept_with_a_failed_run() {
    require(&[Need::Disks, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    workdir.write_file(
        "plan.yaml",
        r#"version: 1
system:
  servers:
    start: "redis-server --bind {ip} --protected-mode no"
    ready: {tcp: 6379}
  clients: {speaks: redis}
  workloads: [set]
  do:
    write: "sh -c 'echo {name} > {shared}/first'"
    copy: {run: "find {shared} -name first -exec cp {} {shared}/second ';'", retry: true}
cluster: {servers: 1}
settle: 200ms
traffic: [{at: 0s, for: 800ms, load: {clients: 1, rate: 50/s}}]
faults:
  - {at: 100ms, do: {write: s1}}
  - {at: 300ms, power_off: s1, restart_after: 100ms}
  - {at: 500ms, do: {copy: s1}}
"#,
    );
    let run = workdir.run(&["run", "plan.yaml", "--out", "run"]);
    // This Redis keeps nothing on its disk.
    run.expect_code(1);
    let copy = workdir.path().join("run/nodes/paxosctl-shared/data/second");
    assert_eq!(std::fs::read_to_string(copy).expect("the copy"), "s1\n");
}

#[apply(slow!)]
fn a_restore_passes_unless_its_backup_is_empty() {
    require(&[Need::Hosts, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    for (restore, code) in [("cp {shared}/dump.rdb .", 0), ("rm -f dump.rdb", 1)] {
        let plan = r#"version: 1
system:
  servers:
    start: "redis-server --bind {ip} --protected-mode no"
    ready: {tcp: 6379}
  clients: {speaks: redis}
  workloads: [set]
  claims: linearizable
  do:
    backup: "sh -c 'redis-cli -h {ip} save && mv dump.rdb {shared}'"
    restore: "RESTORE"
cluster: {servers: 1}
traffic: [{at: 0s, for: 4s, load: {clients: 1, rate: 50/s}}]
faults:
  - {at: 500ms, do: {backup: s1}, name: b}
  - {at: 2s, kill: s1}
  - {at: 2s, do: {restore: s1}, restores: b}
  - {at: 2s, restart: s1}
"#;
        workdir.write_file("plan.yaml", &plan.replace("RESTORE", restore));
        let out = format!("run-{code}");
        let run = workdir.run(&["run", "plan.yaml", "--out", &out]);
        run.expect_code(code);
        workdir.run(&["check", &out]).expect_code(code);
    }
}

/// The load only writes, so every register would be overwritten before the final reads.
#[apply(slow!)]
fn a_backup_that_lacks_one_register_is_noticed() {
    require(&[Need::Hosts, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    for (omitted, code) in [("nothing", 0), ("k1", 1)] {
        let plan = r#"version: 1
system:
  servers:
    start: "redis-server --bind {ip} --protected-mode no"
    ready: {tcp: 6379}
  clients: {speaks: redis}
  workloads: [register]
  claims: linearizable
  do:
    backup: "sh -c 'redis-cli -h {ip} --scan | grep -v OMITTED | xargs -I% redis-cli -h {ip} copy % % db 1'"
    restore: "redis-cli -h {ip} swapdb 0 1"
cluster: {servers: 1}
traffic: [{at: 0s, for: 3s, load: {clients: 1, rate: 100/s, keys: 3, mix: {write: 1}}}]
faults:
  - {at: 1s, do: {backup: s1}, name: b}
  - {at: 1500ms, do: {restore: s1}, restores: b}
"#;
        workdir.write_file("plan.yaml", &plan.replace("OMITTED", omitted));
        workdir
            .run(&["run", "plan.yaml", "--seed=1"])
            .expect_code(code);
    }
}
