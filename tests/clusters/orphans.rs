//! A node dies with the paxosctl that started it, however that exits.
//!
//! The test binary plays all three generations: the test starts a parent, the parent starts a node, and the test kills
//! the parent.

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::Duration;

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use paxosctl::internal::{Identity, die_with_parent};

use crate::harness::ROLE_FLAG;
use crate::support::{Workdir, wait_until};

const ROLE_DIR: &str = "PAXOSCTL_TEST_ROLE_DIR";
const PARENT: &str = "PAXOSCTL_TEST_PARENT";

/// A command that runs this test binary in a role.
fn role(name: &str, dir: &Path) -> Command {
    let mut command = Command::new(std::env::current_exe().expect("this program"));
    command
        .args([ROLE_FLAG, name])
        .env(ROLE_DIR, dir)
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    command
}

fn role_dir() -> PathBuf {
    std::env::var_os(ROLE_DIR).expect("a directory").into()
}

fn write_atomically(dir: &Path, file: &str, text: &str) {
    let path = dir.join(file);
    let new = dir.join(format!("{file}.new"));
    fs::write(&new, text).expect("written");
    fs::rename(new, path).expect("renamed");
}

fn wait_for_file(dir: &Path, file: &str) -> String {
    wait_until(file, || fs::read_to_string(dir.join(file)).ok())
}

#[apply(role!)]
fn parent_role() {
    let dir = role_dir();
    let own = std::process::id().to_string();
    let mut node: Child = role("node_role", &dir)
        .env(PARENT, std::env::var(PARENT).unwrap_or(own))
        .spawn()
        .expect("a node");
    let status = node.wait().expect("a child");
    write_atomically(&dir, "ended", &status.to_string());
}

#[apply(role!)]
fn node_role() {
    let dir = role_dir();
    let parent = std::env::var(PARENT).expect("told").parse().expect("a pid");
    match die_with_parent(parent) {
        Ok(()) => write_atomically(&dir, "node", &std::process::id().to_string()),
        Err(error) => {
            write_atomically(&dir, "refused", &error.to_string());
            return;
        }
    }
    loop {
        thread::sleep(Duration::from_secs(1));
    }
}

struct ProcessPair {
    parent: Child,
    node: Identity,
}

impl ProcessPair {
    fn start(workdir: &Workdir) -> ProcessPair {
        let parent = role("parent_role", workdir.path())
            .spawn()
            .expect("a parent");
        let pid = wait_for_file(workdir.path(), "node")
            .parse()
            .expect("a pid");
        let node = Identity::from_pid(pid).expect("the node runs");
        ProcessPair { parent, node }
    }

    fn signal_node(&self, signal: Signal) {
        killpg(Pid::from_raw(self.node.pid as i32), signal).expect("signalled");
    }

    fn kill_parent(&mut self) {
        kill(Pid::from_raw(self.parent.id() as i32), Signal::SIGKILL).expect("killed");
        self.parent.wait().expect("a child");
    }
}

impl Drop for ProcessPair {
    fn drop(&mut self) {
        let _ = self.parent.kill();
        let _ = self.parent.wait();
        if self.node.is_alive() {
            self.signal_node(Signal::SIGKILL);
        }
    }
}

#[apply(fast!)]
fn a_node_dies_with_its_killed_parent() {
    let workdir = Workdir::new();
    let mut pair = ProcessPair::start(&workdir);
    assert!(pair.node.is_alive());
    pair.kill_parent();
    wait_until("the node dies", || (!pair.node.is_alive()).then_some(()));
}

#[apply(fast!)]
fn a_paused_node_dies_too() {
    let workdir = Workdir::new();
    let mut pair = ProcessPair::start(&workdir);
    pair.signal_node(Signal::SIGSTOP);
    wait_until("the node stops", || pair.node.is_stopped().then_some(()));
    pair.kill_parent();
    wait_until("the node dies", || (!pair.node.is_alive()).then_some(()));
}

#[apply(fast!)]
fn a_node_whose_parent_is_gone_does_not_start() {
    let workdir = Workdir::new();
    let mut parent = role("parent_role", workdir.path())
        // Give the node a parent PID that is not its real parent's.
        .env(PARENT, "1")
        .spawn()
        .expect("a parent");
    let refused = wait_for_file(workdir.path(), "refused");
    parent.wait().expect("a child");
    assert_eq!(
        refused,
        "the process that started this node (pid 1) has exited"
    );
    assert!(wait_for_file(workdir.path(), "ended").contains("exit status: 0"));
}
