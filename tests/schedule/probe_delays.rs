//! Verdicts of runs whose schedule a role's leader probe has delayed.

use serde_json::Value as Json;

use crate::harness::{Need, require};
use crate::support::Workdir;

/// Runs a plan on a Redis that takes a second to start, and is alone unless the plan says otherwise. Returns the check of this name.
fn check(probe_seconds: f64, plan: &str, name: &str) -> Json {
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
    let result = workdir.simulate("plan.yaml --seed=1").json();
    let mut checks = result["checks"].as_array().unwrap().iter();
    checks
        .find(|it| it["property"] == name)
        .expect(name)
        .clone()
}

#[apply(slow!)]
fn the_delays_of_consecutive_probes_add_up() {
    for (faults, expected) in [(1, "holds"), (2, "inconclusive")] {
        let plan = format!(
            "traffic: [{{at: 0s, for: 550ms, load: {{clients: 1, rate: 10/s}}}}, {{at: 0s, for: 2s, load: {{clients: 1, rate: 10/s}}}}]\n\
            faults:\n{}",
            "- {at: 500ms, for: 1ms, pause: leader of data}\n".repeat(faults)
        );
        let check = check(0.07, &plan, "faults-bit");
        assert_eq!(check["outcome"], expected, "{check}");
        assert_eq!(check.to_string().contains("other traffic"), faults > 1);
    }
}

#[apply(slow!)]
fn a_delayed_restart_excuses_only_the_load_that_it_meets() {
    // The server is ready at 1.8 s instead of 1.6 s. In the second plan, any failover is over before the load, and only the last kill
    // fails operations.
    for (load_at, more, expected) in [
        ("1700ms", "", "inconclusive"),
        (
            "12s",
            "- {at: 12200ms, kill: s1, restart_after: 10ms}",
            "violated",
        ),
    ] {
        let plan = format!(
            "traffic: [{{at: {load_at}, for: 2s, load: {{clients: 1, rate: 30/s}}}}]\nexpect: {{acked: 100%}}\n\
            faults:\n- {{at: 500ms, kill: leader of data, restart_after: 100ms}}\n{more}"
        );
        let check = check(0.2, &plan, "acked");
        assert_eq!(check["outcome"], expected, "{check}");
    }
}

#[apply(costly!)]
fn a_random_faults_probe_puts_the_planned_fault_that_it_holds_up_in_doubt() {
    // With this seed, the first random fault needs the leader. The pause of s5 then misses the short load.
    let plan = "cluster: {roles: {data: 5}}\n\
        traffic: [{at: 0s, for: 4s, load: {clients: 1, rate: 10/s}}, {at: 100ms, for: 300ms, load: {clients: 1, rate: 10/s}}]\n\
        faults:\n\
        - {at: 0s, for: 2500ms, random: {pick: [pause], every: 1s, lasts: 200ms}}\n\
        - {at: 200ms, for: 50ms, pause: s5}";
    let check = check(0.5, plan, "faults-bit");
    assert_eq!(check["outcome"], "inconclusive", "{check}");
    assert!(
        check.to_string().contains("f2 (pause s5): it may have met"),
        "{check}"
    );
}

#[apply(costly!)]
fn an_action_that_is_queued_behind_a_delayed_action_inherits_the_delay() {
    // The second action ends at 3 s instead of 2.5 s, after the short load.
    let plan = "traffic: [{at: 0s, for: 4s, load: {clients: 1, rate: 10/s}}, {at: 2300ms, for: 400ms, load: {clients: 1, rate: 10/s}}]\n\
        faults: [{at: 500ms, do: {compact: leader of data}}, {at: 1200ms, do: {compact: s1}}]";
    let check = check(0.5, plan, "faults-bit");
    assert!(
        check
            .to_string()
            .contains("f2 (compact s1): it may have met"),
        "{check}"
    );
}
