//! Tracks restarted servers until their readiness probes pass.

use std::time::Duration;

use paxosctl_engine::name::server_of;
use paxosctl_engine::under_test::{Observation, Readiness};

use super::ExternalBackend;
use super::readiness::Prober;
use crate::program::clock::monotonic;
use crate::program::process::wait::ProcessMonitor;

/// Polling interval while a manual command waits for a server.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl ExternalBackend {
    /// Starts probing a server whose programs were restarted.
    pub(super) fn record_restart(&mut self, index: usize) {
        let probe = Prober::single_server(&self.servers[index], &self.map);
        self.restarting.insert(index, probe);
        self.report_readiness(index, false);
    }

    /// Probes the restarted servers.
    pub(super) fn poll_restarting(&mut self) {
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
        for index in ready {
            self.report_readiness(index, true);
        }
    }

    /// Records that this server passed its startup probes.
    pub(super) fn mark_ready(&mut self, index: usize) {
        if self.restarting.remove(&index).is_some() {
            self.report_readiness(index, true);
        }
    }

    fn report_readiness(&mut self, index: usize, is_ready: bool) {
        if is_ready {
            self.storage.record_ready(index);
        }
        self.inbox.push(Observation::Readiness(Readiness {
            at_us: self.now_us(),
            server: self.servers[index].name.clone(),
            is_ready,
        }));
    }

    /// The leader, if known. A server that is down or still starting is not the leader, whatever was last reported.
    pub(super) fn leader(&self) -> Option<String> {
        let leader = self.leader_tracker.as_ref()?.leader.as_ref()?;
        let mut servers = self.servers.iter().enumerate();
        let serves = servers.any(|(index, server)| {
            server.name == *leader && server.is_up(None) && !self.restarting.contains_key(&index)
        });
        serves.then(|| leader.clone())
    }

    /// Waits until the restarted servers are ready. Returns those that are not by the timeout, each with the reason.
    pub fn await_ready(&mut self, started: &[String], timeout: Duration) -> Vec<(String, String)> {
        let is_meant = |name: &str| started.iter().any(|node| server_of(node) == name);
        let deadline = monotonic() + timeout;
        loop {
            let late = self.restarting.iter();
            let late = late.map(|(&index, probe)| (&self.servers[index].name, &probe.last));
            let late: Vec<(String, String)> = late
                .filter(|(name, _)| is_meant(name))
                .map(|(name, last)| (name.clone(), last.clone()))
                .collect();
            if late.is_empty() || monotonic() >= deadline {
                return late;
            }
            self.wait(POLL_INTERVAL);
        }
    }
}
