//! A heal ends its fault: afterwards the fault holds, delays or refuses no call.
//!
//! The fault kinds come from [`KINDS`], so a new kind fails these tests until [`case`] describes it. Every delay is far longer
//! than its fault, and longer than a client waits.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream, ToSocketAddrs, UdpSocket};
use std::time::{Duration, Instant};
use std::{env, process, thread};

use paxosctl_engine::fault::{FaultKind, HealPolicy, KINDS};
use serde_json::{Value, json};

use crate::faults::overlapping_faults::register::role;
use crate::harness::{Need, require};
use crate::support::{Workdir, wait_for_exit, wait_until};

/// The effect of a fault on the calls that begin before its heal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Calls {
    /// They wait for the heal, and then succeed.
    Held,
    /// They wait for the heal, unless they overflow a queue.
    HeldOrLost,
    /// They may fail: a lost packet or a dead process is damage, which stays.
    Damaged,
    Unaffected,
}

enum Case {
    /// The target and parameters of a fault for [`heal_probe`].
    Probe(&'static str, Calls),
    /// The kind does not fit into the probe's plan, and has a test of its own below.
    OwnTest,
    /// The reason why the kind has no heal.
    NoHeal(&'static str),
}

fn case(kind: &FaultKind) -> Case {
    use Calls::{Damaged, Held, HeldOrLost, Unaffected};
    match kind.name {
        "pause" | "hang_disk" => Case::Probe("s1", Held),
        "slow_disk" => Case::Probe("{node: s1, by: 50s}", Held),
        "monotonic_clock" => Case::Probe("{node: s1, rate: 0.01}", Held),
        "delay" => Case::Probe("{link: s1 -> s2, by: 50s}", Held),
        "reorder" => Case::Probe("{link: s1 -> s2, within: 50s}", Held),
        "bandwidth" => Case::Probe("{link: s1 -> s2, to: 1kB/s}", HeldOrLost),
        "duplicate" => Case::Probe("{link: s1 -> s2}", Unaffected),
        "clock" => Case::Probe("{node: s1, jump: -1h}", Unaffected),
        "drop" | "refuse" => Case::Probe("{link: s1 <-> s2}", Damaged),
        "fail_lookup" | "stale_lookup" => Case::Probe("s2", Damaged),
        "partition" => Case::Probe("s1 | s2", Damaged),
        "isolate" | "kill" | "stop" | "power_off" | "wipe" | "roll_back" | "flip_byte"
        | "disk_full" | "fail_fsync" | "torn_write" | "fail_read" | "fail_write"
        | "new_address" => Case::Probe("s1", Damaged),
        "reset" | "stall" | "mode" => Case::OwnTest,
        // `call_faults` tests their heals, since the probe makes no calls.
        "hold" | "silence" | "respond" => Case::OwnTest,
        "lose" => Case::NoHeal("it ends its connection at once"),
        "restart" | "do" => Case::NoHeal("it is over when its action returns"),
        "add" | "remove" | "replace" => Case::NoHeal("membership changes are permanent"),
        name => panic!("describe a fault of the kind `{name}`, or say why it has no heal"),
    }
}

/// A server whose every request sleeps, syncs a write, reads, exchanges a datagram with its peer, and connects to it. It retries
/// nothing, so whatever holds one of these steps holds the request.
#[apply(role!)]
fn heal_probe() {
    let peers = env::var("PEERS").expect("the addresses of both servers");
    let own = env::var("OWN").expect("this server's address");
    let peer = peers.split(',').find(|peer| *peer != own).expect("a peer");
    let echo = UdpSocket::bind(&own).expect("a free port");
    let [internal, external] = [7001, 7000].map(|port| TcpListener::bind(("0.0.0.0", port)));
    let serve = |mut stream: &TcpStream| -> io::Result<()> {
        for line in BufReader::new(stream).lines() {
            let request: Value = serde_json::from_str(&line?)?;
            let id = &request["id"];
            thread::sleep(Duration::from_millis(40));
            append().unwrap_or_else(|_| process::exit(2));
            let response = match call(peer) {
                Ok(()) => json!({"id": id, "type": "ok", "value": rand::random::<u64>() >> 12}),
                Err(error) => json!({"id": id, "type": "info", "error": error.to_string()}),
            };
            stream.write_all(format!("{response}\n").as_bytes())?;
        }
        Ok(())
    };
    thread::scope(|scope| {
        scope.spawn(|| internal.expect("a free port").incoming().for_each(drop));
        scope.spawn(|| {
            let mut buffer = [0; DATAGRAM_BYTES];
            while let Ok((_, from)) = echo.recv_from(&mut buffer) {
                let _ = echo.send_to(&buffer, from);
            }
        });
        for stream in external.expect("a free port").incoming().flatten() {
            scope.spawn(move || serve(&stream));
        }
    });
}

const DATAGRAM_BYTES: usize = 1200;
/// Longer than a fault, and shorter than the pause between two faults.
const PEER_TIMEOUT: Duration = Duration::from_millis(1500);

fn append() -> io::Result<()> {
    let mut log = File::options().create(true).append(true).open("log")?;
    log.write_all(&[b'x'; 600])?;
    log.sync_data()?;
    File::open("log")?.read_exact(&mut [0])
}

fn call(peer: &str) -> io::Result<()> {
    let socket = UdpSocket::bind("0.0.0.0:0")?;
    socket.set_read_timeout(Some(PEER_TIMEOUT))?;
    socket.send_to(&[0; DATAGRAM_BYTES], peer)?;
    while let Err(error) = socket.recv(&mut [0; DATAGRAM_BYTES]) {
        // The end of a pause interrupts the wait.
        if error.kind() != io::ErrorKind::Interrupted {
            return Err(error);
        }
    }
    let address = peer.to_socket_addrs()?.next().expect("an address");
    TcpStream::connect_timeout(&address, PEER_TIMEOUT).map(drop)
}

fn probe_plan(faults: &str, traffic: &str) -> String {
    require(&[Need::Disks]);
    let system = json!({
        "name": "probe",
        "servers": {
            "start": role("heal_probe"),
            "env": {"PEERS": "{servers:7001}", "OWN": "{name_or_ip}:7001"},
            "ready": {"tcp": 7000},
        },
        "clients": {"speaks": "lines"},
        "workloads": ["unique-ids"],
    });
    format!(
        "version: 1\nsystem: {system}\ncluster: {{servers: 2, clients: [ann]}}\nfaults: [{faults}]\ntraffic: [{traffic}]\n"
    )
}

fn load(at_ms: usize, lasts_ms: usize) -> String {
    format!("{{at: {at_ms}ms, for: {lasts_ms}ms, load: {{clients: 8, rate: 10/s}}}}")
}

#[derive(Debug)]
struct Call {
    began_us: u64,
    /// `None` unless it succeeded.
    ok_us: Option<u64>,
}

/// The history of a run.
struct History(Vec<Value>);

impl History {
    fn of(plan: &str) -> History {
        let workdir = Workdir::new();
        workdir.write_file("plan.yaml", plan);
        let output = workdir.run(&["run", "plan.yaml", "--out", "run"]);
        assert!([0, 4].contains(&output.code()), "{plan}{output:#?}");
        let text = fs::read_to_string(workdir.path().join("run/history.jsonl"));
        let parse = |line| serde_json::from_str(line).expect("JSON");
        History(text.expect("a history").lines().map(parse).collect())
    }

    fn calls(&self) -> Vec<Call> {
        let mut calls = BTreeMap::new();
        for line in &self.0 {
            let (id, at_us) = (line["id"].as_u64(), line["at_us"].as_u64());
            if line["type"] == "call" {
                let began_us = at_us.expect("a time");
                calls.insert(
                    id,
                    Call {
                        began_us,
                        ok_us: None,
                    },
                );
            } else if line["type"] == "return" && line["outcome"] == "ok" {
                calls.get_mut(&id).expect("a call").ok_us = at_us;
            }
        }
        calls.into_values().collect()
    }

    /// The times at which the first action of a fault began and its last action was done.
    fn span_us(&self, fault: &str) -> (u64, u64) {
        let is_own = |line: &&Value| line["type"] == "action" && line["fault"] == fault;
        let mut actions = self.0.iter().filter(is_own);
        let first = actions.clone().next().expect(fault)["at_us"].as_u64();
        let last = actions.next_back().expect(fault)["done_us"].as_u64();
        first.zip(last).expect("times")
    }

    /// What is wrong with the calls that began from about the injection of a fault until a second after its heal.
    fn objections(&self, fault: &str, expected: Calls) -> Vec<String> {
        let (injected_us, healed_us) = self.span_us(fault);
        // In real time, only the timeouts of the calls are a limit.
        let limit_us = if self.0[0]["world"] == "simulation" {
            100_000
        } else {
            u64::MAX / 2
        };
        let mut calls = self.calls();
        // The call that triggers a fault begins before it.
        let from_us = injected_us.saturating_sub(100_000);
        calls.retain(|call| (from_us..healed_us + 1_000_000).contains(&call.began_us));
        let (during, after): (Vec<_>, Vec<_>) =
            calls.iter().partition(|call| call.began_us < healed_us);
        let is_required = |call: &&&Call| match expected {
            Calls::Held | Calls::Unaffected => true,
            Calls::HeldOrLost => call.ok_us.is_some(),
            Calls::Damaged => false,
        };
        let is_late = |call: &&&Call| {
            (call.ok_us).is_none_or(|ok_us| ok_us > call.began_us.max(healed_us) + limit_us)
        };
        let late = during
            .iter()
            .filter(is_required)
            .chain(&after)
            .filter(is_late);
        let mut objections = Vec::from_iter(late.map(|call| format!("{call:?}")));
        let is_affected = |call: &&Call| {
            call.ok_us
                .is_none_or(|ok_us| ok_us > call.began_us + 200_000)
        };
        if expected != Calls::Unaffected && !during.iter().any(is_affected) {
            objections.push("the fault affected no call".to_owned());
        }
        if after.is_empty() {
            objections.push("no call followed".to_owned());
        }
        let describe = |objection| format!("{fault}, healed at {healed_us} µs: {objection}");
        objections.into_iter().map(describe).collect()
    }
}

fn assert_none(objections: &[String]) {
    assert!(objections.is_empty(), "{}", objections.join("\n"));
}

/// Injects faults of these kinds one after another, `period_ms` apart.
fn assert_heals_end(kinds: &[&FaultKind], period_ms: usize) {
    let (mut faults, mut expectations) = (Vec::new(), Vec::new());
    for kind in kinds {
        let Case::Probe(target, calls) = case(kind) else {
            continue;
        };
        let lasts = match kind.default_effect().heal_policy() {
            HealPolicy::StartsAgain => "restart_after",
            _ => "for",
        };
        let (name, at_ms) = (kind.name, faults.len() * period_ms);
        let id = format!("the-{}", name.replace('_', "-"));
        let fault_ms = at_ms + 250;
        faults.push(format!(
            "{{name: {id}, at: {fault_ms}ms, {lasts}: 500ms, {name}: {target}}}"
        ));
        expectations.push((id, calls));
    }
    let traffic = load(0, faults.len() * period_ms);
    let history = History::of(&probe_plan(&faults.join(", "), &traffic));
    let objections = expectations
        .iter()
        .flat_map(|(id, calls)| history.objections(id, *calls));
    assert_none(&Vec::from_iter(objections));
}

#[apply(fast!)]
fn every_kind_is_covered_or_has_no_heal() {
    for kind in KINDS {
        let has_heal = !kind.default_effect().is_instantaneous();
        match case(kind) {
            Case::NoHeal(reason) => assert!(!has_heal, "{kind:?} has a heal, although {reason}"),
            Case::Probe(..) | Case::OwnTest => assert!(has_heal, "{kind:?} has no heal"),
        }
    }
}

#[apply(costly!)]
#[apply(simulated!)]
fn no_kind_affects_a_call_after_its_heal() {
    assert_heals_end(KINDS, 3000);
}

/// The disk and the switch wait in other ways than in a simulation.
#[apply(slow!)]
fn a_heal_releases_syncs_and_packets_in_real_time() {
    let kinds = ["slow_disk", "delay"].map(|name| FaultKind::by_name(name).expect("a kind"));
    assert_heals_end(&kinds, 2000);
}

#[apply(costly!)]
#[apply(simulated!)]
fn a_healed_stall_holds_no_thread() {
    let fault = "{when: {reads_clock: s1, nth: 3}, for: 500ms, stall: trigger()}";
    let history = History::of(&probe_plan(fault, &load(0, 2000)));
    assert_none(&history.objections("f1", Calls::Held));
}

/// The only connection is in use during the fault. An idle connection would be reset after the heal, as documented.
#[apply(simulated!)]
fn a_healed_reset_spares_new_connections() {
    let fault = "{at: 200ms, for: 500ms, reset: {link: ann <-> servers}}";
    let traffic =
        [0, 300, 800, 1000].map(|at_ms| format!("{{at: {at_ms}ms, as: ann, generate: one}}"));
    let history = History::of(&probe_plan(fault, &traffic.join(", ")));
    assert_none(&history.objections("f1", Calls::Damaged));
}

#[apply(simulated!)]
fn a_heal_disarms_a_fault_that_never_hit() {
    let faults = ["torn_write", "fail_fsync", "disk_full"];
    let faults = faults.map(|kind| format!("{{at: 0s, restart_after: 200ms, {kind}: s1}}"));
    let history = History::of(&probe_plan(&faults.join(", "), &load(500, 500)));
    assert_none(&history.objections("f1", Calls::Unaffected));
}

#[apply(simulated!)]
fn a_heal_ends_only_its_own_share_of_a_delay() {
    for fault in [
        "slow_disk: {node: servers, by: BY}",
        "delay: {link: s1 -> s2, by: BY}",
    ] {
        let [long, short] = ["50s", "800ms"].map(|by| fault.replace("BY", by));
        let faults = format!("{{at: 0s, for: 600ms, {long}}}, {{at: 0s, for: 5s, {short}}}");
        let traffic = "{at: 100ms, as: ann, generate: one}";
        let plan = probe_plan(&faults, traffic);
        let calls = History::of(&plan).calls();
        // The delay hits the datagram and then the connection.
        let expected_ms = if fault.starts_with("delay") {
            1600
        } else {
            800
        };
        let took_ms = calls[0]
            .ok_us
            .map(|ok_us| (ok_us - calls[0].began_us) / 1000);
        let is_expected = |took_ms| (expected_ms..expected_ms + 100).contains(&took_ms);
        assert!(took_ms.is_some_and(is_expected), "{fault}: {calls:?}");
    }
}

/// A sync that is held when the traffic ends would otherwise fail the final reads.
#[apply(simulated!)]
fn the_final_heal_releases_a_sync() {
    require(&[Need::Disks]);
    let system = crate::faults::overlapping_faults::register::description();
    let workdir = Workdir::new();
    let plan = format!(
        "version: 1\nsystem: {system}\ncluster: {{servers: 1}}\nsettle: 2s\n\
         traffic: [{{at: 0s, for: 1s, load: {{clients: 1, rate: 10/s, keys: 1, mix: {{write: 1}}}}}}]\n\
         faults: [{{at: 500ms, slow_disk: {{node: s1, by: 1m}}}}]\nexpect: {{traffic: {{during: 0, after: 0}}}}\n"
    );
    workdir.write_file("plan.yaml", &plan);
    workdir.run(&["run", "plan.yaml"]).expect_code(0);
}

#[apply(slow!)]
fn a_heal_releases_maelstrom_messages() {
    require(&[Need::Python]);
    let node = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/support/maelstrom/node.py"
    );
    let plan = format!(
        "version: 1\nsystem: {{maelstrom: \"'{node}' echo\"}}\nworkload: echo\ncluster: {{servers: 1}}\ntraffic: [{}]\n\
         faults: [{{at: 250ms, for: 500ms, delay: {{link: clients -> n0, by: 50s}}}}]\n",
        load(0, 1500)
    );
    assert_none(&History::of(&plan).objections("f1", Calls::Held));
}

/// Runs the chat under a fault that holds ann's message. Her later attempts are dropped, so only a release delivers it.
fn assert_chat_is_released(fault: &str, options: &[&str]) {
    let plan = format!(
        "version: 1\ncluster: {{servers: 1, clients: [ann, bob]}}\n\
         traffic: [{{at: 0s, as: ann, say: first}}, {{at: 400ms, as: ann, say: held, seen_by: [bob], within: 3500ms}}, {{at: 4s, as: bob, say: last}}]\n\
         faults:\n\
         - {{at: 300ms, for: 900ms, {fault}}}\n\
         - {{at: 1s, drop: {{link: ann -> s1, kinds: [request], side: send}}}}\n"
    );
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", &plan);
    let result = workdir
        .run(&[&["run", "plan.yaml", "--report=json"], options].concat())
        .json();
    let checks = result["checks"].as_array().expect("checks");
    let seen_by = checks.iter().find(|check| check["property"] == "seen-by");
    assert_eq!(
        seen_by.expect("a check")["outcome"],
        "holds",
        "{fault}: {seen_by:#?}"
    );
}

const CHAT_FAULTS: [&str; 5] = [
    "slow_disk: {node: s1, by: 50s}",
    "mode: {s1: \"r:50\"}",
    "delay: {link: ann -> s1, kinds: [request], by: 50s}",
    "delay: {link: ann -> s1, kinds: [request], by: 50s, side: receive}",
    "reorder: {link: ann -> s1, kinds: [request], within: 50s}",
];

#[apply(fast!)]
fn the_simulated_chat_holds_nothing_after_a_heal() {
    for fault in CHAT_FAULTS {
        assert_chat_is_released(fault, &["--sim", "--no-shrink"]);
    }
}

#[apply(slow!)]
fn the_processes_of_the_chat_hold_nothing_after_a_heal() {
    for fault in &CHAT_FAULTS[..test_settings::sample_or_all(3, CHAT_FAULTS.len())] {
        assert_chat_is_released(fault, &[]);
    }
}

/// Heals wait for a server of the chat that is starting, so the server must not wait for the heal.
#[apply(slow!)]
fn a_server_of_the_chat_restarts_on_a_hung_disk() {
    let plan = format!(
        "version: 1\ncluster: {{servers: 1}}\ntraffic: [{}]\nfaults:\n\
         - {{at: 300ms, for: 1s, slow_disk: {{node: s1, by: 1m}}}}\n\
         - {{at: 600ms, kill: s1, restart_after: 100ms}}\n",
        load(0, 2000)
    );
    let (_, healed_us) = History::of(&plan).span_us("f1");
    assert!(healed_us < 20_000_000, "healed at {healed_us} µs");
}

#[apply(slow!)]
fn a_manual_heal_releases_a_sync() {
    require(&[Need::Disks]);
    let workdir = Workdir::new();
    let system = json!({
        "version": 1,
        "servers": {"start": "sh -c 'echo ready; exec sleep 600'", "ready": {"prints": "ready"}, "count": 1},
        "clients": {"run": "true"},
    });
    workdir.write_file("idle.yaml", &system.to_string());
    let run = |line: &str| workdir.run(&Vec::from_iter(line.split(' ')));
    run("up -d idle.yaml --disk breakable").expect_code(0);
    run("slow-disk s1 --by 1m").expect_code(0);
    let began = Instant::now();
    let mut sync = workdir.command(&["exec", "s1", "--", "sh", "-c", "touch begun; sync begun"]);
    let sync = sync.spawn().expect("paxosctl starts");
    let begun = workdir.path().join(".paxosctl/clusters/idle/s1/data/begun");
    wait_until("the sync begins", || begun.exists().then_some(()));
    run("heal").expect_code(0);
    wait_for_exit(sync).expect_code(0);
    let took = began.elapsed();
    run("down").expect_code(0);
    assert!(took < Duration::from_secs(60), "{took:?}");
}
