//! Reads and indexes a saved chat history.

use std::io::Read;

use super::parse::{ParsedChunk, ParsedLine};
use super::{ChatHistory, HistoryBuilder};
use crate::saved::history::{self, HistoryError, HistorySink, malformed_line};

/// Reads a whole history.
///
/// A killed run leaves a truncated last line and no `end` line; both are tolerated and recorded. Any other malformed
/// input is an error, because checking a partly read history proves nothing.
///
/// # Errors
/// The history is unreadable or corrupt. The error names the line.
pub fn read(mut reader: impl Read + Send) -> Result<ChatHistory, HistoryError> {
    read_dyn(&mut reader)
}

/// Not generic, so that it is compiled once, and with this crate's optimisation whatever the caller's is.
fn read_dyn(reader: &mut (dyn Read + Send)) -> Result<ChatHistory, HistoryError> {
    history::read::<HistoryBuilder>(reader)
}

impl HistorySink for HistoryBuilder {
    type Piece = ParsedChunk;
    type Evidence = ChatHistory;

    fn add_chunk(&mut self, parsed: &mut ParsedChunk, lines: &mut u64) -> Result<(), String> {
        let mut node_refs = vec![None; parsed.names.len()];
        for item in parsed.items.drain(..) {
            *lines += 1;
            match item {
                ParsedLine::Blank => {}
                ParsedLine::Node { at_us, node, event } => {
                    let node_ref = &mut node_refs[node as usize];
                    let name = parsed.names.name(node);
                    self.add_node_event(at_us, name, node_ref, event)?;
                }
                ParsedLine::Slot {
                    server,
                    slot,
                    value,
                } => self.add_slot(server, slot, value)?,
                ParsedLine::Other(line) => self.add(*line)?,
                ParsedLine::Damaged {
                    error,
                    truncated: cut_off,
                } => malformed_line(&error, cut_off, self.has_header())?,
            }
        }
        Ok(())
    }

    fn finish(self) -> Option<ChatHistory> {
        HistoryBuilder::finish(self)
    }
}
