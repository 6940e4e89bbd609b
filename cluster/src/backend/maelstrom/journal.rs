//! Trace file of every message and its fate. Reports show the messages around a violation.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::time::Duration;

use paxosctl_engine::chat::trace::{MessageOutcome, TraceEvent, TraceStep};
use paxosctl_engine::saved::history::micros;

use super::message::Message;
use super::network::RoutedMessage;
use crate::private_fs;

/// For a longer message, only its type and length are recorded.
const MAX_MESSAGE_BYTES: usize = 2048;
/// Size limit of the trace. Later messages are omitted.
const MAX_JOURNAL_BYTES: usize = 64 << 20;

#[derive(Debug)]
pub struct Journal {
    /// `None` if the file cannot be written, in which case the run continues without it.
    file: Option<BufWriter<File>>,
    written: usize,
    /// The run's start time. Earlier messages are omitted.
    since: Option<Duration>,
}

impl Journal {
    pub fn new(path: &Path) -> Journal {
        let mut options = private_fs::options();
        let file = options.write(true).truncate(true).open(path);
        Journal {
            file: file.ok().map(BufWriter::new),
            written: 0,
            since: None,
        }
    }

    pub fn begin(&mut self, now: Duration) {
        self.since = Some(now);
    }

    /// Records the arrival of a message, which a fault may have delayed.
    pub fn arrived(&mut self, routed: &RoutedMessage, now: Duration) {
        let at_us = self
            .since
            .map_or(0, |since| micros(now.saturating_sub(since)));
        self.record(routed, MessageOutcome::Arrives { at_us });
    }

    pub fn record(&mut self, routed: &RoutedMessage, outcome: MessageOutcome) {
        let Some(since) = self.since.filter(|since| *since <= routed.sent) else {
            return;
        };
        let message = &routed.message;
        let step = TraceStep {
            at_us: micros(routed.sent - since),
            what: TraceEvent::Sent {
                from: routed.sender().to_owned(),
                to: message.dest.clone(),
                message: summarize(message),
                quiet: false,
                fate: outcome,
            },
        };
        let Some(file) = self
            .file
            .as_mut()
            .filter(|_| self.written < MAX_JOURNAL_BYTES)
        else {
            return;
        };
        let line = serde_json::to_string(&step).unwrap_or_default() + "\n";
        self.written += line.len();
        if file.write_all(line.as_bytes()).is_err() {
            self.file = None;
        }
    }
}

/// `gossip {"message":5}`
fn summarize(message: &Message) -> String {
    let kind = &message.kind;
    if message.line.len() > MAX_MESSAGE_BYTES {
        return format!("{kind} ({} bytes)", message.line.len());
    }
    let mut body = message.body();
    if let Some(fields) = body.as_object_mut() {
        fields.remove("type");
    }
    format!("{kind} {body}")
}
