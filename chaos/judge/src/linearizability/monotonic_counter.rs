//! Beam search for a linearization of a grow-only counter, guided by the sums that were read.
//!
//! Because the counter only grows, reads are ordered by their sums, and the additions between two reads make up the
//! difference. Real-time order confines each addition to a range of sums, so additions are assigned sum by sum. Only a
//! bounded number of candidates is kept, so the search is sound but incomplete: it may miss an existing linearization.
//! [`super::search`] then decides, but takes much longer with many concurrent additions.

use std::collections::BTreeMap;

use crate::OrderBy;

/// An addition or a read.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TimedCounterOp {
    pub called: u64,
    /// `None` if indeterminate: the operation may take effect at any later time, or never.
    pub returned: Option<u64>,
    /// The amount added, or the sum read.
    pub number: i64,
}

/// Beam widths to try in turn. A narrow beam is fast and usually sufficient.
const BEAM_WIDTHS: [usize; 2] = [16, 1_000];

/// Average budget of choices per sum, before falling back to the general search.
const TRIES_PER_SUM: usize = 2_000;

/// An addition and the range of sums before which it can be linearized, as indexes into the sorted sums.
#[derive(Debug, Clone, Copy)]
struct Add {
    op: TimedCounterOp,
    first: usize,
    last: usize,
}

/// Returns whether a linearization was found. The counter starts at 0, and additions must not be negative.
pub(crate) fn find_linearization(adds: &[TimedCounterOp], reads: &[TimedCounterOp]) -> bool {
    let mut sums: Vec<i64> = reads.iter().map(|read| read.number).collect();
    sums.sort_unstable();
    sums.dedup();
    let sum_index = |read: &TimedCounterOp| sums.partition_point(|&sum| sum < read.number);
    // Suffix minimum of the sums by call time, and prefix maximum by return time.
    let mut called: Vec<(u64, usize)> =
        (reads.iter().map(|read| (read.called, sum_index(read)))).collect();
    called.sort_unstable();
    for later in (1..called.len()).rev() {
        called[later - 1].1 = called[later - 1].1.min(called[later].1);
    }
    let returned = reads
        .iter()
        .filter_map(|read| Some((read.returned?, sum_index(read))));
    let mut returned: Vec<(u64, usize)> = returned.collect();
    returned.sort_unstable();
    for later in 1..returned.len() {
        returned[later].1 = returned[later].1.max(returned[later - 1].1);
    }
    let seen_before = |at: u64| {
        let before = returned.partition_point(|&(us, _)| us < at);
        before.checked_sub(1).map(|last| returned[last].1)
    };
    let seen_after = |at: u64| {
        let after = called.partition_point(|&(us, _)| us <= at);
        called.get(after).map_or(sums.len(), |next| next.1)
    };
    if (reads.iter()).any(|read| seen_before(read.called) > Some(sum_index(read))) {
        return false;
    }
    let mut acked = Vec::new();
    let mut unknown: BTreeMap<i64, Vec<Add>> = BTreeMap::new();
    for &step in adds.iter().filter(|add| add.number != 0) {
        let add = Add {
            op: step,
            first: seen_before(step.called).map_or(0, |sum| sum + 1),
            last: step.returned.map_or(sums.len(), seen_after),
        };
        if add.first > add.last {
            return false;
        }
        match step.returned {
            Some(_) => acked.push(add),
            None => unknown.entry(step.number).or_default().push(add),
        }
    }
    acked.order_by(|add| (add.op.returned, add.op.called));
    let mut unknown: Vec<Vec<Add>> = unknown.into_values().collect();
    for group in &mut unknown {
        group.order_by(|add| add.op.called);
    }
    let additions = Additions { acked, unknown };
    BEAM_WIDTHS
        .iter()
        .any(|&width| additions.beam_search(&sums, width))
}

/// The additions to assign.
struct Additions {
    /// In return order.
    acked: Vec<Add>,
    /// Indeterminate additions, grouped by amount, each group in call order.
    unknown: Vec<Vec<Add>>,
}

/// A partial assignment in the beam.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    /// Number of indeterminate additions used: in total, and per amount.
    all_taken: usize,
    taken: Vec<usize>,
    /// Acknowledged additions that are available and not yet used.
    open: Vec<usize>,
}

/// Interchangeable additions of one amount. The earliest to return is used first, and indeterminate ones last.
#[derive(Debug, Default)]
struct EqualAdds {
    open: Vec<usize>,
    /// Index into [`Additions::unknown`], and the number of those additions available.
    unknown: usize,
    free: usize,
}

impl Additions {
    /// Assigns the additions with a beam of `width` candidates. Returns whether any candidate reached the last sum.
    fn beam_search(&self, sums: &[i64], width: usize) -> bool {
        // Additions, by the first sum before which they are available.
        let mut new = vec![Vec::new(); sums.len() + 1];
        for (index, add) in self.acked.iter().enumerate() {
            new[add.first].push(index);
        }
        let mut beam = vec![Candidate {
            taken: vec![0; self.unknown.len()],
            ..Candidate::default()
        }];
        let mut before = 0;
        let mut tries = TRIES_PER_SUM * (sums.len() + 1_000);
        for (index, &sum) in sums.iter().enumerate() {
            let missing = i128::from(sum) - before;
            for candidate in &mut beam {
                candidate.open.extend(&new[index]);
                candidate.open.sort_unstable();
            }
            let mut found = Vec::new();
            for candidate in &beam {
                // Further candidates would mostly be pruned at once.
                if found.len() < width * 64 {
                    self.expand(candidate, (index, missing), &mut tries, &mut found);
                }
            }
            found.retain(|candidate| self.is_feasible(candidate, &sums[index..], index));
            // Prefer candidates that defer indeterminate additions and those that returned last.
            found.sort_unstable_by(|one, other| {
                let taken = one.all_taken.cmp(&other.all_taken);
                taken.then_with(|| other.cmp(one))
            });
            found.dedup();
            found.truncate(width);
            beam = found;
            before = i128::from(sum);
        }
        !beam.is_empty()
    }

    /// Whether the open additions fit under the sums before which they must be used. `sums` starts at the current sum.
    fn is_feasible(&self, candidate: &Candidate, sums: &[i64], index: usize) -> bool {
        let mut all = i128::from(sums[0]);
        candidate.open.iter().all(|&add| {
            let add = &self.acked[add];
            all += i128::from(add.op.number);
            let before = sums.get(add.last - index);
            before.is_none_or(|&sum| all <= i128::from(sum))
        })
    }

    /// Adds every successor in which open additions make up the amount `missing` before a sum.
    ///
    /// No unused addition may have returned before a used one was called. So all additions before the first unused one
    /// in return order are used, plus any subset of those called before its return.
    fn expand(
        &self,
        candidate: &Candidate,
        (index, mut missing): (usize, i128),
        tries: &mut usize,
        found: &mut Vec<Candidate>,
    ) {
        for first_left in 0..=candidate.open.len() {
            if let Some(last) = first_left.checked_sub(1) {
                missing -= i128::from(self.acked[candidate.open[last]].op.number);
            }
            if missing < 0 {
                return;
            }
            let left = candidate.open.get(first_left).map(|&add| &self.acked[add]);
            if left.is_some_and(|left| left.last <= index) {
                continue;
            }
            let until = left.and_then(|left| left.op.returned).unwrap_or(u64::MAX);
            let mut groups: BTreeMap<i64, EqualAdds> = BTreeMap::new();
            for &add in candidate.open.iter().skip(first_left + 1) {
                let step = &self.acked[add].op;
                if step.called <= until && i128::from(step.number) <= missing {
                    groups.entry(step.number).or_default().open.push(add);
                }
            }
            for (unknown, (adds, &taken)) in self.unknown.iter().zip(&candidate.taken).enumerate() {
                // Both bounds grow with the call time. Additions that never took effect stay available for good, so a
                // linear scan would be quadratic.
                let is_free = |add: &Add| add.first <= index && add.op.called <= until;
                let free = adds[taken..].partition_point(is_free);
                if free > 0 && i128::from(adds[0].op.number) <= missing {
                    let groups = groups.entry(adds[0].op.number).or_default();
                    (groups.unknown, groups.free) = (unknown, free);
                }
            }
            let mut choice = SubsetSearch {
                groups: groups.into_iter().rev().collect(),
                candidate: Candidate {
                    open: candidate.open[first_left..].to_vec(),
                    ..candidate.clone()
                },
                tries,
                found,
            };
            choice.choose(0, missing);
        }
    }
}

/// Enumerates subsets of the available additions, largest amounts first.
struct SubsetSearch<'a> {
    groups: Vec<(i64, EqualAdds)>,
    /// The candidate without the additions chosen so far.
    candidate: Candidate,
    tries: &'a mut usize,
    found: &'a mut Vec<Candidate>,
}

impl SubsetSearch<'_> {
    /// Chooses from the groups at index `group` and later.
    fn choose(&mut self, group: usize, mut missing: i128) {
        if *self.tries == 0 {
            return;
        }
        *self.tries -= 1;
        if missing == 0 {
            self.found.push(self.candidate.clone());
        }
        if missing <= 0 || group == self.groups.len() {
            return;
        }
        self.choose(group + 1, missing);
        let before = self.candidate.clone();
        let number = i128::from(self.groups[group].0);
        for chosen in 0.. {
            missing -= number;
            let groups = &self.groups[group].1;
            if missing < 0 || chosen == groups.open.len() + groups.free {
                break;
            }
            match groups.open.get(chosen) {
                Some(&add) => self.candidate.open.retain(|&other| other != add),
                None => {
                    self.candidate.taken[groups.unknown] += 1;
                    self.candidate.all_taken += 1;
                }
            }
            self.choose(group + 1, missing);
        }
        self.candidate = before;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{TimedCounterOp, find_linearization};
    use crate::format::Value;
    use crate::linearizability::{Budget, Call, History, ModelKind, Operation, Verdict, judge};

    fn verdict(adds: &[TimedCounterOp], reads: &[TimedCounterOp]) -> Verdict {
        let operation = |step: &TimedCounterOp, call: fn(Value) -> Call| Operation {
            process: 0,
            key: 0,
            call: call(Value::Int(step.number)),
            called_line: 0,
            returned_line: None,
            called: step.called,
            returned: step.returned,
        };
        let adds = adds.iter().map(|add| operation(add, Call::Add));
        let reads = reads.iter().map(|read| operation(read, Call::Read));
        let mut operations: Vec<Operation> = adds.chain(reads).collect();
        operations.sort_by_key(|one| one.called);
        let history = History {
            model: ModelKind::Counter,
            initial: Value::Int(0),
            ordered_by_time: false,
            perhaps_keyed: false,
            left_out: 0,
            processes: vec!["0".to_owned()],
            keys: vec![None],
            operations,
            failed: Vec::new(),
            times: Vec::new(),
        };
        let budget = Budget {
            bytes: 1 << 28,
            give_up: &|| false,
        };
        judge(&history, &budget).verdict
    }

    /// Reads concurrent with additions of 2, 3 and 5, and an indeterminate addition of 5.
    #[test]
    fn finds_linearizations_of_valid_sums() {
        let step = |called, returned, number| TimedCounterOp {
            called,
            returned,
            number,
        };
        let adds = [
            step(1, Some(20), 2),
            step(2, Some(21), 3),
            step(3, Some(22), 5),
            step(4, None, 5),
        ];
        let read = |(called, number)| step(called, Some(called + 1), number);
        for (sums, wanted) in [
            (&[(5, 0), (7, 3), (9, 8), (30, 10)][..], true),
            (&[(5, 5), (7, 7), (30, 15)], true),
            (&[(5, 3), (7, 2)], false),
            (&[(5, 4)], false),
            (&[(30, 9)], false),
        ] {
            let reads: Vec<TimedCounterOp> = sums.iter().copied().map(read).collect();
            assert_eq!(find_linearization(&adds, &reads), wanted, "{sums:?}");
        }
    }

    proptest! {
        #![proptest_config(test_settings::seeded(3_000))]

        #[test]
        fn found_linearization_agrees_with_full_search(
            drawn in prop::collection::vec((any::<bool>(), 0..40_u64, 1..16_u64, 0..8_u8, 1..4_i64), 1..9),
        ) {
            let (mut adds, mut reads) = (Vec::new(), Vec::new());
            for (place, (is_read, called, length, end, number)) in (0..).zip(drawn) {
                // Make all timestamps distinct.
                let called = called * 100 + place;
                let returned = called + length * 100 + 50;
                match is_read {
                    true => reads.push(TimedCounterOp { called, returned: Some(returned), number: number * 2 - 2 }),
                    false => adds.push(TimedCounterOp { called, returned: (end > 0).then_some(returned), number }),
                }
            }
            if find_linearization(&adds, &reads) {
                prop_assert_eq!(verdict(&adds, &reads), Verdict::Linearizable, "{:?} {:?}", adds, reads);
            }
        }
    }
}
