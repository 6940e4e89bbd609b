//! The hosts in which commands run, and the faults that name the first of them.

use std::os::fd::BorrowedFd;

use paxosctl_engine::plan::Plan;
use paxosctl_engine::system::{CommandSettings, Mount, MountMode, MountSource, ServerSpec};
use paxosctl_engine::under_test::NodeChange;

use super::Commands;
use crate::backend::common::output_capture::OutputLog;
use crate::backend::external::error::StartError;
use crate::backend::external::node_map::host_names;
use crate::backend::external::nodes::Nodes;
use crate::backend::external::server::Server;

/// The host of a command.
#[derive(Debug, Clone)]
pub(super) struct Place {
    /// One of the commands' own hosts, a server or a sidecar.
    pub host: String,
    pub is_in_image: bool,
}

impl Commands {
    fn first_host(&mut self, name: &str) -> Option<&mut Server> {
        self.hosts.first_mut().filter(|host| host.name == name)
    }

    /// Kills the processes of one of the commands' own hosts, except those that the setup started.
    pub(super) fn kill_all_but_setup(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        let setups = self.setup_programs.iter();
        let spared = setups
            .filter(|(name, _)| *name == host.name)
            .map(|(_, pid)| *pid);
        host.sandbox.host.kill_others(&Vec::from_iter(spared));
        host.sandbox.resume();
    }

    /// Kills the commands, if `name` is their host. No others start until [`Commands::restart`].
    pub fn kill(&mut self, name: &str) -> Option<NodeChange> {
        self.first_host(name)?;
        self.kill_all_but_setup(0);
        if std::mem::replace(&mut self.is_down, true) {
            return Some(NodeChange::noop(name, "it is down"));
        }
        Some(NodeChange::Exited {
            node: name.to_owned(),
            status: "signal 9".into(),
        })
    }

    /// Lets commands start again, if `name` is their host. Returns whether it was down.
    pub fn restart(&mut self, name: &str) -> Option<bool> {
        self.first_host(name)?;
        Some(std::mem::take(&mut self.is_down))
    }

    /// Whether the host with this name is up, and the host, if it is the commands'.
    pub fn pausable(&mut self, name: &str) -> Option<(bool, &mut Server)> {
        Some((!self.is_down, self.first_host(name)?))
    }

    pub fn hosts(&self) -> &[Server] {
        &self.hosts
    }

    pub(super) fn create_hosts(&mut self, plan: &Plan, nodes: &Nodes) -> Result<(), StartError> {
        let description = nodes.description();
        let containers = description.commands.containers();
        for (index, name) in host_names(plan).iter().enumerate() {
            let mut spec = ServerSpec::default();
            if let Some(&container) = containers.get(index) {
                spec.container = container.clone();
                // The commands' scripts are beside the description, which the host has covered with a writable layer.
                let here = description.here.display().to_string();
                spec.container.mounts.entry(here.clone()).or_insert(Mount {
                    from: MountSource::Path(here),
                    mode: MountMode::ReadOnly,
                });
                spec.container.mounts.remove("/");
            }
            let host = Server::with_spec(name, spec, nodes.map(), nodes.network())?;
            self.hosts.push(host);
        }
        let path = self.hosts[0].output_log("", nodes.map());
        let log = OutputLog::open(&path).map_err(|error| StartError::File(path, error))?;
        self.log = Some(log);
        Ok(())
    }

    pub(super) fn place_of(&self, settings: &CommandSettings, nodes: &Nodes) -> Place {
        if let Some(node) = &settings.node {
            let spec = nodes.description().server_spec(node);
            return Place {
                host: node.clone(),
                is_in_image: spec.container.image.is_some(),
            };
        }
        let containers = nodes.description().commands.containers();
        let index = containers
            .iter()
            .position(|own| **own == settings.container);
        Place {
            host: self.hosts[index.unwrap_or(0)].name.clone(),
            is_in_image: index.is_some(),
        }
    }

    /// Whether commands can run in this host now. A fault that ends a node also ends the commands in it.
    pub(super) fn is_host_up(&self, name: &str, nodes: &Nodes) -> bool {
        if let Some(index) = self.hosts.iter().position(|own| own.name == name) {
            return index > 0 || !self.is_down;
        }
        let mut sidecars = nodes.sidecars().iter();
        nodes
            .all()
            .any(|node| node.name == name && node.is_fully_up())
            || sidecars.any(|sidecar| sidecar.server.name == name && sidecar.is_done())
    }

    /// The descriptors that become readable when a command exits, except those of the servers, or when it prints a lot.
    pub fn fds<'a>(&'a self, nodes: &'a Nodes) -> impl Iterator<Item = BorrowedFd<'a>> {
        let sidecars = nodes.sidecars().iter().map(|sidecar| &sidecar.server);
        let is_used = |host: &&Server| {
            let mut running = self.running.iter();
            running.any(|own| self.entries[own.entry].place.host == host.name)
        };
        let hosts = self.hosts.iter().chain(sidecars).filter(is_used);
        let outputs = self.running.iter().filter_map(|own| own.exec.busy_output());
        hosts.filter_map(|host| host.sandbox.fd()).chain(outputs)
    }
}
