//! Correct systems that are slow to prepare, to start a client or to apply a write. None of them may cause a false
//! alarm.

use std::io::stdin;

use serde_json::{Value, json};

use crate::harness::{Need, ROLE_FLAG, require};
use crate::support::{Output, Workdir};

/// Runs one `add` against `store`, a role behind `paxosctl serve`. `servers` are more keys of the description.
fn run(store: &str, servers: &str, clients: &str) -> Output {
    require(&[Need::Hosts]);
    let program = std::env::current_exe().expect("the test program");
    let start = format!(
        "paxosctl serve {{ip}}:7000 '{}' {ROLE_FLAG} {store}",
        program.display()
    );
    let plan = format!(
        "version: 1
system:
  name: slow
  servers: {{start: {start:?}, ready: {{tcp: 7000}}, env: {{WORKLOAD: set}}{servers}}}
  clients: {clients}
  workloads: [set]
  claims: durable
cluster: {{servers: 1}}
traffic: [{{at: 1s, as: ann, add: 1}}]
settle: 60s
"
    );
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", &plan);
    workdir.run(&["run", "plan.yaml"])
}

/// A set whose first two reads miss all elements.
#[apply(role!)]
fn lagging_set() {
    let (mut elements, mut reads) = (Vec::new(), 0);
    println!("{}", json!({"type": "ready"}));
    for line in stdin().lines() {
        let request: Value = serde_json::from_str(&line.expect("a line")).expect("JSON");
        match request["f"] == "add" {
            true => elements.push(request["value"].clone()),
            false => reads += 1,
        }
        let visible = if reads > 2 { &elements[..] } else { &[] };
        println!(
            "{}",
            json!({"id": request["id"], "type": "ok", "value": visible})
        );
    }
}

#[apply(fast!)]
fn final_reads_wait_for_a_server_that_lags() {
    let output = run("lagging_set", "", "{speaks: lines}");
    output.expect_code(0);
    let log = &output.stderr;
    let (_, rest) = log
        .split_once("retrying the final reads for up to ")
        .expect(log);
    let (seconds, _) = rest.split_once('s').expect(log);
    // The write is at 1 s, so the deadline itself is later than `settle`.
    assert!(seconds.parse::<f64>().expect(log) <= 60.0, "{log}");
}

#[apply(simulated!)]
fn final_reads_wait_for_a_client_that_starts_slowly() {
    let delay = "sh -c 'sleep 7; exec \"$0\" \"$@\"'";
    let program = env!("CARGO_BIN_EXE_paxosctl");
    let client = format!("{delay} '{program}' speak lines --model set {{server:7000}}");
    let output = run("memory_store", "", &format!("{{run: {client:?}}}"));
    let log = &output.expect_code(0).stderr;
    assert!(
        log.contains("still waiting for the final reads: 0 answered"),
        "{log}"
    );
}

#[apply(simulated!)]
fn prepare_is_reported_and_does_not_count_against_within() {
    let servers = ", prepare: \"sh -c 'echo formatting; sleep 8'\", within: 7s";
    let output = run("memory_store", servers, "{speaks: lines}");
    output.expect_code(0);
    let expected = "still waiting for s1: `prepare` is running\n  | formatting";
    assert!(output.stderr.contains(expected), "{}", output.stderr);
}
