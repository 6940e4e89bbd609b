//! What a description's commands get besides the system: a writable directory, background processes, a log, and `finally_` after a kill.

use std::fs;

use super::commands::{
    CHECK, DURABLE, KILL, LOAD, VOLATILE, assert_inconclusive, check, fixture, run,
    run_description, write_template,
};
use crate::harness::{Need, require};
use crate::support::{Output, Workdir, assert_no_processes};

fn commands_log(workdir: &Workdir, output: &Output) -> String {
    let result = output.json();
    let dir = workdir
        .path()
        .join(result["run_dir"].as_str().expect("a saved run"));
    fs::read_to_string(dir.join("nodes/load1/output.log")).expect("a log")
}

#[apply(slow!)]
fn scripts_write_beside_themselves_and_the_originals_stay() {
    let workdir = fixture();
    workdir.write_file("confirmed", "");
    workdir.write_file("obsolete/note", "kept");
    let beside = |name: &str, line: &str| {
        workdir.write_script(
            name,
            &format!("#!/bin/sh\ncd \"$(dirname \"$0\")\" || exit\n{line}\n"),
        );
    };
    beside("tidy", "rm -r obsolete && mkdir obsolete");
    beside(
        "increment",
        "redis-cli -e -h $HOST incr n && echo >>confirmed",
    );
    beside(
        "counted",
        "redis-cli -e -h $HOST get n >n && [ -s confirmed ] && [ \"0$(cat n)\" -ge $(wc -l <confirmed) ]",
    );
    let keys = ["setup: ./tidy", LOAD, CHECK];
    run(&workdir, DURABLE, &keys, KILL).expect_code(0);
    let read = |name| fs::read_to_string(workdir.path().join(name)).ok();
    let files = ["confirmed", "obsolete/note", "n"].map(read);
    assert_eq!(files, [Some(String::new()), Some("kept".to_owned()), None]);
    run(
        &workdir,
        VOLATILE,
        &keys,
        &format!("{KILL}\nexpect: {{violated: [counted]}}"),
    )
    .expect_code(0);
}

#[apply(slow!)]
fn a_simulation_shows_the_scripts_alike_in_every_clone() {
    let workdir = fixture();
    workdir.write_file("data/old", "");
    let list =
        "#!/bin/sh\ncd $(dirname $0)/data; rm old; echo >new; ls -Ali --full-time . ../list\n";
    workdir.write_script("list", list);
    let plan = "version: 1
system:
  servers: {start: redis-server --protected-mode no, ready: {tcp: 6379}}
  load: redis-cli -h {s1.ip} ping
  checks: ./list
cluster: {servers: 1}
traffic: [{at: 0s, for: 1s, load: {clients: 1, rate: 5/s}}]";
    workdir.write_file("plan.yaml", plan);
    let output = workdir.simulate("plan.yaml");
    let log = commands_log(&workdir, output.expect_code(0));
    assert!(log.contains(" new\n") && !log.contains(" old\n"), "{log}");
    // Another modification time, and a file that the run has not seen.
    workdir.write_script("list", list);
    workdir.write_file("data/later", "");
    let saved = output.json()["run_dir"]
        .as_str()
        .expect("a saved run")
        .to_owned();
    let replay = workdir.simulate(&saved);
    assert_eq!(commands_log(&workdir, replay.expect_code(0)), log);
}

#[apply(simulated!)]
fn files_beside_the_scripts_of_a_node_survive_its_power_loss() {
    require(&[Need::Disks]);
    let workdir = Workdir::new();
    let commands = [
        ("first_configure", "echo ready >\"$0.done\""),
        ("parallel_driver_log", "echo >>log; sleep 0.1"),
        (
            "eventually_configured",
            "grep -q ready \"$(dirname \"$0\")/first_configure.done\"",
        ),
    ];
    write_template(&workdir, &commands);
    let faults = "faults: [{at: 1s, power_off: s1, restart_after: 200ms}]";
    run_description(&workdir, "templates: ./templates", faults).expect_code(0);
}

#[apply(simulated!)]
fn the_setup_may_build_the_program_of_a_command() {
    let (workdir, setup) = (fixture(), "setup: cp {here}/counted {here}/built");
    let built = CHECK.replace("./counted", "./built");
    run(&workdir, DURABLE, &[setup, LOAD, &built], "").expect_code(0);
    run(&workdir, DURABLE, &["setup: 'true'", LOAD, &built], "").expect_code(3);
}

#[apply(simulated!)]
fn only_the_background_processes_of_the_setup_reach_the_checks() {
    let workdir = fixture();
    let daemon = "#!/bin/sh\nwhile echo \"$1 is alive\"; do echo >>$1; sleep 0.1; done &\n";
    workdir.write_script("daemon", daemon);
    let load = "#!/bin/sh\n[ -e worker ] || $(dirname $0)/daemon worker; redis-cli -e -h $1 ping\n";
    workdir.write_script("work", load);
    let verify = "#!/bin/sh\nrm mock worker; sleep 0.5; [ -e mock ] && [ ! -e worker ]\n";
    workdir.write_script("verify", verify);
    let keys = [
        "setup: ./daemon mock",
        "load: ./work {s1.ip}",
        "checks: ./verify",
    ];
    let output = run(&workdir, DURABLE, &keys, "");
    let log = commands_log(&workdir, output.expect_code(0));
    assert!(log.matches("mock is alive").count() > 10, "{log}");
    assert_no_processes(&workdir);
}

#[apply(simulated!)]
fn the_log_has_all_output_except_that_of_successful_short_loads() {
    let workdir = fixture();
    let load = "#!/bin/sh\nmkdir once 2>&- && seq -f 'load %g' 9000 && exit 1\nredis-cli -h $1 echo quiet\n";
    workdir.write_script("work", load);
    let keys = [
        "setup: seq -f 'setup %g' 9000",
        "load: ./work {s1.ip}",
        "checks: seq -f 'check %g' 9000",
    ];
    let output = run(&workdir, DURABLE, &keys, "");
    let log = commands_log(&workdir, output.expect_code(0));
    let lines = |start| log.lines().filter(|line| line.starts_with(start)).count();
    assert_eq!(
        ["setup ", "load ", "check ", "quiet"].map(lines),
        [9000, 9000, 9000, 0]
    );
}

#[apply(simulated!)]
fn a_finally_command_runs_after_a_kill_but_cannot_accuse() {
    require(&[Need::Disks]);
    let run_alone = |killed: &str, finally: &str, faults: &str| {
        let workdir = Workdir::new();
        let commands = [(killed, "sleep 0.7"), ("finally_tidy", finally)];
        write_template(&workdir, &commands);
        run_description(&workdir, "templates: ./templates", faults)
    };
    let output = run_alone("parallel_driver_work", "true", KILL);
    assert_eq!(
        check(output.expect_code(0), "finally_tidy")["outcome"],
        "holds"
    );
    let failing = "ls leftover || echo half done; false";
    for killed in ["parallel_driver_work", "anytime_probe"] {
        let faults = "faults: [{at: 300ms, kill: s1, restart_after: 300ms}]";
        let output = run_alone(killed, failing, faults);
        assert_inconclusive(&output, "after another command was killed: half done");
    }
}

#[apply(simulated!)]
fn a_description_with_only_templates_is_no_plan() {
    require(&[Need::Disks]);
    let workdir = Workdir::new();
    let commands = [
        ("parallel_driver_log", "echo >>log"),
        ("finally_logged", "[ -s log ]"),
    ];
    write_template(&workdir, &commands);
    run_description(&workdir, "templates: ./templates", "").expect_code(0);
    workdir.run(&["run", "."]).expect_code(0);
}
