//! The chat under a supervisor.

use std::path::Path;

use paxosctl_faults::ServerId;

use super::rpc::{ClusterStatus, DiskSupport};
use crate::backend::chat::ChatBackend;
use crate::exit::Failure;
use crate::state::{Clusters, RunningCluster, RunningNode};

pub struct SupervisedChat {
    pub(super) backend: ChatBackend,
    /// The contents of the state file.
    state: RunningCluster,
    is_saved: bool,
}

impl SupervisedChat {
    pub fn new(mut backend: ChatBackend, name: &str, plan: &Path) -> SupervisedChat {
        backend.detach_from_run();
        let (id, balancer) = (backend.key().id, backend.balancer_address());
        SupervisedChat {
            state: RunningCluster::here(name, plan, id, balancer, nodes(&backend)),
            backend,
            is_saved: false,
        }
    }

    pub fn state(&self) -> &RunningCluster {
        &self.state
    }

    pub(super) fn status(&mut self) -> ClusterStatus {
        ClusterStatus {
            view: self.backend.view(),
            disks: DiskSupport::ChatWal {
                can_roll_back: self.backend.can_roll_back(),
            },
            addresses: self.state.server_addresses(),
            ..ClusterStatus::default()
        }
    }

    pub(super) fn save_state(&mut self, clusters: &Clusters) -> Result<(), Failure> {
        let nodes = nodes(&self.backend);
        if !self.is_saved || nodes != self.state.nodes {
            (self.state.nodes, self.is_saved) = (nodes, false);
            clusters.write(&self.state)?;
            clusters.record_members(&self.state)?;
            self.is_saved = true;
        }
        Ok(())
    }

    /// Forgets a server that has left, and moves its directory aside.
    pub(super) fn retire(&mut self, server: ServerId, clusters: &Clusters) -> Result<(), Failure> {
        self.backend.forget_server(server);
        // First, so that the next `up` never starts the server on an empty disk.
        self.save_state(clusters)?;
        self.state.archive_server_dir(server)
    }
}

/// The balancer, and then the servers by ID.
fn nodes(backend: &ChatBackend) -> Vec<RunningNode> {
    let processes = backend.processes();
    let nodes = processes.filter_map(|(spec, address, process)| {
        Some(RunningNode::from_process(spec, address?, process))
    });
    let mut nodes: Vec<RunningNode> = nodes.collect();
    nodes.sort_unstable_by_key(|node| node.name.parse::<ServerId>().ok());
    nodes
}
