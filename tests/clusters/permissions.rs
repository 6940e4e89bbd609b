//! A cluster is private to its owner. A cluster whose processes are not visible is neither forgotten nor started twice.
//!
//! The tests use a second user, and state files as another container or machine would write them.

use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::harness::{Need, require};
use crate::support::hosts::NOBODY;
use crate::support::live_cluster::LiveCluster;
use crate::support::{Output, Workdir, is_alive, wait_for_exit, wait_until};

const PLAN: &str = "\
version: 1
cluster: {servers: 3, clients: [ann]}
traffic: [{at: 100ms, as: ann, say: hello}]
";
const STATE: &str = ".paxosctl/clusters/live/state.json";

fn workdir() -> Workdir {
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", PLAN);
    workdir
}

/// The paths below a directory that grant any permission to group or others.
fn open_to_others(dir: &Path) -> Vec<String> {
    let mut open = Vec::new();
    for entry in fs::read_dir(dir).expect("a directory").flatten() {
        let (path, metadata) = (entry.path(), entry.metadata().expect("it is there"));
        if !metadata.is_symlink() && metadata.permissions().mode() & 0o077 != 0 {
            open.push(path.display().to_string());
        }
        if metadata.is_dir() {
            open.extend(open_to_others(&path));
        }
    }
    open
}

#[apply(fast!)]
fn cluster_and_run_files_are_private() {
    let workdir = workdir();
    let live = LiveCluster::up(&workdir, "plan.yaml");
    let report = ["--report", "json=reports/run.json"];
    let run = [
        "run",
        "plan.yaml",
        "--progress",
        "none",
        report[0],
        report[1],
    ];
    workdir.run(&run).expect_code(0);
    workdir
        .run(&["run", "plan.yaml", "--sim", "--out", "sim"])
        .expect_code(0);
    for dir in [".paxosctl", "sim"] {
        assert_eq!(open_to_others(&workdir.path().join(dir)), [""; 0]);
    }
    live.down();
    // An explicitly requested report gets the default permissions of a new file.
    let mode = |name: &str| {
        let metadata = fs::metadata(workdir.path().join(name)).expect("a file");
        metadata.permissions().mode() & 0o777
    };
    workdir.write_file("reports/new", "");
    assert_eq!(mode("reports/run.json"), mode("reports/new"));
}

#[apply(slow!)]
fn another_user_can_neither_read_nor_join_nor_stop_a_cluster() {
    require(&[Need::Root]);
    let workdir = workdir();
    let mut live = LiveCluster::up(&workdir, "plan.yaml");
    // Give the other user access to the directory and a copy of the binary.
    let program = workdir.path().join("program");
    crate::support::copy_program(env!("CARGO_BIN_EXE_paxosctl"), &program);
    fs::set_permissions(workdir.path(), Permissions::from_mode(0o755)).expect("opened");
    let as_nobody = |arguments: &[&str]| {
        let mut command = Command::new(&program);
        command.args(arguments).uid(NOBODY).gid(NOBODY);
        command.current_dir(workdir.path()).stdin(Stdio::piped());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command.spawn().expect("paxosctl starts")
    };
    let refused = |output: Output| {
        output.expect_code(3);
        assert!(
            output.stderr.contains("belong to the user `root`"),
            "{}",
            output.stderr
        );
    };
    refused(wait_for_exit(as_nobody(&["ps"])));
    refused(wait_for_exit(as_nobody(&["down", "live"])));
    refused(wait_for_exit(as_nobody(&[
        "up",
        "plan.yaml",
        "--name",
        "live",
    ])));

    let (id, balancer) = (format!("{:016x}", live.id), live.node("balancer").address);
    let dir = workdir.path().join("eve");
    fs::create_dir(&dir).expect("made");
    std::os::unix::fs::chown(&dir, Some(NOBODY), Some(NOBODY)).expect("given");
    let dir = dir.display().to_string();
    let mut client = vec!["node", "client", "--dir", &dir, "--cluster", &id];
    let balancer = balancer.to_string();
    client.extend(["--name", "eve", "--balancer", &balancer]);
    let mut eve = as_nobody(&client);
    let log = live.node("balancer").dir.join("stderr.log");
    wait_until("the balancer says that it refused her", || {
        let log = fs::read_to_string(&log).expect("a file");
        log.contains("it does not know this cluster's secret")
            .then_some(())
    });
    let refusal = "refused by balancer: authentication required";
    let log = BufReader::new(eve.stderr.as_mut().expect("a pipe")).lines();
    let mut log = log.map_while(Result::ok);
    assert!(log.any(|line| line.contains(refusal)), "she is not told");
    drop(eve.stdin.take());
    let output = wait_for_exit(eve);
    output.expect_code(0);
    assert!(!output.stdout.contains("joined"), "{}", output.stdout);

    client.extend(["--secret", ".paxosctl/clusters/live/secret"]);
    let output = wait_for_exit(as_nobody(&client));
    output.expect_code(3);
    let expected = "error: this cluster belongs to another user: its secret \
                .paxosctl/clusters/live/secret cannot be read\n";
    assert_eq!(output.stderr, expected);
    live.down();
}

#[apply(fast!)]
fn root_is_told_that_a_cluster_belongs_to_another_user() {
    require(&[Need::Root]);
    let workdir = workdir();
    let program = workdir.path().join("program");
    crate::support::copy_program(env!("CARGO_BIN_EXE_paxosctl"), &program);
    std::os::unix::fs::chown(workdir.path(), Some(NOBODY), Some(NOBODY)).expect("given");
    let mut up = workdir.clean_command(&program);
    up.args(["up", "-d", "--servers", "1"]);
    wait_for_exit(up.uid(NOBODY).gid(NOBODY).spawn().expect("started")).expect_code(0);
    // The refusal may arrive before or after the request is sent.
    for _ in 0..20 {
        let ps = workdir.run(&["ps"]);
        let expected = "error: the cluster belongs to another user\n";
        assert_eq!(ps.expect_code(3).stderr, expected);
    }
}

/// Writes the state as another machine or container would have written it.
fn edit_state(workdir: &Workdir, changes: &[(&str, &str)]) {
    let path = workdir.path().join(STATE);
    let mut state: Value = serde_json::from_slice(&fs::read(&path).expect("a file")).expect("JSON");
    for (key, value) in changes {
        assert!(state[*key].is_string(), "{key}");
        state[*key] = Value::from(*value);
    }
    fs::write(&path, state.to_string()).expect("written");
}

#[apply(fast!)]
fn cluster_in_another_namespace_or_machine_is_left_alone() {
    let workdir = workdir();
    let mut live = LiveCluster::up(&workdir, "plan.yaml");
    let path = workdir.path().join(STATE);
    let here = fs::read(&path).expect("a state file");
    let other_container = [("pid_namespace", "pid:[1]"), ("host", "box")];
    let other_machine = [("boot", "another"), ("host", "box")];
    let expected = [
        "runs in another container (PID namespace) of this machine, with the host name `box`",
        "was started on another machine, `box`, and may still run there",
    ];
    for (changes, expected) in [other_container, other_machine].iter().zip(expected) {
        edit_state(&workdir, changes);
        let there = fs::read(&path).expect("a state file");
        for command in [
            &["ps"][..],
            &["down"],
            &["down", "--all"],
            &["up", "plan.yaml", "-d", "--name", "live"],
            &["up", "plan.yaml", "-d", "--name", "live", "--fresh"],
            &["pause", "s1"],
            &["heal"],
            &["chat", "--name", "ann"],
        ] {
            let output = workdir.run(command);
            output.expect_code(3);
            assert!(
                output.stderr.contains(expected),
                "{command:?}: {}",
                output.stderr
            );
            assert_eq!(fs::read(&path).expect("it is left alone"), there);
        }
        fs::write(&path, &here).expect("written");
    }
    // Once all processes of the other container are gone, its state can be cleared.
    let supervisor = workdir.supervisor("live").expect("it runs");
    edit_state(&workdir, &other_container);
    for name in ["balancer", "s1", "s2", "s3"] {
        live.node(name).kill();
    }
    workdir.run(&["down"]).expect_code(3);
    kill(Pid::from_raw(supervisor as i32), Signal::SIGKILL).expect("killed");
    wait_until("the supervisor is gone", || {
        (!is_alive(supervisor)).then_some(())
    });
    let output = workdir.run(&["down"]);
    output.expect_code(0);
    assert!(
        output.stderr.contains("had already exited"),
        "{}",
        output.stderr
    );
    assert!(!path.exists());
}
