//! Exports synthetic histories and checks the exported form.

use paxosctl_faults::ServerId;
use paxosctl_judge::linearizability::{Budget, ModelKind, Verdict, import, judge};
use paxosctl_node::event::Event;
use paxosctl_node::ids::ClientId;

use super::as_log::as_log;
use super::write;
use crate::chat::check::support::{TestHistory, node};
use crate::chat::history::ChatHistory;
use crate::saved::history::{self, export::Format};

fn build_history(story: &TestHistory) -> ChatHistory {
    let mut builder = crate::chat::history::HistoryBuilder::default();
    for line in &story.lines {
        builder.add(line.clone()).expect("a line");
    }
    builder.finish().expect("a history")
}

/// A message, a kill, a message that is never acknowledged, and a read.
fn story() -> TestHistory {
    let mut story = TestHistory::new(3);
    story.say("ann", "say \"hi\"\n");
    let fault = story.kill(&["s3"]);
    story.say_unacked("bob", "lost");
    story.start(&fault, &["s3"]);
    let client = ClientId(1);
    let requested_us = story.now_us + 1_000;
    story.lines.push(node(
        requested_us,
        "ann",
        Event::ReadAsked { client, id: 1 },
    ));
    story.lines.push(node(
        requested_us + 2_000,
        "ann",
        Event::ReadDone {
            client,
            id: 1,
            length: 1,
            server: ServerId(2),
        },
    ));
    story
}

fn exported(history: &ChatHistory, format: Format) -> String {
    let mut out = Vec::new();
    write(history, format, &mut out).expect("a vector takes everything");
    String::from_utf8(out).expect("UTF-8")
}

fn verdict(parsed: &ChatHistory) -> Verdict {
    let budget = Budget {
        bytes: 1 << 20,
        give_up: &|| false,
    };
    let verdict = judge(&as_log(parsed), &budget).verdict;
    for format in [Format::Edn, Format::JsonLines] {
        let text = exported(parsed, format);
        let history = import(text.as_bytes(), ModelKind::Log, 1 << 20).expect("a history");
        assert_eq!(judge(&history, &budget).verdict, verdict, "{text}");
    }
    verdict
}

#[test]
fn edn_has_jepsen_format() {
    let edn = exported(&build_history(&story()), Format::Edn);
    let lines: Vec<&str> = edn.lines().collect();
    let ann = r#":client "ann", :session "0000000000000001""#;
    let bob = r#":client "bob", :session "0000000000000002""#;
    let fault = r#":fault "f1", :planned "kill s3""#;
    let text = r#""say \"hi\"\n""#;
    assert_eq!(
        lines,
        [
            format!(
                "{{:index 0, :time 100000000, :process 0, :type :invoke, :f :append, :value \
                 {text}, {ann}}}"
            ),
            format!(
                "{{:index 1, :time 104000000, :process 0, :type :ok, :f :append, :value {text}, \
                 :position 1, {ann}, :server \"s1\"}}"
            ),
            format!(
                "{{:index 2, :time 200000000, :process :nemesis, :type :info, :f :kill, :value \
                 [\"s3\"], {fault}}}"
            ),
            format!(
                "{{:index 3, :time 205000000, :process :nemesis, :type :info, :f :kill, :value \
                 [\"s3\"], {fault}, :effect [{{:change \"exited\", :node \"s3\", :status \
                 \"signal 9\"}}]}}"
            ),
            format!(
                "{{:index 4, :time 300000000, :process 1, :type :invoke, :f :append, :value \
                 \"lost\", {bob}}}"
            ),
            format!(
                "{{:index 5, :time 400000000, :process :nemesis, :type :info, :f :start, :value \
                 [\"s3\"], {fault}}}"
            ),
            format!(
                "{{:index 6, :time 401000000, :process 0, :type :invoke, :f :read, :value nil, \
                 {ann}}}"
            ),
            format!(
                "{{:index 7, :time 403000000, :process 0, :type :ok, :f :read, :value 1, {ann}, \
                 :server \"s2\"}}"
            ),
            format!(
                "{{:index 8, :time 405000000, :process :nemesis, :type :info, :f :start, :value \
                 [\"s3\"], {fault}, :effect [{{:change \"started\", :node \"s3\", :pid 200}}]}}"
            ),
            format!(
                "{{:index 9, :time 405000000, :process 1, :type :info, :f :append, :value \
                 \"lost\", {bob}}}"
            ),
        ]
    );
}

#[test]
fn json_lines_match_edn() {
    let history = build_history(&story());
    let json = exported(&history, Format::JsonLines);
    let lines: Vec<serde_json::Value> = json
        .lines()
        .map(|line| serde_json::from_str(line).expect("JSON"))
        .collect();
    assert_eq!(lines.len(), exported(&history, Format::Edn).lines().count());
    assert_eq!(
        lines[1],
        serde_json::json!({
            "index": 1, "time_ns": 104_000_000, "process": 0, "type": "ok", "f": "append",
            "value": "say \"hi\"\n", "position": 1, "client": "ann",
            "session": "0000000000000001", "server": "s1",
        })
    );
    assert_eq!(lines[2]["process"], "nemesis");
    assert_eq!(lines[3]["effect"][0]["status"], "signal 9");
    assert_eq!(lines[6]["value"], serde_json::Value::Null);
    assert_eq!(lines[7]["value"], 1);
}

#[test]
fn exported_history_can_be_checked() {
    assert_eq!(verdict(&build_history(&story())), Verdict::Linearizable);
    // The indeterminate message may be in the log; a third cannot.
    for (length, expected) in [
        (2, Verdict::Linearizable),
        (0, Verdict::NotLinearizable),
        (3, Verdict::NotLinearizable),
    ] {
        let mut story = story();
        for line in &mut story.lines {
            if let history::Line::Node {
                what: Event::ReadDone { length: read, .. },
                ..
            } = line
            {
                *read = length;
            }
        }
        assert_eq!(verdict(&build_history(&story)), expected, "{length}");
    }
}

#[test]
fn concurrent_messages_get_different_processes() {
    let mut story = TestHistory::new(3);
    story.say_unacked("ann", "one");
    story.say("ann", "two");
    story.say("ann", "three");
    let edn = exported(&build_history(&story), Format::Edn);
    let process = |text: &str, kind: &str| {
        let line = edn
            .lines()
            .find(|line| line.contains(&format!(":type :{kind},")) && line.contains(text))
            .expect("the line");
        line.split(":process ").nth(1).expect("a process")[..1].to_string()
    };
    assert_eq!(process("one", "invoke"), "0");
    assert_eq!(process("two", "invoke"), "1");
    // The process number is reused, but that of the indeterminate message never is.
    assert_eq!(process("three", "invoke"), "1");
    assert_eq!(process("one", "info"), "0");
}
