//! One connection's calls.

use crate::event::{Direction, Event, Name, Reply};

/// Reads the two byte streams of a connection, each in order and without duplicates.
#[derive(Debug, Default)]
pub struct Conversation {
    next_id: u64,
    waiting: Option<u64>,
    has_given_up: bool,
}

impl Conversation {
    pub fn new() -> Conversation {
        Conversation::default()
    }

    /// Reads the next bytes of one direction, and appends the events that they cause.
    pub fn push(&mut self, direction: Direction, bytes: &[u8], events: &mut Vec<Event>) {
        if bytes.is_empty() {
            return;
        }
        match (direction, self.waiting) {
            (Direction::Request, None) => {
                let id = self.next_id;
                self.next_id += 1;
                self.waiting = Some(id);
                let name = if self.has_given_up {
                    Name::Undecoded
                } else {
                    Name::Turn
                };
                events.push(Event::Request {
                    id,
                    name,
                    is_write: false,
                });
            }
            (Direction::Response, Some(id)) => {
                self.waiting = None;
                events.push(Event::Response {
                    id,
                    reply: Reply::Opaque,
                    code: None,
                });
            }
            _ => {}
        }
    }

    /// Falls to turns, because bytes of a stream were missed.
    pub fn give_up(&mut self) {
        self.has_given_up = true;
    }
}
