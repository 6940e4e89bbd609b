//! The exit codes of a load with `violates`.

use super::commands::{DURABLE, KILL, VOLATILE, assert_inconclusive, check, fixture, run};
use crate::support::Output;

/// Exits with 3 if the counter has gone back, and with 1 if the server does not respond.
const STEP: &str = "n=$(redis-cli -e -h $1 incr n) || exit 1
last=$(cat last); echo $n >last; [ $n -gt $last ] || exit 3";

/// `keys` follow the load's command line, which has the server's address.
fn run_load(options: &str, script: &str, keys: &str, rest: &str) -> Output {
    let workdir = fixture();
    workdir.write_script("step", &format!("#!/bin/sh\n{script}\n"));
    let load = format!("load: {{rising: {{violates: [3], run: './step {{s1.ip}}{keys}}}}}");
    let plan = format!("traffic: [{{at: 0s, for: 2s, load: {{clients: 1, rate: 10/s}}}}]\n{rest}");
    run(
        &workdir,
        options,
        &["setup: sh -c 'echo 0 >last'", &load],
        &plan,
    )
}

fn repeated(step: &str) -> String {
    format!("for _ in $(seq $(($2 * 5))); do {step}; sleep 0.2; done")
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_load_violates_only_with_its_codes() {
    let expecting = format!("{KILL}\nexpect: {{violated: [rising]}}");
    for (script, keys) in [(STEP.to_owned(), "'"), (repeated(STEP), " {seconds}'")] {
        let output = run_load(DURABLE, &script, keys, KILL);
        assert_eq!(check(output.expect_code(0), "rising")["outcome"], "holds");
        let output = run_load(VOLATILE, &script, keys, &expecting);
        assert_eq!(
            check(output.expect_code(0), "rising")["outcome"],
            "violated"
        );
    }
}

#[apply(costly!)]
#[apply(simulated!)]
fn an_exit_that_the_system_did_not_cause_is_no_violation() {
    let interrupted = "trap 'exit 3' INT; while :; do redis-cli -h $1 ping; sleep 0.2; done";
    let output = run_load(DURABLE, interrupted, "', long: true", KILL);
    assert_inconclusive(&output, "no-checks");
    for keys in ["'", "', long: true"] {
        assert_inconclusive(&run_load(DURABLE, "exit 3", keys, KILL), "load-ineffective");
    }
    let unrepeatable = format!(
        "mkdir began || code=3\n{}\nexit ${{code:-0}}",
        repeated(STEP)
    );
    let output = run_load(DURABLE, &unrepeatable, " {seconds}'", KILL);
    assert_inconclusive(&output, "load-not-repeatable");
}
