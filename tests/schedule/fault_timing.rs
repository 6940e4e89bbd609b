//! Timing of faults and operations, and expectations about a server that never restarts.

mod triggers;

use serde_json::Value as Json;

use crate::harness::{Need, require};
use crate::support::{Workdir, virtual_time, wait_for_exit};

/// Each server prints a line before it serves, and does so half a second later after a restart.
const PLAN: &str = r#"
version: 1
system:
  servers:
    start: |
      sh -c 'test -e lived && sleep 0.5; touch lived; echo installing snapshot; exec paxosctl serve {ip}:7000 python3 -S {here}/set.py'
    ready: {tcp: 7000}
  clients: {speaks: lines}
  workloads: [set]
  claims: durable
cluster: {servers: 1}
traffic: [{at: 3s, as: ann, add: 1}]
faults:
  - {at: 1s, kill: s1, restart_after: 100ms}
  - {when: {prints: {s1: "installing snapshot"}, and: 100ms}, for: 100ms, pause: s1}
"#;

/// Runs the plan and returns its JSON result. `prefix` is prepended to the command line.
fn run(prefix: &str, plan: &str) -> Json {
    require(&[Need::Hosts, Need::Python]);
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", plan);
    workdir.write_file("set.py", include_str!("../support/set.py"));
    let options = virtual_time::options(&["run"]).join(" ");
    let command = format!("{prefix} paxosctl run plan.yaml --report json {options}");
    let output = wait_for_exit(workdir.shell(&command).spawn().expect("it starts"));
    serde_json::from_str(&output.stdout).expect(&output.stderr)
}

#[apply(simulated!)]
fn output_trigger_fires_after_a_restart() {
    let result = run("", PLAN);
    let fault = &result["faults"][1];
    let fired_us = fault["fired_at_us"].as_u64().expect("it fired");
    // The server is killed at 1 s and prints the line half a second after its restart.
    assert!((1_700_000..2_900_000).contains(&fired_us), "{result}");
    assert_eq!(fault["effect"], "s1 paused", "{fault}");
}

/// A plan for a single set server that runs `first` before serving and has the custom step `step`.
fn plan(first: &str, step: &str, rest: &str) -> String {
    format!(
        r#"
version: 1
system:
  servers:
    start: |
      sh -c '{first}; exec paxosctl serve {{ip}}:7000 python3 -S {{here}}/set.py 2>added'
    ready: {{tcp: 7000}}
  clients: {{speaks: lines}}
  workloads: [set]
  do:
    step: |
      sh -c '{step}'
cluster: {{servers: 1}}
{rest}"#
    )
}

#[apply(slow!)]
fn operations_continue_during_an_action_and_overtake_the_fault_that_waits() {
    // The step waits for three elements, and prints the element count a little later.
    let step = "until test $(wc -l <added) -ge 3; do sleep 0.02; done; sleep 0.5; wc -l <added";
    let rest = "\
probe: false
traffic:
  - {at: 200ms, as: ann, add: 1}
  - {as: bob, add: 2}
  - {at: 400ms, as: ann, add: 3}
faults:
  - {at: 100ms, do: {step: s1}}
  - {at: 300ms, for: 2s, pause: s1}
";
    let result = run("", &plan("true", step, rest));
    let effect = result["faults"][0]["effect"].as_str().expect("an effect");
    assert!(effect.ends_with(": 3"), "{result}");
    assert!(
        result["reasons"][0].to_string().contains("overtook it"),
        "{result}"
    );
}

#[apply(simulated!)]
fn a_plan_can_expect_a_server_that_never_comes_back() {
    let rest = "\
traffic: [{at: 0s, for: 1500ms, load: {clients: 1, rate: 20/s, mix: {add: 1}}}]
faults: [{when: {acked: 3}, kill: s1, restart_after: 100ms}]
settle: 500ms
expect: {violated: [nodes-alive, settled]}
";
    let first = "test -e lived && exit 3; touch lived";
    let result = run("", &plan(first, "true", rest));
    assert_eq!(result["expected"], true, "{result}");
    assert_eq!(result["exit_code"], 0);
    // There were no reads before the final reads.
    assert_eq!(result["traffic"]["stable"], Json::Null);
    // An expected loss must actually be observed.
    let rest = rest.replace("[nodes-alive", "[lost, nodes-alive");
    let result = run("", &plan(first, "true", &rest));
    assert_eq!(result["verdict"], "inconclusive", "{result}");
}

#[apply(fast!)]
fn programs_inherit_the_nice_value() {
    let rest = "traffic: [{at: 0s, as: ann, add: 1}]\nfaults: [{at: 0s, do: {step: s1}}]";
    // Print the session ID and the nice value. Session 0 means that the session was created outside the host.
    let plan = plan("true", "cut -d \" \" -f 6,19 /proc/self/stat", rest);
    let result = run("nice -n 40", &plan);
    let effect = result["faults"][0]["effect"].as_str().expect("an effect");
    assert!(effect.ends_with(": 0 19"), "{result}");
}
