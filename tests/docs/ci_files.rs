//! Runs the paxosctl commands of the files in docs/ci/, with the variables that their CI systems set.

use std::fs;
use std::process::Child;

use super::root;
use crate::support::{Workdir, short_plan, wait_for_exit};

const SHARDS: usize = 4;

/// The one command in a CI file that contains `text`.
fn command(file: &str, text: &str) -> String {
    let yaml = fs::read_to_string(root().join("docs/ci").join(file)).expect(file);
    let steps = yaml.lines().filter_map(|line| {
        let line = line.trim_start();
        line.strip_prefix("run: ").or(line.strip_prefix("- "))
    });
    let found: Vec<&str> = steps.filter(|step| step.contains(text)).collect();
    assert_eq!(found.len(), 1, "{file}: {text}: {found:?}");
    found[0].to_owned()
}

/// A user's repository, whose plans/ holds a plan that passes and a system description.
fn repository() -> Workdir {
    let workdir = Workdir::new();
    fs::create_dir(workdir.path().join("plans")).expect("a directory");
    workdir.write_file("plans/good.yaml", &short_plan::passing("good"));
    let description = root().join("plans/own/kv.yaml");
    fs::copy(description, workdir.path().join("plans/kv.yaml")).expect("a copy");
    workdir
}

fn start(workdir: &Workdir, variables: &str, command: &str) -> Child {
    let line = format!("export {variables}; {command}");
    workdir.shell(&line).spawn().expect("a shell")
}

fn read(workdir: &Workdir, file: &str) -> String {
    fs::read_to_string(workdir.path().join(file)).expect(file)
}

/// Runs all shards of a file's scheduled series and merges them. `variables` sets up the job of one shard.
fn run_series(workdir: &Workdir, file: &str, variables: impl Fn(usize) -> String) {
    let run = command(file, "--shard");
    for shard in 1..=SHARDS {
        let variables = format!("RUNS={SHARDS} {}", variables(shard));
        wait_for_exit(start(workdir, &variables, &run)).expect_code(0);
    }
    let merge = command(file, "paxosctl report merge");
    wait_for_exit(start(workdir, &variables(1), &merge)).expect_code(0);
    assert!(read(workdir, "reports/junit.xml").contains("<testcase"));
    assert!(read(workdir, "reports/summary.md").contains("good"));
    assert!(read(workdir, "reports/index.html").contains("4 of 4 passed"));
}

const GITHUB: &str = "GITHUB_ACTIONS=true GITHUB_STEP_SUMMARY=step-summary.md";

#[apply(slow!)]
fn github_workflow_fails_and_reports_on_a_violation() {
    let workdir = repository();
    workdir.write_file("plans/bad.yaml", &short_plan::failing("bad"));
    let run = command("github.yml", "paxosctl run");
    let output = wait_for_exit(start(&workdir, GITHUB, &run));
    output.expect_code(1);
    let log = format!("{}{}", output.stdout, output.stderr);
    assert!(log.contains("::error file=plans/bad.yaml"), "{log}");
    assert!(read(&workdir, "step-summary.md").contains("VIOLATED"));
    assert!(read(&workdir, "reports/junit.xml").contains("<failure"));
    assert!(read(&workdir, "reports/index.html").contains("good"));
    assert!(workdir.path().join("runs").is_dir());
}

#[apply(fast!)]
fn github_workflows_upload_the_files_of_servers_only_in_archives() {
    let (workdir, nightly) = (Workdir::new(), "github-nightly.yml");
    let files = ["runs/kv:1.log", "parts/1/kv:1.log", "parts/2/kv:1.log"];
    for file in files {
        workdir.write_file(file, "kept");
    }
    for (shard, step) in [
        ("SHARD=", command("github.yml", "tar --create")),
        ("SHARD=1", command(nightly, "tar --create")),
        ("SHARD=2", command(nightly, "tar --create")),
        ("SHARD=", "rm -r runs parts; tar xf runs.tar.gz".into()),
        ("SHARD=", command(nightly, "tar --extract")),
    ] {
        wait_for_exit(start(&workdir, shard, &step)).expect_code(0);
    }
    assert_eq!(files.map(|file| read(&workdir, file)), ["kept"; 3]);
    for file in ["github.yml", nightly] {
        let yaml = fs::read_to_string(root().join("docs/ci").join(file)).expect(file);
        let mut paths = yaml
            .lines()
            .map(|it| it.trim().trim_start_matches("path: "));
        assert!(!paths.any(|it| it == "runs" || it == "parts"), "{file}");
    }
}

#[apply(slow!)]
fn github_nightly_workflow_merges_its_shards() {
    let (workdir, file) = (repository(), "github-nightly.yml");
    run_series(&workdir, file, |shard| {
        format!("GITHUB_RUN_NUMBER=7 SHARD={shard} SHARDS={SHARDS}")
    });
    let summarize = command(file, "GITHUB_STEP_SUMMARY");
    wait_for_exit(start(&workdir, GITHUB, &summarize)).expect_code(0);
    assert!(read(&workdir, "step-summary.md").contains("good"));
}

#[apply(slow!)]
fn gitlab_pipeline_runs_the_plans_and_merges_its_shards() {
    let workdir = repository();
    let run = command("gitlab.yml", "--out runs");
    wait_for_exit(start(&workdir, "GITLAB_CI=true", &run)).expect_code(0);
    assert!(read(&workdir, "reports/junit.xml").contains("<testcase"));
    assert!(read(&workdir, "reports/index.html").contains("good"));
    fs::remove_dir_all(workdir.path().join("reports")).expect("removed");
    run_series(&workdir, "gitlab.yml", |shard| {
        format!("CI_PIPELINE_IID=7 CI_NODE_INDEX={shard} CI_NODE_TOTAL={SHARDS}")
    });
}
