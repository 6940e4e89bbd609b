//! The turns of TLS, by the headers of its records (RFC 8446, section 5). The handshake is a login, and alerts are no calls.
//!
//! TLS 1.3 disguises most records as data. A session ticket therefore counts as the response to a request that waits.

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

#[derive(Debug, Default)]
pub(crate) struct Decoder {
    /// By [`Direction`].
    readers: [Reader; 2],
    phase: Phase,
}

impl Decoder {
    pub fn push(
        &mut self,
        direction: Direction,
        mut input: &[u8],
        ledger: &mut Ledger,
    ) -> Result<(), Handover> {
        let reader = &mut self.readers[direction as usize];
        while let Some(header) = reader.take(&mut input, 5) {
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
                    if !is_finished && length != ALERT_LENGTH && !ledger.is_waiting() {
                        ledger.request(Name::Turn, false);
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
                (Direction::Response, _, DATA) => ledger.respond(Reply::Opaque, None),
                _ => {}
            }
        }
        Ok(())
    }
}
