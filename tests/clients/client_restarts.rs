//! Client processes that exit during a run are replaced.

use std::fs;
use std::io::stdin;

use serde_json::{Value, json};

use crate::harness::{Need, ROLE_FLAG, require};
use crate::support::Workdir;

/// Fails every request. The first process of each server exits at a request. On s1, the next `FAILED_STARTS` exit before they are ready.
#[apply(role!)]
fn fragile_client() {
    let [server, failed_starts] =
        ["SERVER", "FAILED_STARTS"].map(|it| std::env::var(it).expect(it));
    let mut starts = 0;
    if std::env::var_os("PAXOSCTL_FINAL_READS").is_none() {
        starts = fs::read(&server).map_or(1, |it| it[0] + 1);
        fs::write(&server, [starts]).expect("written");
    }
    if server.ends_with(".1:1")
        && starts > 1
        && starts - 1 <= failed_starts.parse().expect("a number")
    {
        return;
    }
    println!("{}", json!({"type": "ready"}));
    for line in stdin().lines().take_while(|_| starts != 1) {
        let request: Value = serde_json::from_str(&line.expect("a line")).expect("a request");
        println!(
            "{}",
            json!({"id": request["id"], "type": "fail", "error": format!("process {starts}")})
        );
    }
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_replacement_uses_the_same_server_even_after_failed_starts() {
    expect_replacement(2, 4, "process 6");
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_dead_server_does_not_block_the_replacements_of_others() {
    expect_replacement(2, u8::MAX, "process 2");
}

#[apply(simulated!)]
fn a_single_client_leaves_a_dead_server() {
    expect_replacement(1, u8::MAX, "process 2");
}

fn expect_replacement(clients: u32, failed_starts: u8, error: &str) {
    require(&[Need::Hosts]);
    let own = std::env::current_exe().expect("this program");
    let plan = format!(
        r#"version: 1
system:
  servers: {{start: "'{0}' {ROLE_FLAG} set_server", ready: {{tcp: 7000}}}}
  clients: {{run: "env FAILED_STARTS={failed_starts} SERVER={{server:1}} '{0}' {ROLE_FLAG} fragile_client"}}
  workloads: [set]
cluster: {{servers: 2}}
traffic: [{{at: 0s, for: 3s, load: {{clients: {clients}, rate: 10/s}}}}]
settle: 1s
"#,
        own.display()
    );
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", &plan);
    let output = workdir.run(&["run", "plan.yaml"]);
    output.expect_code(4);
    assert!(output.stdout.contains(error), "{}", output.stdout);
    let history = fs::read_to_string(workdir.path().join(".paxosctl/runs/latest/history.jsonl"))
        .expect("a history");
    assert!(clients > 1 || history.contains("client_outages"));
}
