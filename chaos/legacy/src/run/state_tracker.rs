//! The cluster state that the run loop derives from observations.

use std::collections::BTreeSet;

use paxosctl_engine as engine;
use paxosctl_tables::ServerId;

use crate::history::Line;
use crate::internal::{Convert, released};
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

    /// Numbers of requests sent, acknowledged and pending.
    fn counts(&self) -> (u64, u64, u64);

    fn down(&self) -> &BTreeSet<String>;

    fn paused(&self) -> &BTreeSet<String>;
}

/// The engine's tracker, with the released interface.
pub(crate) struct EngineTracker(pub Box<dyn engine::run::StateTracker>);

/// A caller's tracker, with the engine's interface.
pub(super) struct UserTracker(pub Box<dyn StateTracker>);

/// The methods whose signatures are the same in both interfaces.
macro_rules! forward_unconverted {
    () => {
        fn leader(&self) -> Option<&str> {
            self.0.leader()
        }

        fn changed(&mut self, change: &NodeChange) {
            self.0.changed(change)
        }

        fn ended(&mut self, node: &str) {
            self.0.ended(node)
        }

        fn is_answered(&self, id: u64) -> bool {
            self.0.is_answered(id)
        }

        fn is_open(&self) -> bool {
            self.0.is_open()
        }

        fn running_loads(&self) -> Vec<String> {
            self.0.running_loads()
        }

        fn open_loads(&self) -> Vec<String> {
            self.0.open_loads()
        }

        fn level(&self) -> Option<u64> {
            self.0.level()
        }

        fn has_seen_all(&self) -> bool {
            self.0.has_seen_all()
        }

        fn has_read_all(&self) -> bool {
            self.0.has_read_all()
        }

        fn counts(&self) -> (u64, u64, u64) {
            self.0.counts()
        }

        fn down(&self) -> &BTreeSet<String> {
            self.0.down()
        }

        fn paused(&self) -> &BTreeSet<String> {
            self.0.paused()
        }
    };
}

impl StateTracker for EngineTracker {
    forward_unconverted!();

    fn view(&self) -> ClusterView {
        released(self.0.view())
    }

    fn submitted(&mut self, op: &Op) {
        self.0.submitted(&op.to_engine());
    }

    fn observe(&mut self, observation: &Observation) {
        self.0.observe(&observation.to_engine());
    }

    fn log(&mut self, server: ServerId, log: ReplicaLog, sink: &mut dyn FnMut(Line)) {
        self.0.log(server, log, &mut |line| sink(released(line)));
    }
}

impl engine::run::StateTracker for UserTracker {
    forward_unconverted!();

    fn view(&self) -> engine::schedule::ClusterView {
        self.0.view().into_engine()
    }

    fn submitted(&mut self, op: &engine::under_test::Op) {
        self.0.submitted(&released(op.clone()));
    }

    fn observe(&mut self, observation: &engine::under_test::Observation) {
        self.0.observe(&released(observation.clone()));
    }

    fn log(
        &mut self,
        server: ServerId,
        log: ReplicaLog,
        sink: &mut dyn FnMut(engine::history::Line),
    ) {
        self.0
            .log(server, log, &mut |line| sink(line.into_engine()));
    }
}
