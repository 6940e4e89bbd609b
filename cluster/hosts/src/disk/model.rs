//! Reference model for tests: the files that programs see, and a naive disk that copies everything at each fsync. Both
//! the durability model and the file system are checked against it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use std::time::Duration;

use paxosctl_faults::host::UnsyncedPolicy;

use super::durability::{
    ChangeSeq, CrashChoice, DurabilityModel, FileId, PAGE, Scenario, SyncScope, WHOLE_FILE,
};
use super::writeback_age::{JOURNAL_COMMIT_AGE, WRITEBACK_AGE};

/// A file's contents, one number for each half page.
pub type FileData = Vec<u8>;
pub const HALF_PAGE: u64 = PAGE / 2;

pub type Names = BTreeMap<&'static str, FileId>;

/// File contents by path.
pub type VisibleFiles = BTreeMap<&'static str, FileData>;

/// Directory entries and file contents.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tree {
    pub names: Names,
    pub texts: BTreeMap<FileId, FileData>,
}

impl Tree {
    /// The observable state: without unlinked files and file IDs.
    pub fn visible(&self) -> VisibleFiles {
        let text = |file| self.texts.get(file).cloned().unwrap_or_default();
        let names = self.names.iter();
        names.map(|(name, file)| (*name, text(file))).collect()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileOp {
    Create(&'static str),
    /// Writes half a page at this index.
    Write(&'static str, u64),
    /// Resizes to this many half pages.
    Resize(&'static str, u64),
    Rename(&'static str, &'static str),
    Remove(&'static str),
    Close(&'static str),
    Sync(&'static str),
    /// With `fdatasync`.
    SyncData(&'static str),
    /// Writes half a page at this index with `O_DSYNC`.
    WriteSynced(&'static str, u64),
    SyncDir,
    FailSync(&'static str),
    /// Writes half a page while an fsync of the file is in progress.
    SyncDuringWrite(&'static str, u64),
    /// Renames the file while its fsync is in progress.
    SyncDuringRename(&'static str, &'static str),
    /// Waits for the kernel's periodic journal commit.
    Wait,
    /// Waits for background writeback of everything.
    WaitLong,
}

impl FileOp {
    /// The file that must exist for this operation.
    pub fn required_file(self) -> Option<&'static str> {
        match self {
            FileOp::Create(_) | FileOp::SyncDir | FileOp::Wait | FileOp::WaitLong => None,
            FileOp::Write(name, _)
            | FileOp::Resize(name, _)
            | FileOp::Rename(name, _)
            | FileOp::Remove(name)
            | FileOp::Close(name)
            | FileOp::Sync(name)
            | FileOp::SyncData(name)
            | FileOp::WriteSynced(name, _)
            | FileOp::FailSync(name)
            | FileOp::SyncDuringWrite(name, _)
            | FileOp::SyncDuringRename(name, _) => Some(name),
        }
    }
}

/// Reference implementation of a disk, which copies everything that must survive.
#[derive(Debug, Clone, Default)]
pub struct ReferenceDisk {
    pub durable: Tree,
    /// Records with their sequence numbers.
    journal: Vec<(usize, Record)>,
    flushes: Vec<Flush>,
}

/// The contents of a replacing file. They become durable once its record is committed and the commit timer has fired.
#[derive(Debug, Clone)]
struct Flush {
    record: usize,
    file: FileId,
    text: FileData,
    is_old: bool,
}

#[derive(Debug, Clone)]
enum Record {
    Names(Names),
    Resize(FileId, usize),
    /// Blocks were allocated for the file up to this length.
    Longer(FileId, usize),
}

impl ReferenceDisk {
    /// Commits the journal up to a record.
    fn commit(&mut self, until: usize) {
        let written = self.journal.partition_point(|(number, _)| *number <= until);
        let written: Vec<(usize, Record)> = self.journal.drain(..written).collect();
        for (number, record) in written {
            match record {
                Record::Names(names) => self.durable.names = names,
                Record::Resize(file, to) => self.edit(file, number, |text| text.resize(to, 0)),
                Record::Longer(file, to) => {
                    self.edit(file, number, |text| text.resize(text.len().max(to), 0));
                }
            }
        }
        let open = self
            .journal
            .first()
            .map_or(usize::MAX, |(number, _)| *number);
        let is_durable = |flush: &mut Flush| flush.is_old && flush.record < open;
        for flush in self.flushes.extract_if(.., is_durable) {
            self.durable.texts.insert(flush.file, flush.text);
        }
    }

    /// Changes a file on the disk, and in the flushes that began before this record.
    fn edit(&mut self, file: FileId, record: usize, edit: impl Fn(&mut FileData)) {
        edit(self.durable.texts.entry(file).or_default());
        for flush in &mut self.flushes {
            if flush.file == file && flush.record < record {
                edit(&mut flush.text);
            }
        }
    }

    /// The commit timer fires after all flushes have completed.
    fn age(&mut self) {
        for flush in &mut self.flushes {
            flush.is_old = true;
        }
        self.commit(0);
    }

    /// Makes the current state durable.
    fn sync_all(&mut self, live: &Tree) {
        self.journal.clear();
        self.flushes.clear();
        self.durable = live.clone();
    }
}

/// Per-file state that determines the scope of the next fsync.
#[derive(Debug, Clone, Default)]
struct FileSyncState {
    /// The last record that `fsync` commits (`any`) and that `fdatasync` commits (`data`).
    any: usize,
    data: usize,
    /// Whether the file was empty and has only been written since.
    is_fresh: bool,
    /// Pages that have blocks on the disk.
    pages: BTreeSet<u64>,
}

/// An fsync in progress, and the data that it will make durable.
struct PendingSync {
    file: FileId,
    extent: SyncScope,
    text: FileData,
    until: usize,
}

/// The files that programs see, with the durability model and the data needed to undo changes.
#[derive(Debug, Default)]
pub struct Model {
    pub live: Tree,
    pub durability: DurabilityModel,
    pub texts_before: BTreeMap<ChangeSeq, (FileId, FileData)>,
    names_before: BTreeMap<ChangeSeq, Names>,
    pub renewed: BTreeSet<FileId>,
    files: FileId,
    records: usize,
    known: BTreeMap<FileId, FileSyncState>,
    pub now: Duration,
    /// The reference disk without background writeback.
    pub reference: ReferenceDisk,
    /// The reference disk with background writeback.
    aged: ReferenceDisk,
    /// For each point in time, the state that must survive if everything had been synced then.
    prefixes: Vec<ReferenceDisk>,
}

impl Model {
    pub fn from_steps(steps: &[FileOp]) -> Model {
        let mut model = Model::default();
        for step in steps {
            model.apply(*step);
        }
        model
    }

    /// Applies an operation. Returns false if it is not applicable.
    pub fn apply(&mut self, step: FileOp) -> bool {
        let is_done = self.change(step);
        if is_done {
            let mut now = self.reference.clone();
            now.sync_all(&self.live);
            self.prefixes.push(now);
        }
        is_done
    }

    fn for_each_reference(&mut self, mut update: impl FnMut(&mut ReferenceDisk)) {
        update(&mut self.reference);
        update(&mut self.aged);
        self.prefixes.iter_mut().for_each(update);
    }

    fn record(&mut self, record: Record) {
        self.records += 1;
        let number = self.records;
        self.for_each_reference(|reference| reference.journal.push((number, record.clone())));
    }

    fn name(&mut self, files: &[FileId], new: bool, change: impl FnOnce(&mut Names)) {
        let before = self.live.names.clone();
        change(&mut self.live.names);
        self.names_before
            .insert(self.durability.changed_metadata(files, new), before);
        self.record(Record::Names(self.live.names.clone()));
        for file in files {
            let known = self.known.entry(*file).or_default();
            known.any = self.records;
            if new {
                (known.data, known.is_fresh) = (self.records, true);
            }
        }
    }

    /// The file gets its blocks with the next commit (`auto_da_alloc`).
    fn replaced(&mut self, file: FileId) {
        let length = self.live.texts[&file].len();
        self.durability.replaced(file, length as u64 * HALF_PAGE);
        if length > 0 && self.known[&file].is_fresh {
            self.record(Record::Longer(file, length));
            let flush = Flush {
                record: self.records,
                file,
                text: self.live.texts[&file].clone(),
                is_old: false,
            };
            self.for_each_reference(|reference| reference.flushes.push(flush.clone()));
            self.known.entry(file).or_default().is_fresh = false;
        }
    }

    fn record_data_change(&mut self, file: FileId, is_fresh: bool) {
        let known = self.known.entry(file).or_default();
        (known.any, known.data, known.is_fresh) = (self.records, self.records, is_fresh);
    }

    fn begin_sync(&self, file: FileId, data_only: bool) -> PendingSync {
        let known = &self.known[&file];
        PendingSync {
            file,
            extent: self.durability.sync_scope(file, data_only),
            text: self.live.texts[&file].clone(),
            until: if data_only { known.data } else { known.any },
        }
    }

    fn end_sync(&mut self, syncing: PendingSync) {
        let PendingSync {
            file,
            extent,
            text,
            until,
        } = syncing;
        self.durability.synced(file, extent, &WHOLE_FILE);
        self.known.entry(file).or_default().is_fresh &= text.is_empty();
        self.for_each_reference(|reference| {
            reference.commit(until);
            reference.flushes.retain(|flush| flush.file != file);
            reference.durable.texts.insert(file, text.clone());
        });
    }

    /// Syncs only the page that contains this half page.
    fn sync_page(&mut self, file: FileId, half: u64) {
        let extent = self.durability.sync_scope(file, true);
        let part = half * HALF_PAGE..(half + 1) * HALF_PAGE;
        self.durability.synced(file, extent, &part);
        let text = self.live.texts[&file].clone();
        let known = self.known.entry(file).or_default();
        known.is_fresh = false;
        let until = known.data;
        let first = half as usize / 2 * 2;
        let page = first..text.len().min(first + 2);
        self.for_each_reference(|reference| {
            reference.commit(until);
            reference.edit(file, usize::MAX, |durable| {
                durable.resize(durable.len().max(page.end), 0);
                durable[page.clone()].copy_from_slice(&text[page.clone()]);
            });
        });
    }

    fn change(&mut self, step: FileOp) -> bool {
        let find = |name| self.live.names.get(name).copied();
        match step {
            FileOp::Create(name) => {
                if find(name).is_some() {
                    return false;
                }
                self.files += 1;
                self.live.texts.insert(self.files, FileData::new());
                let file = self.files;
                self.name(&[file], true, |names| {
                    names.insert(name, file);
                });
                return true;
            }
            FileOp::SyncDir => {
                let extent = self.durability.dir_sync_scope();
                self.durability.synced(0, extent, &WHOLE_FILE);
                let all = self.records;
                self.for_each_reference(|reference| reference.commit(all));
                return true;
            }
            FileOp::Wait | FileOp::WaitLong => {
                let (all, live) = (self.records, self.live.clone());
                let is_long = step == FileOp::WaitLong;
                self.now += Duration::from_secs(1);
                self.now += if is_long {
                    WRITEBACK_AGE
                } else {
                    JOURNAL_COMMIT_AGE
                };
                self.durability.set_time(self.now);
                self.for_each_reference(ReferenceDisk::age);
                if is_long {
                    self.aged.sync_all(&live);
                    self.prefixes.clear();
                } else {
                    self.aged.commit(all);
                    self.prefixes
                        .iter_mut()
                        .for_each(|reference| reference.commit(all));
                }
                return true;
            }
            _ => {}
        }
        let Some(file) = step.required_file().and_then(find) else {
            return false;
        };
        let text = self.live.texts.get_mut(&file).expect("a file has a text");
        let length = text.len() as u64 * HALF_PAGE;
        let before = text.clone();
        match step {
            FileOp::Write(_, at) | FileOp::WriteSynced(_, at) => {
                text.resize(text.len().max(at as usize + 1), 0);
                let known = self.known.entry(file).or_default();
                let is_new = known.pages.insert(at / 2);
                // Every write has a unique value.
                let range = at * HALF_PAGE..(at + 1) * HALF_PAGE;
                let change = self.durability.wrote(file, length, range, is_new);
                text[at as usize] = change as u8;
                self.texts_before.insert(change, (file, before));
                known.any = self.records;
                if is_new || (at + 1) * HALF_PAGE > length {
                    known.data = self.records;
                }
                if let FileOp::WriteSynced(..) = step {
                    self.sync_page(file, at);
                }
            }
            FileOp::Resize(_, to) => {
                text.resize(to as usize, 0);
                if to == 0 {
                    self.renewed.insert(file);
                }
                let known = self.known.entry(file).or_default();
                known.pages.retain(|page| page * 2 < to);
                if length != to * HALF_PAGE {
                    let change = self.durability.resized(file, length, to * HALF_PAGE);
                    self.texts_before.insert(change, (file, before));
                    self.record(Record::Resize(file, to as usize));
                    self.record_data_change(file, to == 0);
                }
            }
            FileOp::Rename(from, to) => {
                if from == to {
                    return false;
                }
                let over = find(to);
                if over.is_some() {
                    self.replaced(file);
                }
                self.name(&[file, over.unwrap_or(file)], false, |names| {
                    names.remove(from);
                    names.insert(to, file);
                });
            }
            FileOp::Remove(name) => self.name(&[file], false, |names| {
                names.remove(name);
            }),
            FileOp::Close(_) => {
                if !self.renewed.remove(&file) {
                    return false;
                }
                self.replaced(file);
            }
            FileOp::Sync(_) | FileOp::SyncData(_) => {
                let syncing = self.begin_sync(file, matches!(step, FileOp::SyncData(_)));
                self.end_sync(syncing);
            }
            FileOp::SyncDuringWrite(name, at) => {
                let syncing = self.begin_sync(file, false);
                self.change(FileOp::Write(name, at));
                self.end_sync(syncing);
            }
            FileOp::SyncDuringRename(from, to) => {
                let syncing = self.begin_sync(file, false);
                self.change(FileOp::Rename(from, to));
                self.end_sync(syncing);
            }
            FileOp::FailSync(_) => {
                let extent = self.durability.sync_scope(file, false);
                self.durability.sync_failed(file, extent, &WHOLE_FILE);
            }
            FileOp::Create(_) | FileOp::SyncDir | FileOp::Wait | FileOp::WaitLong => {}
        }
        true
    }

    pub fn lose(&self, seed: u64, keep: UnsyncedPolicy) -> Tree {
        self.choose(&CrashChoice::new(seed, keep).into())
    }

    fn choose(&self, scenario: &Scenario) -> Tree {
        let loss = self.durability.sample(scenario).loss();
        let mut tree = self.live.clone();
        for lost in loss.files {
            let text = tree.texts.get_mut(&lost.file).expect("a known file");
            text.resize(text.len().max((lost.length / HALF_PAGE) as usize), 0);
            for (change, range) in lost.parts {
                let (file, before) = &self.texts_before[&change];
                assert_eq!(*file, lost.file);
                for at in halves(&range, text.len()) {
                    text[at] = before.get(at).copied().unwrap_or_default();
                }
            }
            text.resize((lost.length / HALF_PAGE) as usize, 0);
        }
        for change in loss.dir_changes {
            tree.names = self.names_before[&change].clone();
        }
        tree
    }

    /// The states that a power loss may leave with `UnsyncedPolicy::None` or `UnsyncedPolicy::Prefix`.
    pub fn allowed(&self, keep: UnsyncedPolicy) -> BTreeSet<VisibleFiles> {
        match keep {
            UnsyncedPolicy::None => [self.reference.durable.visible()].into(),
            _ => {
                let moments = self.prefixes.iter().chain([&self.aged]);
                moments
                    .map(|reference| reference.durable.visible())
                    .collect()
            }
        }
    }

    /// Compares what a power loss leaves with what the rules allow.
    pub fn check(&self, seeds: Range<u64>) -> Result<(), String> {
        let (must, prefixes) = (
            self.allowed(UnsyncedPolicy::None),
            self.allowed(UnsyncedPolicy::Prefix),
        );
        let none = self.lose(0, UnsyncedPolicy::None).visible();
        if !must.contains(&none) {
            return Err(format!("kept {none:?}, but must have {must:?}"));
        }
        for seed in seeds {
            let prefix = self.lose(seed, UnsyncedPolicy::Prefix).visible();
            if !prefixes.contains(&prefix) {
                return Err(format!("{prefix:?} is of no moment: {prefixes:?}"));
            }
            self.check_any(&self.lose(seed, UnsyncedPolicy::Any))?;
            // Any subset of the optional losses must be valid too.
            let any = CrashChoice::new(seed, UnsyncedPolicy::Any);
            let loss = self.durability.power_loss(&any);
            let pages = loss.files.iter();
            let pages = pages.flat_map(|lost| lost.pages.iter().map(|at| (lost.file, *at)));
            let less = CrashChoice {
                unnamed: Some(seed as usize % (loss.lost_entries + 1)),
                spared: (pages.zip(0..))
                    .filter_map(|(page, bit)| (seed >> bit & 1 == 1).then_some(page))
                    .collect(),
                long: seed % 3 == 0,
                ..any
            };
            let mut less = Scenario::from(less);
            self.check_any(&self.choose(&less))?;
            less.by_extent = true;
            less.intact.insert(seed % 3);
            self.check_any(&self.choose(&less))?;
        }
        Ok(())
    }

    /// Checks that the directory entries are those of one point in time, and that each half page has its value of some
    /// point in time, neither older than what must survive.
    fn check_any(&self, any: &Tree) -> Result<(), String> {
        let mut moments = self.prefixes.iter().chain([&self.aged]);
        if !moments.any(|reference| reference.durable.names == any.names) {
            return Err(format!("names of no moment: {any:?}"));
        }
        for file in any.names.values() {
            let text = &any.texts[file];
            for (at, half) in text.iter().enumerate() {
                let mut moments = self.prefixes.iter().chain([&self.aged]);
                let had = |reference: &ReferenceDisk| {
                    let text = reference.durable.texts.get(file);
                    text.and_then(|text| text.get(at))
                        .copied()
                        .unwrap_or_default()
                };
                if !moments.any(|reference| had(reference) == *half) {
                    return Err(format!("{half} at {at} of {file} was never there: {any:?}"));
                }
            }
        }
        Ok(())
    }
}

fn halves(range: &Range<u64>, max: usize) -> Range<usize> {
    let end = usize::try_from(range.end / HALF_PAGE).unwrap_or(usize::MAX);
    (range.start / HALF_PAGE) as usize..end.min(max)
}
