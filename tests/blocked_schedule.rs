//! Verdicts of runs in which a shutdown or an operator action holds up other steps.

use serde_json::Value as Json;

use crate::harness::{Need, require};
use crate::support::Workdir;

/// Runs the faults on three unreplicated Redis servers that each take 1.5 s to shut down. Clients use only s1.
fn run(faults: &str) -> Json {
    require(&[Need::Disks, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    workdir.write_script(
        "server",
        "#!/bin/sh\ntrap 'sleep 1.5; exit' TERM\n\
        redis-server --protected-mode no --hz 1 --appendonly yes --appendfsync always &\nwait\n",
    );
    workdir.write_file(
        "plan.yaml",
        &format!(
            "version: 1\nsystem: {{servers: {{start: ./server, count: 3, ready: {{tcp: 6379}}}}, workloads: [register], \
            clients: {{speaks: redis, own: '{{s1.ip}}:6379'}}, do: {{slow: sleep 1.5, job: {{run: sleep 0.5}}}}}}\n\
            traffic: [{{at: 0s, for: 5s, load: {{clients: 1, rate: 5/s, mix: {{write: 1}}}}}}]\nfaults: [{faults}]\n"
        ),
    );
    workdir.simulate("plan.yaml --seed=1").json()
}

fn faults_check(result: &Json) -> &Json {
    let mut checks = result["checks"].as_array().expect("a list").iter();
    checks
        .find(|it| it["property"] == "faults-bit")
        .expect("the check")
}

#[apply(slow!)]
fn a_kill_that_waits_for_a_shutdown_is_in_doubt_unlike_a_rolling_restart() {
    for (fault, expected) in [("kill", "inconclusive"), ("stop", "holds")] {
        let result = run(&format!(
            "{{at: 300ms, stop: s3, restart_after: 200ms}}, {{at: 1s, {fault}: s2, restart_after: 100ms}}"
        ));
        assert_eq!(faults_check(&result)["outcome"], expected, "{result}");
        let row = &result["faults"][1];
        assert!(row.to_string().contains("late, because f1"), "{row}");
    }
}

#[apply(slow!)]
fn every_kind_of_trigger_is_timed_from_its_event() {
    for (trigger, expected) in [
        ("acked: 4", "inconclusive"),
        ("acked: 4, and: 2s", "holds"),
        ("after: f1", "inconclusive"),
        ("after: f2", "holds"),
        ("syncs: {s1: '*'}, nth: 4", "inconclusive"),
        ("syncs: {s1: '*'}, from: 1s", "inconclusive"),
        ("syncs: {s1: '*'}, from: 2s", "holds"),
    ] {
        let result = run(&format!(
            "{{at: 100ms, do: {{job: s3}}}}, {{at: 300ms, do: {{slow: s3}}}}, {{when: {{{trigger}}}, pause: s2, for: 100ms}}"
        ));
        let check = faults_check(&result);
        assert_eq!(check["outcome"], expected, "{trigger}: {check}");
    }
}
