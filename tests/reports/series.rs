//! Series of runs from one command: parallel jobs, fail-fast, keeping failed clusters, and sharding.

use std::fs;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, Stdio};

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use serde_json::Value;

use crate::support::{
    Workdir, assert_no_processes, short_plan, spawn_until_stderr, wait_for_exit, wait_until,
};

fn workdir() -> Workdir {
    let workdir = Workdir::new();
    for name in ["one", "two"] {
        workdir.write_file(&format!("{name}.yaml"), &short_plan::passing(name));
    }
    workdir.write_file("bad.yaml", &short_plan::failing("bad"));
    let long = short_plan::passing("long").replace("at: 900ms", "at: 60s");
    workdir.write_file("long.yaml", &long);
    workdir
}

fn verdict(workdir: &Workdir, run: &str) -> Value {
    let path = workdir.path().join(run).join("result.json");
    let result: Value = serde_json::from_slice(&fs::read(path).expect("a result")).expect("JSON");
    result["verdict"].clone()
}

/// The summary's line for a run.
fn line<'a>(stdout: &'a str, plan: &str, seed: &str) -> &'a str {
    let found = stdout.lines().find(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        words.starts_with(&[plan, seed])
    });
    found.unwrap_or_else(|| panic!("no line for {plan} {seed}:\n{stdout}"))
}

#[apply(fast!)]
fn plans_run_concurrently_and_are_reported_in_order() {
    let workdir = workdir();
    let arguments = ["run", "one.yaml", "two.yaml", "--jobs", "2", "--out", "all"];
    let output = workdir.run(&arguments);
    output.expect_code(0);
    // The runs overlap in time, and each progress line is prefixed with its run.
    let at = |text: &str| output.stderr.find(text).expect(text);
    assert!(
        at("one-s7 |   0.0s") < at("two-s7 |   1.") || at("two-s7 |   0.0s") < at("one-s7 |   1.")
    );
    assert!(
        output
            .stderr
            .lines()
            .all(|line| line.starts_with("one-s7 | ") || line.starts_with("two-s7 | ")),
        "{}",
        output.stderr
    );
    // One line per passing run, in command-line order, followed by a table.
    let lines: Vec<&str> = output.stdout.lines().collect();
    assert!(lines[0].starts_with("PASS  one · seed 7 · "), "{lines:#?}");
    assert!(lines[1].starts_with("PASS  two · seed 7 · "), "{lines:#?}");
    assert_eq!(lines[2], "");
    assert!(lines[3].starts_with("PLAN "), "{lines:#?}");
    assert_eq!(
        lines[6..],
        [
            "",
            "2 runs saved below all",
            "index: all/index.html",
            "",
            "2 of 2 passed"
        ]
    );
    for plan in ["one", "two"] {
        let line = line(&output.stdout, plan, "7");
        assert!(line.contains("PASS") && line.contains("5/5"), "{line}");
        assert_eq!(verdict(&workdir, &format!("all/{plan}-s7")), "pass");
    }
    assert_no_processes(&workdir);
}

#[apply(fast!)]
fn violation_sets_the_exit_code_and_failure_rate() {
    let workdir = workdir();
    let output = workdir.run(&["run", "bad.yaml", "one.yaml", "--runs", "2", "-j", "4"]);
    output.expect_code(1);
    assert!(line(&output.stdout, "bad", "7").contains("told-no-majority"));
    // The second run has the same violation, which is summarized in one line.
    assert!(line(&output.stdout, "bad", "8").ends_with("as seed 7"));
    assert_eq!(output.stdout.matches("\n  told-no-majority: ").count(), 1);
    assert!(line(&output.stdout, "one", "8").contains("PASS"));
    let rate = "bad: 0 of 2 passed, 2 violated; failure rate 100.0% (95% interval 34.2% to 100.0%)\n  \
                VIOLATED  paxosctl run bad.yaml --seed 7\n    the same in 1 more run: seed 8\n";
    assert!(output.stdout.contains(rate), "{}", output.stdout);
    assert_no_processes(&workdir);
}

#[apply(slow!)]
fn fail_fast_starts_nothing_after_a_failure() {
    let workdir = workdir();
    let arguments = ["run", "one.yaml", "bad.yaml", "two.yaml", "--fail-fast"];
    let output = workdir.run(&arguments);
    output.expect_code(1);
    assert!(!output.stdout.contains("two"), "{}", output.stdout);
    assert!(
        output.stderr.ends_with("1 of 3 runs were not started\n"),
        "{}",
        output.stderr
    );
}

#[apply(fast!)]
fn an_interrupt_ends_all_runs() {
    let workdir = workdir();
    let arguments = [
        "run",
        "long.yaml",
        "--runs",
        "3",
        "--jobs",
        "2",
        "--out",
        "all",
    ];
    let (run, _) = spawn_until_stderr(&workdir, &arguments, "pause s3 → s3 (paused)", 2);
    assert_eq!(workdir.processes().len(), 10);
    kill(Pid::from_raw(run.id() as i32), Signal::SIGTERM).expect("signalled");
    let output = wait_for_exit(run);
    output.expect_code(143);
    for seed in [7, 8] {
        assert_eq!(
            verdict(&workdir, &format!("all/long-s{seed}")),
            "interrupted"
        );
    }
    assert!(!workdir.path().join("all/long-s9").exists());
    assert_no_processes(&workdir);
}

/// A terminal sends Ctrl-C to the shell and to the command. The shell waits for the command, and ends
/// its loop only if the command died of the signal.
#[apply(fast!)]
fn ctrl_c_ends_the_shell_loop_around_a_run() {
    let workdir = workdir();
    let errors = workdir.path().join("stderr.txt");
    let one = format!("{} run long.yaml", env!("CARGO_BIN_EXE_paxosctl"));
    let script = format!("for time in 1 2 3; do {one}; echo \"went on after $?\"; done");
    // Reset SIGINT: it is ignored when the tests run in the background, and the shell would inherit that.
    let shell = Command::new("env")
        .args(["--default-signal=INT", "bash", "-c", &script])
        .current_dir(workdir.path())
        .env_remove("CI")
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(fs::File::create(&errors).expect("a file"))
        .spawn()
        .expect("bash starts");
    wait_until("a server is paused", || {
        let text = fs::read_to_string(&errors).expect("a file");
        text.contains("s3 (paused)").then_some(())
    });
    killpg(Pid::from_raw(shell.id() as i32), Signal::SIGINT).expect("signalled");
    let output = wait_for_exit(shell);
    assert_eq!(output.status.signal(), Some(2), "{}", output.stdout);
    assert!(output.stdout.contains("INTERRUPTED"), "{}", output.stdout);
    assert!(!output.stdout.contains("went on"), "{}", output.stdout);
    assert_no_processes(&workdir);
}

#[apply(fast!)]
fn concurrent_runs_with_fixed_ports_are_rejected() {
    let workdir = workdir();
    let ports = "clients: [ann], ports: {balancer: 18000, servers: 18001}";
    let plan = short_plan::passing("ports").replace("clients: [ann]", ports);
    workdir.write_file("ports.yaml", &plan);
    let output = workdir.run(&["run", "ports.yaml", "--runs", "2", "--jobs", "2"]);
    output.expect_code(2);
    assert!(output.stderr.contains("port 18000"), "{}", output.stderr);
}

#[apply(slow!)]
fn the_cluster_of_the_first_failing_run_is_kept() {
    let workdir = workdir();
    let arguments = [
        "run",
        "one.yaml",
        "bad.yaml",
        "--runs",
        "2",
        "--keep-on-fail",
        "--verbose",
    ];
    let output = workdir.run(&arguments);
    output.expect_code(1);
    let message = "the cluster of bad-s7 is left running: `paxosctl ps bad`";
    assert_eq!(output.stderr.matches("is left running").count(), 1);
    assert!(output.stderr.contains(message), "{}", output.stderr);
    // The disks of the kept cluster are not checked. Those of the following run are.
    assert_eq!(
        output.stdout.matches("\n disks ").count(),
        1,
        "{}",
        output.stdout
    );
    let ps = workdir.run(&["ps"]);
    ps.expect_code(0);
    assert_eq!(ps.stdout.matches(" up ").count(), 4, "{}", ps.stdout);
    let again = workdir.run(&["run", "bad.yaml", "--keep-on-fail"]);
    again.expect_code(3);
    assert!(
        again.stderr.contains("is already running"),
        "{}",
        again.stderr
    );
    workdir.run(&["down"]).expect_code(0);
    assert_no_processes(&workdir);
}

#[apply(slow!)]
fn a_kept_cluster_may_have_lost_a_server() {
    let workdir = workdir();
    let plan = short_plan::passing("lost").replace("at: 900ms", "at: 3s");
    workdir.write_file("lost.yaml", &plan);
    let arguments = ["run", "lost.yaml", "--out", "run", "--keep-on-fail"];
    let (run, errors) = spawn_until_stderr(&workdir, &arguments, "s3 (resumed)", 1);
    let dir = workdir.path().join("run/nodes/s2").display().to_string();
    let pids = crate::support::processes_matching(&dir);
    kill(Pid::from_raw(pids[0] as i32), Signal::SIGKILL).expect("killed");
    wait_for_exit(run).expect_code(1);
    let errors = fs::read_to_string(errors).expect("a file");
    assert!(errors.contains("is left running"), "{errors}");
    let ps = workdir.run(&["ps"]);
    assert_eq!(ps.stdout.matches(" up ").count(), 3, "{}", ps.stdout);
    assert_eq!(ps.stdout.matches(" down ").count(), 1, "{}", ps.stdout);
    workdir.run(&["restart", "s2"]).expect_code(0);
    workdir.run(&["down"]).expect_code(0);
    assert_no_processes(&workdir);
}

#[apply(fast!)]
fn shards_merge_into_one_verdict() {
    let workdir = workdir();
    let merge = |dirs: &[&str], code| {
        let output = workdir.run(&[&["report", "merge"], dirs].concat());
        output.expect_code(code);
        output.stdout
    };
    for part in ["1", "2", "3"] {
        let (shard, out) = (format!("{part}/3"), format!("parts/{part}"));
        let series = ["run", "--sim", "one.yaml", "two.yaml", "--runs", "5"];
        let share = ["--seed", "3", "--shard", &shard, "--out", &out];
        workdir.run(&[&series[..], &share].concat()).expect_code(0);
    }
    // Only failed runs are saved in full, so there are just the summary and the index.
    let saved = fs::read_dir(workdir.path().join("parts/1")).expect("a directory");
    assert_eq!(saved.count(), 2);
    let message = merge(&["parts"], 0);
    assert!(message.contains("10 of 10 passed"), "{message}");
    let message = merge(&["parts/1", "parts/3"], 4);
    assert!(message.contains("1 part missing: 2/3"), "{message}");
    merge(&["parts/1", "parts/1"], 2);

    let bad = ["run", "--sim", "bad.yaml", "--no-shrink", "--seed", "3"];
    let share = ["--shard", "1/1", "--out", "bad"];
    workdir.run(&[&bad[..], &share].concat()).expect_code(1);
    let message = merge(&["parts", "bad"], 1);
    assert!(
        message.contains("VIOLATED  paxosctl run --sim"),
        "{message}"
    );
    assert_eq!(verdict(&workdir, "bad/bad-s3"), "violated");

    merge(
        &[
            "parts",
            "bad",
            "--against",
            "parts",
            "--report",
            "html=night.html",
        ],
        1,
    );
    let page = fs::read_to_string(workdir.path().join("night.html")).expect("a page");
    assert!(
        page.contains("new plan</td><td>bad (simulated)</td><td>VIOLATED: "),
        "{page}"
    );
}

#[apply(fast!)]
fn each_ci_template_runs_its_own_shard() {
    let docs = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/series");
    for (file, variables, part) in [
        (
            "slurm.sh",
            "SLURM_ARRAY_TASK_ID=3 SLURM_ARRAY_TASK_COUNT=1",
            3,
        ),
        ("kubernetes.yaml", "JOB_COMPLETION_INDEX=0", 1),
        ("gitlab.yaml", "CI_NODE_INDEX=2 CI_NODE_TOTAL=4", 2),
        (
            "circleci.yaml",
            "CIRCLE_NODE_INDEX=3 CIRCLE_NODE_TOTAL=4",
            4,
        ),
        (
            "buildkite.yaml",
            "BUILDKITE_PARALLEL_JOB=1 BUILDKITE_PARALLEL_JOB_COUNT=4",
            2,
        ),
    ] {
        let workdir = workdir();
        let text = fs::read_to_string(docs.join(file)).expect(file);
        for (begins, code) in [("paxosctl run ", 0), ("paxosctl report merge ", 4)] {
            let line = text[text.find(begins).expect(file)..]
                .lines()
                .next()
                .expect("a line");
            let line = line.replace("random --runs 1000", "one.yaml --runs 8");
            let job = workdir
                .shell(&format!("env -i PATH=\"$PATH\" {variables} {line}"))
                .spawn();
            crate::support::wait_for_exit(job.expect("it starts")).expect_code(code);
        }
        assert!(
            workdir
                .path()
                .join(format!("parts/part-{part}/series.json"))
                .exists(),
            "{file}"
        );
        let page = fs::read_to_string(workdir.path().join("night.html")).expect(file);
        assert!(
            page.contains("2 of 2 passed") && page.contains("3 parts missing"),
            "{page}"
        );
    }
}

#[apply(fast!)]
fn search_stops_at_its_time_limit_or_first_violation() {
    let workdir = workdir();
    let passing = workdir.run(&["run", "--sim", "one.yaml", "two.yaml", "--for", "300ms"]);
    passing.expect_code(0);
    assert!(passing.stdout.contains("passed"), "{}", passing.stdout);
    let found = workdir.run(&["run", "--sim", "one.yaml", "bad.yaml", "--for", "10m"]);
    found.expect_code(1);
    assert!(found.stdout.contains(" violated"), "{}", found.stdout);
}

#[apply(fast!)]
fn killed_shard_rerun_does_not_count_as_passed() {
    let workdir = workdir();
    let part = ["run", "one.yaml", "--seed=7", "--shard=1/1", "--out=part"];
    workdir
        .run(&[&part[..], &["--sim"]].concat())
        .expect_code(0);
    workdir.run(&["report", "merge", "part"]).expect_code(0);

    let passed = fs::read(workdir.path().join("part/series.json")).expect("a summary");
    let endless = [&part[..], &["--sim", "--runs", "100000", "--jobs", "1"]].concat();
    let mut again = workdir.command(&endless).spawn().expect("it starts");
    let is_replaced = || {
        let summary = fs::read(workdir.path().join("part/series.json")).ok()?;
        (summary != passed && summary.ends_with(b"}")).then_some(())
    };
    wait_until("the earlier summary is replaced", is_replaced);
    again.kill().expect("it runs");
    again.wait().expect("it ends");
    let merged = workdir.run(&["report", "merge", "part"]);
    merged.expect_code(4);
    assert!(merged.stdout.contains("not run"), "{}", merged.stdout);
}

#[apply(fast!)]
fn shards_with_different_options_are_not_merged_silently() {
    let workdir = workdir();
    let run = |shard, out, options: &[&str]| {
        let part = [
            "run", "--sim", "one.yaml", "--runs", "2", "--shard", shard, "--out", out,
        ];
        workdir.run(&[&part[..], options].concat()).expect_code(0);
    };
    run("1/2", "a", &["--seed=7"]);
    for (options, difference) in [
        (["--seed=8", "--time-scale=1"], "--seed (7 and 8)"),
        (["--seed=7", "--time-scale=2"], "--time-scale (1 and 2)"),
    ] {
        run("2/2", "b", &options);
        let merged = workdir.run(&["report", "merge", "a", "b"]);
        merged.expect_code(4);
        let message = format!(
            "a/series.json and b/series.json are not parts of one series: they differ in {difference}\n"
        );
        assert!(merged.stdout.contains(&message), "{}", merged.stdout);
    }
}

#[apply(fast!)]
fn shard_rerun_that_cannot_start_does_not_count_as_passed() {
    let workdir = workdir();
    let part = |shard, out| {
        [
            "run", "--sim", "one.yaml", "--seed=7", "--runs=2", shard, out,
        ]
    };
    let second = part("--shard=2/2", "--out=parts/2");
    workdir
        .run(&part("--shard=1/2", "--out=parts/1"))
        .expect_code(0);
    workdir.run(&second).expect_code(0);
    workdir.run(&["report", "merge", "parts"]).expect_code(0);

    workdir
        .run(&[&second[..], &["--jobs=0"]].concat())
        .expect_code(2);
    workdir.run(&["report", "merge", "parts"]).expect_code(4);
    workdir.run(&second).expect_code(0);

    workdir.write_file("one.yaml", "version: [");
    workdir.run(&second).expect_code(2);
    let merged = workdir.run(&["report", "merge", "parts"]);
    merged.expect_code(4);
    assert!(merged.stdout.contains("missing: 2/2"), "{}", merged.stdout);
}

/// With one run in three shards, the second and third shards are empty.
#[apply(fast!)]
fn shards_need_the_same_description_but_not_the_same_directory() {
    let workdir = Workdir::new();
    let plan = "version: 1\nname: p\nsystem: kv.yaml\ncluster: {servers: 1}\n\
                traffic: [{at: 0s, for: 1s, load: {clients: 1}}]\n";
    for (dir, flag, shard) in [("a", "-x", "2/3"), ("b", "-x", "3/3"), ("c", "-y", "3/3")] {
        let system = format!(
            "version: 1\nname: kv\nservers: {{start: sh {flag}, ready: {{tcp: 1}}}}\nclients: {{run: sh}}\n"
        );
        fs::create_dir(workdir.path().join(dir)).expect("a directory");
        workdir.write_file(&format!("{dir}/kv.yaml"), &system);
        workdir.write_file(&format!("{dir}/p.yaml"), plan);
        let plan = format!("{dir}/p.yaml");
        workdir
            .run(&["run", &plan, "--seed=1", "--shard", shard, "--out", dir])
            .expect_code(0);
    }
    let differs = |other| {
        let merged = workdir.run(&["report", "merge", "a", other]);
        merged
            .expect_code(4)
            .stdout
            .contains("the system description of p")
    };
    assert_eq!((differs("b"), differs("c")), (false, true));
}
