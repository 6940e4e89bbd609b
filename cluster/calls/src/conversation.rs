//! One connection's calls: detects the protocol, runs its decoder, and falls to turns.

use crate::event::{Direction, Event, Name, Reply};
use crate::ledger::{Handover, Ledger};
use crate::{http, mysql, postgres, redis, tls};

/// Reads the two byte streams of a connection, each in order and without duplicates.
#[derive(Debug, Default)]
pub struct Conversation {
    level: Level,
    ledger: Ledger,
    /// The bytes so far, by [`Direction`].
    lengths: [u64; 2],
}

#[derive(Debug, Default)]
enum Level {
    #[default]
    Silent,
    /// The first bytes, which do not yet tell the protocol.
    Detecting(Direction, Vec<u8>),
    Http(http::Decoder),
    Postgres(Box<postgres::Decoder>),
    Redis(Box<redis::Decoder>),
    MySql(Box<mysql::Decoder>),
    Tls(tls::Decoder),
    /// Each run of bytes from the caller is a request with this name, and the callee's next byte is its response.
    Turns(Name),
}

/// The bytes that suffice to detect any protocol.
const MAX_OPENING_BYTES: usize = 32;

impl Conversation {
    pub fn new() -> Conversation {
        Conversation::default()
    }

    /// Reads the next bytes of one direction, and appends the events that they cause.
    pub fn push(&mut self, direction: Direction, bytes: &[u8], events: &mut Vec<Event>) {
        if bytes.is_empty() {
            return;
        }
        std::mem::swap(events, &mut self.ledger.events);
        self.read(direction, bytes);
        self.ledger.announce();
        std::mem::swap(events, &mut self.ledger.events);
    }

    /// The offset of the next byte of one direction.
    pub fn length(&self, direction: Direction) -> u64 {
        self.lengths[direction as usize]
    }

    pub(crate) fn is_http(&self) -> bool {
        matches!(self.level, Level::Http(_))
    }

    /// Whether the callee's next byte would start the response to this HTTP request.
    pub(crate) fn is_response_next(&self, id: u64) -> bool {
        self.ledger.is_oldest(id)
            && matches!(&self.level, Level::Http(decoder) if decoder.is_between_responses())
    }

    /// Falls to turns, because bytes of a stream were missed.
    pub fn give_up(&mut self) {
        self.level = Level::Turns(Name::Undecoded);
    }

    fn read(&mut self, direction: Direction, bytes: &[u8]) {
        let ledger = &mut self.ledger;
        ledger.piece_end = self.lengths[direction as usize] + bytes.len() as u64;
        let result = match &mut self.level {
            Level::Silent => return self.open(direction, Vec::new(), bytes),
            Level::Detecting(first, opening) => {
                let (first, opening) = (*first, std::mem::take(opening));
                self.lengths[first as usize] = 0;
                if first == direction {
                    return self.open(direction, opening, bytes);
                }
                self.level = Level::Turns(Name::Turn);
                self.read(first, &opening);
                return self.read(direction, bytes);
            }
            Level::Http(decoder) => decoder.push(direction, bytes, ledger),
            Level::Postgres(decoder) => decoder.push(direction, bytes, ledger),
            Level::Redis(decoder) => decoder.push(direction, bytes, ledger),
            Level::MySql(decoder) => decoder.push(direction, bytes, ledger),
            Level::Tls(decoder) => decoder.push(direction, bytes, ledger),
            Level::Turns(name) => {
                ledger.start_message(direction, -(bytes.len() as i64));
                take_turn(direction, name, ledger);
                Ok(())
            }
        };
        self.lengths[direction as usize] = ledger.piece_end;
        // Turns have no framing, so the whole piece that ended the decoding counts for the first.
        let (level, unread) = match result {
            Ok(()) => return,
            Err(Handover::Tls { unread }) => (Level::Tls(Default::default()), unread),
            Err(Handover::Upgrade) => (Level::Turns(Name::Turn), bytes.len()),
            Err(Handover::Undecodable) => (Level::Turns(Name::Undecoded), bytes.len()),
        };
        self.level = level;
        self.lengths[direction as usize] -= unread as u64;
        self.read(direction, &bytes[bytes.len() - unread..]);
    }

    /// Detects the protocol by `opening` and the `bytes` that follow it.
    fn open(&mut self, direction: Direction, mut opening: Vec<u8>, bytes: &[u8]) {
        let (head, rest) = bytes.split_at(bytes.len().min(MAX_OPENING_BYTES - opening.len()));
        opening.extend_from_slice(head);
        let Some(level) = detect(direction, &opening) else {
            self.lengths[direction as usize] = opening.len() as u64;
            self.level = Level::Detecting(direction, opening);
            return;
        };
        self.level = level;
        self.read(direction, &opening);
        if !rest.is_empty() {
            self.read(direction, rest);
        }
    }
}

fn take_turn(direction: Direction, name: &Name, ledger: &mut Ledger) {
    match direction {
        Direction::Request if ledger.is_waiting() => {}
        Direction::Request => ledger.request(name.clone(), false),
        // Several calls wait only after a decoder has given up.
        Direction::Response => {
            while ledger.is_waiting() {
                let code = (*name == Name::Undecoded).then(|| "undecoded".to_owned());
                ledger.respond(Reply::Opaque, code);
            }
        }
    }
}

/// Whether a connection's first bytes open a protocol; `None` if they are too few to tell. No two protocols accept the same bytes.
type Detector = (fn(&[u8]) -> Option<bool>, fn() -> Level);

fn detect(direction: Direction, opening: &[u8]) -> Option<Level> {
    let detectors: &[Detector] = match direction {
        Direction::Request => &[
            (http::opens, || Level::Http(Default::default())),
            (postgres::opens, || Level::Postgres(Default::default())),
            (redis::opens, || Level::Redis(Default::default())),
            (tls::opens, || Level::Tls(Default::default())),
        ],
        Direction::Response => &[(mysql::opens, || Level::MySql(Default::default()))],
    };
    let mut is_decided = true;
    for (opens, level) in detectors {
        match opens(opening) {
            Some(true) => return Some(level()),
            Some(false) => {}
            None => is_decided = opening.len() == MAX_OPENING_BYTES,
        }
    }
    is_decided.then_some(Level::Turns(Name::Turn))
}
