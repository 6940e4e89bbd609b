//! Simulated runs that a time limit or Ctrl-C cuts short.

use std::net::TcpListener;
use std::os::unix::fs::FileExt;
use std::time::Duration;
use std::{env, fs, thread};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value as Json, json};

use super::{read, simulate, write_plan};
use crate::harness::{Need, require};
use crate::support::{Workdir, assert_no_processes, spawn_until_stderr, wait_for_exit};

/// Violates an assertion at once. While the file `SLOW` holds 1, each virtual millisecond then takes at least 20 ms of real time, so
/// a run outlasts the search on any machine. The supervisor sees the same system calls either way.
#[apply(role!)]
fn slow_server() {
    let switch = fs::File::open(env::var("SLOW").expect("a path")).expect("a file");
    let assertion = json!({"antithesis_assert": {"id": "sorted", "display_type": "Always", "hit": true, "condition": false}});
    let output = env::var("ANTITHESIS_SDK_LOCAL_OUTPUT").expect("a path");
    fs::write(output, format!("{assertion}\n")).expect("an assertion");
    let _listener = TcpListener::bind("0.0.0.0:7000").expect("a port");
    thread::sleep(Duration::from_millis(500));
    loop {
        let mut byte = [0];
        switch.read_exact_at(&mut byte, 0).expect("a byte");
        if byte == *b"1" {
            (0..1000).for_each(|_| paxosctl_sim::guest::yield_to_devices());
        }
        thread::sleep(Duration::from_millis(1));
    }
}

/// Writes the plan of a slow server, and returns its file `SLOW` too.
fn slow_plan() -> (Workdir, fs::File) {
    let workdir = Workdir::new();
    write_plan(&workdir, "slow_server", 0);
    let plan = read(&workdir, "", "plan.yaml").replace("env: {", "env: {SLOW: \"{here}/slow\", ");
    workdir.write_file("plan.yaml", &plan);
    let switch = fs::File::options()
        .write(true)
        .open(workdir.write_file("slow", "1"))
        .expect("a file");
    (workdir, switch)
}

#[apply(slow!)]
fn an_interrupted_run_is_repeated_without_a_comparison() {
    require(&[Need::Disks]);
    let (workdir, switch) = slow_plan();
    let arguments = ["run", "--sim", "plan.yaml", "--out", "first"];
    let (run, _) = spawn_until_stderr(&workdir, &arguments, "clock", 1);
    kill(Pid::from_raw(run.id() as i32), Signal::SIGINT).expect("a process");
    wait_for_exit(run).expect_code(130);
    switch.write_all_at(b"0", 0).expect("a write");
    let result = simulate(&workdir, "second", &["first"]);
    assert_eq!(result["verdict"], "violated", "{result:#}");
    assert!(result["simulation"]["replay"].is_null(), "{result:#}");
}

#[apply(slow!)]
fn a_cancelled_run_with_a_violation_is_repeated_in_full() {
    require(&[Need::Disks]);
    let (workdir, switch) = slow_plan();
    // An unoptimized supervisor takes long to read the functions of this test program.
    let command =
        "explore --sim --no-coverage plan.yaml --for 10s --fail-fast --no-shrink --report=json";
    let arguments: Vec<_> = command.split(' ').collect();
    let (search, _) = spawn_until_stderr(&workdir, &arguments, "repeating it in full", 1);
    switch.write_all_at(b"0", 0).expect("a write");
    let output = wait_for_exit(search);
    let report: Json = serde_json::from_str(&output.expect_code(1).stdout).expect("a report");
    let replays = &report["findings"][0]["simulation"]["replays"];
    assert_eq!(replays, true, "{report:#}");
    assert_no_processes(&workdir);
}
