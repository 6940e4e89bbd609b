//! An external system under a supervisor.

use std::collections::BTreeMap;

use paxosctl_engine::schedule::ClusterView;
use paxosctl_engine::under_test::Observation;

use super::dashboard_feed::{DashboardData, DashboardFeed};
use super::publish::{PUBLISHED_CLIENT, Publisher};
use super::rpc::{ClusterStatus, DiskSupport, ExternalStatus};
use crate::backend::external::{EnterInfo, ExternalBackend, SystemStatus};
use crate::exit::Failure;
use crate::state::{Clusters, SupervisedCluster};

pub struct SupervisedExternal {
    /// Dropped before the backend, whose network it uses.
    pub(super) publisher: Option<Publisher>,
    pub(super) backend: ExternalBackend,
    pub(super) feed: DashboardFeed,
    /// The contents of the state file.
    state: SupervisedCluster,
    is_saved: bool,
    /// Number of packets that each link fault affected.
    hits: BTreeMap<String, u64>,
}

impl SupervisedExternal {
    pub fn new(
        backend: ExternalBackend,
        publisher: Option<Publisher>,
        state: SupervisedCluster,
    ) -> SupervisedExternal {
        SupervisedExternal {
            publisher,
            backend,
            feed: DashboardFeed::new(),
            state,
            is_saved: false,
            hits: BTreeMap::new(),
        }
    }

    pub(super) fn view(&mut self) -> ClusterView {
        let mut view = view(&self.backend.status());
        for node in self.backend.nodes().node_summaries() {
            let Some(state) = node.sidecar_state else {
                continue;
            };
            match state.as_str() {
                "down" => drop(view.down.insert(node.name.clone())),
                "paused" => drop(view.paused.insert(node.name.clone())),
                _ => {}
            }
            view.others.push(node.name);
        }
        if (self.publisher.as_ref()).is_some_and(|publisher| !publisher.mappings.is_empty()) {
            view.clients.push(PUBLISHED_CLIENT.to_owned());
        }
        view
    }

    pub(super) fn status(&mut self) -> ClusterStatus {
        let status = self.backend.status();
        let disks = if status.has_disks {
            let has_snapshots = status.has_copies;
            DiskSupport::Breakable { has_snapshots }
        } else {
            DiskSupport::Plain
        };
        let publishers = self.publisher.iter();
        let published = publishers.flat_map(|publisher| publisher.mappings.clone());
        let external = ExternalStatus {
            status,
            nodes: self.backend.nodes().node_summaries(),
            role_leaders: self.backend.role_leaders(),
            hits: self.hits.clone(),
            published: published.collect(),
        };
        ClusterStatus {
            view: self.view(),
            disks,
            external,
            ..ClusterStatus::default()
        }
    }

    /// A restarted server may have a new host.
    pub(super) fn save_state(&mut self, clusters: &Clusters) -> Result<(), Failure> {
        let hosts = self.backend.nodes().init_processes();
        if !self.is_saved || hosts != self.state.hosts {
            (self.state.hosts, self.is_saved) = (hosts, false);
            clusters.write_supervised(&self.state)?;
            self.is_saved = true;
        }
        Ok(())
    }

    pub(super) fn observe(&mut self, observation: Observation) {
        if let Observation::Hits(hits) = &observation {
            let packets: u64 = hits.links.iter().map(|(_, packets)| packets).sum();
            *self.hits.entry(hits.rule.clone()).or_default() += packets;
        }
        self.feed.observe(observation);
    }

    pub(super) fn dashboard_data(
        &mut self,
        since: u64,
        client: Option<bool>,
    ) -> Result<DashboardData, String> {
        let data = self.feed.poll(&mut self.backend, since, client);
        data.map_err(|error| error.to_string())
    }

    pub(super) fn enter_info(&self, node: &str) -> Result<EnterInfo, String> {
        self.backend.nodes().enter_info(node)?.ok_or_else(|| {
            let nodes = self.backend.nodes().node_summaries().into_iter();
            let names: Vec<String> = nodes.map(|summary| summary.name).collect();
            format!("unknown node `{node}`; the nodes are {}", names.join(", "))
        })
    }
}

/// The states of the servers. A server is down when all its processes are down or about to be.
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
        if !server.is_up() || server.is_stopping {
            view.down.insert(server.name.clone());
        }
        let paused = server.processes.iter().filter(|process| process.is_paused);
        view.paused
            .extend(paused.map(|process| process.name.clone()));
        let ended = server.processes.iter().filter(|one| one.ended.is_some());
        view.down.extend(ended.map(|process| process.name.clone()));
    }
    view
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backend::external::{ProcessStatus, ServerStatus};

    fn server(name: &str, processes: &[(&str, bool)]) -> ServerStatus {
        let processes = processes.iter().map(|(process, is_up)| ProcessStatus {
            is_paused: false,
            name: (*process).to_owned(),
            pid: Some(7),
            ended: (!is_up).then(|| "signal 9".to_owned()),
        });
        ServerStatus {
            name: name.into(),
            address: "10.77.0.1".into(),
            paused: name == "s1",
            is_starting: false,
            is_stopping: false,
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
            uses_names: false,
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
