//! Compares the error rate of a load with its own earlier rate.
//!
//! A load whose rate has risen is resumed, and a cumulative sum (CUSUM) decides when the rate is back: each operation adds its error,
//! 0 or 1, less the rate halfway between the earlier one and the limit. The sum of a healthy load falls to zero within a few operations,
//! and that of a load beyond the limit almost never does.

use crate::saved::record::ErrorCount;

/// The number of operations at the end of the traffic whose rate counts.
const LAST_OPERATIONS: usize = 40;
/// Without operations before a fault, the earlier rate is that of the first part in this many.
const EARLY_ONE_IN: usize = 4;
/// The sum when the load is resumed, and its upper bound.
const INITIAL_SUM: f64 = 1.5;
const MAX_SUM: f64 = 4.0;
/// The number of successes that take the initial sum to zero.
pub const FIRST_OPERATIONS: u32 = 16;

/// The server of an operation, by its index if it is known, and whether the operation writes.
pub type Route = (Option<u16>, bool);

/// The outcomes of one load.
#[derive(Debug, Default)]
pub struct LoadErrors {
    /// Each operation, with whether it ended in an error.
    operations: Vec<(Route, bool)>,
    /// The number of operations before the first fault, and before the load was resumed.
    earlier_len: Option<usize>,
    before_resumption: Option<usize>,
    pub last_error: Option<String>,
    /// Whether the server of that error is known.
    pub(super) names_server: bool,
}

impl LoadErrors {
    /// A load that continues this one: its earlier rate is ours. A load that starts beside it, before a fault, measures its own.
    pub(super) fn successor(&self) -> LoadErrors {
        if self.earlier_len.is_none() && self.operations.len() < LAST_OPERATIONS {
            return LoadErrors::default();
        }
        LoadErrors {
            operations: self.operations[..self.earlier_len()].to_vec(),
            earlier_len: Some(self.earlier_len()),
            ..LoadErrors::default()
        }
    }

    pub(super) fn was_resumed(&self) -> bool {
        self.before_resumption.is_some()
    }

    fn earlier_len(&self) -> usize {
        (self.earlier_len.filter(|count| *count > 0)).unwrap_or(self.traffic_len() / EARLY_ONE_IN)
    }

    /// `has_faulted` says whether a fault has been injected.
    pub fn record(&mut self, route: Route, is_error: bool, has_faulted: bool) {
        if has_faulted && self.before_resumption.is_none() {
            self.earlier_len.get_or_insert(self.operations.len());
        }
        self.operations.push((route, is_error));
    }

    /// Whether each of the operations in this range ended in an error, for the routes that `is_due`.
    fn errors(
        &self,
        range: std::ops::Range<usize>,
        is_due: &impl Fn(Route) -> bool,
    ) -> impl DoubleEndedIterator<Item = bool> {
        let due = self.operations[range].iter().filter(|it| is_due(it.0));
        due.map(|(_, is_error)| *is_error)
    }

    fn traffic_len(&self) -> usize {
        self.before_resumption.unwrap_or(self.operations.len())
    }

    pub fn earlier(&self, is_due: &impl Fn(Route) -> bool) -> ErrorCount {
        self.errors(0..self.earlier_len(), is_due).collect()
    }

    /// Whether the traffic ended with a rate beyond the limit.
    pub(super) fn has_risen(&self, is_due: &impl Fn(Route) -> bool) -> bool {
        let (earlier, last) = (
            self.earlier(is_due),
            self.errors(0..self.traffic_len(), is_due),
        );
        earlier.operations > 0
            && ErrorCount::from_iter(last.rev().take(LAST_OPERATIONS)).exceeds(earlier)
    }

    pub fn resume(&mut self, is_due: &impl Fn(Route) -> bool) -> CumulativeSum {
        self.before_resumption = Some(self.operations.len());
        CumulativeSum::new(self.earlier(is_due).rate())
    }

    /// The second half of the operations since the load was resumed.
    pub fn latest(&self, is_due: &impl Fn(Route) -> bool) -> ErrorCount {
        let end = self.operations.len();
        self.errors(self.traffic_len().midpoint(end)..end, is_due)
            .collect()
    }
}

#[derive(Debug)]
pub struct CumulativeSum {
    sum: f64,
    drift: f64,
}

impl CumulativeSum {
    pub fn new(earlier_rate: f64) -> CumulativeSum {
        CumulativeSum {
            sum: INITIAL_SUM,
            drift: earlier_rate + ErrorCount::MAX_RISE / 2.0,
        }
    }

    /// Adds an operation, and returns whether the rate is back.
    pub fn add(&mut self, is_error: bool) -> bool {
        self.sum = (self.sum + f64::from(is_error) - self.drift).min(MAX_SUM);
        self.sum <= 0.0
    }
}

#[cfg(test)]
mod tests {
    use rand_chacha::ChaCha8Rng;
    use rand_chacha::rand_core::{Rng, SeedableRng};

    use super::*;

    /// The number of 200 loads whose errors last through 1,000 further operations. The rates are in percent.
    fn lasting(before: u32, at_end: u32, resumed: u32) -> usize {
        let lasts = |seed: &u64| {
            let mut rng = ChaCha8Rng::seed_from_u64(*seed);
            let mut load = LoadErrors::default();
            for (percent, has_faulted) in [(before, false), (at_end, true)] {
                (0..100).for_each(|_| {
                    load.record((None, true), rng.next_u32() % 100 < percent, has_faulted)
                });
            }
            let has_risen = load.has_risen(&|_| true);
            let mut sum = load.resume(&|_| true);
            has_risen && !(0..1000).any(|_| sum.add(rng.next_u32() % 100 < resumed))
        };
        (0..200).filter(lasts).count()
    }

    #[test]
    fn a_load_that_starts_beside_its_twin_compares_with_its_own_time_before_the_fault() {
        let mut load = LoadErrors::default().successor();
        (0..200).for_each(|index| load.record((None, true), index >= 10, index >= 10));
        let earlier = load.earlier(&|_| true);
        assert_eq!((earlier.operations, earlier.errors), (10, 0));
    }

    #[test]
    fn only_a_rate_that_stays_higher_lasts() {
        assert_eq!(
            [lasting(0, 100, 0), lasting(0, 100, 3), lasting(30, 30, 30)],
            [0; 3]
        );
        assert!(lasting(0, 40, 40) >= 195);
        assert!(lasting(10, 67, 67) >= 198);
    }
}
