//! Stalls single threads, as a page fault or a busy core does, while the rest of their process runs on.
//!
//! One thread of the whole cluster is stalled at a time, and for half of the time. Durations are log-uniform, so a run has
//! many short stalls, which reorder threads, and a few that outlast timeouts.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rand::RngExt;

use super::calls::Wake;
use super::clock::Nanos;
use super::machine::{Machine, State, ThreadId};

/// The shortest stall is the longest halved this many times.
const HALVINGS: u32 = 10;
/// Once a stall is due, it begins at one in this many calls. The first call after a pause would always begin a request.
const CALL_ODDS: u32 = 24;

#[derive(Default)]
pub struct Stalls {
    /// The longest stall, by the address of the node.
    limits: BTreeMap<IpAddr, Nanos>,
    next_at: Nanos,
}

impl Machine {
    pub fn allow_stalls(&mut self, node: IpAddr, longest: Nanos) {
        self.stalls.limits.insert(node, longest);
        self.stalls.limits.retain(|_, longest| *longest > 0);
        for id in self.threads.select(|thread| thread.state == State::Stalled) {
            self.wake(id, Wake::Event);
        }
    }

    /// Perhaps stalls a subject's thread before the call at which it has stopped.
    pub fn consider_stall(&mut self, id: ThreadId) {
        let node = self.processes[self.threads[id].process].node;
        let mut addresses = self.network.hosts[node].addresses.iter();
        let Some(&longest) = addresses.find_map(|address| self.stalls.limits.get(address)) else {
            return;
        };
        if self.now < self.stalls.next_at || !self.random.random_ratio(1, CALL_ODDS) {
            return;
        }
        let bound = longest >> self.random.random_range(0..HALVINGS);
        let duration = self.random.random_range(bound / 2..=bound);
        self.stalls.next_at = self.now.saturating_add(2 * duration);
        self.recorder.stall(self.now, duration);
        self.suspend(id, State::Stalled, Some(self.now + duration));
    }
}
