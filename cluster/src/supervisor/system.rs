//! The supervisor's interface to either kind of system.

use std::time::Duration;

use paxosctl_engine::schedule::ClusterView;
use paxosctl_engine::under_test::{Backend, Observation};

use super::chat::SupervisedChat;
use super::external::SupervisedExternal;
use super::publish::Publisher;
use super::rpc::ClusterStatus;
use crate::backend::external::{ExternalBackend, ReadinessCheck};
use crate::exit::Failure;
use crate::state::Clusters;

/// A running system. Dropping it stops all its nodes.
pub enum SupervisedSystem {
    Chat(Box<SupervisedChat>),
    External(Box<SupervisedExternal>),
}

impl SupervisedSystem {
    pub(super) fn backend(&mut self) -> &mut dyn Backend {
        match self {
            SupervisedSystem::Chat(chat) => &mut chat.backend,
            SupervisedSystem::External(external) => &mut external.backend,
        }
    }

    /// The nodes and their states.
    pub(super) fn view(&mut self) -> ClusterView {
        match self {
            SupervisedSystem::Chat(chat) => chat.backend.view(),
            SupervisedSystem::External(external) => external.view(),
        }
    }

    /// The status, without the faults.
    pub(super) fn status(&mut self) -> ClusterStatus {
        match self {
            SupervisedSystem::Chat(chat) => chat.status(),
            SupervisedSystem::External(external) => external.status(),
        }
    }

    /// Writes the state file if the nodes' processes have changed.
    pub(super) fn save_state(&mut self, clusters: &Clusters) -> Result<(), Failure> {
        match self {
            SupervisedSystem::Chat(chat) => chat.save_state(clusters),
            SupervisedSystem::External(external) => external.save_state(clusters),
        }
    }

    /// The proxy of the published ports, if there are any, and the nodes behind it.
    pub(super) fn publisher(&mut self) -> Option<(&mut Publisher, &ExternalBackend)> {
        match self {
            SupervisedSystem::Chat(_) => None,
            SupervisedSystem::External(external) => {
                Some((external.publisher.as_mut()?, &external.backend))
            }
        }
    }

    /// Opens and closes the published ports, before a command learns that the nodes have changed.
    pub(super) fn sync_published_ports(&mut self) {
        if let Some((publisher, backend)) = self.publisher() {
            publisher.sync(backend);
        }
    }

    pub(super) fn observe(&mut self, observation: Observation) {
        if let Observation::Died { .. } | Observation::Fell { .. } = observation {
            self.sync_published_ports();
        }
        if let SupervisedSystem::External(external) = self {
            external.observe(observation);
        }
    }

    /// Runs the dashboard's client briefly, and returns how much of `timeout` the supervisor may still block for.
    pub(super) fn serve_dashboard(&mut self, timeout: Duration) -> Duration {
        match self {
            SupervisedSystem::Chat(_) => timeout,
            SupervisedSystem::External(external) => {
                external.feed.wait(&mut external.backend, timeout)
            }
        }
    }

    /// The servers among these that were started and are not ready yet, each with the reason. The start of a chat node
    /// ends only when it is ready.
    pub(super) fn starting(&self, nodes: &[String]) -> Vec<(String, String)> {
        match self {
            SupervisedSystem::Chat(_) => Vec::new(),
            SupervisedSystem::External(external) => external.backend.nodes().starting(nodes),
        }
    }

    /// The reasons that running nodes are not ready. The command queries the chat's servers itself.
    pub(super) fn unready(
        &mut self,
        check: &mut ReadinessCheck,
        view: &ClusterView,
    ) -> Vec<String> {
        match self {
            SupervisedSystem::Chat(_) => Vec::new(),
            SupervisedSystem::External(external) => external.backend.unready(check, view),
        }
    }
}
