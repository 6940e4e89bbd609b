//! Reads the assertions that programs write through Antithesis's SDKs.
//!
//! No failed assertion is overwritten unnoticed: a node whose file may have lost a line is reported as unread.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::mpsc::TryRecvError;
use std::time::Duration;
use std::{fs, io};

use nix::libc;
use nix::unistd::{Whence, lseek};
use paxosctl_engine::saved::record::{AssertionRecord, Fact, UnreadAssertions, read_assertion};
use paxosctl_engine::saved::result::{AssertionKind, AssertionStatus};
use paxosctl_hosts::remove_all;
use paxosctl_text::truncate;

use crate::backend::external::journal::Journal;
use crate::backend::external::node_map::{ASSERTIONS_DIR, MARKER, NodeMap, Outputs};
use crate::clock::monotonic;
use crate::redact;

/// Interval at which the files are read. The lines carry no time, so this bounds the error of their timestamps.
const READ_INTERVAL: Duration = Duration::from_millis(50);
/// Bytes that are compared to tell whether a file was rewritten.
const ANCHOR_BYTES: usize = 512;

/// A longer line is skipped.
const MAX_LINE_BYTES: u64 = 16 << 20;
/// Characters of a malformed line that the report quotes.
const MAX_QUOTE: usize = 200;

/// The reason that the assertions in an ordinary file are incomplete.
const OVERWRITTEN: &str = "its processes may have overwritten each other's output; make /dev/fuse available, or use an SDK version that appends";

/// The reason that the assertions of an empty file may be missing.
const SILENT: &str = "a process opened the output file, but no line arrived; upgrade its SDK, or flush each line and write one after opening the file, such as `{}`";

/// Identifies a result: the assertion, its condition, and the node if the result is reported for each node.
type ResultKey = (AssertionKind, String, Option<bool>, Option<String>);

/// Reads the output files of one cluster as they grow.
#[derive(Debug)]
pub(super) struct Assertions {
    dir: PathBuf,
    outputs: Outputs,
    files: BTreeMap<OsString, Tail>,
    reported: BTreeMap<ResultKey, AssertionRecord>,
    /// The nodes whose unreadable assertions have been reported.
    unread: BTreeSet<String>,
    /// The ids that the plan waits for. It has them in clear text, and they must match, so they are not masked.
    awaited: Vec<String>,
    /// When the files were last read, on the monotonic clock.
    read_at: Duration,
    /// Whether a program has signalled `setup_complete`.
    pub has_setup_signal: bool,
}

impl Assertions {
    /// Removes the files of an earlier cluster. Call it before the first host starts.
    pub fn new(map: &NodeMap, awaited: Vec<String>) -> Assertions {
        let dir = map.root().join(ASSERTIONS_DIR);
        let _ = remove_all(&dir);
        Assertions {
            dir,
            awaited,
            outputs: map.assertion_outputs.clone(),
            files: BTreeMap::new(),
            reported: BTreeMap::new(),
            unread: BTreeSet::new(),
            read_at: Duration::ZERO,
            has_setup_signal: false,
        }
    }

    /// All results since the last call. Those that occur again are reported again.
    pub fn take_results(&mut self) -> Vec<AssertionRecord> {
        self.read();
        std::mem::take(&mut self.reported).into_values().collect()
    }

    /// The nodes that may hold their assertions in a buffer: they have opened a file, and no node of their kind has written a line.
    fn silent_nodes(&mut self) -> Vec<Fact> {
        let kind = |node: &str| node.trim_end_matches(char::is_numeric).to_owned();
        let mut state = self.outputs.lock();
        let (mut flushing, mut opened) = (BTreeSet::new(), BTreeSet::new());
        for (name, tail) in &self.files {
            let node = node_of(&name.to_string_lossy());
            // An ordinary file begins with the marker, and an append-only file exists only once it has been opened.
            let opens = state.plain.opens(name);
            let length = tail.version.map_or(0, |(length, _)| length);
            if length > opens.map_or(0, |_| MARKER.len() as u64) {
                flushing.insert(kind(&node));
            } else if opens.is_none_or(|opens| opens > 0) {
                opened.insert(node);
            }
        }
        opened.retain(|node| !flushing.contains(&kind(node)) && self.unread.insert(node.clone()));
        let unread =
            (opened.into_iter()).map(|node| UnreadAssertions::new(node, SILENT.to_owned()));
        unread.map(Fact::UnreadAssertions).collect()
    }

    /// The results that no earlier call returned.
    fn read(&mut self) -> Vec<Fact> {
        let mut records = Vec::new();
        let mut state = self.outputs.lock();
        // Each node with the reason that some of its assertions are missing.
        let mut unread = Vec::new();
        state.mounts.retain(|(node, failures)| {
            let failure = failures.try_recv();
            if let Ok(error) = &failure {
                unread.push((node.clone(), format!("a write failed: {error}")));
            }
            !matches!(failure, Err(TryRecvError::Disconnected))
        });
        for entry in fs::read_dir(&self.dir).into_iter().flatten().flatten() {
            let tail = self.files.entry(entry.file_name()).or_default();
            let node = || node_of(&entry.file_name().to_string_lossy());
            let mut malformed = None;
            // Intact lines may then be anywhere in the file.
            let is_shared = state.plain.may_be_overwritten(&entry.file_name());
            if is_shared {
                tail.rewind();
            }
            let opens = tail.opens;
            let read = tail.read(&entry.path(), |line| {
                let mask = |text: &str| {
                    let awaited = self.awaited.iter().find(|id| *id == text);
                    awaited.cloned().unwrap_or_else(|| redact::mask(text))
                };
                let Some(record) = read_assertion(&node(), line, &mask) else {
                    self.has_setup_signal = self.has_setup_signal || is_setup_signal(line);
                    if line.ends_with(b"\n") && AssertionRecord::is_expected_in(line) {
                        let line = String::from_utf8_lossy(line);
                        let quote = truncate(&redact::mask(line.trim_end()), MAX_QUOTE);
                        malformed = Some(format!(
                            "a line lacks a required field or is not JSON: {quote}"
                        ));
                    }
                    return;
                };
                // A trigger may wait for a certain server to reach an assertion.
                let reporter = (record.status() == AssertionStatus::Violated
                    || record.is_satisfied())
                .then(node);
                let result = (record.kind, record.id.clone(), record.condition, reporter);
                self.reported.entry(result).or_insert_with(|| {
                    records.push(Fact::Assertion(record.clone()));
                    record
                });
            });
            // An SDK may replace its file.
            let error = read
                .err()
                .filter(|error| error.kind() != io::ErrorKind::NotFound);
            if tail.opens > opens {
                state.plain.record_own_open(&entry.file_name());
            }
            let reason = (error.map(|error| error.to_string()))
                .or_else(|| {
                    tail.has_long_line.then(|| {
                        format!(
                            "a line is longer than the limit of {} MiB",
                            MAX_LINE_BYTES >> 20
                        )
                    })
                })
                .or_else(|| (is_shared || tail.was_rewritten).then(|| OVERWRITTEN.to_owned()))
                .or(malformed)
                .or_else(|| state.unwatched.get(&node()).cloned());
            unread.extend(reason.map(|reason| (node(), reason)));
        }
        for (node, reason) in unread {
            if self.unread.insert(node.clone()) {
                records.push(Fact::UnreadAssertions(UnreadAssertions::new(node, reason)));
            }
        }
        records
    }

    /// Reads the assertions when that is due.
    pub(super) fn poll(&mut self, journal: &mut Journal) {
        if monotonic() >= self.read_at + READ_INTERVAL {
            self.report(journal);
        }
    }

    /// Reports the new results of assertions after the final reads, and the nodes that may still buffer theirs.
    pub(super) fn finish(&mut self, journal: &mut Journal) {
        self.report(journal);
        for fact in self.silent_nodes() {
            journal.report(fact);
        }
    }

    /// Reports the new results of assertions.
    pub(super) fn report(&mut self, journal: &mut Journal) {
        self.read_at = monotonic();
        for fact in self.read() {
            journal.report(fact);
        }
    }
}

impl Drop for Assertions {
    fn drop(&mut self) {
        self.outputs.lock().plain.remove_unused();
        // The files are neither masked nor limited in size, and the history has their assertions.
        let _ = match redact::has_passwords() || self.files.values().any(|it| it.has_long_line) {
            true => remove_all(&self.dir),
            // Only an empty directory is removed.
            false => fs::remove_dir(&self.dir),
        };
    }
}

/// The directory name of the node whose process was given the file with this name.
fn node_of(file: &str) -> String {
    let name = file.split_once('-').map_or(file, |(_, name)| name);
    name.trim_end_matches(".jsonl").to_owned()
}

/// The read position in one file.
#[derive(Debug, Default)]
struct Tail {
    /// The end of the last complete line.
    offset: u64,
    /// The bytes just before `offset`.
    anchor: Vec<u8>,
    /// Length and modification time at the last read.
    version: Option<(u64, std::time::SystemTime)>,
    /// Number of times that this reader opened the file.
    opens: u64,
    /// Whether lines that had been read were replaced.
    was_rewritten: bool,
    /// Whether a line exceeded [`MAX_LINE_BYTES`]. Its end is then read as a line of its own.
    has_long_line: bool,
}

impl Tail {
    fn rewind(&mut self) {
        (self.offset, self.anchor) = (0, Vec::new());
    }

    /// Passes the new lines to `handle`. A last line without a line feed is passed again when it has grown.
    fn read(&mut self, path: &Path, mut handle: impl FnMut(&[u8])) -> io::Result<()> {
        let metadata = fs::symlink_metadata(path)?;
        let version = Some((metadata.len(), metadata.modified()?));
        if !metadata.is_file() || version == self.version {
            return Ok(());
        }
        // A node controls the directory: follow no link, and wait for no pipe.
        let flags = libc::O_NOFOLLOW | libc::O_NONBLOCK;
        let file = File::options().read(true).custom_flags(flags).open(path)?;
        self.opens += 1;
        let mut found = vec![0; self.anchor.len()];
        let anchor_at = self.offset - found.len() as u64;
        if file.read_exact_at(&mut found, anchor_at).is_err() || found != self.anchor {
            self.was_rewritten |= self.offset > MARKER.len() as u64;
            self.rewind();
        }
        let mut lines = BufReader::new(&file);
        lines.seek(SeekFrom::Start(self.offset))?;
        let mut line = Vec::new();
        while self.offset < metadata.len() {
            line.clear();
            let limit = (metadata.len() - self.offset).min(MAX_LINE_BYTES + 1);
            let length = (&mut lines).take(limit).read_until(b'\n', &mut line)? as u64;
            let is_complete = line.ends_with(b"\n");
            let is_long = !is_complete && length > MAX_LINE_BYTES;
            // A writer that kept its position after a truncation leaves a hole.
            let after_hole = memchr::memrchr(0, &line).map_or(0, |at| at + 1);
            if !is_long {
                handle(&line[after_hole..]);
            }
            if !is_complete && !is_long {
                break;
            }
            self.offset += length;
            self.anchor = line.split_off(line.len().saturating_sub(ANCHOR_BYTES));
            if is_long {
                self.has_long_line = true;
                // A sparse file can be far larger than its disk.
                let data = lseek(&file, self.offset as libc::off_t, Whence::SeekData);
                let data = data.map_or(metadata.len(), |offset| offset as u64);
                if data > self.offset {
                    (self.offset, self.anchor) = (data, vec![0]);
                }
                lines.seek(SeekFrom::Start(self.offset))?;
            }
        }
        self.version = version;
        Ok(())
    }
}

/// Whether this line of an SDK's output says that the system is ready for the commands.
pub(in super::super) fn is_setup_signal(line: &[u8]) -> bool {
    serde_json::from_slice::<serde_json::Value>(line)
        .is_ok_and(|line| line["antithesis_setup"]["status"] == "complete")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tail_survives_partial_lines_and_truncation() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("1-s1.jsonl");
        let mut tail = Tail::default();
        let mut read = |text: &str| {
            fs::write(&path, text).expect("a file");
            let mut lines = Vec::new();
            let handle = |line: &[u8]| lines.push(String::from_utf8_lossy(line).into_owned());
            tail.read(&path, handle).expect("a file");
            lines
        };
        assert_eq!(read("a\nb"), ["a\n", "b"]);
        assert_eq!(read("a\nbc\n"), ["bc\n"]);
        assert_eq!(read("d\n"), ["d\n"]);
        assert_eq!(read("e\n\0\0f\n"), ["e\n", "f\n"]);
    }

    #[test]
    fn a_huge_line_is_skipped_and_hides_no_later_line() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        file.as_file()
            .write_all_at(b"a\nb\n", 1 << 32)
            .expect("a sparse file");
        let (mut tail, mut read) = (Tail::default(), Vec::new());
        tail.read(file.path(), |line| read.extend_from_slice(line))
            .expect("a file");
        assert!(tail.has_long_line);
        assert_eq!(read, b"a\nb\n");
    }
}
