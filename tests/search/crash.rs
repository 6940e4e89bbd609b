//! Crash-consistency testing: `paxosctl crash` finds the bugs planted in a write-ahead log (WAL), and passes the
//! correct version and the chat's own WAL.

mod causes;
mod idle;
mod lag;
mod queues;

use std::io::stdin;
use std::path::Path;
use std::sync::Arc;

use paxosctl_engine::system::BuiltIn;
use paxosctl_faults::ServerId;
use paxosctl_node::ids::{Ballot, ClientId, Slot};
use paxosctl_node::io::RealDisk;
use paxosctl_node::value::{Command, Value};
use paxosctl_node::wal::{Identity, Log, LogLimits, Record};
use serde_json::{Value as Json, json};

use crate::harness::{Need, ROLE_FLAG, require};
use crate::support::Workdir;

/// By default a search starts four hosts per core, which starves the tests that run concurrently.
pub const JOBS: &str = "--jobs=2";

/// Explores all crash states of the store in `tests/search/crash/log.py`. Returns the exit code and the `power-cuts` check.
///
/// The recording has one checkpoint, which precedes the kill.
fn crash_test_flaw(fault: &str) -> (i32, Json) {
    require(&[Need::Python]);
    let store = format!("python3 -S {{here}}/log.py {fault}");
    crash_test_store(&store, (2, "3500ms"), "2250ms", fault == "nothing")
}

/// Explores all crash states of any store that `paxosctl serve` can run, recorded at `rate` operations per second
/// for `lasts`, and killed at `kill_at`.
fn crash_test_store(
    store: &str,
    (rate, lasts): (u32, &str),
    kill_at: &str,
    is_correct: bool,
) -> (i32, Json) {
    require(&[Need::Disks]);
    let workdir = Workdir::new();
    workdir.write_file("log.py", include_str!("crash/log.py"));
    let plan = format!(
        "version: 1
system:
  servers:
    start: \"paxosctl serve {{ip}}:7000 {store}\"
    stop: SIGTERM
    ready: {{tcp: 7000}}
  clients: {{speaks: lines}}
  workloads: [set]
cluster: {{servers: 1}}
traffic: [{{at: 0s, for: {lasts}, load: {{clients: 2, rate: {rate}/s, mix: {{add: 1}}}}}}]
faults: [{{at: {kill_at}, kill: s1, restart_after: 10ms}}]
"
    );
    workdir.write_file("log.yaml", &plan);
    let source = match is_correct {
        true => record(&workdir, "log.yaml"),
        false => "log.yaml",
    };
    let arguments = [
        "crash", source, "--seed", "1", "--report", "json", "--for", "10m", JOBS,
    ];
    let output = workdir.run(&arguments);
    let result: Json = serde_json::from_str(&output.stdout)
        .unwrap_or_else(|error| panic!("{error}: {}", output.stderr));
    assert_ne!(output.code(), 4, "{}", result["reasons"]);
    let mut checks = result["checks"].as_array().expect("checks").iter();
    let cuts = checks.find(|check| check["property"] == "power-cuts");
    (output.code(), cuts.expect("a check").clone())
}

/// Saves a recording and returns its directory. The search of a saved recording ends with its last crash state, whereas a
/// correct system would be recorded again until the time is over.
fn record(workdir: &Workdir, system: &str) -> &'static str {
    workdir.run(&[
        "crash", system, "--seed", "1", "--for", "1ms", "--out", "saved", JOBS,
    ]);
    "saved"
}

/// The first two lines of the first violation: the symptom, and the minimal loss that causes it.
fn first_violation(fault: &str) -> (String, String) {
    let (code, cuts) = crash_test_flaw(fault);
    assert_eq!((code, &cuts["outcome"]), (1, &"violated".into()), "{cuts}");
    let message = cuts["violations"][0]["message"].as_str().expect("a text");
    let mut lines = message.lines().map(str::to_owned);
    let mut line = || lines.next().expect("two lines");
    (line(), line())
}

#[apply(slow!)]
fn correct_wal_survives_every_crash_state() {
    let (code, cuts) = crash_test_flaw("nothing");
    assert_eq!((code, &cuts["outcome"]), (0, &"holds".into()), "{cuts}");
}

#[apply(slow!)]
fn missing_fsync_loses_acknowledged_writes() {
    require(&[Need::AllTests]);
    let (symptom, minimal_loss) = first_violation("no-sync");
    assert!(symptom.starts_with("lost: "), "{symptom}");
    // The loss may include a new file's name, if a state that keeps the name would be rarer.
    assert!(minimal_loss.contains("write log."), "{minimal_loss}");
}

#[apply(slow!)]
fn rename_before_fsync_may_leave_an_empty_file() {
    require(&[Need::AllTests]);
    let (symptom, minimal_loss) = first_violation("wrong-order");
    assert!(symptom.starts_with("does not start: "), "{symptom}");
    assert!(
        minimal_loss.contains("write checkpoint 0+"),
        "{minimal_loss}"
    );
}

#[apply(costly!)]
fn missing_directory_fsync_loses_acknowledged_writes() {
    let (symptom, minimal_loss) = first_violation("no-sync-of-the-directory");
    assert!(symptom.starts_with("lost: "), "{symptom}");
    assert!(
        minimal_loss.contains("rename checkpoint.new to checkpoint"),
        "{minimal_loss}"
    );
}

#[apply(slow!)]
fn silent_loss_is_reported_before_startup_failure() {
    require(&[Need::AllTests]);
    let (_, cuts) = crash_test_flaw("wrong-order no-sync");
    let violations = cuts["violations"].as_array().expect("violations");
    let kinds = violations.iter().filter_map(|one| {
        let (kind, _) = one["message"].as_str()?.split_once(':')?;
        Some(kind)
    });
    // An add that was pending at the kill and read later may also violate linearizability.
    let kinds = kinds.filter(|kind| *kind != "linearizable");
    assert_eq!(kinds.collect::<Vec<_>>(), ["lost", "does not start"]);
}

#[apply(slow!)]
fn crash_during_read_reports_the_signal() {
    require(&[Need::AllTests]);
    let (_, cuts) = crash_test_flaw("dies-of-a-leftover");
    let message = cuts["violations"][0]["message"].as_str().expect("a text");
    assert!(message.contains("; s1 exited (exit 137)\n"), "{message}");
    assert!(message.contains("python3 ended: signal 9"), "{message}");
}

#[apply(slow!)]
fn kill_only_failure_is_not_blamed_on_power_loss() {
    require(&[Need::AllTests]);
    let (_, minimal_loss) = first_violation("removes-first");
    assert!(
        minimal_loss.starts_with("no power loss is needed: "),
        "{minimal_loss}"
    );
}

#[apply(costly!)]
fn plan_without_faults_is_recorded_in_full() {
    require(&[Need::Disks, Need::Python]);
    let workdir = Workdir::new();
    let plan = "version: 1
system: sqlite
cluster: {servers: 1}
traffic: [{at: 0s, for: 8s, load: {clients: 1, rate: 10/s}}]
";
    workdir.write_file("slow.yaml", plan);
    let output = workdir.run(&["crash", "slow.yaml", "--for", "100ms", JOBS]);
    let kill = output.stdout.lines().find(|line| line.contains("kill all"));
    let mut words = kill.into_iter().flat_map(str::split_whitespace);
    let injected_s = words.find_map(|word| word.parse::<f64>().ok());
    assert!(
        injected_s.is_some_and(|injected_s| injected_s > 5.0),
        "{kill:?}"
    );
}

/// A set stored in the chat's WAL, with small segments so that there are many files.
#[apply(role!)]
fn log_role() {
    let identity = Identity {
        cluster: 1,
        server: ServerId(1),
        servers: 1,
    };
    let limits = LogLimits {
        first_segment_bytes: 4 << 10,
        segment_bytes: 4 << 10,
        checkpoint_bytes: 4 << 10,
        ..LogLimits::default()
    };
    let disk = Arc::new(RealDisk::open(Path::new("log")).expect("a directory"));
    let mut log = Log::open_with(disk, identity, 1, limits).expect("a sound log");
    let indexed = log.history.take_sessions();
    let indexed = indexed.map_or(0, |(slot, _)| slot.0);
    for slot in indexed + 1..=log.history.chosen().0 {
        log.history.record_index(Slot(slot), slot + 1, &[]);
    }
    println!("{}", json!({"type": "ready"}));
    for line in stdin().lines() {
        let request: Json = serde_json::from_str(&line.expect("text")).expect("an operation");
        let mut response = json!({"id": request["id"], "type": "ok"});
        if request["f"] == "add" {
            let slot = log.history.chosen().next();
            let value = Value::batch(vec![Command {
                client: ClientId(1),
                seq: slot.0,
                name: "ann".into(),
                at_ms: 0,
                text: format!("{:>400}", request["value"]),
            }]);
            let ballot = Ballot::new(1, ServerId(1));
            log.history.push(slot, value.clone());
            log.history.record_index(slot, slot.0 + 1, &[]);
            let accepted = Record::Accepted {
                slot,
                ballot,
                value,
            };
            let chosen = Record::Chosen { upto: slot };
            let located = log.writer.commit(&[accepted, chosen]).expect("written");
            log.history.located(&located);
            if log.writer.checkpoint_is_due() {
                let checkpoint = log.history.checkpoint(Vec::new(), Vec::new());
                let located = log.writer.checkpoint(checkpoint).expect("written");
                log.history.located(&located);
            }
            while let Some(work) = log.writer.next_maintenance() {
                work.run().expect("the disk works");
            }
        } else {
            let values = log.history.read(Slot(1), usize::MAX).expect("read");
            let texts = values.iter().flat_map(Value::commands);
            let numbers =
                texts.map(|command| command.text.trim().parse::<u64>().expect("a number"));
            response["value"] = numbers.collect();
        }
        println!("{response}");
    }
}

/// The kill and the restart fall between two writes.
#[apply(fast!)]
fn chat_wal_with_few_writes_survives_every_crash_state() {
    assert_chat_wal_survives(1, "2500ms");
}

#[apply(costly!)]
fn chat_wal_survives_every_crash_state() {
    assert_chat_wal_survives(5, "2s");
}

fn assert_chat_wal_survives(rate: u32, kill_at: &str) {
    let program = std::env::current_exe().expect("this program");
    let store = format!("{} {ROLE_FLAG} log_role", program.display());
    let (code, cuts) = crash_test_store(&store, (rate, "5s"), kill_at, true);
    assert_eq!((code, &cuts["outcome"]), (0, &"holds".into()), "{cuts}");
}

#[apply(slow!)]
fn chat_is_crash_tested_like_an_external_system() {
    require(&[Need::AllTests, Need::Disks]);
    let workdir = Workdir::new();
    let plan = "version: 1
system: system.yaml
cluster: {servers: 1}
traffic: [{at: 0s, for: 2s, load: {clients: 1, rate: 3/s}}]
faults: [{at: 1s, kill: s1, restart_after: 10ms}]
";
    workdir.write_file("system.yaml", BuiltIn::CHAT.text);
    workdir.write_file("short.yaml", plan);
    let saved = record(&workdir, test_settings::sample_or_all("short.yaml", "chat"));
    let output = workdir.run(&["crash", saved, "--seed", "1", "--for", "10m", JOBS]);
    let stdout = &output.expect_code(0).stdout;
    assert!(stdout.contains(" crash states tested, plus "), "{stdout}");
}
