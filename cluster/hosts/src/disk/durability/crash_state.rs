//! Draws one of the crash states that the rules allow.

use std::collections::BTreeSet;

use paxosctl_faults::host::UnsyncedPolicy;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::super::writeback_age::{JOURNAL_COMMIT_AGE, WRITEBACK_AGE};
use super::extents::Condition;
use super::pages::{Page, Pages};
use super::{
    ChangeSeq, DirtyFile, DurabilityModel, EntryKind, FileId, Loss, LostContents, PAGE, SECTOR,
    Writeback, pages,
};

/// Selects one possible state of the disk after a power loss.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CrashChoice {
    /// Seed for every choice between keeping and losing a change.
    pub seed: u64,
    /// Policy for unsynced data.
    pub keep: UnsyncedPolicy,
    /// Tears one lost page, if any has a write that spans several sectors.
    pub torn: bool,
    /// Number of journal entries (directory entries, lengths and holes) to lose, limited to those that may be lost.
    pub unnamed: Option<usize>,
    /// Pages, by file and byte offset, that keep their last write if the model permits it.
    pub spared: BTreeSet<(FileId, u64)>,
    /// Files are as long as they may be.
    pub long: bool,
}

impl CrashChoice {
    /// A crash state chosen by the seed alone.
    pub fn new(seed: u64, keep: UnsyncedPolicy) -> CrashChoice {
        CrashChoice {
            seed,
            keep,
            torn: false,
            unnamed: None,
            spared: BTreeSet::new(),
            long: false,
        }
    }
}

/// A [`CrashChoice`] with the controls that a search for common crash states needs.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Scenario {
    /// Decides how much of the journal survives, and the fate of pages.
    pub choice: CrashChoice,
    /// Keeps or loses adjacent dirty pages together, as ext4's writeback does, instead of one by one.
    pub by_extent: bool,
    /// These files keep all their data and length that the surviving journal allows.
    pub intact: BTreeSet<FileId>,
}

impl From<CrashChoice> for Scenario {
    fn from(choice: CrashChoice) -> Scenario {
        Scenario {
            choice,
            by_extent: false,
            intact: BTreeSet::new(),
        }
    }
}

/// A crash state that was drawn.
pub struct SampledState<'a> {
    model: &'a DurabilityModel,
    /// Number of journal entries that survive.
    kept_entries: usize,
    files: Vec<SampledFile>,
}

struct SampledFile {
    file: FileId,
    /// Without the changes that are durable in this state.
    contents: DirtyFile,
    pages: Pages,
    length: u64,
}

impl DurabilityModel {
    /// Returns the changes that a power loss would undo now.
    pub fn power_loss(&self, choice: &CrashChoice) -> Loss {
        self.sample(&choice.clone().into()).loss()
    }

    /// The state that a power loss leaves now.
    pub fn sample(&self, scenario: &Scenario) -> SampledState<'_> {
        let choice = &scenario.choice;
        let mut rng = ChaCha8Rng::seed_from_u64(choice.seed);
        let (until, kept_entries, written) = self.sample_journal(choice, &mut rng);
        let first_lost = self.first_lost(kept_entries);
        let keeps_some = choice.keep == UnsyncedPolicy::Any;
        let mut files = Vec::new();
        for (&file, contents) in &self.files {
            let written = Writeback::all(written.max(self.flushed(contents, until)));
            let mut contents = contents.clone();
            contents.commit(until, &written, &mut Vec::new());
            let (mut pages, length) = if scenario.by_extent {
                // A stream per file keeps its state when the minimizer changes that of another.
                let mut rng = ChaCha8Rng::seed_from_u64(choice.seed);
                rng.set_stream(file);
                contents.sample_by_extent(first_lost, &mut rng)
            } else {
                // Reservoir sampling: every version of a page is equally likely.
                let keeps = |page: &Page, _| keeps_some && rng.random_ratio(1, page.versions + 1);
                let pages = contents.dirty_pages(first_lost, keeps);
                (pages, contents.durable_length)
            };
            for (_, at) in choice.spared.range((file, 0)..=(file, u64::MAX)) {
                pages.entry(*at).and_modify(Page::keep);
            }
            if scenario.intact.contains(&file) {
                pages.values_mut().for_each(Page::keep);
            }
            files.push(SampledFile {
                file,
                contents,
                pages,
                length,
            });
        }
        if choice.torn {
            tear_page(&mut files, &mut rng);
        }
        for sampled in &mut files {
            if keeps_some && !scenario.by_extent {
                sampled.length = sampled.contents.sample_length(first_lost, &mut rng);
            }
            if choice.long || scenario.intact.contains(&sampled.file) {
                sampled.length = sampled.contents.length_before(first_lost);
            }
        }
        SampledState {
            model: self,
            kept_entries,
            files,
        }
    }

    /// Returns the change up to which the journal survives, how many entries that is, and the change up to which the data of
    /// all files survives.
    fn sample_journal(
        &self,
        choice: &CrashChoice,
        rng: &mut ChaCha8Rng,
    ) -> (ChangeSeq, usize, ChangeSeq) {
        let keep = choice.keep;
        let steps = self.files.values().flat_map(|contents| &contents.steps);
        let changes = steps.map(|step| step.change);
        let first = changes
            .chain(self.journal.iter().map(|entry| entry.change))
            .min();
        let first = first.unwrap_or(self.last + 1);
        // Changes covered by background writeback.
        let (old_names, old_contents) = match keep {
            UnsyncedPolicy::None => (0, 0),
            _ => (
                self.ages.last_older_than(JOURNAL_COMMIT_AGE),
                self.ages.last_older_than(WRITEBACK_AGE),
            ),
        };
        let entries = |until| (self.journal).partition_point(|entry| entry.change <= until);
        let (until, written) = match keep {
            UnsyncedPolicy::None => (0, 0),
            UnsyncedPolicy::Prefix => {
                let until = rng.random_range(old_contents.max(first - 1)..=self.last);
                (old_names.max(until), until)
            }
            // The journal commits in order, so a prefix survives.
            UnsyncedPolicy::Any => {
                match rng.random_range(entries(old_names)..=self.journal.len()) {
                    0 => (old_names, old_contents),
                    entries => (
                        old_names.max(self.journal[entries - 1].change),
                        old_contents,
                    ),
                }
            }
        };
        let (until, kept_entries) = match choice.unnamed {
            None => (until, entries(until)),
            Some(lost) => {
                let kept_entries = self
                    .journal
                    .len()
                    .saturating_sub(lost)
                    .max(entries(old_names));
                let last = kept_entries
                    .checked_sub(1)
                    .map(|last| self.journal[last].change);
                (last.unwrap_or(0).max(old_names), kept_entries)
            }
        };
        (until, kept_entries, written)
    }

    /// The first change of the journal that is lost if `kept_entries` entries survive.
    fn first_lost(&self, kept_entries: usize) -> ChangeSeq {
        let entry = self.journal.get(kept_entries);
        entry.map_or(ChangeSeq::MAX, |entry| entry.change)
    }
}

impl SampledState<'_> {
    /// Returns the changes to undo to reach this state.
    pub fn loss(&self) -> Loss {
        let lost = &self.model.journal[self.kept_entries..];
        let names = lost.iter().filter(|entry| entry.kind == EntryKind::Names);
        let files = self.files.iter().map(|sampled| {
            let (parts, length) = sampled.contents.undone(&sampled.pages, sampled.length);
            let lost = sampled.pages.iter().filter(|(_, page)| page.next.is_some());
            LostContents {
                file: sampled.file,
                parts,
                length,
                pages: lost.map(|(at, _)| *at).collect(),
            }
        });
        Loss {
            dir_changes: names.rev().map(|entry| entry.change).collect(),
            lost_entries: lost.len(),
            files: files.collect(),
        }
    }

    /// Returns the conditions under which ext4 leaves this state, unordered. Only files for which `has_name` is true
    /// count.
    pub fn conditions(&self, has_name: impl Fn(FileId) -> bool) -> Vec<Condition> {
        let model = self.model;
        let first_lost = model.first_lost(self.kept_entries);
        let old_contents = model.ages.last_older_than(WRITEBACK_AGE);
        let mut conditions = Vec::new();
        if first_lost <= model.ages.last_older_than(JOURNAL_COMMIT_AGE) {
            conditions.push(Condition::DelayedWriteback);
        }
        for sampled in self.files.iter().filter(|sampled| has_name(sampled.file)) {
            let (contents, pages) = (&sampled.contents, &sampled.pages);
            conditions.extend(contents.conditions(pages, sampled.length, first_lost));
            if pages.values().any(|page| page.torn > 0) {
                conditions.push(Condition::TornPage);
            }
            let Some(oldest) = pages.values().filter_map(|page| page.next).min() else {
                continue;
            };
            if oldest <= old_contents {
                conditions.push(Condition::DelayedWriteback);
            }
            // A commit that the program did not ask for recorded the extents of a replacing file ahead of its data.
            let overtaking = oldest.max(model.committed + 1)..first_lost;
            let mut flushes = contents.flushes.iter();
            if flushes.any(|flush| overtaking.contains(&flush.change)) {
                conditions.push(Condition::ConcurrentCommit);
            }
        }
        conditions
    }
}

impl DirtyFile {
    /// Draws the length of the file. Lengths are journaled, so they may be ahead of the data or behind it.
    fn sample_length(&self, first_lost: ChangeSeq, rng: &mut ChaCha8Rng) -> u64 {
        let mut length = self.durable_length;
        let appends = self.appends(first_lost);
        let count = rng.random_range(0..=appends.clone().count());
        for (number, append) in (1..).zip(appends.take(count)) {
            let range = pages(append);
            // Files grow by whole pages.
            let grown = match number == count {
                true => rng.random_range(0..=(range.end - range.start) / PAGE) * PAGE,
                false => range.end - range.start,
            };
            length = length.max((range.start + grown).min(append.end));
        }
        length
    }
}

/// Tears one of the lost pages at a sector boundary.
fn tear_page(all: &mut [SampledFile], rng: &mut ChaCha8Rng) {
    let mut count = 0;
    let mut torn = None;
    for (
        number,
        SampledFile {
            contents, pages, ..
        },
    ) in all.iter().enumerate()
    {
        for (at, page) in pages {
            let Some(next) = page.next else { continue };
            // The parts of one change are adjacent.
            let after = contents.steps.partition_point(|step| step.change <= next);
            let step = &contents.steps[after - 1];
            let (start, end) = (step.range.start.max(*at), step.range.end.min(at + PAGE));
            let sectors = start / SECTOR + 1..end.div_ceil(SECTOR);
            if !sectors.is_empty() {
                count += 1;
                if rng.random_ratio(1, count) {
                    torn = Some((number, *at, rng.random_range(sectors) * SECTOR));
                }
            }
        }
    }
    if let Some((number, at, until)) = torn
        && let Some(page) = all[number].pages.get_mut(&at)
    {
        page.torn = until;
    }
}
