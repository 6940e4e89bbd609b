//! Writes stderr on its own thread, so that a full pipe cannot keep a cluster running.

use std::io::Write;
use std::sync::OnceLock;
use std::sync::mpsc::{Sender, SyncSender, channel, sync_channel};
use std::thread::Builder;
use std::time::Duration;

/// Further lines are dropped while this many wait to be written.
const MAX_PENDING_LINES: usize = 10_000;
/// Time for which a process that is about to exit waits for the reader of its stderr.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

enum Entry {
    Line(String),
    /// The sender is dropped once all earlier lines are written.
    Flush(Sender<()>),
}

static QUEUE: OnceLock<SyncSender<Entry>> = OnceLock::new();

/// Makes all further calls of [`write_line`] return at once. The process must not fork a daemon afterwards.
pub fn enable() {
    QUEUE.get_or_init(|| {
        let (sender, entries) = sync_channel(MAX_PENDING_LINES);
        let write = move || {
            for entry in entries {
                match entry {
                    Entry::Line(line) => write_now(&line),
                    Entry::Flush(done) => drop(done),
                }
            }
        };
        // Without the thread, all lines are dropped.
        let _ = Builder::new().name("stderr".into()).spawn(write);
        sender
    });
}

/// Writes a line to stderr, ignoring errors. It may block until [`enable`] is called.
pub fn write_line(line: &str) {
    match QUEUE.get() {
        Some(queue) => drop(queue.try_send(Entry::Line(line.to_owned()))),
        None => write_now(line),
    }
}

/// Waits until the queued lines are written, for at most [`FLUSH_TIMEOUT`].
pub fn flush() {
    if let Some(queue) = QUEUE.get() {
        let (done, flushed) = channel();
        drop(queue.try_send(Entry::Flush(done)));
        let _ = flushed.recv_timeout(FLUSH_TIMEOUT);
    }
}

fn write_now(line: &str) {
    let _ = writeln!(std::io::stderr().lock(), "{line}");
}
