//! Growth policy for very large vectors.

/// Length from which a vector counts as large.
const LARGE_LEN: usize = 1 << 14;

/// Appends an item. A large vector that is full quadruples its capacity instead of doubling it: reallocation dominates
/// the cost, and unused capacity takes no resident memory.
#[inline(always)]
pub(crate) fn push<T>(list: &mut Vec<T>, item: T) {
    if list.len() == list.capacity() {
        grow(list);
    }
    list.push(item);
}

#[cold]
fn grow<T>(list: &mut Vec<T>) {
    if list.len() >= LARGE_LEN {
        list.reserve_exact(3 * list.len());
    }
}
