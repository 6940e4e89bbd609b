//! Minimal histories on both sides of the line between an anomaly and what Kafka allows.

use serde_json::{Value as Json, json};

use super::evidence;
use crate::external::import::{self, Request};
use crate::saved::result::{RunResult, Verdict};
use crate::system::Claim;
use crate::workload::{Model, Workload};

/// A history of sequential operations. Sends and final reads use the partition `k0`.
#[derive(Default)]
struct Script {
    events: Vec<Json>,
    process: u64,
}

impl Script {
    fn op(mut self, mut event: Json, request: Json, outcome: &str, response: Json) -> Script {
        for (kind, value) in [("invoke", request), (outcome, response)] {
            event["process"] = self.process.into();
            event["time_ns"] = (self.events.len() * 1_000_000).into();
            event["type"] = kind.into();
            event["value"] = value;
            self.events.push(event.clone());
        }
        self.process += u64::from(outcome == "info");
        self
    }

    fn send(self, value: u64, offset: Option<i64>) -> Script {
        let event = json!({"f": "send", "key": "k0"});
        self.op(event, value.into(), "ok", json!([offset, value]))
    }

    fn unknown_send(self, value: u64) -> Script {
        let event = json!({"f": "send", "key": "k0"});
        self.op(event, value.into(), "info", value.into())
    }

    fn txn(self, outcome: &str, steps: Json) -> Script {
        self.op(json!({"f": "txn"}), steps.clone(), outcome, steps)
    }

    fn poll(self, binding: &str, records: Json) -> Script {
        let request = json!({binding: ["k0", "k1"]});
        let response = json!({binding: ["k0", "k1"], "records": records});
        self.op(json!({"f": "poll"}), request, "ok", response)
    }

    fn read(self, server: &str, records: Json, next: u64, end: u64) -> Script {
        let event = json!({"f": "read", "key": "k0", "final": true, "server": server});
        let page = json!({"from": 0, "records": records, "next": next, "end": end});
        self.op(event, Json::Null, "ok", page)
    }

    /// Adds a complete final read of `k1`.
    fn other_log(self, records: Json, end: u64) -> Script {
        let event = json!({"f": "read", "key": "k1", "final": true});
        let page = json!({"from": 0, "records": records, "next": end, "end": end});
        self.op(event, Json::Null, "ok", page)
    }

    /// Adds a complete final read of these values, at offsets from 0.
    fn log(self, values: &[u64]) -> Script {
        let records = (0..).zip(values).map(|(at, value)| json!([at, value]));
        let end = values.len() as u64;
        self.read("s1", records.collect(), end, end)
    }

    fn check(self) -> RunResult {
        let text: String = self
            .events
            .iter()
            .map(|event| format!("{event}\n"))
            .collect();
        let request = Request::new(Workload::Planned(Model::Stream), Claim::AtLeastOnce);
        let checked = import::check(&mut text.as_bytes(), &request);
        checked.expect("a valid history").result
    }

    #[track_caller]
    fn assert_violates(self, wanted: &[&str]) -> RunResult {
        let result = self.check();
        assert_eq!(result.violated().collect::<Vec<_>>(), wanted);
        assert_eq!(result.verdict == Verdict::Pass, wanted.is_empty());
        result
    }

    #[track_caller]
    fn assert_inconclusive(self, check: &str, reason: &str) {
        let result = self.check();
        assert_eq!(result.verdict, Verdict::Inconclusive);
        let found = evidence(&result, check);
        assert!(found.contains(reason), "{found}");
    }
}

fn script() -> Script {
    Script::default()
}

#[test]
fn no_send_lands_below_a_record_that_was_already_stored() {
    let acked = || script().send(1, Some(1));
    let polled = script()
        .unknown_send(1)
        .poll("assign", json!({"k0": [[1, 1]]}));
    let both = json!([["send", "k0", 1], ["send", "k0", 2]]);
    for history in [
        acked().unknown_send(2),
        acked().send(2, None),
        polled.send(2, Some(0)),
        script().txn("info", both),
    ] {
        history.log(&[2, 1]).assert_violates(&["reordered"]);
    }
}

#[test]
fn a_send_without_an_acknowledged_offset_may_land_late() {
    for first in [script().unknown_send(1), script().send(1, None)] {
        let history = first.send(2, None).send(3, Some(1));
        history.log(&[2, 3, 1]).assert_violates(&[]);
    }
}

#[test]
fn a_partial_read_loses_only_the_records_that_it_passes_over() {
    let history = || {
        script()
            .send(1, Some(0))
            .send(2, Some(1))
            .send(3, Some(2))
            .log(&[1, 2, 3])
    };
    let behind = history()
        .read("s2", json!([[0, 1]]), 1, 3)
        .assert_violates(&[]);
    assert_eq!(
        evidence(&behind, "lost"),
        "3 acknowledged records; 1 final read stopped short of the end"
    );
    for (records, next) in [(json!([[1, 2]]), 2), (json!([[1, 2], [2, 3]]), 3)] {
        let hole = history()
            .read("s2", records, next, 3)
            .assert_violates(&["lost"]);
        let checks = format!("{:?}", hole.checks);
        assert!(
            checks.contains("1 at offset 0 of k0 was acknowledged"),
            "{checks}"
        );
    }
}

#[test]
fn a_received_copy_stays_at_its_offset() {
    let history = || {
        script()
            .send(1, Some(0))
            .poll("assign", json!({"k0": [[0, 1], [1, 1]]}))
    };
    history().log(&[1, 1]).assert_violates(&[]);
    history().log(&[1]).assert_violates(&["offsets"]);
}

#[test]
fn a_negative_offset_is_refused() {
    let history = script().send(1, Some(-1)).send(2, Some(-1)).log(&[1, 2]);
    history.assert_inconclusive("offsets", "use null");
}

#[test]
fn transactions_that_all_fail_are_inconclusive() {
    let failing = |steps: fn(u64) -> Json| {
        let start = script().send(1, Some(0));
        (10..20)
            .fold(start, |history, value| history.txn("fail", steps(value)))
            .log(&[1])
    };
    failing(|value| json!([["send", "k0", value]]))
        .assert_inconclusive("aborted-read", "none of 10 transactions committed");
    failing(|value| json!([["send", "k0", value], ["abort"]])).assert_violates(&[]);
}

#[test]
fn a_partition_that_reaches_no_consumer_is_inconclusive() {
    let values: Vec<u64> = (0..10).collect();
    let starved = |binding: &str| {
        let event = json!({"f": "send", "key": "k1"});
        let mut history = script().op(event, json!(7), "ok", json!([0, 7]));
        for &value in &values {
            history = history.send(value, Some(value as i64));
        }
        history = history.poll(binding, json!({"k1": [[0, 7]]}));
        for _ in 0..20 {
            history = history.poll(binding, json!({}));
        }
        let event = json!({"f": "read", "key": "k1", "final": true});
        let page = json!({"from": 0, "records": [[0, 7]], "next": 1, "end": 1});
        history.op(event, Json::Null, "ok", page).log(&values)
    };
    starved("subscribe").assert_inconclusive("poll-skip", "none of 21 polls of k0");
    // An assigned consumer may have started at the end of the log.
    starved("assign").assert_violates(&[]);
}

#[test]
fn a_completion_that_differs_from_its_invocation_is_indeterminate() {
    let start = || script().send(1, Some(0)).send(2, Some(1));
    let send = json!({"f": "send", "key": "k0"});
    let other_value = start().op(send, json!(3), "ok", json!([2, 4]));
    other_value.log(&[1, 2, 4]).assert_violates(&["invented"]);

    let steps = json!([["send", "k0", 3], ["send", "k1", 4]]);
    let first = json!(["send", "k0", [2, 3]]);
    for results in [
        json!([first]),
        json!([first, ["send", "k1", [0, 5]]]),
        json!([first, ["send", "k2", [0, 4]]]),
        json!([first, ["poll", {"assign": ["k1"], "records": {}}]]),
    ] {
        let history = start().op(json!({"f": "txn"}), steps.clone(), "ok", results);
        let torn = history.log(&[1, 2, 3]).other_log(json!([]), 0);
        assert_eq!(torn.assert_violates(&["lost"]).traffic.unknown, 1);
    }
}

#[test]
fn a_read_that_precedes_the_evidence_of_a_commit_loses_nothing() {
    const LATE: &str = "1 committed record may have taken effect after the final reads";
    let start = || script().send(1, Some(0)).send(2, Some(1));
    let between_reads = || {
        start()
            .txn("info", json!([["send", "k0", 3], ["send", "k1", 4]]))
            .log(&[1, 2])
            .other_log(json!([[0, 4]]), 1)
    };
    between_reads().assert_inconclusive("lost", LATE);
    between_reads().log(&[1, 2, 3]).assert_violates(&[]);
    between_reads().log(&[1, 2]).assert_violates(&["lost"]);

    let unknown = || start().unknown_send(3);
    unknown().log(&[1, 2]).log(&[1, 2, 3]).assert_violates(&[]);
    let vanished = unknown().log(&[1, 2, 3]).log(&[1, 2]);
    vanished.assert_violates(&["lost"]);
    let passed_over = unknown().read("s1", json!([[0, 1], [1, 2]]), 3, 3);
    passed_over.log(&[1, 2, 3]).assert_violates(&["lost"]);

    let acked_later = start().log(&[1, 2]).send(3, Some(2));
    acked_later.assert_inconclusive("lost", LATE);
}

#[test]
fn polls_count_as_reads() {
    let polled = json!([["poll", {"assign": ["k0"], "records": {}}]]);
    let poll = json!([["poll", {"assign": ["k0"]}]]);
    let history = script()
        .send(1, Some(0))
        .send(2, Some(1))
        .poll("assign", json!({"k0": [[0, 1], [1, 2]]}))
        .op(json!({"f": "txn"}), poll, "ok", polled);
    let traffic = history.log(&[1, 2]).check().traffic;
    assert_eq!((traffic.sent, traffic.acked, traffic.reads), (2, 2, 2));
}
