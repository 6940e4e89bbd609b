//! `paxosctl crash` holds an idle store to its `may_lose`.

use std::fs::{self, File};
use std::io::stdin;
use std::time::{Duration, Instant};

use serde_json::{Value as Json, json};

use crate::harness::{Need, ROLE_FLAG, require};
use crate::support::Workdir;

/// A set without a timer: a write syncs only if the previous sync is a second old.
#[apply(role!)]
fn lazy_store_role() {
    fs::create_dir_all("set").expect("created");
    let sync = || {
        let dir = File::open("set").expect("opened");
        dir.sync_all().expect("synced");
        Instant::now()
    };
    let mut synced = sync();
    println!("{}", json!({"type": "ready"}));
    for line in stdin().lines() {
        let request: Json = serde_json::from_str(&line.expect("text")).expect("an operation");
        let mut response = json!({"id": request["id"], "type": "ok"});
        if let Some(element) = request["value"].as_u64() {
            File::create(format!("set/{element}")).expect("created");
            if synced.elapsed() > Duration::from_secs(1) {
                synced = sync();
            }
        } else {
            let files = fs::read_dir("set").expect("listed").flatten();
            response["value"] = files
                .filter_map(|file| file.file_name().to_str()?.parse::<u64>().ok())
                .collect();
        }
        println!("{response}");
    }
}

#[apply(slow!)]
fn a_store_that_syncs_only_during_writes_exceeds_its_window() {
    require(&[Need::Disks]);
    let program = std::env::current_exe().expect("this program");
    let plan = format!(
        "version: 1
cluster: {{servers: 1}}
system:
  servers:
    start: \"paxosctl serve {{ip}}:7000 {} {ROLE_FLAG} lazy_store_role\"
    ready: {{tcp: 7000}}
  clients: {{speaks: lines}}
  workloads: [set]
  crash: {{may_lose: 2s}}
traffic: [{{at: 0s, for: 5s, load: {{clients: 1, rate: 5/s, mix: {{add: 1}}}}}}]
faults: [{{at: 1s, kill: s1, restart_after: 100ms}}]
",
        program.display()
    );
    let workdir = Workdir::new();
    workdir.write_file("store.yaml", &plan);
    let output = workdir.run(&["crash", "store.yaml", "--seed=1", "--for=1m", super::JOBS]);
    assert_eq!(output.code(), 1, "{}{}", output.stdout, output.stderr);
    assert!(
        output.stdout.contains("lost acknowledged writes"),
        "{}",
        output.stdout
    );
}
