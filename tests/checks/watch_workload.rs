//! The `watch` workload on a store with its own client.

use crate::harness::{Need, require};
use crate::support::Workdir;

fn with_plan(bug: &str) -> Workdir {
    require(&[Need::Hosts, Need::Program("python3")]);
    let workdir = Workdir::new();
    workdir.write_file("feed.py", include_str!("../support/feed.py"));
    let plan = r#"version: 1
system:
  servers: {start: "python3 {here}/feed.py serve {ip} BUG", ready: {tcp: 7000}}
  clients: {run: "python3 {here}/feed.py client {s1.ip}"}
  workloads: [watch]
  claims: durable
cluster: {servers: 1}
traffic:
  - {at: 0s, as: ann, send: {x: 1}}
  - {as: ann, send: {x: null}}
  - {as: ann, send: {y: 2}}
  - {as: ann, poll: {from: 11}}
probe: false
settle: 60s
"#;
    workdir.write_file("plan.yaml", &plan.replace("BUG", bug));
    workdir
}

#[apply(slow!)]
fn a_lagging_final_read_is_repeated_and_crash_refuses_the_workload() {
    let workdir = with_plan("");
    workdir.run(&["run", "plan.yaml"]).expect_code(0);
    let refusal = workdir.run(&["crash", "plan.yaml"]);
    assert!(refusal.expect_code(2).stderr.contains("resumes no watch"));
}

#[apply(simulated!)]
fn a_missing_deletion_is_explained_in_the_run_and_in_its_export() {
    let workdir = with_plan("drops-deletions");
    let run = workdir.run(&["run", "plan.yaml", "--out", "run"]);
    workdir
        .run(&["export", "run", "--format", "edn", "-o", "run.edn"])
        .expect_code(0);
    for output in [run, workdir.run(&["check", "--model", "watch", "run.edn"])] {
        let words: Vec<&str> = output.expect_code(1).stdout.split_whitespace().collect();
        let expected =
            "delivered revision 30 (put y 2) without having delivered revision 20 (delete x)";
        assert!(words.join(" ").contains(expected), "{}", output.stdout);
    }
}

#[apply(simulated!)]
fn a_watch_that_falls_silent_is_a_stall() {
    let workdir = with_plan("stalls");
    let plan = std::fs::read_to_string(workdir.path().join("plan.yaml")).expect("the plan");
    let (system, _) = plan.split_once("traffic:").expect("traffic");
    let rest = "traffic: [{at: 0s, for: 3s, load: {clients: 1, rate: 40/s}}]\nsettle: 3s\nexpect: {violated: [watch-stall]}\n";
    workdir.write_file("plan.yaml", &format!("{system}{rest}"));
    workdir.run(&["run", "plan.yaml"]).expect_code(0);
}
