//! Collects the [`Summary`]: the digest of the execution, the checksums of programs, and the gaps.

use std::collections::BTreeMap;
use std::fmt::Arguments;
use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::clock::{MICROSECOND, Nanos, SECOND};
use crate::abi::tracee::Tid;
use crate::{
    CHECKPOINT_INTERVAL, Gap, GapKind, Listing, Summary, Throttling, checksum, short_checksum,
};

const MAX_GAPS: usize = 100;
const MAX_FILES: usize = 20_000;
/// About a day of virtual time.
const MAX_CHECKPOINTS: usize = 1 << 20;

/// Directories whose files belong to the run, rather than to its programs.
const TRANSIENT_DIRS: [&str; 4] = ["/run/", "/dev/", "/proc/", "/sys/"];

/// Whether an absolute path means the same file to the thread and to the supervisor.
fn is_of_machine(thread: Tid, path: &str) -> bool {
    // An overlay changes a file's device and inode numbers, but not the time of its last change.
    let identity = |path: &str| {
        let file = fs::metadata(path).ok()?;
        Some((file.len(), file.ctime(), file.ctime_nsec()))
    };
    path.starts_with('/')
        && !TRANSIENT_DIRS.iter().any(|dir| path.starts_with(dir))
        && identity(path)
            .is_some_and(|own| Some(own) == identity(&format!("/proc/{}/root{path}", thread.0)))
}

/// A bijection that spreads each bit over the word.
pub fn scramble(word: u64) -> u64 {
    let product = word.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    product ^ (product >> 32)
}

pub struct Recorder {
    summary: Summary,
    throttled: BTreeMap<String, Nanos>,
    trace: Option<BufWriter<File>>,
}

impl Recorder {
    pub fn new(trace: Option<File>, listings: BTreeMap<String, Listing>) -> Recorder {
        Recorder {
            summary: Summary {
                listings,
                ..Summary::default()
            },
            throttled: BTreeMap::new(),
            trace: trace.map(BufWriter::new),
        }
    }

    pub fn mix(&mut self, word: u64) {
        // Each step is a bijection, so a difference in one word never cancels.
        self.summary.digest = scramble(self.summary.digest ^ word);
    }

    pub fn call(&mut self, now: Nanos, words: [u64; 3]) {
        let due = (now / CHECKPOINT_INTERVAL.as_nanos() as Nanos) as usize;
        self.summary
            .checkpoints
            .resize(due.min(MAX_CHECKPOINTS), self.summary.digest as u32);
        self.summary.calls += 1;
        self.mix(now as u64);
        words.into_iter().for_each(|word| self.mix(word));
    }

    pub fn data(&mut self, now: Nanos, data: &[u8]) {
        let checksum = crc32c::crc32c(data);
        self.mix(checksum.into());
        self.trace(
            now,
            format_args!("  {} bytes, checksum {checksum:08x}", data.len()),
        );
    }

    pub fn stall(&mut self, now: Nanos, duration: Nanos) {
        self.summary.stalls += 1;
        self.trace(
            now,
            format_args!("  stalled for {} µs", duration / MICROSECOND),
        );
    }

    pub fn throttling(&mut self, node: &str, duration: Nanos) {
        *self.throttled.entry(node.to_owned()).or_default() += duration;
    }

    pub fn trace(&mut self, now: Nanos, line: Arguments) {
        if let Some(trace) = &mut self.trace {
            let _ = writeln!(trace, "{}.{:09} {line}", now / SECOND, now % SECOND);
        }
    }

    /// Records the checksum of a file, given by its absolute path as `thread` sees it.
    pub fn program(&mut self, thread: Tid, path: &str) {
        if path.starts_with('/') && !TRANSIENT_DIRS.iter().any(|dir| path.starts_with(dir)) {
            self.program_at(path, &format!("/proc/{}/root{path}", thread.0));
        }
    }

    pub fn program_at(&mut self, name: &str, path: &str) {
        if !self.summary.programs.contains_key(name) {
            self.summary
                .programs
                .extend(checksum(Path::new(path)).map(|sum| (name.to_owned(), sum)));
        }
    }

    /// Records a file that `thread` is about to read, if it is one of the machine's.
    pub fn input(&mut self, thread: Tid, path: &str) {
        if self.summary.files.len() < MAX_FILES
            && !self.summary.files.contains_key(path)
            && is_of_machine(thread, path)
        {
            self.summary
                .files
                .extend(short_checksum(Path::new(path)).map(|sum| (path.to_owned(), sum)));
        }
    }

    pub fn command(&mut self, thread: Tid, path: &str) {
        if !self.summary.commands.contains_key(path)
            && is_of_machine(thread, path)
            && let Ok(real) = fs::canonicalize(path)
        {
            let real = real.to_string_lossy().into_owned();
            self.program_at(&real, &real);
            self.summary.commands.insert(path.to_owned(), real);
        }
    }

    /// The first listing of a directory of the project. Later ones would show the files of concurrent runs.
    pub fn listing(&mut self, path: String, read: impl FnOnce() -> Listing) -> &Listing {
        self.summary.listings.entry(path).or_insert_with(read)
    }

    pub fn gap(&mut self, now: Nanos, kind: GapKind, node: &str, program: &str) {
        let gaps = &mut self.summary.gaps;
        let is_same =
            |gap: &&mut Gap| gap.kind == kind && gap.node == node && gap.program == program;
        if let Some(gap) = gaps.iter_mut().find(is_same) {
            gap.count += 1;
        } else if gaps.len() < MAX_GAPS {
            let first_us = (now / MICROSECOND) as u64;
            gaps.push(Gap {
                kind,
                node: node.into(),
                program: program.into(),
                first_us,
                count: 1,
            });
        }
    }

    pub fn finish(self, now: Nanos, exit_code: Result<i32, String>) -> Summary {
        let longest = self.throttled.into_iter().max_by_key(|(_, delay)| *delay);
        Summary {
            throttling: longest.map(|(node, delay)| Throttling {
                node,
                delay_us: (delay / MICROSECOND) as u64,
            }),
            virtual_us: (now / MICROSECOND) as u64,
            exit_code: *exit_code.as_ref().unwrap_or(&0),
            failure: exit_code.err(),
            ..self.summary
        }
    }
}
