//! Lookups by binary search, so that the time to check a run is not quadratic in its number of faults.

use std::ops::Range;

use paxosctl_judge::OrderBy;

/// Items that each cover a closed interval, sorted by its start. The intervals may overlap.
#[derive(Debug)]
pub(crate) struct IntervalIndex<T> {
    items: Vec<T>,
    /// For each item, its start and the latest end of all items up to it. Both ascend.
    bounds: Vec<(u64, u64)>,
}

impl<T> IntervalIndex<T> {
    /// Items with equal starts keep their order.
    pub fn new(mut items: Vec<T>, interval: impl Fn(&T) -> (u64, u64)) -> Self {
        items.order_by(|item| interval(item).0);
        let bounds = items.iter().map(interval).scan(0, |latest, (start, end)| {
            *latest = end.max(*latest);
            Some((start, *latest))
        });
        let bounds = bounds.collect();
        IntervalIndex { items, bounds }
    }

    /// The items from the first that overlaps `from..=to` to the last that starts by `to`. The result includes every
    /// overlapping item, and may include others that a longer item encloses.
    pub fn candidates(&self, from: u64, to: u64) -> &[T] {
        let end = self.bounds.partition_point(|&(start, _)| start <= to);
        let first = self.bounds[..end].partition_point(|&(_, latest)| latest < from);
        &self.items[first..end]
    }
}

impl<T> Default for IntervalIndex<T> {
    fn default() -> Self {
        IntervalIndex::new(Vec::new(), |_| (0, 0))
    }
}

/// The items whose key is in `range`. They must be sorted by that key.
pub(crate) fn in_range<T>(sorted: &[T], range: Range<u64>, key: impl Fn(&T) -> u64) -> &[T] {
    let below = &sorted[..sorted.partition_point(|item| key(item) < range.end)];
    &below[below.partition_point(|item| key(item) < range.start)..]
}
