//! Tests of the selection and the rendering of key events.

use paxosctl_judge::workloads::Amount;

use super::*;
use crate::report::logs::tests::run_dir;
use crate::saved::record::{CallBatch, CallKind, CallLevel, CallOrigin};
use crate::saved::result::{GroupRow, Outcome, Verdict, Violation};

/// A run in which s1 retried two orders. Only the second was charged twice, and many faults followed.
pub(in crate::report) fn double_charge() -> (tempfile::TempDir, RunResult) {
    let lines = [
        (1010, "retrying order 11111111-aaaa"),
        (2010, "retrying order 22222222-bbbb"),
        (9000, "order 22222222bbbb was charged twice"),
    ];
    let dir = run_dir(&lines.map(|(at_ms, text)| (at_ms, text.to_owned())));
    let faults = [(1000, "s1->s2"), (1990, "s1->carrier"), (2000, "s2->s1")];
    let later = (3..9).map(|second| (second * 1000, "s1->s2"));
    let faults = faults.into_iter().chain(later).zip(1..);
    let faults = Vec::from_iter(faults.map(|((at_ms, link), number)| FaultRow {
        fault: format!("f{number}"),
        planned: "reset".to_owned(),
        effect: "s2 was cut off".to_owned(),
        fired_at_us: at_ms * 1000,
        healed_at_us: Some(at_ms * 1000 + 50_000),
        resolved: vec![link.to_owned()],
        bit: true,
        ..FaultRow::default()
    }));
    let check = CheckResult {
        violations: vec![Violation {
            message: format!("once failed with exit 1\n| {}", lines[2].1),
            at_us: Some(9_000_000),
            ..Violation::default()
        }],
        damage: Some(Damage {
            faults: faults.iter().map(|row| row.fault.clone()).collect(),
            ..Damage::new(&Amount::new(1, "violation", ""))
        }),
        ..serde_json::from_value(serde_json::json!({
            "property": "once", "outcome": Outcome::Violated, "evidence": "", "violations": [], "more_violations": 0
        }))
        .expect("a check")
    };
    let groups = [("app", "s1"), ("db", "s2")].map(|(name, server)| GroupRow {
        name: name.to_owned(),
        servers: vec![server.to_owned()],
    });
    let result = RunResult {
        verdict: Verdict::Violated,
        duration_us: 9_500_000,
        servers: 2,
        run_dir: Some(dir.path().display().to_string()),
        checks: vec![check],
        groups: groups.into(),
        faults,
        ..RunResult::could_not_run("plan", 1, "", String::new())
    };
    (dir, result)
}

fn shown(result: &RunResult) -> Vec<String> {
    let events = result
        .shown_key_events()
        .into_iter()
        .filter(|event| event.major);
    events
        .map(|event| format!("{}: {}", event.source, event.text))
        .collect()
}

#[test]
fn an_id_leads_to_the_failed_call_and_its_fault() {
    let (dir, mut result) = double_charge();
    let kind = CallKind {
        origin: CallOrigin::Node,
        caller: "s1".to_owned(),
        callee: "s2".to_owned(),
        port: 5432,
        level: CallLevel::Request,
        name: "INSERT charges".to_owned(),
        is_write: true,
        may_block: false,
        outcome: CallOutcome::Failed,
        code: Some("reset".to_owned()),
    };
    let calls =
        [995_000, 1_995_000].map(|at_us| (kind.clone(), CallBatch::from((0, 1, at_us, 8000, 0))));
    result.select_key_events(dir.path(), &[], &calls);
    assert_eq!(
        shown(&result),
        [
            "f3: reset: s2 (db) was cut off",
            "s1 (app): the call `INSERT charges` to s2 (db) failed (reset) after 8.0 ms",
            "s1 (app): retrying order 22222222-bbbb",
            "f3: healed: reset",
            "once: once failed with exit 1",
        ]
    );
    assert_eq!(
        result.damage_lines("once")[1],
        "faults: 9, of which the logs point to f3 (reset: s2 was cut off)"
    );
}

#[test]
fn without_a_failed_call_the_faults_at_the_line_are_shown_but_not_suspected() {
    let (dir, mut result) = double_charge();
    result.select_key_events(dir.path(), &[], &[]);
    let shown = shown(&result).join("\n");
    for part in ["f3: reset", "f9: reset", "retrying order 22222222"] {
        assert!(shown.contains(part), "{part} is missing in {shown}");
    }
    assert!(!shown.contains("11111111"), "{shown}");
    assert_eq!(result.damages()[0].1.suspects(), None);
}

#[test]
fn an_effect_names_every_server() {
    let servers = Vec::from_iter((1..=5).map(|number| format!("s{number}")));
    let lines = servers.iter().zip(["a", "b", "a", "c", "d"]);
    let lines = lines.map(|(server, file)| format!("{server} terminated, {server} lost {file}"));
    assert_eq!(
        effects(&Vec::from_iter(lines).join("\n"), &servers),
        [
            "each of s1, s3 terminated, lost a",
            "s2 terminated, s2 lost b",
            "s4 terminated, s4 lost c",
            "for s5, see Effects by server"
        ]
    );
    assert_eq!(effects("", &servers), [""]);
}

#[test]
fn the_last_fault_before_the_wrong_response_is_shown() {
    let faults = (1..=9).map(|at_us| vec![event(at_us, KeyEventKind::Fault, "", "")]);
    let shown = nearest(faults.collect(), (1, 8))
        .into_iter()
        .filter(|it| it.major);
    assert_eq!(Vec::from_iter(shown.map(|it| it.at_us)), [8, 1, 2, 3]);
}

#[test]
fn long_events_are_wrapped() {
    for kind in [
        KeyEventKind::Violation,
        KeyEventKind::Exit,
        KeyEventKind::Log,
    ] {
        let events = [event(0, kind, "s1", &("word ".repeat(20) + "cause"))];
        let rows = short_form(&events, 80);
        assert!(
            matches!(&rows[..], [_, (_, last)] if last.ends_with("cause")),
            "{rows:?}"
        );
    }
}
