//! Records all changes to a disk, and replays them to build the crash states of any point in time.
//!
//! A replay loses what the live disk would have lost at the same point, because both apply the same operations to a
//! [`DurabilityModel`].

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use paxosctl_faults::host::UnsyncedPolicy;
use serde::{Deserialize, Serialize};

use super::durability::{
    ChangeSeq, Condition, CrashChoice, DurabilityModel, FileId, OpLog, RecordedOp, Scenario,
    rarest_first,
};
use super::filesystem::{FileSystem, Undo};
use super::snapshot::{DiskSnapshot, File, SavedRange};

/// Maximum number of bytes written during a recording, which is kept in memory.
const MAX_RECORDED_BYTES: u64 = 1 << 30;

/// The sequence of changes that programs made to a disk.
///
/// Returned by [`Disk::recorded`](super::Disk::recorded).
#[derive(Debug, Serialize, Deserialize)]
pub struct Recording {
    start: DiskSnapshot,
    story: OpLog,
    made: BTreeMap<ChangeSeq, RecordedChange>,
}

/// The payload of a change, which the durability model does not track.
#[derive(Debug, Serialize, Deserialize)]
enum RecordedChange {
    /// The data of a write.
    Bytes(Vec<u8>),
    New {
        path: PathBuf,
        file: FileId,
        is: File,
    },
    Removed {
        path: PathBuf,
        file: FileId,
    },
    Moved {
        from: PathBuf,
        to: PathBuf,
        over: Option<FileId>,
    },
    Swapped(PathBuf, PathBuf),
    Mode {
        path: PathBuf,
        before: u32,
        after: u32,
    },
}

/// A recording in progress.
#[derive(Debug)]
pub(super) struct Recorder {
    start: DiskSnapshot,
    made: BTreeMap<ChangeSeq, RecordedChange>,
    bytes: u64,
}

impl FileSystem {
    /// Starts recording. The current contents become durable.
    pub fn record(&mut self) -> io::Result<()> {
        self.sync_all();
        let number = |found: &fs::Metadata| self.inodes.inode_number(found);
        let start = DiskSnapshot::read(self.inodes.live(), &number)?;
        self.recorder = Some(Recorder {
            start,
            made: BTreeMap::new(),
            bytes: 0,
        });
        self.durability.start_recording();
        Ok(())
    }

    /// Stops recording and returns the result.
    pub fn recorded(&mut self) -> io::Result<Recording> {
        let (Some(recorder), Some(story)) = (self.recorder.take(), self.durability.take_log())
        else {
            let text = "nothing was recorded, or all files have been replaced since";
            return Err(io::Error::new(io::ErrorKind::NotFound, text));
        };
        if recorder.bytes > MAX_RECORDED_BYTES {
            let text = "more than 1 GiB was written while the disk was being recorded";
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, text));
        }
        Ok(Recording {
            start: recorder.start,
            story,
            made: recorder.made,
        })
    }

    /// Records a metadata change, derived from its undo record.
    pub(super) fn record_metadata(&mut self, change: ChangeSeq, undo: &Undo) {
        let Some(recorder) = &mut self.recorder else {
            return;
        };
        let root = self.inodes.live();
        let inner = |path: &Path| path.strip_prefix(root).unwrap_or(path).to_owned();
        let made = match undo {
            Undo::Made { path, node } => {
                let found = fs::symlink_metadata(path).and_then(|found| File::new(path, &found));
                RecordedChange::New {
                    path: inner(path),
                    file: *node,
                    is: found.unwrap_or_default(),
                }
            }
            Undo::Removed { path, node } => RecordedChange::Removed {
                path: inner(path),
                file: *node,
            },
            Undo::Moved { from, to, over } => RecordedChange::Moved {
                from: inner(from),
                to: inner(to),
                over: *over,
            },
            Undo::Swapped(one, other) => RecordedChange::Swapped(inner(one), inner(other)),
            Undo::Mode { path, mode } => {
                let found = fs::symlink_metadata(path).and_then(|found| File::new(path, &found));
                RecordedChange::Mode {
                    path: inner(path),
                    before: mode & 0o7777,
                    after: found.map_or(*mode, |found| found.mode),
                }
            }
            // Xattrs are not recorded.
            Undo::Xattr { .. } | Undo::Contents { .. } => return,
        };
        recorder.made.insert(change, made);
    }

    /// Records a possibly short write by reading the range back.
    pub(super) fn record_write(
        &mut self,
        change: ChangeSeq,
        node: u64,
        offset: u64,
        length: usize,
    ) {
        let Some(recorder) = &mut self.recorder else {
            return;
        };
        recorder.bytes += length as u64;
        if recorder.bytes > MAX_RECORDED_BYTES {
            recorder.made.clear();
            return;
        }
        let mut bytes = vec![0; length];
        let file = self.inodes.file(node, false);
        let read = file.map(|file| file.read_at(&mut bytes, offset).unwrap_or(0));
        bytes.truncate(read.unwrap_or(0));
        recorder.made.insert(change, RecordedChange::Bytes(bytes));
    }
}

/// Magic bytes of a serialized recording, with the format version.
const MAGIC: &[u8] = b"paxosctl disk 1\n";

impl Recording {
    /// Serializes the recording, for [`Recording::read`].
    ///
    /// # Errors
    /// Writing fails, or a file name is not valid UTF-8.
    pub fn write(&self, to: &mut impl Write) -> io::Result<()> {
        to.write_all(MAGIC)?;
        to.write_all(&postcard::to_vec(self).map_err(io::Error::other)?)
    }

    /// Deserializes a recording.
    ///
    /// # Errors
    /// The bytes are not a recording, or are truncated.
    pub fn read(bytes: &[u8]) -> io::Result<Recording> {
        let invalid = |reason: String| io::Error::new(io::ErrorKind::InvalidData, reason);
        let saved = bytes.strip_prefix(MAGIC);
        let saved = saved
            .ok_or_else(|| invalid("not a disk recording, or one from a later version".into()))?;
        postcard::from_bytes(saved).map_err(|error| invalid(error.to_string()))
    }

    /// Starts a replay at the state before the first change.
    pub fn replay(&self) -> Replay<'_> {
        Replay {
            recording: self,
            done: 0,
            account: DurabilityModel::starting_after(self.story.begins_after),
            files: self.start.clone(),
            before: BTreeMap::new(),
        }
    }
}

/// The state of a recorded disk at one point in time.
#[derive(Debug)]
pub struct Replay<'a> {
    recording: &'a Recording,
    /// Number of operations replayed.
    done: usize,
    account: DurabilityModel,
    files: DiskSnapshot,
    /// Undo data: the contents that unsynced changes overwrote.
    before: BTreeMap<ChangeSeq, SavedRange>,
}

impl Replay<'_> {
    /// Monotonic time of the next change or fsync. `None` at the end.
    pub fn next_at(&self) -> Option<Duration> {
        let next = self.recording.story.told.get(self.done);
        next.map(|(at, _)| *at)
    }

    /// Whether an fsync comes next, which makes this the last point at which its data can be lost.
    pub fn is_before_sync(&self) -> bool {
        let next = self.recording.story.told.get(self.done);
        matches!(
            next,
            Some((_, RecordedOp::Synced { .. } | RecordedOp::Committed { .. }))
        )
    }

    /// Replays the next change or fsync, and returns its monotonic time. `None` at the end.
    pub fn advance(&mut self) -> Option<Duration> {
        let story = &self.recording.story;
        let Some((at, op)) = story.told.get(self.done) else {
            self.account.set_time(story.end);
            return None;
        };
        self.done += 1;
        self.account.set_time(*at);
        let last = self.account.last();
        let durable = self.account.apply(op);
        let change = self.account.last();
        if change != last {
            self.apply_change(change, op);
        }
        if let RecordedOp::Forgot { file } = op {
            self.files.forget(*file);
        }
        match op {
            RecordedOp::Settled => self.before.clear(),
            _ => durable
                .iter()
                .for_each(|change| drop(self.before.remove(change))),
        }
        Some(*at)
    }

    fn apply_change(&mut self, change: ChangeSeq, op: &RecordedOp) {
        let made = self.recording.made.get(&change);
        let (file, range) = match op {
            RecordedOp::Wrote { file, range, .. } | RecordedOp::Cleared { file, range, .. } => {
                (*file, range.clone())
            }
            RecordedOp::Resized { file, to, .. } => (*file, *to..u64::MAX),
            _ => return made.into_iter().for_each(|made| self.files.apply(made)),
        };
        let before = self.files.change(file, |contents| {
            let before = contents.part(&range);
            match (op, made) {
                (RecordedOp::Wrote { .. }, Some(RecordedChange::Bytes(bytes))) => {
                    contents.write(range.start, bytes)
                }
                (RecordedOp::Resized { to, .. }, _) => contents.resize(*to),
                (RecordedOp::Cleared { to, .. }, _) => {
                    contents.clear(&range);
                    contents.resize(*to);
                }
                _ => {}
            }
            before
        });
        self.before.insert(change, before);
    }

    /// The disk's contents if nothing is lost, as after a process crash.
    pub fn files(&self) -> &DiskSnapshot {
        &self.files
    }

    /// A crash state of this point in time: the one that [`Disk::lose_unsynced`](super::Disk::lose_unsynced) leaves with the same
    /// arguments.
    pub fn lose(&self, seed: u64, keep: UnsyncedPolicy, torn: bool) -> DiskSnapshot {
        self.choose(&CrashChoice {
            torn,
            ..CrashChoice::new(seed, keep)
        })
        .0
    }

    /// Builds the given crash state. Also returns the losses in it that are optional.
    pub fn choose(&self, choice: &CrashChoice) -> (DiskSnapshot, OptionalLoss) {
        let state = self.crash(&choice.clone().into());
        (state.files, state.spare)
    }

    /// The state that a power loss at this moment leaves in a scenario.
    pub fn crash(&self, scenario: &Scenario) -> CrashState {
        let draw = self.account.sample(scenario);
        let loss = draw.loss();
        let mut left = self.files.clone();
        for lost in loss.files.iter().filter(|lost| self.files.has(lost.file)) {
            left.change(lost.file, |contents| {
                contents.resize(lost.length);
                for (change, range) in &lost.parts {
                    if let Some(before) = self.before.get(change) {
                        contents.restore(before, range);
                    }
                }
            });
        }
        for change in &loss.dir_changes {
            if let Some(made) = self.recording.made.get(change) {
                left.undo(made);
            }
        }
        let pages = loss.files.iter();
        let pages = pages.flat_map(|lost| lost.pages.iter().map(|at| (lost.file, *at)));
        let spare = OptionalLoss {
            pages: pages.collect(),
            unnamed: loss.lost_entries,
        };
        let named: BTreeSet<FileId> = left.names().map(|(_, file)| file).collect();
        CrashState {
            conditions: rarest_first(draw.conditions(|file| named.contains(&file))),
            files: left,
            spare,
        }
    }
}

/// The state of a recorded disk after a power loss.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct CrashState {
    /// The contents of the disk.
    pub files: DiskSnapshot,
    /// Changes that are lost although they could have survived.
    pub spare: OptionalLoss,
    /// Conditions under which real ext4 leaves this state, the rarest first. Empty if an idle disk is enough. Of two
    /// states, the one with the smaller list is the more common.
    pub conditions: Vec<Condition>,
}

/// Changes that a power loss undid but could have kept, for building a [`CrashChoice`] that loses less.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OptionalLoss {
    /// Pages, by file ID and byte offset.
    pub pages: Vec<(u64, u64)>,
    /// Number of journal entries (directory entries, lengths and holes).
    pub unnamed: usize,
}

impl DiskSnapshot {
    fn apply(&mut self, made: &RecordedChange) {
        match made {
            RecordedChange::New { path, file, is } => {
                self.insert(path.clone(), *file, is.clone());
                // An `O_TMPFILE` file is known only from its writes so far, so it has no mode yet.
                self.set_mode(path, is.mode);
            }
            RecordedChange::Removed { path, .. } => self.unlink(path),
            RecordedChange::Moved { from, to, .. } => self.rename(from, to),
            RecordedChange::Swapped(one, other) => self.swap(one, other),
            RecordedChange::Mode { path, after, .. } => self.set_mode(path, *after),
            RecordedChange::Bytes(_) => {}
        }
    }

    fn undo(&mut self, made: &RecordedChange) {
        match made {
            RecordedChange::New { path, .. } => self.unlink(path),
            RecordedChange::Removed { path, file } => self.name(path, *file),
            RecordedChange::Moved { from, to, over } => {
                self.rename(to, from);
                if let Some(over) = over {
                    self.name(to, *over);
                }
            }
            RecordedChange::Swapped(one, other) => self.swap(one, other),
            RecordedChange::Mode { path, before, .. } => self.set_mode(path, *before),
            RecordedChange::Bytes(_) => {}
        }
    }
}
