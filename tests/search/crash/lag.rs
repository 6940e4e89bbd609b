//! `paxosctl crash` waits for a replica that lags within `settle`.

use std::fs::{self, File};
use std::io::stdin;
use std::time::{Duration, Instant};

use serde_json::{Value as Json, json};

use crate::harness::{Need, ROLE_FLAG, require};
use crate::support::Workdir;

/// A durable set whose reads are stale for `LAG_MS` after a reboot.
#[apply(role!)]
fn lagging_store_role() {
    let is_rebooted = File::create_new("/tmp/booted").is_ok() && fs::create_dir("set").is_err();
    let lag = std::env::var("LAG_MS")
        .expect("a lag")
        .parse()
        .expect("a number");
    let begun = Instant::now();
    println!("{}", json!({"type": "ready"}));
    for line in stdin().lines() {
        let request: Json = serde_json::from_str(&line.expect("text")).expect("an operation");
        let mut response = json!({"id": request["id"], "type": "ok"});
        if let Some(element) = request["value"].as_u64() {
            File::create(format!("set/{element}")).expect("created");
        } else if is_rebooted && begun.elapsed() < Duration::from_millis(lag) {
            response["value"] = json!([]);
        } else {
            let files = fs::read_dir("set").expect("listed").flatten();
            response["value"] = files
                .filter_map(|file| file.file_name().to_str()?.parse::<u64>().ok())
                .collect();
        }
        File::open("set")
            .and_then(|dir| dir.sync_all())
            .expect("synced");
        println!("{response}");
    }
}

/// It takes over 30 s.
#[apply(slow!)]
fn manual_lag_within_settle_is_no_wrong_data() {
    let (_, progress) = unaccused_check(2, 25_000);
    assert!(progress.contains("--for has passed"), "{progress}");
}

#[apply(slow!)]
fn the_lag_of_a_single_server_is_no_wrong_data() {
    let (check, _) = unaccused_check(1, 500);
    assert!(
        check["evidence"]
            .to_string()
            .contains("crash states tested"),
        "{check:#}"
    );
}

/// Returns the check `power-cuts`, and the progress output.
fn unaccused_check(servers: u16, lag_ms: u64) -> (Json, String) {
    require(&[Need::Disks]);
    let program = std::env::current_exe().expect("this program");
    let plan = format!(
        "version: 1
system:
  servers:
    count: {servers}
    start: \"paxosctl serve {{ip}}:7000 {} {ROLE_FLAG} lagging_store_role\"
    env: {{LAG_MS: \"{lag_ms}\"}}
    ready: {{tcp: 7000}}
  clients: {{run: 'paxosctl speak lines --model set {{s1.ip}}:7000'}}
  workloads: [set]
  claims: durable
traffic: [{{at: 0s, for: 1s, load: {{clients: 1, rate: 3/s, mix: {{add: 1}}}}}}]
",
        program.display()
    );
    let workdir = Workdir::new();
    workdir.write_file("store.yaml", &plan);
    let output = workdir.run(&[
        "crash",
        "store.yaml",
        "--seed=1",
        "--for=2s",
        "--jobs=4",
        "--report=json",
    ]);
    let result: Json = serde_json::from_str(&output.stdout).expect(&output.stderr);
    let mut checks = result["checks"].as_array().expect("checks").iter();
    let check = checks
        .find(|check| check["property"] == "power-cuts")
        .expect("a check");
    assert_eq!(check["violations"], json!([]), "{check:#}");
    assert!(
        !check.to_string().contains("did not reproduce"),
        "{check:#}"
    );
    (check.clone(), output.stderr)
}
