//! Crashes in any process of a server and at any time, and the faults that end or pause processes.

use serde_json::Value;

use crate::harness::{Need, require};
use crate::support::Workdir;
use crate::support::virtual_time::in_virtual_time;

/// Runs a plan with this many seconds of traffic and these further keys, and returns its result. `start` names the script as `SERVER`.
fn run(start: &str, seconds: f64, keys: &str) -> Value {
    require(&[Need::Disks, Need::Python]);
    let workdir = Workdir::new();
    workdir.write_file("server.py", include_str!("process_server.py"));
    let start = start.replace("SERVER", "python3 -S {here}/server.py");
    let plan = format!(
        "version: 1
system:
  name: set
  servers: {{count: 1, start: {start}, ready: {{tcp: 8400}}}}
  clients: {{speaks: http, port: 8400, add: 'POST /add {{value}}', read: POST /read}}
  workloads: [set]
traffic: [{{at: 0s, for: {seconds}s, load: {{clients: 2, rate: 10/s}}}}]
{keys}"
    );
    workdir.write_file("plan.yaml", &plan);
    workdir
        .run(&["run", "plan.yaml", "--seed=1", "--report=json"])
        .json()
}

fn nodes_alive(result: &Value) -> String {
    let mut checks = result["checks"].as_array().expect("checks").iter();
    let check = checks.find(|check| check["property"] == "nodes-alive");
    check.expect("a check of exits").to_string()
}

#[track_caller]
fn assert_passes(result: &Value) {
    assert_eq!(result["verdict"], "pass", "{}", result["reasons"]);
}

#[track_caller]
fn assert_crashes(result: &Value, message: &str) {
    assert_eq!(result["verdict"], "violated", "{}", result["reasons"]);
    assert!(
        nodes_alive(result).contains(message),
        "{}",
        nodes_alive(result)
    );
}

fn only_real_crashes_of_children_and_at_the_final_stop_count() {
    let result = run("'SERVER crashing_child abort_at_stop'", 0.5, "");
    assert_crashes(&result, "s1 crashed while it shut down: signal 6");
    let twin = run("'SERVER harmless_children interrupt_at_stop'", 0.5, "");
    assert_passes(&twin);
    // Linux before 6.15 does not keep the exit status of another process's child.
    if !twin["notes"]
        .to_string()
        .contains("child processes were not observed")
    {
        assert_crashes(&result, "` that crashed: signal 11");
    }
}

#[apply(slow!)]
fn crashes_of_children_and_at_the_final_stop_violate_nodes_alive() {
    only_real_crashes_of_children_and_at_the_final_stop_count();
    in_virtual_time(only_real_crashes_of_children_and_at_the_final_stop_count);
}

#[apply(slow!)]
fn a_wrapper_hides_no_exception_at_a_stop_and_a_lost_peer_excuses_an_abort() {
    in_virtual_time(|| {
        let wrapped = run("\"sh -c 'SERVER raise_at_stop; echo done'\"", 0.5, "");
        assert_crashes(&wrapped, "KeyError");
        for trap in ["kill $!; wait; exit 0", "exit 0"] {
            let start = format!(
                r#"{{idle: sleep 99, go: "sh -c 'SERVER panic_at_stop & trap \"{trap}\" TERM; wait'"}}"#
            );
            assert_crashes(&run(&start, 0.5, ""), "panic: closed");
        }
        let result = run("'SERVER abort_without_s2'", 0.5, "cluster: {servers: 2}");
        assert!(nodes_alive(&result).contains("holds"), "{result}");
    });
}

#[apply(slow!)]
fn a_survived_disk_error_excuses_only_a_crash_that_reports_damage() {
    let faults = "faults: [{at: 200ms, for: 500ms, fail_write: s1}]";
    in_virtual_time(|| {
        assert_crashes(
            &run("'SERVER late_crash'", 8.0, faults),
            "s1 exited unexpectedly: signal 11",
        );
        assert_passes(&run("'SERVER late_damage_report'", 8.0, faults));
    });
}

#[apply(slow!)]
fn a_kill_closes_connections_and_a_power_loss_does_not() {
    for (fault, expected) in [("kill", 1), ("power_off", 0), ("torn_write", 0)] {
        let keys = format!(
            "cluster: {{servers: 2}}\nevents: {{closed: peer closed}}\nfaults: [{{at: 1s, {fault}: s1, restart_after: 200ms}}]"
        );
        let result = in_virtual_time(|| run("'SERVER watch_peer'", 1.5, &keys));
        assert_eq!(result["events"]["closed"], expected, "{fault}: {result}");
    }
}

#[apply(slow!)]
fn one_process_stays_paused_until_its_last_pause_is_healed() {
    // The warden's child notices only a freeze that is longer than either fault.
    let keys = "events: {frozen: was frozen}
require: [frozen]
faults: [{at: 200ms, for: 400ms, pause: s1/warden}, {at: 500ms, for: 400ms, pause: s1/warden}, {at: 450ms, for: 200ms, pause: s1}]
expect: {ack_latency: {max: 400ms}}";
    assert_passes(&in_virtual_time(|| {
        run("{store: 'SERVER', warden: 'SERVER warden'}", 1.5, keys)
    }));
}
