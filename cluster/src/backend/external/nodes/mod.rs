//! The servers and sidecars on their network, and whether they are ready.

mod group_setup;
mod positions;
mod published_ports;
mod readiness;
mod start_order;
mod status;

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use paxosctl_engine::fault::Upgrade;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::saved::record::SidecarState;
use paxosctl_engine::system::{DependencyOrder, Description};
use paxosctl_engine::under_test::{NodeChange, Observation, Readiness};
use paxosctl_engine::workload::Model;
use paxosctl_faults::ServerId;
use paxosctl_hosts::{Disk, Network};

use super::calls::Calls;
use super::error::StartError;
use super::journal::Journal;
use super::node_map::{NodeMap, split_name};
use super::server::{Prober, Server, Sidecar};
use crate::clock::monotonic;
use start_order::early_exit_error;

pub use positions::PositionPoller;
pub use published_ports::PublishRequest;
pub(crate) use published_ports::PublishTarget;
pub use readiness::ReadinessCheck;
pub use start_order::{Policies, Startup};
pub use status::{EnterInfo, NodeSummary, ServerStatus, SystemStatus};

#[derive(Debug)]
pub struct Nodes {
    map: NodeMap,
    order: DependencyOrder,
    network: Network,
    calls: Calls,
    servers: Vec<Server>,
    sidecars: Vec<Sidecar>,
    /// Readiness probes of restarted servers that are not ready yet, by server index.
    restarting: BTreeMap<usize, Prober>,
    /// One readiness probe per server, while waiting for the system to settle.
    settling: Option<Vec<Prober>>,
    settle_limit: Duration,
}

impl Nodes {
    /// Creates the network and the hosts, without starting any program.
    ///
    /// # Errors
    /// A host cannot be created.
    pub fn new(plan: &Plan, map: NodeMap, seed: u64) -> Result<Nodes, StartError> {
        let network = Network::start(seed)?;
        let calls = Calls::new(plan, &map, &network, seed)?;
        if map.uses_names {
            paxosctl_hosts::internal::set_directory(&network, map.directory(Vec::new()));
        }
        let servers = (map.servers.iter())
            .map(|node| Server::new(&node.name, &map, &network))
            .collect::<Result<Vec<Server>, StartError>>()?;
        let sidecars = (map.description.sidecars.iter())
            .map(|(name, service)| Sidecar::new(name, service.runs, &map, &network))
            .collect::<Result<Vec<Sidecar>, StartError>>()?;
        let converged_within = plan.expect.converged_within.unwrap_or(plan.settle);
        Ok(Nodes {
            order: DependencyOrder::new(&map.description, servers.len() as u16),
            map,
            network,
            calls,
            servers,
            sidecars,
            restarting: BTreeMap::new(),
            settling: None,
            settle_limit: plan.settle.min(converged_within),
        })
    }

    pub fn map(&self) -> &NodeMap {
        &self.map
    }

    pub fn description(&self) -> &Description {
        &self.map.description
    }

    pub fn order(&self) -> &DependencyOrder {
        &self.order
    }

    pub fn network(&self) -> &Network {
        &self.network
    }

    pub fn calls(&self) -> &Calls {
        &self.calls
    }

    pub fn servers(&self) -> &[Server] {
        &self.servers
    }

    pub fn servers_mut(&mut self) -> &mut [Server] {
        &mut self.servers
    }

    pub fn server(&self, index: usize) -> &Server {
        &self.servers[index]
    }

    pub fn server_mut(&mut self, index: usize) -> &mut Server {
        &mut self.servers[index]
    }

    pub fn sidecars(&self) -> &[Sidecar] {
        &self.sidecars
    }

    pub fn sidecars_mut(&mut self) -> &mut [Sidecar] {
        &mut self.sidecars
    }

    /// A server, with the map that most of its methods need.
    pub fn with_map(&mut self, index: usize) -> (&mut Server, &NodeMap) {
        (&mut self.servers[index], &self.map)
    }

    /// The servers and the sidecars, with the map.
    pub fn all_with_map(&mut self) -> (impl Iterator<Item = &mut Server>, &NodeMap) {
        let sidecars = self.sidecars.iter_mut().map(|sidecar| &mut sidecar.server);
        (self.servers.iter_mut().chain(sidecars), &self.map)
    }

    /// Whether a server has left the cluster, or has yet to join it.
    pub fn is_absent(&self, server: &str) -> bool {
        self.map.absent.iter().any(|absent| absent == server)
    }

    pub fn set_member(&mut self, server: &str, is_member: bool) {
        self.map.absent.retain(|absent| absent != server);
        if !is_member {
            self.map.absent.push(server.to_owned());
        }
    }

    /// Lets a server start that has never run.
    pub fn admit(&mut self, server: &str) {
        self.map.newcomers.retain(|newcomer| newcomer != server);
    }

    /// Gives a server the address of its next host.
    pub fn set_address(&mut self, index: usize, address: Ipv4Addr) {
        self.map.servers[index].ip = address.to_string();
    }

    pub fn assign_server(&mut self, client: &str, server: ServerId) {
        self.map.assign_server(client, server);
    }

    /// Changes the workload of the clients that start from now on.
    pub fn set_workload(&mut self, workload: Model) {
        self.map.workload = workload;
        self.map.pointer_evidence = Default::default();
    }

    /// Replaces the host of a server or sidecar, if it has ended or the node has a new address.
    ///
    /// # Errors
    /// The host cannot be created.
    pub fn renew_host(&mut self, name: &str) -> Result<(), StartError> {
        let sidecars = self.sidecars.iter_mut().map(|sidecar| &mut sidecar.server);
        (self.servers.iter_mut().chain(sidecars))
            .filter(|node| node.name == name)
            .try_for_each(|node| node.renew_host(&self.map, &self.network))
    }

    pub fn note_fault(&mut self) {
        for server in &mut self.servers {
            server.http_requests.note_fault();
        }
        self.map.creations.note_fault(monotonic());
        self.map.has_had_fault = true;
    }

    /// The servers and the sidecars.
    pub fn all(&self) -> impl Iterator<Item = &Server> {
        let services = self.sidecars.iter().map(|service| &service.server);
        self.servers.iter().chain(services)
    }

    /// A server or a sidecar.
    pub fn node_mut(&mut self, name: &str) -> Option<&mut Server> {
        self.all_with_map().0.find(|server| server.name == name)
    }

    pub fn sidecar_mut(&mut self, name: &str) -> Option<&mut Sidecar> {
        self.sidecars.iter_mut().find(|it| it.server.name == name)
    }

    /// # Errors
    /// There is no such server.
    pub fn server_index(&self, name: &str) -> Result<usize, StartError> {
        let index = self.servers.iter().position(|server| server.name == name);
        index.ok_or_else(|| StartError::Description(format!("no server {name}")))
    }

    pub fn is_running(&self, name: &str) -> bool {
        let mut servers = self.servers.iter();
        servers.any(|server| {
            server.name == name
                && server.is_up(None)
                && !server.sandbox.is_paused()
                && !server.sandbox.is_stopping()
        })
    }

    /// Upgrades a node from its next start on. Returns a no-op if that is impossible.
    pub fn upgrade(&mut self, name: &str, upgrade: &Upgrade) -> Option<NodeChange> {
        let (node, process) = split_name(name);
        let reason = self.map.upgrade(node, process, upgrade).err()?;
        Some(NodeChange::noop(name, &reason))
    }

    pub fn launch_sidecar(
        &mut self,
        name: &str,
        journal: &mut Journal,
    ) -> Result<Option<u32>, StartError> {
        let mut sidecars = self.sidecars.iter_mut();
        let Some(sidecar) = sidecars.find(|it| it.server.name == name && !it.server.is_up(None))
        else {
            return Ok(None);
        };
        let pid = sidecar.restart(&self.map, &self.network)?;
        journal.push(Observation::Readiness(Readiness {
            at_us: journal.now_us(),
            server: name.to_owned(),
            is_ready: false,
        }));
        Ok(Some(pid))
    }

    /// Advances the shutdowns, and kills the nodes that are past their deadline.
    pub fn poll_stopping(&mut self) {
        for server in self.all_with_map().0 {
            let Some(deadline) = server.sandbox.kill_at() else {
                continue;
            };
            if server.exit_status(None).is_some() {
                server.sandbox.reset();
            } else {
                server.advance_shutdown(deadline);
            }
        }
    }

    pub fn disks(&self) -> impl Iterator<Item = io::Result<&Disk>> {
        let disks = self.servers.iter().map(|server| server.disk.as_ref());
        disks.map(|disk| disk.ok_or_else(|| io::ErrorKind::Unsupported.into()))
    }

    /// Restarts the sidecars that have failed, and records their changes of state.
    pub fn poll_sidecars(&mut self, journal: &mut Journal) {
        let at_us = journal.now_us();
        for service in &mut self.sidecars {
            let had_exited = service.has_exited();
            // A sidecar's own log shows why it fails, and the clients show whether that matters.
            let _ = service.advance(&self.map);
            if service.has_exited() != had_exited {
                journal
                    .circumstances_mut()
                    .sidecar_states
                    .push(SidecarState {
                        at_us,
                        sidecar: service.server.name.clone(),
                        is_up: had_exited,
                    });
            }
            if service.take_recovered() {
                journal.push(Observation::Readiness(Readiness {
                    at_us,
                    server: service.server.name.clone(),
                    is_ready: true,
                }));
            }
        }
    }

    /// Makes all nodes start as after a restart, from their stored data.
    pub fn mark_recovering(&mut self) {
        self.servers.iter_mut().for_each(Server::mark_recovering);
        for service in &mut self.sidecars {
            service.mark_recovering(&self.map);
        }
    }

    /// # Errors
    /// A server exited.
    pub fn check_alive(&mut self) -> Result<(), StartError> {
        for server in &mut self.servers {
            if let Some(ended) = server.pump(&self.map).into_iter().next() {
                return Err(early_exit_error(ended, server));
            }
        }
        Ok(())
    }
}
