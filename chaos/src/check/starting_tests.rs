//! Tests of faults that hit a restarted server before it is ready.

use std::path::Path;

use serde_json::{Value, json};

use crate::external::{check::judge, read};
use crate::plan;
use crate::report::TerminalStyle;
use crate::saved::result::{FaultRow, Outcome, RunResult, Verdict};

/// A run of ten seconds in which a load writes and reads all the time, s3 is killed at 1 s and started at 2 s. `more`
/// holds the lines of other faults and of s3's readiness.
fn run(faults: &str, more: Vec<Value>) -> RunResult {
    let plan = format!(
        "version: 1\nsystem: etcd\ncluster: {{servers: 3}}\ntraffic: [{{at: 0s, for: 9s, load: \
         {{clients: 1}}}}]\nfaults:\n  - {{at: 1s, kill: s3, restart_after: 1s}}\n{faults}"
    );
    let plan = plan::parse(Path::new("plan.yaml"), &plan).expect("a plan");
    let mut lines = vec![
        json!({"type": "phase", "at_us": 0, "phase": "run"}),
        act("f1", "break", 1_000, "kill", "exited"),
        act("f1", "heal", 2_000, "start", "started"),
        json!({"type": "phase", "at_us": 9_000_000, "phase": "heal"}),
        json!({"type": "phase", "at_us": 9_100_000, "phase": "converged"}),
        json!({"type": "phase", "at_us": 9_200_000, "phase": "final_reads"}),
    ];
    for number in 0..95 {
        let (at_us, id) = (number * 100_000 + 7, (1_u64 << 32) + number * 2);
        let call = |at_us, id, f| {
            json!({"type": "call", "at_us": at_us, "id": id, "client": "load1", "process": 0, "f": f, "key": "x",
                "value": (f == "write").then_some(number)})
        };
        let completion = |at_us, id, value: Option<u64>| json!({"type": "return", "at_us": at_us, "id": id, "outcome": "ok", "value": value});
        lines.push(call(at_us, id, "write"));
        lines.push(completion(at_us + 900, id, None));
        lines.push(call(at_us + 40_000, id + 1, "read"));
        lines.push(completion(at_us + 40_900, id + 1, Some(number)));
    }
    lines.extend(more);
    lines.sort_by_key(|line| line["at_us"].as_u64());
    lines.insert(
        0,
        json!({"type": "run", "version": 4, "plan": "plan", "seed": 1, "servers": ["s1", "s2", "s3"],
            "clients": ["load1"], "command": "", "system": "etcd"}),
    );
    lines.push(json!({"type": "end", "at_us": 10_000_000, "interrupted": false}));
    let text: Vec<String> = lines.iter().map(Value::to_string).collect();
    let history = read(text.join("\n").as_bytes()).expect("a history");
    judge(&history, &plan)
}

/// An action on s3 that takes half a millisecond.
fn act(fault: &str, step: &str, at_ms: u64, action: &str, change: &str) -> Value {
    json!({"type": "action", "at_us": at_ms * 1_000, "done_us": at_ms * 1_000 + 500, "fault": fault, "firing": 1,
        "step": step, "planned": format!("{action} s3"), "resolved": ["s3"], "action": {action: {"nodes": ["s3"]}},
        "changes": [{"change": change, "node": "s3", "status": "signal 9", "pid": 7}], "error": null})
}

/// Partitions s3 away, dropping packets in both directions.
fn cut(at_ms: u64, until_ms: u64) -> Vec<Value> {
    let line = |step, at_ms: u64, rules: Value, generation| {
        json!({"type": "action", "at_us": at_ms * 1_000, "done_us": at_ms * 1_000 + 500, "fault": "f2", "firing": 1,
            "step": step, "planned": "partition s3 | rest", "resolved": ["s3->s1", "s1->s3"],
            "action": {"links": {"rules": rules}}, "error": null,
            "changes": [{"change": "links", "node": "s1", "generation": generation}]})
    };
    let rule = json!({"id": "f2", "from": "s1", "to": "s3", "kinds": [], "on": "send", "probability": 1.0,
        "what": "drop"});
    vec![
        line("break", at_ms, json!([rule]), 1),
        line("heal", until_ms, json!([]), 2),
        json!({"type": "hits", "at_us": at_ms * 1_000 + 900, "generation": 1, "rule": "f2",
            "links": [["s1->s3", 4]]}),
    ]
}

fn readiness(at_ms: u64, is_ready: bool) -> Value {
    json!({"type": "readiness", "at_us": at_ms * 1_000, "server": "s3", "is_ready": is_ready})
}

const WIDE: TerminalStyle = TerminalStyle {
    width: None,
    colour: false,
};

const CUT: &str = "  - {at: 3s, for: 1s, partition: \"s3 | rest\"}\n";

fn readiness_of(row: &FaultRow) -> (Option<u64>, bool) {
    (row.ready_us, row.never_ready.is_empty())
}

#[test]
fn a_server_is_back_when_it_is_ready() {
    let result = run("", vec![readiness(2_000, false), readiness(6_000, true)]);
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reasons);
    assert_eq!(readiness_of(&result.faults[0]), (Some(3_999_500), true));
    let rendered = result.tables(WIDE);
    assert!(rendered.contains("4.00 s"), "{rendered}");

    let result = run("", vec![readiness(2_000, false)]);
    assert_eq!(readiness_of(&result.faults[0]), (None, false));
    let rendered = result.tables(WIDE);
    assert!(rendered.contains("never ready"), "{rendered}");
    assert!(rendered.contains(" s3       starting "), "{rendered}");
    // Earlier versions did not record readiness.
    assert_eq!(readiness_of(&run("", Vec::new()).faults[0]), (None, true));
}

#[test]
fn a_cut_of_a_starting_server_counts_if_it_hits_packets_meanwhile() {
    let run_with = |from_ms, until_ms, ready_ms| {
        let mut lines = cut(from_ms, until_ms);
        lines.extend([readiness(2_000, false), readiness(ready_ms, true)]);
        run(CUT, lines)
    };
    let result = run_with(3_000, 4_000, 6_000);
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reasons);
    // All of its hits are from the time when s3 was down.
    let result = run_with(1_500, 4_000, 6_000);
    assert_eq!(result.verdict, Verdict::Inconclusive);
    assert_eq!(
        result.reason_texts(),
        ["faults-bit: f2 (partition s3 | rest): it affected no running server: s3 was down"]
    );
    assert!(!result.faults[1].bit);
    // The server became ready during the partition, or before it.
    for ready_ms in [3_500, 2_500] {
        let result = run_with(3_000, 4_000, ready_ms);
        assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reasons);
    }
    // A refused connection counts, since a server connects while it starts.
    let refused = CUT.replace("partition: \"s3 | rest\"", "refuse: {link: \"s1 -> s3\"}");
    let lines = cut(3_000, 4_000).into_iter().map(|line| {
        let line = line.to_string().replace("\"drop\"", "\"refuse\"");
        serde_json::from_str(&line).expect("JSON")
    });
    let lines = lines.chain([readiness(2_000, false), readiness(6_000, true)]);
    let result = run(&refused, lines.collect());
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reasons);
    // Likewise for a server that is down.
    let result = run_with(1_200, 1_800, 2_100);
    let problem = result.faults[1].problem.as_deref();
    assert_eq!(problem, Some("it affected no running server: s3 was down"));
}

#[test]
fn kill_of_a_starting_server_is_labelled() {
    let faults = "  - {at: 3s, kill: s3, restart_after: 1s}\n";
    let result = run(
        faults,
        vec![
            readiness(2_000, false),
            act("f2", "break", 3_000, "kill", "exited"),
            act("f2", "heal", 4_000, "start", "started"),
            readiness(4_000, false),
            readiness(7_000, true),
        ],
    );
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reasons);
    let [first, second] = &result.faults[..] else {
        panic!("two faults");
    };
    assert_eq!(first.effect, "s3 terminated: signal 9");
    assert_eq!(
        second.effect,
        "s3 terminated while it was starting: signal 9"
    );
    assert_eq!(readiness_of(first), (Some(4_999_500), true));
    assert_eq!(readiness_of(second), (Some(2_999_500), true));
    let effect_check = result
        .checks
        .iter()
        .find(|check| check.property == "faults-bit");
    let effect_check = effect_check.expect("a check of the faults");
    assert_eq!(effect_check.outcome, Outcome::Holds);
    assert_eq!(
        effect_check.evidence,
        "2 firings of 2 faults, 1 of servers that were still starting"
    );
}

#[test]
fn a_pause_of_a_starting_server_counts() {
    let lines = vec![
        act("f2", "break", 3_000, "pause", "paused"),
        act("f2", "heal", 4_000, "resume", "resumed"),
        readiness(2_000, false),
        readiness(6_000, true),
    ];
    let result = run("  - {at: 3s, for: 1s, pause: s3}\n", lines);
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reasons);
}

#[test]
fn a_skew_counts_only_if_its_server_runs_meanwhile() {
    for (until_ms, problem) in [
        (1_800, Some("s3 was down while its clock was skewed")),
        (3_000, None),
    ] {
        let set = |step, at_ms, before_us: i64, after_us: i64| {
            let mut line = act("f2", step, at_ms, "clock", "clock");
            line["action"] = json!({"machine": {"rules": []}});
            line["changes"] = json!([{"change": "clock", "node": "s3", "before_us": before_us, "after_us": after_us,
                "rate_permille": 1000}]);
            line
        };
        let lines = vec![
            set("break", 1_200, 0, 1_000_000),
            set("heal", until_ms, 1_000_000, 0),
        ];
        let result = run(
            "  - {at: 1200ms, for: 1s, clock: {node: s3, jump: +1s}}\n",
            lines,
        );
        assert_eq!(result.faults[1].problem.as_deref(), problem);
    }
}
