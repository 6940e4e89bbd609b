//! The program opens the runs, the series, the exploration and the cluster that 819984cc saved.

use std::fs;

use serde_json::{Value, json};

use super::{assert_has_every_field, checks, json_report, relocate, unpack_release};
use crate::harness::{Need, require};
use crate::support::{Workdir, assert_no_processes};

const COMMIT: &str = "819984cc";
const MADE_IN: &str = "/tmp/819984cc";

/// Each run in `runs/`, with the exit code of `check`.
const RUNS: [(&str, i32); 11] = [
    ("anomaly", 1),
    ("assertions", 1),
    ("container", 4),
    ("exit", 1),
    ("kafka", 4),
    ("login", 4),
    ("random", 4),
    ("records", 1),
    ("roles", 4),
    ("triggers", 4),
    ("unread", 4),
];

fn read(workdir: &Workdir, file: &str) -> String {
    fs::read_to_string(workdir.path().join(file)).expect(file)
}

/// Checks a run from its plan and history alone.
fn check_again(workdir: &Workdir, run: &str) -> Value {
    let (_, code) = RUNS.iter().find(|it| it.0 == run).expect("a stored run");
    json_report(workdir, &["check", &format!("runs/{run}")], *code)
}

fn check_named<'a>(result: &'a Value, name: &str) -> &'a Value {
    let mut checks = result["checks"].as_array().expect("checks").iter();
    checks.find(|check| check["property"] == name).expect(name)
}

#[apply(fast!)]
fn runs_are_reported_and_checked_as_before() {
    let workdir = unpack_release(COMMIT);
    for (run, _) in RUNS {
        let dir = format!("runs/{run}");
        let saved = read(&workdir, &format!("{dir}/result.json"));
        let saved: Value = serde_json::from_str(&saved).expect("JSON");
        let reported = json_report(&workdir, &["report", &dir], 0);
        for current in [reported, check_again(&workdir, run)] {
            assert_has_every_field(&saved, &current, run);
            assert_eq!(checks(&current), checks(&saved), "{run}");
            for field in ["verdict", "assertions", "groups", "faults"] {
                assert_eq!(current[field], saved[field], "{run}: {field}");
            }
            for (name, _) in checks(&saved) {
                let name = name.as_str().expect("a name");
                let (current, saved) = (check_named(&current, name), check_named(&saved, name));
                // These fields are newer than the release.
                let mut current = current.clone();
                if let Some(damage) = current["damage"].as_object_mut() {
                    damage.remove("first_wrong_response");
                    damage.remove("first_observed_us");
                }
                for field in ["comparisons", "damage"] {
                    assert_eq!(current[field], saved[field], "{run}: {field} of {name}");
                }
            }
        }
    }
}

#[apply(fast!)]
fn encoded_records_reach_their_checks() {
    let workdir = unpack_release(COMMIT);
    for (run, check, expected) in [
        ("assertions", "assertions", "one leader per term"),
        ("assertions", "assertions", "the log is sorted"),
        ("unread", "assertions", "lacks a required field"),
        ("records", "clock-skew", "s2: `sleep` is not skewed"),
        ("records", "storage", "s1 stored data in /tmp (store.db)"),
        ("records", "faults-bit", "7000/tcp (97 packets)"),
        ("records", "lost", "15 of 17 acknowledged writes"),
        ("anomaly", "isolation", "G-nonadjacent, G2-item"),
        ("exit", "nodes-alive", "s1 exited unexpectedly: exit 7"),
    ] {
        let found = check_named(&check_again(&workdir, run), check).to_string();
        assert!(found.contains(expected), "no `{expected}` in {found}");
    }
    let groups = json!([
        {"name": "meta", "servers": ["s1"]},
        {"name": "data.1", "servers": ["s2", "s3"]},
        {"name": "data.2", "servers": ["s4", "s5"]},
    ]);
    assert_eq!(check_again(&workdir, "roles")["groups"], groups);
}

#[apply(fast!)]
fn every_operation_is_exported() {
    let workdir = unpack_release(COMMIT);
    for (run, _) in RUNS {
        let history = read(&workdir, &format!("runs/{run}/history.jsonl"));
        let exported = workdir.run(&["export", &format!("runs/{run}"), "--format", "jsonl"]);
        let invocations = exported.expect_code(0).stdout.matches(r#""type":"invoke""#);
        let calls = history.matches(r#""type":"call""#);
        assert_eq!(invocations.count(), calls.count(), "{run}");
    }
}

#[apply(fast!)]
fn a_series_is_merged_with_equal_failures_grouped() {
    let merged = unpack_release(COMMIT).run(&["report", "merge", "parts"]);
    let text = &merged.expect_code(1).stdout;
    assert!(text.contains("0 of 4 passed, 4 violated"), "{text}");
    // Once for each of the two plans.
    let repeats = text.matches("the same in 1 more run: seed 2");
    assert_eq!(repeats.count(), 2, "{text}");
}

#[apply(fast!)]
fn an_exploration_keeps_its_finding() {
    let workdir = unpack_release(COMMIT);
    let saved = read(&workdir, "night/exploration.json");
    let saved: Value = serde_json::from_str(&saved).expect("JSON");
    let reported = json_report(&workdir, &["report", "night"], 0);
    assert_has_every_field(&saved, &reported, "night");
    for field in ["verdict", "findings", "kinds", "checks", "runs"] {
        assert_eq!(reported[field], saved[field], "{field}");
    }
    let merged = json_report(&workdir, &["report", "merge", "night"], 1);
    let run = merged["findings"][0]["runs"][0].as_str().expect("a run");
    let checked = json_report(&workdir, &["check", run], 1);
    assert_eq!(check_named(&checked, "lost")["damage"]["count"], 37);
}

#[apply(fast!)]
fn a_cluster_with_manual_faults_starts_again() {
    require(&[Need::Disks, Need::Python]);
    let workdir = unpack_release(COMMIT);
    let up = ["up", "triggers-system.yaml", "-d", "--name", "kv"];
    let disk = ["--disk", "breakable"];
    workdir.run(&[&up[..], &disk].concat()).expect_code(0);
    let log = workdir.run(&["exec", "s1", "--", "cat", "store.wal"]);
    workdir.run(&["down"]).expect_code(0);
    assert_no_processes(&workdir);
    // The server appends one byte for each request.
    assert_eq!(log.expect_code(0).stdout, "x");
}

#[apply(slow!)]
fn a_failed_run_is_minimized() {
    require(&[Need::Hosts, Need::Python]);
    let workdir = unpack_release(COMMIT);
    relocate(&workdir, "runs/exit/plan.json", MADE_IN);
    let shrunk = workdir.run(&["shrink", "runs/exit", "--runs", "1", "--jobs", "4"]);
    shrunk.expect_code(0);
    let plan = read(&workdir, "runs/exit/shrunk.yaml");
    assert!(
        plan.contains("system: \"./exit-system.yaml\"") && !plan.contains("faults:"),
        "{plan}"
    );
}
