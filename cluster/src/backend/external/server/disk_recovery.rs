//! Decides when a server has survived a disk error, so that the error no longer explains its exit.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use paxosctl_engine::crash_report::is_indented;
use paxosctl_hosts::{FileEvent, FileOperation};

use crate::clock::monotonic;

/// A server has recovered after this many successful writes since the heal, each at least [`WRITE_INTERVAL`] after the last.
const RECOVERY_WRITES: u32 = 5;
const WRITE_INTERVAL: Duration = Duration::from_secs(1);

/// The words, in lower case, with which programs report an I/O error or damaged data.
#[rustfmt::skip]
const DAMAGE_WORDS: [&str; 15] = [
    "corrupt", "damage", "torn", "short read", "short write", "malformed", "unexpected eof", "unexpected end", "could not read",
    "bad magic", "i/o error", "input/output error", "ioexception", "no space", "enospc",
];
/// The words that a healthy server logs too. They report damage only in a line with one of [`FAILURE_WORDS`].
#[rustfmt::skip]
const STORAGE_WORDS: [&str; 10] = [
    "checksum", "crc", "truncat", "partial", "incomplete", "decode", "unmarshal", "page", "record", "sync",
];
#[rustfmt::skip]
const FAILURE_WORDS: [&str; 9] = ["error", "fail", "fatal", "panic", "exception", "invalid", "mismatch", "bad ", "abort"];

/// The evidence that a server's disk has worked since its last error.
#[derive(Debug, Default)]
pub struct DiskRecovery {
    /// Set by the disk's threads.
    has_written: Arc<AtomicBool>,
    /// The writes that count. `None` unless the last fault that hit the server was a disk error.
    writes: Option<u32>,
    /// The monotonic time from which the next write counts.
    next_at: Duration,
}

impl DiskRecovery {
    /// The observer of the disk's file operations.
    pub fn observer(&self) -> impl Fn(&FileEvent) + use<> {
        let has_written = Arc::clone(&self.has_written);
        move |event| {
            if event.is_done
                && matches!(event.operation, FileOperation::Write | FileOperation::Sync)
            {
                has_written.store(true, Relaxed);
            }
        }
    }

    /// Notes the hit of a fault that may end the server.
    pub fn restart(&mut self, is_disk_error: bool) {
        self.writes = is_disk_error.then_some(0);
    }

    /// Counts the writes since the last call, and returns whether they have completed the recovery.
    pub fn advance(&mut self, is_healed: bool) -> bool {
        let has_written = self.has_written.swap(false, Relaxed);
        if has_written
            && is_healed
            && monotonic() >= self.next_at
            && let Some(writes) = &mut self.writes
        {
            (*writes, self.next_at) = (*writes + 1, monotonic() + WRITE_INTERVAL);
            return *writes == RECOVERY_WRITES;
        }
        false
    }

    /// Whether an earlier disk error may explain an exit with this output since the recovery.
    pub fn may_explain(&self, output: &[String]) -> bool {
        let reports_damage = |line: &String| {
            let line = line.to_lowercase();
            let has = |words: &[&str]| words.iter().any(|word| line.contains(word));
            // An indented line is a stack frame.
            !is_indented(&line)
                && (has(&DAMAGE_WORDS) || (has(&STORAGE_WORDS) && has(&FAILURE_WORDS)))
        };
        self.writes < Some(RECOVERY_WRITES) || output.iter().any(reports_damage)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_the_recovery_only_a_report_of_damage_explains_an_exit() {
        let recovered = DiskRecovery {
            writes: Some(RECOVERY_WRITES),
            ..DiskRecovery::default()
        };
        for (line, is_explained) in [
            ("stored record k1", false),
            ("INFO stats: fsyncs=12, log truncated", false),
            ("fatal: truncated record at 4096", true),
            ("wal is corrupt", true),
        ] {
            assert_eq!(
                recovered.may_explain(&[line.to_owned()]),
                is_explained,
                "{line}"
            );
        }
    }
}
