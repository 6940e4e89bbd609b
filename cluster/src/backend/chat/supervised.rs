//! The backend's support for a long-lived cluster.

use paxosctl_engine::schedule::ClusterView;
use paxosctl_engine::under_test::NodeState;
use paxosctl_faults::ServerId;

use super::{BALANCER, ChatBackend};
use crate::interrupt::Interrupt;
use crate::process::{Process, tear_down};

impl ChatBackend {
    /// Keeps the balancer and the servers running, stops the clients, and forgets the interrupt of the command that
    /// started them.
    pub fn detach_from_run(&mut self) {
        let clients = self.nodes.extract_if(.., |node| node.spec.takes_commands);
        let mut clients: Vec<Process> = clients.map(|node| node.process).collect();
        // A client that could not be stopped still dies with us.
        let _ = tear_down(&mut clients);
        self.nodes.retain_mut(|node| !node.has_left());
        (self.interrupt, self.cpu) = (Interrupt::default(), None);
        self.inbox.clear();
        // Waking for every event would take CPU time from the servers.
        self.watcher.stop_watching();
    }

    /// The nodes and their states.
    pub fn view(&mut self) -> ClusterView {
        let mut view = ClusterView {
            servers: self.addresses.keys().map(ServerId::to_string).collect(),
            others: vec![BALANCER.to_owned()],
            ..ClusterView::default()
        };
        for node in &mut self.nodes {
            match node.state() {
                NodeState::Down => drop(view.down.insert(node.name().to_owned())),
                NodeState::Paused => drop(view.paused.insert(node.name().to_owned())),
                NodeState::Running | NodeState::Left => {}
            }
        }
        view
    }

    /// Whether the servers' logs support losing unsynced data and rolling back.
    pub fn can_roll_back(&self) -> bool {
        self.spec.keeps_copies && self.spec.notes_unsynced
    }

    /// Forgets a server that has left, so that its directory can be moved.
    pub fn forget_server(&mut self, server: ServerId) {
        let name = server.to_string();
        (self.nodes).retain_mut(|node| node.name() != name || !node.has_left());
    }
}
