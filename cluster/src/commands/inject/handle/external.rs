//! Controls the nodes of an external system through its supervisor.

use paxosctl_engine::schedule::ClusterView;
use paxosctl_engine::under_test::{Action, Effect, ServerQuery};
use paxosctl_text::message;

use super::super::disks::DiskSupport;
use crate::program::backend::external::SystemStatus;
use crate::program::exit::Failure;
use crate::program::interrupt::Interrupt;
use crate::program::output::note;
use crate::program::process::Identity;
use crate::program::state::{ActiveFaults, Clusters, SupervisedCluster};
use crate::program::supervisor::{Connection, PUBLISHED_CLIENT, Request, Response};

pub(super) struct ExternalControl {
    connection: Connection,
    /// The supervisor process. The whole cluster exits with it.
    pub supervisor: Identity,
    /// The servers and the sidecars.
    nodes: Vec<String>,
    pub disks: DiskSupport,
}

impl ExternalControl {
    /// Connects to the supervisor, and also returns the active manual faults.
    ///
    /// # Errors
    /// The supervisor is not running.
    pub fn open(
        clusters: &Clusters,
        cluster: &SupervisedCluster,
        interrupt: &Interrupt,
    ) -> Result<(ExternalControl, ActiveFaults), Failure> {
        let mut connection = Connection::open(clusters, cluster, interrupt)?;
        let state = connection.status()?;
        let disks = match state.status.has_disks {
            true => DiskSupport::Breakable {
                has_snapshots: state.status.has_copies,
            },
            false => DiskSupport::Plain,
        };
        let servers = state.status.servers.into_iter();
        let sidecars = state
            .nodes
            .into_iter()
            .filter(|node| node.sidecar_state.is_some());
        let nodes = servers
            .map(|server| server.name)
            .chain(sidecars.map(|node| node.name));
        let control = ExternalControl {
            connection,
            supervisor: cluster.keeper,
            nodes: nodes.collect(),
            disks,
        };
        Ok((control, state.in_force))
    }

    /// Accepts a sidecar, a server (`s1`) or one of its processes (`s1/redis`).
    pub fn has_node(&self, name: &str) -> bool {
        let server = name.split('/').next();
        server.is_some_and(|server| self.nodes.iter().any(|known| known == server))
    }

    pub fn view(&mut self) -> Result<ClusterView, Failure> {
        let seen = self.connection.status()?;
        let mut view = view(&seen.status);
        for node in seen.nodes {
            match node.sidecar_state.as_deref() {
                Some("down") => drop(view.down.insert(node.name)),
                Some("paused") => drop(view.paused.insert(node.name)),
                _ => {}
            }
        }
        if !seen.published.is_empty() {
            view.clients.push(PUBLISHED_CLIENT.to_owned());
        }
        Ok(view)
    }

    /// The most advanced server, by the system's own measure.
    pub fn ahead(&mut self) -> Result<Option<String>, Failure> {
        match self.connection.request(&Request::Ahead)? {
            Response::Ahead(server) => Ok(server),
            _ => Err(self.connection.unexpected_response()),
        }
    }

    /// The server that the system's probes name, or the reason that they name none.
    pub fn locate(&mut self, query: &ServerQuery) -> Result<Result<String, String>, Failure> {
        match self.connection.request(&Request::Locate(query.clone()))? {
            Response::Located(server) => Ok(server),
            _ => Err(self.connection.unexpected_response()),
        }
    }

    pub fn apply(&mut self, action: Action, in_force: &ActiveFaults) -> Result<Effect, Failure> {
        let in_force = in_force.clone();
        match self
            .connection
            .request(&Request::Act { action, in_force })?
        {
            Response::Done { effect, late } => {
                for (server, reason) in late {
                    note(&format!(
                        "{server} is running but not ready yet: {}",
                        message(&reason)
                    ));
                }
                Ok(effect)
            }
            _ => Err(self.connection.unexpected_response()),
        }
    }

    pub fn save_active_faults(&mut self, in_force: &ActiveFaults) -> Result<(), Failure> {
        match self.connection.request(&Request::Note(in_force.clone()))? {
            Response::Noted => Ok(()),
            _ => Err(self.connection.unexpected_response()),
        }
    }
}

/// Builds the view that selectors resolve against. A server is down when all its processes are.
fn view(status: &SystemStatus) -> ClusterView {
    let mut view = ClusterView {
        leader: status.leader.clone(),
        ..ClusterView::default()
    };
    for server in &status.servers {
        view.servers.push(server.name.clone());
        if server.paused {
            view.paused.insert(server.name.clone());
        }
        if !server.is_up() {
            view.down.insert(server.name.clone());
        }
        let ended = server.processes.iter().filter(|one| one.ended.is_some());
        view.down.extend(ended.map(|process| process.name.clone()));
    }
    view
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::backend::external::{ProcessStatus, ServerStatus};

    fn server(name: &str, processes: &[(&str, bool)]) -> ServerStatus {
        let processes = processes.iter().map(|(process, is_up)| ProcessStatus {
            name: (*process).to_owned(),
            pid: Some(7),
            ended: (!is_up).then(|| "signal 9".to_owned()),
        });
        ServerStatus {
            name: name.into(),
            address: "10.77.0.1".into(),
            paused: name == "s1",
            is_starting: false,
            up_ms: 5,
            restarts: 0,
            clock_ahead_us: 0,
            processes: processes.collect(),
        }
    }

    #[test]
    fn servers_and_their_processes_are_down_by_name() {
        let status = SystemStatus {
            has_leader: true,
            leader: Some("s1".into()),
            has_disks: false,
            has_copies: false,
            servers: vec![
                server("s1", &[("s1", true)]),
                server("s2", &[("s2", false)]),
                server("s3", &[("s3/redis", false), ("s3/sentinel", true)]),
                server("s4", &[("s4/redis", false), ("s4/sentinel", false)]),
            ],
        };
        let view = view(&status);
        assert_eq!(view.servers, ["s1", "s2", "s3", "s4"]);
        assert_eq!(view.leader.as_deref(), Some("s1"));
        assert_eq!(Vec::from_iter(view.paused), ["s1"]);
        let down = ["s2", "s3/redis", "s4", "s4/redis", "s4/sentinel"];
        assert_eq!(Vec::from_iter(view.down), down);
    }
}
