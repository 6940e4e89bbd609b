//! The cluster state that the run loop derives from observations.

use std::collections::BTreeSet;

use paxosctl_faults::ServerId;

use crate::saved::history::Line;
use crate::schedule::ClusterView;
use crate::under_test::{NodeChange, Observation, Op, ReplicaLog};

/// Tracks the observed state of a cluster. Each kind of system has its own implementation.
pub trait StateTracker {
    /// Snapshot against which selectors are resolved.
    fn view(&self) -> ClusterView;

    /// The current leader, if known.
    fn leader(&self) -> Option<&str>;

    /// Records that an operation was submitted to a client.
    fn submitted(&mut self, op: &Op);

    /// Records the effect of an action.
    fn changed(&mut self, change: &NodeChange);

    /// Records that a process exited; its pending requests will get no response.
    fn ended(&mut self, node: &str);

    /// Records an observation.
    fn observe(&mut self, observation: &Observation);

    /// Emits a replica's log as history lines. Only the chat's logs are read.
    fn log(&mut self, _server: ServerId, _log: ReplicaLog, _sink: &mut dyn FnMut(Line)) {}

    /// Whether the operation with this id got its response, or never will.
    fn is_answered(&self, id: u64) -> bool;

    /// Whether any request is pending or still to be sent.
    fn is_open(&self) -> bool;

    /// The loads that were started and are not done.
    fn running_loads(&self) -> Vec<String>;

    /// The loads that are running or waiting for responses.
    fn open_loads(&self) -> Vec<String>;

    /// The index at which all running replicas have converged, if they have.
    fn level(&self) -> Option<u64>;

    /// Whether all clients have received everything that is due to them.
    fn has_seen_all(&self) -> bool;

    /// Whether the final reads are complete.
    fn has_read_all(&self) -> bool;

    /// Numbers of requests sent, acknowledged and pending, without those of the probe.
    fn counts(&self) -> (u64, u64, u64);

    /// Number of acknowledgements that the chat's probe has received.
    fn probe_acks(&self) -> u64 {
        0
    }

    fn down(&self) -> &BTreeSet<String>;

    fn paused(&self) -> &BTreeSet<String>;
}
