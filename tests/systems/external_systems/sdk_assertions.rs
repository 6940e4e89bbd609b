//! Assertions that programs write to `ANTITHESIS_SDK_LOCAL_OUTPUT`.

use paxosctl_engine::system::escape_braces;
use serde_json::{Value, json};

use crate::faults::overlapping_faults::register::{description, role};
use crate::harness::{Need, require};
use crate::support::Workdir;

/// One evaluation, as an SDK writes it.
fn sdk_line(kind: &str, id: &str, condition: bool) -> String {
    let fields = json!({
        "assert_type": kind, "must_hit": true, "id": id, "hit": true, "condition": condition,
        "location": {"file": "kv.go", "begin_line": 7}, "details": {"term": 3},
    });
    format!("{}\n", json!({ "antithesis_assert": fields }))
}

/// Runs the register. Each start of a server first overwrites its output file with the lines in `FIRST`, or after
/// a restart with those in `LATER`.
#[track_caller]
fn run(env: &Value, rest: &str, code: i32) -> Value {
    let overwrite = |lines: &str| {
        format!("[ -z \"${lines}\" ] || printenv {lines} > \"$ANTITHESIS_SDK_LOCAL_OUTPUT\"")
    };
    run_scripts([&overwrite("FIRST"), &overwrite("LATER")], env, rest, code)
}

/// Runs the register, whose server runs one shell script before its first start and the other before a restart.
#[track_caller]
fn run_scripts([first, later]: [&str; 2], env: &Value, rest: &str, code: i32) -> Value {
    let start = |write: &str| {
        json!(format!(
            "sh -c '{write}; exec \"$@\"' sh {}",
            role("abd_register")
        ))
    };
    let mut system = description();
    system["servers"]["start"] = start(first);
    system["servers"]["restart"] = start(later);
    for (name, lines) in env.as_object().expect("variables") {
        let lines = lines.as_str().expect("text");
        system["servers"]["env"][name] = escape_braces(lines).into();
    }
    let workdir = Workdir::new();
    let plan = format!(
        "version: 1\nsystem: {system}\ncluster: {{servers: 1}}\n\
         traffic: [{{at: 0s, for: 600ms, load: {{clients: 2, rate: 100/s, keys: 2, mix: {{read: 1, write: 1}}}}}}]\n{rest}"
    );
    workdir.write_file("plan.yaml", &plan);
    let output = workdir.run(&["run", "plan.yaml", "--report", "json"]);
    let result: Value = serde_json::from_str(&output.expect_code(code).stdout).expect("JSON");
    let saved = result["run_dir"].as_str().expect("a saved run");
    let again = workdir.run(&["check", saved, "--report", "json"]);
    let again: Value = serde_json::from_str(&again.expect_code(code).stdout).expect("JSON");
    assert_eq!(again["assertions"], result["assertions"]);
    result
}

fn check(result: &Value) -> Option<&Value> {
    let mut checks = result["checks"].as_array().expect("checks").iter();
    checks.find(|check| check["property"] == "assertions")
}

#[apply(slow!)]
fn violation_outlives_a_power_loss_and_a_restart() {
    require(&[Need::Hosts, Need::Disks]);
    let env = json!({
        "FIRST": sdk_line("always", "one leader", false),
        "LATER": sdk_line("always", "one leader", true) + &sdk_line("sometimes", "recovered", true),
    });
    let fault = "faults: [{at: 0s, power_off: s1, restart_after: 100ms}]";
    let result = run(&env, fault, 1);
    assert_eq!(
        check(&result).expect("a check")["violations"][0]["message"],
        "Always \"one leader\" was false on s1 (kv.go:7): {\"term\":3}"
    );
    let row =
        |id, kind, status| json!({"id": id, "kind": kind, "status": status, "location": "kv.go:7"});
    let rows = [
        row("one leader", "Always", "violated"),
        row("recovered", "Sometimes", "holds"),
    ];
    assert_eq!(result["assertions"], json!(rows));
}

#[apply(slow!)]
fn unreached_coverage_changes_no_verdict() {
    require(&[Need::Hosts]);
    let lines = sdk_line("always", "a", true) + &sdk_line("sometimes", "b", false);
    let result = run(&json!({ "FIRST": lines }), "", 0);
    assert_eq!(check(&result).expect("a check")["comparisons"], 1);
    assert_eq!(result["assertions"][1]["status"], "not_reached");
}

#[apply(slow!)]
fn a_line_that_cannot_be_read_prevents_a_pass() {
    require(&[Need::Hosts]);
    let line = json!({"antithesis_assert": {"id": "a", "condition": false}});
    let result = run(&json!({ "FIRST": line.to_string() }), "", 4);
    let reason = result["reasons"][0].as_str().expect("a reason");
    assert!(reason.contains("lacks a required field"), "{reason}");
}

#[apply(slow!)]
fn a_line_beyond_the_limit_prevents_a_pass() {
    require(&[Need::Hosts]);
    let script = "head -c 17000000 /dev/zero >> $ANTITHESIS_SDK_LOCAL_OUTPUT";
    let result = run_scripts([script, "true"], &json!({}), "", 4);
    let reason = result["reasons"][0].as_str().expect("a reason");
    assert!(reason.contains("the limit of 16 MiB"), "{reason}");
}

#[apply(slow!)]
fn program_without_an_sdk_has_no_such_check() {
    require(&[Need::Hosts]);
    let result = run(&json!({}), "", 0);
    assert_eq!((check(&result), result.get("assertions")), (None, None));
}

#[apply(slow!)]
fn no_process_of_a_node_erases_the_violation_of_another() {
    require(&[Need::Hosts, Need::Disks]);
    let env = json!({
        "BAD": sdk_line("always", "a", false),
        "GOOD": sdk_line("always", "b", true) + &sdk_line("always", "c", true),
    });
    for script in [
        "printenv BAD > $F; printenv GOOD > $F",
        "exec 3> $F 4> $F; printenv BAD >&3; printenv GOOD >&4",
        "printenv BAD >> $F; rm $F; printenv GOOD >> $F",
        "exec 3> $F; printenv BAD | head -c 40 >&3; printenv GOOD >> $F; printenv BAD | tail -c +41 >&3",
    ] {
        let script = format!("F=$ANTITHESIS_SDK_LOCAL_OUTPUT; {script}");
        let result = run_scripts([&script, "true"], &env, "", 1);
        let rows = result["assertions"].as_array().expect("assertions").iter();
        let statuses: Vec<&Value> = rows.map(|row| &row["status"]).collect();
        assert_eq!(statuses, ["violated", "holds", "holds"], "{script}");
    }
}
