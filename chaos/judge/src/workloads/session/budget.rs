//! Work and time limits for one decision.

use std::cell::Cell;
use std::time::Instant;

/// The default limit, in units of about one step examined.
const MAX_WORK: usize = 300_000_000;

/// Work between two readings of the clock. A history that needs less is decided whatever the deadline.
const CLOCK_INTERVAL: usize = 1 << 20;

/// A work budget. Without a deadline only work is counted, so that a busy machine changes no verdict.
pub(super) struct WorkBudget {
    spent: Cell<usize>,
    limit: Cell<usize>,
    deadline: Option<Instant>,
}

impl WorkBudget {
    /// The default amount of work, or less if the deadline passes first.
    pub fn new(deadline: Option<Instant>) -> WorkBudget {
        WorkBudget {
            spent: Cell::new(0),
            limit: Cell::new(MAX_WORK),
            deadline,
        }
    }

    /// Unlimited work until the deadline.
    pub fn until(deadline: Instant) -> WorkBudget {
        let budget = WorkBudget::new(Some(deadline));
        budget.limit.set(usize::MAX);
        budget
    }

    /// Charges `work`; returns `None` if the budget is exhausted.
    pub fn spend(&self, work: usize) -> Option<()> {
        let before = self.spent.get();
        let spent = before.saturating_add(work);
        self.spent.set(spent);
        let is_late = |deadline| Instant::now() >= deadline;
        if spent / CLOCK_INTERVAL != before / CLOCK_INTERVAL && self.deadline.is_some_and(is_late) {
            self.limit.set(0);
        }
        (spent < self.limit.get()).then_some(())
    }

    /// The work charged so far.
    pub fn spent(&self) -> usize {
        self.spent.get()
    }

    pub fn is_exhausted(&self) -> bool {
        self.spent.get() >= self.limit.get()
    }
}

/// The moment at which half of the time until `deadline` has passed.
pub(super) fn halfway(deadline: Instant) -> Instant {
    let now = Instant::now();
    now + deadline.saturating_duration_since(now) / 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_passed_deadline_allows_one_interval_of_work() {
        let budget = WorkBudget::until(Instant::now());
        assert_eq!(budget.spend(1), Some(()));
        assert_eq!(budget.spend(CLOCK_INTERVAL - 2), Some(()));
        assert_eq!(budget.spend(1), None);
    }
}
