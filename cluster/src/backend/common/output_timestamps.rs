//! Writes the timestamp index of an output log, in the format of [`paxosctl_engine::saved::history::output_index`].

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use paxosctl_engine::saved::history::micros;
use paxosctl_engine::saved::history::output_index::{
    IndexEntry, index_path, read_index, start_time_path,
};

use crate::private_fs;

/// Maximum number of entries. Beyond it, every second entry is dropped.
const MAX_ENTRIES: usize = 20_000;
/// Initial minimum time between two entries.
const SPACING_US: u64 = 10_000;

/// Writer of a log's index from timestamps to byte offsets.
#[derive(Debug)]
pub struct TimestampIndex {
    file: File,
    length: u64,
    moments: Vec<IndexEntry>,
    spacing_us: u64,
}

impl TimestampIndex {
    /// Opens the index of this log for appending.
    ///
    /// # Errors
    /// The index cannot be created or read.
    pub fn open(log: &Path) -> io::Result<TimestampIndex> {
        let moments = read_index(log);
        let file = private_fs::options().write(true).open(index_path(log))?;
        let mut times = TimestampIndex {
            file,
            length: 0,
            moments,
            spacing_us: SPACING_US,
        };
        times.write_all()?;
        Ok(times)
    }

    /// Records that the output from this offset on is printed now.
    ///
    /// # Errors
    /// The index cannot be written.
    pub fn record(&mut self, now: Duration, offset: u64) -> io::Result<()> {
        let now_us = micros(now);
        let is_soon = |(last_us, _): &IndexEntry| now_us < last_us + self.spacing_us;
        if self.moments.last().is_some_and(is_soon) {
            return Ok(());
        }
        self.moments.push((now_us, offset));
        if self.moments.len() <= MAX_ENTRIES {
            return self.append(&[(now_us, offset)]);
        }
        let mut is_kept = false;
        self.moments.retain(|_| {
            is_kept = !is_kept;
            is_kept
        });
        self.spacing_us *= 2;
        self.write_all()
    }

    /// Adjusts the offsets after the log's bytes `from..until` were dropped and the rest moved to `to`.
    ///
    /// # Errors
    /// The index cannot be written.
    pub fn elide(&mut self, from: u64, until: u64, to: u64) -> io::Result<()> {
        let moments = std::mem::take(&mut self.moments);
        for (at_us, offset) in moments {
            match offset {
                offset if offset < from => self.moments.push((at_us, offset)),
                offset if offset >= until => self.moments.push((at_us, offset - until + to)),
                // The last entry in the dropped range dates the first byte that is left.
                _ => {
                    self.moments.pop_if(|(_, last)| *last == to);
                    self.moments.push((at_us, to));
                }
            }
        }
        self.write_all()
    }

    fn write_all(&mut self) -> io::Result<()> {
        self.length = 0;
        self.file.set_len(0)?;
        let moments = std::mem::take(&mut self.moments);
        let written = self.append(&moments);
        self.moments = moments;
        written
    }

    fn append(&mut self, moments: &[IndexEntry]) -> io::Result<()> {
        let lines = moments.iter();
        let lines: String = lines
            .map(|(at_us, offset)| format!("{at_us} {offset}\n"))
            .collect();
        self.file.write_all_at(lines.as_bytes(), self.length)?;
        self.length += lines.len() as u64;
        Ok(())
    }
}

/// Writes the run's start time next to the nodes' directories.
///
/// # Errors
/// The file cannot be written.
pub fn record_run_start(nodes: &Path, at: Duration) -> io::Result<()> {
    private_fs::write(&start_time_path(nodes), format!("{}\n", micros(at)))
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    fn times(dir: &tempfile::TempDir) -> (PathBuf, TimestampIndex) {
        let log = dir.path().join("output.log");
        let times = TimestampIndex::open(&log).expect("an index");
        (log, times)
    }

    #[test]
    fn index_skips_closely_spaced_output() {
        let dir = tempfile::tempdir().expect("a directory");
        let (log, mut times) = times(&dir);
        for (ms, offset) in [(100, 0), (101, 20), (200, 30)] {
            let result = times.record(Duration::from_millis(ms), offset);
            result.expect("written");
        }
        assert_eq!(read_index(&log), [(100_000, 0), (200_000, 30)]);
        // The program's next run appends to the index.
        let mut times = TimestampIndex::open(&log).expect("an index");
        let result = times.record(Duration::from_millis(300), 50);
        result.expect("written");
        assert_eq!(
            read_index(&log),
            [(100_000, 0), (200_000, 30), (300_000, 50)]
        );
    }

    #[test]
    fn index_is_bounded_and_follows_elision() {
        let dir = tempfile::tempdir().expect("a directory");
        let (log, mut times) = times(&dir);
        for number in 0..=MAX_ENTRIES as u64 {
            let result = times.record(Duration::from_millis(number * 10), number * 100);
            result.expect("written");
        }
        let entries = read_index(&log);
        assert_eq!(entries.len(), MAX_ENTRIES / 2 + 1);
        assert_eq!(entries[..2], [(0, 0), (20_000, 200)]);

        times.moments = vec![(1, 0), (2, 100), (3, 200), (4, 300)];
        times.elide(50, 250, 60).expect("written");
        assert_eq!(read_index(&log), [(1, 0), (3, 60), (4, 110)]);
    }
}
