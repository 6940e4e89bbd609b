//! Notices that work outlasts its time budget.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

/// Runs `work`, and calls `notify` once if it is still running after `limit`.
pub(super) fn notify_after<T>(
    limit: Duration,
    notify: impl FnOnce() + Send,
    work: impl FnOnce() -> T,
) -> T {
    thread::scope(|scope| {
        let (_running, finished) = mpsc::channel::<()>();
        scope.spawn(move || {
            if finished.recv_timeout(limit) == Err(RecvTimeoutError::Timeout) {
                notify();
            }
        });
        work()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unfinished_work_is_announced() {
        notify_after(Duration::MAX, || panic!("it has finished"), || ());
        let (sender, notices) = mpsc::channel();
        let notify = move || sender.send(()).expect("the work waits");
        assert_eq!(
            notify_after(Duration::ZERO, notify, || notices.recv()),
            Ok(())
        );
    }
}
