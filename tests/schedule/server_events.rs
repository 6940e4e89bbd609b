//! Required events, previous releases and `fail_fast`, on a Redis that a script starts.

use serde_json::{Value as Json, json};

use crate::harness::{Need, require};
use crate::support::Workdir;

const DESCRIPTION: &str = "version: 1
servers: {start: ./new, count: 1, ready: {tcp: 6379}}
clients: {speaks: redis}
workloads: [set]
previous: ./old
events: {started: new release, logged: {syncs: '*.aof'}}
";
const RESTART: &str = "faults: [{at: 400ms, kill: s1, restart_after: 100ms}]\n";

fn project(more: &str) -> Workdir {
    require(&[Need::Disks, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    workdir.write_file("kv.yaml", &format!("{DESCRIPTION}{more}"));
    server(&workdir, "new", "echo new release");
    server(&workdir, "old", "touch old-format");
    workdir
}

fn server(workdir: &Workdir, name: &str, first: &str) {
    workdir.write_script(name, &format!("#!/bin/sh\n{first}\nexec redis-server --protected-mode no --appendonly yes --appendfsync always\n"));
}

fn plan(workdir: &Workdir, name: &str, seconds: u32, more: &str) {
    workdir.write_file(name, &format!("version: 1\nsystem: kv.yaml\ntraffic: [{{at: 0s, for: {seconds}s, load: {{clients: 2, rate: 30/s}}}}]\n{more}"));
}

fn run(workdir: &Workdir, arguments: &str, code: i32) -> Json {
    workdir.simulate(arguments).expect_code(code).json()
}

#[apply(slow!)]
fn a_missing_event_changes_only_a_pass() {
    let workdir = project("require: [started]\n");
    let wipe = "faults: [{at: 400ms, wipe: s1, restart_after: 100ms}]\nsettle: 1s\nevents: {started: never}\n";
    // The line of the first start precedes the run.
    for (more, code) in [
        ("", 4),
        ("require: []", 0),
        (&format!("{RESTART}require: logged"), 0),
        (wipe, 1),
        (&format!("{wipe}expect: {{violated: [lost]}}"), 0),
    ] {
        plan(&workdir, "plan.yaml", 1, more);
        let result = run(&workdir, "plan.yaml", code);
        assert_eq!(
            result["reasons"].to_string().contains("`started`"),
            code == 4,
            "{more}"
        );
    }
}

#[apply(costly!)]
fn a_series_needs_an_event_in_one_run() {
    let workdir = project("require: [started]\n");
    plan(&workdir, "quiet.yaml", 1, "");
    plan(&workdir, "strict.yaml", 1, "require: [started]");
    plan(
        &workdir,
        "restart.yaml",
        1,
        &format!("{RESTART}require: []"),
    );
    run(&workdir, "quiet.yaml restart.yaml", 0);
    assert!(
        run(&workdir, "strict.yaml restart.yaml", 4)
            .to_string()
            .contains("strict requires the event `started`")
    );
    for shard in [1, 2] {
        run(
            &workdir,
            &format!("quiet.yaml --seed 1 --runs 2 --shard {shard}/2 --out out/{shard}"),
            0,
        );
    }
    assert!(
        workdir
            .run(&["report", "merge", "out"])
            .expect_code(4)
            .stdout
            .contains("`started`")
    );
}

#[apply(slow!)]
fn a_crash_after_an_upgrade_ends_the_run_early_and_replays() {
    let workdir = project("");
    server(&workdir, "new", "test -e old-format && exit 7");
    plan(
        &workdir,
        "plan.yaml",
        60,
        "release: previous\nfail_fast: true\nfaults:\n- {at: 300ms, restart: {node: s1, program: '{previous}'}}\n- {at: 1s, restart: {node: s1, program: '{current}'}}",
    );
    let result = run(&workdir, "plan.yaml --out run", 1);
    assert!((2_000_000..3_000_000).contains(&result["duration_us"].as_u64().expect("a time")));
    let outcome = |name: &str| {
        result["checks"]
            .as_array()
            .expect("checks")
            .iter()
            .find(|it| it["property"] == name)
            .map(|it| it["outcome"].clone())
    };
    assert_eq!(
        json!(["nodes-alive", "settled", "lost"].map(outcome)),
        json!(["violated", "inconclusive", "inconclusive"])
    );
    assert_eq!(
        run(&workdir, "run", 1)["simulation"]["replay"].get("diverged_after_us"),
        Some(&Json::Null)
    );
    workdir.run(&["check", "run"]).expect_code(1);
}

#[apply(costly!)]
fn fail_fast_waits_for_a_recovery_only_while_the_operations_are_correct() {
    let workdir = project("claims: linearizable\n");
    server(&workdir, "old", "sleep 8");
    for (fault, code) in [("kill", 0), ("wipe", 1)] {
        let faults = format!(
            "[{{at: 400ms, {fault}: s1, restart_after: 100ms}}, {{at: 2.9s, restart: {{node: s1, program: ./old}}}}]"
        );
        plan(
            &workdir,
            "plan.yaml",
            3,
            &format!(
                "fail_fast: true\nsettle: 20s\nexpect: {{traffic: {{during: 0, after: 0}}}}\nfaults: {faults}"
            ),
        );
        assert_eq!(
            run(&workdir, "plan.yaml --seed 1", code)["duration_us"].as_u64() < Some(8_000_000),
            code == 1
        );
    }
}

#[apply(slow!)]
fn an_assertion_is_an_event_and_fires_a_trigger() {
    let workdir = project("");
    let assertion = json!({"antithesis_assert": {"id": "warm", "message": "warm", "assert_type": "reachability", "display_type": "Reachable", "must_hit": true, "hit": true, "condition": true}});
    server(
        &workdir,
        "new",
        &format!("(sleep 1; echo '{assertion}' >> $ANTITHESIS_SDK_LOCAL_OUTPUT) &"),
    );
    plan(
        &workdir,
        "plan.yaml",
        2,
        "events: {warm: {reaches: warm}}\nrequire: warm\nfaults: [{when: {reaches: {any: warm}}, pause: trigger(), for: 200ms}]",
    );
    assert!(run(&workdir, "plan.yaml", 0)["faults"][0]["fired_at_us"].as_u64() > Some(500_000));
}

#[apply(fast!)]
fn a_release_or_an_event_that_cannot_apply_is_refused() {
    let workdir = Workdir::new();
    workdir.write_file(
        "kv.yaml",
        &DESCRIPTION.replace("start: ./new", "start: {db: new, aux: aux}"),
    );
    for (more, message) in [
        ("require: [stated]", "did you mean `started`"),
        ("events: {a: {}}", "exactly one key"),
        (
            "faults: [{at: 0s, restart: {node: s1, program: '{current}'}}]",
            "release: previous",
        ),
        (
            "faults: [{at: 0s, restart: {node: s1/aux, program: '{previous}'}}]",
            "has no previous release",
        ),
        (
            "faults: [{when: {reaches: {any: a}}, times: 2, pause: s1, for: 1ms}]",
            "only once",
        ),
    ] {
        plan(&workdir, "plan.yaml", 1, more);
        let out = workdir.run(&["validate", "plan.yaml"]);
        assert!(
            out.expect_code(2).stderr.contains(message),
            "{}",
            out.stderr
        );
    }
}

#[apply(slow!)]
fn a_simulated_server_may_use_its_disk_while_that_is_copied() {
    require(&[Need::AllTests]);
    let workdir = project("");
    server(
        &workdir,
        "new",
        "(for i in $(seq 3000); do : > busy; done) &",
    );
    plan(
        &workdir,
        "plan.yaml",
        1,
        "settle: 1s\nfaults: [{at: 400ms, roll_back: s1, restart_after: 100ms}]",
    );
    run(&workdir, "plan.yaml --seed 1 --out run", 1);
    assert_eq!(
        run(&workdir, "run", 1)["simulation"]["replay"].get("diverged_after_us"),
        Some(&Json::Null)
    );
}

#[apply(costly!)]
fn a_missed_trigger_gets_another_seed_but_a_failed_action_does_not() {
    let workdir = project("do: {backup: {run: \"false\", retry: false}}\n");
    for (fault, replaced) in [
        ("when: {prints: {any: never}}, kill: s1", 4),
        ("at: 300ms, do: {backup: s1}", 0),
    ] {
        plan(
            &workdir,
            "plan.yaml",
            1,
            &format!("seed: 1\nregression: {{runs: 2, sim: true}}\nfaults: [{{{fault}}}]"),
        );
        let output = workdir.run(&["run", "plan.yaml", "--regression=2", "--report=junit"]);
        assert_eq!(
            output.expect_code(4).stdout.matches("replaced_run").count(),
            replaced,
            "{fault}"
        );
    }
}
