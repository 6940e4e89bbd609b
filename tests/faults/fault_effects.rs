//! Faults do what they report: no more, so that a correct server is not accused, and no less.

mod ports;

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};
use std::{env, thread};

use paxosctl_hosts::process::ProcStat;
use serde_json::{Value, json};

use crate::faults::overlapping_faults::register::{description, role};
use crate::harness::{Need, require};
use crate::support::{Workdir, spawn_until_stderr, wait_for_exit};

const THREE_SERVERS: &str = "cluster: {servers: 3}
traffic: [{at: 0s, for: 2s, load: {clients: 3, rate: 40/s, keys: 20, mix: {read: 1, write: 1}}}]
";

fn workdir_with(system: &Value, rest: &str) -> Workdir {
    let workdir = Workdir::new();
    workdir.write_file(
        "plan.yaml",
        &format!("version: 1\nsystem: {system}\n{rest}"),
    );
    workdir
}

/// The result of a run that must end with one of these exit codes.
#[track_caller]
fn run(system: &Value, rest: &str, codes: &[i32]) -> Value {
    let output = workdir_with(system, rest).run(&["run", "plan.yaml", "--report", "json"]);
    assert!(
        codes.contains(&output.code()),
        "{}\n{}",
        output.stderr,
        output.stdout
    );
    serde_json::from_str(&output.stdout).expect("JSON")
}

/// A command that runs a shell line and then the register.
fn register_after(line: &str) -> Value {
    json!(format!(
        "sh -c '{line} exec \"$@\"' sh {}",
        role("abd_register")
    ))
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[apply(simulated!)]
fn a_client_that_is_killed_while_paused_runs_again() {
    require(&[Need::Hosts]);
    let plan = "cluster: {servers: 1, clients: [ann]}
traffic: [{at: 0s, as: ann, write: {x: 1}}, {at: 2s, as: ann, read: x, sees: 1}]
faults: [{at: 500ms, for: 500ms, pause: ann}, {at: 700ms, kill: ann, restart_after: 100ms}]
expect: {acked: 100%, traffic: {during: 0}}";
    run(&description(), plan, &[0]);
}

#[apply(slow!)]
fn a_chat_server_that_is_killed_while_paused_runs_again() {
    require(&[Need::Hosts]);
    let workdir = Workdir::new();
    let plan = "version: 1
cluster: {servers: 3}
traffic: [{at: 0s, for: 1500ms, load: {clients: 2, rate: 40/s}}]
faults: [{at: 200ms, for: 400ms, pause: s1}, {at: 400ms, kill: s1, restart_after: 400ms}]
expect: {traffic: {before: 0, during: 0, after: 0}}";
    workdir.write_file("plan.yaml", plan);
    for backend in [&[][..], &["--isolated"], &["--sim"]] {
        let arguments = [&["run", "plan.yaml"], backend].concat();
        workdir.run(&arguments).expect_code(0);
    }
}

#[apply(fast!)]
fn a_server_that_is_paused_and_killed_by_hand_runs_again() {
    require(&[Need::Hosts]);
    let workdir = workdir_with(&description(), THREE_SERVERS);
    workdir.run(&["up", "-d", "plan.yaml"]).expect_code(0);
    let commands = [
        &["pause", "s1"][..],
        &["kill", "s1"],
        &["heal"],
        &["ps"],
        &["down"],
    ];
    let outputs = commands.map(|command| workdir.run(command));
    for output in &outputs {
        output.expect_code(0);
    }
    let row = outputs[3].stdout.lines().find(|row| row.starts_with("s1 "));
    let mut cells = row.expect("a row of s1").split_whitespace();
    assert!(cells.any(|cell| cell == "up"), "{}", outputs[3].stdout);
}

#[apply(simulated!)]
fn faults_of_a_server_and_of_its_processes_overlap() {
    require(&[Need::Hosts]);
    let mut system = description();
    system["servers"]["start"] = json!({"store": role("abd_register"), "side": "sleep 600"});
    let faults = "faults:
  - {at: 200ms, for: 600ms, pause: s1}
  - {at: 400ms, kill: s1/store, restart_after: 200ms}
  - {at: 200ms, kill: s2/side, restart_after: 400ms}
  - {at: 400ms, kill: s2, restart_after: 400ms}
settle: 20s";
    let result = run(&system, &format!("{THREE_SERVERS}{faults}"), &[0, 4]);
    for server in result["replicas"].as_array().expect("servers") {
        assert_eq!(server["state"], "up", "{server}");
    }
}

/// The register exits with 2 as soon as a write fails.
#[apply(slow!)]
fn a_torn_write_kills_before_the_server_sees_an_error() {
    require(&[Need::Disks]);
    let faults =
        "faults: [{at: 100ms, every: 600ms, times: 3, torn_write: servers, restart_after: 300ms}]";
    let result = run(&description(), &format!("{THREE_SERVERS}{faults}"), &[0, 4]);
    let effects = result["faults"].as_array().expect("faults").iter();
    let effects: String = effects.map(|fault| text(&fault["effect"])).collect();
    assert!(
        effects.contains("terminated: signal 9") && !effects.contains("exit"),
        "{effects}"
    );
}

#[apply(simulated!)]
fn a_disk_fault_ends_all_processes_of_a_server_as_one() {
    require(&[Need::Disks]);
    let mut system = description();
    system["servers"]["start"] = json!({"store": role("abd_register"), "side": "sleep 600"});
    let faults = "faults: [{at: 100ms, torn_write: s1, restart_after: 1s}, {at: 100ms, fail_fsync: s2, restart_after: 1s}]";
    let result = run(&system, &format!("{THREE_SERVERS}{faults}"), &[0, 4]);
    for server in &result["replicas"].as_array().expect("servers")[..2] {
        assert_eq!(
            (&server["state"], &server["restarts"]),
            (&json!("up"), &json!(1))
        );
    }
}

/// The step keeps the run loop from hearing of the torn write until it has restarted s1.
#[apply(slow!)]
fn a_late_report_of_a_disk_fault_does_not_concern_the_next_process() {
    require(&[Need::Disks]);
    let mut system = description();
    system["do"]["wait"] = json!("sleep 1");
    let program = json!(env::current_exe().expect("the test program"));
    let faults = format!(
        "faults:
  - {{at: 100ms, torn_write: s1, restart_after: 1500ms}}
  - {{at: 100ms, do: {{wait: s2}}}}
  - {{at: 100ms, restart: {{node: s1, program: {program}}}}}"
    );
    let result = run(&system, &format!("{THREE_SERVERS}{faults}"), &[0, 4]);
    assert_eq!(result["replicas"][0]["state"], "up");
}

#[apply(simulated!)]
fn a_slow_shutdown_does_not_count_against_settle() {
    require(&[Need::Hosts]);
    let mut system = description();
    let lingers = r#"sh -c 'trap "sleep 6; exit" TERM; sleep 600 & wait'"#;
    system["servers"]["start"] = json!({"store": role("abd_register"), "side": lingers});
    let plan = "cluster: {servers: 1}
traffic: [{at: 0s, as: ann, write: {x: 1}}, {at: 400ms, as: ann, read: x}]
faults: [{at: 300ms, stop: s1}]
expect: {converged_within: 3s}";
    run(&system, plan, &[0, 4]);
}

#[apply(simulated!)]
fn a_server_may_exit_when_a_full_disk_refuses_to_allocate() {
    require(&[Need::Disks, Need::Program("fallocate")]);
    let mut system = description();
    let allocate = "sh -c 'while fallocate -l 4096 spare; do sleep 0.05; done; exit 2'";
    system["servers"]["start"] = json!({"store": role("abd_register"), "allocator": allocate});
    let faults = "faults: [{at: 200ms, for: 1500ms, disk_full: {node: s1, file: spare}}]";
    let result = run(&system, &format!("{THREE_SERVERS}{faults}"), &[0, 4]);
    let effect = text(&result["faults"][0]["effect"]);
    assert!(effect.contains("s1 terminated: exit 2"), "{effect}");
}

#[apply(slow!)]
fn a_run_is_idle_while_a_server_is_off() {
    require(&[Need::Disks]);
    let plan = "cluster: {servers: 1}
traffic: [{at: 0s, as: ann, write: {x: 1}}, {at: 60s, as: ann, read: x}]
faults: [{at: 300ms, power_off: s1}]";
    let workdir = workdir_with(&description(), plan);
    let (child, _) = spawn_until_stderr(&workdir, &["run", "plan.yaml"], "lost", 1);
    let stat = || ProcStat::read(child.id()).expect("it runs");
    let (before, started) = (stat().cpu, Instant::now());
    // On a loaded machine a busy loop gets little CPU time, but it is still never asleep.
    let is_asleep = |_: &u32| {
        thread::sleep(Duration::from_millis(37));
        stat().state == 'S'
    };
    let asleep = (0..50).filter(is_asleep).count();
    let (used, measured) = (stat().cpu - before, started.elapsed());
    let pid = nix::unistd::Pid::from_raw(child.id() as i32);
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGINT).expect("it runs");
    wait_for_exit(child);
    assert!(asleep >= 10, "asleep in {asleep} of 50 samples");
    assert!(used < measured / 10, "{used:?} of CPU in {measured:?}");
}

/// Queries the first replica for two seconds, as a server that catches up before it listens.
#[apply(role!)]
fn catch_up() {
    let peers = env::var("PEERS").expect("the addresses of all replicas");
    let first = peers.split(',').next().expect("an address");
    let mut stream = &TcpStream::connect(first).expect("a connection");
    let (mut responses, started) = (BufReader::new(stream).lines(), Instant::now());
    while started.elapsed() < Duration::from_secs(2) {
        stream.write_all(b"[\"key\", [0, \"\"]]\n").expect("sent");
        responses.next().expect("an answer").expect("a line");
        thread::sleep(Duration::from_millis(20));
    }
}

/// The row of a link fault that begins and ends while s3 runs `line` after a restart.
fn while_s3_starts(line: &str, fault: &str) -> Value {
    require(&[Need::Hosts]);
    let mut system = description();
    system["only"] = json!({"s3": {"restart": register_after(line)}});
    let faults = format!(
        "faults: [{{at: 0s, kill: s3, restart_after: 100ms}}, {{at: 500ms, for: 1s, {fault}}}]"
    );
    run(&system, &format!("{THREE_SERVERS}{faults}"), &[0, 4])["faults"][1].take()
}

#[apply(slow!)]
fn a_link_fault_counts_while_a_server_catches_up() {
    for fault in ["bandwidth: {link: s1 -> s3, to: 10kB/s}", "isolate: s3"] {
        let row = while_s3_starts("\"$1\" \"$2\" catch_up;", fault);
        assert_eq!(row["bit"], true, "{row}");
    }
}

#[apply(simulated!)]
fn a_link_fault_does_not_count_before_a_server_uses_the_network() {
    let row = while_s3_starts("sleep 3;", "isolate: s3");
    assert_eq!(row["bit"], false, "{row}");
}

#[apply(slow!)]
fn a_connection_that_was_idle_during_a_reset_is_dead_afterwards() {
    require(&[Need::Hosts, Need::Program("redis-server")]);
    let plan = "workload: register
cluster: {servers: 1, clients: [ann]}
traffic:
  - {at: 0s, as: ann, write: {x: 1}}
  - {at: 2s, as: ann, write: {y: 2}}
  - {as: ann, write: {y: 3}}
faults: [{at: 1s, for: 300ms, reset: {link: ann <-> s1}}]";
    let result = run(&json!("redis"), plan, &[0]);
    assert_eq!(result["faults"][0]["effect"], "1 packet affected");
    assert_eq!(result["errors"][0]["times"], 1, "{result}");
}

/// The fault rows of a run in which s2 leads, and each server prints a coloured line with its name again and again.
fn triggered(triggers: &[&str]) -> Vec<Value> {
    require(&[Need::Hosts]);
    let mut system = description();
    let print = r#"printf "\033[32mINFO\033[0m checkpoint of {name}\n""#;
    let line =
        format!("echo booting; (while sleep 0.2; do {print}; echo compacting >app.log; done) &");
    system["servers"]["start"] = register_after(&line);
    system["leader"] = json!({"run": "echo s2"});
    let faults = triggers.iter();
    let faults =
        faults.map(|trigger| format!("  - {{when: {{prints: {trigger}}}, do: {{nothing: s1}}}}\n"));
    let plan = format!("{THREE_SERVERS}faults:\n{}", faults.collect::<String>());
    let mut rows: Vec<Value> =
        serde_json::from_value(run(&system, &plan, &[0, 4])["faults"].take()).expect("rows");
    rows.sort_by_key(|row| text(&row["fault"]).to_owned());
    assert_eq!(rows.len(), triggers.len());
    rows
}

#[apply(slow!)]
fn prints_ignores_colour_codes_and_takes_roles() {
    let cases = [
        ("{s1: INFO checkpoint}", true),
        ("{leader: checkpoint of s2}", true),
        ("{leader: checkpoint of s1}", false),
        ("{follower: checkpoint of s3}", true),
        ("{follower: checkpoint of s2}", false),
        ("{any: checkpoint of s3}", true),
    ];
    for (row, (trigger, fires)) in triggered(&cases.map(|case| case.0)).iter().zip(cases) {
        assert_eq!(row["bit"], fires, "{trigger}: {row}");
    }
}

#[apply(simulated!)]
fn a_text_that_was_never_printed_gets_a_hint() {
    let cases = [
        ("{s1: checkpoint of s2}", "printed by s2"),
        ("{s1: booting}", "before the run began"),
        ("{s1: compacting}", "s1's file app.log"),
        ("{s1: info checkpoint}", "case-sensitive"),
        ("{s1: check.* of}", "not as a pattern"),
        ("{s1: snapshot}", "buffered"),
    ];
    for (row, (trigger, hint)) in triggered(&cases.map(|case| case.0)).iter().zip(cases) {
        assert!(text(&row["problem"]).contains(hint), "{trigger}: {row}");
    }
}

#[apply(fast!)]
fn targets_that_cannot_work_are_refused_with_the_reason() {
    let cases = [
        (
            "at: 1s, clock: {node: ann, jump: 5s}",
            "clock faults apply only to servers",
        ),
        (
            "when: {prints: {leader: saved}}, kill: s1",
            "cannot determine this system's leader",
        ),
    ];
    for (fault, reason) in cases {
        let plan = format!(
            "cluster: {{servers: 3}}\ntraffic: [{{at: 2s, as: ann, write: {{x: 1}}}}]\nfaults: [{{{fault}}}]"
        );
        let output = workdir_with(&description(), &plan).run(&["validate", "plan.yaml"]);
        assert!(
            output.expect_code(2).stderr.contains(reason),
            "{}",
            output.stderr
        );
    }
}

#[apply(simulated!)]
fn a_partition_counts_if_a_kill_follows_at_once() {
    require(&[Need::Hosts]);
    let faults = "faults:
  - {at: 500ms, for: 500ms, partition: \"s1 | rest\"}
  - {at: 500ms, kill: s1, restart_after: 500ms}";
    run(&description(), &format!("{THREE_SERVERS}{faults}"), &[0]);
}
