//! Fast-path parser for the most frequent history lines, accepting only the exact form that the writer produces.
//!
//! Anything else falls back to the serde parser, which defines what lines mean. A property test keeps the two
//! consistent, on valid and on corrupted lines.

#[cfg(test)]
mod tests;

use std::borrow::Cow;

use paxosctl_faults::ServerId;
use paxosctl_node::event::{Acceptance, Event, NodeEvent};
use paxosctl_node::ids::{Ballot, ClientId, Slot};
use paxosctl_node::value::{Command, Value};

use crate::saved::history::Cursor;

impl Cursor<'_> {
    #[inline(always)]
    fn client(&mut self) -> Option<ClientId> {
        self.number().map(ClientId)
    }

    #[inline(always)]
    fn slot(&mut self) -> Option<Slot> {
        self.number().map(Slot)
    }
}

/// Parses a node line up to the node's name, and returns its timestamp.
#[inline(always)]
pub(super) fn node_prefix(line: &mut Cursor) -> Option<u64> {
    line.skip(br#"{"type":"node","at_us":"#)?;
    let at_us = line.number()?;
    line.skip(br#","node":""#)?;
    Some(at_us)
}

/// Consumer of a parsed event. Returning the event instead would copy it twice, which takes longer than parsing it.
pub(super) trait EventSink: Sized {
    /// Consumes an event if the rest of the line is as expected.
    fn event(self, line: &mut Cursor, event: Event) -> Option<()>;

    /// Consumes an [`Event::Said`] without copying its strings.
    fn say(self, line: &mut Cursor, message: BorrowedSay) -> Option<()>;
}

/// A message whose strings are borrowed from its line where possible.
pub(super) struct BorrowedSay<'a> {
    pub client: ClientId,
    pub name: Cow<'a, str>,
    pub seq: u64,
    pub at_ms: u64,
    pub text: Cow<'a, str>,
}

/// Parses a line of a node's `events.jsonl`, without its line feed.
pub(super) fn node_event(bytes: &[u8]) -> Option<NodeEvent> {
    struct ToEvent<'a>(&'a mut Option<Event>);

    impl EventSink for ToEvent<'_> {
        fn event(self, line: &mut Cursor, event: Event) -> Option<()> {
            line.skip(b"}")?;
            *self.0 = line.rest().is_empty().then_some(event);
            Some(())
        }

        fn say(self, line: &mut Cursor, message: BorrowedSay) -> Option<()> {
            let event = Event::Say {
                client: message.client,
                name: message.name.into_owned(),
                seq: message.seq,
                at_ms: message.at_ms,
                text: message.text.into_owned(),
            };
            self.event(line, event)
        }
    }

    let mut line = Cursor::new(bytes);
    line.skip(br#"{"at_us":"#)?;
    let at_us = line.number()?;
    line.skip(b",")?;
    let mut event = None;
    frequent_event(&mut line, ToEvent(&mut event))?;
    event.map(|event| NodeEvent { at_us, event })
}

/// Parses the tag and fields of a frequent event, without the enclosing braces, and passes it to `sink`.
#[inline(always)]
pub(super) fn frequent_event(line: &mut Cursor, sink: impl EventSink) -> Option<()> {
    line.skip(br#""event":""#)?;
    if line.try_skip(br#"delivered","client":"#) {
        let client = line.client()?;
        line.skip(br#","index":"#)?;
        let index = line.number()?;
        line.skip(br#","from":"#)?;
        let from = line.client()?;
        line.skip(br#","seq":"#)?;
        let seq = line.number()?;
        line.skip(br#","digest":"#)?;
        let digest = line.narrow_number()?;
        let event = Event::Delivered {
            client,
            index,
            from,
            seq,
            digest,
        };
        sink.event(line, event)
    } else if line.try_skip(br#"accepted","ballot":{"round":"#) {
        let round = line.number()?;
        line.skip(br#","server":"#)?;
        let server = line.narrow_number()?;
        line.skip(br#"},"slot":"#)?;
        let slot = line.slot()?;
        line.skip(br#","digest":"#)?;
        let digest = line.narrow_number()?;
        let acceptance = Acceptance {
            ballot: Ballot { round, server },
            slot,
            digest,
        };
        sink.event(line, Event::Accepted(acceptance))
    } else if line.try_skip(br#"chosen","upto":"#) {
        let upto = line.slot()?;
        sink.event(line, Event::Chosen { upto })
    } else if line.try_skip(br#"chosen_on_disk","upto":"#) {
        let upto = line.slot()?;
        sink.event(line, Event::ChosenOnDisk { upto })
    } else if line.try_skip(br#"acked","client":"#) {
        let client = line.client()?;
        line.skip(br#","seq":"#)?;
        let seq = line.number()?;
        line.skip(br#","index":"#)?;
        let index = line.number()?;
        line.skip(br#","slot":"#)?;
        let slot = line.slot()?;
        line.skip(br#","server":"#)?;
        let server = ServerId(line.narrow_number()?);
        let event = Event::Acked {
            client,
            seq,
            index,
            slot,
            server,
        };
        sink.event(line, event)
    } else if line.try_skip(br#"say","client":"#) {
        let client = line.client()?;
        line.skip(br#","name":""#)?;
        let name = line.text()?;
        line.skip(br#","seq":"#)?;
        let seq = line.number()?;
        line.skip(br#","at_ms":"#)?;
        let at_ms = line.number()?;
        line.skip(br#","text":""#)?;
        let say = BorrowedSay {
            client,
            name,
            seq,
            at_ms,
            text: line.text()?,
        };
        sink.say(line, say)
    } else {
        None
    }
}

/// Parses the start of a slot line: the server and the slot number.
pub(super) fn slot(line: &mut Cursor) -> Option<(ServerId, Slot)> {
    line.skip(br#"{"type":"slot","server":"#)?;
    let server = ServerId(line.narrow_number()?);
    line.skip(br#","slot":"#)?;
    let slot = line.slot()?;
    line.skip(br#","value":"#)?;
    Some((server, slot))
}

/// Parses the rest of a slot line, including its line feed.
pub(super) fn value(line: &mut Cursor) -> Option<Value> {
    if line.try_skip(b"\"Noop\"}\n") {
        return Some(Value::Noop);
    }
    line.skip(br#"{"Batch":["#)?;
    let mut commands = Vec::new();
    if !line.try_skip(b"]") {
        loop {
            commands.push(command(line)?);
            if !line.try_skip(b",") {
                line.skip(b"]")?;
                break;
            }
        }
    }
    line.skip(b"}}\n")?;
    commands.shrink_to_fit();
    Some(Value::batch(commands))
}

fn command(line: &mut Cursor) -> Option<Command> {
    line.skip(br#"{"client":"#)?;
    let client = line.client()?;
    line.skip(br#","seq":"#)?;
    let seq = line.number()?;
    line.skip(br#","name":""#)?;
    let name = line.text()?.into_owned();
    line.skip(br#","at_ms":"#)?;
    let at_ms = line.number()?;
    line.skip(br#","text":""#)?;
    let text = line.text()?.into_owned();
    line.skip(b"}")?;
    Some(Command {
        client,
        seq,
        name,
        at_ms,
        text,
    })
}
