//! Secrets that no plan names, or that a search cannot find: those of a `.env`, and those in compressed files.

use std::path::PathBuf;

use crate::harness::{Need, require};
use crate::support::{Workdir, wait_for_exit};

const PASSWORD: &str = "Hw4-tern-Kp92";

/// Packs a setting in several ways, under names that say nothing, and leaves one file plain.
const PACK: &str = r#"#!/bin/sh
set -e
mkdir -p "$1" && cd "$1"
echo harmless > plain
tar cf archive plain
yes "password $DB_PASSWORD" | head -n 20 | gzip > compressed
{ seq 50000; cat compressed; } > appended
{ echo "$DB_PASSWORD"; seq 500; } | gzip | tail -c +11 > headerless
"#;
const PACKED: [&str; 4] = ["archive", "compressed", "appended", "headerless"];

/// The server and the setup pack files, and the check fails after it has traced the `.env`.
const PLAN: &str = r#"version: 1
system:
  servers:
    start: "sh -c 'set -a; . {here}/.env; {here}/pack.sh packed; echo packed; exec sleep 1000'"
    ready: {prints: packed}
  setup: "sh -c 'set -a; . {here}/.env; {here}/pack.sh {shared}/packed'"
  load: "true"
  checks: {traced: {run: "sh -xc '. {here}/.env; false'", retry: false, violates: [1]}}
cluster: {servers: 1}
traffic: [{at: 0s, for: 300ms, load: {clients: 1, rate: 20/s}}]
settle: 200ms
"#;

/// Runs the plan with this `.env`. Returns its output, and the saved directories of the packed files.
fn failed_run(workdir: &Workdir, dotenv: &str) -> (String, [PathBuf; 2]) {
    require(&[Need::Hosts, Need::Program("gzip"), Need::Program("tar")]);
    workdir.write_script("pack.sh", PACK);
    workdir.write_file(".env", dotenv);
    workdir.write_file("plan.yaml", PLAN);
    let run = workdir.run(&["run", "plan.yaml", "--out", "run"]);
    assert_ne!(run.code(), 0, "{}", run.stdout);
    let dirs = ["s1", "paxosctl-shared"]
        .map(|node| workdir.path().join(format!("run/nodes/{node}/data/packed")));
    (run.stdout + &run.stderr, dirs)
}

#[apply(slow!)]
fn a_run_with_secrets_saves_only_what_can_be_searched() {
    let workdir = Workdir::new();
    let (printed, dirs) = failed_run(&workdir, &format!("DB_PASSWORD={PASSWORD}\n"));
    assert!(printed.contains("DB_PASSWORD=*************"), "{printed}");
    assert!(printed.contains("cannot be searched"), "{printed}");
    for dir in dirs {
        assert!(dir.join("plain").exists(), "{dir:?}");
        for name in PACKED {
            assert!(!dir.join(name).exists(), "{dir:?} {name}");
        }
    }
    let mut grep = workdir.shell(&format!("grep -rl {PASSWORD} run"));
    wait_for_exit(grep.spawn().expect("a shell")).expect_code(1);
}

#[apply(slow!)]
fn a_run_without_secrets_saves_its_archives() {
    let workdir = Workdir::new();
    let (printed, dirs) = failed_run(&workdir, "LOG_LEVEL=verbose\nMAIL_PASSWORD=null\n");
    assert!(printed.contains("MAIL_PASSWORD=null"), "{printed}");
    for dir in dirs {
        for name in PACKED {
            assert!(dir.join(name).exists(), "{dir:?} {name}");
        }
    }
}
