//! Failpoints, stacks and code coverage, on a forking C server with a race.

use serde_json::Value as Json;

use super::{assert_replays, outcome, read, simulate};
use crate::harness::{Need, require};
use crate::support::Workdir;

const SYSTEM: &str = "version: 1
servers: {start: '{here}/ids', ready: {tcp: 7000}, count: 1}
clients: {speaks: lines}
workloads: [unique-ids]
survives: [pause]
";

pub(super) fn build(flags: &str) -> Workdir {
    require(&[Need::Hosts, Need::Program("cc")]);
    let workdir = Workdir::new();
    workdir.write_file("ids.c", include_str!("id_server.c"));
    workdir.write_file("ids.yaml", SYSTEM);
    assert!(
        workdir
            .shell(&format!(
                "cc -O2 -g -pthread -Wall -Wextra -Werror {flags} -o ids ids.c"
            ))
            .status()
            .expect("cc")
            .success()
    );
    workdir
}

pub(super) fn write_plan(workdir: &Workdir, rest: &str) {
    workdir.write_file("plan.yaml", &format!("version: 1\nsystem: ids.yaml\ntraffic: [{{at: 0s, for: 1s, load: {{clients: 3, rate: 30/s}}}}]\n{rest}\n"));
}

pub(super) fn stall(when: &str) -> String {
    format!("faults: [{{when: {{{when}, nth: 3}}, stall: trigger(), for: 200ms}}]")
}

#[apply(slow!)]
fn a_stall_shows_a_race_only_inside_its_window() {
    let workdir = build("");
    let cases: [(&str, i32, &[&str]); 4] = [
        ("calls: {any: allocate}", 0, &["allocate", "serve"]),
        (
            "calls: {s1: successor}",
            1,
            &["successor", "allocate", "serve"],
        ),
        ("calls: {any: allocate}, site: 4", 1, &["allocate", "serve"]),
        (
            "reads_clock: any",
            1,
            &["touch", "successor", "allocate", "serve"],
        ),
    ];
    for (number, (when, code, stack)) in cases.into_iter().enumerate() {
        write_plan(&workdir, &stall(when));
        let result = simulate(&workdir, &number.to_string(), &["plan.yaml"]);
        assert_eq!(result["exit_code"], code, "{when}: {result:#}");
        let frames = result["simulation"]["failpoints"][0]["frames"]
            .as_array()
            .expect(when);
        assert_eq!(
            Vec::from_iter(
                frames
                    .iter()
                    .filter(|it| it["line"].is_number())
                    .map(|it| &it["function"])
            ),
            stack
        );
    }
    assert_replays(&workdir, "plan.yaml");
    assert!(
        workdir
            .run(&["report", "first"])
            .stdout
            .contains("ids.c:14")
    );
    // Only on x86-64 is `time` in the vDSO. Elsewhere, the C library's frame comes first.
    let summary = if cfg!(target_arch = "x86_64") {
        "of s1, in touch at"
    } else {
        ", in touch at"
    };
    assert!(read(&workdir, "first", "result.json").contains(summary));
    assert!(
        workdir
            .run(&["run", "plan.yaml"])
            .expect_code(2)
            .stderr
            .contains("only a simulation")
    );
    let fixed = build("-DFIXED -no-pie");
    write_plan(&fixed, &stall("calls: {any: successor}"));
    fixed.run(&["run", "--sim", "plan.yaml"]).expect_code(0);
}

#[apply(costly!)]
fn a_function_that_is_unknown_or_not_reached_prevents_a_pass() {
    let workdir = build("");
    let required = |function| format!("events: {{it: {{calls: {function}}}}}\nrequire: [it]");
    let expect = |rest: String, code, text: &str| {
        write_plan(&workdir, &rest);
        let output = workdir.run(&["run", "--sim", "--no-shrink", "--report=json", "plan.yaml"]);
        assert!(
            output.expect_code(code).stdout.contains(text),
            "{rest}: {}",
            output.stdout
        );
    };
    expect(stall("calls: {any: alocate}"), 3, "close names: `allocate`");
    expect(
        stall("calls: {any: touch}"),
        3,
        "inlined everywhere; name a caller, such as `successor`",
    );
    expect(stall("calls: {any: allocate}, site: 9"), 3, "no such site");
    expect(stall("calls: {any: restore}"), 4, "not reached");
    expect(required("restore"), 4, "never occurred");
    expect(required("allocate"), 0, "\"it\": 1");
    // The section headers come last, and Linux does not need them.
    assert!(
        workdir
            .shell("truncate -s -1 ids")
            .status()
            .expect("truncate")
            .success()
    );
    expect(required("allocate"), 4, "malformed");
    expect(stall("calls: {any: allocate}"), 4, "malformed");
    expect(stall("reads_clock: s1"), 1, "malformed");
}

#[apply(slow!)]
fn a_replay_with_coverage_is_identical_and_lists_what_never_ran() {
    let workdir = build("");
    write_plan(
        &workdir,
        "probe: false\nfaults: [{when: {calls: {any: allocate}}, stall: trigger(), for: 10ms}]",
    );
    simulate(&workdir, "plain", &["plan.yaml"]);
    let result = simulate(&workdir, "covered", &["plain", "--coverage"]);
    assert_eq!(outcome(&result, "replay"), "holds");
    assert_eq!(
        result["simulation"]["code_coverage"]["never_reached"],
        serde_json::json!(["restore"])
    );
    let list = workdir
        .run(&["coverage", "covered", "--function", "IDS.C"])
        .stdout;
    for (status, function) in [
        ("without faults", "allocate"),
        ("only with faults", "successor"),
        ("never", "restore"),
        ("not observable", "touch"),
    ] {
        assert!(
            list.contains(&format!("{status:<16}  {function}")),
            "{list}"
        );
    }
    assert!(read(&workdir, "covered", "coverage.lcov").contains("FNDA:0,restore\n"));
    workdir.write_file("ids.yaml", &SYSTEM.replace("/ids", "/ids 7"));
    simulate(&workdir, "restored", &["plan.yaml", "--coverage"]);
    workdir
        .run(&["coverage", "covered", "restored", "--lcov", "all.lcov"])
        .expect_code(0);
    assert!(read(&workdir, ".", "all.lcov").contains("FNDA:1,restore\n"));
}

#[apply(slow!)]
fn a_search_finds_the_race_unasked() {
    require(&[Need::AllTests]);
    let workdir = build("");
    write_plan(&workdir, "");
    let output = workdir.run(&[
        "explore",
        "--sim",
        "plan.yaml",
        "--failover=100ms",
        "--runs=40",
        "--jobs=1",
        "--fail-fast",
        "--no-shrink",
        "--report=json",
    ]);
    let report: Json = serde_json::from_str(&output.expect_code(1).stdout).expect("a report");
    assert!(
        report["findings"][0]["stacks"]
            .to_string()
            .contains("allocate"),
        "{report:#}"
    );
    assert_eq!(report["code_coverage"]["never_reached"][0], "restore");
}

#[apply(costly!)]
fn a_hold_excuses_an_outage_and_ends_with_its_thread() {
    let workdir = build("-DFIXED");
    let when = "calls: {any: successor}, nth: 3";
    let cases = [
        (
            format!("{{when: {{{when}, and: 500ms}}, stall: trigger(), for: 10ms}}"),
            "holds",
        ),
        (
            format!(
                "{{when: {{{when}}}, stall: trigger(), for: 700ms}}, {{at: 200ms, pause: s1, for: 50ms}}"
            ),
            "holds",
        ),
        (
            format!(
                "{{when: {{{when}, and: 500ms}}, stall: trigger(), for: 10ms}}, {{at: 200ms, kill: s1, restart_after: 10ms}}"
            ),
            "inconclusive",
        ),
        (
            format!(
                "{{when: {{{when}, and: 500ms}}, clock: {{node: s1, jump: +1h}}}}, {{at: 200ms, kill: s1, restart_after: 10ms}}"
            ),
            "inconclusive",
        ),
    ];
    for (number, (faults, effect)) in cases.iter().enumerate() {
        write_plan(
            &workdir,
            &format!("faults: [{faults}]\nexpect: {{unavailable: {{max: 300ms}}}}"),
        );
        let result = simulate(&workdir, &number.to_string(), &["plan.yaml"]);
        assert_eq!(
            ["unavailable", "faults-bit"].map(|it| outcome(&result, it)),
            ["holds", effect],
            "{faults}"
        );
    }
}
