//! `run --sim`: output, saved files, exit codes, and determinism for a given seed.

use std::fs;
use std::path::{Path, PathBuf};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::support::{
    Workdir, assert_no_processes, corrupt_segment, short_plan, wait_for_exit, wait_until,
};

/// Kills s3 again while it is still down, so the second fault has no effect.
const DOUBLE_KILL: &str = "faults:\n  - {at: 150ms, kill: s3, restart_after: 500ms}\n  \
                     - {at: 300ms, kill: s3, restart_after: 100ms}\n#";

fn workdir() -> Workdir {
    let workdir = Workdir::new();
    workdir.write_file("good.yaml", &short_plan::passing("good"));
    workdir.write_file("bad.yaml", &short_plan::failing("bad"));
    let dull = short_plan::passing("dull").replace("faults:", DOUBLE_KILL);
    workdir.write_file("dull.yaml", &dull.replace("\n  - {at: 200ms, for", "\n#"));
    workdir
}

/// Every plan of the project, by its absolute path.
fn plans() -> Vec<String> {
    let plans = Path::new(env!("CARGO_MANIFEST_DIR")).join("plans");
    let folders = [plans.clone(), plans.join("seed")];
    let entries = folders
        .iter()
        .flat_map(|dir| fs::read_dir(dir).expect("the plans"));
    let mut found: Vec<String> = entries
        .map(|entry| {
            entry
                .expect("a directory entry")
                .path()
                .display()
                .to_string()
        })
        .filter(|path| path.ends_with(".yaml"))
        .collect();
    found.sort();
    found
}

/// The files below a directory that depend only on the seed, with their contents.
fn deterministic_files(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut found = Vec::new();
    let mut pending = vec![dir.to_owned()];
    while let Some(folder) = pending.pop() {
        for entry in fs::read_dir(&folder).expect("a directory") {
            let path = entry.expect("an entry").path();
            let name = path.file_name().expect("a name").to_string_lossy();
            if path.is_dir() {
                pending.push(path);
            } else if name != "result.json" && name != "report.html" {
                let inside = path.strip_prefix(dir).expect("below it").to_owned();
                found.push((inside, fs::read(&path).expect("a file")));
            }
        }
    }
    found.sort();
    found
}

#[apply(fast!)]
fn simulated_run_reports_like_a_real_run() {
    let workdir = workdir();
    let output = workdir.run(&["run", "--sim", "good.yaml", "--out", "run"]);
    output.expect_code(0);
    let expected = [
        "PASS",
        "good · seed 7 · simulated · 3 servers",
        "sent 5 · acked 5",
    ];
    for expected in expected {
        assert!(output.stdout.contains(expected), "{}", output.stdout);
    }
    let command = "\nrun again: paxosctl run --sim good.yaml --seed 7\n";
    assert!(output.stdout.ends_with(command), "{}", output.stdout);
    let bad = workdir.run(&["run", "--sim", "bad.yaml"]);
    bad.expect_code(1);
    let command = "run again: paxosctl run --sim bad.yaml --seed 7";
    assert!(bad.stdout.contains(command), "{}", bad.stdout);
    workdir.run(&["run", "--sim", "dull.yaml"]).expect_code(4);

    for refused in ["--keep", "--keep-on-fail"] {
        let output = workdir.run(&["run", "--sim", "good.yaml", refused]);
        output.expect_code(2);
        assert!(
            output
                .stderr
                .contains("a simulated cluster exists only during its run"),
            "{}",
            output.stderr
        );
    }
    workdir.run(&["run", "--trace", "good.yaml"]).expect_code(2);
    workdir
        .run(&["run", "--sim", "--plant", "none", "good.yaml"])
        .expect_code(2);
    workdir.run(&["run", "--sim", "none.yaml"]).expect_code(2);
    workdir
        .run(&["run", "--sim", "--both", "good.yaml"])
        .expect_code(2);
    assert_no_processes(&workdir);
}

#[apply(fast!)]
fn a_reset_does_not_delay_new_connections() {
    let workdir = Workdir::new();
    workdir.write_file(
        "plan.yaml",
        "version: 1\ncluster: {servers: 3}\ntraffic: [{at: 0s, for: 3s, load: {clients: 2, rate: 40/s}}]\n\
         faults: [{at: 500ms, for: 2s, reset: {link: \"servers <-> servers\"}}]\nexpect: {unavailable: {max: 1s}}\n",
    );
    let output = workdir.run(&["run", "--sim", "plan.yaml", "--runs", "20"]);
    output.expect_code(0);
}

#[apply(fast!)]
fn saved_simulation_works_with_check_report_and_export() {
    let workdir = workdir();
    workdir
        .run(&["run", "--sim", "bad.yaml", "--out", "run"])
        .expect_code(1);
    let again = workdir.run(&["check", "run", "--report", "json"]);
    again.expect_code(1);
    let saved = fs::read(workdir.path().join("run/result.json")).expect("a result");
    let saved: Value = serde_json::from_slice(&saved).expect("JSON");
    let checked: Value = serde_json::from_str(&again.stdout).expect("JSON");
    assert_eq!(saved, checked);
    assert_eq!(saved["world"], "simulation");
    let disks = saved["checks"].as_array().expect("checks").iter();
    let disks: Vec<_> = disks.filter(|check| check["property"] == "disks").collect();
    assert_eq!(disks[0]["outcome"], "holds");
    let dump = workdir.run(&["log", "dump", "run/nodes/s1"]);
    dump.expect_code(0);
    assert!(dump.stdout.contains("five"), "{}", dump.stdout);
    workdir
        .run(&["report", "run", "--report", "html"])
        .expect_code(0);
    let export = workdir.run(&["export", "run", "--format", "edn", "-o", "run.edn"]);
    export.expect_code(0);
    workdir
        .run(&["check", "--model", "log", "run.edn"])
        .expect_code(0);
    // A corrupt byte in a saved log is detected.
    corrupt_segment(&workdir.path().join("run/nodes/s2/log/00000001.log"));
    let output = workdir.run(&["check", "run", "--verbose"]);
    let disks = output.stdout.lines().find(|line| line.contains(" disks "));
    assert!(
        disks.is_some_and(|line| line.contains("VIOLATED")),
        "{}",
        output.stdout
    );
}

#[apply(costly!)]
fn every_plan_is_deterministic_across_processes() {
    let workdir = Workdir::new();
    let plans = plans();
    let plans: Vec<&str> = plans
        .iter()
        .step_by(test_settings::sample_or_all(6, 1))
        .map(String::as_str)
        .collect();
    for (out, jobs) in [("one", "1"), ("two", "3")] {
        let mut arguments = vec!["run", "--sim", "--seed", "5", "--out", out, "--jobs", jobs];
        arguments.extend(&plans);
        workdir.run(&arguments).expect_code(0);
    }
    let (one, two) = (
        deterministic_files(&workdir.path().join("one")),
        deterministic_files(&workdir.path().join("two")),
    );
    let histories = one
        .iter()
        .filter(|(path, _)| path.ends_with("history.jsonl"));
    assert_eq!(histories.count(), plans.len());
    for ((path, one), (other, two)) in one.iter().zip(&two) {
        assert!(path == other && one == two, "{} differs", path.display());
    }
    assert_eq!(one.len(), two.len());
}

#[apply(fast!)]
fn series_saves_only_runs_that_did_not_pass() {
    let workdir = workdir();
    let output = workdir.run(&["run", "--sim", "good.yaml", "--runs", "60"]);
    output.expect_code(0);
    let lines: Vec<&str> = output.stdout.trim().lines().collect();
    assert_eq!(lines.len(), 4, "{}", output.stdout);
    assert!(lines[0].starts_with("simulated "), "{}", lines[0]);
    assert!(lines[0].ends_with(" s per second"), "{}", lines[0]);
    assert!(lines[3].starts_with("good (simulated): 60 of 60 passed; failure rate 0.0%"));
    // The index is all that it has saved.
    let index = lines[1].strip_prefix("index: ").expect(lines[1]);
    fs::remove_file(workdir.path().join(index)).expect("an index");
    fs::remove_dir(workdir.path().join(".paxosctl/runs")).expect("no saved run");

    let output = workdir.run(&["run", "--sim", "good.yaml", "bad.yaml", "--runs", "7"]);
    output.expect_code(1);
    // The same violation is shown once.
    assert_eq!(
        output.stdout.matches("run again: ").count(),
        1,
        "{}",
        output.stdout
    );
    let expected = "  VIOLATED  paxosctl run --sim bad.yaml --seed 7\n    the same in 6 more runs: the seeds 8 to 13\n";
    assert!(output.stdout.contains(expected), "{}", output.stdout);
    let saved = fs::read_dir(workdir.path().join(".paxosctl/runs")).expect("runs");
    let mut saved: Vec<_> = saved
        .map(|entry| entry.expect("an entry").file_name())
        .collect();
    saved.sort();
    let index = saved.pop().expect("an index");
    assert!(index.to_string_lossy().starts_with("series-"), "{index:?}");
    assert_eq!(saved, ["bad", "latest"]);
    let runs = fs::read_dir(workdir.path().join(".paxosctl/runs/bad")).expect("runs");
    // Seven runs, plus the `latest` link and a copy of the index.
    assert_eq!(runs.count(), 7 + 2);
    // A browser resolves the link back without following `latest`, so it arrives in either directory.
    for dir in [".paxosctl/runs", ".paxosctl/runs/bad"].map(|dir| workdir.path().join(dir)) {
        let page = fs::read_to_string(dir.join("latest/report.html")).expect("a page");
        assert!(page.contains(&format!("\"./../{}\"", index.display())));
        assert!(dir.join(&index).is_file());
    }
    workdir
        .run(&["check", ".paxosctl/runs/bad/latest"])
        .expect_code(1);

    let arguments = ["run", "--sim", "good.yaml", "--runs", "2", "--out", "all"];
    workdir.run(&arguments).expect_code(0);
    for seed in [7, 8] {
        assert!(
            workdir
                .path()
                .join(format!("all/good-s{seed}/history.jsonl"))
                .exists()
        );
    }
}

#[apply(fast!)]
fn reports_of_a_series_hold_every_run() {
    let workdir = workdir();
    let arguments = [
        "run",
        "--sim",
        "good.yaml",
        "bad.yaml",
        "--runs",
        "2",
        "--report",
        "json=all.json",
        "--report",
        "junit=all.xml",
        "--report",
        "html=all.html",
    ];
    workdir.run(&arguments).expect_code(1);
    let read = |name: &str| fs::read_to_string(workdir.path().join(name)).expect("a report");
    let all: Value = serde_json::from_str(&read("all.json")).expect("JSON");
    assert_eq!(all["runs"].as_array().expect("runs").len(), 4);
    assert_eq!(read("all.xml").matches("<testsuite ").count(), 4);
    assert_eq!(read("all.html").matches("<a href=").count(), 4);
    assert!(read("all-good-s8.html").contains("\"timeline\":{"));
}

#[apply(fast!)]
fn both_compares_real_and_simulated_runs() {
    let workdir = workdir();
    let arguments = [
        "run",
        "--both",
        "good.yaml",
        "--report",
        "table",
        "--report",
        "markdown=all.md",
        "--report",
        "html=all.html",
    ];
    let output = workdir.run(&arguments);
    output.expect_code(0);
    let table = output
        .stdout
        .split_once("\nProcesses and simulation compared\n")
        .expect("a table")
        .1;
    let row: Vec<&str> = table
        .lines()
        .nth(1)
        .expect("a row")
        .split_whitespace()
        .collect();
    let expected = [
        "good", "PASS,", "1", "of", "1", "PASS,", "1", "of", "1", "yes",
    ];
    assert_eq!(row, expected, "{table}");
    for name in ["all.md", "all.html"] {
        let text = fs::read_to_string(workdir.path().join(name)).expect("a report");
        assert!(text.contains("same verdict"), "{text}");
    }
    assert_no_processes(&workdir);
}

/// A partition, and a leader with a planted bug that counts forged acceptances.
#[apply(fast!)]
fn violation_is_traced_and_shrunk() {
    let workdir = workdir();
    let plan = concat!(env!("CARGO_MANIFEST_DIR"), "/plans/split-brain.yaml");
    let bug = "forged-acceptances";
    let arguments = [
        "run", "--sim", "--seed", "1", "--plant", bug, "--trace", "--out", "run", plan,
    ];
    let output = workdir.run(&arguments);
    output.expect_code(1);
    for expected in [
        "!!! agreement: slot ",
        " s2 -> s3  Accept ",
        "(DROPPED by a link rule)",
        "saved as run/shrunk.yaml\nrun it: paxosctl run --sim --plant forged-acceptances run/shrunk.yaml\n",
    ] {
        assert!(
            output.stdout.contains(expected),
            "{expected}: {}",
            output.stdout
        );
    }
    let page = fs::read_to_string(workdir.path().join("run/report.html")).expect("a page");
    assert!(page.contains("<section id=\"sequence\">") && page.contains("class=\"lost\""));
    let shrunk = [
        "run",
        "--sim",
        "--plant",
        bug,
        "--no-shrink",
        "run/shrunk.yaml",
    ];
    let again = workdir.run(&shrunk);
    again.expect_code(1);
    assert!(
        again.stdout.contains("\n    example: slot "),
        "{}",
        again.stdout
    );
    workdir
        .run(&["run", "--sim", "run/shrunk.yaml"])
        .expect_code(0);
    let shrink = workdir.run(&["shrink", "run"]);
    shrink.expect_code(0);
    assert!(shrink.stdout.contains("shrunk to "), "{}", shrink.stdout);
    // `shrink` reads the planted bug from the result. Without the bug, nothing is violated.
    let result = fs::read_to_string(workdir.path().join("run/result.json")).expect("a result");
    let planted = format!("\"planted\": \"{bug}\"");
    assert!(result.contains(&planted), "{result}");
    workdir.write_file(
        "run/result.json",
        &result.replace(&planted, "\"planted\": null"),
    );
    let without_bug = workdir.run(&["shrink", "run"]);
    without_bug.expect_code(4);
    assert!(
        without_bug.stdout.contains("not shrunk"),
        "{}",
        without_bug.stdout
    );
}

#[apply(fast!)]
fn an_interrupt_ends_a_series() {
    let workdir = workdir();
    let arguments = [
        "run",
        "--sim",
        "good.yaml",
        "--runs",
        "1000000",
        "--out",
        "all",
    ];
    let run = workdir
        .command(&arguments)
        .spawn()
        .expect("paxosctl starts");
    wait_until("a run is saved", || {
        workdir
            .path()
            .join("all/good-s7/result.json")
            .exists()
            .then_some(())
    });
    kill(Pid::from_raw(run.id() as i32), Signal::SIGINT).expect("signalled");
    let output = wait_for_exit(run);
    output.expect_code(130);
    assert!(
        output
            .stderr
            .contains(" of 1000000 runs were not started\n"),
        "{}",
        output.stderr
    );
}
