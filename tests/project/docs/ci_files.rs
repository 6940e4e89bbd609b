//! Runs the paxosctl commands of the files in docs/ci/, with the variables that their CI systems set.

use std::fs;
use std::process::Child;

use super::root;
use crate::harness::{Need, require};
use crate::support::{Workdir, short_plan, wait_for_exit};

const SHARDS: usize = 4;

/// The one command in a CI file that contains `text`.
fn command(file: &str, text: &str) -> String {
    let yaml = fs::read_to_string(root().join("docs/ci").join(file)).expect(file);
    let indent = |line: &str| line.len() - line.trim_start().len();
    let steps = yaml.lines().enumerate().filter_map(|(index, line)| {
        let item = line.trim_start();
        let step = item.strip_prefix("run: ").or(item.strip_prefix("- "))?;
        if step != "|" {
            return Some(step.to_owned());
        }
        let following = yaml.lines().skip(index + 1);
        let block = following.take_while(|next| indent(next) > indent(line));
        Some(block.collect::<Vec<_>>().join("\n"))
    });
    let found: Vec<String> = steps.filter(|step| step.contains(text)).collect();
    assert_eq!(found.len(), 1, "{file}: {text}: {found:?}");
    found[0].clone()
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
    let line = format!("set -e; export {variables}; {command}");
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
        ("SHARD=1", command(nightly, "shard-$SHARD.tar.gz")),
        ("SHARD=2", command(nightly, "shard-$SHARD.tar.gz")),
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
        assert!(
            !paths.any(|it| matches!(it, "runs" | "parts" | "exploration")),
            "{file}"
        );
    }
}

#[apply(slow!)]
fn github_nightly_workflow_merges_its_shards() {
    let (workdir, file) = (repository(), "github-nightly.yml");
    run_series(&workdir, file, |shard| {
        format!("GITHUB_RUN_NUMBER=7 SHARD={shard} SHARDS={SHARDS}")
    });
    let summarize = command(file, "cat reports/summary.md");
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

#[apply(slow!)]
fn kept_findings_run_as_often_as_they_ask() {
    for file in ["github.yml", "gitlab.yml"] {
        let workdir = Workdir::new();
        let plan = short_plan::passing("kept") + "regression: {runs: 3, sim: true}\n";
        workdir.write_file("plans/kept.yaml", &plan);
        let run = command(file, "--out runs");
        wait_for_exit(start(&workdir, "CI=true", &run)).expect_code(0);
        let report = read(&workdir, "reports/index.html");
        assert_eq!(report.matches("<td>simulated").count(), 3, "{file}");
    }
}

#[apply(slow!)]
fn nightly_searches_write_the_files_that_are_uploaded() {
    let variables = format!("{GITHUB} EXPLORE_SYSTEM=chat EXPLORE_FOR=1s");
    let explore = |file: &str| {
        let workdir = Workdir::new();
        let search = command(file, "paxosctl explore");
        let output = wait_for_exit(start(&workdir, &variables, &search));
        // So short a search may be inconclusive.
        assert!(matches!(output.code(), 0 | 4), "{}", output.stderr);
        assert!(read(&workdir, "exploration/report.html").contains("chat"));
        workdir
    };
    assert!(read(&explore("gitlab.yml"), "exploration.xml").contains("<testcase"));

    let workdir = explore("github-nightly.yml");
    for text in ["cat exploration.md", "--file exploration.tar.gz"] {
        let step = command("github-nightly.yml", text);
        wait_for_exit(start(&workdir, GITHUB, &step)).expect_code(0);
    }
    assert!(read(&workdir, "step-summary.md").contains("chat"));
}

#[apply(fast!)]
fn an_archive_is_installed_only_if_its_checksum_matches() {
    require(&[Need::Program("curl")]);
    for (file, binary) in [
        ("github.yml", ".cargo/bin/paxosctl"),
        ("github-nightly.yml", ".cargo/bin/paxosctl"),
        ("gitlab.yml", ".tools/bin/paxosctl"),
    ] {
        let workdir = Workdir::new();
        workdir.write_file("paxosctl-1/bin/paxosctl", "released");
        let pack = "tar -czf release.tar.gz paxosctl-1; sha256sum release.tar.gz";
        let packed = wait_for_exit(start(&workdir, "CI=true", pack));
        let install = |checksum: &str| {
            let variables = format!(
                "HOME=$PWD PAXOSCTL_ARCHIVE_URL=file://$PWD/release.tar.gz PAXOSCTL_ARCHIVE_SHA256={checksum}"
            );
            wait_for_exit(start(&workdir, &variables, &command(file, "curl ")))
        };
        for wrong in [String::new(), "0".repeat(64)] {
            assert_ne!(install(&wrong).code(), 0, "{file}");
            assert!(!workdir.path().join(binary).exists(), "{file}");
        }
        install(&packed.stdout[..64]).expect_code(0);
        assert_eq!(read(&workdir, binary), "released");
    }
}

/// GitHub passes neither variables nor secrets to a pull request from a fork.
#[apply(fast!)]
fn github_workflow_needs_no_repository_settings() {
    let yaml = fs::read_to_string(root().join("docs/ci/github.yml")).expect("a workflow");
    assert!(!yaml.contains("vars.") && !yaml.contains("secrets."));
}
