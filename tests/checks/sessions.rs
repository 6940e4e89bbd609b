//! Session guarantees on real processes: each session is bound to one connection and ends with it.

mod replica_reads;

use serde_json::Value as Json;

use crate::harness::{Need, require};
use crate::support::Workdir;

/// Each server has its own in-memory set, which is lost when the server is killed.
const PLAN: &str = r#"
version: 1
system:
  servers: {start: "paxosctl serve {ip}:7000 python3 -S {here}/set.py", ready: {tcp: 7000}}
  clients: {speaks: lines}
  workloads: [set]
  sessions: connection
claims: read-your-writes
cluster: {servers: 2}
traffic: [{at: 0s, for: 6s, load: {clients: 4, rate: 60/s, mix: {add: 1, read: 1}}}]
faults: [{when: {acked: 40}, kill: s1, restart_after: 100ms}]
settle: 2s
"#;

#[apply(simulated!)]
fn lost_writes_violate_only_sessions_that_outlive_the_connection() {
    require(&[Need::AllTests, Need::Hosts, Need::Python]);
    let workdir = Workdir::new();
    workdir.write_file("set.py", include_str!("../support/set.py"));
    for (session_scope, outcome) in [("connection", "holds"), ("client", "violated")] {
        workdir.write_file("plan.yaml", &PLAN.replace("connection", session_scope));
        let output = workdir.run(&["run", "plan.yaml", "--report", "json"]);
        let result: Json = serde_json::from_str(&output.stdout).expect(&output.stderr);
        let mut checks = result["checks"].as_array().expect("checks").iter();
        let check = checks.find(|check| check["property"] == "read-your-writes");
        assert_eq!(check.expect("it is judged")["outcome"], outcome, "{result}");
    }
}

#[apply(fast!)]
fn imported_history_is_checked_against_the_claim() {
    let workdir = Workdir::new();
    for (reader, claim, code) in [
        (1, "linearizable", 1),
        (1, "sequential", 0),
        (1, "session", 0),
        (0, "sequential", 1),
        (0, "read-your-writes", 1),
        (0, "at-least-once", 2),
    ] {
        let operations = [
            (0, "write", 1),
            (0, "write", 2),
            (reader, "read", 1),
            (0, "read", 2),
        ]
        .into_iter();
        let lines = operations.flat_map(|(process, f, value)| {
            ["invoke", "ok"].map(|kind| {
                format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n")
            })
        });
        workdir.write_file("history.edn", &lines.collect::<String>());
        workdir
            .run(&[
                "check",
                "--model",
                "register",
                "--claims",
                claim,
                "history.edn",
            ])
            .expect_code(code);
    }
}
