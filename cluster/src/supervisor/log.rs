//! The supervisor's output. A thread writes it, so that a reader who falls behind never blocks the loop.

use std::sync::LazyLock;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::Builder;

use crate::output::note;

/// Further lines are dropped while this many wait to be written.
const MAX_PENDING_LINES: usize = 10_000;

static LINES: LazyLock<SyncSender<String>> = LazyLock::new(|| {
    let (sender, lines) = sync_channel::<String>(MAX_PENDING_LINES);
    let write = move || lines.iter().for_each(|line| note(&line));
    // Without the thread, all lines are dropped.
    let _ = Builder::new().name("log".into()).spawn(write);
    sender
});

/// Writes a line to stderr, without waiting.
pub fn log(line: &str) {
    let _ = LINES.try_send(line.to_owned());
}
