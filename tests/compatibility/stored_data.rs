//! Backward compatibility: data stored by earlier releases still opens completely. `tests/released/README.md` lists the
//! fixtures.

mod release_1879b1c5;
mod release_18a54390;
mod release_49266763;
mod release_522dd801;
mod release_819984cc;
mod release_b47d6d88;
mod release_eac2ccc2;
mod release_fa6e9626;
mod round_trip;
mod simulation;

use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::harness::{Need, require};
use crate::search::crash::JOBS;
use crate::support::image_user::ImageUser;
use crate::support::{Output, Workdir, assert_no_processes, wait_for_exit};

/// A working directory with the files that the release at `commit` left.
fn unpack_release(commit: &str) -> Workdir {
    let workdir = Workdir::new();
    let archive = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/released")
        .join(format!("{commit}.tar.gz"));
    let unpacked = Command::new("tar")
        .arg("-xzf")
        .arg(archive)
        .arg("--strip-components=1")
        .current_dir(workdir.path())
        .status()
        .expect("tar");
    assert!(unpacked.success());
    workdir
}

/// The directory of the only saved run of a plan.
fn saved_run_dir(workdir: &Workdir, plan: &str) -> String {
    let runs = format!(".paxosctl/runs/{plan}");
    let found = fs::read_dir(workdir.path().join(&runs)).expect("runs");
    let names = found.map(|entry| entry.expect("an entry").file_name());
    let mut names = names.filter(|name| name != "latest");
    let run = names.next().expect("a run");
    format!("{runs}/{}", run.to_string_lossy())
}

/// Asserts recursively that `current` has every field of `old`.
fn assert_has_every_field(old: &Value, current: &Value, path: &str) {
    match (old, current) {
        (Value::Object(old), Value::Object(current)) => {
            for (name, value) in old {
                let path = format!("{path}.{name}");
                let there = current.get(name);
                assert_has_every_field(
                    value,
                    there.unwrap_or_else(|| panic!("{path} is gone")),
                    &path,
                );
            }
        }
        (Value::Array(old), Value::Array(current)) => {
            for (value, there) in old.iter().zip(current) {
                assert_has_every_field(value, there, &format!("{path}[]"));
            }
        }
        _ => {}
    }
}

fn stored_json(workdir: &Workdir, file: &str) -> Value {
    let bytes = fs::read(workdir.path().join(file)).expect(file);
    serde_json::from_slice(&bytes).expect("JSON")
}

fn json_report(workdir: &Workdir, arguments: &[&str], code: i32) -> Value {
    let output = workdir.run(&[arguments, &["--report", "json"]].concat());
    serde_json::from_str(&output.expect_code(code).stdout).expect("JSON")
}

/// The name and outcome of every check.
fn checks(result: &Value) -> Vec<(&Value, &Value)> {
    let checks = result["checks"].as_array().expect("checks").iter();
    checks
        .map(|check| (&check["property"], &check["outcome"]))
        .collect()
}

/// Starts the cluster `old` that a release left, sends a chat message, and checks the servers' logs.
fn assert_chat_resumes(commit: &str, servers: &[&str], in_the_log: &[&str]) {
    let workdir = unpack_release(commit);
    assert_cluster_resumes(&workdir, ("chat.yaml", "old"), servers, in_the_log);
}

fn assert_cluster_resumes(
    workdir: &Workdir,
    (plan, name): (&str, &str),
    servers: &[&str],
    in_the_log: &[&str],
) {
    workdir.run(&["up", plan, "-d"]).expect_code(0);
    let mut chat = workdir
        .command(&["chat", "--name", "cleo"])
        .stdin(Stdio::piped())
        .spawn()
        .expect("paxosctl starts");
    let mut stdin = chat.stdin.take().expect("piped");
    stdin.write_all(b"I am new here\n").expect("written");
    drop(stdin);
    let output = wait_for_exit(chat);
    output.expect_code(0);
    for expected in ["bob: the last word", "cleo: I am new here"] {
        assert!(output.stdout.contains(expected), "{}", output.stdout);
    }
    let ps = workdir.run(&["ps"]).stdout;
    let names = ps.lines().filter_map(|line| line.split(' ').next());
    let names: Vec<&str> = names.filter(|name| name.starts_with('s')).collect();
    assert_eq!(names, servers, "{ps}");
    workdir.run(&["down"]).expect_code(0);
    assert_no_processes(workdir);
    let dir = format!(".paxosctl/clusters/{name}");
    if servers.len() > 1 {
        workdir.run(&["log", "compare", &dir]).expect_code(0);
    }
    let first = format!("{dir}/{}", servers[0]);
    let dump = workdir.run(&["log", "dump", &first]).stdout;
    for expected in in_the_log.iter().chain(&["I am new here"]) {
        assert!(dump.contains(expected), "{expected} is not in {first}");
    }
}

#[apply(fast!)]
fn cluster_resumes_its_chat() {
    assert_chat_resumes(
        "bc66f90",
        &["s1", "s2", "s3"],
        &["round 1, message 1:", "round 3, message 40:"],
    );
}

#[apply(fast!)]
fn reconfigured_cluster_resumes_its_chat() {
    assert_chat_resumes("8537ffb", &["s2", "s3", "s4"], &["first words", "bob30"]);
}

#[apply(fast!)]
fn cluster_of_the_third_release_resumes_its_chat() {
    assert_chat_resumes("aa5e9132", &["s1", "s2", "s3"], &["first words"]);
}

/// The directory in which the files of aa5e9132 were made. Some of them store absolute paths.
const MADE_IN: &str = "/tmp/aa5e9132";

/// Points a stored file that names the directory `made_in` at the working directory.
fn relocate(workdir: &Workdir, file: &str, made_in: &str) {
    let file = workdir.path().join(file);
    let text = fs::read_to_string(&file).expect("a stored file");
    let here = workdir.path().to_str().expect("a UTF-8 path");
    fs::write(file, text.replace(made_in, here)).expect("written");
}

const RECORDING: &str = ".paxosctl/crashes/latest";

/// Fails unless the JSON report names the write that the recorded store did not sync.
fn assert_names_the_unsynced_write(output: &Output) {
    let result: Value = serde_json::from_str(&output.stdout).expect(&output.stderr);
    let mut checks = result["checks"].as_array().expect("checks").iter();
    let cuts = checks.find(|check| check["property"] == "power-cuts");
    let message = cuts.expect("a check")["violations"][0]["message"].as_str();
    let message = message.expect("a violation");
    assert!(message.starts_with("lost: "), "{message}");
    assert!(message.contains("write log.0 0+4096"), "{message}");
}

#[apply(fast!)]
fn a_crash_search_is_reported_as_before() {
    let reported = unpack_release("aa5e9132").run(&["report", RECORDING, "--report", "json"]);
    assert_names_the_unsynced_write(&reported);
}

#[apply(slow!)]
fn a_crash_recording_is_searched_again() {
    require(&[Need::Disks, Need::Python]);
    let workdir = unpack_release("aa5e9132");
    relocate(&workdir, &format!("{RECORDING}/plan.json"), MADE_IN);
    let searched = workdir.run(&["crash", RECORDING, "--seed", "1", "--report", "json", JOBS]);
    assert_names_the_unsynced_write(searched.expect_code(1));
}

#[apply(fast!)]
fn cached_images_are_listed_and_opened_without_their_source() {
    let user = ImageUser {
        workdir: unpack_release("aa5e9132"),
    };
    let listed = user.run(&["list"]);
    let listed = &listed.expect_code(0).stdout;
    for (digest, version) in [
        (
            "8515455d77527930e1a93ac291af85474c38c3fc9f42694be5a105e17aca5a15",
            "1",
        ),
        (
            "8eb566188c8bc2eb3e71263f2f12212c0eea195e31c5d595388d690fb4dd2951",
            "2",
        ),
    ] {
        assert!(listed.contains(&digest[..12]), "{listed}");
        let image = user.get(&format!("{MADE_IN}/kv.tar@sha256:{digest}"));
        let image = image.expect("a cached image");
        let through_link = fs::read_to_string(image.root.join("current"));
        assert_eq!(through_link.expect("a file"), version);
        assert_eq!(image.config.tcp_ports, [7000]);
        let owners: Vec<_> = image.owners.iter().map(|it| (&it.path, it.uid)).collect();
        assert_eq!(owners, [(&"/data".into(), 999)]);
    }
}

#[apply(fast!)]
fn external_system_keeps_its_data() {
    require(&[Need::Hosts, Need::Python]);
    let workdir = unpack_release("8537ffb");
    workdir.run(&["up", "kv.yaml", "-d"]).expect_code(0);
    let script =
        "from urllib.request import urlopen; print(urlopen('http://10.77.0.3:7000/x').read())";
    let response = workdir.run(&["exec", "s3", "--", "python3", "-c", script]);
    response.expect_code(0);
    assert!(response.stdout.contains("42"), "{}", response.stdout);
    workdir.run(&["down"]).expect_code(0);
}

#[apply(fast!)]
fn saved_runs_are_checked_and_reported_as_before() {
    assert_same_results("bc66f90", &[("small", 0), ("split-brain", 1)]);
    // `cut-off` expects its violation.
    let runs = [
        ("small", 0),
        ("split-brain", 1),
        ("cut-off", 0),
        ("lists", 0),
    ];
    assert_same_results("8537ffb", &runs);
    assert_same_results("aa5e9132", &runs[..3]);
}

/// Reports and checks the saved run of each plan. `check` must exit with the given code.
fn assert_same_results(commit: &str, runs: &[(&str, i32)]) {
    let workdir = unpack_release(commit);
    for &(plan, code) in runs {
        let run = saved_run_dir(&workdir, plan);
        let saved = stored_json(&workdir, &format!("{run}/result.json"));
        for command in ["report", "check"] {
            let output = workdir.run(&[command, &run, "--report", "json"]);
            if command == "check" {
                output.expect_code(code);
            }
            let current: Value = serde_json::from_str(&output.stdout).expect("JSON");
            assert_has_every_field(&saved, &current, plan);
            assert_eq!(checks(&current), checks(&saved), "{command} {plan}");
        }
    }
}

/// The plans in a directory of a release, sorted.
fn plans_in(dir: &Path) -> Vec<String> {
    let mut plans: Vec<String> = fs::read_dir(dir)
        .expect("plans")
        .map(|entry| entry.expect("an entry").path().display().to_string())
        .filter(|path| path.ends_with(".yaml"))
        .collect();
    plans.sort();
    plans
}

#[apply(slow!)]
fn released_plans_still_pass() {
    for (commit, count) in [
        ("bc66f90", 20),
        ("8537ffb", 23),
        ("aa5e9132", 23),
        ("49266763", 23),
    ] {
        let workdir = unpack_release(commit);
        let mut plans = plans_in(&workdir.path().join("plans"));
        assert_eq!(plans.len(), count);
        // Skip unchanged plans: the tests of the current plans already simulate them.
        let current = Path::new(env!("CARGO_MANIFEST_DIR")).join("plans");
        plans.retain(|plan| {
            let name = Path::new(plan).file_name().expect("a file");
            fs::read(current.join(name)).ok() != fs::read(plan).ok()
        });
        if !plans.is_empty() {
            let mut arguments = vec!["run", "--sim", "--seed", "1", "--report", "table"];
            arguments.extend(
                plans
                    .iter()
                    .step_by(test_settings::sample_or_all(6, 1))
                    .map(String::as_str),
            );
            workdir.run(&arguments).expect_code(0);
        }
    }
}

#[apply(fast!)]
fn released_plans_for_external_systems_still_validate() {
    for commit in ["8537ffb", "aa5e9132", "49266763"] {
        validate_plans_for_other_systems(&unpack_release(commit));
    }
}

fn validate_plans_for_other_systems(workdir: &Workdir) {
    let folders = fs::read_dir(workdir.path().join("plans")).expect("plans");
    let folders = folders.map(|entry| entry.expect("an entry").path());
    let plans: Vec<String> = folders
        .filter(|path| path.is_dir())
        .flat_map(|folder| plans_in(&folder))
        // These are system descriptions.
        .filter(|path| !path.ends_with("/kv.yaml") && !path.ends_with("/store.yaml"))
        .collect();
    assert!(plans.len() > 30, "{plans:?}");
    let mut arguments = vec!["validate"];
    arguments.extend(plans.iter().map(String::as_str));
    workdir.run(&arguments).expect_code(0);
}

#[apply(fast!)]
fn shards_are_merged_as_before() {
    let merged = unpack_release("8537ffb").run(&["report", "merge", "parts"]);
    merged.expect_code(0);
    assert!(merged.stdout.contains("4 of 4 passed"), "{}", merged.stdout);
}

#[apply(fast!)]
fn an_exploration_is_reported_and_merged_as_before() {
    let workdir = unpack_release("7cc3b322");
    let json = |arguments: &[&str], code| json_report(&workdir, arguments, code);
    for shard in ["night/1", "night/2"] {
        let saved = stored_json(&workdir, &format!("{shard}/exploration.json"));
        let current = json(&["report", shard], 0);
        assert_has_every_field(&saved, &current, shard);
        for field in ["verdict", "findings", "kinds", "checks", "runs"] {
            assert_eq!(saved[field], current[field], "{shard}: {field}");
        }
    }
    let merged = json(&["report", "merge", "night"], 1);
    assert_eq!(merged["runs"]["search"], 4);
    let run = merged["findings"][0]["runs"][0].as_str().expect("a run");
    assert!(checks(&json(&["check", run], 1)).contains(&(&"lost".into(), &"violated".into())));
}
