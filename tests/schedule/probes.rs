//! Faults that wait for a role's leader probe.

use serde_json::Value as Json;

use crate::harness::{Need, require};
use crate::support::Workdir;

/// Runs a plan on a Redis that takes a second to start, and is alone unless the plan says otherwise.
fn run(probe_seconds: f64, plan: &str) -> Json {
    require(&[Need::Disks, Need::Program("redis-server")]);
    let workdir = Workdir::new();
    workdir.write_script(
        "probe",
        &format!("#!/bin/sh\nsleep {probe_seconds}; echo s1\n"),
    );
    workdir.write_script(
        "server",
        "#!/bin/sh\nsleep 1; exec redis-server --protected-mode no --appendonly yes\n",
    );
    workdir.write_file(
        "kv.yaml",
        "version: 1\nservers: {start: ./server, ready: {tcp: 6379}}\nclients: {speaks: redis, own: '{s1.ip}:6379'}\n\
        workloads: [set]\ndo: {compact: {run: 'sleep 1', retry: true}}\nroles: {data: {count: 1, leader: {run: ./probe}}}\n",
    );
    workdir.write_file("plan.yaml", &format!("version: 1\nsystem: kv.yaml\n{plan}"));
    workdir.simulate("plan.yaml --seed=1").json()
}

fn fired_ms(result: &Json) -> Vec<(String, u64)> {
    let rows = result["faults"].as_array().expect("a list").iter();
    let time = |row: &Json| row["fired_at_us"].as_u64().expect("a time") / 100_000 * 100;
    rows.map(|row| (row["fault"].as_str().expect("an id").to_owned(), time(row)))
        .collect()
}

#[apply(slow!)]
fn probes_run_concurrently_and_hold_up_no_other_fault() {
    let plan = "cluster: {roles: {data: 2}}\ntraffic: [{at: 0s, for: 2s, load: {clients: 1, rate: 10/s}}]\nfaults:\n\
        - {at: 200ms, for: 1s, delay: {link: 'leader of data <-> clients', by: 1ms}}\n\
        - {at: 300ms, for: 1s, duplicate: {link: 'leader of data <-> clients'}}\n\
        - {at: 400ms, for: 1s, pause: s2}";
    let result = run(0.5, plan);
    let expected = [("f3", 400), ("f1", 700), ("f2", 800)].map(|(id, ms)| (id.to_owned(), ms));
    assert_eq!(fired_ms(&result), expected, "{result}");
    assert_eq!(result["verdict"], "pass", "{result}");
}

#[apply(costly!)]
fn a_probe_names_no_server_that_another_fault_has_hit_meanwhile() {
    let plan = "cluster: {roles: {data: 2}}\ntraffic: [{at: 0s, for: 3s, load: {clients: 1, rate: 10/s}}]\n\
        faults: [{at: 200ms, for: 100ms, pause: leader of data}, {at: 400ms, for: 500ms, pause: s1}]";
    let result = run(0.5, plan);
    assert_eq!(fired_ms(&result)[1], ("f1".to_owned(), 1200), "{result}");
}
