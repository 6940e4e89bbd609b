//! Planted bugs are detected in simulation and on real processes, and a correct cluster raises no false alarm. Only
//! debug builds contain planted bugs; see `planted`.

use std::process::Command;

use serde_json::Value;

use crate::harness::{Need, require};

fn selftest(arguments: &[&str]) -> (Value, Option<i32>) {
    let output = Command::new(env!("CARGO_BIN_EXE_paxosctl"))
        .arg("selftest")
        .arg("--json")
        .args(arguments)
        .output()
        .expect("the program runs");
    let text = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    let value =
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text}{stderr}"));
    (value, output.status.code())
}

fn assert_all_caught(selftest: &(Value, Option<i32>), min_bugs: usize) {
    let (found, code) = selftest;
    let bugs = found["bugs"].as_array().expect("bugs");
    assert!(bugs.len() >= min_bugs, "{} bugs", bugs.len());
    for bug in bugs {
        assert_eq!(bug["caught"], true, "{bug:#}");
    }
    assert_eq!(found["unbroken"]["alarms"], Value::Array(Vec::new()));
    assert!(
        found["unbroken"]["runs"]
            .as_u64()
            .is_some_and(|runs| runs > 0)
    );
    assert_eq!(*code, Some(0));
}

#[apply(slow!)]
fn a_planted_bug_of_each_layer_is_detected_in_simulation() {
    let bugs = [
        "quorum-of-half",
        "ack-before-fsync",
        "removed-server-votes",
        "session-table-lost",
        "reroute-skips",
        "forged-acceptances",
    ];
    assert_all_caught(
        &selftest(&[&["--hunts", "1"], &bugs[..]].concat()),
        bugs.len(),
    );
}

#[apply(slow!)]
fn every_planted_bug_is_detected_in_simulation() {
    require(&[Need::AllTests]);
    assert_all_caught(&selftest(&["--hunts", "1"]), 24);
}

/// This bug needs no race: it shows in any acknowledgement.
#[apply(slow!)]
fn a_planted_bug_is_detected_on_real_processes() {
    require(&[Need::AllTests]);
    assert_all_caught(&selftest(&["--processes", "acks-without-majority"]), 1);
}

#[apply(slow!)]
fn planted_bugs_are_detected_on_real_processes() {
    require(&[Need::AllTests]);
    let mut arguments = vec!["--processes", "--jobs", "8"];
    arguments.extend([
        "promise-not-persisted",
        "ack-before-fsync",
        "quorum-of-half",
        "accepted-values-ignored",
        "acks-without-majority",
        "session-table-lost",
        "reroute-skips",
        "unconfirmed-reads",
    ]);
    assert_all_caught(&selftest(&arguments), 8);
}
