//! Redis's protocols RESP2 and RESP3: <https://redis.io/docs/latest/develop/reference/protocol-spec/>.

mod commands;
mod responses;

use std::collections::VecDeque;

use crate::event::Direction;
use crate::ledger::{Handover, Ledger};
use commands::Commands;
use responses::Responses;

/// The bytes that are read of a string.
const MAX_STRING_BYTES: usize = 128;

/// Whether the request with this name may wait for data that never arrives, as a consumer of an empty queue does.
pub fn may_block(name: &str) -> bool {
    matches!(
        name,
        "BLPOP"
            | "BRPOP"
            | "BLMPOP"
            | "BLMOVE"
            | "BRPOPLPUSH"
            | "BZPOPMIN"
            | "BZPOPMAX"
            | "BZMPOP"
            | "XREAD"
            | "XREADGROUP"
    )
}

/// An array, or an inline command that few other line protocols have. `GET` also opens HTTP.
pub(crate) fn opens(opening: &[u8]) -> Option<bool> {
    const OPENINGS: &[&[u8]] = &[
        b"PING\r\n",
        b"MULTI\r\n",
        b"AUTH ",
        b"SET ",
        b"GET ",
        b"INCR ",
    ];
    if *opening.first()? == b'*' {
        return Some(opening.get(1)?.is_ascii_digit());
    }
    if OPENINGS.iter().any(|command| opening.starts_with(command)) {
        return crate::http::opens(opening).map(|is_http| !is_http);
    }
    if OPENINGS.iter().any(|command| command.starts_with(opening)) {
        None
    } else {
        Some(false)
    }
}

/// The property of a command that decides how its response is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Expected {
    Value,
    /// The results of a transaction, or nil if a watched key changed.
    Results,
    /// A confirmation for each channel, of which the first ends the call.
    Confirmation,
    /// The response to a goodbye, which is no call.
    Farewell,
}

#[derive(Debug, Default)]
pub(crate) struct Decoder {
    commands: Commands,
    responses: Responses,
    expected: VecDeque<Expected>,
}

impl Decoder {
    pub fn push(
        &mut self,
        direction: Direction,
        input: &[u8],
        ledger: &mut Ledger,
    ) -> Result<(), Handover> {
        match direction {
            Direction::Request => self.commands.push(input, &mut self.expected, ledger),
            Direction::Response => self
                .responses
                .push(input, &mut self.expected, ledger)
                .ok_or(Handover::Undecodable),
        }
    }
}
