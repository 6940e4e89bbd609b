//! The program opens the runs, the clusters, the search and the kept test that 1879b1c5 saved.

use std::fs;

use paxosctl_engine::plan::{Plan, emit};
use serde_json::json;

use super::{
    assert_chat_resumes, assert_has_every_field, checks, json_report, relocate, stored_json,
    unpack_release,
};
use crate::harness::{Need, require};
use crate::support::{Workdir, assert_no_processes};

const COMMIT: &str = "1879b1c5";
const MADE_IN: &str = "/tmp/1879b1c5";

/// Each run in `runs/`, with the exit code of `check`, and YAML that only a reader which decodes its plan can produce.
pub(super) const RUNS: [(&str, i32, &[&str]); 11] = [
    ("assertions", 1, &[]),
    ("kafka", 4, &["consumers: subscribe, aborts: 20%"]),
    (
        "login",
        4,
        &[
            "extra_addresses: [172.21.0.11], port: 7001",
            r#"user: "app""#,
        ],
    ),
    (
        "operator",
        0,
        &[
            "echo compacted",
            "echo same",
            "served 5",
            "downgrade: true",
            "delete: true",
        ],
    ),
    ("random", 4, &["port: [7000, 9000..9010]"]),
    ("records", 1, &[]),
    (
        "roles",
        4,
        &[
            "shard_size: 2",
            "per: shard",
            "spare: majority",
            "follower of data.2",
        ],
    ),
    ("small", 0, &[]),
    (
        "triggers",
        4,
        &[
            "pause: trigger()",
            r#"{leader: "served 6"}"#,
            "from: 1s, until: 3s",
        ],
    ),
    ("unread", 4, &[]),
    ("watch", 0, &["workload: watch", "watches: 2"]),
];

fn read(workdir: &Workdir, file: &str) -> String {
    fs::read_to_string(workdir.path().join(file)).expect(file)
}

#[apply(fast!)]
fn runs_keep_their_verdicts_and_settings() {
    assert_runs_are_unchanged(COMMIT, &RUNS);
}

pub(super) fn assert_runs_are_unchanged(commit: &str, runs: &[(&str, i32, &[&str])]) {
    let workdir = unpack_release(commit);
    for &(run, code, settings) in runs {
        let dir = format!("runs/{run}");
        let saved = stored_json(&workdir, &format!("{dir}/result.json"));
        for (command, code) in [("report", 0), ("check", code)] {
            let current = json_report(&workdir, &[command, &dir], code);
            assert_has_every_field(&saved, &current, run);
            assert_eq!(checks(&current), checks(&saved), "{command} {run}");
        }
        let json = read(&workdir, &format!("{dir}/plan.json"));
        let plan = Plan::from_json(json.as_bytes()).expect(run);
        let yaml = emit::yaml(&plan);
        for setting in settings {
            assert!(yaml.contains(setting), "no `{setting}` in\n{yaml}");
        }
    }
}

#[apply(fast!)]
fn encoded_records_reach_their_checks() {
    assert_records_reach_their_checks(COMMIT);
}

pub(super) fn assert_records_reach_their_checks(commit: &str) {
    let workdir = unpack_release(commit);
    for (run, code, records) in [
        ("runs/assertions", 1, &["one leader per term"][..]),
        ("runs/unread", 4, &["lacks a required field"]),
        (
            "runs/records",
            1,
            &["is not skewed", "stored data in /tmp", "7000/tcp"],
        ),
    ] {
        let found = json_report(&workdir, &["check", run], code)["checks"].to_string();
        for record in records {
            assert!(found.contains(record), "no `{record}` in {found}");
        }
    }
}

#[apply(fast!)]
fn manual_faults_are_exported_as_before() {
    assert_same_exports(COMMIT);
}

pub(super) fn assert_same_exports(commit: &str) {
    let workdir = unpack_release(commit);
    let faults = |plan: &str| plan.split_once("\nfaults:\n").expect("faults").1.to_owned();
    for cluster in ["old", "kv"] {
        let export = ["plan", "export", "--cluster", cluster, "-o", "again.yaml"];
        workdir.run(&export).expect_code(0);
        let before = read(&workdir, &format!("exported-{cluster}.yaml"));
        assert_eq!(faults(&read(&workdir, "again.yaml")), faults(&before));
        workdir.run(&["validate", "again.yaml"]).expect_code(0);
        fs::remove_file(workdir.path().join("again.yaml")).expect("removed");
    }
}

#[apply(fast!)]
fn a_chat_with_manual_faults_resumes() {
    assert_chat_resumes(
        COMMIT,
        &["s2", "s3", "s4"],
        &["first words", "during the partition"],
    );
}

#[apply(fast!)]
fn an_external_cluster_keeps_its_data() {
    assert_external_data_is_kept(COMMIT);
}

pub(super) fn assert_external_data_is_kept(commit: &str) {
    require(&[Need::Disks, Need::Python]);
    let workdir = unpack_release(commit);
    let up = "up triggers-system.yaml -d --name kv --disk breakable";
    workdir.run(&Vec::from_iter(up.split(' '))).expect_code(0);
    let log = workdir.run(&["exec", "--cluster", "kv", "s1", "--", "cat", "store.wal"]);
    workdir.run(&["down", "kv"]).expect_code(0);
    assert_no_processes(&workdir);
    assert_eq!(log.expect_code(0).stdout, "x");
}

#[apply(fast!)]
fn the_state_of_a_killed_chat_opens() {
    const STATE: &str = ".paxosctl/clusters/killed/state.json";
    let workdir = unpack_release(COMMIT);
    fs::rename(
        workdir.path().join("killed"),
        workdir.path().join(".paxosctl/clusters/killed"),
    )
    .expect("moved");
    relocate(&workdir, STATE, MADE_IN);
    // Commands refuse the state of another machine.
    let mut state = stored_json(&workdir, STATE);
    state["boot"] = json!(read(&workdir, "/proc/sys/kernel/random/boot_id").trim());
    state["host"] = json!(read(&workdir, "/proc/sys/kernel/hostname").trim());
    state["pid_namespace"] = json!(fs::read_link("/proc/self/ns/pid").expect("a link"));
    workdir.write_file(STATE, &state.to_string());
    let ps = workdir.run(&["ps", "killed"]);
    assert!(
        ps.expect_code(0)
            .stderr
            .contains("`paxosctl up` starts it again")
    );
    let exported = workdir.run(&["plan", "export", "--cluster", "killed"]);
    for fault in ["partition s1 | rest", "slow_disk s2 by 10ms"] {
        assert!(
            exported.expect_code(0).stdout.contains(fault),
            "{}",
            exported.stdout
        );
    }
    // The faults that were in force do not return with the data.
    for line in [
        "up -d --name killed",
        "heal --wait --cluster killed",
        "down killed",
    ] {
        workdir.run(&Vec::from_iter(line.split(' '))).expect_code(0);
    }
    let compared = workdir.run(&["log", "compare", ".paxosctl/clusters/killed"]);
    assert!(compared.expect_code(0).stdout.contains("messages: 2"));
}

#[apply(fast!)]
fn a_series_and_a_search_are_merged() {
    let workdir = unpack_release(COMMIT);
    let series = workdir.run(&["report", "merge", "parts"]);
    assert!(series.expect_code(0).stdout.contains("4 of 4 passed"));
    let saved = stored_json(&workdir, "night/exploration.json");
    let reported = json_report(&workdir, &["report", "night"], 0);
    assert_has_every_field(&saved, &reported, "night");
    assert_eq!(reported["findings"], saved["findings"]);
    let merged = json_report(&workdir, &["report", "merge", "night"], 1);
    assert_eq!(merged["pairs"], json!({"known": 6, "tried": 6, "new": 6}));
    workdir.run(&["check", "night/runs/run-2"]).expect_code(1);
}

#[apply(slow!)]
fn a_search_repeats_the_failing_plan_of_the_ledger() {
    require(&[Need::Hosts, Need::Python]);
    let command = "explore store.yaml --continue night --failover 150ms --seed 1 --jobs 4 --runs 1 --no-shrink";
    let output = unpack_release(COMMIT).run(&Vec::from_iter(
        command.split(' ').chain(["--report", "json"]),
    ));
    // The bug is a race, so the verdict may be either.
    assert!(
        output.json()["strategies"]["inherited"].is_u64(),
        "{}",
        output.stdout
    );
}

#[apply(slow!)]
fn a_kept_test_shows_its_bug() {
    require(&[Need::Hosts, Need::Program("redis-server")]);
    let output = unpack_release(COMMIT).run(&["run", "plans", "--regression", "1", "--no-shrink"]);
    assert!(
        output.expect_code(1).stdout.contains("lost"),
        "{}",
        output.stdout
    );
}
