//! What reports say about restarts, failed actions and invalid descriptions.

use serde_json::Value;

use crate::harness::{Need, require};
use crate::support::Workdir;

const TWO_PROCESSES: &str = r#"
version: 1
servers:
  count: 1
  start: {redis: "redis-server --bind {ip} --protected-mode no", idle: "sleep 600"}
  ready: {tcp: 6379}
clients: {speaks: redis}
workloads: [register]
do: {restore: "sh -c 'echo broken; false'", silent: "sh -c 'exit 3'"}
"#;

const RESTARTS: &str = "
version: 1
system: pair.yaml
traffic: [{at: 0s, for: 1500ms, load: {clients: 1, rate: 20/s}}]
faults:
  - {at: 100ms, kill: s1/idle, restart_after: 100ms}
  - {at: 500ms, do: {restore: s1}}
  - {at: 900ms, kill: s1, restart_after: 100ms}
  - {at: 1300ms, do: {silent: s1}}
";

#[apply(slow!)]
fn each_restart_counts_once_and_a_failed_action_may_have_had_effects() {
    require(&[Need::Hosts, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    workdir.write_file("pair.yaml", TWO_PROCESSES);
    workdir.write_file("plan.yaml", RESTARTS);
    let output = workdir.run(&["run", "plan.yaml", "--seed=1", "--report=json"]);
    let result: Value = serde_json::from_str(&output.stdout).expect("JSON");
    assert_eq!(result["replicas"][0]["restarts"], 2);
    let effect = "restore failed at s1 (exit 1: broken); it may have had partial effects";
    let observed = result["faults"][1]["effect"].as_str().expect("a text");
    assert!(observed.starts_with(effect), "{observed}");
    assert_eq!(result["faults"][1]["bit"], false);
    assert_eq!(result["faults"][1]["problem"], Value::Null);
    let silent = result["faults"][3]["effect"].as_str().expect("a text");
    assert!(silent.contains("(exit 3);"), "{silent}");
    assert!(
        output.stderr.contains(&format!("({effect})")),
        "{}",
        output.stderr
    );
}

#[apply(slow!)]
fn up_passes_arguments_to_the_servers() {
    require(&[Need::Hosts, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    workdir.write_file("pair.yaml", TWO_PROCESSES);
    let up = |arguments| workdir.run(&["up", "pair.yaml", "-d", "--arguments", arguments]);
    assert!(
        up("--databases 7")
            .expect_code(2)
            .stderr
            .contains("name the process")
    );
    up("{redis: --databases 7}").expect_code(0);
    let query = "redis-cli -h 10.77.0.1 config get databases";
    let answer = workdir.run(&["exec", "s1", "--", "sh", "-c", query]);
    workdir.run(&["down"]).expect_code(0);
    assert_eq!(answer.stdout, "databases\n7\n");
}

#[apply(fast!)]
fn an_invalid_description_causes_no_errors_in_the_plan() {
    let workdir = Workdir::new();
    workdir.write_file(
        "plan.yaml",
        "version: 1\nsystem: shop.yaml\nfaults: [{at: 1s, kill: app}]",
    );
    let roles = "roles: {app: {count: 2, start: sh, ready: {tcp: 1}}}";
    for mistake in ["clients: {speaks: rdis}", "clients: ["] {
        workdir.write_file("shop.yaml", &format!("version: 1\n{roles}\n{mistake}"));
        let output = workdir.run(&["validate", "plan.yaml"]);
        let errors = &output.expect_code(2).stderr;
        assert!(
            errors.contains("shop.yaml:") && !errors.contains("plan.yaml:"),
            "{errors}"
        );
    }
    // Errors that no description could cause are still reported.
    workdir.write_file(
        "plan.yaml",
        "version: 1\nsystem: shop.yaml\nfaults:\n- {at: 1, kill: app}\n- {at: 1s, kil: app}\n- {at: 1s, kill: app}",
    );
    let errors = workdir.run(&["validate", "plan.yaml"]).stderr;
    let lines = ["shop.yaml:", "plan.yaml:4", "plan.yaml:5", "plan.yaml:6"];
    assert_eq!(
        lines.map(|line| errors.contains(line)),
        [true, true, true, false],
        "{errors}"
    );
}
