//! Tests of the chat window in emulated terminals of several sizes.

use std::fs;
use std::io::{Read, Write};
use std::num::NonZeroU16;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::thread;

use nix::sys::signal::{SigSet, Signal};

use crate::support::live_cluster::LiveCluster;
use crate::support::{Workdir, wait_until};

const PLAN: &str = "\
version: 1
name: window
cluster: {servers: 3}
";

/// An emulated terminal that runs the chat.
struct Terminal<'a> {
    workdir: &'a Workdir,
    child: Child,
    keys: ChildStdin,
    screen: Arc<Mutex<vt100::Parser>>,
}

fn size(number: u16) -> NonZeroU16 {
    NonZeroU16::new(number).expect("some rows and columns")
}

impl Terminal<'_> {
    /// Runs the chat under `script`, which provides a pseudo-terminal and forwards its output.
    fn open(workdir: &Workdir, columns: u16, rows: u16) -> Terminal<'_> {
        // The chat inherits this thread's signal mask, and `perf stat` starts its command with SIGWINCH blocked.
        SigSet::from(Signal::SIGWINCH)
            .thread_unblock()
            .expect("a valid signal");
        let chat = format!("tty > tty; stty rows {rows} cols {columns}; paxosctl chat --name ann");
        let mut command = workdir.shell(&format!("exec script -qfec '{chat}' /dev/null"));
        command.env("TERM", "xterm");
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().expect("`script`, which every Linux has");
        let mut output = child.stdout.take().expect("a pipe");
        let parser = vt100::Parser::new(size(rows), size(columns), 0);
        let screen = Arc::new(Mutex::new(parser));
        let shared_screen = Arc::clone(&screen);
        thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(length @ 1..) = output.read(&mut bytes) {
                shared_screen
                    .lock()
                    .expect("no panic")
                    .process(&bytes[..length]);
            }
        });
        let keys = child.stdin.take().expect("a pipe");
        let terminal = Terminal {
            workdir,
            child,
            keys,
            screen,
        };
        terminal.wait_for_text("connected to");
        terminal
    }

    fn type_in(&mut self, keys: &str) {
        self.keys.write_all(keys.as_bytes()).expect("it listens");
    }

    fn resize(&self, columns: u16, rows: u16) {
        let parser = &mut *self.screen.lock().expect("no panic");
        parser.screen_mut().set_size(size(rows), size(columns));
        let tty = fs::read_to_string(self.workdir.path().join("tty")).expect("its name");
        let (rows, columns) = (rows.to_string(), columns.to_string());
        let arguments = ["-F", tty.trim(), "rows", &rows, "cols", &columns];
        let done = Command::new("stty").args(arguments).status();
        assert!(done.expect("`stty`").success());
    }

    fn rows(&self) -> Vec<String> {
        let contents = self.screen.lock().expect("no panic").screen().contents();
        contents.lines().map(str::to_owned).collect()
    }

    /// Waits until a row contains `text` and the repaint, which takes several steps, is complete: the prompt is painted
    /// last and must appear exactly once.
    fn wait_for_text(&self, text: &str) {
        wait_until(&format!("`{text}` is shown, and one prompt"), || {
            let rows = self.rows();
            let prompts = rows.iter().filter(|row| row.starts_with('>')).count();
            (prompts == 1 && rows.iter().any(|row| row.contains(text))).then_some(())
        });
    }

    fn quit(mut self) {
        // Clear the line first: Ctrl-D quits only on an empty line.
        self.type_in("\x15\x04");
        let status = wait_until("it ends", || self.child.try_wait().expect("a child"));
        assert!(status.success());
    }
}

impl Drop for Terminal<'_> {
    fn drop(&mut self) {
        if thread::panicking() && !self.screen.is_poisoned() {
            eprintln!("the screen:\n{}", self.rows().join("\n"));
        }
    }
}

fn up(workdir: &Workdir) -> LiveCluster<'_> {
    workdir.write_file("plan.yaml", PLAN);
    LiveCluster::up(workdir, "plan.yaml")
}

#[apply(fast!)]
fn messages_survive_resizing() {
    let workdir = Workdir::new();
    let live = up(&workdir);
    let mut terminal = Terminal::open(&workdir, 60, 12);
    for message in ["one", "two", "three words that stay whole"] {
        terminal.type_in(&format!("{message}\r"));
        terminal.wait_for_text(message);
    }
    terminal.type_in("not sent");
    for (columns, rows) in [(25, 9), (100, 30), (18, 12), (60, 12), (30, 12), (60, 12)] {
        terminal.resize(columns, rows);
        wait_until("everything is there once, with whole words", || {
            let rows = terminal.rows();
            let once = |text: &&str| rows.iter().filter(|row| row.contains(*text)).count() == 1;
            let words: Vec<&str> = rows.iter().flat_map(|row| row.split_whitespace()).collect();
            let is_whole = |word: &&str| words.contains(word);
            let is_there = ["ann: one", "ann: two", "> not sent"].iter().all(once)
                && ["three", "words", "that", "stay", "whole"]
                    .iter()
                    .all(is_whole);
            is_there.then_some(())
        });
    }
    terminal.quit();
    live.down();
}

#[apply(slow!)]
fn pending_messages_and_presence_are_shown() {
    let workdir = Workdir::new();
    let live = up(&workdir);
    let mut terminal = Terminal::open(&workdir, 70, 14);
    terminal.type_in("/me waves\r");
    terminal.wait_for_text("* ann waves");
    workdir.run(&["pause", "s1,s2,s3"]).expect_code(0);
    terminal.type_in("wait for it\r");
    terminal.wait_for_text("…   wait for it");
    workdir.run(&["resume", "all"]).expect_code(0);
    terminal.wait_for_text("ann: wait for it");

    // Users in the initial list are not announced, so wait for that list. Name completion shows that it has arrived.
    terminal.type_in("an");
    wait_until("it knows who is here", || {
        terminal.type_in("\t");
        let rows = terminal.rows();
        rows.iter().any(|row| row.contains("> ann: ")).then_some(())
    });
    terminal.type_in("\x15");
    let mut bob = workdir.command(&["chat", "--name", "bob"]);
    let mut bob = bob.stdin(Stdio::piped()).spawn().expect("paxosctl starts");
    terminal.wait_for_text("bob joined");
    terminal.type_in("b\thi\r");
    terminal.wait_for_text("ann: bob: hi");
    drop(bob.stdin.take());
    terminal.wait_for_text("bob left");
    bob.wait().expect("a child");
    terminal.quit();
    live.down();
}
