//! Clock skew in external systems, injected by a plan or by the `clock` command.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::Value as Json;

use crate::harness::{Need, require, skip, unavailable};
use crate::support::{Output, Workdir};

/// A system with idle servers. The tests read their clocks through `exec`.
const IDLE_SYSTEM: &str = r#"
version: 1
name: teller
servers:
  start: "sh -c 'echo ready; exec sleep 1000'"
  ready: {prints: ready}
clients: {run: "true"}
"#;

/// A working directory with `teller.yaml`. Stops its cluster on drop.
struct Fixture(Workdir);

impl Drop for Fixture {
    fn drop(&mut self) {
        self.0.run(&["down", "--all"]);
    }
}

impl Fixture {
    fn new() -> Fixture {
        require(&[Need::Hosts]);
        let workdir = Workdir::new();
        workdir.write_file("teller.yaml", IDLE_SYSTEM);
        Fixture(workdir)
    }

    #[track_caller]
    fn run(&self, line: &str) -> Output {
        let output = self.0.run(&line.split(' ').collect::<Vec<_>>());
        output.expect_code(0);
        output
    }

    /// Hours by which the clock of `server` is ahead of the clock of `of`.
    #[track_caller]
    fn hours_ahead(&self, server: &str, of: &str) -> i64 {
        let time = |server: &str| -> i64 {
            let text = self.run(&format!("exec {server} -- date +%s")).stdout;
            text.trim().parse().expect("a number")
        };
        let (one, other) = (time(server), time(of));
        (one - other + 1800).div_euclid(3600)
    }
}

#[apply(fast!)]
fn injected_clock_skew_survives_a_restart() {
    let fixture = Fixture::new();
    fixture.run("up teller.yaml -d");
    assert_eq!(fixture.hours_ahead("s2", "s1"), 0);
    let stderr = fixture.run("clock s2 --jump +3h").stderr;
    assert!(stderr.contains("clock jumped by +10800 s"), "{stderr}");
    assert_eq!(fixture.hours_ahead("s2", "s1"), 3);
    fixture.run("restart s2");
    assert_eq!(fixture.hours_ahead("s2", "s1"), 3);
    fixture.run("clock s2 --jump -4h");
    assert_eq!(fixture.hours_ahead("s2", "s1"), -1);
    let ps = fixture.run("ps").stdout;
    assert!(ps.contains("clock s2 jump +10800s"), "{ps}");
    fixture.run("heal");
    assert_eq!(fixture.hours_ahead("s2", "s1"), 0);
    let stderr = fixture.run("clock s2 --jump +30y").stderr;
    assert!(stderr.contains(" s (10950 days)"), "{stderr}");
    assert_eq!(fixture.hours_ahead("s2", "s1"), 30 * 365 * 24);
    let stderr = fixture.run("clock s3 --rate -600ppm").stderr;
    assert!(stderr.contains("clock ran at 0.9994"), "{stderr}");
}

/// The store prints the time at which each element arrived, by its own clock.
const PLAN: &str = r#"
version: 1
system:
  servers:
    start: "paxosctl serve {ip}:7000 python3 -S {here}/set.py"
    ready: {tcp: 7000}
  clients: {speaks: lines}
  workloads: [set]
cluster: {servers: 1, clocks: {s1: -2h}}
traffic: [{at: 0s, for: 8s, load: {clients: 1, rate: 20/s, mix: {add: 1}}}]
faults: [{when: {acked: 3}, for: 3s, clock: {node: s1, jump: +5h}}]
"#;

#[apply(slow!)]
fn plan_sets_initial_skew_and_clock_faults() {
    let fixture = Fixture::new();
    fixture.0.write_file("plan.yaml", PLAN);
    require(&[Need::Python]);
    fixture
        .0
        .write_file("set.py", include_str!("../support/set.py"));
    let output = fixture.run("run plan.yaml --report json");
    let result: Json = serde_json::from_str(&output.stdout).expect("JSON");
    let fault = &result["faults"][0];
    assert_eq!(fault["effect"], "s1: clock jumped by +18000 s", "{fault}");
    assert!(output.stdout.contains("file timestamps keep the true time"));
    let text = fixture
        .0
        .path()
        .join(".paxosctl/runs/latest/nodes/s1/output.log");
    let text = std::fs::read_to_string(text).expect("text");
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("a time");
    let times = text.lines().filter_map(|line| line.parse::<i64>().ok());
    let mut hours: Vec<i64> = times
        .map(|time| (time - now.as_secs() as i64 + 1800).div_euclid(3600))
        .collect();
    hours.dedup();
    assert_eq!(hours, [-2, 3, -2], "{text}");
}

/// Writes a static i386 executable that exits at once, or sleeps forever. Skips the test if the kernel cannot run it.
pub fn write_32_bit_program(path: &Path, sleeps: bool) {
    const BASE: u32 = 0x0804_8000;
    const HEADERS: u32 = 52 + 32;
    let write = |path: &Path, call: u8| {
        let (machine, flags, code) = if cfg!(target_arch = "aarch64") {
            // mov r7, call; mov r0, 0; svc 0; b back
            let code = [
                0xe3a0_7000 | u32::from(call),
                0xe3a0_0000,
                0xef00_0000,
                0xeaff_fffb,
            ];
            (40, 0x0500_0000, code.map(u32::to_le_bytes).concat())
        } else {
            // mov eax, call; xor ebx, ebx; int 0x80; jmp back
            (
                3,
                0,
                vec![0xb8, call, 0, 0, 0, 0x31, 0xdb, 0xcd, 0x80, 0xeb, 0xf5],
            )
        };
        let size = HEADERS + code.len() as u32;
        let identity = [u32::from_le_bytes(*b"\x7fELF"), 0x01_01_01, 0, 0];
        let header = [
            machine << 16 | 2,
            1,
            BASE + HEADERS,
            52,
            0,
            flags,
            32 << 16 | 52,
            1,
            0,
        ];
        let segment = [1, 0, BASE, BASE, size, size, 5, 4096];
        let words = identity.into_iter().chain(header).chain(segment);
        let bytes: Vec<u8> = words.flat_map(u32::to_le_bytes).chain(code).collect();
        let source = path.with_extension("bytes");
        fs::write(&source, bytes).expect("a file");
        fs::set_permissions(&source, PermissionsExt::from_mode(0o755)).expect("a mode");
        crate::support::copy_program(&source, path);
    };
    let (exit, pause) = (1, 29);
    let probe = path.with_extension("probe");
    write(&probe, exit);
    if !Command::new(probe)
        .status()
        .is_ok_and(|status| status.success())
    {
        // Many ARM processors cannot run them.
        let give_up = if cfg!(target_arch = "aarch64") {
            skip
        } else {
            unavailable
        };
        give_up("a kernel that runs 32-bit programs");
    }
    write(path, if sleeps { pause } else { exit });
}

/// Its store has a 32-bit sidecar.
const WITH_SIDECAR: &str = r#"
version: 1
system:
  servers:
    start: "paxosctl serve {ip}:7000 sh -c '{here}/sidecar & exec python3 -S {here}/set.py'"
    ready: {tcp: 7000}
  clients: {speaks: lines}
  workloads: [set]
cluster: {servers: 1}
traffic: [{at: 0s, for: 2s, load: {clients: 1, rate: 50/s, mix: {add: 1}}}]
faults: [{at: 500ms, for: 500ms, clock: {node: s1, jump: +15d}}]
"#;

#[apply(slow!)]
fn a_program_that_keeps_the_true_time_is_named_beside_the_fault() {
    let fixture = Fixture::new();
    require(&[Need::Python]);
    write_32_bit_program(&fixture.0.path().join("sidecar"), true);
    fixture.0.write_file("plan.yaml", WITH_SIDECAR);
    fixture
        .0
        .write_file("set.py", include_str!("../support/set.py"));
    let output = fixture.run("run plan.yaml --report json");
    let result: Json = serde_json::from_str(&output.stdout).expect("JSON");
    let effect = result["faults"][0]["effect"].as_str().expect("text");
    assert!(effect.starts_with("s1: clock jumped by +"), "{effect}");
    let gap = "(15 days), s1: `sidecar` is not skewed: it is a 32-bit program";
    assert!(effect.ends_with(gap), "{effect}");
}

#[apply(fast!)]
fn a_skew_that_misses_the_server_is_noticed() {
    let lan = crate::support::hosts::Lan::new(1);
    let mut spec = lan.spec(1);
    spec.has_clock = true;
    write_32_bit_program(&spec.dir.join("server"), true);
    let mut host = paxosctl_hosts::Host::start(&lan.network, &spec).expect("a host");
    crate::support::hosts::shell(&mut host, &spec.dir, "./server; true");
    crate::support::wait_until("the server is found", || {
        host.clock_coverage().misses_server.then_some(())
    });
}
