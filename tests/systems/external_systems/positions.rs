//! The selector `ahead()`, which asks each server for its replication position.

use crate::harness::{Need, require};
use crate::support::Workdir;

/// s2 finishes its shutdown once it is asked for its position, and never answers.
const PLAN: &str = r#"version: 1
system:
  servers:
    count: 2
    start: sh server.sh
    ready: {run: test -e ready}
    files:
      server.sh: |
        rm -f asked
        trap 'until [ -e asked ]; do sleep 0.05; done; exit' INT
        touch ready
        while :; do sleep 0.05; done
    stop: SIGINT
  clients: {speaks: lines}
  position: {run: "sh -c 'touch asked; test {name} = s1 && echo 1'"}
  do: {mark: echo marked}
  workloads: [unique-ids]
faults:
  - {at: 0s, stop: s2}
  - {at: 0s, do: {mark: "ahead()"}}
"#;

#[apply(slow!)]
fn ahead_does_not_wait_for_a_server_that_exits() {
    require(&[Need::Hosts]);
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", PLAN);
    let output = workdir.run(&["run", "plan.yaml", "--report=json"]);
    let result: serde_json::Value = serde_json::from_str(&output.stdout).expect(&output.stderr);
    assert_eq!(result["faults"][1]["resolved"][0], "s1", "{result:#}");
    // The stop blocks for 1 s, and the query would time out after 10 s.
    let duration_us = result["duration_us"].as_u64().expect("a duration");
    assert!(duration_us < 11_000_000, "{result:#}");
}
