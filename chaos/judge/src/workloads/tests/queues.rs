use serde_json::json;

use super::kafka::check_stream;
use super::*;
use crate::workloads::{OpKind, Outcome, check_at_least_once};

const QUEUE: Workload = Workload::Planned(Model::Queue);

#[test]
fn an_indeterminate_dequeue_does_not_prove_delivery() {
    for (rest, if_durable, if_at_least_once) in [
        ("2 dequeue 1; 2 dequeue 2; 2 dequeue 3", "", ""),
        ("2 dequeue 2; 2 dequeue 3", "", "lost?"),
        ("2 dequeue 3", "lost", "lost"),
    ] {
        let script =
            format!("0 enqueue 1; 0 enqueue 2; 0 enqueue 3; 1 dequeue?; final; {rest}; 2 dequeue");
        assert_eq!(failures(&durable(&QUEUE, &script)), if_durable, "{rest}");
        let checks = with_context(&script, &QUEUE, false, |context| {
            check_at_least_once(context, &QUEUE)
        });
        assert_eq!(failures(&checks), if_at_least_once, "{rest}");
    }
}

#[test]
fn a_log_with_offsets_has_each_message_as_often_as_it_was_sent() {
    for (polled, expected) in [
        (json!([[0, 7]]), ""),
        (json!([[0, 7], [1, 8]]), ""),
        (json!([[0, 7], [1, 7]]), "offsets"),
        (json!([[0, 7], [1, 9]]), "offsets"),
        (json!([[0, 7], [1, 10]]), "offsets"),
    ] {
        let operations = [
            (OpKind::Send, json!("k"), json!([0, 7]), Outcome::Ok),
            (OpKind::Send, json!("k"), json!(8), Outcome::Unknown),
            (OpKind::Send, json!("k"), json!(9), Outcome::Fail),
            (
                OpKind::Poll,
                json!({"k": 0}),
                json!({"k": polled}),
                Outcome::Ok,
            ),
        ];
        let checks = check_stream(&operations);
        assert_eq!(failures(&checks), expected, "{polled}");
    }
}
