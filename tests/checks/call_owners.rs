//! Each call counts for the process that made it, although others share its host.

use serde_json::Value;

use super::commands::{DURABLE, KILL, VOLATILE, fixture, run};

/// Runs eight clients whose `add` is this script, which gets the server's address and the value, and always exits with 0.
fn run_writes(options: &str, script: &str) -> (u64, u64) {
    let workdir = fixture();
    workdir.write_script("add", &format!("#!/bin/sh\n{script}\nexit 0\n"));
    let keys = [
        "clients: {speaks: command, add: 'sh {here}/add {s1.ip} {value}', read: 'redis-cli -e -h {s1.ip} smembers s'}",
        "workloads: [set]\nclaims: durable",
    ];
    let plan = format!("traffic: [{{at: 0s, for: 2s, load: {{clients: 8, rate: 40/s}}}}]\n{KILL}");
    let result = run(&workdir, options, &keys, &plan).json();
    let number = |value: &Value| value.as_u64().expect("a number");
    (
        number(&result["exit_code"]),
        number(&result["traffic"]["unknown"]),
    )
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_write_is_acknowledged_only_if_its_own_last_call_succeeded() {
    let some_fail = "case $2 in *[13]) redis-cli -h $1 sadd;; *[57]) redis-cli -h $1 -p 1 sadd s $2;; *) redis-cli -h $1 sadd s $2;; esac";
    let (code, unknown) = run_writes(DURABLE, some_fail);
    assert!(code == 0 && unknown > 0, "{code}, {unknown}");
    assert_eq!(run_writes(VOLATILE, some_fail).0, 1);
    let fails_over = "redis-cli -h $1 -p 1 sadd s $2; redis-cli -h $1 sadd s $2";
    assert_eq!(run_writes(VOLATILE, fails_over).0, 1);
}

#[apply(costly!)]
#[apply(simulated!)]
fn the_calls_of_the_setup_and_the_checks_are_not_those_of_the_load() {
    let workdir = fixture();
    workdir.write_script(
        "repeat",
        "#!/bin/sh\nwhile :; do redis-cli -h \"$@\"; sleep 0.1; done\n",
    );
    let keys = [
        "setup: sh -c '{here}/repeat {s1.ip} dbsize &'",
        "load: {long: true, run: './repeat {s1.ip} incr n'}",
        "checks: {run: 'redis-cli -e -h {s1.ip} get n', during: true, violates: [3]}",
    ];
    let result = run(&workdir, DURABLE, &keys, "").expect_code(0).json();
    let dir = workdir
        .path()
        .join(result["run_dir"].as_str().expect("a path"));
    let history = std::fs::read_to_string(dir.join("history.jsonl")).expect("a history");
    let end: Value = serde_json::from_str(history.lines().last().expect("a line")).expect("JSON");
    let kinds = end["circumstances"]["calls"]["kinds"]
        .as_array()
        .expect("calls")
        .iter();
    let kinds = kinds.filter(|kind| kind["caller"] == "load1");
    let mut found =
        Vec::from_iter(kinds.map(|kind| format!("{} {}", kind["name"], kind["origin"])));
    found.sort();
    found.dedup();
    assert_eq!(
        found,
        [
            r#""DBSIZE" "check""#,
            r#""GET" "check""#,
            r#""INCR" "load""#
        ]
    );
}
