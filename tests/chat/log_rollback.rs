//! Real servers whose WAL is rolled back to an older copy. A single such server does not vote, and nothing is lost.
//! Copies of all servers are reconciled before startup.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ChildStdin;
use std::sync::Arc;

use paxosctl_faults::ServerId;
use paxosctl_node::io::RealDisk;
use paxosctl_node::value::Value;
use paxosctl_node::wal::{Log, RecoveredLog};

use crate::support::live_cluster::{LiveCluster, count_events, send_message};
use crate::support::{Workdir, wait_for_exit, wait_until};

const PLAN: &str = "\
version: 1
cluster: {servers: 3, clients: [ann]}
traffic: [{at: 1s, as: ann, say: hello}]
";

fn workdir() -> Workdir {
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", PLAN);
    workdir
}

/// Replaces the directory `to` with a copy of the files in `from`.
fn replace_dir(from: &Path, to: &Path) {
    if to.exists() {
        fs::remove_dir_all(to).expect("removed");
    }
    fs::create_dir_all(to).expect("a directory");
    for file in fs::read_dir(from).expect("a log") {
        let file = file.expect("a file").path();
        let name = file.file_name().expect("a name");
        fs::copy(&file, to.join(name)).expect("copied");
    }
}

fn recover(log: &Path) -> RecoveredLog {
    let disk = RealDisk::read_only(log).expect("a disk");
    let log = Log::read_only(Arc::new(disk)).expect("a sound log");
    log.expect("a log").recovered
}

/// Waits until `log` records more votes of `server` than the older `snapshot` of that server's log contains.
fn wait_until_remembered(log: &Path, server: u16, snapshot: &Path) {
    let votes = recover(snapshot).voted;
    wait_until("later votes are remembered", || {
        let known = recover(log).peers_voted;
        let of_it = known
            .iter()
            .find(|known| known.server == ServerId(server))?;
        (of_it.writes > votes).then_some(())
    });
}

/// Sends a message and waits until the client has `number` acknowledgements.
fn send_and_await_ack(input: &mut ChildStdin, events_path: &Path, text: &str, number: usize) {
    send_message(input, text);
    wait_until("it is acknowledged", || {
        (count_events(events_path, "acked") == number).then_some(())
    });
}

fn texts(log: &[Value]) -> Vec<String> {
    let commands = log.iter().flat_map(|value| value.commands().to_vec());
    commands.map(|command| command.text).collect()
}

#[apply(fast!)]
fn rolled_back_server_does_not_vote_and_nothing_is_lost() {
    let workdir = workdir();
    let mut live = LiveCluster::up(&workdir, "plan.yaml");
    let (mut ann, events_path) = live.client("ann", &[]);
    let mut input = ann.stdin.take().expect("an input");
    send_and_await_ack(&mut input, &events_path, "one", 1);

    let (log, older) = (
        live.node("s1").dir.join("log"),
        workdir.path().join("older"),
    );
    live.node("s1").kill();
    replace_dir(&log, &older);
    live.node("s1").start();
    send_and_await_ack(&mut input, &events_path, "two", 2);
    // s3 has persisted that s1 voted after the copy, and is killed before the last message.
    let s3 = live.node("s3").dir.join("log");
    wait_until_remembered(&s3, 1, &older);
    live.node("s3").kill();
    send_and_await_ack(&mut input, &events_path, "three", 3);

    // After the rollback only s2 has the last message, and s2 is down.
    live.node("s1").kill();
    live.node("s2").kill();
    replace_dir(&older, &log);
    live.node("s1").start();
    live.node("s3").start();
    let ps = wait_until("ps names s1 and why it does not vote", || {
        let ps = workdir.run(&["ps", "live"]);
        let reason = "s1 does not vote: s1's log was rolled back";
        ps.stderr.contains(reason).then_some(ps.stdout)
    });
    let row = ps.lines().find(|line| line.starts_with("s1 "));
    assert!(row.is_some_and(|row| row.contains("not voting")), "{ps}");

    live.node("s2").start();
    send_and_await_ack(&mut input, &events_path, "four", 4);
    for server in ["s1", "s2", "s3"] {
        wait_until("the server holds all of the chat", || {
            let texts = texts(&live.chosen(server));
            (texts == ["one", "two", "three", "four"]).then_some(())
        });
    }
    drop(input);
    wait_for_exit(ann).expect_code(0);
    live.down();
}

#[apply(fast!)]
fn restore_merges_backups_from_different_times() {
    let workdir = workdir();
    let mut live = LiveCluster::up(&workdir, "plan.yaml");
    let (mut ann, events_path) = live.client("ann", &[]);
    let mut input = ann.stdin.take().expect("an input");
    let mut copied: Vec<(PathBuf, PathBuf)> = Vec::new();
    for (number, server) in (1..).zip(["s1", "s2", "s3"]) {
        send_and_await_ack(&mut input, &events_path, server, number);
        wait_until("the server has heard it", || {
            (texts(&live.chosen(server)).len() == number).then_some(())
        });
        let log = live.node(server).dir.join("log");
        for (earlier, (copy_of, _)) in (1..).zip(&copied) {
            wait_until_remembered(&log, earlier, copy_of);
        }
        let copy_of = workdir.path().join(server);
        // Copy the directory of the running server, as a backup would.
        replace_dir(&log, &copy_of);
        copied.push((copy_of, log));
    }
    drop(input);
    wait_for_exit(ann).expect_code(0);
    live.down();
    for (copy_of, log) in &copied {
        replace_dir(copy_of, log);
    }
    let up = ["up", "plan.yaml", "-d", "--name", "live"];
    let refused = workdir.run(&up);
    refused.expect_code(3);
    assert!(
        refused.stderr.contains("up --restored"),
        "{}",
        refused.stderr
    );

    workdir
        .run(&[&up[..], &["--restored"]].concat())
        .expect_code(0);
    wait_until("all servers vote", || {
        let ps = workdir.run(&["ps", "live"]).stdout;
        (!ps.contains("not voting")).then_some(())
    });
    let chat = workdir.run(&["log", "dump", ".paxosctl/clusters/live/s1"]);
    for text in ["\"s1\"", "\"s2\"", "\"s3\""] {
        assert!(chat.stdout.contains(text), "{}", chat.stdout);
    }
    workdir.run(&["down", "live"]).expect_code(0);
}
