//! The library reads the files of 819984cc without loss: what it writes of them reads as the same value, and it understands what they encode.

use std::fs;
use std::path::{Path, PathBuf};

use paxosctl::internal::FaultRecord;
use paxosctl_engine::plan::{Plan, emit};
use paxosctl_engine::saved::history::{HistoryWriter, Line};
use paxosctl_engine::saved::result::RunResult;
use serde_json::Value;

use super::unpack_release;

/// Eleven single runs, four of a series and one of an exploration.
const SAVED_RUNS: usize = 16;

/// The files with this name anywhere below `dir`.
fn files_named(dir: &Path, name: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            found.extend(files_named(&path, name));
        } else if path.ends_with(name) {
            found.push(path);
        }
    }
    found
}

/// The path and text of each stored file with this name.
fn stored(name: &str, count: usize) -> Vec<(String, String)> {
    let workdir = unpack_release("819984cc");
    let files = files_named(workdir.path(), name);
    assert_eq!(files.len(), count, "{files:?}");
    let read = |file: &PathBuf| fs::read_to_string(file).expect("a stored file");
    let files = files.iter();
    files
        .map(|it| (it.display().to_string(), read(it)))
        .collect()
}

fn assert_same_json(written: &[u8], stored: &str, file: &str) {
    let written: Value = serde_json::from_slice(written).expect("JSON");
    let stored: Value = serde_json::from_str(stored).expect("JSON");
    assert!(
        written == stored,
        "{file}\nstored:  {stored}\nwritten: {written}"
    );
}

#[apply(fast!)]
fn plans_survive_a_round_trip() {
    for (file, text) in stored("plan.json", SAVED_RUNS) {
        let plan = Plan::from_json(text.as_bytes()).expect(&file);
        assert_eq!(
            Plan::from_json(plan.to_json().as_bytes()).expect(&file),
            plan
        );
    }
}

/// Removes the typed fields that the stored result lacks, and that the reader derives from its texts.
fn remove_derived(written: &mut Value, stored: &Value) {
    const DERIVED: [&str; 5] = ["cause", "kind", "plan_line", "storage_note", "title"];
    match written {
        Value::Object(fields) => fields.retain(|name, value| {
            remove_derived(value, &stored[name]);
            stored.get(name).is_some() || !DERIVED.contains(&name.as_str())
        }),
        Value::Array(items) => {
            for (index, item) in items.iter_mut().enumerate() {
                remove_derived(item, &stored[index]);
            }
        }
        _ => {}
    }
}

#[apply(fast!)]
fn results_are_written_as_stored() {
    for (file, text) in stored("result.json", SAVED_RUNS) {
        let result = RunResult::from_json(&text).expect(&file);
        let mut written = serde_json::to_value(&result).expect("JSON");
        remove_derived(&mut written, &serde_json::from_str(&text).expect("JSON"));
        assert_same_json(written.to_string().as_bytes(), &text, &file);
    }
}

#[apply(fast!)]
fn history_lines_survive_a_round_trip() {
    for (file, text) in stored("history.jsonl", SAVED_RUNS) {
        for stored in text.lines() {
            // A run's own reader and writer bypass serde for some lines.
            let mut writer = HistoryWriter::new(Vec::new());
            let line = Line::read(stored.as_bytes()).expect("a line");
            writer.write(&line).expect("written");
            let written = writer.finish().expect("flushed");
            assert_eq!(Line::read(&written).expect(&file), line);
        }
    }
}

#[apply(fast!)]
fn manual_fault_records_survive_a_round_trip() {
    let (file, text) = &stored("faults.jsonl", 1)[0];
    assert_eq!(text.matches(r#""type":"break""#).count(), 6);
    for stored in text.lines() {
        let record = FaultRecord::from_json(stored.as_bytes()).expect(file);
        let written = serde_json::to_vec(&record).expect("JSON");
        assert_eq!(
            serde_json::from_slice::<FaultRecord>(&written).expect(file),
            record
        );
    }
}

/// For each saved run, YAML that only a reader which decodes the stored settings can produce.
const SETTINGS: [(&str, &[&str]); 6] = [
    (
        "roles",
        &[
            "meta: {count: 1, clients: false, ",
            "data: {count: 4, shard_size: 2, after: meta, ",
            "of: data, per: shard}",
            r#"env: {"LOG": "debug"}"#,
            r#"env: {"APP": "test"}"#,
            "survives: {faults: [pause, network], spare: majority}",
            "pause: meta}",
            r#"pause: "random(1) of data""#,
            r#"pause: "follower of data.2""#,
            r#"partition: "leader of data.1 | rest""#,
            "pause: leader(k0)",
        ],
    ),
    (
        "triggers",
        &[
            r#"{prints: {any: "served 2"}}, for: 100ms, name: first, pause: trigger()"#,
            r#"{prints: {leader: "served 6"}}"#,
            r#"{prints: {follower: "served"}}"#,
            r#"{syncs: {any: "*.wal"}, stage: before, nth: 3, from: 2s}"#,
            r#"{prints: {s1: "served"}, probability: 50%, from: first}"#,
            "{acked: 3, from: 1s}",
        ],
    ),
    ("random", &["lasts: 200ms, port: [7000, 9000..9010]}"]),
    (
        "container",
        &[
            r#"mounts: {"/scratch": ":tmpfs", "/www/x": ":text:42:ro"}"#,
            r#"service: "web""#,
            r#"restart_policy: "on-failure:3""#,
            "health: {interval: 1s, timeout: 2s, retries: 4}",
            r#"post_start: [{run: "cat /www/x"}]"#,
            r#"extra_hosts: {"seed": [172.20.0.11]}"#,
            r#"domainname: "example.test""#,
            "networks: [819984cc_back]",
            r#"publish: ["17000:7000"]"#,
            r#"local_image: {names: ["kv:dev"], build: "make image"}"#,
        ],
    ),
    (
        "login",
        &[
            "extra_addresses: [172.21.0.11], port: 7001",
            r#"user: "app", database: "shop", env: {"PGAPPNAME": "test"}"#,
            r#"tls: {server_name: "kv.local"}"#,
        ],
    ),
    ("kafka", &["consumers: subscribe, aborts: 20%"]),
];

/// A round trip alone would also pass if the reader kept an encoded setting as an opaque string.
#[apply(fast!)]
fn stored_plans_keep_their_settings() {
    let workdir = unpack_release("819984cc");
    for (run, settings) in SETTINGS {
        let json = fs::read(workdir.path().join(format!("runs/{run}/plan.json")));
        let json = json.expect("a plan");
        let plan = Plan::from_json(&json).expect(run);
        let yaml = emit::yaml(&plan);
        for setting in settings {
            assert!(yaml.contains(setting), "no `{setting}` in\n{yaml}");
        }
    }
}
