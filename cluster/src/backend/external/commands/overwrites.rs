//! Finds the files whose contents the restart of a long load has destroyed, and the checks that read them.
//!
//! A file is overwritten if its earlier contents are no prefix of its present ones, and the restarted load has not read it first. A load
//! that reads its state before it replaces it carries that state forward. A file that is removed counts as overwritten by
//! new files with similar paths, and a subdirectory that lost all its files as overwritten itself. A journal to which the restarted load appends
//! its first lines again also counts: that load has rewritten their data in the system.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use nix::sys::inotify::{AddWatchFlags, InitFlags, Inotify, WatchDescriptor};

use super::checks::{Listing, Version, without_numbers};
use super::workspace::StateDir;

/// The number of recent files that are guarded.
const MAX_FILES: usize = 2_000;
/// The bytes that are compared at each end of a file's earlier contents.
const SAMPLE_BYTES: u64 = 4 << 10;
/// The different lines that show that a journal begins again. One or two may be a header.
const REPEATED_LINES: usize = 3;

/// The index of a file's directory, and its path there.
pub(super) type FileId = (usize, PathBuf);

#[derive(Debug, Default)]
pub(super) struct Overwrites {
    latest: Option<Baseline>,
    /// The overwritten files, each with the checks that have not seen its earlier contents.
    lost: BTreeMap<FileId, BTreeSet<usize>>,
    /// The patterns of the files that a restart has removed, with the checks that have not seen them.
    removed: BTreeMap<(usize, String), BTreeSet<usize>>,
    /// The reads of the final check that is running.
    check_reads: Option<FirstAccess>,
}

/// The files as they were right before a restart.
#[derive(Debug)]
struct Baseline {
    /// The length and the checksum of each.
    files: Vec<(FileId, u64, u32)>,
    uninformed_checks: BTreeSet<usize>,
    reads: FirstAccess,
}

impl Overwrites {
    /// Call it right before a restart, with the checks that have not succeeded since the load ended.
    pub fn guard(&mut self, dirs: &[StateDir], uninformed_checks: BTreeSet<usize>) {
        self.compare(dirs);
        let files = list_files(dirs).into_iter().filter_map(|(file, length)| {
            let sum = checksum(&path_of(&file, dirs), length).ok()??;
            Some((file, length, sum))
        });
        let files = Vec::from_iter(files);
        self.latest = Some(Baseline {
            reads: FirstAccess::watch(files.iter().map(|(file, ..)| file), dirs),
            files,
            uninformed_checks,
        });
    }

    /// Finds what was overwritten since the latest restart.
    pub fn compare(&mut self, dirs: &[StateDir]) {
        let Some(baseline) = self.latest.take() else {
            return;
        };
        let (carried, checks) = (baseline.reads.read_files(), &baseline.uninformed_checks);
        let (mut destroyed, mut removed_from, mut kept_in) =
            (Vec::new(), BTreeSet::new(), BTreeSet::new());
        for (file, length, sum) in &baseline.files {
            match checksum(&path_of(file, dirs), *length) {
                _ if carried.contains(file) => {}
                Ok(now) if now == Some(*sum) && !begins_again(&path_of(file, dirs), *length) => {
                    kept_in.extend([parent_of(file)])
                }
                Ok(_) => destroyed.push(file.clone()),
                Err(_) => {
                    removed_from.insert(parent_of(file));
                    self.removed
                        .entry(pattern_of(file))
                        .or_default()
                        .extend(checks);
                }
            }
        }
        // Every check reads something at the top of its working directory.
        let cleared = removed_from.difference(&kept_in).cloned();
        destroyed.extend(cleared.filter(|(_, dir)| !dir.as_os_str().is_empty()));
        for file in destroyed {
            self.lost.entry(file).or_default().extend(checks);
        }
        let earlier = BTreeSet::from_iter(baseline.files.iter().map(|(file, ..)| file));
        for (file, _) in list_files(dirs) {
            if let Some(checks) = self.removed.get(&pattern_of(&file))
                && !earlier.contains(&file)
            {
                self.lost.entry(file).or_default().extend(checks);
            }
        }
    }

    pub fn has_losses(&self) -> bool {
        !self.lost.is_empty()
    }

    /// Call it right before a final check begins.
    pub fn watch_check(&mut self, check: usize, dirs: &[StateDir]) {
        let lost = self
            .lost
            .iter()
            .filter(|(_, checks)| checks.contains(&check));
        self.check_reads = Some(FirstAccess::watch(lost.map(|(file, _)| file), dirs));
    }

    /// An overwritten file that the check has read, now that it has ended. A file that cannot be watched counts as read.
    pub fn take_read_file(&mut self) -> Option<PathBuf> {
        let mut reads = self.check_reads.take()?;
        let file = reads
            .unwatched
            .pop()
            .or_else(|| reads.read_files().pop_first());
        file.map(|(_, path)| path)
    }
}

/// A file's path without the words that vary between instances: PIDs, times and IDs.
fn pattern_of((dir, path): &FileId) -> (usize, String) {
    (*dir, without_numbers(&path.to_string_lossy()))
}

fn parent_of((dir, path): &FileId) -> FileId {
    (*dir, path.parent().unwrap_or(path).to_owned())
}

fn path_of((dir, path): &FileId, dirs: &[StateDir]) -> PathBuf {
    dirs[*dir].view.join(path)
}

/// The regular files, with their lengths. The most recent come first.
pub(super) fn list_files(dirs: &[StateDir]) -> Vec<(FileId, u64)> {
    let mut files = Vec::new();
    for (index, dir) in dirs.iter().enumerate() {
        for (path, version) in Listing::of([dir.written.clone()]).entries {
            if let Version::File {
                length, modified, ..
            } = version
                && let Ok(relative) = path.strip_prefix(&dir.written)
            {
                files.push((Reverse(modified), (index, relative.to_owned()), length));
            }
        }
    }
    files.sort();
    let recent = files.into_iter().take(MAX_FILES);
    recent.map(|(_, file, length)| (file, length)).collect()
}

/// The checksum of both ends of a file's first `length` bytes. `None` if the file is shorter.
fn checksum(path: &Path, length: u64) -> std::io::Result<Option<u32>> {
    // Opening a FIFO would block.
    if !fs::symlink_metadata(path)?.is_file() {
        return Ok(None);
    }
    let (file, size) = (File::open(path)?, length.min(SAMPLE_BYTES));
    let (mut sample, mut offsets) = (vec![0; size as usize], [0, length - size].into_iter());
    Ok(offsets.try_fold(0, |sum, offset| {
        file.read_exact_at(&mut sample, offset).ok()?;
        Some(crc32c::crc32c_append(sum, &sample))
    }))
}

/// Whether the lines from `offset` on repeat the first lines of a regular file, which differ from each other.
fn begins_again(path: &Path, offset: u64) -> bool {
    let first_lines = |offset| {
        let mut sample = vec![0; SAMPLE_BYTES as usize];
        let length = File::open(path).ok()?.read_at(&mut sample, offset).ok()?;
        let lines = sample[..length].split_inclusive(|byte| *byte == b'\n');
        Some(Vec::from_iter(
            lines.take(REPEATED_LINES).map(<[u8]>::to_vec),
        ))
    };
    offset > 0
        && first_lines(0).is_some_and(|lines| {
            BTreeSet::from_iter(&lines).len() == REPEATED_LINES
                && first_lines(offset) == Some(lines)
        })
}

/// Tells which files are read before they are changed. Each file has an inotify watch that fires only once.
#[derive(Debug)]
struct FirstAccess {
    inotify: Option<Inotify>,
    watched: BTreeMap<WatchDescriptor, FileId>,
    unwatched: Vec<FileId>,
}

/// Reading an empty file, or a mapped one, raises only the second event.
const READS: AddWatchFlags = AddWatchFlags::IN_ACCESS.union(AddWatchFlags::IN_CLOSE_NOWRITE);

impl FirstAccess {
    fn watch<'a>(files: impl Iterator<Item = &'a FileId>, dirs: &[StateDir]) -> FirstAccess {
        let inotify = Inotify::init(InitFlags::IN_CLOEXEC | InitFlags::IN_NONBLOCK).ok();
        let events = READS | AddWatchFlags::IN_MODIFY | AddWatchFlags::IN_ONESHOT;
        let (mut watched, mut unwatched) = (BTreeMap::new(), Vec::new());
        for file in files {
            let path = path_of(file, dirs);
            match inotify
                .as_ref()
                .map(|inotify| inotify.add_watch(&path, events))
            {
                Some(Ok(watch)) => drop(watched.insert(watch, file.clone())),
                _ if path.exists() => unwatched.push(file.clone()),
                _ => {}
            }
        }
        FirstAccess {
            inotify,
            watched,
            unwatched,
        }
    }

    fn read_files(&self) -> BTreeSet<FileId> {
        let events = std::iter::from_fn(|| self.inotify.as_ref()?.read_events().ok()).flatten();
        let reads = events.filter(|event| event.mask.intersects(READS));
        reads
            .filter_map(|event| self.watched.get(&event.wd).cloned())
            .collect()
    }
}
