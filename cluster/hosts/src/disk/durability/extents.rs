//! Crash states at the granularity of ext4's writeback, and the conditions under which ext4 leaves a given state.
//!
//! The model lets every dirty page be kept or lost on its own. Real ext4 is coarser:
//!
//! - Writeback covers a whole file, and adjacent dirty pages form one request. Splitting a request takes a device that
//!   tears it.
//! - New blocks are unwritten extents, which read as zeros until the whole request has completed and the journal has
//!   recorded that.
//! - `fsync` waits for the data before it commits the journal. A length that is ahead of the data therefore takes a commit
//!   from elsewhere before the writes complete.
//!
//! `tests/hosts/ext4.rs` compares these rules with real ext4.

use std::ops::Range;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::pages::{Page, Pages};
use super::{ChangeSeq, DataChange, DataChangeKind, DirtyFile, PAGE, pages};

/// A condition, besides the power loss itself, that ext4 needs to leave a crash state. Ordered from the most common to
/// the rarest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Condition {
    /// The journal is committed while data is dirty or in flight, by another `fsync` or by the commit timer.
    ConcurrentCommit,
    /// The device persists only some pages of one write request.
    TornWrite,
    /// Background writeback of a file runs between two writes to it.
    EarlyWriteback,
    /// Only some pages of a newly allocated extent are persisted.
    PartialExtent,
    /// Changes stay in memory for longer than Linux allows by default.
    DelayedWriteback,
    /// The device persists only some sectors of one page.
    TornPage,
}

/// Sorts conditions, the rarest first. Such lists compare by how rare their states are.
pub(in crate::disk) fn rarest_first(mut conditions: Vec<Condition>) -> Vec<Condition> {
    conditions.sort_unstable_by(|a, b| b.cmp(a));
    conditions.dedup();
    conditions
}

/// Adjacent dirty pages, which writeback submits as one request.
struct Request {
    offsets: Vec<u64>,
    /// Whether the pages have no blocks yet.
    is_new: bool,
}

/// The requests that write the pages below `length` which changed after `baseline`.
fn requests(pages: &Pages, length: u64, baseline: ChangeSeq) -> Vec<Request> {
    let mut requests: Vec<Request> = Vec::new();
    let dirty = pages.range(..length);
    for (&offset, page) in dirty.filter(|(_, page)| page.last > baseline) {
        let is_new = page.is_new_after(baseline);
        match requests.last_mut() {
            Some(last)
                if last.is_new == is_new
                    && last.offsets.last().is_some_and(|end| end + PAGE == offset) =>
            {
                last.offsets.push(offset);
            }
            _ => requests.push(Request {
                offsets: vec![offset],
                is_new,
            }),
        }
    }
    requests
}

/// Progress of a file's writeback when the power fails.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WritebackStage {
    NotStarted,
    InFlight,
    /// In flight, and overtaken by a journal commit.
    Overtaken,
    Durable,
}

impl DirtyFile {
    /// Draws a state in which every request is kept or lost as a whole. Returns the pages and the length of the file.
    pub(super) fn sample_by_extent(
        &self,
        first_lost: ChangeSeq,
        rng: &mut ChaCha8Rng,
    ) -> (Pages, u64) {
        // An earlier writeback made everything up to the baseline durable.
        let earlier = self.steps.partition_point(|step| step.change < first_lost);
        let baseline = match earlier > 0 && rng.random_ratio(1, 3) {
            true => self.steps[rng.random_range(0..earlier)].change,
            false => 0,
        };
        let mut pages = self.dirty_pages(first_lost, |_, change| change <= baseline);
        let stages = [
            WritebackStage::NotStarted,
            WritebackStage::InFlight,
            WritebackStage::Overtaken,
            WritebackStage::Durable,
        ];
        let stage = stages[rng.random_range(0..stages.len())];
        for request in requests(&pages, u64::MAX, baseline) {
            let is_kept = match (stage, request.is_new) {
                (WritebackStage::NotStarted, _) | (WritebackStage::InFlight, true) => false,
                (WritebackStage::InFlight | WritebackStage::Overtaken, false) => {
                    rng.random_ratio(1, 2)
                }
                (WritebackStage::Overtaken, true) => rng.random_ratio(1, 4),
                (WritebackStage::Durable, _) => true,
            };
            for offset in request.offsets.iter().filter(|_| is_kept) {
                pages.entry(*offset).and_modify(Page::keep);
            }
        }
        let old = self.length_before(first_lost.min(baseline + 1));
        let new = self.length_before(first_lost);
        let length = match stage {
            WritebackStage::NotStarted | WritebackStage::InFlight => old,
            // An append to the last block extends the length at once; the rest waits for its allocation.
            WritebackStage::Overtaken if rng.random_ratio(1, 3) => {
                new.min(old.next_multiple_of(PAGE))
            }
            WritebackStage::Overtaken | WritebackStage::Durable => new,
        };
        (pages, length)
    }

    /// The most common conditions under which ext4 leaves the file with these pages and this length.
    pub(super) fn conditions(
        &self,
        surviving: &Pages,
        length: u64,
        first_lost: ChangeSeq,
    ) -> Vec<Condition> {
        let writes = self.steps.iter();
        let writes = writes.filter(|step| matches!(step.kind, DataChangeKind::Written { .. }));
        let intact = writes.take_while(|step| {
            let mut pages = surviving.range(pages(&step.range));
            step.range.end <= length && pages.all(|(_, page)| page.kept >= step.change)
        });
        let direct = self.conditions_after(0, surviving, length, first_lost);
        match intact.filter(|step| self.ends_a_call(step)).last() {
            Some(step) => {
                direct.min(self.conditions_after(step.change, surviving, length, first_lost))
            }
            None => direct,
        }
    }

    /// Whether a write is likely to be the end of a system call. FUSE splits one call into several requests at page
    /// boundaries, and the first of them ends with its first page if that is not cached.
    fn ends_a_call(&self, step: &DataChange) -> bool {
        let Range { start, end } = step.range;
        let next = self
            .steps
            .partition_point(|next| next.change <= step.change);
        let is_continued = (self.steps.get(next))
            .is_some_and(|next| next.change == step.change + 1 && next.range.start == end);
        !(is_continued && start % PAGE != 0 && end == start.next_multiple_of(PAGE))
    }

    /// The conditions if an earlier writeback made everything up to `baseline` durable.
    fn conditions_after(
        &self,
        baseline: ChangeSeq,
        pages: &Pages,
        length: u64,
        first_lost: ChangeSeq,
    ) -> Vec<Condition> {
        let mut conditions = Vec::new();
        if baseline > 0 {
            conditions.push(Condition::EarlyWriteback);
        }
        let has_grown = length > self.length_before(first_lost.min(baseline + 1));
        let is_short = length < self.length_before(first_lost);
        let (mut is_committed, mut is_incomplete) = (has_grown, is_short);
        for request in requests(pages, length, baseline) {
            let all = request.offsets.iter().map(|offset| &pages[offset]);
            let written = all.clone().filter(|page| page.kept > baseline);
            let count = written.clone().count();
            if written.clone().any(|page| page.kept < page.last) {
                conditions.push(Condition::EarlyWriteback);
            }
            if 0 < count && count < request.offsets.len() {
                conditions.push(match request.is_new {
                    true => Condition::PartialExtent,
                    false => Condition::TornWrite,
                });
            }
            is_committed |= request.is_new && count > 0;
            is_incomplete |= all.clone().any(|page| page.next.is_some());
        }
        if is_committed && is_incomplete {
            conditions.push(Condition::ConcurrentCommit);
        }
        let last_page = pages.range(..length).next_back();
        if has_grown && is_short && last_page.is_some_and(|(_, page)| page.is_new_after(baseline)) {
            let mut ending_here = self.steps.iter().filter(|step| step.range.end == length);
            conditions.push(match ending_here.any(|step| self.ends_a_call(step)) {
                true => Condition::EarlyWriteback,
                false => Condition::PartialExtent,
            });
        }
        rarest_first(conditions)
    }
}
