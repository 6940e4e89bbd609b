//! The dependency order of starts, restarts and stops, setup commands between roles, and roles without `ready`.

use serde_json::Value;

use crate::harness::{Need, require};
use crate::support::Workdir;
use crate::support::virtual_time::in_virtual_time;

/// A database that is slow to recover, and a service that exits unless the database answers.
const EAGER: &str = "roles:
    db: {count: 1, clients: false, start: 'SERVER recovers_in=0.5'}
    app: {count: 1, after: db, start: 'SERVER needs={db:7000} flushes_to={db:7000}'}";

const MIGRATE: &str = "\"sh -c 'echo migrated >> {shared}/schema'\"";

/// Writes a plan for a system with these keys, which name the script as `SERVER`. Its commands call the first server for clients.
fn workdir(system: &str, faults: &str) -> Workdir {
    require(&[Need::Disks, Need::Python]);
    let workdir = Workdir::new();
    workdir.write_file("server.py", include_str!("dependent_server.py"));
    let call = "'SERVER calls={servers:7000}'";
    let system = format!("  version: 1\n  {system}\n  load: {call}\n  checks: {call}\n");
    let system = system.replace("SERVER", "python3 -S {here}/server.py");
    workdir.write_file("system.yaml", &system);
    let part = "version: 1\nservers: {start: 'python3 -S {here}/server.py', ready: {tcp: 7000}}";
    workdir.write_file("db.yaml", part);
    let seconds = if faults.is_empty() { 0.5 } else { 2.5 };
    let plan = format!(
        "version: 1
system: system.yaml
traffic: [{{at: 0s, for: {seconds}s, load: {{clients: 1, rate: 8/s}}}}]
faults: [{faults}]
settle: 5s"
    );
    workdir.write_file("plan.yaml", &plan);
    workdir
}

fn run(system: &str, faults: &str) -> Value {
    let arguments = ["run", "plan.yaml", "--seed=1", "--report=json"];
    workdir(system, faults).run(&arguments).json()
}

#[track_caller]
fn assert_passes(system: &str, faults: &str) {
    let result = run(system, faults);
    assert_eq!(result["verdict"], "pass", "{}", result["reasons"]);
}

#[track_caller]
fn assert_dies(system: &str, faults: &str, message: &str) {
    let result = run(system, faults);
    assert_eq!(result["verdict"], "violated", "{result}");
    assert!(result["checks"].to_string().contains(message), "{result}");
}

#[apply(costly!)]
fn one_fault_restarts_a_service_after_its_database_and_stops_it_before() {
    in_virtual_time(|| {
        for fault in ["kill", "stop", "power_off"] {
            let fault = format!("{{at: 500ms, {fault}: 'db,app', restart_after: 300ms}}");
            assert_passes(EAGER, &fault);
        }
        assert_passes(EAGER, "{at: 500ms, restart: 'app,db'}");
    });
}

#[apply(costly!)]
fn a_restart_waits_only_for_its_own_fault_and_at_most_for_within() {
    let both = "{at: 500ms, kill: 'db,app', restart_after: 200ms}";
    let exit = "s2 exited unexpectedly";
    in_virtual_time(|| {
        let apart = "{at: 500ms, kill: db, restart_after: 200ms}, {at: 600ms, kill: app, restart_after: 200ms}";
        assert_dies(EAGER, apart, exit);
        let slow = EAGER.replace("recovers_in=0.5'", "recovers_in=3', within: 1s");
        assert_dies(&slow, both, exit);
        let broken = EAGER.replace("needs=", "cannot_restart needs=");
        assert_dies(&broken, both, "the data is unreadable");
    });
}

#[apply(slow!)]
fn a_running_cluster_restarts_in_order() {
    let workdir = workdir(EAGER, "");
    workdir.run(&["up", "system.yaml", "-d"]).expect_code(0);
    let restart = workdir.run(&["restart", "db,app"]);
    workdir.run(&["down"]).expect_code(0);
    restart.expect_code(0);
}

#[apply(slow!)]
fn the_final_stop_excuses_only_the_loss_of_what_a_server_may_need() {
    let crash = "crashed while it shut down";
    let roles = |db: &str, app: &str| {
        format!("roles: {{db: {{count: 1, start: 'SERVER {db}'}}, app: {{{app}}}}}")
    };
    in_virtual_time(|| {
        assert_dies(
            &roles("", "count: 2, start: 'SERVER buggy_stop'"),
            "",
            crash,
        );
        let dependent = "count: 1, after: db, start: 'SERVER'";
        assert_dies(&roles("buggy_stop", dependent), "", crash);
        // Without a declared order, the role that is written first may need the other.
        let needed = "count: 1, start: 'SERVER'";
        assert_passes(&roles("flushes_to={app:7000}", needed), "");
        let peers = "servers: {count: 2, start: 'SERVER', ready: {tcp: 7000}}
  only: {s1: {after: s2, start: 'SERVER'}, s2: {start: 'SERVER flushes_to={s1.ip}:7000'}}";
        assert_passes(peers, "");
        let watching = "roles:
    db: {count: 1, start: 'SERVER'}
    app: {count: 1, after: db, start: 'SERVER aborts_without={db:7000}'}";
        assert_passes(watching, "");
    });
}

fn processes_stop_last_written_first() {
    let server = |app: &str| {
        format!(
            "servers:
    count: 1
    start: {{cache: 'SERVER port=7001', app: \"sh -c 'SERVER {app}; true'\"}}
    ready: [{{tcp: 7000}}, {{tcp: 7001}}]"
        )
    };
    let restart = "{at: 200ms, restart: s1}";
    assert_passes(&server("drains_for=1.1 flushes_to={ip}:7001"), restart);
    // Only the restart can show this crash, which comes after the final stop's step.
    assert_dies(&server("drains_for=1.1 buggy_stop"), restart, "KeyError");
    assert_dies(
        &server("buggy_stop"),
        "",
        "s1/app crashed while it shut down",
    );
}

#[apply(costly!)]
fn a_server_stops_one_process_at_a_time() {
    processes_stop_last_written_first();
    in_virtual_time(processes_stop_last_written_first);
}

#[apply(costly!)]
fn each_process_has_the_whole_grace_period() {
    let server = |first: &str, last: &str| {
        format!(
            "servers:
    count: 1
    stop_grace_period: 2s
    start: {{web: 'SERVER {first}', jobs: 'SERVER port=7001 {last}'}}
    ready: [{{tcp: 7000}}, {{tcp: 7001}}]"
        )
    };
    let restart = "{at: 200ms, restart: s1}";
    let is_killed = |result: &Value| result["notes"].to_string().contains("was killed");
    in_virtual_time(|| {
        let slow = run(&server("drains_for=1.5", "drains_for=1.5"), restart);
        assert!(!is_killed(&slow), "{slow}");
        // The exception shows that the first process has drained after the kill of the last.
        let stuck = run(
            &server("drains_for=1.5 buggy_stop", "drains_for=60"),
            restart,
        );
        assert!(is_killed(&stuck), "{stuck}");
        assert!(stuck["checks"].to_string().contains("KeyError"), "{stuck}");
    });
}

#[apply(costly!)]
fn a_setup_runs_once_between_two_roles() {
    let app = "app: {count: 1, start: 'SERVER reads={shared}/schema'}";
    let kill = "{at: 500ms, kill: 'db,app', restart_after: 200ms}";
    let beside_use = format!("roles: {{db: {{use: db.yaml, setup: {MIGRATE}}}, {app}}}");
    let roles = format!("roles: {{db: {{use: db.yaml}}, {app}}}");
    let with_after = format!("{roles}\n  setup: {{run: {MIGRATE}, after: db}}");
    in_virtual_time(|| {
        assert_passes(&beside_use, kill);
        assert_passes(&with_after, kill);
    });
    let check = ["system", "check", "--try", "system.yaml"];
    workdir(&with_after, "").run(&check).expect_code(0);
    for (setup, message) in [
        (MIGRATE, "`setup` has not run yet"),
        (
            "{run: 'false', after: db}",
            "the setup command setup failed",
        ),
    ] {
        let output = workdir(&format!("{roles}\n  setup: {setup}"), "").run(&["run", "plan.yaml"]);
        let stderr = &output.expect_code(3).stderr;
        assert!(stderr.contains(message), "{stderr}");
    }
}

#[apply(slow!)]
fn a_role_that_nothing_connects_to_need_not_listen() {
    let roles = |app: &str| {
        format!(
            "roles:
    app: {{count: 1, start: 'SERVER {app}'}}
    jobs: {{count: 1, clients: false, within: 4s, start: 'SERVER worker'}}"
        )
    };
    in_virtual_time(|| {
        let result = run(&roles(""), "{at: 500ms, kill: jobs, restart_after: 200ms}");
        assert_eq!(result["verdict"], "pass", "{}", result["reasons"]);
        assert!(result["notes"].to_string().contains("s2 counted as ready"));
        let output = workdir(&roles("queue={jobs.ip}"), "").run(&["run", "plan.yaml"]);
        let stderr = &output.expect_code(3).stderr;
        assert!(stderr.contains("not listening"), "{stderr}");
    });
}
