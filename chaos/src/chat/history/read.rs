//! Reads a saved history of the chat into evidence.

use std::io::Read;

use super::parse::{Item, Parsed};
use super::{Builder, Evidence};
use crate::history::{self, Gather, HistoryError, damaged};

/// Reads the whole of a history.
///
/// A last line that was cut off in the middle, and a missing `end` line, are what a killed run
/// leaves: they are noted in the evidence. Anything else that cannot be understood is an error, because a
/// judgement over half-read evidence is worth nothing.
///
/// # Errors
/// It cannot be read, or is damaged, with the line that is at fault.
pub fn read(mut reader: impl Read + Send) -> Result<Evidence, HistoryError> {
    read_any(&mut reader)
}

/// Not generic, so that it is compiled once, and with this crate's optimisation whatever the caller's is.
fn read_any(reader: &mut (dyn Read + Send)) -> Result<Evidence, HistoryError> {
    history::read::<Builder>(reader)
}

impl Gather for Builder {
    type Piece = Parsed;
    type Evidence = Evidence;

    fn take(&mut self, parsed: &mut Parsed, lines: &mut u64) -> Result<(), String> {
        let mut places = vec![None; parsed.names.len()];
        for item in parsed.items.drain(..) {
            *lines += 1;
            match item {
                Item::Blank => {}
                Item::Node { at_us, node, said } => {
                    let place = &mut places[node as usize];
                    let name = parsed.names.name(node);
                    self.node(at_us, name, place, said)?;
                }
                Item::Slot {
                    server,
                    slot,
                    value,
                } => self.slot(server, slot, value)?,
                Item::Other(line) => self.add(*line)?,
                Item::Damaged { error, cut_off } => damaged(&error, cut_off, self.has_header())?,
            }
        }
        Ok(())
    }

    fn finish(self) -> Option<Evidence> {
        Builder::finish(self)
    }
}
