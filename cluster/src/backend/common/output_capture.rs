//! Captures the output of programs in size-limited log files.
//!
//! A thread copies each pipe, so that a program that prints a lot never waits for the run loop.

mod escapes;

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use memchr::memmem;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::unistd::pipe2;
use paxosctl_engine::crash_report::{is_in_long_report, tail};

use super::output_timestamps::TimestampIndex;
use crate::clock::monotonic;
use crate::private_fs;
use crate::process;
use crate::redact::{LogMasker, has_passwords};
use crate::sync_util::lock;
pub use escapes::{EscapeFilter, without_escapes};

/// Bytes per read, which is the capacity of a pipe.
const CHUNK_BYTES: usize = 64 << 10;
/// Maximum number of characters reported per line.
const MAX_LINE_CHARS: usize = 500;

/// Bytes that a log keeps from its start and its end.
#[derive(Debug, Clone, Copy)]
struct Retention {
    first: u64,
    /// A minimum: the middle is dropped when there is twice as much. Longer than [`ELISION_MARK`].
    newest: u64,
}

/// A file has at most 96 MiB.
const RETENTION: Retention = Retention {
    first: 32 << 20,
    newest: 32 << 20,
};

/// Marker written where output was dropped.
pub const ELISION_MARK: &str =
    "\npaxosctl: output truncated here: the first 32 MiB and at least the last 32 MiB are kept\n";

/// A log file that keeps the start and the newest part of a program's output.
#[derive(Debug)]
pub struct OutputLog(Mutex<LogFile>);

#[derive(Debug)]
struct LogFile {
    file: File,
    /// If there are passwords: a copy without masks, at the same offsets. It has no name, so it cannot be left behind.
    unmasked: Option<File>,
    length: u64,
    retention: Retention,
    times: TimestampIndex,
    masker: LogMasker,
}

impl OutputLog {
    /// Opens a log for appending.
    ///
    /// # Errors
    /// The file cannot be created or opened.
    pub fn open(path: &Path) -> io::Result<Arc<OutputLog>> {
        let file = private_fs::options().read(true).write(true).open(path)?;
        let length = file.metadata()?.len();
        let unmasked = has_passwords().then(|| tempfile::tempfile_in(path.with_file_name(".")));
        Ok(Arc::new(OutputLog(Mutex::new(LogFile {
            file,
            unmasked: unmasked.transpose()?,
            length,
            retention: RETENTION,
            times: TimestampIndex::open(path)?,
            masker: LogMasker::default(),
        }))))
    }

    /// The path of the output as it was printed, if that may differ from the log. It is for matching, and not for display.
    pub fn unmasked(&self) -> Option<PathBuf> {
        let fd = lock(&self.0).unmasked.as_ref()?.as_raw_fd();
        Some(format!("/proc/self/fd/{fd}").into())
    }

    /// Appends to the log. If the disk is full, the output is lost and the program continues.
    pub fn write(&self, bytes: &[u8]) {
        let _ = lock(&self.0).write(bytes);
    }
}

impl LogFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        if bytes.is_empty() {
            return Ok(());
        }
        // Keep the output even if its timestamp cannot be written.
        let _ = self.times.record(monotonic(), self.length);
        self.masker.append(&self.file, self.length, bytes)?;
        if let Some(unmasked) = &self.unmasked {
            unmasked.write_all_at(bytes, self.length)?;
        }
        self.length += bytes.len() as u64;
        match self.length > self.retention.first + 2 * self.retention.newest {
            true => self.elide_middle(),
            false => Ok(()),
        }
    }

    /// Drops the middle of the file by moving the newest part up.
    fn elide_middle(&mut self) -> io::Result<()> {
        let (from, to) = (
            self.length - self.retention.newest,
            self.retention.first + ELISION_MARK.len() as u64,
        );
        let _ = self.times.elide(self.retention.first, from, to);
        let mut chunk = vec![0; CHUNK_BYTES];
        for file in [&self.file].into_iter().chain(&self.unmasked) {
            file.write_all_at(ELISION_MARK.as_bytes(), self.retention.first)?;
            let mut moved = 0;
            while let count @ 1.. = file.read_at(&mut chunk, from + moved)? {
                file.write_all_at(&chunk[..count], to + moved)?;
                moved += count as u64;
            }
            self.length = to + moved;
            file.set_len(self.length)?;
        }
        Ok(())
    }
}

/// Capture of one process's stdout and stderr.
#[derive(Debug)]
pub struct OutputCapture(Arc<Copier>);

#[derive(Debug)]
struct Copier {
    pipe: File,
    state: Mutex<CaptureState>,
}

#[derive(Debug)]
struct CaptureState {
    log: Arc<OutputLog>,
    /// Texts that are waited for, without escape sequences, when each came last, on the monotonic clock, and how
    /// many of its occurrences have not been taken.
    wanted: Vec<(Vec<u8>, Option<Duration>, u64)>,
    escapes: EscapeFilter,
    /// Read buffer. It starts with the last `held` bytes, in which a watched text may begin.
    chunk: Vec<u8>,
    held: usize,
}

impl OutputCapture {
    /// Copies everything written to the returned pipe end into `log`, and searches it for the `wanted` texts,
    /// regardless of line length and ignoring colour codes.
    ///
    /// # Errors
    /// The pipe or the thread cannot be created.
    pub fn start(log: Arc<OutputLog>, wanted: Vec<String>) -> io::Result<(OutputCapture, OwnedFd)> {
        OutputCapture::start_on(pipe2(OFlag::O_CLOEXEC)?, log, wanted)
    }

    /// Like [`OutputCapture::start`], on the reading and the writing end of any channel.
    ///
    /// # Errors
    /// The thread cannot be created.
    pub fn start_on(
        (pipe, end): (OwnedFd, OwnedFd),
        log: Arc<OutputLog>,
        wanted: Vec<String>,
    ) -> io::Result<(OutputCapture, OwnedFd)> {
        Ok((OutputCapture::follow(pipe, log, wanted)?, end))
    }

    /// Like [`OutputCapture::start`], on the reading end of a channel that is in use. The copying lasts until all writers have closed it.
    ///
    /// # Errors
    /// The thread cannot be created.
    pub fn follow(
        pipe: OwnedFd,
        log: Arc<OutputLog>,
        wanted: Vec<String>,
    ) -> io::Result<OutputCapture> {
        fcntl(&pipe, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
        let longest = wanted.iter().map(String::len).max().unwrap_or(0);
        let wanted = wanted.iter().map(|text| without_escapes(text.as_bytes()));
        let copier = Arc::new(Copier {
            pipe: pipe.into(),
            state: Mutex::new(CaptureState {
                log,
                wanted: wanted.map(|text| (text, None, 0)).collect(),
                escapes: EscapeFilter::default(),
                chunk: vec![0; CHUNK_BYTES + longest],
                held: 0,
            }),
        });
        let ours = copier.clone();
        let work = move || while ours.wait_and_copy() {};
        thread::Builder::new().name("output".into()).spawn(work)?;
        Ok(OutputCapture(copier))
    }

    /// Time at which this watched text last appeared.
    pub fn last_seen(&self, text: &str) -> Option<Duration> {
        let text = without_escapes(text.as_bytes());
        let state = lock(&self.0.state);
        let mut wanted = state.wanted.iter();
        wanted.find(|(wanted, ..)| *wanted == text)?.1
    }

    /// If this watched text appeared since the last call: when it last did, and how often.
    pub fn take_matches(&self, text: &str) -> Option<(Duration, u64)> {
        let text = without_escapes(text.as_bytes());
        let mut state = lock(&self.0.state);
        let (_, came, count) = state.wanted.iter_mut().find(|it| it.0 == text)?;
        came.zip(Some(std::mem::take(count)).filter(|count| *count > 0))
    }

    /// Returns when everything printed so far is in the file.
    pub fn drain(&self) {
        let mut state = lock(&self.0.state);
        // A channel holds about one chunk. Do not wait for a program that keeps printing.
        let mut copied = 0;
        while copied < 2 * CHUNK_BYTES
            && let Ok(count @ 1..) = state.copy(&self.0.pipe)
        {
            copied += count;
        }
    }
}

impl Drop for OutputCapture {
    fn drop(&mut self) {
        self.drain();
    }
}

impl Copier {
    /// Waits for output and copies it. Returns whether more may come.
    fn wait_and_copy(&self) -> bool {
        let mut ready = [PollFd::new(self.pipe.as_fd(), PollFlags::POLLIN)];
        // An interrupted poll is harmless: the caller loops.
        let _ = poll(&mut ready, PollTimeout::NONE);
        match lock(&self.state).copy(&self.pipe) {
            Ok(count) => count > 0,
            Err(error) => matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted),
        }
    }
}

impl CaptureState {
    /// Copies the available output and returns its length, or 0 at EOF.
    fn copy(&mut self, mut pipe: &File) -> io::Result<usize> {
        let count = pipe.read(&mut self.chunk[self.held..])?;
        let read = &mut self.chunk[self.held..self.held + count];
        self.log.write(read);
        if self.wanted.is_empty() {
            return Ok(count);
        }
        let end = self.held + self.escapes.retain_text(read);
        let mut longest = 0;
        for (text, came, matches) in &mut self.wanted {
            // A text may span two chunks, and must not be found twice.
            let before = text.len().saturating_sub(1);
            let new = self.held.saturating_sub(before)..end;
            let found = memmem::find_iter(&self.chunk[new], text).count() as u64;
            if found > 0 {
                *matches += found;
                *came = Some(monotonic());
            }
            longest = longest.max(before);
        }
        self.held = longest.min(end);
        self.chunk.copy_within(end - self.held..end, 0);
        Ok(count)
    }
}

/// The [`tail`] of a log, with very long lines truncated.
pub fn last_lines(log: &Path, count: usize) -> Vec<String> {
    last_lines_from(log, 0, count)
}

/// Like [`last_lines`], without the bytes before `offset`.
pub fn last_lines_from(log: &Path, offset: u64, count: usize) -> Vec<String> {
    let mut all = process::lines_from(log, offset, 64 << 10);
    if is_in_long_report(&all) {
        all = process::lines_from(log, offset, 16 << 20);
    }
    let lines = tail(&all, count).into_iter();
    let short = lines.map(|line| match line.char_indices().nth(MAX_LINE_CHARS) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line,
    });
    short.collect()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::Write;

    use super::*;

    #[test]
    fn a_file_keeps_its_beginning_and_the_newest_part() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("output.log");
        let log = OutputLog::open(&path).expect("a file");
        lock(&log.0).retention = Retention {
            first: 10,
            newest: 200,
        };
        let whole: String = (100..1000).map(|number| format!("{number} ")).collect();
        for chunk in whole.split_inclusive(' ') {
            log.write(chunk.as_bytes());
            let length = path.metadata().expect("it is there").len();
            assert!(length <= 410, "{length}");
        }
        let text = fs::read_to_string(&path).expect("a text");
        let (first, newest) = text.split_once(ELISION_MARK).expect("it says so");
        assert_eq!(first, &whole[..10]);
        assert!(newest.len() >= 200 && whole.ends_with(newest), "{newest}");
    }

    #[test]
    fn a_stack_trace_does_not_hide_its_cause() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let text = "starting\nError: no module\n\tat a\n\tat b\n\tat c\n\tat d\nexiting\n";
        fs::write(&file, text).expect("written");
        assert_eq!(
            last_lines(file.path(), 3),
            ["Error: no module", "\tat a", "exiting"]
        );
        assert_eq!(
            last_lines(file.path(), 6),
            Vec::from_iter(text.lines().skip(1))
        );
    }

    #[test]
    fn a_crash_report_does_not_hide_its_cause() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let report = format!(
            "=== VALKEY BUG REPORT START ===\n# Guru Meditation: bad file\n# crashed by signal: 11\n{}\
             === VALKEY BUG REPORT END ===\nPlease report the crash\n",
            "RAX:0\n".repeat(200)
        );
        fs::write(&file, &report).expect("written");
        assert_eq!(last_lines(file.path(), 1), ["# Guru Meditation: bad file"]);
        fs::write(&file, &report[..500]).expect("written");
        assert_eq!(last_lines(file.path(), 1), ["# Guru Meditation: bad file"]);
        fs::write(&file, report + &"restarted\n".repeat(20)).expect("written");
        assert_eq!(last_lines(file.path(), 1), ["restarted"]);
    }

    #[test]
    fn text_is_found_across_chunks() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("output.log");
        let log = OutputLog::open(&path).expect("a file");
        let wanted = vec!["ready now".to_owned(), "never".to_owned()];
        let (output, end) = OutputCapture::start(log, wanted).expect("a pipe");
        let mut end = File::from(end);
        for part in ["not read", "y: rea", "dy", " now\n"] {
            assert_eq!(output.last_seen("ready now"), None);
            end.write_all(part.as_bytes()).expect("written");
            output.drain();
        }
        assert!(output.last_seen("ready now").is_some() && output.last_seen("never").is_none());
        let text = fs::read_to_string(&path).expect("a text");
        assert_eq!(text, "not ready: ready now\n");
    }
}
