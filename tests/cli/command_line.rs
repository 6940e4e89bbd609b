//! The command line without a cluster: usage errors, exit codes, and the use of stdout and stderr.

mod help;

use std::io::Read;
use std::process::Stdio;

use crate::support::{Workdir, wait_for_exit};

const PLAN: &str = "\
version: 1
name: small
seed: 7
cluster: {servers: 3, clients: [ann]}
traffic:
  - {at: 1s, as: ann, say: hello}
  - {at: 4s, as: ann, say: bye}
faults:
  - {at: 2s, kill: s2, restart_after: 1s}
";

/// A debug build is slower and can contain planted bugs, so `--version` labels it.
#[apply(fast!)]
fn debug_build_is_labelled_and_rejects_unknown_planted_bugs() {
    let workdir = Workdir::new();
    let version = workdir.run(&["--version"]);
    let expected = concat!(env!("CARGO_PKG_VERSION"), " (debug build)\n");
    assert_eq!(version.stdout, format!("paxosctl {expected}"));
    let node = "node balancer --dir b --cluster 1 --listen 127.0.0.1:0 --servers 3";
    let mut command = workdir.command(&Vec::from_iter(node.split(' ')));
    let child = command.env("PAXOSCTL_PLANTED_BUG", "quorum-of-hal").spawn();
    let output = wait_for_exit(child.expect("paxosctl starts"));
    output.expect_code(2);
    let error = "PAXOSCTL_PLANTED_BUG: `quorum-of-hal` is not a bug that can be injected";
    assert!(output.stderr.contains(error), "{}", output.stderr);
}

#[apply(fast!)]
fn help_goes_to_stdout_and_errors_to_stderr() {
    let workdir = Workdir::new();
    let help = workdir.run(&["--help"]);
    help.expect_code(0);
    assert!(help.stdout.contains("paxosctl") && help.stdout.contains("Exit codes"));
    assert_eq!(help.stderr, "");
    for invalid in [
        &["explode"][..],
        &["run"],
        &["run", "x.yaml", "--runs", "0"],
    ] {
        let output = workdir.run(invalid);
        output.expect_code(2);
        assert_eq!(output.stdout, "");
        assert!(output.stderr.starts_with("error:"), "{}", output.stderr);
    }
}

#[apply(fast!)]
fn an_unknown_report_kind_is_refused() {
    let output = Workdir::new().run(&["run", "x.yaml", "--report", "pdf"]);
    output.expect_code(2);
    let known = "possible values: table, json, junit, markdown, html";
    assert!(output.stderr.contains(known), "{}", output.stderr);
}

#[apply(fast!)]
fn a_time_scale_has_bounds_and_scales_the_timeline() {
    let workdir = Workdir::new();
    workdir.write_file("small.yaml", PLAN);
    for invalid in ["0", "0.009", "101", "-1", "NaN", "fast"] {
        let scale = format!("--time-scale={invalid}");
        let output = workdir.run(&["run", "small.yaml", &scale]);
        output.expect_code(2);
        let expected = "expected a number from 0.01 to 100; 0.1 is ten times faster";
        assert!(output.stderr.contains(expected), "{}", output.stderr);
    }
    let output = workdir.run(&["run", "small.yaml", "--dry-run", "--time-scale", "0.1"]);
    output.expect_code(0);
    for line in ["\n0.1s  ann", "\n0.2s  f1", "\n0.3s  f1", "\n0.4s  ann"] {
        assert!(output.stdout.contains(line), "{}", output.stdout);
    }
}

#[apply(fast!)]
fn invalid_server_mode_lists_valid_letters() {
    let node = "node server --dir d --cluster 1 --id 1 --members s1=127.0.0.1:7001 \
                --balancer 127.0.0.1:7000 --mode";
    let mut arguments: Vec<&str> = node.split_whitespace().collect();
    arguments.push("p:10::x:3");
    let output = Workdir::new().run(&arguments);
    output.expect_code(2);
    for expected in [
        "unknown letter `x` in a mode",
        "p, a, c, g, r, s",
        "d (dead)",
    ] {
        assert!(output.stderr.contains(expected), "{}", output.stderr);
    }
}

#[apply(fast!)]
fn validate_reports_errors_of_all_plans() {
    let workdir = Workdir::new();
    workdir.write_file("good.yaml", PLAN);
    workdir.write_file("first.yaml", &PLAN.replace("servers: 3", "servers: many"));
    workdir.write_file("second.yaml", &PLAN.replace("say: hello", "shout: hello"));
    workdir.run(&["validate", "good.yaml"]).expect_code(0);
    let output = workdir.run(&["validate", "first.yaml", "good.yaml", "second.yaml"]);
    output.expect_code(2);
    assert!(output.stdout.contains("good.yaml"));
    assert!(
        output.stderr.contains("--> first.yaml:4:"),
        "{}",
        output.stderr
    );
    assert!(
        output.stderr.contains("--> second.yaml:6:"),
        "{}",
        output.stderr
    );
    let of_directory = workdir.run(&["validate", "."]);
    of_directory.expect_code(2);
    assert!(of_directory.stdout.contains("good.yaml"));
    assert!(of_directory.stderr.contains("second.yaml:6:"));
    let missing = workdir.run(&["validate", "nowhere.yaml"]);
    missing.expect_code(2);
    assert!(missing.stderr.contains("nowhere.yaml"));
}

#[apply(fast!)]
fn fault_that_matches_no_message_is_a_warning() {
    let workdir = Workdir::new();
    let cut = "{at: 2s, for: 1s, drop: {link: \"ann -> s1\", kinds: [accept]}}";
    let plan = PLAN.replace("{at: 2s, kill: s2, restart_after: 1s}", cut);
    workdir.write_file("vain.yaml", &plan);
    let output = workdir.run(&["validate", "vain.yaml"]);
    output.expect_code(0);
    assert!(output.stdout.contains("is valid"), "{}", output.stdout);
    let expected =
        "warning: `drop ann->s1 (accept only)` cannot match any message\n --> vain.yaml:9\n";
    assert!(output.stderr.starts_with(expected), "{}", output.stderr);
}

#[apply(fast!)]
fn invalid_plan_fails_before_anything_starts() {
    let workdir = Workdir::new();
    workdir.write_file(
        "bad.yaml",
        "version: 1\ncluster: {servers: 3}\nsurprise: yes\n",
    );
    for command in [&["run", "bad.yaml"][..], &["up", "bad.yaml"]] {
        let output = workdir.run(command);
        output.expect_code(2);
        assert!(output.stderr.contains("surprise"), "{}", output.stderr);
    }
    assert!(!workdir.path().join(".paxosctl").exists());
}

#[apply(fast!)]
fn a_dry_run_shows_the_timeline_and_starts_nothing() {
    let workdir = Workdir::new();
    workdir.write_file("small.yaml", PLAN);
    let output = workdir.run(&["run", "small.yaml", "--dry-run"]);
    output.expect_code(0);
    assert!(output.stdout.contains("kill s2"), "{}", output.stdout);
    assert!(output.stdout.contains("seed 7"));
    assert!(!workdir.path().join(".paxosctl").exists());
    let other = workdir.run(&[
        "run",
        "small.yaml",
        "--dry-run",
        "--seed",
        "8",
        "--runs",
        "2",
    ]);
    other.expect_code(0);
    assert!(other.stdout.contains("seed 8") && other.stdout.contains("seed 9"));
}

#[apply(fast!)]
fn completions_are_scripts() {
    for (shell, word) in [
        ("bash", "_paxosctl"),
        ("zsh", "#compdef"),
        ("fish", "complete -c"),
    ] {
        let output = Workdir::new().run(&["completions", shell]);
        output.expect_code(0);
        assert!(output.stdout.contains(word));
    }
}

#[apply(fast!)]
fn commands_report_that_no_cluster_is_running() {
    let workdir = Workdir::new();
    for command in [&["down"][..], &["down", "chat"], &["ps"], &["ps", "chat"]] {
        let output = workdir.run(command);
        output.expect_code(0);
        assert_eq!(output.stdout, "");
        assert!(
            output.stderr.starts_with("no cluster was started from"),
            "{}",
            output.stderr
        );
    }
    workdir.run(&["logs"]).expect_code(2);
    let chat = workdir.run(&["chat", "--name", "ann"]);
    chat.expect_code(3);
    assert!(chat.stderr.contains("paxosctl up PLAN -d"));
}

#[apply(fast!)]
fn directory_without_run_or_log_is_rejected() {
    let workdir = Workdir::new();
    let check = workdir.run(&["check", "."]);
    check.expect_code(2);
    assert!(check.stderr.contains("history.jsonl"));
    let dump = workdir.run(&["log", "dump", "."]);
    dump.expect_code(2);
    assert!(dump.stderr.contains("log"));
}

#[apply(fast!)]
fn a_server_must_be_among_its_members() {
    let workdir = Workdir::new();
    let mut arguments = vec![
        "node",
        "server",
        "--id",
        "3",
        "--members",
        "s1=127.0.0.1:7001",
    ];
    arguments.extend([
        "--balancer",
        "127.0.0.1:7000",
        "--cluster",
        "ab",
        "--dir",
        "s3",
    ]);
    let output = workdir.run(&arguments);
    output.expect_code(2);
    assert!(output.stderr.contains("s3"), "{}", output.stderr);
}

#[apply(fast!)]
fn a_closed_pipe_is_no_failure() {
    let workdir = Workdir::new();
    let mut child = workdir
        .command(&["completions", "zsh"])
        .stdout(Stdio::piped())
        .spawn()
        .expect("paxosctl starts");
    // Read one byte, then close the pipe.
    let mut stdout = child.stdout.take().expect("piped");
    stdout.read_exact(&mut [0]).expect("a byte");
    drop(stdout);
    let output = wait_for_exit(child);
    output.expect_code(0);
    assert_eq!(output.stderr, "");
}
