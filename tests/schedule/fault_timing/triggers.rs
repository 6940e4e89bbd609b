//! Triggers at file operations and counted output, and the minimization of a flaky failure, on real processes.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use crate::faults::overlapping_faults::register;
use crate::harness::{Need, require};
use crate::support::{Workdir, assert_no_processes};

/// Replaces a file once the register beside it has a write, and reports each step. After a restart it reports what is left.
#[apply(role!)]
fn replaces_a_file() {
    if Path::new("steps").exists() {
        let state = ["steps/a.tmp", "steps/a.done"].map(|file| fs::read_to_string(file).ok());
        println!("found {state:?}");
    } else {
        fs::create_dir("steps").expect("created");
        while fs::metadata("log").map_or(true, |log| log.len() == 0) {
            thread::sleep(Duration::from_millis(5));
        }
        let mut file = File::create("steps/a.tmp").expect("created");
        println!("created");
        file.sync_all().expect("synced");
        fs::hard_link("steps/a.tmp", "steps/b.tmp").expect("linked");
        File::open("steps")
            .and_then(|dir| dir.sync_all())
            .expect("synced");
        fs::remove_file("steps/b.tmp").expect("removed");
        file.write_all(b"data").expect("written");
        file.sync_all().expect("synced");
        println!("synced");
        fs::rename("steps/a.tmp", "steps/a.done").expect("renamed");
        println!("renamed");
    }
    loop {
        thread::park();
    }
}

#[apply(role!)]
fn crashes_at_a_restart() {
    if File::create_new("started").is_err() {
        eprintln!("fatal: cannot restart");
        std::process::exit(3);
    }
    loop {
        thread::park();
    }
}

/// A plan for the register, with a second process on each server.
fn plan(side: &str, servers: u32, traffic: &str, faults: &[String]) -> String {
    let mut system = register::description();
    // The side processes act soon after their start, so no roll call may delay the run.
    system["servers"]["needs_operator"] = true.into();
    let start = &mut system["servers"]["start"];
    *start = json!({"store": *start, "side": side});
    format!(
        "version: 1\nsystem: {system}\ncluster: {{servers: {servers}}}\nfaults: [{}]\n\
         traffic: [{{at: 0s, for: {traffic}, load: {{clients: 3, rate: 100/s, mix: {{write: 1}}}}}}]\n",
        faults.join(", ")
    )
}

/// Runs a plan that must not be violated, and returns its result.
fn run(workdir: &Workdir, plan: &str) -> Value {
    workdir.write_file("plan.yaml", plan);
    let output = workdir.run(&["run", "plan.yaml", "--report", "json", "--out", "run"]);
    assert!(
        [0, 4].contains(&output.code()),
        "{}{}",
        output.stdout,
        output.stderr
    );
    serde_json::from_str(&output.stdout).expect("a result")
}

fn rows<'a>(result: &'a Value, fault: &'a str) -> impl Iterator<Item = &'a Value> {
    let rows = result["faults"].as_array().into_iter().flatten();
    rows.filter(move |row| row["fault"] == fault)
}

#[apply(slow!)]
fn a_fault_strikes_exactly_before_or_after_a_file_operation() {
    require(&[Need::Disks]);
    const POWER_OFF: &str = "power_off: {node: trigger(), keep: none}";
    let cases = [
        (
            "renames: {s1: a.tmp}, stage: before",
            "kill: trigger()",
            "created synced",
            r#"[Some("data"), None]"#,
        ),
        (
            "renames: {s2: \"*.done\"}",
            "kill: trigger()",
            "created synced",
            r#"[None, Some("data")]"#,
        ),
        (
            "syncs: {s3: a.tmp}, nth: 2, stage: before",
            POWER_OFF,
            "created",
            r#"[Some(""), None]"#,
        ),
        (
            "syncs: {s4: a.tmp}, nth: 2",
            POWER_OFF,
            "created",
            r#"[Some("data"), None]"#,
        ),
        (
            "creates: {s5: ./steps/a.tmp}",
            "kill: s5/side",
            "",
            r#"[Some(""), None]"#,
        ),
    ];
    // The delay would let the process run on, if its call were not held.
    let faults = cases.map(|(when, fault, ..)| {
        format!("{{when: {{{when}, and: 200ms}}, {fault}, restart_after: 100ms}}")
    });
    let workdir = Workdir::new();
    run(
        &workdir,
        &plan(&register::role("replaces_a_file"), 5, "2s", &faults),
    );
    for ((when, _, steps, found), number) in cases.into_iter().zip(1..) {
        let log = workdir.path().join(format!("run/nodes/s{number}/side.log"));
        let log = fs::read_to_string(log).expect("a log").replace('\n', " ");
        assert_eq!(
            log.trim(),
            format!("{steps} found {found}").trim(),
            "{when}"
        );
    }
    let counts = fs::read(workdir.path().join("run/nodes/file-operations.json"));
    let counts: Vec<Value> = serde_json::from_slice(&counts.expect("saved")).expect("JSON");
    let is_rename = |row: &&Value| row["event"] == "renames" && row["file"] == "./steps/a.done";
    let renames = counts.iter().find(is_rename).expect("a row");
    assert_eq!(renames["count"], json!(1), "{counts:?}");
    assert_eq!(renames["times_us"].as_array().map(Vec::len), Some(1));
}

#[apply(costly!)]
#[apply(alone!)]
fn a_held_operation_delays_no_fault_and_triggers_repeat() {
    require(&[Need::Disks]);
    let kinds = [
        "stop: trigger(), restart_after: 50ms",
        "restart: trigger()",
        "pause: trigger(), for: 50ms",
        "do: {nothing: trigger()}",
        "clock: {node: trigger(), jump: 1h}, for: 50ms",
        "partition: \"trigger() | rest\", for: 50ms",
        "torn_write: trigger(), restart_after: 100ms",
    ];
    let mut faults = vec!["{when: {syncs: {s3: log}, probability: 50%}, times: 3, kill: trigger(), restart_after: 50ms}".to_owned()];
    for (kind, number) in kinds.iter().zip(1..) {
        let server = 1 + number % 2;
        faults.push(format!(
            "{{when: {{syncs: {{s{server}: ./log}}, from: f{number}, nth: 5}}, {kind}}}"
        ));
    }
    faults.push("{when: {prints: {any: tick}, from: 500ms, nth: 4}, times: 999, for: 50ms, isolate: trigger()}".into());
    faults.push("{when: {removes: {any: nothing}}, kill: trigger()}".into());
    let ticks = "sh -c 'while sleep 0.1; do echo tick; done'";
    let result = run(&Workdir::new(), &plan(ticks, 3, "4s", &faults));
    let killed: Vec<&Value> = rows(&result, "f1").map(|row| &row["resolved"][0]).collect();
    assert_eq!(killed, ["s3", "s3", "s3"]);
    for number in 2..=8 {
        // A fault that waited for the hold to expire would leave no time for the next.
        let fault = format!("f{number}");
        let fired = rows(&result, &fault).all(|row| row["resolved"] != json!([]));
        assert!(fired, "{fault}: {}", result["reasons"]);
    }
    let times: Vec<u64> = rows(&result, "f9")
        .flat_map(|row| row["fired_at_us"].as_u64())
        .collect();
    assert!(times.len() > 1 && times[0] > 500_000, "{times:?}");
    let checks = result["checks"].as_array().into_iter().flatten();
    let problems = checks
        .filter(|check| check["property"] == "faults-bit")
        .collect::<Vec<_>>();
    assert!(
        !problems[0].to_string().contains("it never fired"),
        "{problems:?}"
    );
    let never = rows(&result, "f10").next().expect("recorded")["problem"].to_string();
    assert!(never.contains("no server removes anything"), "{never}");
}

/// The engine's `shrink::flaky` tests cover failures that repeat only by chance, on a seeded model.
#[apply(slow!)]
fn a_failure_in_real_time_is_minimized_and_measured() {
    require(&[Need::AllTests, Need::Hosts]);
    let faults = [
        "{when: {acked: 99999}, pause: s1}",
        "{at: 150ms, every: 100ms, times: 3, kill: s1/side, restart_after: 20ms}",
    ];
    let side = register::role("crashes_at_a_restart");
    let workdir = Workdir::new();
    let plan = plan(&side, 1, "600ms", &faults.map(str::to_owned)) + "settle: 1s\n";
    workdir.write_file("plan.yaml", &plan);
    workdir
        .run(&["run", "plan.yaml", "--out", "run"])
        .expect_code(1);
    let output = workdir.run(&["shrink", "run", "--runs", "10", "--jobs", "5"]);
    output.expect_code(0);
    assert!(
        output.stdout.contains("shrunk to 1 fault,"),
        "{}",
        output.stdout
    );
    assert!(output.stdout.contains(" of 10 runs"), "{}", output.stdout);
    let saved = fs::read_to_string(workdir.path().join("run/shrunk.yaml")).expect("saved");
    assert!(
        saved.starts_with("# Violates `nodes-alive`: fails in "),
        "{saved}"
    );
    assert!(saved.contains("kill: s1/side"), "{saved}");
    assert_no_processes(&workdir);
}
