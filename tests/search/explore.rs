//! `paxosctl explore` on real processes. The system is the in-memory store of `planted_store`, which survives a pause,
//! but loses everything when it is killed.

use std::fs;
use std::io::Write;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value as Json, json};

use crate::harness::{Need, ROLE_FLAG, require};
use crate::support::{Workdir, assert_no_processes, spawn_until_stderr, wait_for_exit};

/// A directory with `store.yaml`, which claims to survive these faults.
fn with_store(survives: &str) -> Workdir {
    let workdir = Workdir::new();
    let own = std::env::current_exe().expect("this program");
    let description = format!(
        "version: 1
servers:
  count: 1
  start: \"'{}' {ROLE_FLAG} store\"
  env: {{STORE_FLAW: none}}
  ready: {{tcp: 7000}}
clients: {{speaks: http, port: 7000, read: \"GET /log\", append: \"POST /log {{value}}\"}}
workloads: [log]
survives: {survives}
",
        own.display()
    );
    workdir.write_file("store.yaml", &description);
    workdir
}

fn explore(options: &str) -> Vec<&str> {
    let fixed = "explore store.yaml --failover 150ms --seed 1";
    let jobs = (!options.contains("--jobs")).then_some("--jobs=4");
    fixed
        .split(' ')
        .chain(jobs)
        .chain(options.split(' '))
        .collect()
}

fn saved_report(workdir: &Workdir, dir: &str) -> Json {
    let text = fs::read_to_string(workdir.path().join(dir).join("exploration.json"));
    serde_json::from_str(&text.expect("a report")).expect("JSON")
}

fn entries(workdir: &Workdir, dir: &str) -> Vec<String> {
    let entries = fs::read_dir(workdir.path().join(dir)).expect("a directory");
    let names = entries.map(|entry| entry.expect("an entry").file_name());
    let mut names: Vec<String> = names.map(|name| name.to_string_lossy().into()).collect();
    names.sort();
    names
}

#[apply(fast!)]
fn mistakes_are_usage_errors() {
    let workdir = with_store("[pause]");
    workdir.write_file("exploration.json", "{}");
    for (arguments, message) in [
        ("explore nothing", "known systems"),
        ("explore store.yaml --workload set", "it has log"),
        ("explore chat --workload set", "fixed workload"),
        ("explore chat --for 0s", "above zero"),
        ("explore chat --shard 1/2", "--seed"),
        ("explore chat --out .", "contains exploration.json"),
        ("report merge .", "not a report that `explore` saved"),
    ] {
        let out = workdir.run(&arguments.split(' ').collect::<Vec<_>>());
        let stderr = &out.expect_code(2).stderr;
        assert!(stderr.contains(message), "{arguments}: {stderr}");
    }
}

#[apply(fast!)]
fn an_unwritable_report_is_refused_before_the_search() {
    let workdir = with_store("[pause]");
    for report in ["junit=.", "junit=store.yaml/junit.xml"] {
        let out = workdir.run(&["explore", "chat", "--out", "out", "--report", report]);
        assert!(out.stderr.contains("cannot write"), "{}", out.stderr);
        assert_ne!(out.code(), 0);
        assert_eq!(entries(&workdir, "."), ["store.yaml"]);
    }
}

#[apply(slow!)]
fn a_finding_is_saved_as_a_plan_that_fails_and_that_the_next_search_repeats() {
    require(&[Need::Hosts]);
    let workdir = with_store("[kill]");
    // With one job, no run of the search can show the bug before the trial of `kill` alone.
    let options = "--jobs 1 --fail-fast --shrink-for 1s --out out --report junit=junit.xml";
    let out = workdir.run(&explore(options));
    assert!(
        out.expect_code(1).stdout.contains("under kill alone"),
        "{}",
        out.stdout
    );
    let report = saved_report(&workdir, "out");
    let junit = fs::read_to_string(workdir.path().join("junit.xml")).expect("a report");
    assert!(junit.contains("<failure"), "{junit}");
    let finding = &report["findings"][0];
    let plan = finding["plan"]
        .as_str()
        .unwrap_or("runs/only-kill/plan.yaml");
    workdir.run(&["run", &format!("out/{plan}")]).expect_code(1);
    workdir.run(&["check", "out/runs/only-kill"]).expect_code(1);

    let options = "--continue out --runs 1 --no-shrink --out next";
    workdir.run(&explore(options)).expect_code(1);
    let next = saved_report(&workdir, "next");
    assert_eq!(next["strategies"]["inherited"], 1, "{next}");
    assert_eq!(next["kinds"]["kill"]["status"], "left-out");
    assert_no_processes(&workdir);
}

/// Searches a store that prints the random token of its preparation, and returns the directory.
fn assert_prepared_once(options: &str) -> Workdir {
    require(&[Need::Hosts]);
    let workdir = with_store("[kill]");
    let script = "#!/bin/sh\nstat -c '%i %y %z' token >&2; cat token; exec \"$@\"\n";
    workdir.write_script("start.sh", script);
    let description = fs::read_to_string(workdir.path().join("store.yaml")).expect("a file");
    let keys = "  prepare: {run: \"sh -c 'echo token $(od -N8 -An /dev/urandom) >token'\", reuse: true}\n  start: \"{here}/start.sh ";
    workdir.write_file("store.yaml", &description.replace("  start: \"", keys));
    let options = format!("--runs 1 --no-shrink --out out{options}");
    workdir.run(&explore(&options)).expect_code(1);
    let tokens = ["only-kill", "only-kill-again"].map(|run| {
        let log = workdir
            .path()
            .join("out/runs")
            .join(run)
            .join("nodes/s1/output.log");
        let log = fs::read_to_string(log).expect("a log");
        log.lines()
            .find(|line| line.starts_with("token "))
            .expect("a token")
            .to_owned()
    });
    assert_eq!(tokens[0], tokens[1]);
    assert!(
        !entries(&workdir, "out")
            .iter()
            .any(|name| name.starts_with("paxosctl-"))
    );
    workdir
}

#[apply(slow!)]
fn runs_share_their_prepared_data() {
    assert_prepared_once("");
}

#[apply(slow!)]
fn a_simulated_run_replays_without_the_copy_of_its_prepared_data() {
    let workdir = assert_prepared_once(" --sim --no-coverage");
    let replay = workdir.run(&[
        "run",
        "--sim",
        "--no-shrink",
        "--report=json",
        "out/runs/only-kill",
    ]);
    let result: Json = serde_json::from_str(&replay.expect_code(1).stdout).expect("JSON");
    let mut checks = result["checks"].as_array().expect("checks").iter();
    let check = checks.find(|check| check["property"] == "replay");
    assert_eq!(
        check.expect("a comparison")["outcome"],
        "holds",
        "{result:#}"
    );
}

#[apply(slow!)]
fn shards_merge_into_one_verdict_and_an_interruption_keeps_its_results() {
    require(&[Need::Hosts]);
    let workdir = with_store("[pause]");
    let arguments = explore("--shard 1/2 --out out/1 --continue none");
    // The first run is over when the pace is printed.
    let (child, _) = spawn_until_stderr(&workdir, &arguments, "faults are paced by", 1);
    kill(Pid::from_raw(child.id() as i32), Signal::SIGTERM).expect("it runs");
    let out = wait_for_exit(child);
    assert!(
        out.expect_code(143).stdout.contains("INTERRUPTED"),
        "{}",
        out.stdout
    );
    assert!(out.stdout.contains(" --shard 1/2"), "{}", out.stdout);
    assert!(
        out.stdout
            .contains("starts afresh, because none has no ledger.json"),
        "{}",
        out.stdout
    );
    assert_no_processes(&workdir);
    assert!(saved_report(&workdir, "out/1")["acknowledged"].as_u64() > Some(0));
    assert!(
        !entries(&workdir, "out/1")
            .iter()
            .any(|name| name.starts_with("paxosctl-"))
    );
    let merged = workdir.run(&["report", "merge", "out"]);
    let stdout = &merged.expect_code(4).stdout;
    assert!(stdout.contains("1 part missing: 2/2"), "{stdout}");
    assert!(stdout.contains("part 1/2 did not finish"), "{stdout}");
    assert!(!stdout.contains(" --shard 1/2"), "{stdout}");
}

#[apply(slow!)]
fn manual_unclaimed_violations_are_notes_and_complete_shards_pass() {
    require(&[Need::Hosts]);
    let workdir = with_store("[pause]");
    for shard in [1, 2] {
        let options = format!("--runs 12 --shard {shard}/2 --out out/{shard}");
        let out = workdir.run(&explore(&options));
        assert!(
            out.expect_code(0).stdout.contains("which is not claimed"),
            "{}",
            out.stdout
        );
    }
    let runs = entries(&workdir, "out/1/runs");
    assert!(runs.iter().all(|run| run.starts_with("only-")), "{runs:?}");
    let merged = workdir.run(&["report", "merge", "out/1", "out/2", "--json"]);
    let report: Json = serde_json::from_str(&merged.expect_code(0).stdout).expect("JSON");
    assert_eq!(report["runs"]["search"], 12);
}

/// A set in a log, which it syncs unless its argument is `no-sync`.
#[apply(role!)]
fn durable_set() {
    let syncs = std::env::args().nth(3).as_deref() != Some("no-sync");
    let text = fs::read_to_string("log").unwrap_or_default();
    let records = text.lines().filter_map(|line| line.strip_suffix(';'));
    let mut elements: Vec<u64> = records.filter_map(|it| it.parse().ok()).collect();
    let log = fs::File::options().create(true).append(true).open("log");
    let mut log = log.expect("a log");
    (fs::File::open(".").and_then(|dir| dir.sync_all())).expect("synced");
    println!("{}", json!({"type": "ready"}));
    for line in std::io::stdin().lines() {
        let request: Json = serde_json::from_str(&line.expect("text")).expect("an operation");
        let mut response = json!({"id": request["id"], "type": "ok"});
        if let Some(element) = request["value"].as_u64() {
            (log.write_all(format!("\n{element};\n").as_bytes())).expect("written");
            if syncs {
                log.sync_data().expect("synced");
            }
            elements.push(element);
        } else {
            response["value"] = json!(elements);
        }
        println!("{response}");
    }
}

#[apply(slow!)]
fn a_minimized_finding_passes_on_the_corrected_store() {
    require(&[Need::AllTests, Need::Disks]);
    let workdir = Workdir::new();
    let own = std::env::current_exe().expect("this program");
    let description = format!(
        "version: 1
servers:
  count: 1
  start: \"paxosctl serve {{ip}}:7000 '{}' {ROLE_FLAG} durable_set no-sync\"
  ready: {{tcp: 7000}}
clients: {{speaks: lines}}
workloads: [set]
survives: [power_off]
",
        own.display()
    );
    workdir.write_file("store.yaml", &description);
    let out = workdir.run(&explore("--fail-fast --shrink-for 15s --out out"));
    out.expect_code(1);
    let finding = &saved_report(&workdir, "out")["findings"][0];
    let plan = format!("out/{}", finding["plan"].as_str().expect(&out.stdout));
    let failed = workdir.run(&["run", &plan, "--report=json"]);
    let result: Json = serde_json::from_str(&failed.expect_code(1).stdout).expect("JSON");
    let mut checks = result["checks"].as_array().expect("checks").iter();
    let check = checks.find(|check| check["property"] == finding["signature"]);
    assert_eq!(check.expect("a check")["outcome"], "violated");
    workdir.write_file("store.yaml", &description.replace("no-sync", "sync"));
    workdir.run(&["run", &plan]).expect_code(0);
}
