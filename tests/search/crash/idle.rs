//! `paxosctl crash` holds a store to its `may_lose`, also while it is idle.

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
    require(&[Need::AllTests, Need::Disks]);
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

/// A set that keeps new elements in memory for up to 300 ms.
const BUFFERING_STORE: &str = r#"
import json, os, sys, threading, time
log = open("log", "a")
os.fsync(os.open(".", os.O_RDONLY))
elements = {int(line[1:]) for line in open("log") if line[0] == "+" and line[1:-1].isdigit() and line[-1] == "\n"}
def flush():
    while True:
        time.sleep(0.3)
        log.flush()
        os.fsync(log)
threading.Thread(target=flush, daemon=True).start()
print('{"type": "ready"}', flush=True)
for request in map(json.loads, sys.stdin):
    response = {"id": request["id"], "type": "ok"}
    if request["f"] == "add":
        elements.add(request["value"])
        log.write(f"!\n+{request['value']}\n")
    else:
        response["value"] = list(elements)
    print(json.dumps(response), flush=True)
"#;

#[apply(costly!)]
fn the_window_covers_a_kill_that_is_not_claimed() {
    require(&[Need::Disks, Need::Python]);
    let workdir = Workdir::new();
    workdir.write_file("store.py", BUFFERING_STORE);
    let description = "version: 1
servers: {start: \"paxosctl serve {ip}:7000 python3 -S {here}/store.py\", ready: {tcp: 7000}}
clients: {speaks: lines}
workloads: [set]
crash: {may_lose: 3s}
survives: [network, pause]
";
    workdir.write_file("store.yaml", description);
    let output = workdir.run(&["crash", "store.yaml", "--seed=1", "--for=3s", super::JOBS]);
    // The time may be too short for a pass. Otherwise the recording would fail, and nearly every state.
    assert!(
        matches!(output.code(), 0 | 4),
        "{}{}",
        output.stdout,
        output.stderr
    );
}
