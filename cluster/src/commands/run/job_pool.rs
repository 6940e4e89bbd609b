//! A thread pool that runs jobs concurrently and delivers their results in order.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread;

/// Runs jobs `0..count`, at most `concurrency` concurrently, each entirely on one thread. `consume` receives the results on
/// the calling thread in job order, regardless of completion order.
///
/// No new job starts after `should_continue` returns false for a result or `consume` fails. Jobs already started finish, and their
/// results are delivered.
///
/// # Errors
/// The first error of `consume`.
pub(in crate::commands) fn run_in_order<T: Send, E>(
    count: usize,
    concurrency: usize,
    job: impl Fn(usize) -> T + Sync,
    should_continue: impl Fn(&T) -> bool + Sync,
    mut consume: impl FnMut(T) -> Result<(), E>,
) -> Result<(), E> {
    let stop = AtomicBool::new(false);
    let next = AtomicUsize::new(0);
    let run_next = || {
        if stop.load(Ordering::SeqCst) {
            return None;
        }
        let index = next.fetch_add(1, Ordering::SeqCst);
        (index < count).then(|| {
            let output = job(index);
            if !should_continue(&output) {
                stop.store(true, Ordering::SeqCst);
            }
            (index, output)
        })
    };
    let mut result = Ok(());
    let mut consume = |output| {
        if let Err(error) = consume(output) {
            stop.store(true, Ordering::SeqCst);
            if result.is_ok() {
                result = Err(error);
            }
        }
    };
    if concurrency <= 1 {
        // Run sequentially, so that the next job's output does not interleave with the handling of this result.
        while let Some((_, output)) = run_next() {
            consume(output);
        }
        return result;
    }
    thread::scope(|scope| {
        let (sender, finished) = mpsc::channel();
        for _ in 0..concurrency.min(count) {
            let (run_next, sender) = (&run_next, sender.clone());
            scope.spawn(move || {
                while let Some(output) = run_next() {
                    if sender.send(output).is_err() {
                        return;
                    }
                }
            });
        }
        drop(sender);
        // The started jobs form a prefix of the indexes, so no gap remains at the end.
        let mut pending = BTreeMap::new();
        let mut next_index = 0;
        for (index, output) in finished {
            pending.insert(index, output);
            while let Some(output) = pending.remove(&next_index) {
                consume(output);
                next_index += 1;
            }
        }
    });
    result
}

#[cfg(test)]
mod tests {
    use std::sync::{Barrier, Mutex};

    use super::*;

    #[test]
    fn results_are_consumed_in_job_order() {
        let mut consumed = Vec::new();
        let second_is_done = Barrier::new(2);
        let result: Result<(), ()> = run_in_order(
            4,
            2,
            |index| {
                // The first job finishes only when the second is about to.
                if index < 2 {
                    second_is_done.wait();
                }
                index * 10
            },
            |_| true,
            |output| {
                consumed.push(output);
                Ok(())
            },
        );
        assert_eq!(result, Ok(()));
        assert_eq!(consumed, [0, 10, 20, 30]);
    }

    #[test]
    fn stop_prevents_new_jobs_but_started_jobs_are_consumed() {
        for (concurrency, begun) in [(1, vec![0, 1]), (2, vec![0, 1, 2])] {
            let both = Barrier::new(2);
            let log = Mutex::new(Vec::new());
            let mut consumed = Vec::new();
            let result: Result<(), ()> = run_in_order(
                9,
                concurrency,
                |index| {
                    log.lock().expect("whole").push(index);
                    // With a concurrency of 2, job 2 starts before job 1 ends.
                    if concurrency == 2 && (index == 1 || index == 2) {
                        both.wait();
                    }
                    index
                },
                |output| *output == 0,
                |output| {
                    consumed.push(output);
                    Ok(())
                },
            );
            assert_eq!(result, Ok(()));
            let mut log = log.into_inner().expect("whole");
            log.sort_unstable();
            assert_eq!((&log, &consumed), (&begun, &begun));
        }
    }

    #[test]
    fn first_consumer_error_ends_the_series() {
        let mut consumed = 0;
        let result = run_in_order(
            5,
            1,
            |index| index,
            |_| true,
            |index| {
                consumed += 1;
                if index == 1 { Err(index) } else { Ok(()) }
            },
        );
        assert_eq!((result, consumed), (Err(1), 2));
    }
}
