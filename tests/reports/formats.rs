//! Reports from the command line: for one run, a series and a saved run, and for GitHub Actions.

mod damage;

use std::fs;

use serde_json::Value;

use crate::support::Workdir;
use crate::support::synthetic_run::write_synthetic_run;

/// A second of chat.
const PLAN: &str = "\
version: 1
name: short
seed: 7
cluster: {servers: 3, clients: [ann]}
traffic:
  - {at: 100ms, as: ann, say: one}
  - {at: 300ms, as: ann, say: two}
";

fn read(workdir: &Workdir, path: &str) -> String {
    fs::read_to_string(workdir.path().join(path)).expect(path)
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).expect("JSON")
}

#[apply(fast!)]
fn several_runs_share_one_report_of_each_kind() {
    let workdir = Workdir::new();
    workdir.write_file("short.yaml", PLAN);
    workdir.write_file("summary.md", "an earlier step\n");
    let mut arguments = vec!["run", "short.yaml", "--runs", "2", "--progress", "none"];
    for report in [
        "json",
        "junit=o/all.xml",
        "markdown=o/all.md",
        "html=o/all.html",
    ] {
        arguments.extend(["--report", report]);
    }
    let mut command = workdir.command(&arguments);
    command.env("GITHUB_STEP_SUMMARY", "summary.md");
    let output = crate::support::wait_for_exit(command.spawn().expect("paxosctl starts"));
    output.expect_code(0);

    // stdout contains only the JSON document.
    let all = json(&output.stdout);
    assert!(output.stderr.contains("2 of 2 passed"), "{}", output.stderr);
    let seeds: Vec<u64> = all["runs"]
        .as_array()
        .expect("runs")
        .iter()
        .map(|run| run["seed"].as_u64().expect("a seed"))
        .collect();
    assert_eq!(seeds, [7, 8]);
    let xml = read(&workdir, "o/all.xml");
    assert_eq!(xml.matches("<testsuite name=\"short\"").count(), 2);
    assert!(read(&workdir, "o/all.md").starts_with("## 2 of 2 runs passed"));
    let index = read(&workdir, "o/all.html");
    for seed in ["7", "8"] {
        assert!(index.contains(&format!("href=\"./all-short-s{seed}.html\"")));
        let page = read(&workdir, &format!("o/all-short-s{seed}.html"));
        assert!(page.contains(&format!("\"seed {seed}\"")) && page.contains("\"timeline\":{"));
    }
    assert!(read(&workdir, ".paxosctl/runs/short/latest/report.html").contains("\"timeline\":{"));
    let summary = read(&workdir, "summary.md");
    assert!(
        summary.starts_with("an earlier step\n## 2 of 2 runs passed\n"),
        "{summary}"
    );
    // Passing runs produce no annotations.
    assert!(!output.stderr.contains("::error"), "{}", output.stderr);
}

#[apply(fast!)]
fn html_report_of_several_runs_needs_a_file_name() {
    let workdir = Workdir::new();
    workdir.write_file("short.yaml", PLAN);
    let output = workdir.run(&["run", "short.yaml", "--runs", "2", "--report", "html"]);
    output.expect_code(2);
    assert!(
        output.stderr.contains("--report html=runs.html"),
        "{}",
        output.stderr
    );
}

#[apply(fast!)]
fn violation_annotates_the_plan_and_fills_the_step_summary() {
    let workdir = Workdir::new();
    write_synthetic_run(&workdir, "run", 200);
    let mut command = workdir.command(&["check", "run", "--report", "json"]);
    command
        .env("GITHUB_ACTIONS", "true")
        .env("GITHUB_WORKSPACE", workdir.path())
        .env("GITHUB_STEP_SUMMARY", workdir.path().join("summary.md"));
    let output = crate::support::wait_for_exit(command.spawn().expect("paxosctl starts"));
    output.expect_code(1);
    let result = json(&output.stdout);
    let annotations: Vec<&str> = output
        .stderr
        .lines()
        .filter(|line| line.starts_with("::error "))
        .collect();
    let violated = result["checks"]
        .as_array()
        .expect("checks")
        .iter()
        .filter(|check| check["outcome"] == "violated");
    assert_eq!(annotations.len(), violated.count(), "{}", output.stderr);
    let plan = read(&workdir, "run.yaml");
    let line = plan.lines().position(|line| line.starts_with("expect:"));
    let line = line.expect("a demand") + 1;
    let acked = format!("::error file=run.yaml,line={line},title=saved%3A acked::");
    assert!(
        annotations
            .iter()
            .any(|annotation| annotation.starts_with(&acked)),
        "{annotations:#?}"
    );
    let summary = read(&workdir, "summary.md");
    assert!(summary.starts_with("### ❌ VIOLATED · saved"), "{summary}");
}

/// GitHub drops a step's whole summary if it exceeds 1 MiB.
#[apply(fast!)]
fn step_summary_stays_within_the_size_limit() {
    let workdir = Workdir::new();
    write_synthetic_run(&workdir, "run", 200);
    for (before, after) in [
        (999_000, "Omitted for size: "),
        (1_030_000, "1 run omitted: "),
    ] {
        workdir.write_file("summary.md", &"x".repeat(before));
        let mut command = workdir.command(&["check", "run"]);
        command.env("GITHUB_STEP_SUMMARY", workdir.path().join("summary.md"));
        let output = crate::support::wait_for_exit(command.spawn().expect("paxosctl starts"));
        output.expect_code(1);
        let summary = read(&workdir, "summary.md");
        assert!(summary.len() < 1_040_000, "{} bytes", summary.len());
        assert!(summary[before..].contains(after), "{}", &summary[before..]);
    }
}

/// GitHub executes every log line that starts with `::` as a workflow command, whatever its source.
#[apply(fast!)]
fn plan_text_cannot_inject_workflow_commands() {
    let workdir = Workdir::new();
    let name = "name: \"short\\n::error::no\"";
    workdir.write_file("name.yaml", &PLAN.replace("name: short", name));
    let say_entry =
        "say: \"::error::no ::error::no ::error::no ::error::no ::error::no ::error::no\"";
    let expect = "expect: {told_no_majority: [ann]}\n";
    workdir.write_file("said.yaml", &(PLAN.replace("say: two", say_entry) + expect));
    for (arguments, code, expected) in [
        (&["validate", "name.yaml"][..], 2, 0),
        (&["run", "name.yaml"], 2, 0),
        (&["run", "--sim", "said.yaml", "--verbose"], 1, 1),
        (&["run", "--sim", "said.yaml", "--runs", "3"], 1, 1),
        (&["run", "said.yaml"], 1, 1),
    ] {
        let mut command = workdir.command(arguments);
        command.env("GITHUB_ACTIONS", "true").env("COLUMNS", "40");
        let output = crate::support::wait_for_exit(command.spawn().expect("paxosctl starts"));
        output.expect_code(code);
        let lines = output.stdout.lines().chain(output.stderr.lines());
        let commands: Vec<&str> = lines
            .filter(|line| line.trim_start().starts_with("::"))
            .collect();
        assert_eq!(commands.len(), expected, "{commands:#?}");
        for command in commands {
            assert!(
                command.starts_with("::error file=said.yaml,line="),
                "{command}"
            );
        }
    }
}

#[apply(fast!)]
fn report_shows_the_saved_result_without_rechecking() {
    let workdir = Workdir::new();
    let dir = write_synthetic_run(&workdir, "run", 200);
    let unchecked = workdir.run(&["report", "run"]);
    unchecked.expect_code(2);
    assert!(
        unchecked.stderr.contains("`paxosctl check run`"),
        "{}",
        unchecked.stderr
    );

    // `report` shows the saved result as it is, even if it contradicts the history.
    let checked = workdir.run(&["check", "run", "--report", "json"]);
    let mut result = json(&checked.stdout);
    result["verdict"] = "pass".into();
    result["reasons"] = Value::Array(Vec::new());
    let text = result.to_string();
    fs::write(dir.join("result.json"), &text).expect("written");
    let mut arguments = vec!["report", "run"];
    for report in ["table", "junit=out.xml", "markdown=out.md", "html=out.html"] {
        arguments.extend(["--report", report]);
    }
    let output = workdir.run(&arguments);
    output.expect_code(0);
    assert!(output.stdout.contains("\nPASS  saved"), "{}", output.stdout);
    assert!(read(&workdir, "out.xml").contains("<testsuite name=\"saved\""));
    assert!(read(&workdir, "out.md").starts_with("### ✅ PASS · saved"));
    assert!(read(&workdir, "out.html").contains("\"timeline\":{"));
    assert_eq!(
        read(&workdir, "run/result.json"),
        text,
        "it is left as it was"
    );

    // Without the history, the report has no charts.
    fs::remove_file(dir.join("history.jsonl")).expect("removed");
    workdir
        .run(&["report", "run", "--report", "html=bare.html"])
        .expect_code(0);
    assert!(read(&workdir, "bare.html").contains("\"timeline\":null"));
}

#[apply(fast!)]
fn the_schema_is_printed() {
    let output = Workdir::new().run(&["schema"]);
    output.expect_code(0);
    let schema = json(&output.stdout);
    assert_eq!(
        schema["$schema"],
        "https://json-schema.org/draft/2020-12/schema"
    );
    assert_eq!(schema["anyOf"][0]["$ref"], "#/$defs/RunResult");
}
