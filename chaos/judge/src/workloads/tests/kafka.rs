//! Tests of the checks of partitioned logs with stateful consumers.

use serde_json::{Value as Json, json};

use super::*;
use crate::interner::ValueId;
use crate::workloads::{History, NO_SERVER, OpKind, Operation, Outcome, Process};

/// A function, its key, its recorded value and its outcome.
type Step = (OpKind, Json, Json, Outcome);

/// Checks the consecutive operations of one process. The last operation is the final read.
pub(super) fn check_stream(operations: &[Step]) -> Vec<Checked> {
    let mut history = History {
        clients: vec!["ann".to_owned()],
        processes: vec![Process {
            client: 0,
            number: 0,
        }],
        ..History::default()
    };
    for (at, (function, key, value, outcome)) in (0..).zip(operations.iter().cloned()) {
        history.operations.push(Operation {
            called_us: 2 * at,
            returned_us: 2 * at + 1,
            key: history.values.intern(&key),
            value: history.values.intern(&value),
            error: ValueId::NOTHING,
            process: 0,
            server: NO_SERVER,
            function,
            outcome,
            failure: None,
        });
    }
    let end = FinalReads {
        last_reads_us: 2 * (operations.len() as u64 - 1),
        is_complete: true,
        servers: 1,
        running: 1,
    };
    let context = Context::new(&history, Model::Stream, true, end);
    check(&context, &Workload::Planned(Model::Stream))
}

/// A send of the value `offset`, which is acknowledged at that offset.
fn send(key: &str, offset: u64) -> Step {
    (
        OpKind::Send,
        json!(key),
        json!([offset, offset]),
        Outcome::Ok,
    )
}

/// A read of the records of `k` below the offset `next`, in a partition that ends at `end`.
fn read(next: u64, end: u64) -> Step {
    let records: Vec<_> = (0..next).map(|offset| [offset, offset]).collect();
    let page = json!({"from": 0, "records": records, "next": next, "end": end});
    (OpKind::Read, json!("k"), page, Outcome::Ok)
}

#[test]
fn a_later_send_gets_a_higher_offset() {
    for (first, second, expected) in [(0, 1, ""), (1, 0, "reordered")] {
        let checks = check_stream(&[send("k", first), send("k", second), read(2, 2)]);
        assert_eq!(failures(&checks), expected);
    }
}

#[test]
fn a_record_is_lost_only_if_its_partition_was_read_to_the_end() {
    for (next, end, expected) in [(2, 2, ""), (1, 2, "lost?"), (1, 1, "lost")] {
        let checks = check_stream(&[send("k", 0), send("k", 1), read(next, end)]);
        assert_eq!(failures(&checks), expected, "{next} of {end}");
    }
    let unread = check_stream(&[send("k", 0), send("l", 0), read(1, 1)]);
    assert_eq!(failures(&unread), "lost?");
}

#[test]
fn a_partition_with_ten_records_must_reach_a_consumer_within_twenty_polls() {
    let poll = |records: Json| {
        let value = json!({"subscribe": ["k", "l"], "records": records});
        (OpKind::Poll, Json::Null, value, Outcome::Ok)
    };
    for (records, polls, is_untested) in [(10, 20, true), (9, 20, false), (10, 19, false)] {
        let mut steps = vec![send("l", 0), poll(json!({"l": [[0, 0]]}))];
        steps.extend((0..records).map(|offset| send("k", offset)));
        steps.extend(vec![poll(json!({})); polls]);
        steps.push(read(records, records));
        let verdict = named(&check_stream(&steps), "poll-skip").verdict();
        assert_eq!(
            verdict == Verdict::Undecided,
            is_untested,
            "{records} records, {polls} polls"
        );
    }
}
