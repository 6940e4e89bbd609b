//! What the supervisor of a long-lived cluster needs of its backend, for `up`, `ps` and `watch`.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use paxosctl_engine::plan::Load;
use paxosctl_engine::schedule::ClusterView;
use paxosctl_faults::ServerId;
use paxosctl_hosts::Network;

use super::ExternalBackend;
use super::error::StartError;
use super::node_map::READER;
use super::nodes::{Nodes, ReadinessCheck, SystemStatus};
use crate::backend::common::load::{OpSource, RunningLoad};
use crate::clock::monotonic;
use crate::interrupt::Interrupt;

/// The client's operations per second.
const RATE: f64 = 4.0;

impl ExternalBackend {
    pub fn nodes(&self) -> &Nodes {
        &self.nodes
    }

    pub fn nodes_mut(&mut self) -> &mut Nodes {
        &mut self.nodes
    }

    /// Declares that the cluster is interactive, so that finding its leader must not depend on traffic.
    pub(crate) fn set_interactive(&mut self) {
        self.leaders.set_interactive();
        self.monitors.set_interactive();
    }

    /// Keeps the system running after its run: stops the clients and forgets the run's interrupt.
    pub fn detach_from_run(&mut self) {
        self.interrupt = Interrupt::default();
        self.clients.clear();
        self.journal.inbox_mut().clear();
    }

    pub fn status(&mut self) -> SystemStatus {
        self.pump();
        SystemStatus {
            has_leader: self.leaders.has_probe(),
            leader: self.leaders.current(&self.nodes),
            servers: self.nodes.server_statuses(),
            has_disks: self.nodes.map().has_disks,
            has_copies: self.nodes.map().rolls_back,
            uses_names: self.nodes.map().uses_names,
        }
    }

    /// The leader of each group whose role has a probe.
    pub(crate) fn role_leaders(&self) -> BTreeMap<String, Option<String>> {
        self.leaders.of_roles().clone()
    }

    /// The network that connects the hosts.
    pub fn network(&self) -> &Network {
        self.nodes.network()
    }

    /// The parent of the nodes' directories.
    pub fn dir(&self) -> &Path {
        self.nodes.map().root()
    }

    /// Starts a client that sends a few requests per second, to a different server for each `turn`. It runs on the host
    /// of the final reads.
    ///
    /// # Errors
    /// Its program cannot be started.
    pub fn start_client(&mut self, turn: u16) -> Result<(), StartError> {
        let servers = self.nodes.map().layout.client_servers();
        let server = servers[usize::from(turn) % servers.len()];
        let server = ServerId(self.nodes.server_index(server)? as u16 + 1);
        self.nodes.assign_server(READER, server);
        self.clients.join(READER, 1, &self.nodes)?;
        let load = Load {
            clients: 1,
            rate: Some(RATE),
            arrivals: Default::default(),
            burst: None,
            mix: Default::default(),
            kafka: Default::default(),
            watch: Default::default(),
            work: None,
            bytes: (0, 0),
            lasts: Duration::from_secs(365 * 86_400),
            seed: self.journal.now_us(),
        };
        let load = RunningLoad::new(&load, self.nodes.map().workload, (0, 1), monotonic());
        if let Some(worker) = self.clients.get_mut(READER) {
            worker.source = OpSource::Load(Box::new(load));
        }
        Ok(())
    }

    /// Kills all clients. Their operations in flight become indeterminate.
    pub fn end_clients(&mut self) {
        let began_at = self.journal.began_at().unwrap_or_default();
        for worker in self.clients.iter_mut() {
            worker.stop(began_at, self.journal.inbox_mut());
        }
        self.clients.clear();
    }

    /// Advances the probes of `check`, and returns the conditions that are not met. Nodes that are down or paused are exempt.
    pub fn unready(&mut self, check: &mut ReadinessCheck, view: &ClusterView) -> Vec<String> {
        let mut missing = check.poll(&mut self.nodes, view);
        // A system need not replace a leader that is still down or paused.
        let is_whole = view.down.is_empty() && view.paused.is_empty();
        if is_whole && self.leaders.has_probe() && self.leaders.current(&self.nodes).is_none() {
            missing.push("there is no leader".into());
        }
        missing
    }
}
