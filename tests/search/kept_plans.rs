//! Minimized plans as regression tests in other checkouts.

use std::fs;

use crate::harness::{Need, require};
use crate::support::Workdir;

/// A project whose Redis loses its data in a restart, unless `appendonly` is on.
fn checkout(appendonly: &str) -> Workdir {
    require(&[Need::Hosts, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    let server =
        format!("#!/bin/sh\nexec redis-server --protected-mode no --appendonly {appendonly}\n");
    workdir.write_script("server", &server);
    let description = "version: 1\nservers: {start: ./server, count: 1, ready: {tcp: 6379}}\n\
        clients: {speaks: redis}\nworkloads: [set]\nsurvives: {faults: [kill]}\n";
    workdir.write_file("kv.yaml", description);
    workdir
}

#[apply(slow!)]
fn the_plan_of_a_finding_tests_the_checkout_that_holds_it() {
    let origin = checkout("no");
    origin
        .run(&[
            "explore",
            "kv.yaml",
            "--fail-fast",
            "--seed=1",
            "--runs=1",
            "--no-shrink",
            "--out",
            "search",
        ])
        .expect_code(1);
    let read =
        |path: &str| fs::read_to_string(origin.path().join("search").join(path)).expect(path);
    assert_eq!(read(".gitignore"), "*\n");
    let report: serde_json::Value = serde_json::from_str(&read("exploration.json")).expect("JSON");
    let run = report["findings"][0]["runs"][0]
        .as_str()
        .expect("a saved run");
    let plan = read(&format!("{run}/plan.yaml"));
    for (appendonly, code) in [("no", 1), ("yes", 0)] {
        let other = checkout(appendonly);
        fs::create_dir(other.path().join("plans")).expect("a directory");
        other.write_file("plans/kept.yaml", &plan);
        other
            .run(&["run", "plans/kept.yaml", "--no-shrink"])
            .expect_code(code);
    }
}

#[apply(fast!)]
fn a_regression_run_in_which_a_fault_had_no_effect_gets_another_seed() {
    let workdir = Workdir::new();
    // With seed 3, the first fault picks s2.
    let plan = "version: 1\nseed: 1\nregression: {runs: 3, sim: true}\ncluster: {servers: 5}\n\
        traffic: [{at: 0s, for: 3s, load: {clients: 2, rate: 10/s}}]\nfaults:\n\
        - {at: 1s, kill: random(1), restart_after: 500ms}\n\
        - {at: 1.2s, kill: s2, restart_after: 500ms}\n";
    workdir.write_file("rare.yaml", plan);
    workdir.write_file("always.yaml", &plan.replace("random(1)", "random(5)"));
    for (arguments, code, text) in [
        ("rare.yaml --sim --runs=3", 4, "2 of 3 passed"),
        ("rare.yaml --regression=9", 0, "seed 3: faults-bit"),
        (
            "always.yaml --regression=9",
            4,
            "replaced 4 inconclusive runs",
        ),
    ] {
        let output = workdir.run(&Vec::from_iter(
            ["run"].into_iter().chain(arguments.split(' ')),
        ));
        let stdout = &output.expect_code(code).stdout;
        assert!(stdout.contains(text), "{arguments}: {stdout}");
    }
}
