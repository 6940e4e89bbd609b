//! The plans for other systems than the chat, against the real programs: what a system loses is
//! found, and what it keeps is not called lost. Where a system is not installed, its test says so and passes,
//! unless `PAXOSCTL_REQUIRE_SYSTEMS=1` says that it must be there.

mod support;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::thread;

use paxosctl_chaos::plan;
use support::Place;
use support::hosts::{Lan, is_installed};
use support::machine::Machine;

/// How many plans of a system run at the same time: they mostly wait, Redis's most of all.
fn at_once(system: &str) -> usize {
    if system == "redis" { 3 } else { 2 }
}

/// They are so large that they need never be installed.
const LARGE: [&str; 3] = ["galera", "rabbitmq", "zookeeper"];

/// Plans that take a minute each, or show what later versions mended: `cargo test --test systems -- --ignored` runs them.
const LONG: [&str; 4] = [
    "etcd/lease",
    "nats/max-age",
    "nats/split-brain",
    "redis/sentinel-",
];

fn run_plans(system: &str) {
    run_plans_that(system, false);
}

/// Runs the long plans of a system, or all others. Each says what it expects, so that all must pass.
fn run_plans_that(system: &str, are_long: bool) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("plans");
    let entries = fs::read_dir(folder.join(system)).expect("plans");
    let mut plans: Vec<PathBuf> = entries.map(|entry| entry.expect("a plan").path()).collect();
    plans.sort();
    plans.retain(|plan| {
        LONG.iter()
            .any(|name| plan.to_string_lossy().contains(name))
            == are_long
    });
    assert!(!plans.is_empty(), "{system} has no plans");
    // They tell why hosts and disks cannot be made here.
    if Lan::of(1).is_none() {
        return;
    }
    if Machine::new().is_none() {
        plans.retain(|plan| !plan::load(plan).expect("a plan").needs_disks());
    }
    let waiting = Mutex::new(plans);
    let next = || waiting.lock().expect("no panic").pop();
    thread::scope(|scope| {
        for _ in 0..at_once(system) {
            scope.spawn(|| {
                while let Some(plan) = next() {
                    run_plan(&plan, !LARGE.contains(&system));
                }
            });
        }
    });
}

fn run_plan(plan: &Path, may_be_required: bool) {
    // It is for a version that no package installs.
    if lacks_a_program(plan) {
        eprintln!("skipped: {} needs a program beside it", plan.display());
        return;
    }
    let place = Place::new();
    let output = place.run(&["run", plan.to_str().expect("a path of the repository")]);
    let mut told = output.stderr.lines();
    if let Some(missing) = told.find(|line| line.contains("not installed:")) {
        let required = std::env::var("PAXOSCTL_REQUIRE_SYSTEMS");
        let is_required = may_be_required && required.as_deref() == Ok("1");
        assert!(!is_required, "{missing}");
        eprintln!("skipped: {missing}");
        output.expect_code(3);
    } else {
        output.expect_code(0);
    }
}

/// Whether the plan runs a program beside it that is not there.
fn lacks_a_program(plan: &Path) -> bool {
    let text = fs::read_to_string(plan).expect("a plan");
    let dir = plan.parent().expect("a folder");
    let mut words = text.split_whitespace();
    words.any(|word| word.starts_with("./") && !dir.join(word).exists())
}

#[test]
fn plans_for_redis_show_what_they_say() {
    run_plans("redis");
}

#[test]
fn plans_for_nats_show_what_they_say() {
    run_plans("nats");
}

#[test]
fn plans_for_postgres_show_what_they_say() {
    run_plans("postgres");
}

#[test]
fn plans_for_galera_show_what_they_say() {
    run_plans("galera");
}

#[test]
fn plans_for_sqlite_show_what_they_say() {
    run_plans("sqlite");
}

#[test]
fn plans_for_etcd_show_what_they_say() {
    run_plans("etcd");
}

#[test]
fn plans_for_zookeeper_show_what_they_say() {
    run_plans("zookeeper");
}

#[test]
fn plans_for_rabbitmq_show_what_they_say() {
    run_plans("rabbitmq");
}

#[test]
#[ignore = "takes minutes"]
fn long_plans_show_what_they_say() {
    run_plans_that("etcd", true);
    run_plans_that("nats", true);
    run_plans_that("redis", true);
}

/// Each operation of each workload once, before and after a restart.
#[test]
fn known_systems_do_all_workloads_that_they_name() {
    for (system, program) in [
        ("etcd", "etcd"),
        ("postgres", "psql"),
        ("redis", "redis-sentinel"),
    ] {
        if is_installed(program) && Lan::of(1).is_some() {
            let place = Place::new();
            place.file("it.yaml", &place.run(&["system", "show", system]).stdout);
            place
                .run(&["system", "check", "--try", "it.yaml"])
                .expect_code(0);
        }
    }
}
