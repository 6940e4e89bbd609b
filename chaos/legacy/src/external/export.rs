//! Exports the run of an external system as a Jepsen-style history.

use std::io;
use std::io::Write;

use paxosctl_engine as engine;

use crate::external::OpHistory;
use crate::history::export::Format;

/// Writes the whole history line by line. The last line also records how the run ended.
pub fn write(history: &OpHistory, format: Format, out: &mut impl Write) -> io::Result<()> {
    engine::external::export::write(&history.to_engine(), format, out)
}
