//! Searches the saved log of a process, and dates the lines that it finds.

use std::fs;
use std::path::Path;
use std::time::Duration;

use memchr::{memchr, memmem, memrchr};
use paxosctl_engine::crash_report::{describe_panic, find_panics};
use paxosctl_engine::saved::history::output_index::read_index;

use crate::backend::common::output_capture::{ELISION_MARK, EscapeFilter, without_escapes};
use crate::backend::external::server::Server;

/// The text of a log, without escape sequences.
#[derive(Debug)]
pub(super) struct SavedOutput {
    text: Vec<u8>,
    /// The text with its passwords masked, if it may have any. Lines are quoted from this.
    masked: Option<Vec<u8>>,
    /// Offsets in `text`, each with the monotonic time in microseconds of the output from there on.
    times: Vec<(usize, u64)>,
    /// The offset in `text` at which the output of the startup ends.
    startup_end: usize,
}

impl SavedOutput {
    /// Reads a log whose first `startup_bytes` were printed before the run. Searches use its `unmasked` copy, if it has one.
    pub fn read(log: &Path, unmasked: Option<&Path>, startup_bytes: usize) -> SavedOutput {
        let mut text = fs::read(unmasked.unwrap_or(log)).unwrap_or_default();
        let (mut filter, mut times) = (EscapeFilter::default(), Vec::new());
        let (mut from, mut length, mut startup_end) = (0, 0, 0);
        // Removing escape sequences moves the text to which the index refers.
        for (at_us, offset) in read_index(log).into_iter().chain([(u64::MAX, u64::MAX)]) {
            let to = offset.clamp(from as u64, text.len() as u64) as usize;
            for end in [startup_bytes.clamp(from, to), to] {
                let kept = filter.retain_text(&mut text[from..end]);
                text.copy_within(from..from + kept, length);
                (from, length) = (end, length + kept);
                if end <= startup_bytes {
                    startup_end = length;
                }
            }
            times.push((length, at_us));
        }
        text.truncate(length);
        SavedOutput {
            text,
            masked: unmasked.map(|_| without_escapes(&fs::read(log).unwrap_or_default())),
            times,
            startup_end,
        }
    }

    /// Whether the middle of the log was dropped.
    pub fn is_truncated(&self) -> bool {
        memmem::find(&self.text, ELISION_MARK.as_bytes()).is_some()
    }

    /// The offset of each occurrence of a text after the startup.
    pub fn find_in_run<'a>(&'a self, text: &'a str) -> impl Iterator<Item = usize> + 'a {
        memmem::find_iter(&self.text[self.startup_end..], text)
            .map(|offset| self.startup_end + offset)
    }

    /// The offsets of the lines that report a panic.
    pub fn panics(&self, server: &Server, process: &str) -> Vec<usize> {
        let reports = find_panics(&self.text).into_iter();
        let mut scripts = Default::default();
        let panics = reports.filter(|(offset, kind)| {
            let printed_at = Duration::from_micros(self.time_us(*offset));
            server.is_panic(process, kind, printed_at, &mut scripts)
        });
        panics.map(|(offset, _)| offset).collect()
    }

    /// The line at an offset, followed by the message of its panic if that is in a later line.
    pub fn describe_line(&self, offset: usize) -> String {
        describe_panic(self.lines_from(offset))
    }

    /// Whether an offset is after the startup.
    pub fn is_in_run(&self, offset: usize) -> bool {
        offset >= self.startup_end
    }

    /// The offset of the line that contains an offset.
    fn line_start(&self, offset: usize) -> usize {
        memrchr(b'\n', &self.text[..offset]).map_or(0, |newline| newline + 1)
    }

    /// The lines from the one that contains an offset.
    pub fn lines_from(&self, offset: usize) -> impl Iterator<Item = String> {
        let shown = self.masked.as_ref().unwrap_or(&self.text);
        let mut rest = shown.get(self.line_start(offset)..).unwrap_or_default();
        std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            let (line, later) =
                rest.split_at(memchr(b'\n', rest).map_or(rest.len(), |newline| newline + 1));
            rest = later;
            Some(String::from_utf8_lossy(line).trim_end().to_owned())
        })
    }

    /// The monotonic time in microseconds at which the byte at an offset was printed.
    pub fn time_us(&self, offset: usize) -> u64 {
        let later = self.times.partition_point(|(start, _)| *start <= offset);
        self.times[..later].last().map_or(0, |(_, at_us)| *at_us)
    }
}

#[cfg(test)]
mod tests {
    use paxosctl_engine::saved::history::output_index::index_path;

    use super::*;

    #[test]
    fn lines_keep_their_times_without_colours() {
        let dir = tempfile::tempdir().expect("a directory");
        let log = dir.path().join("output.log");
        fs::write(&log, "bad 1\n\x1b[31mbad\x1b[0m 2\nb\x1b[1mad 3").expect("a log");
        fs::write(index_path(&log), "10 0\n20 6\n30 21\n").expect("an index");
        let output = SavedOutput::read(&log, None, 6);
        let found = output.find_in_run("bad ").map(|offset| {
            let line = output.lines_from(offset).next().expect("a line");
            format!("{line} at {}", output.time_us(offset))
        });
        assert_eq!(Vec::from_iter(found), ["bad 2 at 20", "bad 3 at 30"]);
        assert!(!output.is_truncated());
    }
}
