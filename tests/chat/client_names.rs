//! Client names with spaces and accents: in the chat, in interactive faults and in the exported plan.

use std::fs;
use std::io::Write;
use std::process::{Child, Stdio};

use crate::support::{Workdir, wait_for_exit, wait_until};

/// Starts a chat client with this name and an open stdin.
fn chat(workdir: &Workdir, name: &str) -> Child {
    let mut command = workdir.command(&["chat", "--name", name]);
    let child = command.stdin(Stdio::piped()).spawn();
    child.expect("paxosctl starts")
}

#[apply(costly!)]
fn unicode_names_work_in_chat_faults_and_export() {
    let workdir = Workdir::new();
    workdir.write_file(
        "chat.yaml",
        "version: 1\nname: chat\nseed: 7\ncluster: {servers: 3, first_leader: s1}\n",
    );
    workdir.run(&["up", "chat.yaml", "-d"]).expect_code(0);
    let refused = workdir.run(&["chat", "--name", "leader"]);
    refused.expect_code(2);
    assert!(
        refused.stderr.contains(
            "a client cannot be called `leader`: that word is reserved for a node or a set of nodes"
        ),
        "{}",
        refused.stderr
    );

    let mut jose = chat(&workdir, "José");
    let input = jose.stdin.take();
    wait_until("José is in the chat", || {
        workdir.run(&["ps"]).stdout.contains("(José)").then_some(())
    });
    // Decomposed form (NFD), as some systems enter it: the accent is a separate character.
    let kill = workdir.run(&["kill", "server-of(Jose\u{301})"]);
    kill.expect_code(0);
    assert!(
        kill.stderr.contains("kill server-of(José) → s"),
        "{}",
        kill.stderr
    );
    let absent = workdir.run(&["pause", "server-of(Ann Lee)"]);
    absent.expect_code(2);
    let hint = "join with: paxosctl chat --name 'Ann Lee'";
    assert!(absent.stderr.contains(hint), "{}", absent.stderr);
    let mut ann = chat(&workdir, "Ann Lee");
    writeln!(ann.stdin.take().expect("a pipe"), "is anybody there?").expect("written");
    wait_for_exit(ann).expect_code(0);
    let cut = ["drop", "José <-> servers", "--for", "10ms"];
    workdir.run(&cut).expect_code(0);
    workdir.run(&["down"]).expect_code(0);
    wait_for_exit(jose).expect_code(0);
    drop(input);

    let exported = workdir.run(&["plan", "export", "-o", "again.yaml"]);
    exported.expect_code(0);
    assert!(!exported.stderr.contains("left out"), "{}", exported.stderr);
    let plan = fs::read_to_string(workdir.path().join("again.yaml")).expect("a plan");
    for part in [
        "  clients: [\"Ann Lee\", José]\n",
        "as: \"Ann Lee\", say: \"is anybody there?\"",
        "\"José<->s1\"",
    ] {
        assert!(plan.contains(part), "{part}:\n{plan}");
    }
    workdir.run(&["run", "--sim", "again.yaml"]).expect_code(0);
    let run = ["run", "again.yaml", "--out", "again"];
    workdir.run(&run).expect_code(0);
}
