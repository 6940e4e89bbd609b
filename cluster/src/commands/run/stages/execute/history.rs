//! Streams a run's history to its directory.

use std::cell::Cell;
use std::fs;
use std::io::{self, Write};
use std::path::Path;

use paxosctl_engine::saved::history::{HistoryWriter, Line};

use crate::exit::Failure;
use crate::private_fs;
use crate::state::{ChecksummedFile, RunDir};

/// A disk with less free space than this counts as full.
const MIN_FREE_BYTES: usize = 256 << 10;

/// Saves the history that `run` produces, before any check. `run` receives a sink for lines, and a predicate that tells
/// it to stop because no more can be written. The history is then truncated at that point.
///
/// Also returns the reason for the truncation, if any.
///
/// # Errors
/// The history file cannot be created.
pub(in crate::commands) fn record_history<T>(
    dir: &RunDir,
    run: impl FnOnce(&mut dyn FnMut(&Line), &dyn Fn() -> bool) -> T,
) -> Result<(T, Option<String>), Failure> {
    let path = dir.history();
    let options = private_fs::options()
        .write(true)
        .create_new(true)
        .open(&path);
    let file = options.map_err(|error| Failure::file("write", &path, error))?;
    let write_failed = Cell::new(false);
    let mut recorder = HistoryRecorder::new(ChecksummedFile::new(file), || probe_space(dir.path()));
    let outcome = run(
        &mut |line| {
            recorder.record(line);
            write_failed.set(recorder.error.is_some());
        },
        &|| write_failed.get(),
    );
    let saved = recorder.finish().and_then(|file| {
        file.sync()?;
        // Ignore errors: without the checksum, only the detection of later changes is lost.
        let _ = private_fs::write(&dir.history_sum(), file.summary());
        Ok(())
    });
    let truncated = saved.err().map(|error| {
        format!("the run ended early, because its history could no longer be written: {error}")
    });
    Ok((outcome, truncated))
}

/// Writes history lines until the first error.
struct HistoryRecorder<W: Write, R: Fn() -> io::Result<()>> {
    writer: HistoryWriter<W>,
    /// Fails if the disk is full.
    probe_space: R,
    error: Option<io::Error>,
}

impl<W: Write, R: Fn() -> io::Result<()>> HistoryRecorder<W, R> {
    fn new(out: W, probe_space: R) -> Self {
        HistoryRecorder {
            writer: HistoryWriter::new(out),
            probe_space,
            error: None,
        }
    }

    /// Writes a line. The nodes share this disk, and failures after it fills up are not their fault. So free space is
    /// probed before recording a process exit or the run's next step, and the history ends there if the disk is full.
    fn record(&mut self, line: &Line) {
        if self.error.is_some() {
            return;
        }
        let space = match line {
            Line::Died { .. } | Line::Action(_) | Line::Phase { .. } | Line::End { .. } => {
                (self.probe_space)()
            }
            _ => Ok(()),
        };
        self.error = space.and_then(|()| self.writer.write(line)).err();
    }

    /// # Errors
    /// The history is incomplete.
    fn finish(self) -> io::Result<W> {
        match self.error {
            Some(error) => Err(error),
            None => self.writer.finish(),
        }
    }
}

/// Probes for free space by writing a temporary file.
///
/// # Errors
/// The disk is full, or the user's quota is exhausted.
fn probe_space(dir: &Path) -> io::Result<()> {
    let path = dir.join("room");
    let written = private_fs::write(&path, [0_u8; MIN_FREE_BYTES]);
    let _ = fs::remove_file(&path);
    written
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;

    use paxosctl_engine::saved::history::Phase;

    use super::*;

    /// A writer with capacity for this many bytes.
    struct LimitedWriter(usize, Vec<u8>);

    impl Write for LimitedWriter {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            match self.0.min(bytes.len()) {
                0 => Err(ErrorKind::StorageFull.into()),
                fits => {
                    self.0 -= fits;
                    self.1.extend(&bytes[..fits]);
                    Ok(fits)
                }
            }
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn phase(at_us: u64) -> Line {
        let phase = Phase::Run;
        Line::Phase { at_us, phase }
    }

    #[test]
    fn a_history_ends_where_the_disk_is_full() {
        let whole = serde_json::to_string(&phase(1)).expect("JSON") + "\n";
        let mut disk = LimitedWriter(whole.len() + 10, Vec::new());
        let mut recorder = HistoryRecorder::new(&mut disk, || Ok(()));
        recorder.record(&phase(1));
        assert!(recorder.error.is_none());
        recorder.record(&phase(2));
        recorder.record(&phase(3));
        let error = recorder.finish().map(drop).expect_err("it is full");
        assert_eq!(error.kind(), ErrorKind::StorageFull);
        let text = String::from_utf8(disk.1).expect("text");
        assert!(text.starts_with(&whole) && !text.contains(":3"), "{text}");
    }

    #[test]
    fn exit_on_a_full_disk_is_not_recorded() {
        let mut disk = LimitedWriter(1_000, Vec::new());
        let is_full = Cell::new(false);
        let mut recorder = HistoryRecorder::new(&mut disk, || match is_full.get() {
            true => Err(ErrorKind::QuotaExceeded.into()),
            false => Ok(()),
        });
        let died = |node: &str| Line::Died {
            at_us: 5,
            node: node.into(),
            status: "exit 3".into(),
            last_lines: Vec::new(),
        };
        recorder.record(&died("s1"));
        is_full.set(true);
        recorder.record(&died("s2"));
        assert!(recorder.finish().is_err());
        let text = String::from_utf8(disk.1).expect("text");
        assert!(text.contains("s1") && !text.contains("s2"), "{text}");
    }
}
