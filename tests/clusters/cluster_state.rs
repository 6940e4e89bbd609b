//! `up`, `down` and `ps` with the state of a chat that an earlier release started without a supervisor. Its processes
//! are running, paused or killed, or their PIDs were reused.

use std::fs;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use paxosctl::internal::Clusters;
use paxosctl::internal::Identity;
use serde_json::{Value, json};

use crate::support::{Workdir, wait_until};

const PLAN: &str = "\
version: 1
name: chat
cluster: {servers: 1, clients: [ann]}
";

/// A process in its own process group, optionally ignoring SIGTERM.
struct DummyProcess {
    child: Child,
    identity: Identity,
}

impl DummyProcess {
    fn start(ignores_term: bool) -> DummyProcess {
        let trap = if ignores_term { "trap '' TERM; " } else { "" };
        let child = Command::new("sh")
            .args([
                "-c",
                // Use `exec`: a shell cannot be stopped while it forks a command.
                &format!("{trap}echo ready; exec sleep 100000"),
            ])
            .process_group(0)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("sh starts");
        let mut process = DummyProcess {
            identity: Identity::from_pid(child.id()).expect("it runs"),
            child,
        };
        let mut line = [0; 6];
        let stdout = process.child.stdout.as_mut().expect("piped");
        std::io::Read::read_exact(stdout, &mut line).expect("it is ready");
        process
    }

    fn signal(&self, signal: Signal) {
        killpg(Pid::from_raw(self.child.id() as i32), signal).expect("signalled");
    }

    fn node(&self, name: &str) -> Value {
        node(name, self.identity)
    }
}

impl Drop for DummyProcess {
    fn drop(&mut self) {
        let _ = killpg(Pid::from_raw(self.child.id() as i32), Signal::SIGKILL);
        let _ = self.child.wait();
    }
}

fn node(name: &str, identity: Identity) -> Value {
    json!({
        "name": name, "address": "127.0.0.1:9", "dir": name, "arguments": [],
        "pid": identity.pid, "start_ticks": identity.start_ticks,
    })
}

/// Writes the state of a cluster as 1879b1c5 did.
fn write_cluster_state(workdir: &Workdir, name: &str, nodes: Vec<Value>) {
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").expect("a boot id");
    let state = json!({
        "version": 1, "name": name, "plan": workdir.write_file("chat.yaml", PLAN), "cluster": "0000000000000007",
        "boot": boot.trim(), "balancer": "127.0.0.1:9", "keeper": null, "nodes": nodes,
    });
    workdir.write_file(
        &format!(".paxosctl/clusters/{name}/state.json"),
        &state.to_string(),
    );
}

fn is_up(workdir: &Workdir, name: &str) -> bool {
    workdir
        .path()
        .join(".paxosctl/clusters")
        .join(name)
        .join("state.json")
        .exists()
}

#[apply(fast!)]
fn down_ends_running_paused_and_stubborn_processes() {
    let workdir = Workdir::new();
    let (running, paused, stubborn) = (
        DummyProcess::start(false),
        DummyProcess::start(false),
        DummyProcess::start(true),
    );
    paused.signal(Signal::SIGSTOP);
    wait_until("it stops", || paused.identity.is_stopped().then_some(()));
    let nodes = vec![
        running.node("balancer"),
        paused.node("s1"),
        stubborn.node("s2"),
    ];
    write_cluster_state(&workdir, "chat", nodes);
    let down = workdir.run(&["down"]);
    down.expect_code(0);
    assert!(down.stderr.contains("`chat` is down"), "{}", down.stderr);
    for process in [&running, &paused, &stubborn] {
        assert!(process.identity.group_is_empty());
    }
    let again = workdir.run(&["down"]);
    again.expect_code(0);
    assert_eq!(again.stderr, "nothing is running\n");
}

#[apply(fast!)]
fn down_after_everything_was_killed_clears_the_state() {
    let workdir = Workdir::new();
    let killed = DummyProcess::start(false);
    let node = killed.node("s1");
    drop(killed);
    write_cluster_state(&workdir, "chat", vec![node]);
    let ps = workdir.run(&["ps"]);
    ps.expect_code(0);
    assert!(ps.stderr.contains("paxosctl down chat"), "{}", ps.stderr);
    let down = workdir.run(&["down", "chat"]);
    down.expect_code(0);
    assert!(
        down.stderr.contains("had already exited"),
        "{}",
        down.stderr
    );
    assert!(!is_up(&workdir, "chat"));
}

#[apply(fast!)]
fn a_process_under_a_reused_pid_is_left_alone() {
    let workdir = Workdir::new();
    let unrelated = DummyProcess::start(false);
    let earlier = Identity {
        start_ticks: unrelated.identity.start_ticks - 1,
        ..unrelated.identity
    };
    write_cluster_state(&workdir, "chat", vec![node("s1", earlier)]);
    workdir.run(&["down"]).expect_code(0);
    assert!(unrelated.identity.is_alive());
    assert!(!is_up(&workdir, "chat"));
}

#[apply(fast!)]
fn only_down_accepts_the_cluster_of_an_earlier_release() {
    let workdir = Workdir::new();
    let (node, healer) = (DummyProcess::start(false), DummyProcess::start(false));
    write_cluster_state(&workdir, "chat", vec![node.node("s1")]);
    let faults =
        json!({"version": 1, "faults": 1, "links": [], "down": [], "healers": [healer.identity]});
    workdir.write_file(".paxosctl/clusters/chat/by_hand.json", &faults.to_string());
    for command in [
        "ps",
        "kill s1",
        "heal",
        "members",
        "add s2",
        "chat",
        "watch --no-open",
    ] {
        let output = workdir.run(&Vec::from_iter(command.split(' ')));
        let refusal = "an earlier release of paxosctl runs the cluster `chat`; restart it with `paxosctl down chat`";
        assert!(
            output.expect_code(3).stderr.contains(refusal),
            "{command}: {}",
            output.stderr
        );
    }
    assert!(node.identity.is_alive());
    workdir.run(&["down"]).expect_code(0);
    assert!(!node.identity.is_alive() && !healer.identity.is_alive());
}

#[apply(fast!)]
fn several_clusters_have_to_be_named() {
    let workdir = Workdir::new();
    let (one, two) = (DummyProcess::start(false), DummyProcess::start(false));
    write_cluster_state(&workdir, "one", vec![one.node("s1")]);
    write_cluster_state(&workdir, "two", vec![two.node("s1")]);
    for command in ["down", "ps", "chat"] {
        let output = workdir.run(&[command]);
        output.expect_code(2);
        assert!(output.stderr.contains("one, two"), "{}", output.stderr);
    }
    for command in ["down", "ps"] {
        let output = workdir.run(&[command, "tow"]);
        output.expect_code(2);
        assert!(
            output.stderr.contains("running: one, two"),
            "{}",
            output.stderr
        );
    }
    workdir.run(&["down", "two"]).expect_code(0);
    assert!(!two.identity.is_alive());
    assert!(one.identity.is_alive());
    // The cluster is known but already down.
    workdir.run(&["down", "two"]).expect_code(0);
    let three = DummyProcess::start(false);
    write_cluster_state(&workdir, "three", vec![three.node("s1")]);
    workdir.run(&["down", "--all"]).expect_code(0);
    assert!(!one.identity.is_alive() && !three.identity.is_alive());
}

#[apply(fast!)]
fn up_on_a_running_cluster_prints_hints() {
    let workdir = Workdir::new();
    let running = DummyProcess::start(false);
    write_cluster_state(&workdir, "chat", vec![running.node("s1")]);
    let up = workdir.run(&["up", "chat.yaml", "-d"]);
    up.expect_code(3);
    for hint in [
        "is already running",
        "an earlier release of paxosctl runs it",
        "paxosctl down chat",
    ] {
        assert!(up.stderr.contains(hint), "{}", up.stderr);
    }
    assert!(running.identity.is_alive());
    assert!(is_up(&workdir, "chat"));
}

#[apply(slow!)]
fn one_command_at_a_time_starts_or_stops_a_cluster() {
    let workdir = Workdir::new();
    let running = DummyProcess::start(false);
    write_cluster_state(&workdir, "chat", vec![running.node("s1")]);
    let clusters = Clusters::new(&workdir.path().join(".paxosctl"));
    let _lock = clusters.lock("chat").expect("free");
    // Both commands wait for the lock until they time out.
    let commands = ["paxosctl up chat.yaml -d", "paxosctl down chat"];
    for command in commands.map(|command| workdir.shell(command).spawn().expect("a shell")) {
        let output = crate::support::wait_for_exit(command);
        output.expect_code(3);
        assert!(
            output.stderr.contains("another paxosctl"),
            "{}",
            output.stderr
        );
    }
    assert!(running.identity.is_alive());
}
