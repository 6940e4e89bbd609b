//! Compact form of node events, held between parsing and indexing.

use paxosctl_faults::ServerId;
use paxosctl_node::event::{Acceptance, Event};
use paxosctl_node::ids::{ClientId, Slot};

use super::index::MessageText;

/// A node event. The frequent kinds, of which there are millions, are small; the rest are boxed.
#[derive(Debug)]
pub(super) enum CompactEvent {
    Accepted(Acceptance),
    Chosen(Slot),
    ChosenOnDisk(Slot),
    Say {
        client: ClientId,
        seq: u64,
        payload: MessageText,
    },
    Acked {
        client: ClientId,
        seq: u64,
        index: u64,
        slot: Slot,
        server: ServerId,
    },
    Delivered {
        client: ClientId,
        index: u64,
        from: ClientId,
        seq: u64,
        digest: u32,
    },
    /// Any other event.
    Rare(Box<Event>),
}

impl From<Event> for CompactEvent {
    #[inline(always)]
    fn from(event: Event) -> CompactEvent {
        match event {
            Event::Accepted(acceptance) => CompactEvent::Accepted(acceptance),
            Event::Chosen { upto } => CompactEvent::Chosen(upto),
            Event::ChosenOnDisk { upto } => CompactEvent::ChosenOnDisk(upto),
            Event::Say {
                client,
                name,
                seq,
                text,
                ..
            } => CompactEvent::Say {
                client,
                seq,
                payload: MessageText::new(&name, &text),
            },
            Event::Acked {
                client,
                seq,
                index,
                slot,
                server,
            } => CompactEvent::Acked {
                client,
                seq,
                index,
                slot,
                server,
            },
            Event::Delivered {
                client,
                index,
                from,
                seq,
                digest,
            } => CompactEvent::Delivered {
                client,
                index,
                from,
                seq,
                digest,
            },
            event => CompactEvent::Rare(Box::new(event)),
        }
    }
}
