//! Disk faults in external systems, injected interactively or by a plan, and graceful stops with a custom signal.
//!
//! Each server is a shell that counts its starts in a file, and syncs nothing unless a test does.

use std::fs;

use crate::harness::{Need, require};
use crate::support::{Output, Workdir, wait_for_exit, wait_until};

const COUNTER: &str = r#"
version: 1
name: counter
servers:
  start: |
    sh -c 'echo life >> lives; trap "exit 5" INT; trap "" TERM; echo ready; while :; do sleep 0.02; done'
  ready: {prints: ready}
  stop: SIGINT
clients: {run: "true"}
"#;

/// A working directory with `counter.yaml`. Stops its cluster on drop.
struct Fixture(Workdir);

impl Drop for Fixture {
    fn drop(&mut self) {
        self.0.run(&["down", "--all"]);
    }
}

impl Fixture {
    fn new() -> Fixture {
        require(&[Need::Disks]);
        let workdir = Workdir::new();
        workdir.write_file("counter.yaml", COUNTER);
        Fixture(workdir)
    }

    #[track_caller]
    fn run(&self, line: &str, code: i32) -> Output {
        let output = self.0.run(&line.split(' ').collect::<Vec<_>>());
        output.expect_code(code);
        output
    }

    /// Runs a command and asserts its exit code and that stderr contains `expected`.
    #[track_caller]
    fn expect_stderr(&self, line: &str, code: i32, expected: &str) {
        let text = self.run(line, code).stderr;
        assert!(text.contains(expected), "{line}: {text}");
    }

    /// Number of starts recorded on the server's disk.
    #[track_caller]
    fn start_count(&self, node: &str) -> usize {
        let starts = self.run(&format!("exec {node} -- cat lives"), 0).stdout;
        starts.lines().count()
    }

    fn is_down(&self, node: &str) -> bool {
        let ps = self.run("ps", 0).stdout;
        let mut rows = ps.lines().map(|line| line.split_whitespace());
        rows.any(|mut row| row.next() == Some(node) && row.next() == Some("down"))
    }
}

#[apply(costly!)]
fn file_filter_limits_a_fault_to_matching_files() {
    let fixture = Fixture::new();
    fixture.run("up counter.yaml -d --disk breakable", 0);
    fixture.run("exec s1 -- mkdir wal", 0);
    fixture.run("exec s1 -- cp lives wal/1.blk", 0);
    fixture.run("disk-full s1 --file wal", 0);
    fixture.run("exec s1 -- cp lives wal/2.blk", 1);
    fixture.run("exec s1 -- cp lives other", 0);
    fixture.run("heal", 0);
    fixture.run("fail-fsync s1 --file *.blk", 0);
    fixture.run("exec s1 -- sync other", 0);
    fixture.run("exec s1 -- sync wal/1.blk", 1);
    fixture.run("heal", 0);
    fixture.expect_stderr("flip-byte s1 --file *.blk", 0, "wal/1.blk byte");
    fixture.expect_stderr("wipe s1 --file wal/1*", 0, "wal/1.blk removed");
    fixture.run("restart s1", 0);
    fixture.run("restart s1", 0);
    assert_eq!(fixture.start_count("s1"), 3);
    fixture.expect_stderr("roll-back s1 --file lives", 0, "lives rolled back");
    fixture.run("restart s1", 0);
    assert_eq!(fixture.start_count("s1"), 2);
    fixture.run("exec s1 -- ls other wal/2.blk", 0);
    fixture.run("exec s1 -- ls wal/1.blk", 2);
    let again = fixture.run("plan export", 0).stdout;
    assert!(
        again.contains(r#"flip_byte: {node: s1, file: "*.blk"}"#),
        "{again}"
    );
}

#[apply(fast!)]
fn power_off_roll_back_flip_byte_and_wipe() {
    let fixture = Fixture::new();
    fixture.run("up counter.yaml -d --disk breakable", 0);
    fixture.run("restart s1", 0);
    assert_eq!(fixture.start_count("s1"), 2);
    let lost = "power_off s1 → s1 (signal 9, then 5 unsynced bytes of lives lost)";
    fixture.expect_stderr("power-off s1", 0, lost);
    assert!(fixture.is_down("s1"));
    fixture.expect_stderr("heal", 0, "s1 (started)");
    assert_eq!(fixture.start_count("s1"), 2);

    fixture.run("restart s2", 0);
    fixture.run("restart s2", 0);
    fixture.expect_stderr("roll-back s2 --restart-after 10ms", 0, "rolled back");
    assert_eq!(fixture.start_count("s2"), 2);
    fixture.expect_stderr("flip-byte s2 --where start", 0, "lives byte");
    fixture.expect_stderr("wipe s3", 0, "s3 (signal 9, then 5 bytes removed)");
    fixture.run("restart s3", 0);
    assert_eq!(fixture.start_count("s3"), 1);

    fixture.run("plan export -o again.yaml", 0);
    fixture.run("validate again.yaml", 0);
    let again = fs::read_to_string(fixture.0.path().join("again.yaml")).expect("a file");
    for part in [
        " power_off: s1, restart_after: ",
        " roll_back: s2, restart_after: ",
        " flip_byte: {node: s2, where: start}}",
        " wipe: s3, restart_after: ",
    ] {
        assert!(again.contains(part), "{part}: {again}");
    }
}

#[apply(slow!)]
fn disk_faults_take_effect_on_the_next_io() {
    let fixture = Fixture::new();
    fixture.run("up counter.yaml -d --disk breakable", 0);
    fixture.expect_stderr("slow-disk s1 --by 1m", 0, "(applied)");
    let sync = "sync lives >/dev/null 2>&1 &";
    fixture.0.run(&["exec", "s1", "--", "sh", "-c", sync]);
    fixture.expect_stderr("kill s1", 0, "s1 (signal 9)");
    fixture.expect_stderr("heal", 0, "s1 (started)");
    fixture.expect_stderr("torn-write s3", 0, "s3 did not write to disk yet");
    fixture.expect_stderr("disk-full s2 --after 1KiB --for 10ms", 0, "(applied)");
    let ps = fixture.run("ps", 0).stdout;
    assert!(
        ps.contains("torn_write s3") && !ps.contains("disk_full"),
        "{ps}"
    );
    // The server may exit before the command returns, so ignore the exit code.
    fixture
        .0
        .run(&["exec", "s3", "--", "sh", "-c", "echo more >> words"]);
    wait_until("s3 is ended by its disk", || {
        fixture.is_down("s3").then_some(())
    });
    fixture.expect_stderr("ps", 0, "s3 is down after a manual fault");
    fixture.expect_stderr("heal", 0, "heal all → s3 (started)");
    // The torn write happens only once.
    fixture.run("exec s3 -- touch words", 0);
    assert!(!fixture.is_down("s3"));
    assert!(!fixture.run("ps", 0).stdout.contains("DISK FAULT"));
}

#[apply(slow!)]
fn io_faults_last_until_the_heal() {
    let fixture = Fixture::new();
    fixture.run("up counter.yaml -d --disk breakable", 0);
    fixture.expect_stderr("fail-write s1", 0, "s1 did not exit");
    fixture.run("exec s1 -- cp lives copy", 1);
    fixture.run("heal", 0);
    fixture.run("exec s1 -- cp lives copy", 0);
    fixture.run("hang-disk s1", 0);
    fixture.run("heal", 0);
    let plan = fixture.run("plan export", 0).stdout;
    assert!(
        plan.contains("fail_write: s1") && plan.contains("hang_disk: s1"),
        "{plan}"
    );
}

#[apply(fast!)]
fn disk_faults_need_a_breakable_disk() {
    let fixture = Fixture::new();
    // A server that stops slowly, but within the stop timeout.
    let slow = COUNTER.replace("exit 5", "sleep 1.2; exit 5");
    fixture.0.write_file("counter.yaml", &slow);
    fixture.run("up counter.yaml -d", 0);
    fixture.expect_stderr("power-off s1", 2, "--disk breakable");
    fixture.expect_stderr("slow-disk s1 --by 5ms", 2, "--disk breakable");
    assert!(!fixture.is_down("s1"));
    // The server ignores SIGTERM.
    fixture.expect_stderr("stop s1", 0, "stop s1 → s1 (exit 5)");
    fixture.run("down", 0);
    // The stored data is still there after switching to a breakable disk.
    fixture.run("up counter.yaml -d --disk breakable", 0);
    assert_eq!(fixture.start_count("s1"), 2);
}

/// A server that exits one second after an fsync failure, and a client that generates IDs without the server.
const EXITS_AFTER_FSYNC_ERROR: &str = r#"
version: 1
name: late
system:
  version: 1
  name: late
  servers:
    start: "sh -c 'echo up > up; echo up; while sync up; do sleep 0.01; done; sleep 1; exit 7'"
    ready: {prints: up}
  clients: {run: "sh {here}/client.sh"}
  workloads: [unique-ids]
cluster: {servers: 1}
traffic: [{at: 0s, for: 2500ms, load: {clients: 1, rate: 20/s}}]
faults: [{at: 500ms, fail_fsync: s1, restart_after: 200ms}]
"#;
const CLIENT: &str = r#"echo '{"type":"ready"}'
while read -r line; do
  id=${line#*:}; id=${id%\}}
  echo "{\"id\":${id%%,*},\"type\":\"ok\",\"value\":${id%%,*}}"
done
"#;

#[apply(fast!)]
fn server_may_exit_after_its_disk_fault_is_healed() {
    require(&[Need::Disks]);
    let workdir = Workdir::new();
    workdir.write_file("late.yaml", EXITS_AFTER_FSYNC_ERROR);
    workdir.write_file("client.sh", CLIENT);
    let run = workdir.run(&["run", "late.yaml"]);
    let text = &run.expect_code(0).stdout;
    assert!(text.contains("exit 7"), "{text}");
}

/// A server that keeps running after an fsync failure, but stores nothing until it is restarted.
const HANGS_AFTER_FSYNC_ERROR: &str = r#"
version: 1
system:
  servers:
    start: |
      sh -c 'paxosctl serve {ip}:7000 python3 -S {here}/set.py & echo up
      while echo up >> up; sync up; do sleep 0.01; done; kill -STOP $!; sleep 1000'
    ready: {tcp: 7000}
  clients: {speaks: lines}
  workloads: [set]
cluster: {servers: 1}
traffic: [{at: 0s, for: 2500ms, load: {clients: 1, rate: 20/s, mix: {add: 1}}}]
faults:
  - {at: 500ms, fail_fsync: s1, restart_after: 200ms}
  - {at: 2s, power_off: s1, restart_after: 100ms}
"#;

#[apply(slow!)]
fn aftermath_of_a_failed_fsync_is_reported() {
    require(&[Need::Disks, Need::Python]);
    let workdir = Workdir::new();
    workdir.write_file("sulks.yaml", HANGS_AFTER_FSYNC_ERROR);
    workdir.write_file("set.py", include_str!("../support/set.py"));
    let run = workdir
        .shell("paxosctl run sulks.yaml --report json")
        .spawn();
    let text = wait_for_exit(run.expect("it starts")).stdout;
    let warning = "if s1 still took part: a write failed there, and no restart followed";
    assert!(text.contains(warning), "{text}");
    assert!(
        text.contains("of them left unwritten by a failed sync"),
        "{text}"
    );
}
