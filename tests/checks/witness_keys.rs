//! The keys that a load leaves unchanged, so that data spans each fault, belong to that load alone.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use paxosctl_engine::saved::history::Line;

use crate::harness::{Need, ROLE_FLAG, require};
use crate::support::Workdir;

#[apply(fast!)]
fn no_other_load_or_scripted_operation_writes_a_witness_key() {
    require(&[Need::Hosts]);
    let own = std::env::current_exe().expect("this program");
    let plan = format!(
        r#"version: 1
system:
  servers: {{start: "'{}' {ROLE_FLAG} store", env: {{STORE_FLAW: ""}}, ready: {{tcp: 7000}}}}
  clients: {{speaks: http, port: 7000, read: "GET /{{key}}", write: "PUT /{{key}} {{value}}"}}
  workloads: [register]
  claims: durable
cluster: {{servers: 1}}
traffic:
  - {{at: 0s, for: 300ms, load: {{clients: 1, rate: 100/s, keys: 1, mix: {{write: 1}}}}}}
  - {{at: 0s, for: 300ms, load: {{clients: 1, rate: 100/s, keys: 4, mix: {{write: 1}}}}}}
  - {{at: 0s, as: ann, write: {{k5: scripted}}}}
"#,
        own.display()
    );
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", &plan);
    workdir
        .run(&["run", "plan.yaml", "--seed=1"])
        .expect_code(0);
    let history = workdir.path().join(".paxosctl/runs/latest/history.jsonl");
    let mut writers: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for line in fs::read_to_string(history).expect("a history").lines() {
        if let Line::Call(call) = Line::read(line.as_bytes()).expect("a line")
            && !call.operation.only_reads()
        {
            let key = call.operation.key.expect("a key");
            let key = key.as_str().expect("a name").to_owned();
            writers.entry(key).or_default().insert(call.client);
        }
    }
    for (key, clients) in &writers {
        let is_right = match key.as_str() {
            "k0" => true,
            "k1" | "k2" | "k3" => clients.iter().eq(["load2"]),
            _ => clients.len() == 1,
        };
        assert!(is_right, "{key}: {writers:?}");
    }
    assert!(
        writers.contains_key("k4") && writers.contains_key("k7"),
        "{writers:?}"
    );
}
