//! A size-bounded queue of delayed messages, ordered by due time.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

use crate::hold::Hold;

/// A queue of items that each have a size and a due time. Items with the same due time are FIFO.
#[derive(Debug)]
pub struct DelayQueue<T> {
    heap: BinaryHeap<Reverse<Entry<T>>>,
    /// Total number of items pushed; the source of sequence numbers.
    pushed: u64,
    bytes: usize,
    max_bytes: usize,
}

#[derive(Debug)]
struct Entry<T> {
    /// The total of `until` when it was last read.
    due: Duration,
    until: Hold,
    seq: u64,
    bytes: usize,
    item: T,
}

impl<T> DelayQueue<T> {
    /// Creates a queue with this capacity in bytes.
    pub fn new(max_bytes: usize) -> DelayQueue<T> {
        DelayQueue {
            heap: BinaryHeap::new(),
            pushed: 0,
            bytes: 0,
            max_bytes,
        }
    }

    /// Holds an item until `due`. Returns false if it does not fit.
    pub fn push(&mut self, due: Duration, bytes: usize, item: T) -> bool {
        self.hold(due.into(), bytes, item)
    }

    /// The earliest due time.
    pub fn next_due(&self) -> Option<Duration> {
        self.heap.peek().map(|Reverse(entry)| entry.due)
    }

    /// Removes and returns the next item that is due.
    pub fn pop_due(&mut self, now: Duration) -> Option<T> {
        if self.next_due()? > now {
            return None;
        }
        let Reverse(entry) = self.heap.pop()?;
        self.bytes -= entry.bytes;
        Some(entry.item)
    }
}

/// A queue whose items become due earlier when the rules that hold them are removed.
pub trait HoldQueue<T> {
    /// Like [`DelayQueue::push`], with a deadline that heals can advance.
    fn hold(&mut self, until: Hold, bytes: usize, item: T) -> bool;

    /// Updates the due times after a change of the rules.
    fn reschedule(&mut self);
}

impl<T> HoldQueue<T> for DelayQueue<T> {
    fn hold(&mut self, until: Hold, bytes: usize, item: T) -> bool {
        if self.bytes + bytes > self.max_bytes {
            return false;
        }
        self.bytes += bytes;
        self.pushed += 1;
        self.heap.push(Reverse(Entry {
            due: until.total(),
            until,
            seq: self.pushed,
            bytes,
            item,
        }));
        true
    }

    fn reschedule(&mut self) {
        let mut entries = std::mem::take(&mut self.heap).into_vec();
        for Reverse(entry) in &mut entries {
            entry.due = entry.until.total();
        }
        self.heap = entries.into();
    }
}

impl<T> Entry<T> {
    fn order(&self) -> (Duration, u64) {
        (self.due, self.seq)
    }
}

impl<T> PartialEq for Entry<T> {
    fn eq(&self, other: &Entry<T>) -> bool {
        self.order() == other.order()
    }
}

impl<T> Eq for Entry<T> {}

impl<T> PartialOrd for Entry<T> {
    fn partial_cmp(&self, other: &Entry<T>) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl<T> Ord for Entry<T> {
    fn cmp(&self, other: &Entry<T>) -> std::cmp::Ordering {
        self.order().cmp(&other.order())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn items_pop_by_due_time_then_fifo() {
        let mut queue = DelayQueue::new(100);
        for (due, item) in [(5, 'd'), (3, 'a'), (3, 'b'), (4, 'c')] {
            assert!(queue.push(ms(due), 1, item));
        }
        assert_eq!(queue.next_due(), Some(ms(3)));
        assert_eq!(queue.pop_due(ms(2)), None);
        let mut order = String::new();
        while let Some(item) = queue.pop_due(ms(4)) {
            order.push(item);
        }
        assert_eq!(order, "abc");
        assert_eq!(queue.next_due(), Some(ms(5)));
    }

    #[test]
    fn popping_frees_capacity() {
        let mut queue = DelayQueue::new(10);
        assert!(queue.push(ms(1), 6, 'a'));
        assert!(!queue.push(ms(1), 5, 'b'));
        assert_eq!(queue.pop_due(ms(1)), Some('a'));
        assert!(queue.push(ms(1), 5, 'b'));
    }
}
