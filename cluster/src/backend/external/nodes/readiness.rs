//! Probes the readiness of restarted servers, and of all servers while the system settles.

use std::collections::BTreeMap;

use paxosctl_engine::name::server_of;
use paxosctl_engine::schedule::ClusterView;
use paxosctl_engine::system::StartCondition;
use paxosctl_engine::under_test::{Observation, Readiness};
use paxosctl_text::message;

use super::Nodes;
use super::start_order::has_head_start;
use crate::backend::external::journal::Journal;
use crate::backend::external::server::{Prober, Server};
use crate::clock::monotonic;

/// Repeats the readiness probes of a long-lived cluster.
#[derive(Debug, Default)]
pub struct ReadinessCheck {
    /// By server index, with the server's number of restarts when the probe began.
    probes: BTreeMap<usize, (u64, Prober)>,
}

impl ReadinessCheck {
    /// Advances the probes, and describes the nodes that are neither ready, down nor paused.
    pub fn poll(&mut self, nodes: &mut Nodes, view: &ClusterView) -> Vec<String> {
        let absent = view.down.union(&view.paused).map(|node| server_of(node));
        let absent: Vec<&str> = absent.collect();
        let mut missing = Vec::new();
        for (index, server) in nodes.servers.iter_mut().enumerate() {
            if absent.contains(&server.name.as_str()) {
                continue;
            }
            let known = self.probes.remove(&index);
            let mut probe = match known {
                Some((restarts, probe)) if restarts == server.restarts => probe,
                _ if absent.is_empty() => Prober::new(server),
                _ => Prober::single_server(server, &nodes.map),
            };
            if !probe.poll(server, &nodes.map) || nodes.restarting.contains_key(&index) {
                missing.push(format!("{} is not ready: {}", server.name, reason(&probe)));
            }
            self.probes.insert(index, (server.restarts, probe));
        }
        for sidecar in nodes
            .sidecars
            .iter()
            .filter(|sidecar| sidecar.is_recovering())
        {
            if !absent.contains(&sidecar.server.name.as_str()) {
                missing.push(format!("{} is not ready", sidecar.server.name));
            }
        }
        missing
    }
}

/// The reason that a server has not passed its probes.
fn reason(probe: &Prober) -> String {
    if probe.last.is_empty() {
        return "it is starting".to_owned();
    }
    message(&probe.last)
}

impl Nodes {
    /// Starts probing a server whose programs were restarted.
    pub fn record_restart(&mut self, index: usize, journal: &mut Journal) {
        let probe = Prober::single_server(&self.servers[index], &self.map);
        self.restarting.insert(index, probe);
        self.report_readiness(index, false, journal);
    }

    /// Probes the restarted servers, and returns those that have become ready.
    pub fn poll_restarting(&mut self, journal: &mut Journal) -> Vec<usize> {
        let mut ready = Vec::new();
        self.restarting.retain(|&index, probe| {
            let server = &mut self.servers[index];
            if server.sandbox.is_paused() {
                return true;
            }
            if !server.is_up(None) {
                // The server is down again. Probing resumes at its next start.
                return false;
            }
            let is_ready = probe.poll(server, &self.map);
            ready.extend(is_ready.then_some(index));
            !is_ready
        });
        for &index in &ready {
            self.report_readiness(index, true, journal);
        }
        ready
    }

    fn report_readiness(&mut self, index: usize, is_ready: bool, journal: &mut Journal) {
        self.servers[index].ready_at = is_ready.then(monotonic);
        journal.push(Observation::Readiness(Readiness {
            at_us: journal.now_us(),
            server: self.servers[index].name.clone(),
            is_ready,
        }));
    }

    /// The servers among these nodes that were restarted and are not ready yet, each with the reason.
    pub fn starting(&self, nodes: &[String]) -> Vec<(String, String)> {
        let probes = self.restarting.iter();
        let probes = probes.map(|(&index, probe)| (&self.servers[index].name, probe));
        probes
            .filter(|(name, _)| nodes.iter().any(|node| server_of(node) == *name))
            .map(|(name, probe)| (name.clone(), reason(probe)))
            .collect()
    }

    /// Whether a server was restarted, and is not ready yet.
    pub fn is_starting(&self, index: usize) -> bool {
        self.restarting.contains_key(&index)
    }

    /// Whether a restarted server or sidecar has reached this state.
    pub fn has_recovered(&self, node: &Server, until: StartCondition) -> bool {
        let mut sidecars = self.sidecars.iter();
        let is_ready = match self.server_index(&node.name) {
            Ok(index) => !self.is_starting(index),
            Err(_) => sidecars.any(|own| own.server.name == node.name && own.is_ready()),
        };
        node.is_up(None)
            && (is_ready || (until == StartCondition::Started && has_head_start(node, false)))
    }

    pub fn begin_settling(&mut self) {
        for server in &mut self.servers {
            server.http_requests.begin_settling(self.settle_limit);
        }
        let servers = self.servers.iter();
        let again = servers.map(|server| match &self.map.absent {
            absent if absent.is_empty() => Prober::new(server),
            absent if absent.contains(&server.name) => Prober::default(),
            // A probe of all servers would wait for the removed ones.
            _ => Prober::single_server(server, &self.map),
        });
        self.settling = Some(again.collect());
    }

    pub fn is_settling(&self) -> bool {
        self.settling.is_some()
    }

    /// The servers that keep the system from settling, each with the last result of its probe.
    pub fn unsettled(&self) -> impl Iterator<Item = (&str, &str)> {
        let probes = self.settling.iter().flatten().zip(&self.servers);
        let unready = probes.filter(|(probe, _)| !probe.has_passed());
        unready.map(|(probe, server)| (server.name.as_str(), probe.last.as_str()))
    }

    /// Probes whether all servers are ready, as at startup. Returns the restarted servers that have become ready.
    pub fn poll_settled(&mut self, journal: &mut Journal) -> Vec<usize> {
        let Some(mut settling) = self.settling.take() else {
            return Vec::new();
        };
        let servers = settling.iter_mut().zip(&mut self.servers);
        // Probe every server, without short-circuiting.
        let ready: Vec<bool> = servers
            .map(|(probe, server)| probe.poll(server, &self.map))
            .collect();
        let mut restarted = Vec::from_iter(self.restarting.keys().copied());
        restarted.retain(|&index| ready[index] && !self.is_absent(&self.servers[index].name));
        for &index in &restarted {
            self.restarting.remove(&index);
            self.report_readiness(index, true, journal);
        }
        if !ready.contains(&false) && !self.sidecars.iter().any(|it| it.is_recovering()) {
            journal.push(Observation::Settled);
        } else {
            self.settling = Some(settling);
        }
        restarted
    }
}
