//! No cluster is left behind: neither when its state is deleted, nor when its commands write to a full pipe.

use std::fs;
use std::io::{PipeReader, PipeWriter, Read, Write};
use std::process::Child;

use nix::fcntl::{FcntlArg, fcntl};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::support::{Workdir, assert_no_processes, is_alive, wait_for_exit, wait_until};

const UP: [&str; 3] = ["up", "--servers", "1"];

fn up_detached(workdir: &Workdir) -> u32 {
    workdir.run(&[&UP[..], &["-d"]].concat()).expect_code(0);
    workdir.supervisor("chat").expect("a supervisor")
}

fn await_supervisor(workdir: &Workdir) {
    wait_until("the supervisor runs", || workdir.supervisor("chat"));
}

fn await_exit(pid: u32) {
    wait_until("the supervisor exits", || (!is_alive(pid)).then_some(()));
}

fn signal(pid: u32, signal: Signal) {
    kill(Pid::from_raw(pid as i32), signal).expect("signalled");
}

#[apply(fast!)]
fn supervisor_stops_when_its_state_is_deleted() {
    for deleted in [".paxosctl", ".paxosctl/clusters/chat/state.json"] {
        let workdir = Workdir::new();
        let mut up = workdir.command(&UP);
        let mut up = up.arg("--json").spawn().expect("paxosctl starts");
        let status = up.stdout.as_mut().expect("a pipe");
        status.read_exact(&mut [0]).expect("the cluster is ready");
        let removed = workdir
            .shell(&format!("mv {deleted} gone; rm -r gone"))
            .status();
        assert!(removed.expect("a shell").success());
        let stderr = &wait_for_exit(up).stderr;
        assert!(stderr.contains("state was deleted"), "{stderr}");
        assert_no_processes(&workdir);
    }
}

#[apply(fast!)]
fn replaced_supervisor_stops_and_spares_its_successor() {
    let workdir = Workdir::new();
    let first = up_detached(&workdir);
    // The first supervisor must not see the moment at which there is no directory.
    signal(first, Signal::SIGSTOP);
    fs::rename(
        workdir.path().join(".paxosctl"),
        workdir.path().join("gone"),
    )
    .expect("moved");
    let second = up_detached(&workdir);
    signal(first, Signal::SIGCONT);
    await_exit(first);
    assert_eq!(workdir.supervisor("chat"), Some(second));
    assert_eq!(workdir.run(&["ps", "--json"]).json()["cluster"], "chat");
    workdir.run(&["down"]).expect_code(0);
    assert_no_processes(&workdir);
}

#[apply(fast!)]
fn a_copy_of_the_directory_is_another_cluster_and_a_move_stops_the_original() {
    let workdir = Workdir::new();
    let shell = |line: &str| {
        let output = wait_for_exit(workdir.shell(line).spawn().expect("a shell"));
        output.expect_code(0).stdout.clone()
    };
    shell("mkdir a && cd a && paxosctl up -d --servers 1 && cp -a ../a ../b");
    shell("cd b && paxosctl down && paxosctl up -d && paxosctl down");
    shell("cd a && paxosctl restart s1 && mv ../a ../c");
    wait_until("the nodes exit", || {
        workdir.processes().is_empty().then_some(())
    });
    shell("cd c && paxosctl down && paxosctl up -d && paxosctl down");
}

/// A pipe on which every write blocks.
fn full_pipe() -> (PipeReader, PipeWriter) {
    let (reader, mut writer) = std::io::pipe().expect("a pipe");
    let capacity = fcntl(&writer, FcntlArg::F_GETPIPE_SZ).expect("a capacity");
    writer.write_all(&vec![0; capacity as usize]).expect("room");
    (reader, writer)
}

fn spawn_into(workdir: &Workdir, arguments: &[&str], pipe: &PipeWriter) -> Child {
    let copy = || pipe.try_clone().expect("a descriptor");
    let mut command = workdir.command(arguments);
    command.stdout(copy()).stderr(copy());
    command.spawn().expect("paxosctl starts")
}

#[apply(fast!)]
fn down_works_when_all_output_is_blocked() {
    let (workdir, (_reader, pipe)) = (Workdir::new(), full_pipe());
    let up = spawn_into(&workdir, &[&UP[..], &["--json"]].concat(), &pipe);
    await_supervisor(&workdir);
    workdir.run(&["restart", "s1"]).expect_code(0);
    wait_for_exit(spawn_into(&workdir, &["down"], &pipe)).expect_code(0);
    wait_for_exit(up).expect_code(0);
    assert_no_processes(&workdir);
}

#[apply(fast!)]
fn sigterm_ends_an_up_whose_output_is_blocked() {
    let (workdir, (_reader, pipe)) = (Workdir::new(), full_pipe());
    let up = spawn_into(&workdir, &UP, &pipe);
    await_supervisor(&workdir);
    signal(up.id(), Signal::SIGTERM);
    wait_for_exit(up).expect_code(143);
    assert_no_processes(&workdir);
}

#[apply(fast!)]
fn up_resumes_a_grown_chat_after_its_supervisor_was_killed() {
    let workdir = Workdir::new();
    let supervisor = up_detached(&workdir);
    workdir.run(&["add", "s2"]).expect_code(0);
    signal(supervisor, Signal::SIGKILL);
    await_exit(supervisor);
    let refused = workdir.run(&["up", "-d", "--servers", "5"]);
    let remedies =
        "`--servers 2` resumes it, `--name` starts another cluster, `--fresh` deletes it";
    assert!(
        refused.expect_code(2).stderr.contains(remedies),
        "{refused:?}"
    );
    let status = workdir.run(&["up", "-d", "--json"]).json();
    assert_eq!(status["nodes"].as_array().map(Vec::len), Some(3));
    workdir.run(&["down"]).expect_code(0);
}
