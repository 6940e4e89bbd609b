//! One short history for each outcome of each check.

use super::{check_script, outcome, synthetic_run, violated};
use crate::saved::result::{Outcome, RunResult, Verdict};
use crate::system::Claim::{Durable, Linearizable};
use crate::workload::Model::{Counter, Log, Queue, Register, Set};

/// The first violation's message.
fn message(result: &RunResult) -> &str {
    let mut violations = result.violations();
    violations.next().map_or("", |found| &found.message)
}

#[test]
fn valid_histories_pass() {
    for (model, claim, script) in [
        (
            Register,
            Linearizable,
            "ann 10..20 write x 1\nbob 15..30 read x 1\nann 40..50 cas x [1,2]\nfinal 100\nbob 110..120 read x 2",
        ),
        (
            Register,
            Durable,
            "ann 10..20 write x 1\nann 30..40 write x 2\nbob 50..60 read x 1\nfinal 100\nbob 110..120 read x 2",
        ),
        (
            Set,
            Linearizable,
            "ann 10..20 add 1\nbob 15..30 read []\nann 40..50? add 2\nfinal 100\nbob 110..120 read [2,1]",
        ),
        (
            Log,
            Linearizable,
            "ann 10..20 append \"a\"\nann 30..40 append \"b\"\nbob 35..37 read [\"a\"]\nfinal 100\nbob 110..120 read [\"a\",\"b\"]",
        ),
        (
            Queue,
            Linearizable,
            "ann 10..20 enqueue 1\nann 30..40 enqueue 2\nbob 50..60 dequeue 2\nfinal 100\nbob 110..120 dequeue 1\nbob 130..140 dequeue",
        ),
        (
            Counter,
            Linearizable,
            "ann 10..20 add 2\nann 30..40? add 3\nbob 50..60 read 2\nfinal 100\nbob 110..120 read 5",
        ),
    ] {
        let result = check_script(model, claim, script);
        assert_eq!(
            result.verdict,
            Verdict::Pass,
            "{script}\n{:?}",
            result.reasons
        );
        assert_eq!(result.system.as_deref(), Some("toy"));
    }
}

#[test]
fn missing_acknowledged_write_is_lost() {
    let result = check_script(
        Log,
        Linearizable,
        "ann 10..20 append 1\nann 30..40 append 2\nann 50..60 append 3\nfinal 100\nbob 110..120 read [1,3]",
    );
    assert_eq!(violated(&result), ["lost"]);
    let found = result.violations().next().expect("one");
    assert!(
        found
            .message
            .starts_with("element 2 is missing from the final read: append 2 by ann"),
        "{}",
        found.message
    );
    assert_eq!(found.operations[0].what, "append 2");
    assert_eq!(found.at_us, Some(30_000));

    let unknown = "ann 10..20? append 1\nann 30.. append 2\nann 50..60 append 3\nfinal 100\nbob 110..120 read [3]";
    assert_eq!(check_script(Log, Durable, unknown).verdict, Verdict::Pass);
}

#[test]
fn a_register_may_end_with_any_write_that_can_have_been_the_last() {
    let writes = "ann 10..20 write x 1\nann 30..50 write x 2\nbob 35..45 write x 3\nann 60.. write x 4\nfinal 100\n";
    for (value, wanted) in [
        ("1", &["lost"][..]),
        ("2", &[]),
        ("3", &[]),
        ("4", &[]),
        ("5", &["invented"]),
        ("", &["lost"]),
    ] {
        let result = check_script(
            Register,
            Durable,
            &format!("{writes}bob 110..120 read x {value}"),
        );
        assert_eq!(violated(&result), wanted, "{value}");
    }
}

#[test]
fn lagging_server_is_no_loss_if_another_has_the_write() {
    let script = "ann 10..20 write x 1\nann 30..40 write x 2\nfinal 100\nann 110..120 read x 1\nbob 130..140 read x 2";
    let result = check_script(Register, Durable, script);
    assert_eq!(violated(&result), ["agreement"]);
    let script = "ann 10..20 add 1\nfinal 100\nann 110..120 read []\nbob 130..140 read [1]";
    assert_eq!(violated(&check_script(Set, Durable, script)), ["agreement"]);
    assert_eq!(
        violated(&check_script(Set, Linearizable, script)),
        ["stale"]
    );
}

#[test]
fn lost_is_inconclusive_without_final_reads() {
    for (model, script) in [
        (Log, "ann 10..20 append 1\nfinal 100\nbob 110..120? read"),
        (Set, "ann 10..20 add 1"),
        (Set, "ann 10..20 add 1\nfinal 100\nbob 110..120 read 5"),
        (
            Queue,
            "ann 10..20 enqueue 1\nann 30..40 enqueue 2\nfinal 100\nbob 110..120 dequeue 1",
        ),
        (
            Register,
            "ann 10..20 write x 1\nann 30..40 write y 1\nfinal 100\nbob 110..120 read x 1",
        ),
        (Counter, "ann 10..20 add 1"),
    ] {
        let result = check_script(model, Durable, script);
        assert_eq!(
            outcome(&result, "lost"),
            Some(Outcome::Inconclusive),
            "{script}"
        );
        assert_eq!(result.verdict, Verdict::Inconclusive, "{script}");
    }
}

/// Holds even though no dequeue found the queue empty.
#[test]
fn fully_dequeued_queue_has_lost_nothing() {
    let script = "ann 10..20 enqueue 1\nfinal 100\nbob 110..120 dequeue 1";
    let result = check_script(Queue, Durable, script);
    assert_eq!(outcome(&result, "lost"), Some(Outcome::Holds));
}

#[test]
fn failed_or_unwritten_value_is_unexpected() {
    for (read, reason) in [
        ("[1,2]", "element 2 was read, but its write failed"),
        ("[1,3]", "element 3 was read, but it was never written"),
    ] {
        let script = format!(
            "ann 10..20 append 1\nann 30..40! append 2\nfinal 100\nbob 110..120 read {read}"
        );
        let result = check_script(Log, Linearizable, &script);
        assert_eq!(violated(&result), ["invented"]);
        assert!(message(&result).starts_with(reason), "{}", message(&result));
    }
    let early = "bob 10..20 read [1]\nann 30..40 add 1\nfinal 100\nbob 110..120 read [1]";
    let result = check_script(Set, Linearizable, early);
    assert!(
        message(&result).contains("written only later"),
        "{}",
        message(&result)
    );
    let failed = "ann 10..20! write x 1\nfinal 100\nbob 110..120 read x 1";
    assert!(message(&check_script(Register, Durable, failed)).contains("its write failed"));
}

#[test]
fn duplicate_elements_are_reported() {
    let log = "ann 10..20 append 1\nfinal 100\nbob 110..120 read [1,1]";
    assert_eq!(violated(&check_script(Log, Linearizable, log)), ["doubled"]);
    let on_purpose = "ann 10..20 append 1\nbob 30..40 append 1\nfinal 100\nbob 110..120 read [1,1]";
    assert_eq!(
        check_script(Log, Linearizable, on_purpose).verdict,
        Verdict::Pass
    );
    let one_lost = "ann 10..20 append 1\nbob 30..40 append 1\nfinal 100\nbob 110..120 read [1]";
    assert_eq!(violated(&check_script(Log, Durable, one_lost)), ["lost"]);
    let set = "ann 10..20 add 1\nbob 30..40 add 1\nfinal 100\nbob 110..120 read [1,1]";
    assert_eq!(violated(&check_script(Set, Linearizable, set)), ["doubled"]);
    let queue = "ann 10..20 enqueue 1\nann 30..40 dequeue 1\nbob 50..60 dequeue 1\nfinal 100\nbob 110..120 dequeue";
    assert_eq!(violated(&check_script(Queue, Durable, queue)), ["doubled"]);
}

#[test]
fn second_dequeue_must_follow_second_enqueue() {
    let twice = "ann 10..20 enqueue 1\nann 30..40 dequeue 1\nbob 50..60 dequeue 1\nann ";
    let end = "..80 enqueue 1\nfinal 100\nbob 110..120 dequeue";
    for (called, wanted) in [("55", &[][..]), ("70", &["doubled"])] {
        let result = check_script(Queue, Durable, &format!("{twice}{called}{end}"));
        assert_eq!(violated(&result), wanted, "{called}");
    }
}

#[test]
fn a_log_that_changes_its_order_is_reordered() {
    let reads = "ann 10..50 append 1\nbob 10..50 append 2\nann 60..70 read [1,2]\nfinal 100\nbob 110..120 read [2,1]";
    assert_eq!(violated(&check_script(Log, Durable, reads)), ["reordered"]);
    let time = "ann 10..20 append 1\nbob 30..40 append 2\nfinal 100\nbob 110..120 read [2,1]";
    let result = check_script(Log, Linearizable, time);
    assert_eq!(violated(&result), ["reordered"]);
    assert!(
        message(&result).starts_with("element 2 was appended after 1 was acknowledged at 0.020 s"),
        "{}",
        message(&result)
    );
}

#[test]
fn stale_read_violates_only_linearizable() {
    let log = "ann 10..20 append 1\nann 30..40 append 2\nbob 50..60 read [1]\nfinal 100\nbob 110..120 read [1,2]";
    assert_eq!(violated(&check_script(Log, Linearizable, log)), ["stale"]);
    assert_eq!(check_script(Log, Durable, log).verdict, Verdict::Pass);
    let queue = "ann 10..20 enqueue 1\nbob 30..40 dequeue\nbob 50..60 dequeue 1\nfinal 100\nbob 110..120 dequeue";
    assert_eq!(
        violated(&check_script(Queue, Linearizable, queue)),
        ["stale"]
    );
    let counter = "ann 10..20 add 2\nbob 30..40 read 0\nfinal 100\nbob 110..120 read 2";
    assert_eq!(
        violated(&check_script(Counter, Linearizable, counter)),
        ["stale"]
    );
    assert_eq!(
        check_script(Counter, Durable, counter).verdict,
        Verdict::Pass
    );
}

#[test]
fn counter_lies_between_acknowledged_and_possible_sums() {
    let adds =
        "ann 10..20 add 2\nann 30..40! add 8\nann 50..60? add 3\nfinal 100\nbob 110..120 read ";
    for (value, wanted) in [
        ("1", &["lost"][..]),
        ("2", &[]),
        ("5", &[]),
        ("6", &["invented"]),
    ] {
        let result = check_script(Counter, Linearizable, &format!("{adds}{value}"));
        assert_eq!(violated(&result), wanted, "{value}");
    }
}

#[test]
fn reads_that_exclude_each_other_are_not_linearizable() {
    // Neither read is stale: both are concurrent with both additions.
    let script = "ann 10..90 add 1\nann 10..90 add 2\nbob 20..30 read [1]\nbob 40..50 read [2]\nfinal 100\nbob 110..120 read [1,2]";
    let result = check_script(Set, Linearizable, script);
    assert_eq!(violated(&result), ["linearizable"]);
    assert!(message(&result).starts_with("neither read can precede the other"));
}

#[test]
fn stale_register_read_is_shown_with_its_window() {
    let script = "ann 10..20 write x 1\nann 30..40 write x 2\nbob 50..60 read x 1\nann 70..80 write y 1\nfinal 100\nbob 110..120 read x 2";
    let result = check_script(Register, Linearizable, script);
    assert_eq!(violated(&result), ["linearizable"]);
    let found = result.violations().next().expect("one");
    assert!(
        found.message.starts_with(
            "read x → 1 by bob at 0.050 s, answered by s1 at 0.060 s cannot be linearized"
        ),
        "{}",
        found.message
    );
    assert!(
        found
            .message
            .contains("write 2 by process ann/2, changed it"),
        "{}",
        found.message
    );
    let rows: Vec<(&str, Option<u64>, bool)> = found
        .operations
        .iter()
        .map(|row| (row.what.as_str(), row.place, row.stuck))
        .collect();
    assert_eq!(
        rows,
        [
            ("write x 1", Some(1), false),
            ("write x 2", Some(2), false),
            ("read x → 1", None, true)
        ]
    );
}

#[test]
fn plan_passes_with_exactly_its_expected_violations() {
    let lost = "ann 10..20 append 1\nfinal 100\nbob 110..120 read []";
    let valid = "ann 10..20 append 1\nfinal 100\nbob 110..120 read [1]";
    let inconclusive = "ann 10..20 append 1\nfinal 100\nbob 110..120? read";
    for (script, expected, code, is_expected, reason) in [
        (lost, &["lost"][..], 0, true, "lost: "),
        (
            lost,
            &["stale"],
            1,
            false,
            "the plan expects `stale` to be violated, but it passed",
        ),
        (
            lost,
            &["lost", "stale"],
            1,
            false,
            "the plan expects `stale` to be violated, but it passed",
        ),
        (
            valid,
            &["lost"],
            1,
            false,
            "the plan expects `lost` to be violated, but it passed",
        ),
        (inconclusive, &["lost"], 4, false, "lost: "),
        (lost, &["doubled or lost"], 0, true, "lost: "),
        (
            lost,
            &["stale or invented"],
            1,
            false,
            "the plan expects `stale` to be violated, but it passed",
        ),
        (
            lost,
            &["losses"],
            1,
            false,
            "the plan expects `losses` to be violated, but this run has no such check",
        ),
    ] {
        let mut run = synthetic_run(Log, Linearizable, script);
        run.plan.expect.violated = expected.iter().map(|name| name.to_string()).collect();
        let result = run.check();
        assert_eq!(result.exit_code, code, "{script}: {:?}", result.reasons);
        assert_eq!(result.expected, is_expected, "{script}");
        assert!(
            result.reason_texts()[0].starts_with(reason),
            "{:?}",
            result.reasons
        );
        assert_eq!(result.passed(), code == 0);
        let violated = code != 4;
        assert_eq!(result.verdict == Verdict::Violated, violated, "{script}");
    }
}
