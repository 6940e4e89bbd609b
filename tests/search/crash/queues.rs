//! `paxosctl crash` notices dequeues that a recovered server does not persist.

use std::fs::{self, File};
use std::io::stdin;

use serde_json::{Value as Json, json};

use crate::harness::{Need, ROLE_FLAG, require};
use crate::support::Workdir;

/// A durable queue that, after a reboot, dequeues only in memory.
#[apply(role!)]
fn forgetful_queue_role() {
    if File::create_new("/tmp/booted").is_ok() && fs::create_dir("queue").is_err() {
        File::create("/tmp/rebooted").expect("created");
    }
    let files = fs::read_dir("queue").into_iter().flatten().flatten();
    let mut queue: std::collections::BTreeSet<u64> = files
        .filter_map(|file| file.file_name().to_str()?.parse().ok())
        .collect();
    fs::create_dir_all("queue").expect("a directory");
    println!("{}", json!({"type": "ready"}));
    for line in stdin().lines() {
        let request: Json = serde_json::from_str(&line.expect("text")).expect("an operation");
        let mut response = json!({"id": request["id"], "type": "ok"});
        if let Some(element) = request["value"].as_u64() {
            File::create(format!("queue/{element}")).expect("created");
            queue.insert(element);
        } else if let Some(element) = queue.pop_first() {
            response["value"] = element.into();
            if fs::metadata("/tmp/rebooted").is_err() {
                fs::remove_file(format!("queue/{element}")).expect("removed");
            }
        }
        File::open("queue")
            .and_then(|dir| dir.sync_all())
            .expect("synced");
        println!("{response}");
    }
}

#[apply(slow!)]
fn an_element_that_returns_after_a_second_start_is_a_violation() {
    require(&[Need::AllTests, Need::Disks]);
    let program = std::env::current_exe().expect("this program");
    let plan = format!(
        "version: 1
system:
  servers: {{count: 1, start: \"paxosctl serve {{ip}}:7000 {} {ROLE_FLAG} forgetful_queue_role\", ready: {{tcp: 7000}}}}
  clients: {{run: 'paxosctl speak lines --model queue {{s1.ip}}:7000'}}
  workloads: [queue]
  claims: linearizable
traffic: [{{at: 0s, for: 1s, load: {{clients: 1, rate: 3/s, mix: {{enqueue: 1}}}}}}]
",
        program.display()
    );
    let workdir = Workdir::new();
    workdir.write_file("store.yaml", &plan);
    let output = workdir.run(&["crash", "store.yaml", "--seed=1", "--for=20s"]);
    assert!(
        output.expect_code(1).stdout.contains("power-cuts: "),
        "{}",
        output.stdout
    );
}
