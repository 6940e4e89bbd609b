//! Replays the conversations in `testdata/`, most of which were recorded from real clients and servers.
//!
//! A file has percent-encoded lines from the caller (`>`) and from the callee (`<`), and after `----` the expected events.
//! `REWRITE=1 cargo test -p paxosctl-calls` regenerates the events; review the diff before you commit it.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use paxosctl_calls::{Conversation, Direction, Event, Name, Reply};
use proptest::prelude::*;
use proptest::sample::Index;

const SEPARATOR: &str = "----\n";

type Piece = (Direction, Vec<u8>);

struct Script {
    path: PathBuf,
    input: String,
    pieces: Vec<Piece>,
    expected: String,
}

static SCRIPTS: LazyLock<Vec<Script>> = LazyLock::new(|| {
    let entries = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata")).unwrap();
    let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths.into_iter().map(read_script).collect()
});

fn read_script(path: PathBuf) -> Script {
    let text = fs::read_to_string(&path).unwrap();
    let (input, expected) = text.rsplit_once(SEPARATOR).unwrap();
    let pieces = input.lines().filter_map(|line| {
        let direction = match line.get(..2)? {
            "> " => Direction::Request,
            "< " => Direction::Response,
            _ => return None,
        };
        Some((
            direction,
            percent_encoding::percent_decode_str(&line[2..]).collect(),
        ))
    });
    Script {
        path,
        pieces: pieces.collect(),
        input: input.into(),
        expected: expected.into(),
    }
}

fn events<'a>(pieces: impl IntoIterator<Item = (Direction, &'a [u8])>) -> Vec<Event> {
    let (mut conversation, mut events) = (Conversation::new(), Vec::new());
    for (direction, bytes) in pieces {
        conversation.push(direction, bytes, &mut events);
    }
    events
}

/// The requests and responses, after asserting that each response follows its request, once. Only `ResponseBegan` depends on splits.
fn trace(events: &[Event]) -> String {
    let mut has_begun = BTreeMap::new();
    let mut trace = String::new();
    for event in events {
        match event {
            Event::Request {
                id, name, is_write, ..
            } => {
                assert_eq!(has_begun.insert(id, false), None);
                let name = match name {
                    Name::Request(template) => template.clone(),
                    other => format!("({other:?})"),
                };
                trace += &format!("{id} > {name}{}\n", if *is_write { " (write)" } else { "" });
            }
            Event::ResponseRetracted { id } => assert_eq!(has_begun.insert(id, false), Some(true)),
            Event::ResponseBegan { id, .. } => assert_eq!(has_begun.insert(id, true), Some(false)),
            Event::Response {
                id, reply, code, ..
            } => {
                assert!(has_begun.remove(id).is_some());
                trace +=
                    format!("{id} < {reply:?} {}", code.as_deref().unwrap_or_default()).trim_end();
                trace.push('\n');
            }
        }
    }
    trace
}

/// The trace when each piece is cut into the pieces that `split` returns.
fn split_trace<'a>(
    pieces: &'a [Piece],
    mut split: impl FnMut(&'a [u8]) -> Vec<&'a [u8]>,
) -> String {
    let parts = pieces
        .iter()
        .flat_map(|(direction, bytes)| split(bytes).into_iter().map(|part| (*direction, part)));
    trace(&events(parts))
}

fn whole_trace(pieces: &[Piece]) -> String {
    split_trace(pieces, |bytes| vec![bytes])
}

#[test]
fn conversations_give_their_events() {
    for script in SCRIPTS.iter() {
        let trace = whole_trace(&script.pieces);
        if std::env::var_os("REWRITE").is_some() {
            fs::write(&script.path, [&script.input, SEPARATOR, &trace].concat()).unwrap();
        } else {
            assert_eq!(trace, script.expected, "{}", script.path.display());
        }
    }
}

#[test]
fn no_split_changes_the_events() {
    for script in SCRIPTS.iter() {
        let (path, expected) = (script.path.display(), whole_trace(&script.pieces));
        let bytewise = split_trace(&script.pieces, |bytes| bytes.chunks(1).collect());
        assert_eq!(bytewise, expected, "{path}, byte by byte");
        let longest = script.pieces.iter().map(|(_, bytes)| bytes.len()).max();
        for offset in 1..longest.unwrap() {
            let halved = split_trace(&script.pieces, |bytes| {
                <[_; 2]>::from(bytes.split_at(offset.min(bytes.len()))).into()
            });
            assert_eq!(halved, expected, "{path}, split at {offset}");
        }
    }
}

/// The starts of the decoded requests and of their responses.
fn starts(events: Vec<Event>) -> Vec<(Direction, u64)> {
    let mut decoded = Vec::new();
    let starts = events.into_iter().filter_map(|event| match event {
        Event::Request {
            id,
            name: Name::Request(_),
            start,
            ..
        } => {
            decoded.push(id);
            Some((Direction::Request, start))
        }
        Event::Response {
            id, start, reply, ..
        } if decoded.contains(&id) && reply != Reply::Opaque => Some((Direction::Response, start)),
        _ => None,
    });
    starts.collect()
}

#[test]
fn no_split_moves_the_start_of_a_message() {
    for script in SCRIPTS.iter() {
        let pieces = script.pieces.iter();
        let whole = pieces.map(|(direction, bytes)| (*direction, &bytes[..]));
        let bytewise = whole
            .clone()
            .flat_map(|(direction, bytes)| bytes.chunks(1).map(move |byte| (direction, byte)));
        assert_eq!(
            starts(events(bytewise)),
            starts(events(whole)),
            "{}",
            script.path.display()
        );
    }
}

#[test]
fn pipelined_messages_start_at_their_first_bytes() {
    let startup: &[u8] = b"\0\0\0\x0b\0\x03\0\0u\0\0";
    let extended: &[u8] = b"P\0\0\0\x0d\0begin\0\0\0B\0\0\0\x06\0\0E\0\0\0\x05\0S\0\0\0\x04";
    let ready: &[u8] = b"Z\0\0\0\x05I";
    let completed: &[u8] = b"1\0\0\0\x042\0\0\0\x04C\0\0\0\x05\0Z\0\0\0\x05I";
    // The openings of both sides, a request, and its response.
    let protocols: [[&[u8]; 4]; 3] = [
        [
            b"",
            b"",
            b"PUT /a HTTP/1.1\r\nContent-Length: 2\r\n\r\nab",
            b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n",
        ],
        [
            b"",
            b"",
            b"*2\r\n$4\r\nMGET\r\n$1\r\na\r\n",
            b"*1\r\n$2\r\nab\r\n",
        ],
        [startup, ready, extended, completed],
    ];
    for [login, welcome, request, response] in protocols {
        let (requests, responses) = (request.repeat(2), response.repeat(2));
        let pieces = [
            (Direction::Request, login),
            (Direction::Response, welcome),
            (Direction::Request, &requests),
            (Direction::Response, &responses),
        ];
        let expected = [
            (Direction::Request, login.len()),
            (Direction::Request, login.len() + request.len()),
            (Direction::Response, welcome.len()),
            (Direction::Response, welcome.len() + response.len()),
        ];
        assert_eq!(
            starts(events(pieces)),
            expected.map(|(direction, start)| (direction, start as u64))
        );
    }
}

proptest! {
    #![proptest_config(test_settings::seeded(test_settings::sample_or_all(1000, 200_000)))]

    #[test]
    fn pieces_of_random_sizes_give_the_same_events(script: Index, sizes in prop::collection::vec(1..40_usize, 1..20)) {
        let pieces = &script.get(&SCRIPTS).pieces;
        let mut sizes = sizes.iter().cycle();
        let split = split_trace(pieces, |mut bytes| {
            std::iter::from_fn(|| {
                let size = bytes.len().min(*sizes.next()?);
                bytes.split_off(..size).filter(|piece| !piece.is_empty())
            })
            .collect()
        });
        prop_assert_eq!(split, whole_trace(pieces));
    }

    #[test]
    fn damaged_streams_give_consistent_events(script: Index, damages in prop::collection::vec(any::<(Index, Index, u8, bool)>(), 1..6)) {
        let mut pieces = script.get(&SCRIPTS).pieces.clone();
        for (piece, offset, byte, is_cut) in damages {
            let (_, bytes) = piece.get_mut(&mut pieces);
            *offset.get_mut(bytes) = byte;
            if is_cut {
                bytes.truncate(offset.index(bytes.len()) + 1);
            }
        }
        whole_trace(&pieces);
        split_trace(&pieces, |bytes| bytes.chunks(3).collect());
    }
}

#[test]
fn a_response_begins_before_its_reply_is_known() {
    let pieces: [(_, &[u8]); 3] = [
        (Direction::Request, b"*1\r\n$4\r\nEXEC\r\n"),
        (Direction::Response, b"*2\r\n:1\r\n"),
        (Direction::Response, b"-OOM\r\n"),
    ];
    let failure = Event::Response {
        id: 0,
        reply: Reply::Failure,
        code: Some("OOM".into()),
        start: 0,
    };
    assert_eq!(
        events(pieces)[1..],
        [Event::ResponseBegan { id: 0, start: 0 }, failure]
    );
}

#[test]
fn a_mysql_packet_of_the_greatest_length_continues_in_the_next() {
    let script = SCRIPTS
        .iter()
        .find(|script| script.path.ends_with("mariadb.txt"));
    // The greeting, the handshake, and its response.
    let mut pieces = script.unwrap().pieces[..3].to_vec();
    let long = |start: &[u8], next_sequence_id| {
        let mut packet = start.to_vec();
        packet.resize(4 + 0xff_ffff, b' ');
        [&packet[..], &[3, 0, 0, next_sequence_id, 0xff, 0x10, 0x04]].concat()
    };
    pieces.push((
        Direction::Request,
        long(b"\xff\xff\xff\0\x03select a from t", 1),
    ));
    let (columns, eof) = (
        b"\x01\0\0\x02\x01\x01\0\0\x03\x03",
        b"\x05\0\0\x04\xfe\0\0\x02\0",
    );
    pieces.push((
        Direction::Response,
        [&columns[..], eof, &long(b"\xff\xff\xff\x05\xfe", 6), eof].concat(),
    ));
    let trace = split_trace(&pieces, |bytes| bytes.chunks(1460).collect());
    assert_eq!(
        trace,
        "0 > (Login)\n0 < Success\n1 > SELECT t\n1 < Success\n"
    );
}

#[test]
fn a_long_target_is_named_by_its_start() {
    let request = format!(
        "GET /search?q={} HTTP/1.1\r\nCookie: {0}\r\n\r\nGET / HTTP/1.1\r\n",
        "x".repeat(100_000)
    );
    let trace = split_trace(&[(Direction::Request, request.into())], |bytes| {
        bytes.chunks(1460).collect()
    });
    assert_eq!(trace, "0 > GET /search\n1 > GET /\n");
}

#[test]
fn a_pipeline_without_responses_is_bounded() {
    let requests = events(std::iter::repeat_n(
        (Direction::Request, &b"PING\r\n"[..]),
        150_000,
    ));
    assert_eq!(requests.len(), 100_001);
}
