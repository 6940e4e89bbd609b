//! Benchmark of a long WAL: recovery time, memory use, page read latency, and the effect of preallocation on commit
//! latency.
//!
//! `cargo bench -p paxosctl-node --bench long_log [-- MESSAGES [DIRECTORY]]`

use std::path::Path;
use std::process::Command as Process;
use std::sync::Arc;
use std::time::{Duration, Instant};

use paxosctl_node::ids::{Ballot, ClientId, ServerId, Slot};
use paxosctl_node::io::RealDisk;
use paxosctl_node::members::ServerList;
use paxosctl_node::paxos::Sessions;
use paxosctl_node::server::{Server, ServerInit};
use paxosctl_node::value::{Command, Value};
use paxosctl_node::wal::{Identity, Log, LogLimits, Record};

const IDENTITY: Identity = Identity {
    cluster: 1,
    server: ServerId(1),
    servers: 3,
};
const CLIENTS: u64 = 1000;
/// Number of slots per commit.
const COMMIT_SLOTS: u64 = 50;
const MESSAGE_BYTES: usize = 64;
const PAGE_MESSAGES: usize = 100;

fn main() {
    let arguments: Vec<String> = std::env::args()
        .skip(1)
        .filter(|argument| argument != "--bench")
        .collect();
    let args: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match args[..] {
        ["make", dir, messages, batch] => {
            write_log(Path::new(dir), number(messages), number(batch))
        }
        ["open", dir] => open(Path::new(dir)),
        _ => all(
            args.first().map_or(10_000_000, |messages| number(messages)),
            args.get(1).map(Path::new),
        ),
    }
}

fn number(arg: &str) -> u64 {
    arg.parse().expect("a number")
}

fn all(messages: u64, base_dir: Option<&Path>) {
    let temporary = tempfile::tempdir().expect("a directory");
    let base_dir = base_dir.unwrap_or(temporary.path());
    bench_commits(base_dir);
    for (messages, batch) in [(messages, 20), (messages / 10, 1)] {
        println!("{messages} messages of {MESSAGE_BYTES} bytes, {batch} in a slot");
        let dir = base_dir.join(format!("{messages}-{batch}"));
        let dir = dir.to_str().expect("a path in UTF-8");
        run_subprocess(&["make", dir, &messages.to_string(), &batch.to_string()]);
        println!("  from the checkpoint:");
        run_subprocess(&["open", dir]);
        let _ = std::fs::remove_file(Path::new(dir).join("checkpoint"));
        println!("  all of the log:");
        run_subprocess(&["open", dir]);
        std::fs::remove_dir_all(dir).expect("removed");
    }
}

/// Times 4 KiB commits, alternating between a log with preallocated segments and a log whose segments grow.
fn bench_commits(base_dir: &Path) {
    const COMMITS: usize = 1500;
    // The first segment is always preallocated, so keep it small.
    let limits = LogLimits {
        first_segment_bytes: 4 << 10,
        segment_bytes: 4 << 20,
        ..LogLimits::default()
    };
    let dirs = ["blank", "growing"].map(|name| base_dir.join(name));
    let mut logs = dirs.clone().map(|dir| {
        let disk = Arc::new(RealDisk::open(&dir).expect("a directory"));
        Log::open_with(disk, IDENTITY, 7, limits).expect("a new log")
    });
    let mut took = [Vec::new(), Vec::new()];
    for slot in 1..=COMMITS as u64 {
        let record = Record::Accepted {
            slot: Slot(slot),
            ballot: Ballot::new(1, ServerId(1)),
            value: Value::batch(vec![Command {
                text: "x".repeat(4000),
                ..message(slot)
            }]),
        };
        for (opened, took) in logs.iter_mut().zip(&mut took) {
            let started = Instant::now();
            let written = opened.writer.commit(std::slice::from_ref(&record));
            written.expect("written");
            took.push(started.elapsed());
        }
        while let Some(work) = logs[0].writer.next_maintenance() {
            work.run().expect("the disk works");
        }
    }
    for (name, mut took) in ["blank", "growing"].into_iter().zip(took) {
        took.sort_unstable();
        let at = |percentile: usize| took[COMMITS * percentile / 100].as_secs_f64() * 1e3;
        println!(
            "a commit of 4 KiB, {name} segments: p10 {:.3} ms, p50 {:.3} ms, p90 {:.3} ms",
            at(10),
            at(50),
            at(90)
        );
    }
    drop(logs);
    for dir in dirs {
        std::fs::remove_dir_all(dir).expect("removed");
    }
}

/// Runs a step in a child process, so that its memory use is measured in isolation.
fn run_subprocess(arguments: &[&str]) {
    let program = std::env::current_exe().expect("this program");
    let status = Process::new(program).args(arguments).status();
    assert!(status.expect("started").success());
}

/// Writes the log as a server would, its checkpoints included.
fn write_log(dir: &Path, messages: u64, batch: u64) {
    let disk = Arc::new(RealDisk::open(dir).expect("a directory"));
    let mut opened = Log::open(disk, IDENTITY, 7).expect("a new log");
    let mut sessions = Sessions::new();
    let ballot = Ballot::new(1, ServerId(1));
    let started = Instant::now();
    let (mut sent, mut slot, mut checkpoints) = (0, 0, 0);
    let mut longest = Duration::ZERO;
    while sent < messages {
        let mut records = Vec::new();
        for _ in 0..COMMIT_SLOTS {
            slot += 1;
            let commands = (0..batch).map(|_| {
                sent += 1;
                message(sent)
            });
            let value = Value::batch(commands.collect());
            let applied = sessions.apply(Slot(slot), &value);
            opened.history.push(Slot(slot), value.clone());
            let next = opened.history.last_index() + 1 + applied.len() as u64;
            opened.history.record_index(Slot(slot), next, &[]);
            records.push(Record::Accepted {
                slot: Slot(slot),
                ballot,
                value,
            });
        }
        records.push(Record::Chosen { upto: Slot(slot) });
        let located = opened.writer.commit(&records).expect("written");
        opened.history.located(&located);
        if opened.writer.checkpoint_is_due() {
            let checkpoint_start = Instant::now();
            let sessions = postcard::to_vec(&sessions).expect("encoded");
            let checkpoint = opened.history.checkpoint(sessions, Vec::new());
            longest = longest.max(checkpoint_start.elapsed());
            let located = opened.writer.checkpoint(checkpoint).expect("written");
            opened.history.located(&located);
            checkpoints += 1;
        }
        while let Some(work) = opened.writer.next_maintenance() {
            work.run().expect("the disk works");
        }
    }
    println!(
        "  written in {:.1} s, {checkpoints} checkpoints, each made in {:.1} ms at most, {}",
        started.elapsed().as_secs_f64(),
        longest.as_secs_f64() * 1e3,
        memory_usage(),
    );
}

fn message(number: u64) -> Command {
    Command {
        client: ClientId(number % CLIENTS),
        seq: number.div_ceil(CLIENTS),
        name: format!("user{}", number % CLIENTS),
        at_ms: 1_700_000_000_000 + number,
        text: format!("{number:0MESSAGE_BYTES$}"),
    }
}

/// Opens the log and creates the server, then reads pages of the chat.
fn open(dir: &Path) {
    let started = Instant::now();
    let disk = || Arc::new(RealDisk::open(dir).expect("a directory"));
    let opened = Log::open(disk(), IDENTITY, 7).expect("a sound log");
    let opened_in = started.elapsed();
    let start = ServerInit {
        me: ServerId(1),
        servers: 3,
        list: ServerList::founders(3),
        address: String::new(),
        first_leader: None,
        seed: 1,
        first_read: 1,
        recovered: opened.recovered,
        history: opened.history,
    };
    let server = Server::new(start, Duration::ZERO).expect("a sound log");
    let all = started.elapsed();
    println!(
        "    {:.2} s ({:.2} s to open, {:.2} s to apply), {}",
        all.as_secs_f64(),
        opened_in.as_secs_f64(),
        (all - opened_in).as_secs_f64(),
        memory_usage(),
    );
    drop((server, opened.writer, opened.unread));
    bench_pages(dir);
}

fn bench_pages(dir: &Path) {
    let disk = Arc::new(RealDisk::read_only(dir).expect("a directory"));
    let mut opened = Log::read_only(disk).expect("a sound log").expect("a log");
    let mut index = 0;
    let mut slot = Slot(1);
    while slot <= opened.history.chosen() {
        for value in opened.history.read(slot, 1 << 20).expect("a sound log") {
            index += value.commands().len() as u64;
            opened.history.record_index(slot, index + 1, &[]);
            slot = slot.next();
        }
    }
    for (label, first) in [
        ("first", 1),
        ("middle", index / 2),
        ("last", index + 1 - PAGE_MESSAGES as u64),
    ] {
        let started = Instant::now();
        let page = opened.history.messages(first, PAGE_MESSAGES, 1 << 20);
        let page = page.expect("a sound log");
        assert_eq!(page.len(), PAGE_MESSAGES);
        assert!(page[0].text.ends_with(&first.to_string()));
        let took = started.elapsed();
        println!(
            "    the {label} {PAGE_MESSAGES} messages: {:.2} ms",
            took.as_secs_f64() * 1e3
        );
    }
}

/// Formats the current and peak resident set size of the process.
fn memory_usage() -> String {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let megabytes = |name: &str| {
        let line = status.lines().find(|line| line.starts_with(name));
        let kilobytes = line.and_then(|line| line.split_whitespace().nth(1)?.parse::<u64>().ok());
        kilobytes.unwrap_or_default() / 1024
    };
    format!(
        "{} MB, at most {} MB",
        megabytes("VmRSS:"),
        megabytes("VmHWM:")
    )
}
