//! A node's link fault rules, shared by its connections, with bounds on delayed messages.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use paxosctl_faults::Hold;
use paxosctl_faults::link::LinkHolds;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::event::Event;
use crate::net_faults::{LinkRules, NodeLinks, Verdict};

/// Maximum number of messages that a node delays at a time. Further messages are dropped, as on queue overflow: a long
/// delay under load must not exhaust memory.
const MAX_DELAYED: usize = 1 << 17;
/// Maximum total frame size of delayed messages.
const MAX_DELAYED_BYTES: usize = 256 << 20;

/// A node's link fault rules, shared by its connections. All connections run on one thread and hold the lock for only
/// one decision.
#[derive(Clone)]
pub struct LinkFilter {
    me: Arc<str>,
    links: Arc<Mutex<NodeLinks>>,
    delayed: Arc<DelayedTotals>,
    reloaded: Arc<Notify>,
}

/// Number and total size of a node's delayed messages.
#[derive(Default)]
struct DelayedTotals {
    messages: AtomicUsize,
    bytes: AtomicUsize,
}

/// Accounts for one delayed message until dropped.
pub struct DelayPermit {
    totals: Arc<DelayedTotals>,
    bytes: usize,
}

impl Drop for DelayPermit {
    fn drop(&mut self) {
        self.totals.messages.fetch_sub(1, Ordering::Relaxed);
        self.totals.bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl LinkFilter {
    pub fn new(links: NodeLinks) -> LinkFilter {
        LinkFilter {
            me: links.node_name().into(),
            links: Arc::new(Mutex::new(links)),
            delayed: Arc::default(),
            reloaded: Arc::default(),
        }
    }

    pub fn me(&self) -> &str {
        &self.me
    }

    /// Reserves capacity to delay a message of `bytes`. Returns `None` if a limit is reached.
    fn reserve(&self, bytes: usize) -> Option<DelayPermit> {
        let totals = self.delayed.clone();
        let others = totals.messages.fetch_add(1, Ordering::Relaxed);
        let total_bytes = totals.bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let delayed = DelayPermit { totals, bytes };
        (others < MAX_DELAYED && total_bytes <= MAX_DELAYED_BYTES).then_some(delayed)
    }

    /// Runs `action` for a message of `bytes` after `hold`, without blocking. Drops the message if too many are
    /// already delayed.
    pub fn run_delayed(
        &self,
        bytes: usize,
        hold: Hold,
        action: impl Future<Output = ()> + Send + 'static,
    ) {
        let Some(delayed) = self.reserve(bytes) else {
            return;
        };
        let filter = self.clone();
        tokio::spawn(async move {
            filter.wait(hold).await;
            action.await;
            drop(delayed);
        });
    }

    /// Waits for a hold, which a reload may shorten.
    pub async fn wait(&self, hold: Hold) {
        let began = Instant::now();
        while (timeout_at(began + hold.total(), self.reloaded.notified()).await).is_ok() {}
    }

    /// Installs a table, and returns the events that report the update.
    pub fn reload(&self, table: LinkRules) -> Vec<Event> {
        let events = self.with_links(|links| links.reload(table));
        self.reloaded.notify_waiters();
        events
    }

    /// Takes the holds of the copies of the latest verdict. No await may come between the verdict and this call.
    pub fn take_holds(&self, verdict: &Verdict) -> Vec<Hold> {
        self.with_links(|links| links.take_holds(verdict))
    }

    /// Runs a closure with the rules locked. No guard is returned, so the lock cannot be held across an await.
    pub fn with_links<R>(&self, f: impl FnOnce(&mut NodeLinks) -> R) -> R {
        // A panic in another task leaves the rules valid.
        f(&mut self.links.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::net_faults::{MessageKind, Mode};

    #[tokio::test]
    async fn a_heal_releases_delayed_messages_in_order() {
        let filter = LinkFilter::new(NodeLinks::new("s1", Vec::new()));
        let mode: Mode = "a:600".parse().expect("a mode");
        filter.reload(LinkRules {
            generation: 1,
            rules: mode.rules("f1", "s1"),
        });
        let (sender, mut released) = tokio::sync::mpsc::unbounded_channel();
        for number in 0..3 {
            let verdict = filter.with_links(|links| links.on_receive("s2", MessageKind::Accept));
            let (hold, sender) = (filter.take_holds(&verdict).remove(0), sender.clone());
            filter.run_delayed(1, hold, async move { sender.send(number).expect("open") });
        }
        tokio::task::yield_now().await;
        assert!(released.is_empty());
        filter.reload(LinkRules::default());
        for number in 0..3 {
            let next = tokio::time::timeout(Duration::from_secs(30), released.recv());
            assert_eq!(next.await, Ok(Some(number)));
        }
    }

    #[test]
    fn delayed_messages_are_bounded_and_release_their_permits() {
        for (bytes, max) in [(1, MAX_DELAYED), (1 << 20, MAX_DELAYED_BYTES >> 20)] {
            let filter = LinkFilter::new(NodeLinks::new("s1", Vec::new()));
            let mut held: Vec<DelayPermit> =
                (0..max).filter_map(|_| filter.reserve(bytes)).collect();
            assert_eq!(held.len(), max);
            assert!(filter.reserve(bytes).is_none());
            held.truncate(max - 1);
            held.extend(filter.reserve(bytes));
            assert_eq!(held.len(), max);
            assert!(filter.reserve(bytes).is_none());
        }
    }
}
