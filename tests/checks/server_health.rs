//! Forbidden events and limits on resources, on a register whose responses are always correct.

use serde_json::Value as Json;

use crate::harness::{Need, require};
use crate::support::Workdir;

const RESTART: &str = "faults: [{at: 500ms, kill: s1, restart_after: 100ms}]\n";
const CAUSE: &str = "ValueError: the applied index is beyond the committed index";

/// A project whose `plan.yaml` runs the register with these bugs.
fn project(bugs: &str, seconds: u32, keys: &str) -> Workdir {
    require(&[Need::Disks, Need::Program("python3")]);
    let workdir = Workdir::new();
    workdir.write_file("kv.py", include_str!("../support/faulty_register.py"));
    // The server is the child of a shell, so its resources count only if all processes do.
    workdir.write_script(
        "kv",
        &format!("#!/bin/sh\npython3 -S \"$0.py\" {bugs}\nexit $?\n"),
    );
    let description = "version: 1
servers: {count: 1, start: ./kv, ready: {tcp: 7000}}
clients: {speaks: http, port: 7000, read: 'GET /{key}', write: 'PUT /{key}/{value}'}
workloads: [register]
";
    workdir.write_file("kv.yaml", description);
    let load = "{clients: 1, rate: 20/s, keys: 1, mix: {read: 3, write: 1}}";
    let traffic = format!("traffic: [{{at: 0s, for: {seconds}s, load: {load}}}]");
    workdir.write_file(
        "plan.yaml",
        &format!("version: 1\nsystem: kv.yaml\n{traffic}\n{keys}"),
    );
    workdir
}

fn checks_with<'a>(result: &'a Json, outcome: &str) -> Vec<&'a str> {
    let checks = result["checks"].as_array().expect("checks").iter();
    let checks = checks.filter(|check| check["outcome"] == outcome);
    checks
        .filter_map(|check| check["property"].as_str())
        .collect()
}

#[apply(slow!)]
fn a_dead_thread_is_reported_and_violates_only_if_forbidden() {
    let workdir = project("thread-dies", 2, RESTART);
    let result = workdir
        .simulate("plan.yaml --out run")
        .expect_code(0)
        .json();
    let panic = &result["panics"][0];
    assert!(
        panic["message"]
            .as_str()
            .expect("a message")
            .ends_with(CAUSE),
        "{panic}"
    );
    assert!(
        (600_000..1_000_000).contains(&panic["at_us"].as_u64().expect("a time")),
        "{panic}"
    );
    let report = workdir.run(&["report", "run"]);
    report.expect_code(0);
    assert!(
        report.stdout.contains("note: s1 panicked at"),
        "{}",
        report.stdout
    );

    let junit = workdir.run(&["report", "run", "--report", "junit"]);
    assert!(junit.stdout.contains("s1 panicked at"), "{}", junit.stdout);

    let events = "events: {stored: {renames: next}, traced: Traceback, silent: never}\n";
    let keys = format!("{RESTART}{events}forbid: [panic, stored, traced, silent]");
    let result = project("thread-dies", 2, &keys)
        .simulate("plan.yaml")
        .expect_code(1)
        .json();
    assert_eq!(checks_with(&result, "violated"), ["forbidden-events"]);
    let checks = result["checks"].to_string();
    for text in [
        "s1 panicked at",
        "`stored` occurred on s1",
        "`traced` occurred on s1",
    ] {
        assert!(checks.contains(text), "{checks}");
    }
    assert!(!checks.contains("`silent`"), "{checks}");
}

#[apply(slow!)]
fn a_panic_that_ends_its_process_is_judged_as_an_exit() {
    let keys = format!("{RESTART}forbid: panic\nfail_fast: true");
    let result = project("crashes", 2, &keys)
        .simulate("plan.yaml")
        .expect_code(1)
        .json();
    assert_eq!(checks_with(&result, "violated"), ["nodes-alive"]);
    assert!(checks_with(&result, "holds").contains(&"forbidden-events"));
}

#[apply(slow!)]
fn an_exit_that_a_fault_causes_hides_no_earlier_panic() {
    let keys = RESTART.replace(
        "}]",
        "}, {at: 1500ms, torn_write: s1, restart_after: 500ms}]",
    );
    let result = project("thread-dies", 3, &keys)
        .simulate("plan.yaml")
        .json();
    assert!(
        result["panics"][0]["at_us"].as_u64().expect("a time") < 1_000_000,
        "{result}"
    );
}

#[apply(slow!)]
fn a_panic_from_a_disk_error_is_fatal_although_another_fault_precedes_the_exit() {
    for second in [
        "kill: s1, restart_after: 100ms",
        "for: 100ms, fail_write: s1",
    ] {
        let faults = format!("{{at: 300ms, for: 600ms, fail_write: s1}}, {{at: 1s, {second}}}");
        let keys = format!("faults: [{faults}]\nforbid: [panic]");
        let result = project("panics-on-error", 3, &keys)
            .simulate("plan.yaml")
            .json();
        assert!(
            checks_with(&result, "holds").contains(&"forbidden-events"),
            "{result}"
        );
        assert!(
            result["faults"][0]["effect"]
                .to_string()
                .contains("failed write"),
            "{result}"
        );
    }
}

#[apply(slow!)]
fn a_leak_is_found_although_a_restart_frees_it_and_replays() {
    let keys = "faults: [{at: 3s, kill: s1, restart_after: 100ms}]
expect: {growth: {open_files: 10, threads: 10, disk: 10kB}}";
    let limits = ["growth-open-files", "growth-threads", "growth-disk"];
    let correct = project("", 4, keys)
        .simulate("plan.yaml")
        .expect_code(0)
        .json();
    assert!(
        limits
            .iter()
            .all(|limit| checks_with(&correct, "holds").contains(limit))
    );

    let workdir = project("leaks", 4, keys);
    let result = workdir
        .simulate("plan.yaml --out run")
        .expect_code(1)
        .json();
    assert_eq!(checks_with(&result, "violated"), limits);
    let replay = workdir.simulate("run").expect_code(1).json();
    assert!(
        checks_with(&replay, "holds").contains(&"replay"),
        "{replay}"
    );
}

#[apply(slow!)]
fn memory_is_measured_only_in_real_time() {
    let workdir = project(
        "leaks",
        4,
        "expect: {growth: {memory: 1MiB, open_files: 5}}",
    );
    let refusal = workdir.simulate("plan.yaml");
    refusal.expect_code(2);
    assert!(
        refusal.stderr.contains("does not measure memory"),
        "{}",
        refusal.stderr
    );
    let result = workdir
        .run(&["run", "plan.yaml", "--report=json"])
        .expect_code(1)
        .json();
    assert_eq!(
        checks_with(&result, "violated"),
        ["growth-memory", "growth-open-files"]
    );
}

#[apply(costly!)]
fn an_announced_exit_is_followed_by_a_restart() {
    let announce = "echo lost its session";
    for (exits, ending, violated) in [
        (2, format!("{announce}; kill -ABRT $$"), None),
        (2, "exit 1".to_owned(), Some("nodes-alive")),
        (2, format!("{announce}; kill -SEGV $$"), Some("nodes-alive")),
        (1000, format!("{announce}; exit 1"), Some("settled")),
    ] {
        let workdir = project("", 5, &format!("{RESTART}settle: 3s\n"));
        // Each of these restarts leaves a helper behind, which holds the lock that the next one needs.
        let script = format!(
            "#!/bin/sh\necho >> \"$1/starts\"\nexec 9> \"$1/lock\"\nflock -n 9 || exit 2\nstarts=$(wc -l < \"$1/starts\")\n\
             if [ $starts -gt 1 -a $starts -le $((1 + {exits})) ]; then sleep 60 & sleep 0.3; {ending}; fi\n\
             exec python3 -S \"$0.py\"\n"
        );
        workdir.write_script("kv", &script);
        let description = std::fs::read_to_string(workdir.path().join("kv.yaml")).expect("a file");
        let keys = "start: './kv {dir}', may_exit: lost its session";
        workdir.write_file("kv.yaml", &description.replace("start: ./kv", keys));
        let result = workdir.simulate("plan.yaml").json();
        let checks = checks_with(&result, "violated");
        assert_eq!(checks.first().copied(), violated, "{result}");
        let has_settled = checks_with(&result, "holds").contains(&"settled");
        assert_eq!(has_settled, violated.is_none(), "{result}");
        let note = "s1 was restarted after 2 exits that `may_exit` describes";
        let is_noted = result["notes"].to_string().contains(note);
        assert_eq!(is_noted, violated.is_none(), "{result}");
    }
}

/// Simulates a register that exits by design whenever its launcher's condition holds, after that many seconds of service.
fn run_with_exits(condition: &str, uptime: f32, faults: &str) -> Json {
    let workdir = project("", 3, &format!("{faults}settle: 5s\n"));
    let script = format!(
        "#!/bin/sh\necho >> \"$1/starts\"\nstarts=$(wc -l < \"$1/starts\")\n\
         if [ {condition} ]; then python3 -S \"$0.py\" & sleep {uptime}; echo lost its session; exit 1; fi\n\
         exec python3 -S \"$0.py\"\n"
    );
    workdir.write_script("kv", &script);
    let description = std::fs::read_to_string(workdir.path().join("kv.yaml")).expect("a file");
    let keys = "start: './kv {dir}', may_exit: lost its session";
    workdir.write_file("kv.yaml", &description.replace("start: ./kv", keys));
    workdir.simulate("plan.yaml").json()
}

#[apply(slow!)]
fn exits_by_design_must_end_with_the_faults() {
    for (condition, uptime, faults, evidence) in [
        ("$starts -gt 1", 1.5, RESTART, "after the last fault"),
        ("$starts -gt 1", 0.3, RESTART, "after the last fault"),
        ("$starts = 1", 1.5, "", "before any fault"),
    ] {
        let result = run_with_exits(condition, uptime, faults);
        assert_eq!(checks_with(&result, "violated"), ["settled"], "{result}");
        assert!(result.to_string().contains(evidence), "{result}");
    }
}

#[apply(slow!)]
fn a_server_that_awaits_its_restart_can_be_paused() {
    let faults = RESTART.replace(']', ", {at: 1200ms, pause: s1, for: 1s}]");
    let result = run_with_exits("$starts = 2", 0.2, &faults);
    assert_eq!(result["verdict"], "pass", "{result}");
    assert_eq!(result["replicas"][0]["restarts"], 2, "{result}");
}

#[apply(slow!)]
fn a_crash_loop_that_ends_with_the_traffic_is_no_pass() {
    let result = run_with_exits("$starts -gt 1 -a $starts -lt 5", 0.3, RESTART);
    assert!(
        checks_with(&result, "inconclusive").contains(&"settled"),
        "{result}"
    );
}
