//! Tests of transaction checks: which anomalies are violations, and `expect: anomalies`.

use paxosctl_judge::txn::Level;

use super::{outcome, synthetic_run, violated};
use crate::saved::history::Line;
use crate::saved::result::{Outcome, RunResult};
use crate::system::Claim;
use crate::workload::Model;

/// Each transaction misses the other's append.
const WRITE_SKEW: &str = r#"
ann 10..40 txn [["r","x",null],["append","y",1]]
bob 20..50 txn [["r","y",null],["append","x",2]]
cyd 60..70 txn [["r","x",[2]],["r","y",[1]]]
final 200
eve 210..220 txn [["r","x",[2]],["r","y",[1]]]
"#;

/// Both transactions read the same list and append to it.
const LOST_UPDATE: &str = r#"
ann 10..40 txn [["r","x",null],["append","x",1]]
bob 20..50 txn [["r","x",null],["append","x",2]]
cyd 60..70 txn [["r","x",[1,2]]]
final 200
eve 210..220 txn [["r","x",[1,2]]]
"#;

fn check(level: &str, script: &str, wanted: &[&str]) -> RunResult {
    let level = Level::named(level).expect("a level");
    let mut run = synthetic_run(Model::ListAppend, Claim::Isolation(level), script);
    run.plan.expect.anomalies = wanted.iter().map(|name| (*name).to_owned()).collect();
    if !wanted.is_empty() {
        run.plan.expect.violated = vec!["isolation".to_owned()];
    }
    run.check()
}

#[test]
fn the_claimed_level_decides_what_is_an_anomaly() {
    for (level, script, is_anomaly) in [
        ("serializable", WRITE_SKEW, true),
        ("snapshot-isolation", WRITE_SKEW, false),
        ("snapshot-isolation", LOST_UPDATE, true),
        ("read-committed", LOST_UPDATE, false),
    ] {
        let result = check(level, script, &[]);
        assert_eq!(violated(&result) == ["isolation"], is_anomaly, "{level}");
        assert_eq!(outcome(&result, "anomalies"), None);
    }
}

#[test]
fn anomaly_is_reported_with_its_transactions() {
    let result = check("serializable", WRITE_SKEW, &[]);
    let violation = result.violations().next().expect("one");
    let mut lines = violation.message.lines();
    assert_eq!(
        lines.next(),
        Some("G2-item, write skew: transactions missed each other's writes:")
    );
    assert_eq!(
        lines.next(),
        Some("T1 (ann at 0.010 s): read \"x\" → []; append 1 to \"y\"")
    );
    assert_eq!(violation.at_us, Some(10_000));
    let clients = violation.operations.iter().map(|row| row.client.as_str());
    assert_eq!(clients.collect::<Vec<_>>(), ["ann", "bob"]);
}

#[test]
fn a_plan_passes_if_exactly_its_anomalies_are_found() {
    let result = check("serializable", WRITE_SKEW, &["G2-item"]);
    assert!(result.expected, "{:?}", result.reasons);
    assert_eq!(outcome(&result, "anomalies"), Some(Outcome::Holds));
    for (script, wanted, reason) in [
        (
            LOST_UPDATE,
            &["lost-update"][..],
            "G-single occurred, but was not expected",
        ),
        (
            WRITE_SKEW,
            &["G2-item", "G1a"],
            "the expected G1a did not occur",
        ),
    ] {
        let result = check("serializable", script, wanted);
        assert!(!result.expected);
        let reason = format!(
            "anomalies: 1 anomaly type differed from `expect: anomalies`; example: {reason}"
        );
        assert!(
            result.reason_texts().contains(&reason),
            "{:?}",
            result.reasons
        );
    }
}

#[test]
fn process_may_call_in_the_microsecond_of_its_last_response() {
    let mut run = synthetic_run(Model::ListAppend, Claim::Linearizable, WRITE_SKEW);
    for line in &mut run.lines {
        match line {
            Line::Call(call) if call.id == 4 => (call.process, call.at_us) = (2, 40_000),
            _ => {}
        }
    }
    let result = run.check();
    assert!(
        result.reason_texts()[0].contains("G2-item"),
        "{:?}",
        result.reasons
    );
}

#[test]
fn acknowledged_appends_must_be_in_the_final_reads() {
    let script = r#"
ann 10..20 txn [["append","x",1]]
ann 30..40 txn [["append","x",2]]
bob 30..40 txn [["append","y",1]]
bob 50..60! txn [["append","x",3]]
cyd 70..80? txn [["append","x",4]]
final 200
eve 210..220 txn [["r","x",[1,2]],["r","y",[1]]]
"#;
    for (is, wanted) in [
        (r#"[["r","x",[1,2]],["r","y",[1]]]"#, Outcome::Holds),
        (r#"[["r","x",[1]],["r","y",[1]]]"#, Outcome::Violated),
        (r#"[["r","x",[1,2]],["r","y",null]]"#, Outcome::Violated),
        (r#"[["r","x",[1,2]]]"#, Outcome::Inconclusive),
    ] {
        let script = script.replace(r#"[["r","x",[1,2]],["r","y",[1]]]"#, is);
        let result = check("serializable", &script, &[]);
        assert_eq!(outcome(&result, "isolation"), Some(Outcome::Holds));
        assert_eq!(outcome(&result, "lost"), Some(wanted), "{is}");
    }
}
