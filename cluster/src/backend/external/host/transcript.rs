//! Copies all output of a command into a log that other commands share.

use std::os::fd::OwnedFd;
use std::sync::Arc;

use crate::backend::common::output_capture::{OutputCapture, OutputLog};

/// Output that is held back is written once there is this much.
const MAX_HELD_BYTES: usize = 1 << 20;

/// The output of one command. Only whole lines are written while it runs, so that concurrent commands do not split each other's.
#[derive(Debug)]
pub struct Transcript {
    log: Arc<OutputLog>,
    /// Whether the output is held back, because it is of interest only after a failure.
    is_held: bool,
    unwritten: Vec<u8>,
}

impl Transcript {
    pub fn new(log: Arc<OutputLog>, is_held: bool) -> Transcript {
        Transcript {
            log,
            is_held,
            unwritten: Vec::new(),
        }
    }

    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.unwritten.extend_from_slice(bytes);
        let is_full = self.unwritten.len() >= MAX_HELD_BYTES;
        self.is_held &= !is_full;
        let end = match memchr::memrchr(b'\n', bytes) {
            _ if self.is_held => return,
            Some(newline) => self.unwritten.len() - bytes.len() + newline + 1,
            None if is_full => self.unwritten.len(),
            None => return,
        };
        self.log.write(self.unwritten.drain(..end).as_slice());
    }

    /// Goes on copying what the command's background processes print. Without a reader, they would die of SIGPIPE.
    pub(super) fn follow(&self, pipe: OwnedFd) {
        // Without a thread, the pipe is closed.
        let _ = OutputCapture::follow(pipe, self.log.clone(), Vec::new());
    }

    /// Writes the rest of the output and a last line. Output that is still held back is dropped after a success.
    pub fn finish(mut self, has_failed: bool, last_line: &str) {
        if self.is_held && !has_failed {
            return;
        }
        if self.unwritten.last().is_some_and(|byte| *byte != b'\n') {
            self.unwritten.push(b'\n');
        }
        self.unwritten.extend(last_line.bytes().chain(*b"\n"));
        self.log.write(&self.unwritten);
    }
}
