//! Tests that the fast path either agrees with the serde parser or rejects the line.

use std::fmt::Write as _;

use paxosctl_faults::ServerId;
use paxosctl_node::event::{Acceptance, Event, NodeEvent};
use paxosctl_node::ids::{Ballot, ClientId, Slot};
use paxosctl_node::value::{Command, Value};
use proptest::prelude::*;

use crate::chat::history::node_event::CompactEvent;
use crate::chat::history::parse::{ParsedChunk, ParsedLine, node_event};
use crate::saved::history::{Line, ParsedLines, Phase, first_digits};

/// Result of the fast path, if it accepts the line.
fn parse_fast(line: &[u8]) -> Option<String> {
    let mut parsed = ParsedChunk::default();
    let rest = parsed.parse_fast(line)?;
    assert!(rest.is_empty(), "more than one line");
    Some(format_chunk(&parsed))
}

/// Formats the parsed items in the same way as [`event`].
fn format_chunk(parsed: &ParsedChunk) -> String {
    let mut text = String::new();
    for item in &parsed.items {
        match item {
            ParsedLine::Blank => Ok(()),
            ParsedLine::Node { at_us, node, event } => {
                writeln!(text, "{at_us} {:?} {event:?}", parsed.names.name(*node))
            }
            ParsedLine::Slot {
                server,
                slot,
                value,
            } => writeln!(text, "{server} {slot} {value:?}"),
            ParsedLine::Other(line) => writeln!(text, "{line:?}"),
            ParsedLine::Damaged { .. } => panic!("nothing is damaged"),
        }
        .expect("memory");
    }
    text
}

/// Formats a line as the history builder sees it.
fn format_line(line: Line) -> String {
    match line {
        Line::Node { at_us, node, what } => {
            format!("{at_us} {node:?} {:?}\n", CompactEvent::from(what))
        }
        Line::Slot {
            server,
            slot,
            value,
        } => format!("{server} {slot} {value:?}\n"),
        line => format!("{line:?}\n"),
    }
}

/// The reference parser, which defines what lines mean.
fn parse_serde(line: &[u8]) -> Option<Line> {
    serde_json::from_slice(line).ok()
}

fn serialize(line: &Line) -> Vec<u8> {
    let mut bytes = serde_json::to_vec(line).expect("plain data");
    bytes.push(b'\n');
    bytes
}

/// Numbers of every length.
fn number() -> impl Strategy<Value = u64> {
    prop_oneof![
        0..200_u64,
        any::<u64>(),
        Just(u64::MAX),
        (0..20_u32).prop_map(|digits| 10_u64.pow(digits)),
    ]
}

fn text() -> impl Strategy<Value = String> {
    prop_oneof![
        "[ -~]{0,40}",
        "[a-z\"\\\\/\n\t\u{1}\u{7f}\u{fc}\u{2028}\u{1f389}]{0,20}",
        any::<String>(),
    ]
}

fn command() -> impl Strategy<Value = Command> {
    (number(), number(), text(), number(), text()).prop_map(|(client, seq, name, at_ms, text)| {
        Command {
            client: ClientId(client),
            seq,
            name,
            at_ms,
            text,
        }
    })
}

fn value() -> impl Strategy<Value = Value> {
    prop_oneof![
        1 => Just(Value::Noop),
        4 => prop::collection::vec(command(), 0..4).prop_map(Value::batch),
    ]
}

fn event() -> impl Strategy<Value = Event> {
    let numbers = (
        number(),
        number(),
        number(),
        number(),
        any::<u32>(),
        any::<u16>(),
    );
    prop_oneof![
        (numbers, 0..6).prop_map(
            |((first, second, third, fourth, digest, server), kind)| match kind {
                0 => Event::Delivered {
                    client: ClientId(first),
                    index: second,
                    from: ClientId(third),
                    seq: fourth,
                    digest,
                },
                1 => Event::Accepted(Acceptance {
                    ballot: Ballot::new(first, ServerId(server)),
                    slot: Slot(second),
                    digest,
                }),
                2 => Event::Chosen { upto: Slot(first) },
                3 => Event::ChosenOnDisk { upto: Slot(first) },
                4 => Event::Acked {
                    client: ClientId(first),
                    seq: second,
                    index: third,
                    slot: Slot(fourth),
                    server: ServerId(server),
                },
                _ => Event::Promised {
                    ballot: Ballot::new(first, ServerId(server)),
                },
            }
        ),
        command().prop_map(|command| Event::Say {
            client: command.client,
            name: command.name,
            seq: command.seq,
            at_ms: command.at_ms,
            text: command.text,
        }),
        text().prop_map(|reason| Event::Stopping { reason }),
    ]
}

fn line() -> impl Strategy<Value = Line> {
    prop_oneof![
        6 => (number(), prop_oneof!["[a-z]{1,6}", text()], event())
            .prop_map(|(at_us, node, what)| Line::Node { at_us, node, what }),
        3 => (any::<u16>(), 0..40_u64, value()).prop_map(|(server, slot, value)| Line::Slot {
            server: ServerId(server),
            slot: Slot(slot),
            value,
        }),
        1 => number().prop_map(|at_us| Line::Phase { at_us, phase: Phase::Drain }),
    ]
}

/// A corruption of a byte string.
#[derive(Debug, Clone)]
enum Mutation {
    Put(prop::sample::Index, u8),
    Insert(prop::sample::Index, u8),
    Remove(prop::sample::Index),
    Double(prop::sample::Index, prop::sample::Index),
    CutOff(prop::sample::Index),
}

fn mutation() -> impl Strategy<Value = Mutation> {
    let byte = || {
        prop_oneof![
            prop::sample::select(&b"\"\\{}[],:0123456789.eE+-u \t\r\x00\x1f\x80\xff"[..]),
            any::<u8>(),
        ]
    };
    let index = any::<prop::sample::Index>;
    prop_oneof![
        (index(), byte()).prop_map(|(index, byte)| Mutation::Put(index, byte)),
        (index(), byte()).prop_map(|(index, byte)| Mutation::Insert(index, byte)),
        index().prop_map(Mutation::Remove),
        (index(), index()).prop_map(|(from, to)| Mutation::Double(from, to)),
        index().prop_map(Mutation::CutOff),
    ]
}

fn apply(mutation: &Mutation, bytes: &mut Vec<u8>) {
    let length = bytes.len();
    if length == 0 {
        return;
    }
    match mutation {
        Mutation::Put(index, byte) => bytes[index.index(length)] = *byte,
        Mutation::Insert(index, byte) => bytes.insert(index.index(length), *byte),
        Mutation::Remove(index) => drop(bytes.remove(index.index(length))),
        Mutation::Double(from, to) => {
            let (from, to) = (from.index(length), to.index(length));
            let copy = bytes[from.min(to)..from.max(to)].to_vec();
            bytes.splice(to..to, copy);
        }
        Mutation::CutOff(index) => bytes.truncate(index.index(length)),
    }
}

proptest! {
    #![proptest_config(test_settings::seeded(test_settings::sample_or_all(500, 4_000)))]

    #[test]
    fn valid_lines_parse_identically(line in line()) {
        let bytes = serialize(&line);
        prop_assert_eq!(parse_serde(&bytes), Some(line.clone()));
        let is_frequent = match &line {
            Line::Slot { .. } => true,
            Line::Node { what, .. } => {
                !matches!(what, Event::Promised { .. } | Event::Stopping { .. })
            }
            _ => false,
        };
        prop_assert_eq!(parse_fast(&bytes), is_frequent.then(|| format_line(line)));
    }

    #[test]
    fn corrupted_lines_never_parse_differently(
        line in line(),
        mutations in prop::collection::vec(mutation(), 1..3),
    ) {
        let mut bytes = serialize(&line);
        for mutation in &mutations {
            apply(mutation, &mut bytes);
        }
        // A line ends at its first line feed.
        if let Some(end) = bytes.iter().position(|&byte| byte == b'\n') {
            bytes.truncate(end + 1);
        }
        if let Some(read) = parse_fast(&bytes) {
            prop_assert_eq!(Some(read), parse_serde(&bytes).map(format_line), "{}", bytes.escape_ascii());
        }
    }

    #[test]
    fn node_events_parse_identically_or_fall_back(
        at_us in number(),
        event in event(),
        mutations in prop::collection::vec(mutation(), 0..3),
    ) {
        let event = NodeEvent { at_us, event };
        let mut bytes = serde_json::to_vec(&event).expect("plain data");
        let read = node_event(&bytes);
        prop_assert_eq!(read.expect("readable"), event.clone());
        let rare = matches!(event.event, Event::Promised { .. } | Event::Stopping { .. });
        prop_assert_eq!(super::node_event(&bytes).is_some(), !rare);
        for mutation in &mutations {
            apply(mutation, &mut bytes);
        }
        let general = serde_json::from_slice::<NodeEvent>(&bytes).ok();
        if let Some(read) = super::node_event(&bytes) {
            prop_assert_eq!(Some(read), general, "{}", bytes.escape_ascii());
        }
    }

    #[test]
    #[ignore = "slow: full tier"]
    fn chunk_parses_like_its_lines(lines in prop::collection::vec(line(), 0..8), blank in any::<bool>()) {
        let mut bytes = Vec::new();
        for line in &lines {
            bytes.extend(serialize(line));
            if blank {
                bytes.extend_from_slice(b" \n");
            }
        }
        let mut parsed = ParsedChunk::default();
        parsed.parse(&bytes);
        let expected: String = lines.iter().cloned().map(format_line).collect();
        prop_assert_eq!(format_chunk(&parsed), expected);
        prop_assert_eq!(parsed.items.len(), lines.len() * (1 + usize::from(blank)));
    }
}

#[test]
fn numbers_are_read_up_to_the_first_byte_that_is_no_digit() {
    let numbers = (0..100_000_000).step_by(99_991);
    for number in numbers.chain(0..1_000).chain(99_999_900..100_000_000) {
        for suffix in ["/", ":", "\0", "\u{7f}", "é"] {
            let text = format!("{number}{suffix}99999999");
            let (read, length) = first_digits(*text.as_bytes().first_chunk().expect("long"));
            assert_eq!((read, length), (number, number.to_string().len()), "{text}");
        }
    }
}

#[test]
fn every_single_byte_of_every_frequent_line_matters() {
    let batch = Value::batch(vec![
        Command {
            client: ClientId(u64::MAX),
            seq: 1,
            name: "ann".to_string(),
            at_ms: 2,
            text: "gr\u{fc}\u{df}e \\ \"x\" 🎉".to_string(),
        },
        Command {
            client: ClientId(7),
            seq: 10,
            name: String::new(),
            at_ms: 0,
            text: "longer than eight bytes".to_string(),
        },
    ]);
    let mut lines: Vec<Vec<u8>> = vec![
        serialize(&Line::Slot {
            server: ServerId(1),
            slot: Slot(2),
            value: batch,
        }),
        serialize(&Line::Slot {
            server: ServerId(1),
            slot: Slot(3),
            value: Value::Noop,
        }),
    ];
    for event in [
        Event::Delivered {
            client: ClientId(1),
            index: 20,
            from: ClientId(3),
            seq: 4,
            digest: u32::MAX,
        },
        Event::Accepted(Acceptance {
            ballot: Ballot::new(7, ServerId(u16::MAX)),
            slot: Slot(5),
            digest: 6,
        }),
        Event::Chosen { upto: Slot(6) },
        Event::ChosenOnDisk { upto: Slot(6) },
        Event::Acked {
            client: ClientId(1),
            seq: 1,
            index: 2,
            slot: Slot(3),
            server: ServerId(4),
        },
        Event::Say {
            client: ClientId(1),
            name: "a\"n\n".to_string(),
            seq: 1,
            at_ms: 2,
            text: "one two three".to_string(),
        },
    ] {
        lines.push(serialize(&Line::Node {
            at_us: 12,
            node: "load1".to_string(),
            what: event,
        }));
    }
    for line in lines {
        assert!(parse_fast(&line).is_some());
        for index in 0..line.len() - 1 {
            for byte in (0..=u8::MAX).filter(|&byte| byte != b'\n') {
                let mut changed = line.clone();
                changed[index] = byte;
                if let Some(read) = parse_fast(&changed) {
                    assert_eq!(
                        Some(read),
                        parse_serde(&changed).map(format_line),
                        "{}",
                        changed.escape_ascii()
                    );
                }
            }
            assert!(parse_fast(&line[..index]).is_none(), "cut off");
        }
    }
}
