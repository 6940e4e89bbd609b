//! Streaming writer of `history.jsonl`.

mod operations;

use std::io::{self, BufWriter, Write};

use super::Line;

/// Writes a history as JSON lines.
///
/// Lines are buffered, and flushed at every phase change and after every action, so that a killed run leaves a history
/// that is readable up to there.
pub struct HistoryWriter<W: Write> {
    out: BufWriter<W>,
    /// Reusable line buffer.
    line: Vec<u8>,
}

impl<W: Write> HistoryWriter<W> {
    pub fn new(out: W) -> HistoryWriter<W> {
        HistoryWriter {
            out: BufWriter::with_capacity(1 << 16, out),
            line: Vec::new(),
        }
    }

    /// Appends one line.
    pub fn write(&mut self, line: &Line) -> io::Result<()> {
        self.line.clear();
        match line {
            Line::Call(call) => operations::call(&mut self.line, call)?,
            Line::Return(completion) => operations::write_completion(&mut self.line, completion)?,
            _ => serde_json::to_writer(&mut self.line, line)?,
        }
        self.line.push(b'\n');
        self.out.write_all(&self.line)?;
        match line {
            Line::Run(_)
            | Line::Action(_)
            | Line::Phase { .. }
            | Line::Died { .. }
            | Line::Leader { .. }
            | Line::Readiness(_)
            | Line::End { .. } => self.out.flush(),
            _ => Ok(()),
        }
    }

    /// Flushes to the underlying writer.
    pub fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }

    /// Flushes and returns the underlying writer, for an fsync of a file.
    pub fn finish(self) -> io::Result<W> {
        self.out.into_inner().map_err(|failed| failed.into_error())
    }
}
