//! The turns of TLS, by the headers of its records (RFC 8446, section 5). The handshake is a login, and alerts are no calls.
//!
//! TLS 1.3 disguises most records as data. Session tickets are recognized only as records of equal length that directly follow the handshake,
//! as OpenSSL and rustls send them. A single ticket counts as the response to a request that waits.

use std::ops::RangeInclusive;

use crate::event::{Direction, Name, Reply};
use crate::ledger::{Handover, Ledger};
use crate::reader::Reader;

const CHANGE_CIPHER_SPEC: u8 = 20;
const ALERT: u8 = 21;
const HANDSHAKE: u8 = 22;
const DATA: u8 = 23;
/// The lengths of TLS 1.3's encrypted alert, of its empty `Certificate`, and of its `Finished` with SHA-256 and with SHA-384.
const ALERT_LENGTH: u16 = 19;
const NO_CERTIFICATE_LENGTH: u16 = 25;
const FINISHED_LENGTHS: [u16; 2] = [53, 69];
const TICKET_LENGTHS: RangeInclusive<u16> = 64..=4096;

pub(crate) fn opens(opening: &[u8]) -> Option<bool> {
    Some(*opening.first()? == HANDSHAKE && *opening.get(1)? == 3)
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The server has not responded to the client's hello.
    #[default]
    Hello,
    /// The client has sent neither data nor an encrypted `Finished`.
    Handshake,
    Data,
}

/// The server's records since the client's `Finished`, with their length.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Tickets {
    #[default]
    Over,
    Expected,
    /// The first record, which may be a ticket or a response.
    Possible(u16),
    Seen(u16),
}

#[derive(Debug, Default)]
pub(crate) struct Decoder {
    /// By [`Direction`].
    readers: [Reader; 2],
    phase: Phase,
    tickets: Tickets,
}

impl Decoder {
    pub fn push(
        &mut self,
        direction: Direction,
        mut input: &[u8],
        ledger: &mut Ledger,
    ) -> Result<(), Handover> {
        let reader = &mut self.readers[direction as usize];
        loop {
            ledger.start_message(direction, reader.position(input));
            let Some(header) = reader.take(&mut input, 5) else {
                return Ok(());
            };
            let [kind @ CHANGE_CIPHER_SPEC..=DATA, 3, _, high, low] = *header else {
                return Err(Handover::Upgrade);
            };
            let length = u16::from_be_bytes([high, low]);
            reader.skip(length.into());
            match (direction, self.phase, kind) {
                // MySQL's login has begun before the handshake.
                (Direction::Request, Phase::Hello, _) if !ledger.is_waiting() => {
                    ledger.request(Name::Login, false)
                }
                (Direction::Request, Phase::Handshake, DATA) if length == NO_CERTIFICATE_LENGTH => {
                }
                (Direction::Request, Phase::Handshake | Phase::Data, DATA) => {
                    let is_finished =
                        self.phase == Phase::Handshake && FINISHED_LENGTHS.contains(&length);
                    self.phase = Phase::Data;
                    if is_finished {
                        self.tickets = Tickets::Expected;
                    } else if length != ALERT_LENGTH {
                        if ledger.has_begun() {
                            self.tickets = Tickets::Over;
                            ledger.respond(Reply::Opaque, None);
                        }
                        if !ledger.is_waiting() {
                            ledger.request(Name::Turn, false);
                        }
                    }
                }
                (Direction::Response, Phase::Hello, ALERT) => {
                    ledger.respond(Reply::Failure, Some("TLS alert".into()))
                }
                (Direction::Response, Phase::Hello, _) => {
                    self.phase = Phase::Handshake;
                    ledger.respond(Reply::Success, None);
                }
                // Even a record as long as an alert counts, since a response that is overlooked would accuse the server.
                (Direction::Response, _, DATA) => {
                    self.tickets = match self.tickets {
                        Tickets::Expected if TICKET_LENGTHS.contains(&length) => {
                            ledger.begin();
                            Tickets::Possible(length)
                        }
                        Tickets::Possible(first) | Tickets::Seen(first) if first == length => {
                            ledger.retract();
                            Tickets::Seen(length)
                        }
                        _ => {
                            ledger.respond(Reply::Opaque, None);
                            Tickets::Over
                        }
                    }
                }
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Conversation, Event};

    /// The events after a handshake and a request, if the server sends records of these lengths one by one.
    fn events_after_request(lengths: &[u16]) -> Vec<Event> {
        let (mut conversation, mut events) = (Conversation::new(), Vec::new());
        let mut send = |direction, kind, length: u16, events: &mut Vec<Event>| {
            let record = [
                &[kind, 3, 3][..],
                &length.to_be_bytes(),
                &vec![0; length.into()],
            ]
            .concat();
            conversation.push(direction, &record, events);
        };
        send(Direction::Request, HANDSHAKE, 300, &mut events);
        send(Direction::Response, HANDSHAKE, 122, &mut events);
        send(Direction::Request, DATA, FINISHED_LENGTHS[0], &mut events);
        send(Direction::Request, DATA, 100, &mut events);
        events.clear();
        for &length in lengths {
            send(Direction::Response, DATA, length, &mut events);
        }
        events
    }

    #[test]
    fn session_tickets_answer_no_request() {
        // The records of the handshake and of a ticket, with their headers.
        let (handshake, ticket) = (127, 255);
        let (began, retracted) = (
            Event::ResponseBegan {
                id: 1,
                start: handshake,
            },
            Event::ResponseRetracted { id: 1 },
        );
        let response = |tickets: u64| Event::Response {
            id: 1,
            reply: Reply::Opaque,
            code: None,
            start: handshake + tickets * ticket,
        };
        assert_eq!(
            events_after_request(&[250, 250]),
            [began.clone(), retracted.clone()]
        );
        assert_eq!(
            events_after_request(&[250, 250, 90]),
            [began.clone(), retracted, response(2)]
        );
        assert_eq!(events_after_request(&[250, 90]), [began, response(0)]);
        assert_eq!(events_after_request(&[16_401, 16_401]), [response(0)]);
    }
}
