//! Controls the chat's nodes: local processes that outlive the command that started them.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use paxosctl_engine::name;
use paxosctl_engine::schedule::ClusterView;
use paxosctl_engine::under_test::{Action, Backend, Effect};
use paxosctl_judge::OrderBy;
use paxosctl_node::ids::Slot;
use paxosctl_node::io::RealDisk;
use paxosctl_node::wal::Log;
use paxosctl_tables::ServerId;
use paxosctl_tables::link::LinkRules;

use crate::program::backend::chat::{BALANCER, ChatBackend, has_copy, notes_unsynced};
use crate::program::exit::Failure;
use crate::program::interrupt::Interrupt;
use crate::program::membership::{MembershipGoal, ServerEndpoints};
use crate::program::process::{LINKS_FILE, runs_this_program};
use crate::program::state::{ActiveFaults, Clusters, RunningCluster, RunningNode};

pub struct ChatControl {
    cluster: RunningCluster,
    backend: ChatBackend,
}

impl ChatControl {
    /// # Errors
    /// The cluster's processes are not visible, or the machine was restarted since.
    pub fn open(
        clusters: &Clusters,
        cluster: RunningCluster,
        in_force: &ActiveFaults,
        interrupt: &Interrupt,
    ) -> Result<ChatControl, Failure> {
        clusters.require_visible(&cluster)?;
        if cluster.has_stale_pids() {
            let name = &cluster.name;
            return Err(Failure::Cluster(format!(
                "the machine or container has restarted since the cluster `{name}` was started; `paxosctl \
                 down {name}` cleans up"
            )));
        }
        let table = LinkRules {
            generation: newest_generation(&cluster),
            rules: Vec::new(),
        };
        let mut backend = ChatBackend::adopt(&cluster, cluster.key()?, table, interrupt.clone())?;
        // A restarted node must get the active link rules.
        backend.assume_links(in_force.rules());
        Ok(ChatControl { cluster, backend })
    }

    pub fn has_node(&self, name: &str) -> bool {
        self.cluster.nodes.iter().any(|node| node.name == name)
    }

    /// Whether the servers' logs support losing unsynced data and rolling back.
    pub fn can_roll_back(&self) -> bool {
        let mut nodes = self.cluster.nodes.iter();
        nodes.any(|node| has_copy(&node.dir) && notes_unsynced(&node.dir))
    }

    /// PID of the foreground `up`, if any.
    pub fn foreground(&self) -> Option<u32> {
        self.cluster.supervisor().map(|supervisor| supervisor.pid)
    }

    /// Builds a view from the process states and the servers' statuses.
    pub fn view(&mut self) -> ClusterView {
        let mut view = ClusterView {
            servers: self.servers().cloned().collect(),
            others: vec![BALANCER.to_owned()],
            ..ClusterView::default()
        };
        let alive: Vec<String> = self
            .cluster
            .processes()
            .iter()
            .map(|process| process.name().to_owned())
            .collect();
        for node in &self.cluster.nodes {
            if !alive.contains(&node.name) {
                view.down.insert(node.name.clone());
            } else if node.identity.is_stopped() {
                view.paused.insert(node.name.clone());
            }
        }
        let statuses = self.backend.doors().statuses();
        view.leader = statuses
            .iter()
            .filter_map(|status| status.leader.filter(|b| b.owner() == Some(status.server)))
            .max()
            .and_then(|ballot| ballot.owner())
            .map(|leader| leader.to_string());
        for status in &statuses {
            for client in &status.clients {
                // A name that is invalid in a plan cannot be a selector either.
                let is_selectable = name::parse_client_name(&client.name).is_ok();
                if is_selectable && !view.clients.contains(&client.name) {
                    view.clients.push(client.name.clone());
                    let server = status.server.to_string();
                    view.server_of.insert(client.name.clone(), server);
                }
            }
        }
        view.clients.sort();
        view
    }

    fn servers(&self) -> impl Iterator<Item = &String> {
        let names = self.cluster.nodes.iter().map(|node| &node.name);
        names.filter(|name| *name != BALANCER)
    }

    pub fn was_removed(&self, server: ServerId) -> bool {
        let removed = self.cluster.removed();
        removed.iter().any(|(other, _)| *other == server)
    }

    /// Endpoints for querying the servers.
    pub fn endpoints(&mut self) -> ServerEndpoints {
        self.backend.doors()
    }

    /// Disk incarnation of a server that is down; `None` if it has no readable log.
    pub fn incarnation_of(&self, server: ServerId) -> Option<u64> {
        let log = self
            .cluster
            .nodes_dir()
            .join(server.to_string())
            .join("log");
        let disk = RealDisk::read_only(&log).ok()?;
        let log = Log::read_only(Arc::new(disk)).ok()??;
        Some(log.recovered.incarnation)
    }

    /// # Errors
    /// The server does not start.
    pub fn start_joining_server(&mut self, server: ServerId) -> Result<(), Failure> {
        if self.cluster.key()?.secret.is_none() {
            return Err(Failure::Cluster(
                "this cluster was started by an earlier version of paxosctl; `paxosctl down` and `paxosctl up` \
                 restart it, and keep its messages"
                    .into(),
            ));
        }
        Ok(self.backend.start_server(server)?)
    }

    /// # Errors
    /// The server does not exit, or its directory cannot be changed.
    pub fn wipe_disk(&mut self, server: ServerId) -> Result<(), Failure> {
        self.backend.empty_disk(server)?;
        Ok(())
    }

    /// See [`ChatBackend::reconfigure`].
    pub fn await_change(
        &mut self,
        wanted: MembershipGoal,
        timeout: Duration,
        report: &mut dyn FnMut(&str),
    ) -> Result<Slot, String> {
        self.backend.reconfigure(wanted, timeout, report)
    }

    /// Terminates a removed server and moves its directory aside. The state file is updated last, so that an
    /// interrupted call can be repeated.
    ///
    /// # Errors
    /// The server does not exit, or a file cannot be changed.
    pub fn retire_server(&mut self, clusters: &Clusters, server: ServerId) -> Result<(), Failure> {
        self.backend.retire_server(server)?;
        self.cluster.archive_server_dir(server)?;
        let name = server.to_string();
        self.cluster.nodes.retain(|node| node.name != name);
        clusters.write(&self.cluster)
    }

    pub fn apply(&mut self, action: &Action) -> Result<Effect, Failure> {
        self.reject_mixed_versions(action)?;
        Ok(self.backend.apply(action)?)
    }

    /// # Errors
    /// A server would start alongside incompatible servers of an older paxosctl. Such clusters have no secret.
    fn reject_mixed_versions(&self, action: &Action) -> Result<(), Failure> {
        let Action::Start { nodes } = action else {
            return Ok(());
        };
        let is_server = |name: &str| name != BALANCER;
        let knows_secret = self.cluster.key().is_ok_and(|key| key.secret.is_some());
        if knows_secret || !nodes.iter().any(|node| is_server(node)) {
            return Ok(());
        }
        let processes = self.cluster.processes();
        let other = processes.iter().find(|process| {
            is_server(process.name())
                && !nodes.iter().any(|node| node == process.name())
                && !runs_this_program(process.pid())
        });
        match other {
            None => Ok(()),
            Some(other) => Err(Failure::Cluster(format!(
                "{} runs an earlier version of paxosctl, which is incompatible with this one; restart all \
                 nodes: paxosctl restart all",
                other.name()
            ))),
        }
    }

    /// Saves the process identities of started nodes, then detaches them so that they outlive this command. Returns the
    /// failure to detach, if any.
    ///
    /// # Errors
    /// The state cannot be written.
    pub fn save_processes(&mut self, clusters: &Clusters) -> Result<Option<Failure>, Failure> {
        let before = self.cluster.clone();
        for (spec, address, process) in self.backend.processes() {
            let nodes = &mut self.cluster.nodes;
            match nodes.iter_mut().find(|node| node.name == spec.name) {
                Some(node) => node.identity = process.identity(),
                None => nodes.push(RunningNode::from_process(spec, address, process)),
            }
        }
        // The balancer first, then the servers by ID.
        let nodes = &mut self.cluster.nodes;
        nodes.order_by(|node| node.name.parse::<ServerId>().ok());
        if self.cluster != before {
            clusters.write(&self.cluster)?;
        }
        Ok(self.backend.release_started().err().map(Failure::from))
    }
}

/// The generation of the newest link table that any node was given.
fn newest_generation(cluster: &RunningCluster) -> u64 {
    let tables = cluster.nodes.iter().filter_map(|node| {
        let text = fs::read_to_string(node.dir.join(LINKS_FILE)).ok()?;
        serde_json::from_slice::<LinkRules>(text.as_bytes()).ok()
    });
    tables.map(|table| table.generation).max().unwrap_or(0)
}
