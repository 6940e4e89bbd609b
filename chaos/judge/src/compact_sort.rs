//! A stable sort that is compiled only once. The standard library's is monomorphized at every call site, into about 10
//! kB each.

use std::cmp::Ordering;

/// Sorting for call sites where build time matters more than speed.
pub trait OrderBy<T> {
    /// Equivalent to [`slice::sort_by_key`].
    fn order_by<K: Ord>(&mut self, key: impl Fn(&T) -> K);
}

impl<T> OrderBy<T> for [T] {
    fn order_by<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        let permutation = sorting_permutation(self.len(), &|one, other| {
            key(&self[one]).cmp(&key(&self[other]))
        });
        apply_permutation(permutation, &mut |one, other| self.swap(one, other));
    }
}

/// For each position, the current index of the element that belongs there.
#[inline(never)]
fn sorting_permutation(length: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut indexes: Vec<usize> = (0..length).collect();
    indexes.sort_by(|&one, &other| compare(one, other));
    indexes
}

/// Applies a permutation in place by following each cycle once.
#[inline(never)]
fn apply_permutation(mut permutation: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..permutation.len() {
        let mut index = start;
        loop {
            let from = std::mem::replace(&mut permutation[index], index);
            if from == start {
                break;
            }
            swap(index, from);
            index = from;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #![proptest_config(test_settings::seeded(256))]

        #[test]
        fn agrees_with_the_standard_library(mut ours: Vec<u8>) {
            let mut theirs = ours.clone();
            ours.order_by(|number| number % 7);
            theirs.sort_by_key(|number| number % 7);
            assert_eq!(ours, theirs);
        }
    }
}
