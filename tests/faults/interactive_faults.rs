//! Interactive fault injection (`kill`, `partition`, `heal`, …) on running clusters, and its export as a plan.

use std::fs::{self, File};
use std::io::Write;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Child, Stdio};

use nix::fcntl::{Flock, FlockArg};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use paxosctl::internal::hangup_is_ignored;
use serde_json::Value;

use crate::support::{Workdir, spawn_until_stderr, wait_for_exit, wait_until};

const PLAN: &str = "\
version: 1
name: chat
seed: 7
cluster: {servers: 3, first_leader: s1, clients: [ann]}
traffic:
  - {at: 100ms, as: ann, say: one}
";

fn up() -> Workdir {
    let workdir = Workdir::new();
    workdir.write_file("chat.yaml", PLAN);
    workdir.run(&["up", "chat.yaml", "-d"]).expect_code(0);
    workdir
}

#[track_caller]
fn down(workdir: &Workdir) {
    workdir.run(&["down"]).expect_code(0);
    wait_until("every process of the place is gone", || {
        workdir.processes().is_empty().then_some(())
    });
}

/// A node's state in the output of `ps`.
fn node_state(workdir: &Workdir, node: &str) -> String {
    let ps = workdir.run(&["ps"]).stdout;
    let mut rows = ps.lines().map(|line| line.split_whitespace());
    let row = rows.find_map(|mut row| (row.next() == Some(node)).then_some(row));
    let word = row.and_then(|mut row| row.next());
    word.unwrap_or_else(|| panic!("no row for {node}:\n{ps}"))
        .to_owned()
}

#[track_caller]
fn expect_stderr(workdir: &Workdir, arguments: &[&str], code: i32, expected: &str) {
    let output = workdir.run(arguments);
    output.expect_code(code);
    assert!(
        output.stderr.contains(expected),
        "{arguments:?}: {}",
        output.stderr
    );
}

/// The rules of the link table most recently written for a node.
fn link_rules(workdir: &Workdir, node: &str) -> Vec<String> {
    let path = format!(".paxosctl/clusters/chat/{node}/links.json");
    let text = fs::read(workdir.path().join(path)).expect("a link table");
    let table: Value = serde_json::from_slice(&text).expect("JSON");
    let link_rules = table["rules"].as_array().expect("rules").iter();
    let text = |value: &Value| value.as_str().expect("text").to_owned();
    let mut link_rules: Vec<String> = link_rules
        .map(|rule| {
            format!(
                "{} {}->{}",
                text(&rule["id"]),
                text(&rule["from"]),
                text(&rule["to"])
            )
        })
        .collect();
    link_rules.dedup();
    link_rules
}

fn wait_for_stderr(stderr: &PathBuf, expected: &str) {
    wait_until(expected, || {
        let text = fs::read_to_string(stderr).expect("a file");
        text.contains(expected).then_some(())
    });
}

/// Joins the chat as bob, sends `line` and leaves.
fn chat(workdir: &Workdir, line: &str) {
    let mut client = (workdir.command(&["chat", "--name", "bob"]))
        .stdin(Stdio::piped())
        .spawn()
        .expect("paxosctl starts");
    let mut input = client.stdin.take().expect("a pipe");
    writeln!(input, "{line}").expect("written");
    drop(input);
    wait_for_exit(client).expect_code(0);
}

#[apply(costly!)]
fn injected_faults_export_as_a_runnable_plan() {
    let workdir = up();
    expect_stderr(&workdir, &["kill", "s2"], 0, "kill s2 → s2 (signal 9)");
    assert_eq!(node_state(&workdir, "s2"), "down");
    expect_stderr(&workdir, &["restart", "s2"], 0, "restart s2 → s2 (started)");
    assert_eq!(node_state(&workdir, "s2"), "up");
    chat(&workdir, "is s2 back?");
    let cut = ["partition", "s1 | s2,s3", "--for", "1s"];
    expect_stderr(&workdir, &cut, 0, "heal partition s1 | s2,s3 (applied)");
    expect_stderr(&workdir, &["pause", "s3"], 0, "pause s3 → s3 (paused)");
    assert_eq!(node_state(&workdir, "s3"), "paused");
    expect_stderr(&workdir, &["resume", "s3"], 0, "resume s3 → s3 (resumed)");
    assert_eq!(node_state(&workdir, "s3"), "up");

    let exported = workdir.run(&["plan", "export"]);
    exported.expect_code(0);
    for (line, expected) in [
        ("  first_leader: s1\n", "who led"),
        ("  clients: [bob]\n", "who chatted"),
        (", as: bob, say: \"is s2 back?\"}", "what was said"),
        ("  - {at: 3s, kill: s2, restart_after: ", "a kill"),
        ("s, partition: \"s1 | s2,s3\"}", "a partition"),
        (", pause: s3}   # pause s3\n", "a pause"),
    ] {
        assert!(
            exported.stdout.contains(line),
            "{expected}:\n{}",
            exported.stdout
        );
    }
    let written = ["plan", "export", "chat", "-o", "again.yaml"];
    expect_stderr(&workdir, &written, 0, "3 faults are written to again.yaml");
    down(&workdir);
    // The fault record outlives the cluster.
    let later = workdir.run(&["plan", "export"]);
    assert_eq!(later.expect_code(0).stdout, exported.stdout);
    workdir.run(&["validate", "again.yaml"]).expect_code(0);
    let run = workdir.run(&["run", "again.yaml", "--out", "again", "--verbose"]);
    run.expect_code(0);
    assert!(
        run.stdout.contains("acknowledged · 3 faults · "),
        "{}",
        run.stdout
    );
}

/// A cluster kept by `run --keep` has its disks in the run directory.
#[apply(fast!)]
fn messages_of_a_kept_cluster_export_after_down() {
    let workdir = Workdir::new();
    workdir.write_file("chat.yaml", PLAN);
    workdir.run(&["run", "chat.yaml", "--keep"]).expect_code(0);
    chat(&workdir, "still here");
    workdir.run(&["kill", "s2"]).expect_code(0);
    // A message sent just before the servers stop is in their logs as well.
    chat(&workdir, "good night");
    let exported = workdir.run(&["plan", "export"]);
    exported.expect_code(0);
    for entry in [
        "as: bob, say: \"still here\"",
        "as: bob, say: \"good night\"",
    ] {
        assert!(exported.stdout.contains(entry), "{}", exported.stdout);
    }
    down(&workdir);
    let later = workdir.run(&["plan", "export"]);
    assert_eq!(later.expect_code(0).stdout, exported.stdout);
}

#[apply(fast!)]
fn noop_and_invalid_faults_are_reported() {
    let workdir = up();
    workdir.run(&["kill", "s2"]).expect_code(0);
    expect_stderr(
        &workdir,
        &["kill", "s2"],
        4,
        "s2 (no effect: it is already down)\nnothing changed",
    );
    expect_stderr(&workdir, &["pause", "s2"], 4, "nothing changed");
    expect_stderr(&workdir, &["resume", "s1"], 4, "it is not paused");
    expect_stderr(&workdir, &["kill", "laeder"], 2, "did you mean `leader`?");
    expect_stderr(&workdir, &["kill", "s4"], 2, "this cluster has s1, s2, s3");
    expect_stderr(&workdir, &["delay", "s1->s3", "--by", "5"], 2, "error: ");
    expect_stderr(
        &workdir,
        &["drop", "s1->s3", "--kinds", "acept"],
        2,
        "accept",
    );
    expect_stderr(&workdir, &["pause", "s1", "--for", "soon"], 2, "error: ");
    expect_stderr(&workdir, &["drop", "s1"], 2, "error: ");
    expect_stderr(&workdir, &["reorder", "s1<->s2"], 2, "--within <TIME>");
    expect_stderr(
        &workdir,
        &["kill", "s1", "--cluster", "other"],
        3,
        "no such cluster",
    );
    // None of the rejected faults is active. `heal` restarts the killed server.
    expect_stderr(&workdir, &["heal"], 0, "heal all → s2 (started)");
    expect_stderr(&workdir, &["heal"], 0, "nothing to heal");
    down(&workdir);
    expect_stderr(&workdir, &["kill", "s1"], 3, "no such cluster is running");
}

#[apply(fast!)]
fn selectors_resolve_as_in_plans() {
    let workdir = up();
    let killed = workdir.run(&["kill", "leader"]);
    let (_, killed) = killed.expect_code(0).stderr.split_once("→ ").expect("who");
    let (leader, rest) = killed.split_once(' ').expect("what happened to it");
    assert!(rest.starts_with("(signal 9)"), "{killed}");
    // The `followers` selector waits until a new leader is elected.
    let pause = ["pause", "followers", "--for", "100ms"];
    let it_is_down = format!("{leader}: no effect: it is down");
    expect_stderr(&workdir, &pause, 0, &it_is_down);
    let others: Vec<&str> = ["s1", "s2", "s3"]
        .into_iter()
        .filter(|&server| server != leader)
        .collect();
    let after = ["kill", &others.join(","), "--restart-after", "100ms"];
    let back = format!("→ {} (started)", others.join(", "));
    expect_stderr(&workdir, &after, 0, &back);
    expect_stderr(&workdir, &["stop", "all"], 0, "balancer");
    assert_eq!(workdir.processes().len(), 0);
    expect_stderr(
        &workdir,
        &["restart", "all"],
        0,
        "restart all → s1, s2, s3, balancer (started)",
    );
    expect_stderr(
        &workdir,
        &["pause", "balancer"],
        0,
        "pause balancer → balancer (paused)",
    );
    // A paused node cannot stop gracefully, so it is resumed first.
    expect_stderr(
        &workdir,
        &["restart", "balancer"],
        0,
        "resumed, then exit 0, then started",
    );
    assert_eq!(node_state(&workdir, "balancer"), "up");
    // `down` also terminates paused nodes.
    workdir.run(&["pause", "all"]).expect_code(0);
    down(&workdir);
}

#[apply(fast!)]
fn concurrent_link_faults_accumulate_until_healed() {
    let workdir = up();
    let cuts = [
        ["drop", "s1 -> s2"],
        ["drop", "s2 -> s3"],
        ["drop", "s3 -> s1"],
    ];
    let children: Vec<Child> = cuts
        .iter()
        .map(|cut| workdir.command(cut).spawn().expect("paxosctl starts"))
        .collect();
    for child in children {
        wait_for_exit(child).expect_code(0);
    }
    let mut links: Vec<String> = link_rules(&workdir, "s1")
        .into_iter()
        .filter_map(|rule| rule.split_once(' ').map(|(_, link)| link.to_owned()))
        .collect();
    links.sort();
    assert_eq!(links, ["s1->s2", "s2->s3", "s3->s1"]);
    let ps = workdir.run(&["ps"]).stdout;
    for fault in ["h1  ", "h2  ", "h3  "] {
        assert!(ps.contains(fault), "{ps}");
    }
    // A restarted node loads the active rules.
    workdir.run(&["restart", "s2"]).expect_code(0);
    assert_eq!(link_rules(&workdir, "s2").len(), 3);
    // Healing a timed fault leaves the other faults active.
    workdir
        .run(&["delay", "s1<->s2", "--by", "5ms", "--for", "50ms"])
        .expect_code(0);
    assert_eq!(link_rules(&workdir, "s3").len(), 3);
    // The three faults were injected concurrently, so their order is arbitrary.
    expect_stderr(&workdir, &["heal"], 0, "drop s2->s3");
    assert_eq!(link_rules(&workdir, "s3"), Vec::<String>::new());
    assert!(!workdir.run(&["ps"]).stdout.contains("FAULT"));
    down(&workdir);
}

#[apply(fast!)]
fn every_link_fault_has_a_command() {
    let workdir = up();
    for (arguments, expected) in [
        (
            &["delay", "s1<->s2", "--by", "9ms", "--jitter", "3ms"][..],
            "by 9ms",
        ),
        (&["drop", "s1->rest", "--kinds", "accept,commit"], "accept"),
        (&["duplicate", "leader->s3", "--copies", "3"], "into 3"),
        (&["reorder", "s2->s3", "--within", "5ms"], "within 5ms"),
        (&["mode", "s3", "a:1::c:1"], "mode s3 a:1::c:1"),
        (&["partition", "halves"], "partition halves"),
    ] {
        expect_stderr(&workdir, arguments, 0, expected);
    }
    let ps = workdir.run(&["ps"]).stdout;
    assert!(ps.contains("h6  ") && ps.contains("mode s3"), "{ps}");
    workdir.run(&["heal"]).expect_code(0);
    let exported = workdir.run(&["plan", "export"]);
    exported.expect_code(0);
    for item in [
        "delay: {link: \"s1<->s2\", by: 9ms, jitter: 3ms}",
        "kinds: [accept, commit]}",
        "duplicate: {link: \"s1->s3\", copies: 3}",
        "mode: {s3: \"a:1::c:1\"}",
        "# partition halves",
    ] {
        assert!(
            exported.stdout.contains(item),
            "{item}:\n{}",
            exported.stdout
        );
    }
    down(&workdir);
}

#[apply(fast!)]
fn power_off_and_roll_back_work_on_the_chat() {
    let workdir = Workdir::new();
    workdir.write_file("chat.yaml", PLAN);
    workdir
        .run(&["up", "chat.yaml", "-d", "--disk", "breakable"])
        .expect_code(0);
    chat(&workdir, "before");
    expect_stderr(
        &workdir,
        &["slow-disk", "s2", "--by", "20s"],
        0,
        "(applied)",
    );
    chat(&workdir, "not on the disk of s2");
    let notes = workdir
        .path()
        .join(".paxosctl/clusters/chat/s2/log.unsynced");
    wait_until("s2 has written it", || {
        fs::metadata(&notes)
            .is_ok_and(|notes| notes.len() > 0)
            .then_some(())
    });
    let lost = "unsynced bytes of log/00000001.log lost";
    expect_stderr(&workdir, &["power-off", "s2"], 0, lost);
    expect_stderr(&workdir, &["power-off", "s2"], 0, "no file data lost");
    expect_stderr(&workdir, &["heal"], 0, "s2 (started)");

    let older = &["roll-back", "s3", "--restart-after", "10ms"];
    expect_stderr(&workdir, older, 0, "rolled back");
    wait_until("s3 does not vote", || {
        let ps = workdir.run(&["ps"]);
        ps.stderr
            .contains("s3 does not vote: s3's log was rolled back")
            .then_some(())
    });
    chat(&workdir, "after");
    for server in ["s1", "s2", "s3"] {
        wait_until("it has the whole chat", || {
            let row = workdir.run(&["ps"]).stdout;
            let row = row
                .lines()
                .find(|line| line.starts_with(server))?
                .to_owned();
            (row.split_whitespace().nth_back(1) == Some("3")).then_some(())
        });
    }
    down(&workdir);
}

#[apply(slow!)]
fn disk_faults_work_on_the_chat() {
    let workdir = up();
    let hint = "then `paxosctl up … --disk breakable`";
    expect_stderr(&workdir, &["power-off", "s2"], 2, hint);
    expect_stderr(&workdir, &["roll-back", "s2"], 2, hint);
    expect_stderr(
        &workdir,
        &["slow-disk", "s1", "--by", "5ms"],
        0,
        "(applied)",
    );
    let idle = "s2 did not write to disk yet";
    expect_stderr(&workdir, &["fail-fsync", "s2"], 0, idle);
    chat(&workdir, "is this written?");
    wait_until("s2 ends", || {
        (node_state(&workdir, "s2") == "down").then_some(())
    });
    expect_stderr(&workdir, &["restart", "s2"], 0, "restart s2 → s2 (started)");
    // The fsync failure does not recur after the restart.
    chat(&workdir, "and this?");
    assert_eq!(node_state(&workdir, "s2"), "up");
    expect_stderr(&workdir, &["wipe", "s3"], 0, "bytes removed");
    expect_stderr(&workdir, &["heal"], 0, "heal slow_disk s1 by 5ms");
    expect_stderr(
        &workdir,
        &["disk-full", "s1", "--for", "10ms"],
        0,
        "healing in",
    );
    expect_stderr(
        &workdir,
        &["disk-full", "s1"],
        0,
        "disk_full s1 → s1 (applied)",
    );

    let exported = workdir.run(&["plan", "export"]);
    exported.expect_code(0);
    for part in [
        ", slow_disk: {node: s1, by: 5ms}}",
        ", fail_fsync: s2, restart_after: ",
        ", wipe: s3, restart_after: ",
    ] {
        assert!(exported.stdout.contains(part), "{}", exported.stdout);
    }
    down(&workdir);
    // The next cluster in these directories starts without disk faults.
    workdir.run(&["up", "chat.yaml", "-d"]).expect_code(0);
    let table = ".paxosctl/clusters/chat/s1/machine.json";
    assert!(!workdir.path().join(table).exists());
    down(&workdir);
}

#[apply(slow!)]
fn failed_restart_is_an_error_and_leaves_no_process() {
    let workdir = up();
    workdir.run(&["kill", "s2"]).expect_code(0);
    let ps = workdir.run(&["ps"]).stdout;
    let row = ps
        .lines()
        .find(|line| line.starts_with("s2 "))
        .expect("a row");
    let address = row.split_whitespace().nth(3).expect("an address");
    let taken = TcpListener::bind(address).expect("the port of a dead node");
    expect_stderr(
        &workdir,
        &["restart", "s2"],
        3,
        "a node failed to restart: it exited before it was ready",
    );
    expect_stderr(&workdir, &["heal"], 3, "a node failed to restart");
    assert_eq!(workdir.processes().len(), 3);
    drop(taken);
    expect_stderr(&workdir, &["heal"], 0, "heal all → s2 (started)");
    assert_eq!(workdir.processes().len(), 4);
    down(&workdir);
}

#[apply(fast!)]
fn down_waits_for_the_cluster_lock() {
    let workdir = up();
    let lock = File::open(workdir.path().join(".paxosctl/clusters/chat/lock")).expect("a file");
    let lock = Flock::lock(lock, FlockArg::LockExclusiveNonblock).expect("free");
    let (down, _) = spawn_until_stderr(&workdir, &["down"], "waiting for another paxosctl", 1);
    drop(lock);
    wait_for_exit(down).expect_code(0);
    assert!(workdir.processes().is_empty());
}

#[apply(fast!)]
fn interrupt_heals_a_timed_fault() {
    let workdir = up();
    if !hangup_is_ignored() {
        let arguments = ["drop", "s1 -> s2", "--for", "100s"];
        let (drop, _) = spawn_until_stderr(&workdir, &arguments, "Ctrl-C heals it now", 1);
        kill(Pid::from_raw(drop.id() as i32), Signal::SIGHUP).expect("signalled");
        wait_for_exit(drop).expect_code(129);
        assert_eq!(link_rules(&workdir, "s1"), Vec::<String>::new());
    }
    let arguments = ["pause", "s2", "--for", "100s"];
    let (pause, stderr) = spawn_until_stderr(&workdir, &arguments, "Ctrl-C heals it now", 1);
    assert_eq!(node_state(&workdir, "s2"), "paused");
    // Other commands are not blocked while the timed fault is active.
    workdir
        .run(&["pause", "s3", "--for", "10ms"])
        .expect_code(0);
    kill(Pid::from_raw(pause.id() as i32), Signal::SIGINT).expect("signalled");
    wait_for_exit(pause).expect_code(130);
    let stderr = fs::read_to_string(stderr).expect("a file");
    assert!(stderr.contains("heal pause s2 → s2 (resumed)"), "{stderr}");
    assert_eq!(node_state(&workdir, "s2"), "up");
    down(&workdir);
}

#[apply(slow!)]
fn timed_fault_heals_after_its_command_is_killed() {
    let workdir = up();
    for (arguments, state_meanwhile) in [
        (["pause", "s2", "--for", "1s"], "paused"),
        (["kill", "s2", "--restart-after", "1s"], "down"),
    ] {
        let (mut command, _) = spawn_until_stderr(&workdir, &arguments, "Ctrl-C heals it now", 1);
        assert_eq!(node_state(&workdir, "s2"), state_meanwhile);
        command.kill().expect("killed");
        command.wait().expect("ended");
        wait_until("s2 is up again", || {
            (node_state(&workdir, "s2") == "up").then_some(())
        });
    }
    down(&workdir);
}

#[apply(fast!)]
fn timed_command_exits_with_the_cluster() {
    let workdir = up();
    let arguments = ["delay", "s1->s2", "--by", "5ms", "--for", "100s"];
    let (delay, stderr) = spawn_until_stderr(&workdir, &arguments, "Ctrl-C heals it now", 1);
    down(&workdir);
    wait_for_exit(delay).expect_code(3);
    wait_for_stderr(&stderr, "the cluster `chat` was stopped");
}

#[apply(fast!)]
fn foreground_cluster_logs_injected_faults() {
    let workdir = Workdir::new();
    workdir.write_file("chat.yaml", PLAN);
    let (up, stderr) = spawn_until_stderr(&workdir, &["up", "chat.yaml"], "is ready", 1);
    workdir.run(&["kill", "s2"]).expect_code(0);
    wait_for_stderr(&stderr, "kill s2 → s2 (signal 9)");
    workdir.run(&["drop", "s1<->s3"]).expect_code(0);
    wait_for_stderr(&stderr, "applied network fault rules, version 1");
    expect_stderr(&workdir, &["heal"], 0, "heal all → s2 (started)");
    kill(Pid::from_raw(up.id() as i32), Signal::SIGINT).expect("signalled");
    wait_for_exit(up).expect_code(130);
    wait_until("every process of the place is gone", || {
        workdir.processes().is_empty().then_some(())
    });
}

#[apply(fast!)]
fn chat_client_can_be_partitioned_but_not_killed() {
    let workdir = up();
    let mut chat = workdir
        .command(&["chat", "--name", "ann"])
        .stdin(Stdio::piped())
        .spawn()
        .expect("paxosctl starts");
    wait_until("ann is in the chat", || {
        workdir.run(&["ps"]).stdout.contains("(ann)").then_some(())
    });
    expect_stderr(
        &workdir,
        &["kill", "ann"],
        2,
        "ann is a chat client that this cluster did not start",
    );
    expect_stderr(
        &workdir,
        &["delay", "ann -> s1", "--by", "5ms"],
        2,
        "dropping all its messages",
    );
    expect_stderr(
        &workdir,
        &["drop", "ann <-> servers", "--for", "10ms"],
        0,
        "(applied",
    );
    expect_stderr(
        &workdir,
        &["pause", "server-of(ann)", "--for", "10ms"],
        0,
        "(resumed)",
    );
    let resume = workdir.run(&["resume", "all"]);
    assert!(
        !resume.expect_code(4).stderr.contains("ann"),
        "{}",
        resume.stderr
    );
    // A chat client exits with the cluster even while its stdin is open.
    let input = chat.stdin.take();
    down(&workdir);
    let chat = wait_for_exit(chat);
    chat.expect_code(0);
    assert!(
        chat.stderr.contains("the cluster was stopped"),
        "{}",
        chat.stderr
    );
    drop(input);
}
