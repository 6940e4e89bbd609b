//! `paxosctl bench` on real clusters: result rows, cleanup and invalid options. No test asserts on performance.
//!
//! Every benchmark runs once at a small size, with the real etcd. A script replaces etcd only in the tests of failures.

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::harness::{Need, require};
use crate::support::{Workdir, assert_no_processes, spawn_until_stderr, wait_for_exit, wait_until};

/// Parses a command's stdout as JSON lines.
fn rows(stdout: &str) -> Vec<Value> {
    let rows = stdout.lines().map(serde_json::from_str);
    rows.collect::<Result<_, _>>()
        .expect("a JSON object a line")
}

#[track_caller]
fn number(row: &Value, name: &str) -> f64 {
    row[name]
        .as_f64()
        .unwrap_or_else(|| panic!("no {name}: {row}"))
}

#[track_caller]
fn assert_cleaned_up(workdir: &Workdir) {
    assert_no_processes(workdir);
    assert!(!workdir.path().join(".paxosctl/bench").exists());
}

#[apply(slow!)]
fn reports_one_row_per_client_count() {
    let workdir = Workdir::new();
    let output = workdir.run(&["bench", "--clients", "1,4", "--seconds", "1", "--json"]);
    output.expect_code(0);
    let rows = rows(&output.stdout);
    assert_eq!(rows.len(), 2);
    for (row, clients) in rows.iter().zip([1.0, 4.0]) {
        assert_eq!(row["system"], "paxosctl");
        for (name, expected) in [
            ("servers", 3.0),
            ("clients", clients),
            ("connections", 1.0),
            ("in_flight", 1.0),
            ("bytes", 64.0),
            ("elections", 0.0),
        ] {
            assert_eq!(number(row, name), expected, "{name}");
        }
        let acks = number(row, "acks");
        assert!(acks > 0.0 && number(row, "acks_per_s") > 0.0, "{row}");
        let latencies = ["p50_us", "p95_us", "p99_us", "p999_us", "max_us"];
        let latencies = latencies.map(|name| number(row, name));
        assert!(latencies[0] > 0.0 && latencies.is_sorted(), "{row}");
        // Two of the three servers fsync every message immediately, possibly in a batch. A message acknowledged early
        // in the measurement may have been synced just before it began.
        assert!(number(row, "fsyncs_per_s") > 0.0, "{row}");
        let max = 1.2 * clients * 3.0 / 2.0;
        assert!(number(row, "messages_per_fsync") <= max, "{row}");
        let (min, median) = (
            number(row, "fdatasync_min_us"),
            number(row, "fdatasync_p50_us"),
        );
        assert!(0.0 < min && min <= median, "{row}");
        let cpu = row["cpu"].as_object().expect("by node");
        let nodes: Vec<&str> = cpu.keys().map(String::as_str).collect();
        assert_eq!(nodes, ["balancer", "load", "s1", "s2", "s3"]);
    }
    assert_cleaned_up(&workdir);
}

#[apply(slow!)]
fn clients_share_connections_and_pipeline_requests() {
    let workdir = Workdir::new();
    let load = "--servers 1 --clients 40 --connections 3 --in-flight 8 --bytes 7 --seconds 1";
    let mut arguments = vec!["bench", "--json"];
    arguments.extend(load.split(' '));
    let output = workdir.run(&arguments);
    output.expect_code(0);
    let rows = rows(&output.stdout);
    assert_eq!(number(&rows[0], "connections"), 3.0);
    assert!(number(&rows[0], "messages_per_fsync") > 1.0, "{}", rows[0]);
    assert_cleaned_up(&workdir);
}

#[apply(slow!)]
fn measures_failover_gap() {
    require(&[Need::AllTests, Need::Program("etcd")]);
    let workdir = Workdir::new();
    let arguments = [
        "bench",
        "failover",
        "--compare",
        "etcd",
        "--kills",
        "1",
        "--clients",
        "4",
        "--json",
    ];
    let output = workdir.run(&arguments);
    output.expect_code(0);
    let rows = rows(&output.stdout);
    assert_eq!(rows[1]["system"], "etcd");
    assert!(number(&rows[1], "max_ms") > 0.0, "{}", rows[1]);
    let gaps = rows[0]["gaps_ms"].as_array().expect("gaps");
    assert_eq!(gaps.len(), 1);
    // The gap depends on the machine: a successor may be elected within a few milliseconds.
    let gap = gaps[0].as_f64().expect("a number");
    assert!(gap > 0.0, "{}", rows[0]);
    assert_eq!(number(&rows[0], "max_ms"), gap);
    assert!(number(&rows[0], "elections") >= 1.0, "{}", rows[0]);
    assert_cleaned_up(&workdir);
}

#[apply(fast!)]
fn measures_startup_and_shutdown() {
    let workdir = Workdir::new();
    let output = workdir.run(&["bench", "startup", "--rounds", "2", "--json"]);
    output.expect_code(0);
    let rows = rows(&output.stdout);
    let phases: Vec<&str> = rows.iter().filter_map(|row| row["what"].as_str()).collect();
    assert_eq!(phases, ["up", "down"]);
    for row in &rows {
        assert!(number(row, "max_ms") >= number(row, "median_ms"), "{row}");
    }
    assert_cleaned_up(&workdir);
}

#[apply(alone!)]
fn compares_isolated_network_with_loopback() {
    require(&[Need::AllTests, Need::Hosts]);
    let workdir = Workdir::new();
    let line = "bench network --rounds 1 --ms 300 --clients 2 --json";
    let output = workdir.run(&line.split(' ').collect::<Vec<_>>());
    output.expect_code(0);
    let rows = rows(&output.stdout);
    let over: Vec<&str> = rows.iter().filter_map(|row| row["over"].as_str()).collect();
    assert_eq!(over, ["loopback", "isolated hosts"]);
    for row in &rows[..2] {
        assert!(
            number(row, "round_trip_us") > 0.0 && number(row, "gb_per_s") > 0.0,
            "{row}"
        );
    }
    assert!(number(&rows[1], "ready_ms") > 0.0 && number(&rows[1], "switch_cpu") > 0.0);
    // A row for etcd follows if etcd is installed.
    assert_eq!(rows[2]["system"], "paxosctl");
    for row in &rows[2..] {
        for metric in ["loopback_per_s", "isolated_per_s", "share"] {
            assert!(number(row, metric) > 0.0, "{row}");
        }
    }
    assert_cleaned_up(&workdir);
}

#[apply(fast!)]
fn compares_fuse_disk_with_plain_directory() {
    require(&[Need::Disks]);
    let workdir = Workdir::new();
    let output = workdir.run(&["bench", "disk", "--rounds", "1", "--json"]);
    output.expect_code(0);
    let rows = rows(&output.stdout);
    assert_eq!(rows.len(), 1);
    for metric in ["plain", "own_disk", "share"] {
        assert!(number(&rows[0], metric) > 0.0, "{}", rows[0]);
    }
    assert_cleaned_up(&workdir);
}

#[apply(slow!)]
fn history_benchmark_reports_each_step() {
    require(&[Need::AllTests]);
    let workdir = Workdir::new();
    let output = workdir.run(&["bench", "history", "--messages", "2k", "--json"]);
    output.expect_code(0);
    let rows = rows(&output.stdout);
    let steps: Vec<&str> = rows.iter().filter_map(|row| row["step"].as_str()).collect();
    let mut expected = vec!["stored"; 10];
    expected.extend(["restarted", "newcomer", "caught_up"]);
    assert_eq!(steps, expected);
    assert!(number(&rows[9], "messages") >= 2000.0);
    assert!(number(&rows[9]["resident"], "s3") > 0.0, "{}", rows[9]);
    assert!(
        number(&rows[9]["on_disk"], "s1") >= 2000.0 * 64.0,
        "{}",
        rows[9]
    );
    assert!(number(&rows[11], "messages") >= 2000.0);
    assert!(number(&rows[12], "behind") >= 1000.0, "{}", rows[12]);
    assert_cleaned_up(&workdir);
}

/// Runs a benchmark that must succeed, and returns its rows and its stderr.
#[track_caller]
fn bench(options: &str) -> (Vec<Value>, String) {
    let workdir = Workdir::new();
    let line = format!("bench {options} --json");
    let output = workdir.run(&line.split(' ').collect::<Vec<_>>());
    output.expect_code(0);
    assert_cleaned_up(&workdir);
    (rows(&output.stdout), output.stderr)
}

#[apply(slow!)]
fn compares_throughput_with_etcd() {
    require(&[Need::Program("etcd")]);
    let (rows, _) = bench("--compare etcd --clients 2 --seconds 1");
    let etcd = rows
        .iter()
        .find(|row| row["system"] == "etcd")
        .expect("a row");
    assert!(number(etcd, "acks") > 0.0, "{etcd}");
    assert!(etcd["cpu"]["etcd3"].is_number(), "{etcd}");
}

#[apply(slow!)]
fn compares_etcd_on_both_kinds_of_storage() {
    require(&[Need::AllTests, Need::Disks, Need::Program("etcd")]);
    let (rows, _) = bench("disk --rounds 1 --clients 1 --ms 300");
    assert_eq!(rows.len(), 2, "{rows:?}");
}

#[apply(slow!)]
fn checker_benchmark_reports_its_progress() {
    let (rows, stderr) = bench("check --messages 200");
    assert_eq!(rows[0]["whole"]["verdict"], "PASS");
    for (stage, key) in [
        ("[2/4]", "transactions"),
        ("[3/4]", "linearizable"),
        ("[4/4]", "claims"),
    ] {
        let runs = rows[0][key].as_array().expect("a list");
        assert_eq!(stderr.matches(stage).count(), runs.len(), "{stderr}");
    }
}

#[apply(slow!)]
fn measures_simulation_speed() {
    assert_eq!(bench("sim --seconds 1 --seeds 1").0.len(), 1);
}

/// The shortest soak takes a minute, so this test interrupts it.
#[apply(slow!)]
fn soak_restarts_a_killed_node() {
    require(&[Need::AllTests]);
    let workdir = Workdir::new();
    let mut command = workdir.command(&["bench", "soak", "--clients", "1", "--seed", "1"]);
    let child = command.spawn().expect("paxosctl starts");
    let mut seen = std::collections::BTreeSet::new();
    wait_until("a process joins the three servers and the balancer", || {
        seen.extend(workdir.processes());
        (seen.len() > 4).then_some(())
    });
    kill(Pid::from_raw(child.id() as i32), Signal::SIGINT).expect("it runs");
    wait_for_exit(child).expect_code(130);
    assert_cleaned_up(&workdir);
}

#[apply(fast!)]
fn rejects_invalid_options() {
    let workdir = Workdir::new();
    for invalid in [
        "--clients 0",
        "--clients 1,many",
        "--clients 30000",
        "--servers 0",
        "--servers 10",
        "--in-flight 65",
        "--bytes 65537",
        "--seconds 0",
        "--connections 5000",
        "--etcd /usr/bin/etcd",
        "--compare zookeeper",
        "--seconds 1 startup",
        "history --messages 1.5M",
        "failover --servers 1",
    ] {
        let mut arguments = vec!["bench"];
        arguments.extend(invalid.split(' '));
        let output = workdir.run(&arguments);
        output.expect_code(2);
        assert_eq!(output.stdout, "", "{invalid}");
    }
    assert!(!workdir.path().join(".paxosctl").exists());
}

#[apply(slow!)]
fn reports_low_open_file_limit() {
    let workdir = Workdir::new();
    let line = "ulimit -n 200; exec paxosctl bench --clients 300 --connections 300";
    let output = wait_for_exit(workdir.shell(line).spawn().expect("a shell"));
    output.expect_code(3);
    assert!(
        output.stderr.contains("open-file limit is 200"),
        "{}",
        output.stderr
    );
    assert_cleaned_up(&workdir);
}

#[apply(fast!)]
fn missing_etcd_prints_install_hint() {
    let workdir = Workdir::new();
    let mut command = workdir.command(&["bench", "--compare", "etcd"]);
    let child = command.env("PATH", workdir.path()).spawn();
    let output = wait_for_exit(child.expect("paxosctl starts"));
    output.expect_code(2);
    assert!(
        output.stderr.contains("apt-get install etcd-server"),
        "{}",
        output.stderr
    );
    assert!(!workdir.path().join(".paxosctl").exists());
}

/// Writes a shell script that replaces etcd.
fn fake_etcd(workdir: &Workdir, script: &str) {
    workdir.write_script("etcd", &format!("#!/bin/sh\n{script}\n"));
}

const COMPARE: [&str; 9] = [
    "bench",
    "--clients",
    "1",
    "--seconds",
    "1",
    "--compare",
    "etcd",
    "--etcd",
    "./etcd",
];

#[apply(slow!)]
fn etcd_startup_failure_shows_its_output() {
    let workdir = Workdir::new();
    fake_etcd(&workdir, "echo no such flag >&2; exit 7");
    let output = workdir.run(&COMPARE);
    output.expect_code(3);
    assert!(
        output.stderr.contains("exited (exit 7): no such flag"),
        "{}",
        output.stderr
    );
    assert_cleaned_up(&workdir);
}

/// Runs forever with the working directory on its command line, so that [`Workdir::processes`] finds it.
const RUN_FOREVER: &str = "exec tail -f \"$PWD/etcd\"";

#[apply(slow!)]
fn sigint_stops_all_processes() {
    let workdir = Workdir::new();
    fake_etcd(&workdir, RUN_FOREVER);
    let (child, _) = spawn_until_stderr(&workdir, &COMPARE, "etcd: 1 clients", 1);
    wait_until("all three companions run", || {
        (workdir.processes().len() >= 3).then_some(())
    });
    kill(Pid::from_raw(child.id() as i32), Signal::SIGINT).expect("it runs");
    wait_for_exit(child).expect_code(130);
    assert_cleaned_up(&workdir);
}

#[apply(slow!)]
fn sigkill_leaves_no_processes() {
    let workdir = Workdir::new();
    fake_etcd(&workdir, RUN_FOREVER);
    let (mut child, _) = spawn_until_stderr(&workdir, &COMPARE, "etcd: 1 clients", 1);
    wait_until("all three companions run", || {
        (workdir.processes().len() >= 3).then_some(())
    });
    child.kill().expect("it runs");
    child.wait().expect("a child");
    assert_no_processes(&workdir);
    // The killed benchmark could not remove its files. The next benchmark removes them.
    let next = workdir.run(&["bench", "startup", "--rounds", "1", "--json"]);
    next.expect_code(0);
    assert_cleaned_up(&workdir);
}
