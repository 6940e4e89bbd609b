//! Disk and clock faults on real chat servers: their log output, their files on disk, and the run's verdict.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::support::Workdir;

/// Each fault follows the previous one, because a restart on a busy disk would hold up a step with a time of its own.
const PLAN: &str = "\
version: 1
name: machines
cluster: {servers: 5, first_leader: s1, clients: [ann, bob]}
traffic:
  - {at: 100ms, as: ann, say: first, seen_by: all, within: 5s}
  - {at: 200ms, for: 7500ms, load: {clients: 3, rate: 60/s, bytes: 32..256}}
  - {at: 7800ms, as: ann, say: last, seen_by: all, within: 5s}
faults:
  - {at: 500ms, for: 1s, disk_full: {node: s2, after: 2KiB}}
  - {when: {after: f1}, fail_fsync: s3, restart_after: 500ms}
  - {when: {after: f2}, torn_write: leader, restart_after: 500ms}
  - {when: {after: f3}, for: 500ms, clock: {node: servers, jump: -1h}}
  - {when: {after: f4}, flip_byte: s5, restart_after: 300ms}
settle: 10s
expect: {acked: 100%}
";

fn node_stderr(run: &Path, node: &str) -> String {
    fs::read_to_string(run.join("nodes").join(node).join("stderr.log")).expect("its words")
}

#[apply(slow!)]
fn servers_log_disk_faults_and_recover() {
    let workdir = Workdir::new();
    workdir.write_file("machines.yaml", PLAN);
    let run = workdir.path().join("run");
    let output = workdir.run(&["run", "machines.yaml", "--progress", "none", "--out", "run"]);
    output.expect_code(0);

    let full = node_stderr(&run, "s2");
    assert!(
        full.contains("cannot write the log, so this server must stop: cannot write")
            && full.contains("No space left on device")
            && full.contains("fix the disk and restart the server"),
        "{full}"
    );
    let failed = node_stderr(&run, "s3");
    assert!(
        failed.contains("cannot sync") && failed.contains("Input/output error"),
        "{failed}"
    );
    let damaged = node_stderr(&run, "s5");
    assert!(
        damaged.contains("the log is damaged: ")
            && damaged.contains("It is kept as ")
            && damaged.contains("does not vote"),
        "{damaged}"
    );
    assert!(run.join("nodes/s5/log.damaged-1/00000001.log").exists());

    let result = fs::read_to_string(run.join("result.json")).expect("a result");
    let result: Value = serde_json::from_str(&result).expect("JSON");
    assert_eq!(result["replicas"][4]["state"], "not voting");
    let faults = result["faults"].as_array().expect("faults");
    assert!(
        faults.iter().all(|fault| fault["bit"] == true),
        "{faults:#?}"
    );
    let effects: Vec<&str> = faults.iter().filter_map(|f| f["effect"].as_str()).collect();
    assert!(
        effects[3].contains("clock jumped by -3600 s"),
        "{effects:#?}"
    );

    // The disks still match the history, although one log was set aside.
    workdir.run(&["check", "run"]).expect_code(0);
}

/// Creates a corrupt log for one of three servers, and returns the server's arguments.
fn damaged_server(workdir: &Workdir) -> Vec<String> {
    let node = |id: &str| -> Vec<String> {
        let arguments = [
            "node",
            "server",
            "--dir",
            "s1",
            "--cluster",
            "ab",
            "--id",
            id,
            "--members",
            "s1=192.0.2.1:1,s2=192.0.2.1:2,s3=192.0.2.1:3",
            "--balancer",
            "127.0.0.1:4",
        ];
        arguments.map(str::to_owned).to_vec()
    };
    // The server formats its log and then fails to listen: the address is reserved for documentation.
    let arguments = node("1");
    let borrowed: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let output = workdir.run(&borrowed);
    output.expect_code(3);
    let file = workdir.path().join("s1/log/00000001.log");
    let mut bytes = fs::read(&file).expect("a log");
    bytes[30] ^= 1;
    fs::write(&file, bytes).expect("written");
    arguments
}

#[apply(fast!)]
fn on_damage_stop_exits_on_a_corrupt_log() {
    let workdir = Workdir::new();
    let arguments = damaged_server(&workdir);
    let mut stop: Vec<&str> = arguments.iter().map(String::as_str).collect();
    stop.extend(["--on-damage", "stop"]);
    let output = workdir.run(&stop);
    output.expect_code(3);
    assert!(
        output
            .stderr
            .contains("the log is damaged: s1/log/00000001.log, byte 0: the segment header")
            && output
                .stderr
                .contains("What to do: restore the file from an up-to-date copy"),
        "{}",
        output.stderr
    );
    assert!(!workdir.path().join("s1/log.damaged-1").exists());

    let repair: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let output = workdir.run(&repair);
    output.expect_code(3);
    assert!(
        output.stderr.contains("It is kept as s1/log.damaged-1"),
        "{}",
        output.stderr
    );
    assert!(
        output.stdout.contains("\"event\":\"log_set_aside\""),
        "{}",
        output.stdout
    );
    assert!(workdir.path().join("s1/log/00000001.log").exists());
}

#[apply(fast!)]
fn invalid_host_fault_table_is_rejected_and_startup_continues() {
    let workdir = Workdir::new();
    workdir.write_file(
        "s1/machine.json",
        "{\"generation\": 1, \"rules\": [{\"id\": \"\"}]}",
    );
    let output = workdir.run(&[
        "node",
        "server",
        "--dir",
        "s1",
        "--cluster",
        "ab",
        "--id",
        "1",
        "--members",
        "s1=192.0.2.1:1",
        "--balancer",
        "127.0.0.1:4",
    ]);
    assert!(
        output.stdout.contains("\"event\":\"machine_refused\""),
        "{}",
        output.stdout
    );
    // The server opened its log regardless, and then failed to listen.
    output.expect_code(3);
    assert!(output.stderr.contains("cannot listen"), "{}", output.stderr);
    assert!(workdir.path().join("s1/log/00000001.log").exists());
}
