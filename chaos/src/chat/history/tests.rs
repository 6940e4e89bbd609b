//! Round-trip tests of chat histories: tolerated input and errors.

use std::io::Write as _;

use paxosctl_faults::ServerId;
use paxosctl_node::event::Event;
use paxosctl_node::ids::{ClientId, Slot};

use super::*;
use crate::chat::check::support::*;
use crate::saved::history::{self, HistoryEnding, HistoryError, HistoryWriter, Line, Phase};

fn read_in(
    reader: impl std::io::Read + Send,
    chunk_bytes: usize,
    threads: usize,
) -> Result<ChatHistory, HistoryError> {
    history::read_parallel::<HistoryBuilder>(reader, chunk_bytes, threads)
}

fn chat() -> TestHistory {
    let mut story = TestHistory::new(3);
    story.say("ann", "one");
    story.say("bob", "two");
    story.finish()
}

fn error(bytes: &[u8]) -> (u64, String) {
    let error = read(bytes).expect_err("damage");
    (error.line(), error.to_string())
}

#[test]
fn a_history_is_read_back_whole() {
    let story = chat();
    let history = read(&story.bytes()[..]).expect("readable");
    assert_eq!(history.ending, HistoryEnding::Complete);
    assert_eq!(history.header.plan, "story");
    assert_eq!(history.messages.len(), 2);
    assert_eq!(history.messages[1].text(), "two");
    assert_eq!(history.sender(&history.messages[1]), "bob");
    let ack = history.messages[1].ack.expect("acknowledged");
    assert_eq!((ack.at_us, ack.index, ack.slot), (204_000, 2, 2));
    assert_eq!(history.sessions.len(), 2);
    let ann = history.session(ClientId(1)).expect("a session");
    assert_eq!(ann.joins[0].server, ServerId(1));
    assert_eq!(ann.deliveries.len(), 2);
    assert_eq!(history.replicas.len(), 3);
    assert_eq!(history.chats.len(), 1, "equal logs share one chat");
    assert_eq!(history.chat().len(), 2);
    assert_eq!(history.values.len(), 2, "equal values are kept once");
    assert_eq!(history.phase(Phase::Heal), Some(1_200_000));
    assert_eq!(history.end_us, 1_230_000);
}

#[test]
#[ignore = "slow: full tier"]
fn every_truncation_of_the_file_is_readable() {
    let bytes = chat().bytes();
    let header = bytes.iter().position(|&byte| byte == b'\n').expect("lines");
    for end in header + 1..bytes.len() {
        let history = read(&bytes[..end]).unwrap_or_else(|error| panic!("cut at {end}: {error}"));
        // Only the line feed of the last line may be missing.
        let whole = end == bytes.len() - 1;
        assert_eq!(
            history.ending == HistoryEnding::Complete,
            whole,
            "cut at {end}"
        );
    }
    assert!(matches!(read(&b""[..]), Err(HistoryError::Empty)));
    let (line, _) = error(&bytes[..header / 2]);
    assert_eq!(line, 1);
}

#[test]
fn damage_in_the_middle_is_named_by_its_line() {
    let text = String::from_utf8(chat().bytes()).expect("text");
    let mut lines: Vec<&str> = text.lines().collect();
    let promise = lines.iter().position(|line| line.contains(":\"promised\""));
    let index = promise.expect("there");
    let misspelt = lines[index].replacen(":\"promised\"", ":\"promizzed\"", 1);
    let original = std::mem::replace(&mut lines[index], &misspelt);
    let (line, message) = error(lines.join("\n").as_bytes());
    assert_eq!(line, index as u64 + 1);
    assert!(
        message.contains(": not a history line: unknown variant `promizzed`"),
        "{message}"
    );

    lines[index] = original;
    lines[2] = "{\"type\":\"node\",";
    let (line, message) = error(lines.join("\n").as_bytes());
    assert_eq!(line, 3);
    assert!(
        message.starts_with("line 3: not a history line: EOF"),
        "{message}"
    );

    let mut bytes = text.clone().into_bytes();
    let middle = bytes.len() / 2;
    bytes[middle] = 0xff;
    assert!(read(&bytes[..]).is_err());
}

/// Line number and message of the error from reading these lines.
fn read_error(lines: &[Line]) -> (u64, String) {
    let mut writer = HistoryWriter::new(Vec::new());
    for line in lines {
        writer.write(line).expect("memory");
    }
    error(&writer.finish().expect("memory"))
}

#[test]
fn lines_out_of_place_are_errors() {
    let story = chat();
    let (line, message) = read_error(&story.lines[1..]);
    assert_eq!(
        (line, message.as_str()),
        (
            1,
            "line 1: not a history: the first line must be the `run` line"
        )
    );

    let last = story.lines.len() as u64;
    let mut lines = story.lines.clone();
    lines.push(story.lines[1].clone());
    let (line, message) = read_error(&lines);
    assert_eq!(line, last + 1);
    assert!(message.ends_with("a line after the `end` line"));

    let mut lines = story.lines.clone();
    lines.insert(1, story.lines[0].clone());
    assert_eq!(
        read_error(&lines).1,
        "line 2: a second `run` line: two histories in one file"
    );

    let mut lines = story.lines.clone();
    if let Line::Run(header) = &mut lines[0] {
        header.version = 1;
    }
    assert_eq!(
        read_error(&lines).1,
        "line 1: the history has format version 1, but this paxosctl reads versions 2 to 6"
    );

    let stranger = Line::Log {
        server: ServerId(9),
        source: crate::under_test::LogSource::Served,
        chosen: Slot(0),
    };
    let lines = [story.lines[0].clone(), stranger];
    assert_eq!(
        read_error(&lines).1,
        "line 2: a log of s9, which the `run` line does not name"
    );

    let absurd = Line::Slot {
        server: ServerId(1),
        slot: Slot(u64::MAX),
        value: paxosctl_node::value::Value::Noop,
    };
    let lines = [story.lines[0].clone(), absurd];
    assert!(read_error(&lines).1.ends_with("is out of range"));
}

#[test]
fn an_acknowledgement_may_come_before_its_message_in_the_file() {
    let mut story = chat();
    let acked = |line: &Line| {
        matches!(
            line,
            Line::Node {
                what: Event::Acked { index: 2, .. },
                ..
            }
        )
    };
    let position = story.lines.iter().position(acked).expect("there");
    let line = story.lines.remove(position);
    story.lines.insert(1, line);
    assert_passes(&story.check());
}

#[test]
fn other_spellings_of_the_same_lines_are_read_too() {
    let story = chat();
    let mut other = Vec::new();
    for line in &story.lines {
        // Serializing through a map sorts the keys, so no line matches the fast path.
        let value = serde_json::to_value(line).expect("plain data");
        writeln!(other, " {value}").expect("memory");
    }
    let history = read(&other[..]).expect("readable");
    let expected = read(&story.bytes()[..]).expect("readable");
    assert_eq!(
        format!("{:?}", history.messages),
        format!("{:?}", expected.messages)
    );
    assert_eq!(
        format!("{:?}", history.replicas),
        format!("{:?}", expected.replicas)
    );
    assert_eq!(
        format!("{:?}", history.servers),
        format!("{:?}", expected.servers)
    );
}

/// A history longer than any chunk, with blank lines and a line that is longer than a chunk.
fn long_story() -> Vec<u8> {
    let mut story = TestHistory::new(3);
    for number in 0..40 {
        story.say("ann", &format!("message {number} with \"quotes\""));
        story.say("bob", &"long ".repeat(number));
    }
    let mut bytes = Vec::new();
    for line in story
        .finish()
        .bytes()
        .split_inclusive(|&byte| byte == b'\n')
    {
        bytes.extend_from_slice(line);
        if line.len() % 5 == 0 {
            bytes.extend_from_slice(b"  \n");
        }
    }
    bytes
}

#[test]
fn result_does_not_depend_on_the_thread_count() {
    let bytes = long_story();
    let expected = format!("{:?}", comparable(read_in(&bytes[..], bytes.len() + 1, 1)));
    for chunk_bytes in [1, 100, 777, 4096] {
        for threads in [1, 2, 3, 8] {
            let history = read_in(&bytes[..], chunk_bytes, threads);
            assert_eq!(
                format!("{:?}", comparable(history)),
                expected,
                "{threads} threads, {chunk_bytes} bytes"
            );
        }
    }
}

/// All parts of the history that have a deterministic order.
fn comparable(history: Result<ChatHistory, HistoryError>) -> impl std::fmt::Debug {
    let history = history.expect("readable");
    assert_eq!(history.ending, HistoryEnding::Complete);
    (
        history.course,
        (history.nodes, history.sessions, history.messages),
        (history.stray_acks, history.conflicting_acks),
        (history.values, history.replicas, history.chats),
        (history.ballots, history.servers),
    )
}

#[test]
fn errors_name_their_line_on_any_thread() {
    let bytes = long_story();
    let lines: Vec<&[u8]> = bytes.split_inclusive(|&byte| byte == b'\n').collect();
    for index in [1, lines.len() / 3, lines.len() - 2] {
        let mut damaged = lines.clone();
        damaged[index] = b"{\"type\":\"node\",\"at_us\":1x}\n";
        // Only the first error is reported.
        damaged.push(b"nor is this\n");
        let damaged = damaged.concat();
        let mut cut_off = lines[..=index].concat();
        cut_off.extend_from_slice(b"{\"type\":\"no");
        for (chunk_bytes, threads) in [(1 << 20, 1), (50, 1), (50, 2), (500, 3)] {
            let error = read_in(&damaged[..], chunk_bytes, threads).expect_err("damage");
            assert_eq!(error.line(), index as u64 + 1, "{error}");
            let history = read_in(&cut_off[..], chunk_bytes, threads).expect("readable");
            assert_eq!(history.ending, HistoryEnding::CutShort);

            let broken = FailingReader(&cut_off);
            let error = read_in(broken, chunk_bytes, threads).expect_err("a broken disk");
            assert_eq!(
                error.to_string(),
                format!("line {}: cannot be read: broken", index + 2)
            );
        }
    }
}

#[test]
fn panic_in_one_thread_does_not_hang_the_others() {
    struct Panics;
    impl std::io::Read for Panics {
        fn read(&mut self, _: &mut [u8]) -> std::io::Result<usize> {
            panic!("a mistake in the program")
        }
    }
    let bytes = long_story();
    for threads in [1, 2, 5] {
        let reader = std::io::Read::chain(&bytes[..], Panics);
        let read = std::panic::AssertUnwindSafe(|| read_in(reader, 500, threads));
        assert!(std::panic::catch_unwind(read).is_err(), "{threads} threads");
    }
}

/// A reader that fails instead of reaching EOF.
struct FailingReader<'a>(&'a [u8]);

impl std::io::Read for FailingReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        match std::io::Read::read(&mut self.0, buffer)? {
            0 => Err(std::io::Error::other("broken")),
            read => Ok(read),
        }
    }
}

#[test]
fn replicas_that_differ_are_read_as_they_are() {
    let text = String::from_utf8(long_story()).expect("text");
    let is_of = |line: &&str, server: u16| {
        line.starts_with(&format!("{{\"type\":\"slot\",\"server\":{server},"))
    };
    let other = |line: &str| match is_of(&line, 2) || is_of(&line, 3) {
        true => line.replacen("message 7 ", "message VII ", 1),
        false => line.to_string(),
    };
    let changed: Vec<String> = text.lines().map(other).collect();
    let changed = changed.join("\n");
    for (chunk_bytes, threads) in [(1 << 20, 1), (100, 1), (100, 4)] {
        let history = read_in(changed.as_bytes(), chunk_bytes, threads).expect("readable");
        let [first, second, third] = &history.replicas[..] else {
            panic!("three replicas");
        };
        let differ: Vec<usize> = (0..first.values.len())
            .filter(|&index| first.values[index] != second.values[index])
            .collect();
        assert_eq!(differ.len(), 1);
        assert_eq!(second.values, third.values);
        let value = &history.values[second.values[differ[0]] as usize];
        assert!(value.commands()[0].text.starts_with("message VII "));
    }
}

#[test]
fn invalid_same_slots_ranges_are_errors() {
    let story = chat();
    let last = story.lines.len() - 1;
    let missing = "which does not have them";
    for (first, upto, problem) in [
        (1, 99, missing),
        (0, 1, missing),
        (2, 1, missing),
        (1, u64::MAX, missing),
        (1, 1, "duplicate slot 1 of s2"),
    ] {
        let mut lines = story.lines.clone();
        let same = Line::SameSlots {
            server: ServerId(2),
            log_of: ServerId(1),
            first: Slot(first),
            upto: Slot(upto),
        };
        lines.insert(last, same);
        let error = read_error(&lines).1;
        assert!(error.ends_with(problem), "{error}");
    }
}
