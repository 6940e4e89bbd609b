//! Tests of the `watch` workload's checks, on minimal histories on both sides of each rule.
//!
//! `send k0 [5,7]` puts 7 and is acknowledged as revision 5; a send without an acknowledgement names only its value.
//! The value `null` deletes the key.

use serde_json::{Value as Json, json};

use super::{SyntheticRun, check_script, outcome, synthetic_run, violated};
use crate::external::{export, import};
use crate::saved::history::Line;
use crate::saved::history::export::Format;
use crate::saved::record::CpuWait;
use crate::saved::result::{InconclusiveCause, Outcome, RunResult, Verdict};
use crate::system::Claim;
use crate::workload::{self, Call, Model, OpKind, Operation, Return, Workload, watch};

const WRITES: &str = "ann 10..20 send k0 [5,1]\nann 30..40 send k1 [6,2]\nann 50..60 send k0 [9,3]";
const ALL_KEYS: &str = r#"{"from":1}"#;

/// A poll in which this watch receives these events.
fn poll(at_ms: u64, watch: &str, events: &str) -> String {
    format!(r#"bob {at_ms}..{at_ms} poll {{"deliveries":[[{watch},{{"events":[{events}]}}]]}}"#)
}

/// A read of a snapshot. Reads after 1,000 ms are final.
fn read(at_ms: u64, revision: u64, events: &str) -> String {
    format!(r#"bob {at_ms}..{at_ms} read {{"revision":{revision},"events":[{events}]}}"#)
}

fn check(lines: &[&str]) -> RunResult {
    check_script(Model::Watch, Claim::Linearizable, &lines.join("\n"))
}

/// Asserts that this check alone is violated, or that none is.
#[track_caller]
fn assert_violates(lines: &[&str], expected: Option<&str>) {
    let result = check(lines);
    let is_well_formed = result.check("watch-gap").is_some();
    assert!(is_well_formed, "{lines:#?}");
    assert_eq!(violated(&result), expected.as_slice(), "{lines:#?}");
}

#[test]
fn a_watch_delivers_each_requested_change_once_and_in_order() {
    let (order, gap) = (Some("watch-order"), Some("watch-gap"));
    let only_k0 = r#"{"from":1,"key":"k0"}"#;
    for (watch, events, expected) in [
        (ALL_KEYS, r#"[5,"k0",1],[6,"k1",2],[9,"k0",3]"#, None),
        (ALL_KEYS, r#"[5,"k0",1]"#, None),
        (ALL_KEYS, r#"[5,"k0",1],[5,"k0",1]"#, order),
        (ALL_KEYS, r#"[5,"k0",1],[6,"k1",2],[5,"k0",1]"#, order),
        (ALL_KEYS, r#"[5,"k0",1],[9,"k0",3]"#, gap),
        (only_k0, r#"[5,"k0",1],[9,"k0",3]"#, None),
        (only_k0, r#"[5,"k0",1],[6,"k1",2]"#, order),
        (r#"{"from":5}"#, r#"[6,"k1",2]"#, gap),
        (r#"{"from":6}"#, r#"[6,"k1",2]"#, None),
        (r#"{"from":7}"#, r#"[6,"k1",2]"#, order),
    ] {
        assert_violates(&[WRITES, &poll(100, watch, events)], expected);
    }
}

#[test]
fn a_gap_names_the_delivered_and_the_missing_change() {
    let result = check(&[WRITES, &poll(100, ALL_KEYS, r#"[6,"k1",2]"#)]);
    assert_eq!(
        result.violations().next().expect("a violation").message,
        "a watch of all keys from revision 1 delivered revision 6 (put k1 2) \
         without having delivered revision 5 (put k0 1)"
    );
}

#[test]
fn a_progress_notification_covers_its_own_revision() {
    for (events, expected) in [
        ("[4]", None),
        ("[5]", Some("watch-progress")),
        (r#"[5,"k0",1],[5]"#, None),
        (r#"[5,"k0",1],[6]"#, Some("watch-progress")),
        (r#"[5,"k0",1],[6,"k1",2],[8]"#, None),
    ] {
        assert_violates(&[WRITES, &poll(100, ALL_KEYS, events)], expected);
    }
}

#[test]
fn an_indeterminate_write_explains_one_change() {
    let (once, twice) = (r#"[5,"k0",7]"#, r#"[5,"k0",7],[6,"k0",7]"#);
    for (writes, events, expected) in [
        ("ann 10..20? send k0 7", once, None),
        ("ann 10..20! send k0 7", once, Some("invented")),
        ("ann 10..20? send k0 8", once, Some("invented")),
        ("ann 10..20? send k0 7", twice, Some("invented")),
        ("ann 10..20? send k0 7\nann 30..40? send k0 7", twice, None),
        ("ann 10..20 send k0 [5,7]", twice, Some("revisions")),
    ] {
        assert_violates(&[writes, &poll(100, ALL_KEYS, events)], expected);
    }
}

#[test]
fn a_revision_belongs_to_one_write() {
    for (second, expected) in [
        ("ann 30..40 send k0 [6,7]", None),
        ("ann 30..40 send k0 [5,7]", Some("revisions")),
        ("ann 30..40 send k0 [5,8]", Some("revisions")),
        (&poll(100, ALL_KEYS, r#"[5,"k0",7]"#), None),
        (&poll(100, ALL_KEYS, r#"[5,"k0",8]"#), Some("revisions")),
    ] {
        assert_violates(&["ann 10..20 send k0 [5,7]", second], expected);
    }
}

#[test]
fn revisions_increase_only_between_writes_that_do_not_overlap() {
    for (claim, called_ms, revision, expected) in [
        (Claim::Linearizable, 19, 4, Outcome::Holds),
        (Claim::Linearizable, 20, 4, Outcome::Holds),
        (Claim::Linearizable, 21, 4, Outcome::Violated),
        (Claim::Linearizable, 21, 6, Outcome::Holds),
        (Claim::Durable, 21, 4, Outcome::Holds),
    ] {
        let script =
            format!("ann 10..20 send k0 [5,1]\nbob {called_ms}..30 send k1 [{revision},2]");
        let result = check_script(Model::Watch, claim, &script);
        assert_eq!(
            outcome(&result, "revisions"),
            Some(expected),
            "{claim:?}: {script}"
        );
    }
}

#[test]
fn a_read_reflects_its_revision_and_every_earlier_response() {
    let (old, current) = (r#"[5,"k0",1],[6,"k1",2]"#, r#"[9,"k0",3],[6,"k1",2]"#);
    for (at_ms, revision, events, expected) in [
        (60, 8, old, None),
        (61, 8, old, Some("linearizable")),
        (100, 9, old, Some("lost")),
        (1_010, 9, current, None),
    ] {
        assert_violates(&[WRITES, &read(at_ms, revision, events)], expected);
    }
}

#[test]
fn a_pass_needs_a_final_read() {
    let put = r#"[5,"k0",7]"#;
    for (at_ms, verdict, lost, cause) in [
        (1_010, Verdict::Pass, Outcome::Holds, None),
        (
            990,
            Verdict::Inconclusive,
            Outcome::Inconclusive,
            Some(InconclusiveCause::FinalReads),
        ),
    ] {
        let (poll, read) = (poll(100, ALL_KEYS, put), read(at_ms, 5, put));
        let result = check(&["ann 10..20 send k0 [5,7]", &poll, &read]);
        let found = result.check("lost").expect("a check");
        assert_eq!((found.outcome, found.cause), (lost, cause));
        assert_eq!(result.verdict, verdict, "{:?}", result.reasons);
    }
}

#[test]
fn a_key_may_be_missing_only_after_a_possible_deletion() {
    for (second, expected) in [
        ("", Some("lost")),
        ("ann 30..40 send k0 [6,null]", None),
        ("ann 30..40? send k0 null", None),
        ("ann 30..40! send k0 null", Some("lost")),
        ("ann 30..40? send k1 null", Some("lost")),
        ("ann 30..40? send k0 8", Some("lost")),
    ] {
        let empty = read(1_010, 6, "");
        assert_violates(&["ann 10..20 send k0 [5,7]", second, &empty], expected);
    }
}

#[test]
fn under_a_weak_claim_only_a_final_read_must_be_current() {
    for (at_ms, expected) in [(100, None), (1_010, Some("lost"))] {
        let script = format!("{WRITES}\n{}", read(at_ms, 8, r#"[5,"k0",1],[6,"k1",2]"#));
        assert_eq!(
            violated(&check_script(Model::Watch, Claim::Durable, &script)),
            expected.as_slice()
        );
    }
}

#[test]
fn a_hidden_delete_needs_a_revision_and_an_earlier_call() {
    let passed = poll(70, ALL_KEYS, r#"[5,"k0",1],[7,"k1",2]"#);
    for (called_ms, next, watch, expected) in [
        (25, 7, "", None),
        (25, 6, "", Some("lost")),
        (25, 7, &passed, Some("watch-gap")),
        (40, 7, "", None),
        (41, 7, "", Some("linearizable")),
        (100, 7, "", Some("linearizable")),
        (101, 7, "", Some("lost")),
    ] {
        let writes = format!(
            "ann 10..20 send k0 [5,1]\nann 30..40 send k1 [{next},2]\nann {called_ms}..200? send k0 null"
        );
        assert_violates(
            &[
                &writes,
                watch,
                &read(100, next, &format!(r#"[{next},"k1",2]"#)),
            ],
            expected,
        );
    }
}

/// A final poll of a watch of all keys, which fails if it has no batch.
fn final_poll(from: u64, batch: Option<&str>, overdue: bool) -> SyntheticRun {
    let mut run = synthetic_run(Model::Watch, Claim::Linearizable, WRITES);
    let request = json!({"watches": [{"id": 1, "from": from}], "catch_up": {"stream": "load1/0", "overdue": overdue}});
    let value = batch.map(|it| {
        watch::record(
            OpKind::Poll,
            &request,
            &json!([it.parse::<Json>().expect("JSON")]),
        )
        .expect("a response")
    });
    let outcome = if value.is_some() {
        workload::Outcome::Ok
    } else {
        workload::Outcome::Fail
    };
    let operation = Operation {
        function: OpKind::Poll,
        key: None,
        value: Some(request),
    };
    run.lines.push(Line::Call(Call {
        at_us: 1_900_000,
        id: 9,
        client: "load1".into(),
        process: 9,
        operation,
    }));
    run.lines.push(Line::Return(Return {
        at_us: 1_910_000,
        id: 9,
        outcome,
        value,
        error: None,
        server: None,
        session: None,
        failure: None,
    }));
    run
}

#[test]
fn only_an_overdue_watch_that_is_behind_has_stalled() {
    use Outcome::{Holds, Inconclusive, Violated};
    let silent = Some(r#"{"events":[]}"#);
    for (from, batch, overdue, expected) in [
        (9, silent, true, Violated),
        (9, None, true, Violated),
        (9, silent, false, Inconclusive),
        (9, None, false, Inconclusive),
        (10, silent, true, Holds),
        (10, None, true, Holds),
        (9, Some(r#"{"events":[[9,"k0",3]]}"#), true, Holds),
        (6, Some(r#"{"events":[[6,"k1",2]]}"#), true, Inconclusive),
        (7, Some(r#"{"events":[[8]]}"#), true, Violated),
        (7, Some(r#"{"events":[],"compacted":8}"#), true, Holds),
        (7, Some(r#"{"events":[],"compacted":7}"#), true, Violated),
        (7, Some(r#"{"events":[],"compacted":6}"#), true, Violated),
    ] {
        let run = final_poll(from, batch, overdue);
        assert_eq!(
            outcome(&run.check(), "watch-stall"),
            Some(expected),
            "{from} {batch:?}"
        );
        for format in [Format::Edn, Format::JsonLines] {
            let mut text = Vec::new();
            export::write(&run.parsed_history(), format, &mut text).expect("memory");
            let request =
                import::Request::new(Workload::Planned(Model::Watch), Claim::Linearizable);
            let imported = import::check(&mut &text[..], &request)
                .expect("a history")
                .result;
            assert_eq!(
                outcome(&imported, "watch-stall"),
                Some(expected),
                "exported: {from} {batch:?}"
            );
        }
    }
    let unmarked = check(&[WRITES, &poll(1_900, ALL_KEYS, "")]);
    assert_eq!(outcome(&unmarked, "watch-stall"), Some(Outcome::NotJudged));
}

#[test]
fn a_stall_is_excused_by_starvation_and_leaves_other_expectations_alone() {
    let mut run = final_poll(9, None, true);
    run.plan.settle = std::time::Duration::from_millis(700);
    for (waited_us, expected) in [
        (200_000, Outcome::Violated),
        (400_000, Outcome::Inconclusive),
    ] {
        run.circumstances.cpu_waits = vec![CpuWait {
            from_us: 1_000_000,
            to_us: 2_000_000,
            waited_us,
            is_saturating: false,
        }];
        assert_eq!(outcome(&run.check(), "watch-stall"), Some(expected));
    }
    run.plan.expect.violated = vec!["watch-gap".to_owned()];
    for name in ["watch-stall", "linearizable"] {
        assert_eq!(outcome(&run.check(), name), Some(Outcome::NotJudged));
    }
}
