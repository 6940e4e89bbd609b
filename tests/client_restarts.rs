//! Client processes that exit during a run are replaced.

use std::fs;
use std::io::stdin;

use serde_json::{Value, json};

use crate::harness::{Need, ROLE_FLAG, require};
use crate::support::Workdir;

/// Fails every request. On s1, its first process exits at a request, and the next four exit before they are ready.
#[apply(role!)]
fn fragile_client() {
    let mut starts = 0;
    let is_load = std::env::var_os("PAXOSCTL_FINAL_READS").is_none();
    if is_load && std::env::var("SERVER").expect("a server").ends_with(".1:1") {
        starts = fs::read("starts").map_or(1, |it| it[0] + 1);
        fs::write("starts", [starts]).expect("written");
    }
    if (2..=5).contains(&starts) {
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

#[apply(simulated!)]
fn a_replacement_uses_the_same_server_even_after_failed_starts() {
    require(&[Need::Hosts]);
    let own = std::env::current_exe().expect("this program");
    let plan = format!(
        r#"version: 1
system:
  servers: {{start: "'{0}' {ROLE_FLAG} set_server", ready: {{tcp: 7000}}}}
  clients: {{run: "env SERVER={{server:1}} '{0}' {ROLE_FLAG} fragile_client"}}
  workloads: [set]
cluster: {{servers: 2}}
traffic: [{{at: 0s, for: 3s, load: {{clients: 2, rate: 10/s}}}}]
settle: 1s
"#,
        own.display()
    );
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", &plan);
    let output = workdir.run(&["run", "plan.yaml"]);
    output.expect_code(4);
    assert!(output.stdout.contains("process 6"), "{}", output.stdout);
}
