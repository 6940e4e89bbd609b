//! `paxosctl crash` says what a failure takes: which conditions on ext4, and whether a reboot or a kill.

use std::fs::{self, File};
use std::io::{Write, stdin};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::JOBS;
use crate::harness::{Need, ROLE_FLAG, require};
use crate::support::Workdir;

/// Bytes of a record in the log, which spans several pages.
const RECORD: usize = 20_000;
/// Bytes of the block that is overwritten in place.
const BLOCK: usize = 4 * 4096;

/// A set in an append-only log, with the bug that its argument names.
#[apply(role!)]
fn buggy_store_role() {
    let bug = std::env::args().nth(3).expect("the name of a bug");
    let exists = |path: &str| Path::new(path).exists();
    let boot_id = fs::read("/proc/sys/kernel/random/boot_id").expect("a boot id");
    if !exists("log") {
        fs::write("first-boot", &boot_id).expect("written");
        fs::write("/tmp/first-boot", "").expect("written");
        fs::write("block", [1; BLOCK]).expect("written");
    } else if bug == "slow-restart" && exists("/tmp/first-boot") {
        std::thread::sleep(Duration::from_secs(3));
    }
    let is_rebooted = match bug.as_str() {
        "boot-id" => fs::read("first-boot").expect("read") != boot_id,
        "tmp-marker" => !exists("/tmp/first-boot"),
        _ => false,
    };
    assert!(!(is_rebooted && exists("intent")), "an open intent");
    let is_rolled_back = bug == "forgets-after-rollback" && fs::remove_file("intent").is_ok();
    let block = fs::read("block").expect("read");
    assert!(block.iter().all(|byte| *byte == block[0]), "a mixed block");

    // A record of several pages multiplies the crash states of a longer recording.
    let record_bytes = if bug == "late-no-sync" { 20 } else { RECORD };
    let bytes = fs::read("log").unwrap_or_default();
    assert!(bug != "rejects-zeros" || !bytes.contains(&0), "zeros");
    let records = bytes.chunks_exact(record_bytes);
    let parse = |record| str::from_utf8(record).ok()?.trim().parse().ok();
    let mut elements: Vec<u64> = records.map_while(parse).collect();
    let is_repaired = bytes.len() > elements.len() * record_bytes;
    let open = |path| File::options().create(true).append(true).open(path);
    let mut log = open("log").expect("open");
    log.set_len((elements.len() * record_bytes) as u64)
        .expect("truncated");
    log.sync_all().expect("synced");

    println!("{}", json!({"type": "ready"}));
    let mut is_electing = bug == "first-write-times-out";
    for line in stdin().lines() {
        let request: Json = serde_json::from_str(&line.expect("text")).expect("an operation");
        let mut response = json!({"id": request["id"], "type": "ok"});
        let is_degraded = is_rolled_back || (bug == "forgets-after-repair" && is_repaired);
        if let Some(element) = request["value"].as_u64().filter(|_| is_degraded) {
            elements.push(element);
        } else if let Some(element) = request["value"].as_u64() {
            open("intent").expect("created");
            log.write_all(format!("{element:record_bytes$}").as_bytes())
                .expect("written");
            if bug != "no-sync" && !(bug == "late-no-sync" && elements.len() >= 8) {
                log.sync_data().expect("synced");
            }
            if bug == "overwrites" {
                let block = File::options().write(true).open("block").expect("open");
                let bytes = [elements.len() as u8 + 2; BLOCK];
                block.write_all_at(&bytes, 0).expect("written");
                block.sync_data().expect("synced");
            }
            fs::remove_file("intent").expect("removed");
            elements.push(element);
            if std::mem::take(&mut is_electing) {
                response["type"] = "info".into();
            }
        } else {
            response["value"] = json!(elements);
        }
        println!("{response}");
    }
}

/// Searches the store with this bug, and returns the check of this name.
fn check(bug: &str, property: &str) -> Json {
    require(&[Need::Disks]);
    let program = std::env::current_exe().expect("this program");
    let plan = format!(
        "version: 1
system:
  servers:
    start: \"paxosctl serve {{ip}}:7000 {} {ROLE_FLAG} buggy_store_role {bug}\"
    ready: {{tcp: 7000}}
  clients: {{speaks: lines}}
  workloads: [set]
cluster: {{servers: 1}}
traffic: [{{at: 0s, for: 1500ms, load: {{clients: 1, rate: 3/s, mix: {{add: 1}}}}}}]
faults: [{{at: 500ms, kill: s1, restart_after: 500ms}}]
",
        program.display()
    );
    let workdir = Workdir::new();
    workdir.write_file("store.yaml", &plan);
    let lasts = match bug {
        "slow-restart" => "1ms",
        "first-write-times-out" => "2s",
        _ => "10m",
    };
    let search = ["crash", "store.yaml", "--seed", "1", "--for", lasts, JOBS];
    let output = workdir.run(&[&search[..], &["--report", "json"]].concat());
    let result: Json = serde_json::from_str(&output.stdout).expect(&output.stderr);
    assert!(output.stderr.contains("total time: "), "{}", output.stderr);
    let mut checks = result["checks"].as_array().expect("checks").iter();
    let check = checks.find(|check| check["property"] == property);
    check.expect("a check").clone()
}

#[track_caller]
fn assert_reports(bug: &str, expected: &str) {
    let check = check(bug, "power-cuts");
    let message = check["violations"][0]["message"].as_str();
    let is_reported = message.is_some_and(|message| message.contains(expected));
    assert!(is_reported, "{check:#}");
}

#[apply(slow!)]
fn a_missing_sync_needs_only_an_idle_disk() {
    require(&[Need::AllTests]);
    assert_reports("no-sync", "needs only an idle disk\n");
}

/// The first recording has at most five writes, and the bug begins with the ninth.
#[apply(slow!)]
fn leftover_time_goes_to_longer_recordings() {
    require(&[Need::AllTests]);
    let check = check("late-no-sync", "power-cuts");
    assert_eq!(check["outcome"], "violated", "{check:#}");
}

#[apply(slow!)]
fn zeros_in_an_append_are_reported_as_a_whole_extent() {
    require(&[Need::AllTests]);
    assert_reports("rejects-zeros", "needs a concurrent journal commit (");
}

#[apply(slow!)]
fn a_block_that_is_overwritten_in_place_needs_a_torn_write() {
    require(&[Need::AllTests]);
    assert_reports("overwrites", "needs a torn multi-page write\n");
}

#[apply(costly!)]
fn a_kill_is_not_enough_where_the_boot_id_matters() {
    assert_reports("boot-id", "a plain kill did not reproduce it");
}

#[apply(slow!)]
fn a_kill_is_not_enough_where_tmp_matters() {
    require(&[Need::AllTests]);
    assert_reports("tmp-marker", "a plain kill did not reproduce it");
}

#[apply(slow!)]
fn a_recording_is_extended_beyond_a_slow_restart() {
    let traffic = check("slow-restart", "traffic");
    assert_eq!(traffic["outcome"], "holds", "{traffic:#}");
}

#[apply(slow!)]
fn an_indeterminate_write_after_a_recovery_is_no_violation() {
    let check = check("first-write-times-out", "power-cuts");
    // The write times out in every crash state, so a few are enough.
    assert!(check["comparisons"].as_u64() > Some(0), "{check:#}");
    assert_eq!(check["violations"], json!([]), "{check:#}");
}

#[apply(slow!)]
fn a_write_right_after_a_repair_must_survive() {
    require(&[Need::AllTests]);
    assert_reports("forgets-after-repair", "lost: ");
}

/// The first start removes the cause of the bug, so the kill shows it only on restored files.
#[apply(slow!)]
fn a_kill_is_enough_for_a_bug_that_a_second_start_hides() {
    require(&[Need::AllTests]);
    assert_reports("forgets-after-rollback", "no power loss is needed");
}
