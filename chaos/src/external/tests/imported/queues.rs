//! Valid and invalid histories of queues and drains.

use super::anomalies::{QUEUE, check};
use crate::saved::result::Verdict::{Inconclusive, Pass, Violated};
use crate::system::Claim::Linearizable;
use crate::workload::{JepsenWorkload, Workload};

#[test]
fn drain_may_return_messages_one_by_one() {
    let before = "0 :invoke :enqueue 1, 0 :ok :enqueue 1, 0 :invoke :enqueue 2, 0 :ok :enqueue 2, 0 :invoke :drain nil, ";
    for (drain, wanted) in [
        // Each message has its own call, or all share the first; the last response may have its own call or none.
        (
            "0 :ok :dequeue 1, 0 :invoke :drain nil, 0 :ok :dequeue 2, 0 :invoke :drain nil, 0 :fail :drain :exhausted",
            Pass,
        ),
        (
            "0 :ok :dequeue 1, 0 :invoke :drain nil, 0 :ok :dequeue 2, 0 :ok :drain :exhausted",
            Pass,
        ),
        (
            "0 :ok :dequeue 1, 0 :ok :dequeue 2, 0 :ok :drain :exhausted",
            Pass,
        ),
        ("0 :ok :dequeue 1, 0 :ok :dequeue 2", Pass),
        ("0 :ok :dequeue 1, 0 :ok :drain :exhausted", Violated),
        (
            "0 :ok :dequeue 1, 0 :ok :dequeue 1, 0 :ok :drain :exhausted",
            Violated,
        ),
        ("0 :ok :drain :exhausted", Violated),
        ("0 :ok :drain [1 2]", Pass),
        ("0 :ok :dequeue 1", Inconclusive),
    ] {
        check(QUEUE, Linearizable, &format!("{before}{drain}"), wanted, "");
    }
}

#[test]
fn empty_result_is_recognized_with_or_without_key() {
    let put = "0 :invoke :enqueue [1 7], 0 :ok :enqueue [1 7], ";
    let drained = "0 :invoke :drain [1 nil], 0 :ok :dequeue [1 7], ";
    for (operations, wanted) in [
        (format!("{put}{drained}0 :fail :drain [1 :exhausted]"), Pass),
        (format!("{put}{drained}0 :fail :drain :exhausted"), Pass),
        (format!("{put}{drained}0 :ok :drain [1 nil]"), Pass),
        (
            format!("{put}{put}{drained}0 :ok :dequeue [1 7], 0 :fail :drain [1 :exhausted]"),
            Pass,
        ),
        (
            format!("{put}{put}{drained}0 :fail :drain [1 :exhausted]"),
            Violated,
        ),
        (
            format!("{put}0 :invoke :drain [1 nil], 0 :fail :drain :exhausted"),
            Violated,
        ),
        (
            format!("{put}0 :invoke :dequeue [1 nil], 0 :fail :dequeue [1 :empty]"),
            Violated,
        ),
        (
            format!("{put}0 :invoke :dequeue [1 nil], 0 :fail :dequeue :empty"),
            Violated,
        ),
        (
            format!("{put}0 :invoke :dequeue nil, 0 :fail :dequeue [1 :empty]"),
            Violated,
        ),
        (
            format!("{put}0 :invoke :dequeue [2 nil], 0 :fail :dequeue [2 :empty]"),
            Inconclusive,
        ),
    ] {
        let expected_text = if wanted == Violated { "lost" } else { "" };
        check(QUEUE, Linearizable, &operations, wanted, expected_text);
    }
    let by_error = "{:process 0 :type :invoke :f :enqueue :value [1 7]}, {:process 0 :type :ok :f :enqueue :value [1 7]}, \
                    {:process 0 :type :invoke :f :drain :value [1 nil]}, {:process 0 :type :ok :f :dequeue :value [1 7]}, \
                    {:process 0 :type :fail :f :drain :value [1 nil] :error :exhausted}";
    check(QUEUE, Linearizable, by_error, Pass, "");
}

#[test]
fn indeterminate_drain_may_have_taken_everything() {
    let put = "0 :invoke :enqueue 1, 0 :ok :enqueue 1, 0 :invoke :enqueue 2, 0 :ok :enqueue 2, ";
    let nothing = "2 :invoke :dequeue nil, 2 :ok :dequeue nil";
    let fifo = Workload::Foreign(JepsenWorkload::FifoQueue);
    for (drain, after, wanted) in [
        ("1 :invoke :drain nil", "", Inconclusive),
        (
            "1 :invoke :drain nil, 1 :info :drain :timeout",
            "",
            Inconclusive,
        ),
        (
            "1 :invoke :drain nil, 1 :info :drain :timeout",
            nothing,
            Pass,
        ),
        ("1 :invoke :drain nil, 1 :ok :dequeue 1", nothing, Pass),
        (
            "1 :invoke :drain nil, 1 :ok :dequeue 1, 1 :info :drain :timeout",
            nothing,
            Pass,
        ),
        (
            "1 :invoke :drain nil, 1 :ok :dequeue 1, 1 :fail :drain :exhausted",
            nothing,
            Violated,
        ),
        (
            nothing,
            "1 :invoke :drain nil, 1 :info :drain :timeout",
            Violated,
        ),
        (
            "1 :invoke :drain nil",
            "2 :invoke :dequeue nil, 2 :ok :dequeue 3",
            Violated,
        ),
    ] {
        let history = format!("{put}{drain}, {after}");
        let history = history.trim_end_matches(", ");
        check(QUEUE, Linearizable, history, wanted, "");
        if wanted != Inconclusive {
            check(fifo.clone(), Linearizable, history, wanted, "");
        }
    }
}

#[test]
fn fifo_drain_must_list_in_enqueue_order() {
    let put = |element| {
        format!("{element} :invoke :enqueue {element}, {element} :ok :enqueue {element}, ")
    };
    let together =
        "1 :invoke :enqueue 1, 2 :invoke :enqueue 2, 1 :ok :enqueue 1, 2 :ok :enqueue 2, ";
    for (before, drained, wanted) in [
        (put(1) + &put(2), "[1 2]", Pass),
        (put(1) + &put(2), "[2 1]", Violated),
        (together.to_owned(), "[2 1]", Pass),
        (together.to_owned() + &put(3), "[2 1 3]", Pass),
        (together.to_owned() + &put(3), "[2 3 1]", Violated),
    ] {
        let history = format!("{before}0 :invoke :drain nil, 0 :ok :drain {drained}");
        check(
            Workload::Foreign(JepsenWorkload::FifoQueue),
            Linearizable,
            &history,
            wanted,
            "",
        );
    }
}

#[test]
fn a_queue_is_found_empty_only_where_it_may_have_been() {
    let one = "0 :invoke :enqueue 1, 0 :ok :enqueue 1, ";
    let two = "0 :invoke :enqueue 2, 0 :ok :enqueue 2";
    let nothing = "0 :invoke :dequeue nil, 0 :ok :dequeue nil, ";
    let taker = "1 :invoke :dequeue nil";
    for (operations, wanted, expected_text) in [
        // The dequeue that takes 1 is called before the queue is found empty, or only afterwards.
        (
            format!("{one}{taker}, {nothing}2 :invoke :dequeue nil"),
            Pass,
            "",
        ),
        // An indeterminate dequeue may have taken the first of two equal elements.
        (
            format!(
                "{one}{taker}, {nothing}{one}0 :invoke :dequeue nil, 0 :ok :dequeue 1, 0 :invoke :dequeue nil, 0 :ok :dequeue nil"
            ),
            Pass,
            "",
        ),
        (
            format!("{one}{nothing}{taker}, {one}0 :invoke :dequeue nil, 0 :ok :dequeue 1"),
            Violated,
            "was non-empty ever since enqueue 1",
        ),
        (format!("{one}{nothing}{taker}"), Violated, "lost"),
        (
            format!("{one}{nothing}{two}"),
            Violated,
            "was non-empty ever since enqueue 1",
        ),
        // Neither element is present throughout, but one of them always is.
        (
            format!(
                "{one}{taker}, {two}, 0 :invoke :dequeue nil, 0 :ok :dequeue 1, 1 :ok :dequeue nil, 0 :invoke :dequeue nil, 0 :ok :dequeue 2"
            ),
            Violated,
            "was non-empty ever since enqueue 1",
        ),
    ] {
        check(QUEUE, Linearizable, &operations, wanted, expected_text);
    }
}
