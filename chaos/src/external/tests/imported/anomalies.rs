//! One short history for each anomaly that must be detected, and for similar valid cases.

use super::check_text;
use crate::saved::result::Verdict::{self, Inconclusive, Pass, Violated};
use crate::system::Claim::{self, Durable, Linearizable};
use crate::workload::{JepsenWorkload, Model, Workload};

const COUNTER: Workload = Workload::Planned(Model::Counter);
pub(super) const QUEUE: Workload = Workload::Planned(Model::Queue);

/// Operations are `process :type :function value`, separated by commas.
pub(super) fn check(
    workload: Workload,
    claim: Claim,
    operations: &str,
    wanted: Verdict,
    expected_text: &str,
) {
    let text = operations.replace(", ", "\n");
    let result = check_text(&text, workload, claim);
    let reasons = result.reason_texts().join("\n");
    let messages = result.violations().map(|one| one.message.as_str());
    let all = messages.fold(reasons, |all, message| all + "\n" + message);
    assert_eq!(result.verdict, wanted, "{operations}: {all}");
    assert!(all.contains(expected_text), "{operations}: {all}");
}

/// Sequential operations of one process.
fn sequential(operations: &[(&str, &str, &str)]) -> String {
    let line = |(function, request, response): &(&str, &str, &str)| {
        format!("0 :invoke :{function} {request}, 0 :ok :{function} {response}")
    };
    operations
        .iter()
        .map(line)
        .collect::<Vec<String>>()
        .join(", ")
}

#[test]
fn counter_reads_must_be_linearizable() {
    let during = |value: i32| {
        format!("0 :invoke :add 5, 1 :invoke :read nil, 1 :ok :read {value}, 0 :ok :add 5")
    };
    for (value, wanted) in [(0, Pass), (5, Pass), (2, Violated)] {
        check(COUNTER, Linearizable, &during(value), wanted, "");
    }
    check(
        COUNTER,
        Linearizable,
        &during(2),
        Violated,
        "No order of the additions gives 2",
    );
    let second_alone = "1 :invoke :read nil, 0 :invoke :add 1, 0 :ok :add 1, 0 :invoke :add 4, 0 :ok :add 4, 1 :ok :read ";
    for (value, wanted) in [(0, Pass), (1, Pass), (5, Pass), (4, Violated)] {
        let history = format!("{second_alone}{value}");
        check(COUNTER, Linearizable, &history, wanted, "");
    }
    let back = "0 :invoke :add 1, 1 :invoke :read nil, 1 :ok :read 1, 1 :invoke :read nil, 1 :ok :read 0, 0 :ok :add 1";
    check(COUNTER, Linearizable, back, Violated, "changed it");
    check(
        COUNTER,
        Linearizable,
        &back.replace(":add 1", ":add 0").replace("read 1", "read 0"),
        Pass,
        "",
    );
    // Decrements, and failed and indeterminate additions.
    let down = "0 :invoke :add 3, 0 :ok :add 3, 0 :invoke :add -2, 0 :info :add -2, 1 :invoke :add 9, 1 :fail :add 9, 2 :invoke :read nil, 2 :ok :read ";
    for (value, wanted) in [(3, Pass), (1, Pass), (2, Violated), (12, Violated)] {
        check(COUNTER, Linearizable, &format!("{down}{value}"), wanted, "");
        check(COUNTER, Durable, &format!("{down}{value}"), wanted, "");
    }
}

#[test]
fn eventual_counter_may_be_stale_until_the_end() {
    let adds = "0 :invoke :add 5, 0 :ok :add 5, 0 :invoke :add -3, 0 :ok :add -3, ";
    let read = |value: i32| format!("1 :invoke :read nil, 1 :ok :read {value}, ");
    let late = "0 :invoke :add 1, 0 :ok :add 1, ";
    for (value, wanted) in [
        (0, Pass),
        (5, Pass),
        (-3, Pass),
        (2, Pass),
        (4, Violated),
        (-1, Violated),
    ] {
        let history = format!("{adds}{}{late}{}", read(value), read(3));
        check(COUNTER, Durable, history.trim_end_matches(", "), wanted, "");
    }
    for (value, expected_text) in [(0, "lost"), (6, "lost"), (4, "invented")] {
        let history = format!("{adds}{late}{}", read(value));
        check(
            COUNTER,
            Durable,
            history.trim_end_matches(", "),
            Violated,
            expected_text,
        );
    }
}

#[test]
fn process_prefix_appears_once_in_messages() {
    let back = sequential(&[("add", "1", "1"), ("add", "2", "2")])
        + ", 1 :invoke :add 3, 2 :invoke :read nil, 2 :ok :read 6, 2 :invoke :read nil, 2 :ok :read 3, 1 :ok :add 3";
    check(
        COUNTER,
        Linearizable,
        &back,
        Violated,
        "add 3 by process 1, changed it",
    );
}

#[test]
fn last_read_shows_final_state_if_reads_may_be_stale() {
    for (model, change, without, with) in [
        (Model::Set, "add", "[]", "[1]"),
        (Model::Log, "append", "[]", "[1]"),
        (Model::Register, "write", "nil", "1"),
        (Model::Counter, "add", "0", "1"),
    ] {
        let workload = Workload::Planned(model);
        let put = format!("0 :invoke :{change} 1, 0 :ok :{change} 1");
        let read =
            |process, value| format!(", {process} :invoke :read nil, {process} :ok :read {value}");
        let (late, right) = (read(1, without), read(0, with));
        let together = format!(
            ", 0 :invoke :read nil, 1 :invoke :read nil, 0 :ok :read {with}, 1 :ok :read {without}"
        );
        for (reads, wanted) in [
            (late.clone() + &right + &right, Pass),
            (right.clone() + &late + &right, Pass),
            (together, Pass),
            (right + &late, Violated),
            (late, Violated),
        ] {
            let expected_text = if wanted == Violated { "lost" } else { "" };
            check(
                workload.clone(),
                Durable,
                &(put.clone() + &reads),
                wanted,
                expected_text,
            );
        }
    }
    let queue = "0 :invoke :enqueue 1, 0 :ok :enqueue 1, 0 :invoke :enqueue 2, 0 :ok :enqueue 2, \
                 1 :invoke :dequeue nil, 1 :ok :dequeue nil, 0 :invoke :dequeue nil, 0 :ok :dequeue 1";
    check(QUEUE, Durable, queue, Inconclusive, "not drained");
    let empty = ", 1 :invoke :dequeue nil, 1 :ok :dequeue nil";
    check(
        QUEUE,
        Durable,
        &format!("{queue}{empty}"),
        Violated,
        "element 2 was never dequeued",
    );
}

#[test]
fn keys_are_checked_independently() {
    let bank = JepsenWorkload::Bank {
        total: None,
        allows_negative: false,
    };
    let own = |workload, operations: &[(&str, &str, &str)], wanted| {
        check(workload, Linearizable, &sequential(operations), wanted, "");
    };
    own(
        COUNTER,
        &[
            ("add", "[:a 1]", "[:a 1]"),
            ("read", "[:a nil]", "[:a 1]"),
            ("read", "[:b nil]", "[:b 0]"),
        ],
        Pass,
    );
    own(
        COUNTER,
        &[("add", "[:a 1]", "[:a 1]"), ("read", "[:b nil]", "[:b 1]")],
        Violated,
    );
    // Only the response has the key.
    own(
        COUNTER,
        &[("add", "[:a 1]", "[:a 1]"), ("read", "nil", "[:b 1]")],
        Violated,
    );
    let banks = [
        ("read", "[:a nil]", "[:a {1 10 2 10}]"),
        ("read", "[:b nil]", "[:b {1 5 2 10}]"),
        (
            "transfer",
            "[:a {:from 1 :to 2 :amount 1}]",
            "[:a {:from 1 :to 2 :amount 1}]",
        ),
        ("read", "[:a nil]", "[:a {1 9 2 11}]"),
    ];
    own(Workload::Foreign(bank.clone()), &banks, Pass);
    own(
        Workload::Foreign(bank),
        &[banks[0], ("read", "[:a nil]", "[:a {1 5 2 10}]")],
        Violated,
    );
    let ids = [
        ("generate", "[:a nil]", "[:a 1]"),
        ("generate", "[:b nil]", "[:b 1]"),
        ("generate", "[:b nil]", "[:b 2]"),
    ];
    own(Workload::Foreign(JepsenWorkload::UniqueIds), &ids, Pass);
    own(
        Workload::Foreign(JepsenWorkload::UniqueIds),
        &[ids[0], ids[1], ids[0]],
        Violated,
    );
    let comments = [
        ("write", "[:a 1]", "[:a 1]"),
        ("write", "[:b 2]", "[:b 2]"),
        ("read", "[:b nil]", "[:b [2]]"),
    ];
    own(Workload::Foreign(JepsenWorkload::Comments), &comments, Pass);
    own(
        Workload::Foreign(JepsenWorkload::Comments),
        &[
            comments[0],
            ("write", "[:a 2]", "[:a 2]"),
            ("read", "[:a nil]", "[:a [2]]"),
        ],
        Violated,
    );
    own(
        QUEUE,
        &[
            ("enqueue", "[:a 1]", "[:a 1]"),
            ("drain", "[:a nil]", "[:a [1]]"),
        ],
        Pass,
    );
    own(
        QUEUE,
        &[
            ("enqueue", "[:a 1]", "[:a 1]"),
            ("drain", "[:b nil]", "[:b [1]]"),
        ],
        Violated,
    );
}

#[test]
fn unwritten_values_are_unexpected() {
    let bank = JepsenWorkload::Bank {
        total: None,
        allows_negative: false,
    };
    let transfer = "{:from 1 :to 2 :amount 5}";
    for (foreign, operations, expected_text) in [
        (
            JepsenWorkload::SetFull,
            &[("add", "0", "0"), ("read", "nil", "[0 7]")][..],
            "7 was read, but it was never written",
        ),
        (
            JepsenWorkload::Comments,
            &[("write", "0", "0"), ("read", "nil", "[0 7]")],
            "7 was read",
        ),
        (
            JepsenWorkload::Sequential,
            &[("add", "0", "0"), ("read", "nil", "[7 0]")],
            "7 was read",
        ),
        (
            JepsenWorkload::LongFork { group: None },
            &[
                ("txn", "[[:w 1 1]]", "[[:w 1 1]]"),
                ("read", "[[:r 1 nil] [:r 2 nil]]", "[[:r 1 1] [:r 2 7]]"),
            ],
            "2 was read as 7",
        ),
        (
            bank.clone(),
            &[
                ("read", "nil", "{1 10 2 0}"),
                ("transfer", transfer, transfer),
                ("read", "nil", "{1 3 2 7}"),
            ],
            "account 1 holds 3, which no subset of the transfers explains",
        ),
        (
            bank,
            &[("read", "nil", "{1 10}"), ("read", "nil", "{1 10 2 0}")],
            "no account 2 before",
        ),
    ] {
        check(
            Workload::Foreign(foreign),
            Linearizable,
            &sequential(operations),
            Violated,
            expected_text,
        );
    }
    let failed = "0 :invoke :add 7, 0 :fail :add 7, 0 :invoke :add 1, 0 :ok :add 1, 0 :invoke :read nil, 0 :ok :read [1 7]";
    check(
        Workload::Foreign(JepsenWorkload::SetFull),
        Durable,
        failed,
        Violated,
        "7 was read, but its write failed",
    );
}

#[test]
fn history_without_reads_is_inconclusive() {
    let unread = |function: &str| format!("0 :invoke :{function} 1, 0 :ok :{function} 1");
    check(
        COUNTER,
        Linearizable,
        &unread("add"),
        Inconclusive,
        "nothing was read",
    );
    check(
        COUNTER,
        Durable,
        &unread("add"),
        Inconclusive,
        "nothing was read",
    );
    let fifo = Workload::Foreign(JepsenWorkload::FifoQueue);
    check(
        fifo,
        Linearizable,
        &unread("enqueue"),
        Inconclusive,
        "nothing was dequeued",
    );
    let ids = "0 :invoke :generate nil, 0 :fail :generate nil";
    check(
        Workload::Foreign(JepsenWorkload::UniqueIds),
        Linearizable,
        ids,
        Inconclusive,
        "no id was generated",
    );
}
