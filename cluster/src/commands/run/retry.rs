//! Repeats, with no other run in progress, a run that concurrent runs may have kept from its verdict.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{PoisonError, RwLock};

#[derive(Debug, Default)]
pub(super) struct Retries {
    /// Every run holds it: a first attempt shared, and a repetition exclusively.
    machine: RwLock<()>,
    /// Set once a repetition has failed too, which shows that concurrency is not the cause.
    is_futile: AtomicBool,
}

impl Retries {
    /// Makes an attempt. If its result `is_doubtful`, passes that to `discard` and makes another.
    pub fn run<T>(
        &self,
        attempt: impl Fn() -> T,
        is_doubtful: impl Fn(&T) -> bool,
        discard: impl FnOnce(T),
    ) -> T {
        let shared = self.machine.read().unwrap_or_else(PoisonError::into_inner);
        let first = attempt();
        drop(shared);
        let is_due = || is_doubtful(&first) && !self.is_futile.load(Ordering::SeqCst);
        if !is_due() {
            return first;
        }
        let _exclusive = self.machine.write().unwrap_or_else(PoisonError::into_inner);
        if !is_due() {
            return first;
        }
        discard(first);
        let second = attempt();
        self.is_futile.store(is_doubtful(&second), Ordering::SeqCst);
        second
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn repetitions_end_once_one_fails_too() {
        let (retries, attempts) = (Retries::default(), Cell::new(0));
        let attempt = || attempts.replace(attempts.get() + 1);
        let run = || retries.run(attempt, |number| ![0, 2].contains(number), drop);
        assert_eq!([run(), run(), run(), run()], [0, 2, 4, 5]);
    }
}
