//! The effect of writeback and journal commits on the unsynced changes of one file.

use std::ops::Range;

use super::{ChangeSeq, DataChange, DataChangeKind, DirtyFile, PAGE, WHOLE_FILE};

/// Writeback of a page range of a file, with all writes to it up to a change.
pub(super) struct Writeback {
    pub(super) until: ChangeSeq,
    pub(super) part: Range<u64>,
}

impl Writeback {
    pub(super) fn all(until: ChangeSeq) -> Writeback {
        Writeback {
            until,
            part: WHOLE_FILE,
        }
    }

    /// Whether the writeback includes this write, which must not straddle the range's boundaries.
    pub(super) fn covers(&self, step: &DataChange) -> bool {
        matches!(step.kind, DataChangeKind::Written { .. })
            && step.change <= self.until
            && self.part.contains(&step.range.start)
    }
}

impl DirtyFile {
    /// Splits writes at the boundaries of `part`.
    pub(super) fn split(&mut self, part: &Range<u64>) {
        for step in std::mem::take(&mut self.steps) {
            if !matches!(step.kind, DataChangeKind::Written { .. }) {
                self.steps.push(step);
                continue;
            }
            let Range { start, end } = step.range;
            let [from, to] = [part.start, part.end].map(|edge| edge.clamp(start, end));
            let parts = [start..from, from..to, to..end].into_iter();
            let parts = parts.filter(|range| !range.is_empty());
            (self.steps).extend(parts.map(|range| DataChange {
                range,
                ..step.clone()
            }));
        }
    }

    /// The file's length as programs saw it after this change.
    pub(super) fn length_at(&self, change: ChangeSeq) -> u64 {
        let steps = self.steps.iter().take_while(|step| step.change <= change);
        steps.fold(self.durable_length, |length, step| match step.kind {
            DataChangeKind::Written { .. } | DataChangeKind::Failed => length.max(step.range.end),
            DataChangeKind::Truncated { length: cut } => cut.unwrap_or(length),
            DataChangeKind::Reserved { to } => length.max(to),
        })
    }

    /// Applies a journal commit up to `until` and a writeback. Adds the changes that became durable to `durable`.
    pub(super) fn commit(
        &mut self,
        until: ChangeSeq,
        written: &Writeback,
        durable: &mut Vec<ChangeSeq>,
    ) {
        let before: Vec<ChangeSeq> = self.steps.iter().map(|step| step.change).collect();
        let length = self.length_at(written.until);
        let mut left: Vec<DataChange> = Vec::new();
        for step in std::mem::take(&mut self.steps) {
            match step.kind {
                DataChangeKind::Written { .. } if written.covers(&step) => {
                    // Pages are written whole, including data whose earlier writeback failed.
                    let written = pages(&step.range);
                    self.durable_length = self.durable_length.max(written.end.min(length));
                    left = subtract_range(left, &written);
                }
                DataChangeKind::Truncated { length } if step.change <= until => {
                    self.durable_length = length.unwrap_or(self.durable_length);
                    left = subtract_range(left, &step.range);
                }
                DataChangeKind::Reserved { to } if step.change <= until => {
                    self.durable_length = self.durable_length.max(to);
                }
                _ => left.push(step),
            }
        }
        self.steps = left;
        let oldest = self
            .steps
            .first()
            .map_or(ChangeSeq::MAX, |step| step.change);
        self.flushes.retain(|flush| flush.change >= oldest);
        let mut still = self.steps.iter().map(|step| step.change).peekable();
        for change in before {
            while still.next_if(|still| *still < change).is_some() {}
            if still.peek() != Some(&change) && durable.last() != Some(&change) {
                durable.push(change);
            }
        }
    }
}

/// Removes from these writes a range that a later change has made durable.
pub(super) fn subtract_range(steps: Vec<DataChange>, range: &Range<u64>) -> Vec<DataChange> {
    let parts = |step: DataChange| {
        if matches!(
            step.kind,
            DataChangeKind::Truncated { .. } | DataChangeKind::Reserved { .. }
        ) {
            return [Some(step), None];
        }
        let before = step.range.start..step.range.end.min(range.start);
        let after = step.range.start.max(range.end)..step.range.end;
        [before, after].map(|range| {
            (!range.is_empty()).then(|| DataChange {
                range,
                ..step.clone()
            })
        })
    };
    steps.into_iter().flat_map(parts).flatten().collect()
}

/// Expands a byte range to page boundaries.
pub(super) fn pages(range: &Range<u64>) -> Range<u64> {
    if range.is_empty() {
        return 0..0;
    }
    let end = range.end.checked_next_multiple_of(PAGE);
    range.start / PAGE * PAGE..end.unwrap_or(u64::MAX)
}
