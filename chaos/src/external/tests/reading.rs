//! Tests of reading saved histories: tolerated damage, errors, and a benchmark.

use std::time::Instant;

use paxosctl_judge::workloads::NEVER;
use serde_json::json;

use super::synthetic_run;
use crate::external::OpHistory;
use crate::external::read::HistoryBuilder;
use crate::external::{check, read};
use crate::saved::history::{self, HistoryEnding, HistoryWriter, Line};
use crate::system::Claim;
use crate::workload::{Call, Model, OpKind, Operation, Outcome, Return};

fn bytes() -> Vec<u8> {
    let script = "ann 10..20 append {\"b\":1.0,\"a\":[1,\"é\\\"\"]}\nbob 30..40? append 2.5\n\
                  ann 50..60! append -7\nann 70.. append \"x\"\nfinal 100\n\
                  bob 110..120 read [{\"a\":[1,\"é\\\"\"],\"b\":1},2.5]";
    synthetic_run(Model::Log, Claim::Linearizable, script).bytes()
}

fn error(bytes: &[u8]) -> (u64, String) {
    let error = read(bytes).expect_err("damage");
    (error.line(), error.to_string())
}

#[test]
fn a_history_is_read_back_whole() {
    let history = read(&bytes()[..]).expect("a history");
    assert_eq!(history.ending, HistoryEnding::Complete);
    let [first, second, third, fourth, last] = &history.asked.operations[..] else {
        panic!("five operations");
    };
    assert_eq!(
        (first.called_us, first.returned_us, first.outcome),
        (10_000, 20_000, Outcome::Ok)
    );
    assert_eq!(history.asked.client(first), "ann");
    assert_eq!(history.asked.server(first), Some("s2"));
    assert_eq!(second.outcome, Outcome::Unknown);
    assert_eq!(history.asked.values.json(third.error), json!("no"));
    assert_eq!(
        (fourth.returned_us, fourth.outcome),
        (NEVER, Outcome::Unknown)
    );
    let list = history.asked.values.list(last.value).expect("a list");
    assert_eq!(list, [first.value, second.value], "equal values are equal");
}

#[test]
fn every_truncation_is_read_as_far_as_it_goes() {
    let bytes = bytes();
    let header = bytes.iter().position(|&byte| byte == b'\n').expect("lines");
    for end in header + 1..bytes.len() {
        let history = read(&bytes[..end]).unwrap_or_else(|error| panic!("cut at {end}: {error}"));
        let whole = end == bytes.len() - 1;
        assert_eq!(
            history.ending == HistoryEnding::Complete,
            whole,
            "cut at {end}"
        );
    }
    assert_eq!(error(&bytes[..header / 2]).0, 1);
    assert_eq!(error(b"").0, 0);
}

#[test]
fn malformed_line_is_reported_with_its_number() {
    let text = String::from_utf8(bytes()).expect("text");
    let lines: Vec<&str> = text.lines().collect();
    let call = lines
        .iter()
        .position(|line| line.contains("\"call\""))
        .expect("a call");
    for (index, line, wanted) in [
        (
            call + 1,
            lines[call],
            "operation 1 is invoked again before it completed",
        ),
        (
            call,
            r#"{"type":"return","at_us":1,"id":99,"outcome":"ok"}"#,
            "operation 99 completes, but was not invoked",
        ),
        (1, lines[0], "a second `run` line"),
        (0, lines[call], "the first line must be the `run` line"),
        (call, r#"{"type":"call","at_us":1x}"#, "not a history line"),
        (lines.len(), lines[call], "a line after the `end` line"),
        (
            call,
            r#"{"type":"slot","server":1,"slot":1,"value":"Noop"}"#,
            "only histories of the chat",
        ),
    ] {
        let mut damaged = lines.clone();
        damaged.insert(index, line);
        let (found, text) = error((damaged.join("\n") + "\n").as_bytes());
        assert!(text.contains(wanted), "{text}");
        assert_eq!(found, index as u64 + 1, "{text}");
    }
    let old = text.replacen("\"version\":6", "\"version\":7", 1);
    assert!(error(old.as_bytes()).1.contains("format version 7"));
}

/// Scripted operations have lower ids than those of loads.
const FIRST_LOAD_ID: u64 = 1 << 32;

/// Generates a history of `operations` operations by 64 clients on `keys` keys, a third of them reads.
fn generate_history(operations: u64, keys: u64, sink: &mut dyn FnMut(&Line)) {
    let mut held = vec![None; keys as usize];
    for line in &synthetic_run(Model::Register, Claim::Linearizable, "").all_lines()[..2] {
        sink(line);
    }
    for turn in 0..operations / 64 {
        let key = |client: u64| (turn * 7 + client * 13) % keys;
        for client in 0..64 {
            let is_read = (turn + client) % 3 == 0;
            let id = FIRST_LOAD_ID + turn * 64 + client;
            sink(&Line::Call(Call {
                at_us: (id - FIRST_LOAD_ID) * 20,
                id,
                client: "load1".to_owned(),
                process: client,
                operation: Operation {
                    function: if is_read { OpKind::Read } else { OpKind::Write },
                    key: Some(format!("k{}", key(client)).into()),
                    value: (!is_read).then(|| id.into()),
                },
            }));
        }
        for client in 0..64 {
            let (id, is_read) = (FIRST_LOAD_ID + turn * 64 + client, (turn + client) % 3 == 0);
            let held = &mut held[key(client) as usize];
            if !is_read {
                *held = Some(id.into());
            }
            sink(&Line::Return(Return {
                at_us: turn * 64 * 20 + 1_270 + client / 8,
                id,
                outcome: Outcome::Ok,
                value: held.clone().filter(|_| is_read),
                error: None,
                server: Some("s1".to_owned()),
                session: None,
                failure: None,
            }));
        }
    }
    sink(&Line::End {
        at_us: operations * 20 + 10_000,
        interrupted: false,
        circumstances: Default::default(),
    });
}

#[test]
fn result_is_independent_of_thread_count() {
    let mut writer = HistoryWriter::new(Vec::new());
    generate_history(2_000, 50, &mut |line| writer.write(line).expect("memory"));
    let bytes = writer.finish().expect("memory");
    let wanted = read(&bytes[..]).expect("a history");
    let dump =
        |parsed: &OpHistory| format!("{:?} {:?}", parsed.asked.operations, parsed.asked.processes);
    for (chunk_bytes, threads) in [(100, 1), (777, 3), (4096, 8)] {
        let parsed = history::read_parallel::<HistoryBuilder>(&bytes[..], chunk_bytes, threads);
        assert_eq!(dump(&parsed.expect("a history")), dump(&wanted));
    }
}

/// Prints how long writing, reading and checking take: `-- --ignored --nocapture many_operations`.
#[test]
#[ignore = "manual: measures"]
fn manual_many_operations() {
    for (operations, keys) in [(300_000, 3_000), (3_000_000, 30_000)] {
        let mut lines = Vec::new();
        generate_history(operations, keys, &mut |line| lines.push(line.clone()));
        let began = Instant::now();
        let mut writer = HistoryWriter::new(Vec::new());
        for line in &lines {
            writer.write(line).expect("memory");
        }
        let bytes = writer.finish().expect("memory");
        let wrote = began.elapsed();
        drop(lines);
        let began = Instant::now();
        let history = read(&bytes[..]).expect("a history");
        let took = began.elapsed();
        let began = Instant::now();
        let plan = synthetic_run(Model::Register, Claim::Linearizable, "").plan;
        let result = check::judge(&history, &plan);
        eprintln!(
            "{operations} operations on {keys} keys, {} MB: written in {wrote:?}, read in {took:?}, judged \
             in {:?}: {:?} {:?}",
            bytes.len() >> 20,
            began.elapsed(),
            result.verdict,
            result.reasons
        );
    }
}
