//! Tests of runs in which the `answer` pointer of the HTTP client never matched.

use paxosctl_judge::workloads::SessionOrder;

use super::recoveries::adds;
use super::{SyntheticRun, synthetic_run, violated};
use crate::saved::record::UnmatchedAnswer;
use crate::saved::result::{ReasonCode, RunResult, Verdict};
use crate::system::Claim;
use crate::workload::Model;

#[track_caller]
fn expect_doubt(mut run: SyntheticRun) -> RunResult {
    run.circumstances.unmatched_answer = Some(Box::new(UnmatchedAnswer {
        pointer: "/rows/*/id".into(),
        body: "{\"rows\": []}\x1b".into(),
    }));
    let result = run.check();
    assert_eq!(
        result.verdict,
        Verdict::Inconclusive,
        "{:?}",
        violated(&result)
    );
    let mut checks = result.checks.iter();
    let doubted = checks.find(|check| check.reason() == Some(ReasonCode::AnswerUnmatched));
    let evidence = &doubted.expect("a doubted check").evidence;
    for part in [
        "`/rows/*/id`",
        r#"`{"rows": []}\u{1b}`"#,
        "lost data can look the same",
    ] {
        assert!(evidence.contains(part), "{evidence}");
    }
    result
}

#[test]
fn the_violations_of_every_workload_are_withdrawn() {
    let session = Claim::Ordered(SessionOrder::Session);
    for (model, claim, write, read) in [
        (Model::Register, Claim::Linearizable, "write x 1", "read x"),
        (Model::Register, session, "write x 1", "read x"),
        (Model::Set, Claim::Durable, "add 1", "read"),
        (Model::Log, Claim::Linearizable, "append 1", "read"),
        (Model::Counter, Claim::Linearizable, "add 1", "read"),
        (Model::Queue, Claim::Linearizable, "enqueue 1", "dequeue"),
    ] {
        let script =
            format!("ann 10..20 {write}\nann 30..40 {read}\nfinal 1000\nbob 1010..1020 {read}");
        let run = synthetic_run(model, claim, &script);
        assert_eq!(run.check().verdict, Verdict::Violated, "{script}");
        expect_doubt(run);
    }
}

#[test]
fn an_expected_loss_is_not_reproduced() {
    let script = "ann 10..20 add 1\nfinal 1000\nbob 1010..1020 read";
    let mut run = synthetic_run(Model::Set, Claim::Durable, script);
    run.plan.expect.violated = vec!["lost".into()];
    assert!(run.check().expected);
    assert!(!expect_doubt(run).passed());
}

#[test]
fn a_pass_is_blocked() {
    let script = "ann 10..20 write x null\nann 30..40 read x\nfinal 1000\nbob 1010..1020 read x";
    let run = synthetic_run(Model::Register, Claim::Linearizable, script);
    assert_eq!(run.check().verdict, Verdict::Pass);
    expect_doubt(run);
}

#[test]
fn a_violation_that_needs_no_read_stands() {
    let mut run = adds(1_000..3_000, 5_000);
    run.plan.expect.acked = Some(0.99);
    run.circumstances.unmatched_answer = Some(Box::new(UnmatchedAnswer {
        pointer: "/value".into(),
        body: "{}".into(),
    }));
    assert_eq!(violated(&run.check()), ["acked"]);
}
