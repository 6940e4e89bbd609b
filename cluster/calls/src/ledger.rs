//! The calls of a connection that wait for their responses. Every decoded protocol responds in the order of its requests.

use crate::event::{Direction, Event, Name, Reply};

/// The most requests that may wait on one connection.
const MAX_WAITING: usize = 100_000;

/// The reason why a decoder hands its connection to TLS or to the level of turns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Handover {
    /// A TLS handshake follows, which starts with the last `unread` bytes of the piece.
    Tls { unread: usize },
    /// The two sides agreed on a protocol without a decoder.
    Upgrade,
    /// The stream does not follow the protocol, or exceeds a bound.
    Undecodable,
}

/// Appends to a decoder's queue of expected responses, within the bound.
pub(crate) fn enqueue<T>(
    queue: &mut std::collections::VecDeque<T>,
    item: T,
) -> Result<(), Handover> {
    if queue.len() >= MAX_WAITING {
        return Err(Handover::Undecodable);
    }
    queue.push_back(item);
    Ok(())
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Progress {
    #[default]
    Silent,
    Began,
    Announced,
}

#[derive(Debug, Default)]
pub(crate) struct Ledger {
    /// The ids from `oldest` up to `next` wait.
    oldest: u64,
    next: u64,
    /// The state of the response to `oldest`.
    progress: Progress,
    /// The offset at which the response to `oldest` began, if it has.
    response_start: u64,
    /// The offsets of the messages that are being read, by [`Direction`].
    message_starts: [u64; 2],
    /// The offset at which the piece that is being read ends.
    pub piece_end: u64,
    /// The caller's events, lent for the time of a push.
    pub events: Vec<Event>,
}

impl Ledger {
    /// Whether the next response belongs to this request.
    pub fn is_oldest(&self, id: u64) -> bool {
        self.oldest == id
    }

    pub fn is_waiting(&self) -> bool {
        self.oldest < self.next
    }

    /// Notes that a message starts at a position relative to the end of the piece.
    pub fn start_message(&mut self, direction: Direction, position: i64) {
        self.message_starts[direction as usize] = self.piece_end.saturating_add_signed(position);
    }

    pub fn request(&mut self, name: Name, is_write: bool) {
        let id = self.next;
        self.next += 1;
        self.events.push(Event::Request {
            id,
            name,
            is_write,
            start: self.message_starts[Direction::Request as usize],
        });
    }

    /// Notes that the response to the oldest waiting call has begun.
    pub fn begin(&mut self) {
        if self.is_waiting() && self.progress == Progress::Silent {
            self.progress = Progress::Began;
            self.response_start = self.message_starts[Direction::Response as usize];
        }
    }

    pub fn has_begun(&self) -> bool {
        self.progress != Progress::Silent
    }

    /// Notes that the bytes which [`Ledger::begin`] took for a response were none.
    pub fn retract(&mut self) {
        if std::mem::take(&mut self.progress) == Progress::Announced {
            self.events
                .push(Event::ResponseRetracted { id: self.oldest });
        }
    }

    /// Ends the oldest waiting call, if there is any.
    pub fn respond(&mut self, reply: Reply, code: Option<String>) {
        if self.is_waiting() {
            self.begin();
            let (id, start) = (self.oldest, self.response_start);
            self.oldest += 1;
            self.progress = Progress::Silent;
            self.events.push(Event::Response {
                id,
                reply,
                code,
                start,
            });
        }
    }

    /// Reports a response that began during this push and did not end.
    pub fn announce(&mut self) {
        if self.progress == Progress::Began {
            self.progress = Progress::Announced;
            self.events.push(Event::ResponseBegan {
                id: self.oldest,
                start: self.response_start,
            });
        }
    }
}
