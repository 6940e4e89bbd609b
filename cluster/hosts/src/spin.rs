//! The time for which the switch and the disks spin for their next request.
//!
//! Waking a sleeping CPU takes longer than most requests do: on a virtual machine, spinning halves the round-trip time. With many
//! clusters in one process, though, it takes the CPU time from the others.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

const SPIN_TIME: Duration = Duration::from_micros(50);
const MAX_SPINNING_NETWORKS: usize = 2;

static NETWORKS: AtomicUsize = AtomicUsize::new(0);

/// Counts a network for as long as it lives.
pub(crate) struct LiveNetwork(());

impl LiveNetwork {
    pub fn new() -> LiveNetwork {
        NETWORKS.fetch_add(1, Ordering::Relaxed);
        LiveNetwork(())
    }
}

impl Drop for LiveNetwork {
    fn drop(&mut self) {
        NETWORKS.fetch_sub(1, Ordering::Relaxed);
    }
}

pub(crate) fn spin_time() -> Duration {
    if NETWORKS.load(Ordering::Relaxed) > MAX_SPINNING_NETWORKS {
        Duration::ZERO
    } else {
        SPIN_TIME
    }
}
