//! The selector `ahead()`, which asks each server for its replication position.

use crate::harness::{Need, require};
use crate::support::Workdir;

/// s2 exits once it is asked for its position, and never answers.
const PLAN: &str = r#"version: 1
system:
  servers:
    count: 2
    start: sh server.sh
    ready: {run: test -e ready}
    files:
      server.sh: |
        touch ready
        until [ -e asked ]; do sleep 0.05; done
  clients: {speaks: lines}
  position: {run: "sh -c 'test {name} = s1 && echo 1 || touch asked'"}
  do: {mark: echo marked}
  workloads: [unique-ids]
faults:
  - {at: 0s, do: {mark: "ahead()"}}
"#;

#[apply(slow!)]
fn ahead_does_not_wait_for_a_server_that_exits() {
    require(&[Need::Hosts]);
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", PLAN);
    let output = workdir.run(&["run", "plan.yaml", "--report=json"]);
    let result: serde_json::Value = serde_json::from_str(&output.stdout).expect(&output.stderr);
    assert_eq!(result["faults"][0]["resolved"][0], "s1", "{result:#}");
    assert_eq!(result["replicas"][1]["state"], "down", "{result:#}");
    // The query would time out after 10 s.
    let fired_at_us = result["faults"][0]["fired_at_us"].as_u64().expect("a time");
    assert!(fired_at_us < 10_000_000, "{result:#}");
}
