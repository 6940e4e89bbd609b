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
