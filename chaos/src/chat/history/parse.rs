//! Parses one chunk of a history line by line. Chunks are independent, so they can be parsed in parallel.

use paxosctl_faults::ServerId;
use paxosctl_node::event::{Event, NodeEvent};
use paxosctl_node::ids::Slot;
use paxosctl_node::value::Value;

use super::fast_parse::{self, BorrowedSay, EventSink};
use super::index::MessageText;
use super::node_event::CompactEvent;
use crate::saved::history::{Cursor, Line, NameInterner, ParsedLines};

/// The parsed lines of one chunk.
#[derive(Default)]
pub(crate) struct ParsedChunk {
    /// One for each line.
    pub(super) items: Vec<ParsedLine>,
    /// Interned node names, indexed by [`ParsedLine::Node`].
    pub(super) names: NameInterner,
}

pub(super) enum ParsedLine {
    Blank,
    Node {
        at_us: u64,
        /// Index into [`ParsedChunk::names`].
        node: u32,
        event: CompactEvent,
    },
    Slot {
        server: ServerId,
        slot: Slot,
        value: Value,
    },
    Other(Box<Line>),
    /// A malformed line. Parsing stopped here.
    Damaged {
        error: serde_json::Error,
        /// Whether the line lacks its line feed, and so ends the file.
        truncated: bool,
    },
}

/// Appends a node's event to the parsed lines.
struct NodeLineSink<'a> {
    items: &'a mut Vec<ParsedLine>,
    at_us: u64,
    node: u32,
}

impl NodeLineSink<'_> {
    #[inline(always)]
    fn append(self, line: &mut Cursor, event: CompactEvent) -> Option<()> {
        line.skip(b"}}\n")?;
        self.items.push(ParsedLine::Node {
            at_us: self.at_us,
            node: self.node,
            event,
        });
        Some(())
    }
}

impl EventSink for NodeLineSink<'_> {
    #[inline(always)]
    fn event(self, line: &mut Cursor, event: Event) -> Option<()> {
        self.append(line, event.into())
    }

    #[inline(always)]
    fn say(self, line: &mut Cursor, event: BorrowedSay) -> Option<()> {
        let BorrowedSay {
            client,
            name,
            seq,
            text,
            ..
        } = event;
        let payload = MessageText::new(&name, &text);
        self.append(
            line,
            CompactEvent::Say {
                client,
                seq,
                payload,
            },
        )
    }
}

impl ParsedLines for ParsedChunk {
    fn clear(&mut self) {
        self.items.clear();
        self.names.clear();
    }

    fn parse_fast<'a>(&mut self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let mut line = Cursor::new(bytes);
        if bytes.starts_with(br#"{"type":"node""#) {
            let at_us = fast_parse::node_prefix(&mut line)?;
            let node = self.names.read(&mut line)?;
            line.skip(br#","what":{"#)?;
            let items = &mut self.items;
            fast_parse::frequent_event(&mut line, NodeLineSink { items, at_us, node })?;
        } else {
            let (server, slot) = fast_parse::slot(&mut line)?;
            let value = fast_parse::value(&mut line)?;
            self.items.push(ParsedLine::Slot {
                server,
                slot,
                value,
            });
        }
        Some(line.rest())
    }

    fn parse_serde(&mut self, line: &[u8]) -> bool {
        let item = match serde_json::from_slice(line) {
            _ if line.iter().all(u8::is_ascii_whitespace) => ParsedLine::Blank,
            Ok(Line::Node { at_us, node, what }) => ParsedLine::Node {
                at_us,
                node: self.names.intern(&node),
                event: what.into(),
            },
            Ok(Line::Slot {
                server,
                slot,
                value,
            }) => ParsedLine::Slot {
                server,
                slot,
                value,
            },
            Ok(line) => ParsedLine::Other(Box::new(line)),
            Err(error) => ParsedLine::Damaged {
                error,
                truncated: !line.ends_with(b"\n"),
            },
        };
        self.items.push(item);
        !matches!(self.items.last(), Some(ParsedLine::Damaged { .. }))
    }
}

/// Parses a line of a node's `events.jsonl`, without its line feed.
///
/// # Errors
/// The line is malformed or incomplete.
pub fn node_event(line: &[u8]) -> Result<NodeEvent, serde_json::Error> {
    match fast_parse::node_event(line) {
        Some(event) => Ok(event),
        None => serde_json::from_slice(line),
    }
}
