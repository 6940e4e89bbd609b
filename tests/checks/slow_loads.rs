//! The plan's time waits for a long load that is slow to start.

use super::commands::{DURABLE, fixture, run};
use crate::support::Output;

const PING: &str = "redis-cli -h $1 ping >/dev/null; sleep 0.2";

fn run_script(script: &str, arguments: &str, rest: &str) -> Output {
    let workdir = fixture();
    workdir.write_script("slow", &format!("#!/bin/sh\n{script}\n"));
    let load = format!("load: {{long: true, run: './slow {{s1.ip}} {arguments}'}}");
    run(&workdir, DURABLE, &[&load, "checks: 'true'"], rest)
}

#[apply(costly!)]
#[apply(simulated!)]
fn the_first_fault_follows_the_first_answer() {
    let script = format!("sleep 5; while :; do {PING}; done");
    for fault in ["at: 1s", "when: {acked: 4}"] {
        let faults = format!("faults: [{{{fault}, for: 500ms, pause: s1}}]");
        run_script(&script, "", &faults).expect_code(0);
    }
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_timed_load_outlasts_the_last_heal_whether_or_not_it_counts_its_start() {
    let (end, repeat) = (
        "end=$(($(date +%s) + $2))",
        "while [ $(date +%s) -lt $end ]",
    );
    for fault_at in ["2s", "7s"] {
        let plan = format!(
            "settle: 10s\ntraffic: [{{at: 0s, for: 8s, load: {{clients: 1}}}}]\nfaults: [{{at: {fault_at}, for: 1s, pause: s1}}]"
        );
        let run_with = |start| {
            run_script(
                &format!("{start}; {repeat}; do {PING}; done"),
                "{seconds}",
                &plan,
            )
        };
        let output = run_with(format!("sleep 4; {end}"));
        let result = &output.expect_code(0).stdout;
        assert!(!result.contains("restarted"), "{result}");
        run_with(format!("{end}; sleep 4")).expect_code(0);
    }
}
