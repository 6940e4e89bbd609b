//! Exports a chat run for other checkers, as appends to a log and reads of its length.

#[cfg(test)]
mod as_log;
mod lines;

pub use lines::lines;

use std::io::{self, Write};

use super::ChatHistory;
use crate::saved::history::export::Format;

/// Writes the whole history line by line.
pub fn write(history: &ChatHistory, format: Format, out: &mut impl Write) -> io::Result<()> {
    lines(history, &mut |line| format.write(line, out))
}

#[cfg(test)]
mod tests;
