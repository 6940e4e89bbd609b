//! A piped `chat` succeeds only if all its input was sent and acknowledged.

use std::io::Write;
use std::process::{Child, ChildStdin, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::support::{Output, Workdir, wait_for_exit, wait_until};

fn up() -> Workdir {
    let workdir = Workdir::new();
    workdir.run(&["up", "-d"]).expect_code(0);
    workdir
}

/// Starts a chat that has this input so far, and writes its notices to `NAME.txt`.
fn start(workdir: &Workdir, name: &str, input: &str) -> (Child, ChildStdin) {
    let notices = std::fs::File::create(workdir.path().join(format!("{name}.txt")));
    let mut command = workdir.command(&["chat", "--name", name]);
    command
        .stdin(Stdio::piped())
        .stderr(notices.expect("a file"));
    let mut chat = command.spawn().expect("paxosctl starts");
    let mut stdin = chat.stdin.take().expect("piped");
    stdin.write_all(input.as_bytes()).expect("written");
    (chat, stdin)
}

fn notices(workdir: &Workdir, name: &str) -> String {
    std::fs::read_to_string(workdir.path().join(format!("{name}.txt"))).expect("a file")
}

fn wait_for_notice(workdir: &Workdir, name: &str, text: &str) {
    wait_until(text, || notices(workdir, name).contains(text).then_some(()));
}

#[track_caller]
fn assert_unsent(workdir: &Workdir, name: &str, chat: Child, code: i32, reason: &str) {
    wait_for_exit(chat).expect_code(code);
    let notices = notices(workdir, name);
    let expected = format!("{reason}\nerror: at least 1 message was not sent");
    assert!(notices.contains(&expected), "{notices}");
}

fn shell(workdir: &Workdir, line: &str) -> Output {
    wait_for_exit(workdir.shell(line).spawn().expect("sh starts"))
}

#[apply(fast!)]
fn input_that_waits_for_a_quorum_is_reported_at_a_signal_and_a_stop() {
    let workdir = up();
    let (early, mut early_input) = start(&workdir, "early", "");
    wait_until("early is in the chat", || {
        workdir
            .run(&["ps"])
            .stdout
            .contains("(early)")
            .then_some(())
    });
    workdir.run(&["kill", "s1,s2"]).expect_code(0);
    early_input.write_all(b"hello\n").expect("written");
    let (late, _) = start(&workdir, "late", "\nhello\n");
    let (partial, _partial_input) = start(&workdir, "partial", "hel");
    let (signalled, _) = start(&workdir, "signalled", "hello\n");
    let (silent, _) = start(&workdir, "silent", "\n");
    for name in ["early", "late", "partial", "signalled", "silent"] {
        wait_for_notice(&workdir, name, "queued");
    }
    kill(Pid::from_raw(signalled.id() as i32), Signal::SIGTERM).expect("signalled");
    assert_unsent(&workdir, "signalled", signalled, 143, "interrupted");
    workdir.run(&["down"]).expect_code(0);
    for (name, chat) in [("early", early), ("late", late), ("partial", partial)] {
        assert_unsent(&workdir, name, chat, 3, "the cluster was stopped");
    }
    wait_for_exit(silent).expect_code(0);
}

#[apply(fast!)]
fn dropped_lines_and_a_closed_output_fail_the_chat() {
    let workdir = up();
    let too_long = "x".repeat(70_000) + "\nstill sent\n";
    for input in [&too_long, "/usr/bin\n", "/quit\n\nhello\n"] {
        let (chat, _) = start(&workdir, "ann", input);
        let reason = "invalid lines, and lines after /quit, are dropped";
        assert_unsent(&workdir, "ann", chat, 3, reason);
    }
    let valid = shell(
        &workdir,
        r"printf '\nhi\r\n/help\n/quit\n \n' | paxosctl chat",
    );
    assert!(valid.expect_code(0).stdout.contains("ann: still sent"));
    let closed = shell(
        &workdir,
        "(yes | paxosctl chat; echo exit $? >&2) | head -n 1",
    );
    workdir.run(&["down"]).expect_code(0);
    for expected in ["not sent or not acknowledged", "exit 3"] {
        assert!(closed.stderr.contains(expected), "{}", closed.stderr);
    }
}

#[apply(fast!)]
fn a_stop_in_the_middle_of_the_input_fails_the_chat() {
    let workdir = up();
    let (chat, _input) = start(&workdir, "ann", "one\n");
    wait_until("the line is stored", || {
        let read = shell(&workdir, "paxosctl chat --name bob");
        read.stdout.contains("ann: one").then_some(())
    });
    workdir.run(&["down"]).expect_code(0);
    wait_for_exit(chat).expect_code(3);
}
