//! The leader as the workers of one client process know it.
//!
//! A lookup connects to every server, and PostgreSQL starts a process for each connection. So the workers share their lookups.

use std::cell::Cell;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

/// The least time between the starts of a failed lookup and of the next.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Default)]
pub struct LeaderCache {
    leader: Cell<Option<usize>>,
    /// The most recent leader that turned out not to lead, or did not respond.
    failed: Cell<Option<usize>>,
    /// The start and the error of the last lookup, if it failed. It is locked during a lookup.
    failure: Mutex<Option<(Instant, String)>>,
}

impl LeaderCache {
    pub fn get(&self) -> Option<usize> {
        self.leader.get()
    }

    /// The known leader, or else the result of a lookup. `find` gets the leader that failed last.
    ///
    /// # Errors
    /// A lookup that began after this call has failed. An earlier failure would prolong the outage in the history.
    pub async fn get_or_find(
        &self,
        find: impl AsyncFnOnce(Option<usize>) -> Result<usize, String>,
    ) -> Result<usize, String> {
        let called = Instant::now();
        let mut failure = self.failure.lock().await;
        match (self.leader.get(), &*failure) {
            (Some(leader), _) => return Ok(leader),
            (None, Some((began, error))) if *began > called => return Err(error.clone()),
            (None, Some((began, _))) => sleep_until(*began + RETRY_INTERVAL).await,
            (None, None) => {}
        }
        let began = Instant::now();
        let found = find(self.failed.get()).await;
        self.leader.set(found.as_ref().ok().copied());
        *failure = found.clone().err().map(|error| (began, error));
        found
    }

    /// Forgets this leader, unless another worker has already found a new one.
    pub fn invalidate(&self, server: usize) {
        if self.leader.get() == Some(server) {
            self.leader.set(None);
            self.failed.set(Some(server));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn concurrent_workers_share_a_lookup_but_never_an_earlier_failure() {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        builder
            .enable_time()
            .build()
            .expect("a runtime")
            .block_on(async {
                let (cache, lookups) = (LeaderCache::default(), Cell::new(0));
                let ask = || {
                    cache.get_or_find(async |_| {
                        lookups.set(lookups.get() + 1);
                        tokio::task::yield_now().await;
                        match lookups.get() {
                            number @ ..3 => Err(number.to_string()),
                            _ => Ok(7),
                        }
                    })
                };
                let failed = |number: &str| Err(number.to_owned());
                let results = tokio::join!(biased; ask(), ask(), ask());
                assert_eq!(results, (failed("1"), failed("2"), failed("2")));
                assert_eq!(tokio::join!(ask(), ask()), (Ok(7), Ok(7)));
                assert_eq!(lookups.get(), 3);
            });
    }
}
