//! Finds the servers that lead: the system's leader in the background, and those of roles, shards and keys on demand.

mod evidence;
mod locate;
mod positions;
mod query;
mod roles;
mod terms;
mod tracker;
mod votes;

use std::collections::BTreeMap;
use std::time::Duration;

use paxosctl_engine::system::Command;
use paxosctl_engine::under_test::{JobTable, LeaderStatus, Observation, RestartDoubt};

use super::error::StartError;
use super::host::Sandbox;
use super::journal::Journal;
use super::nodes::Nodes;
use evidence::LeaderEvidence;
use roles::RoleLeaders;
use tracker::LeaderTracker;

pub use locate::is_answered_by_tracker;
pub use terms::Terms;

#[derive(Debug, Default)]
pub struct Leaders {
    /// `None` if the description has no leader query.
    tracker: Option<LeaderTracker>,
    roles: RoleLeaders,
    /// The host of the probes that run on demand, once one has run.
    prober: Option<Sandbox>,
    probes: JobTable<locate::Probe>,
    evidence: LeaderEvidence,
    /// The leader that was last reported to the history.
    reported: Option<String>,
    terms: Terms,
}

impl Leaders {
    /// Starts to track the leader with this probe.
    ///
    /// # Errors
    /// The probe's host cannot be created.
    pub fn track(&mut self, probe: &Command, nodes: &Nodes) -> Result<(), StartError> {
        self.tracker = Some(LeaderTracker::new(probe, nodes.map(), nodes.network())?);
        Ok(())
    }

    pub fn stop_tracking(&mut self) {
        self.tracker = None;
    }

    pub fn has_probe(&self) -> bool {
        self.tracker.is_some()
    }

    /// The server that the probe names, or else the description of its last result. `None` without a probe.
    pub fn answer(&self) -> Option<Result<&str, &str>> {
        let tracker = self.tracker.as_ref()?;
        Some(tracker.leader.as_deref().ok_or(&tracker.last))
    }

    pub fn reported(&self) -> Option<&str> {
        self.reported.as_deref()
    }

    /// The leader of each group whose role has a probe.
    pub fn of_roles(&self) -> &BTreeMap<String, Option<String>> {
        self.roles.leaders()
    }

    pub fn terms(&self) -> &Terms {
        &self.terms
    }

    /// Lets the search for a leader do without traffic, which an interactive cluster may lack.
    pub fn set_interactive(&mut self) {
        self.evidence.is_interactive = true;
    }

    /// The leader, if known. A server that is down or still starting is not the leader, whatever was last reported.
    pub fn current(&self, nodes: &Nodes) -> Option<String> {
        let leader = self.tracker.as_ref()?.leader.as_ref()?;
        let mut servers = nodes.servers().iter().enumerate();
        let serves = servers.any(|(index, server)| {
            server.name == *leader && server.is_up(None) && !nodes.is_starting(index)
        });
        serves.then(|| leader.clone())
    }

    /// Advances the tracker, and reports a change of leader. Returns whether there was one.
    pub fn poll(&mut self, nodes: &Nodes, journal: &mut Journal) -> bool {
        if let Some(tracker) = &mut self.tracker {
            tracker.poll(nodes, &mut self.evidence);
            if let Some(server) = &tracker.pending {
                self.terms.doubt(server);
            }
        }
        let server = self.current(nodes);
        if server == self.reported {
            return false;
        }
        self.reported.clone_from(&server);
        self.terms.begin(server.as_deref());
        let at_us = journal.now_us();
        journal.push(Observation::Leader { at_us, server });
        true
    }

    pub fn status(&self, nodes: &Nodes, journal: &Journal) -> LeaderStatus {
        let in_run = |time: Option<Duration>| time?.checked_sub(journal.began_at()?);
        let restarts = nodes.servers().iter().filter_map(|server| {
            let doubt = RestartDoubt {
                is_presumed: self.evidence.is_presumed(&server.name),
                awaited_until: in_run(self.evidence.awaited_until(&server.name)),
                doubted_until: in_run(self.terms.doubted_until(&server.name)),
            };
            (doubt != RestartDoubt::default()).then(|| (server.name.clone(), doubt))
        });
        let tracker = self.tracker.as_ref();
        LeaderStatus {
            rejection: tracker.and_then(|tracker| tracker.doubt.clone()),
            disputed_until: in_run(tracker.and_then(|tracker| tracker.disputed_until)),
            restarts: restarts.collect(),
        }
    }

    /// Learns from the clients' operations, which matter only once a server has restarted.
    pub fn observe(&mut self, observations: &[Observation], nodes: &Nodes, journal: &Journal) {
        if nodes.servers().iter().any(|server| server.restarts > 0) {
            for observation in observations {
                self.evidence.observe(observation, journal.origin());
            }
        }
    }

    /// Advances the tracking of the groups' leaders, which yields its host to the probes on demand.
    pub fn poll_roles(&mut self, nodes: &Nodes, journal: &mut Journal) {
        let is_host_free = journal.began_at().is_some() && self.probes.jobs.is_empty();
        let host = self.prober.as_mut();
        self.roles
            .poll(if is_host_free { host } else { None }, nodes, journal);
    }
}
