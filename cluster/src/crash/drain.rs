//! Decides whether a recording's queues were drained.
//!
//! If the client could not drain them without a power loss, a failure to do so on a crash state proves nothing.

use std::collections::HashMap;

use paxosctl_engine::saved::history::Line;
use paxosctl_engine::workload::{OpKind, Outcome, Return};

use crate::backend::common::dequeue::is_empty_dequeue;

/// Whether a dequeue found no element.
pub(super) fn is_empty(response: &Return) -> bool {
    is_empty_dequeue(
        response.outcome,
        response.value.as_ref(),
        response.error.as_deref(),
    )
}

/// Whether each queue was found empty after its last change. That holds for a workload without queues.
pub(super) fn is_drained(lines: &[Line]) -> bool {
    let (mut open, mut drained) = (HashMap::new(), HashMap::new());
    for line in lines {
        match line {
            Line::Call(call)
                if matches!(call.operation.function, OpKind::Enqueue | OpKind::Dequeue) =>
            {
                open.insert(call.id, &call.operation);
            }
            Line::Return(response) => {
                let Some(operation) = open.remove(&response.id) else {
                    continue;
                };
                let is_drained = drained.entry(&operation.key).or_insert(false);
                if operation.function == OpKind::Dequeue && is_empty(response) {
                    *is_drained = true;
                } else if response.outcome == Outcome::Ok {
                    *is_drained = false;
                }
            }
            _ => {}
        }
    }
    drained.into_values().all(|is_drained| is_drained)
}

#[cfg(test)]
mod tests {
    use paxosctl_engine::workload::{Call, Operation};

    use super::*;

    /// Each event is a key and `put`, `took`, `null`, or the error of a dequeue.
    fn drains(events: &str) -> bool {
        let lines = events.split(", ").zip(1..).flat_map(|(event, id)| {
            let (key, event) = event.split_once(' ').expect("a key");
            let (function, outcome) = match event {
                "put" => (OpKind::Enqueue, Outcome::Ok),
                "took" | "null" => (OpKind::Dequeue, Outcome::Ok),
                _ => (OpKind::Dequeue, Outcome::Fail),
            };
            let operation = Operation {
                function,
                key: Some(key.into()),
                value: None,
            };
            let call = Call {
                at_us: id,
                id,
                client: "ann".into(),
                process: 0,
                operation,
            };
            let response = Return {
                at_us: id,
                id,
                outcome,
                value: (event == "took").then(|| 1.into()),
                error: (outcome == Outcome::Fail).then(|| event.to_owned()),
                server: None,
                session: None,
                failure: None,
            };
            [Line::Call(call), Line::Return(response)]
        });
        is_drained(&lines.collect::<Vec<_>>())
    }

    #[test]
    fn an_error_does_not_drain_a_queue() {
        assert!(drains("a put, a took, a null"));
        assert!(drains("a put, a busy, a took, a empty, a busy"));
        assert!(!drains("a put, a took, a busy"));
        assert!(!drains("a null, a put, a busy"));
        assert!(!drains("a put, b put, b took, b null"));
    }
}
