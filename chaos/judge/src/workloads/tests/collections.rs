//! Tests of the checks of sets, logs and queues, on both sides of each rule.

use super::*;

#[test]
fn an_element_appears_no_more_often_than_it_was_written_until_then() {
    for (model, script, expected) in [
        (
            Model::Log,
            "0 append 1; 0 append 1; final; 1 read [1 1]",
            "",
        ),
        (Model::Log, "0 append 1; final; 1 read [1 1]", "doubled"),
        (
            Model::Queue,
            "0 enqueue 1; 1 dequeue 1; 0 enqueue 1; 1 dequeue 1; final; 1 dequeue",
            "",
        ),
        (
            Model::Queue,
            "0 enqueue 1; 1 dequeue 1; 1 dequeue 1; 0 enqueue 1; final; 1 dequeue",
            "doubled",
        ),
    ] {
        let checks = durable(&Workload::Planned(model), script);
        assert_eq!(failures(&checks), expected, "{script}");
    }
}

#[test]
fn an_invented_element_does_not_reorder_a_log() {
    for (read, expected) in [
        ("[1 2]", ""),
        ("[1 3]", "reordered"),
        ("[1 9 2]", "invented"),
    ] {
        let script =
            format!("0 append 1; 0 append 2; 0 append 3; 1 read {read}; final; 1 read [1 2 3]");
        let checks = durable(&Workload::Planned(Model::Log), &script);
        assert_eq!(failures(&checks), expected, "{read}");
    }
}

#[test]
fn an_invented_element_is_reported_with_its_cause() {
    for (script, cause) in [
        ("0 add 1; 1 read [1 2]", "it was never written"),
        ("0 add! 2; 1 read [2]", "its write failed"),
        ("1 read [2]; 0 add 2", "it was written only later"),
    ] {
        let checks = durable(&Workload::Planned(Model::Set), script);
        let message = &named(&checks, "invented").violations[0].message;
        assert!(message.contains(cause), "{message}");
    }
}

#[test]
fn a_comment_is_visible_only_with_all_earlier_acknowledged_comments() {
    for (script, expected) in [
        ("0 write 1; 1 write 2; 2 read [1 2]", Verdict::Holds),
        ("0 write 1; 1 write 2; 2 read [2]", Verdict::Violated),
        (
            "0 write 0; 0 write? 1; 1 write 2; 2 read [0 2]",
            Verdict::Holds,
        ),
    ] {
        let checks = durable(&Workload::Foreign(JepsenWorkload::Comments), script);
        assert_eq!(checks[0].verdict(), expected, "{script}");
    }
}

#[test]
fn set_full_reports_the_quantiles_of_stable_latency() {
    let script = "0 add 1; 0 add 2; 0 add 3; 1 read [1 2]; 1 read [1 2 3]";
    let checks = durable(&Workload::Foreign(JepsenWorkload::SetFull), script);
    assert_eq!(
        named(&checks, "lost").evidence,
        "3 elements: 3 stable, after p50 0 µs · p95 1 µs · p99 1 µs · max 1 µs; 1 stale"
    );
}
