//! A real run's history, edited as if a server had lost state: the logs still agree, and `paxosctl check` names exactly
//! the violated invariant.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::harness::{Need, require};
use crate::support::{Output, Workdir};

/// The leader is killed under load, and a follower later.
const PLAN: &str = "\
version: 1
name: forgetful
seed: 7
cluster: {servers: 3, first_leader: s1, clients: [ann]}
traffic:
  - {at: 100ms, as: ann, say: one}
  - {at: 200ms, for: 6s, load: {clients: 4, rate: 100/s, bytes: 16}}
faults:
  - {at: 1500ms, kill: s1, restart_after: 500ms}
  - {at: 3s, kill: s3, restart_after: 500ms}
settle: 10s
";

/// Edits the protocol events of a run and checks it again. `change` receives the server's name, the event's 1-based
/// ordinal among that server's events of its kind, and the event. It returns the number of copies to write.
fn recheck(
    workdir: &Workdir,
    original: &str,
    change: impl Fn(&str, u64, &mut Value) -> usize,
) -> Output {
    let mut counts = std::collections::BTreeMap::new();
    let mut changed = 0;
    let lines: Vec<String> = original
        .lines()
        .flat_map(|line| {
            let mut value: Value = serde_json::from_str(line).expect("JSON");
            let kind = value["what"]["event"].as_str().unwrap_or("").to_owned();
            let node = value["node"].as_str().unwrap_or("").to_owned();
            let count = counts.entry((node.clone(), kind.clone())).or_insert(0);
            *count += 1;
            let before = value.clone();
            let copies = change(&node, *count, &mut value["what"]);
            if copies == 1 && (value == before || kind.is_empty()) {
                return vec![line.to_owned()];
            }
            changed += 1;
            vec![value.to_string(); copies]
        })
        .collect();
    assert!(changed > 0, "nothing was changed");
    fs::write(
        workdir.path().join("run/history.jsonl"),
        lines.join("\n") + "\n",
    )
    .expect("written");
    workdir.run(&["check", "run", "--verbose"])
}

/// The properties that the table of checks lists as violated.
fn violated(output: &Output) -> Vec<String> {
    let rows = output.stdout.lines().filter_map(|line| {
        let mut words = line.split_whitespace();
        let property = words.next()?;
        let is_row = line.starts_with(' ') && words.any(|word| word == "VIOLATED");
        is_row.then(|| property.to_owned())
    });
    // Ignore follow-on violations: a slot with an edited acceptance may lack its quorum.
    let consequences = ["chosen-majority", "ack-majority"];
    rows.filter(|property| property.contains(|ch: char| ch.is_ascii_lowercase()))
        .filter(|property| !consequences.contains(&property.as_str()))
        .collect()
}

#[apply(slow!)]
fn forgotten_acceptor_state_is_detected_although_logs_agree() {
    let workdir = Workdir::new();
    workdir.write_file("plan.yaml", PLAN);
    let run = workdir.run(&["run", "plan.yaml", "--out", "run"]);
    run.expect_code(0);
    let original = fs::read_to_string(workdir.path().join("run/history.jsonl")).expect("a history");

    type Tampering = fn(&str, u64, &mut Value) -> usize;
    let forgotten: [(&str, Tampering, &[&str]); 6] = [
        (
            "its promise, over a restart",
            |node, number, what| {
                if node == "s3" && number == 2 && what["event"] == "recovered" {
                    what["promised"] = json!({"round": 0, "server": 0});
                }
                1
            },
            &["ballots"],
        ),
        (
            "everything that it accepted and knew as chosen",
            |node, number, what| {
                if node == "s3" && number == 2 && what["event"] == "recovered" {
                    what["accepted"] = json!([]);
                    what["chosen"] = json!(0);
                }
                1
            },
            &["acceptances-kept", "chosen-index"],
        ),
        (
            "that it led in a ballot before",
            |_, _, what| {
                if what["event"] == "leading" && what["ballot"]["round"] == 1 {
                    return 2;
                }
                1
            },
            &["ballots"],
        ),
        (
            "whose promises it had counted",
            |_, _, what| {
                if what["event"] == "leading" && what["ballot"]["round"] == 1 {
                    what["promised_by"] = json!([1, 1]);
                }
                1
            },
            &["promises"],
        ),
        (
            "what was proposed in a slot",
            |node, number, what| {
                if node == "s2" && number == 5 && what["event"] == "accepted" {
                    what["digest"] = json!(7);
                }
                1
            },
            &["one-value"],
        ),
        (
            "with which disk it had voted",
            |node, number, what| {
                if node == "s3" && number == 2 && what["event"] == "recovered" {
                    what["incarnation"] = json!(7);
                }
                1
            },
            &["voters"],
        ),
    ];
    for (what, change, properties) in forgotten {
        let output = recheck(&workdir, &original, change);
        output.expect_code(1);
        let footer = output
            .stdout
            .split_once("\nVIOLATED  ")
            .map(|(_, footer)| footer);
        let first = footer
            .and_then(|footer| footer.lines().nth(1))
            .unwrap_or_default();
        assert!(
            first.contains("history: history.jsonl was modified after the run"),
            "{}",
            output.stdout
        );
        assert_eq!(violated(&output), properties, "{what}\n{}", output.stdout);
        let agreement = output
            .stdout
            .lines()
            .find(|line| line.contains("agreement"));
        let holds = agreement.is_some_and(|line| line.contains("holds"));
        assert!(holds, "the logs agree: {}", output.stdout);
    }
}

/// Tampers with the history of an external system: once with whitespace only, once with a different response.
#[apply(fast!)]
fn tampered_history_of_an_external_system_is_detected() {
    require(&[Need::Python]);
    let workdir = Workdir::new();
    let node = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/support/maelstrom/node.py");
    let node = node.to_str().expect("a path");
    let test = [
        "maelstrom",
        "test",
        "-w",
        "echo",
        "--bin",
        node,
        "--node-count",
        "1",
    ];
    let more = ["--time-limit", "1", "--rate", "40", "--fast", "--", "echo"];
    workdir.run(&[&test[..], &more].concat()).expect_code(0);
    let run = workdir.path().join(".paxosctl/runs/node-echo/latest");
    let recheck = || workdir.run(&["check", run.to_str().expect("a path")]);
    recheck().expect_code(0);

    let path = run.join("history.jsonl");
    let original = fs::read_to_string(&path).expect("a history");
    let response = original.lines().find(|line| line.contains("\"return\""));
    let response = response.expect("an answer");
    let expected = "\n  history: history.jsonl was modified after the run";
    let other = response.replace("Please echo ", "Please echo 7");
    assert_ne!(response, other);
    for (changed, code) in [
        // This edit is no violation, so only the file's checksum reveals it.
        (original.replace(response, &format!("{response} ")), 4),
        (original.replace(response, &other), 1),
    ] {
        fs::write(&path, changed).expect("written");
        let output = recheck();
        output.expect_code(code);
        assert!(output.stdout.contains(expected), "{}", output.stdout);
    }
}
