//! Tests of comparison counts, and of runs that must not pass because they made no comparisons.

use super::faults::{add_action, fault};
use super::{SyntheticRun, outcome, synthetic_run};
use crate::external::check::{Context, judge_context};
use crate::fault::tests::parse_spec;
use crate::report::TerminalStyle;
use crate::saved::history::{FaultStep, Line};
use crate::saved::result::{FailureSignature, InconclusiveCause, Outcome, RunResult, Verdict};
use crate::system::Claim;
use crate::under_test::{Action, NodeChange};
use crate::workload::{FailureClass, Model, Return};

const TWO_ADDS: &str = "ann 10..20 add 1\nann 30..40 add 2\nfinal 1000\n\
                        bob 1010..1020 read [1,2]\nbob 1030..1040 read [1,2]";

fn counted(run: &SyntheticRun) -> RunResult {
    judge_context(&Context::new(&run.parsed_history(), &run.plan))
}

fn responses(run: &mut SyntheticRun) -> impl Iterator<Item = &mut Return> {
    run.lines.iter_mut().filter_map(|line| match line {
        Line::Return(response) => Some(response),
        _ => None,
    })
}

fn check_summary<'a>(result: &'a RunResult, property: &str) -> &'a str {
    let mut checks = result.checks.iter();
    let check = checks.find(|check| check.property == property);
    &check.expect("the check ran").evidence
}

#[test]
fn counts_are_in_the_json_and_in_the_verbose_table() {
    let result = counted(&synthetic_run(Model::Set, Claim::Durable, TWO_ADDS));
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reasons);
    assert_eq!(result.comparisons("lost"), Some(2));
    assert_eq!(result.comparisons("faults-bit"), Some(0));

    let json: serde_json::Value = serde_json::from_str(&result.json()).expect("JSON");
    assert_eq!(json["checks"][0]["property"], "lost");
    assert_eq!(json["checks"][0]["comparisons"], 2);
    let read = RunResult::from_json(&result.json()).expect("a result");
    assert_eq!(read, result);

    let look = TerminalStyle {
        width: None,
        colour: false,
    };
    let verbose = result.details(true, look);
    assert!(verbose.contains("comparisons"), "{verbose}");
    let row = verbose.lines().find(|line| line.contains("lost"));
    assert!(row.expect("a row").ends_with(" 2"), "{verbose}");
    assert!(!result.details(false, look).contains("comparisons"));
}

#[test]
fn a_result_without_counts_is_read_and_written_unchanged() {
    let mut result = synthetic_run(Model::Set, Claim::Durable, TWO_ADDS).check();
    for check in &mut result.checks {
        check.comparisons = None;
    }
    let old = result.json();
    assert!(!old.contains("\"title\""), "{old}");
    let read = RunResult::from_json(&old).expect("a result");
    assert_eq!(read.comparisons("lost"), None);
    assert_eq!(read.json(), old);
}

#[test]
fn a_claim_that_examined_nothing_is_inconclusive() {
    // The read succeeds and the run has traffic, but nothing was written that could be lost.
    let script = "ann 10..20 read []\nfinal 1000\nbob 1010..1020 read []";
    for claim in Claim::all().filter(|claim| claim.applies_to(Model::Set)) {
        let result = synthetic_run(Model::Set, claim, script).check();
        assert_eq!(result.verdict, Verdict::Inconclusive, "{claim:?}");
    }
    let result = synthetic_run(Model::Set, Claim::Durable, script).check();
    assert!(check_summary(&result, "lost").starts_with("the claim was not tested: "));
}

#[test]
fn agreement_needs_final_reads_from_two_servers() {
    let check = |server: Option<&str>, script| {
        let mut run = synthetic_run(Model::Set, Claim::Durable, script);
        responses(&mut run).for_each(|response| response.server = server.map(str::to_owned));
        run.check()
    };
    let different = synthetic_run(Model::Set, Claim::Durable, TWO_ADDS).check();
    assert_eq!(outcome(&different, "agreement"), Some(Outcome::Holds));
    for (server, reason) in [(None, "names its server"), (Some("s1"), "the same server")] {
        let result = check(server, TWO_ADDS);
        assert_eq!(outcome(&result, "agreement"), Some(Outcome::NotJudged));
        assert!(check_summary(&result, "agreement").contains(reason));
    }
    let unequal = format!("{TWO_ADDS}\nbob 1050..1060 read [1]");
    let result = check(None, &unequal);
    assert_eq!(outcome(&result, "agreement"), Some(Outcome::Violated));
}

#[test]
fn fault_that_was_never_injected_is_not_active() {
    let script = "ann 10..20 add 1\nbob 800..810 read []\nfinal 1000\nbob 1010..1020 read [1]";
    let mut run = synthetic_run(Model::Set, Claim::Linearizable, script);
    run.plan.faults = vec![fault(parse_spec("pause: leader"))];
    let nodes = Vec::new();
    add_action(
        &mut run,
        FaultStep::Break,
        300,
        Action::Pause { nodes },
        Vec::new(),
    );
    let Some(Line::Action(line)) = run.lines.last_mut() else {
        panic!("the action is the last line");
    };
    line.resolved.clear();
    line.error = Some("no leader is currently known".to_owned());
    let result = run.check();
    let violation = result.violations().next().expect("the read is stale");
    assert_eq!(violation.at_us, Some(800_000));
    assert_eq!(violation.active_faults, [""; 0]);
}

/// A run with two successful operations, and `failures` more of `operation` from 100 ms on that end in `error`.
fn failing(
    model: Model,
    failures: u64,
    (mark, operation): (&str, &str),
    error: &str,
) -> SyntheticRun {
    let mut script = match model {
        Model::Mutex => "ann 10..20 acquire x 1\nbob 30..40 acquire x 2\n",
        _ => "ann 10..20 write x 1\nbob 30..40 read x 1\nbob 1010..1020 read x 1\n",
    }
    .to_owned();
    for at in (100..).step_by(10).take(failures as usize) {
        script.push_str(&format!("cyd {at}..{}{mark} {operation}\n", at + 5));
    }
    let claim = match model {
        Model::Mutex => Claim::Fenced,
        _ => Claim::Linearizable,
    };
    let mut run = synthetic_run(model, claim, &script);
    for response in responses(&mut run).filter(|response| response.error.is_some()) {
        response.error = Some(error.to_owned());
    }
    run
}

#[test]
fn over_ninety_percent_of_errors_are_inconclusive() {
    let write = ("!", "write x 2");
    let moved = "MOVED 12 10.0.0.2:6379";
    let exactly_ninety = failing(Model::Register, 18, write, moved).check();
    assert_eq!(exactly_ninety.verdict, Verdict::Pass);

    let mut run = failing(Model::Register, 19, write, moved);
    let first = responses(&mut run).find(|response| response.error.is_some());
    first.expect("a failure").error = Some("rare".to_owned());
    let result = run.check();
    assert_eq!(result.verdict, Verdict::Inconclusive);
    let reason = "traffic: 19 of 21 operations outside faults";
    assert!(
        result.reason_texts()[0].starts_with(reason),
        "{:?}",
        result.reasons
    );
    assert!(result.reason_texts()[0].ends_with(&format!("18 times: {moved}")));
}

#[test]
fn refusals_are_responses_and_other_failures_are_errors() {
    use Model::{Mutex, Register};
    use Verdict::{Inconclusive, Pass};
    let (cas, acquire) = ("cas x [7,8]", "acquire x");
    for (model, operation, error, wanted) in [
        (Register, ("!", cas), "it is 1", Pass),
        (Register, ("!", cas), "error 22: expected 7", Pass),
        (Register, ("!", "write x 2"), "deadlock detected", Pass),
        (Register, ("!", "delete x"), "404 (already absent)", Pass),
        (Register, ("!", "delete x"), "404", Inconclusive),
        (Mutex, ("!", acquire), "another holds the lock", Pass),
        (Register, ("!", cas), "Connection refused", Inconclusive),
        (
            Register,
            ("!", cas),
            "the database system is starting up",
            Inconclusive,
        ),
        (
            Register,
            ("!", cas),
            "context deadline exceeded",
            Inconclusive,
        ),
        (Register, ("!", cas), "error 11: try later", Inconclusive),
        (Register, ("?", cas), "it is 1", Inconclusive),
        (Register, ("!", "read x"), "no", Inconclusive),
        (
            Mutex,
            ("!", acquire),
            "HTTP 500 internal error",
            Inconclusive,
        ),
        (
            Register,
            ("!", "read x"),
            "aborted due to timeout",
            Inconclusive,
        ),
        (
            Mutex,
            ("!", acquire),
            "no connection within 1s",
            Inconclusive,
        ),
    ] {
        let result = failing(model, 40, operation, error).check();
        assert_eq!(result.verdict, wanted, "{error}: {:?}", result.reasons);
    }
}

#[test]
fn a_declared_class_decides_whatever_the_error_says() {
    for (operation, error, class, wanted) in [
        (
            "write x 2",
            "request aborted",
            FailureClass::Error,
            Verdict::Inconclusive,
        ),
        (
            "write x 2",
            "lost the connection race",
            FailureClass::Aborted,
            Verdict::Pass,
        ),
        (
            "cas x [7,8]",
            "MISCONF",
            FailureClass::Error,
            Verdict::Inconclusive,
        ),
        (
            "cas x [7,8]",
            "it is \"unavailable\"",
            FailureClass::Refused,
            Verdict::Pass,
        ),
    ] {
        let mut run = failing(Model::Register, 40, ("!", operation), error);
        assert_ne!(run.check().verdict, wanted, "{error}");
        for response in responses(&mut run).filter(|response| response.error.is_some()) {
            response.failure = Some(class);
        }
        assert_eq!(run.check().verdict, wanted, "{error}");
    }
}

#[test]
fn errors_during_a_fault_do_not_count() {
    let mut run = failing(Model::Register, 40, ("!", "write x 2"), "no leader");
    assert_eq!(run.check().verdict, Verdict::Inconclusive);
    run.plan.faults = vec![fault(parse_spec("pause: s1"))];
    run.plan.expect.traffic.after = Some(0);
    let (node, nodes) = ("s1".to_owned(), vec!["s1".to_owned()]);
    let paused = vec![NodeChange::Paused { node: node.clone() }];
    let pause = Action::Pause {
        nodes: nodes.clone(),
    };
    add_action(&mut run, FaultStep::Break, 90, pause, paused);
    let resumed = vec![NodeChange::Resumed { node }];
    add_action(
        &mut run,
        FaultStep::Heal,
        600,
        Action::Resume { nodes },
        resumed,
    );
    let result = run.check();
    assert_eq!(result.verdict, Verdict::Pass, "{:?}", result.reasons);
}

#[test]
fn typed_data_is_the_same_from_a_check_and_from_its_stored_text() {
    let duplicate = "ann 10..40 txn [[\"append\",\"x\",1]]\nbob 50..60 txn [[\"r\",\"x\",[1,1]]]";
    let anomaly = synthetic_run(Model::ListAppend, Claim::Durable, duplicate).check();
    let signature = FailureSignature::of_run(&anomaly, Some("isolation")).expect("violated");
    assert_eq!(signature.to_string(), "isolation: duplicate-elements");
    let unread = synthetic_run(Model::Set, Claim::Durable, "ann 10..20 add 1").check();
    let cause = unread.check("lost").and_then(|check| check.cause);
    assert_eq!(cause, Some(InconclusiveCause::FinalReads));

    for mut result in [anomaly, unread] {
        // Without counts, only the text is written.
        for check in &mut result.checks {
            check.comparisons = None;
        }
        let read = RunResult::from_json(&result.json()).expect("a result");
        assert_eq!(read.reasons, result.reasons);
        assert!(read.violations().eq(result.violations()));
    }
}
