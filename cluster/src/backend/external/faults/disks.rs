//! Injects disk and clock faults into an external system's servers, and records their hits.

use nix::sys::signal::Signal;
use paxosctl_engine::crash_report::Crash;
use paxosctl_engine::under_test::{NodeChange, Observation};
use paxosctl_faults::host::{FaultHit, HostFault, HostFaultRule, HostFaults, IoFault};
use paxosctl_hosts::internal::release_killed_threads;

use super::Faults;
use super::hits::report_hits;
use crate::backend::external::journal::Journal;
use crate::backend::external::monitors::Monitors;
use crate::backend::external::nodes::Nodes;
use crate::backend::external::server::{FATAL_PANIC_DELAY, Server, UnexpectedExit};
use crate::clock::monotonic;

/// Reason that a fault cannot be injected into an ordinary directory.
pub(super) const NO_FAULT_DISK: &str = "it has no fault-injecting disk";

impl Faults {
    /// Replaces the active disk and clock fault rules.
    pub fn set_host_faults(
        &mut self,
        rules: &[HostFaultRule],
        nodes: &mut Nodes,
        monitors: &mut Monitors,
        journal: &mut Journal,
    ) -> Vec<NodeChange> {
        let before = nodes.map().uses_names.then(|| self.tables.clone());
        for server in nodes.servers_mut() {
            if rules
                .iter()
                .any(|rule| rule.node == server.name && rule.what.is_fatal())
            {
                server.faulty_since.get_or_insert_with(monotonic);
            }
        }
        let names = self.tables.replace(rules);
        let generation = self.tables.generation();
        let mut changes = Vec::new();
        for node in names {
            let (Ok(index), Some(table)) = (nodes.server_index(&node), self.tables.table(&node))
            else {
                changes.push(NodeChange::never_started(&node));
                continue;
            };
            let server = nodes.server_mut(index);
            let clock = server.clock.set(&table.rules, &mut server.sandbox.host);
            let is_of_clock = clock.is_some();
            changes.extend(clock.map(|set| set.change(&node, generation)));
            let Some(disk) = &server.disk else {
                let mut rules = self.tables.rules(&node).iter();
                if rules.any(|rule| rule.what.is_disk_fault()) {
                    changes.push(NodeChange::noop(&node, NO_FAULT_DISK));
                } else if !is_of_clock {
                    changes.push(NodeChange::Machine { node, generation });
                }
                continue;
            };
            let ended = disk.set_faults(table);
            let rules: Vec<String> = self
                .tables
                .rules(&node)
                .iter()
                .map(|rule| rule.id.clone())
                .collect();
            let mut faults = self.tables.rules(&node).iter().map(|rule| rule.what);
            if faults.any(|fault| !matches!(fault, HostFault::Address(_))) {
                monitors.storage_mut().record_rule(index);
            }
            self.record_hits(index, ended, nodes, monitors, journal);
            // A rule that returns counts from zero. Its entry stays, because the process may crash from it later.
            let counted = nodes.server_mut(index).fault_hits.iter_mut();
            let over = counted.filter(|(rule, _)| !rules.contains(rule));
            over.for_each(|(_, hits)| *hits = 0);
            if !is_of_clock {
                changes.push(NodeChange::Machine { node, generation });
            }
        }
        if let Some(before) = before {
            self.addresses
                .apply_rules(&before, nodes, &self.tables, journal);
        }
        changes
    }

    /// Resets a restarting server's disk faults: lasting rules start over, and one-shot rules end. A hang stays as it is, because
    /// it may hold the calls of the server's other processes.
    pub(super) fn reset_disk_faults(&mut self, index: usize, nodes: &mut Nodes) {
        let server = nodes.server_mut(index);
        self.tables.process_started(&server.name);
        let table = self.tables.table(&server.name);
        let rules = self.tables.rules(&server.name);
        server.faulty_since = rules
            .iter()
            .any(|rule| rule.what.is_fatal())
            .then(monotonic);
        let hangs = Vec::from_iter(rules.iter().filter(|rule| is_hang(rule)).cloned());
        (server.fault_hits).retain(|id, _| hangs.iter().any(|rule| rule.id == *id));
        if let (Some(disk), Some(table)) = (&server.disk, table) {
            disk.set_faults(&HostFaults {
                generation: table.generation,
                rules: hangs,
            });
            disk.set_faults(table);
        }
    }

    /// Collects the fault hits of all disks.
    pub fn poll_disks(
        &mut self,
        nodes: &mut Nodes,
        monitors: &mut Monitors,
        journal: &mut Journal,
    ) {
        for index in 0..nodes.servers().len() {
            let server = nodes.server(index);
            if let Some(disk) = &server.disk {
                if self.tables.rules(&server.name).iter().any(is_hang) {
                    let proc = format!("/proc/{}/root/proc", server.sandbox.host.init_pid());
                    release_killed_threads(disk, proc.as_ref());
                }
                let strikes = disk.strikes();
                self.record_hits(index, strikes, nodes, monitors, journal);
                let is_healed = !self.has_disk_error(nodes.server(index));
                let server = nodes.server_mut(index);
                if server.disk_recovery.advance(is_healed) {
                    server.skip_output(None);
                }
            }
        }
    }

    fn record_hits(
        &mut self,
        index: usize,
        strikes: Vec<FaultHit>,
        nodes: &mut Nodes,
        monitors: &mut Monitors,
        journal: &mut Journal,
    ) {
        let at_us = journal.now_us();
        if strikes.iter().any(|hit| hit.kills) {
            nodes.server_mut(index).sandbox.host.disconnect();
            monitors.before_exit(index, nodes, journal);
            monitors
                .storage_mut()
                .before_disk_fault(index, nodes, journal);
        }
        report_hits(
            nodes.server_mut(index),
            strikes,
            at_us,
            &self.tables,
            journal,
        );
    }

    /// Whether a fault that is still active has returned an error to the server.
    pub fn has_disk_error(&self, server: &Server) -> bool {
        let active: Vec<String> = server
            .fault_hits
            .iter()
            .filter(|it| *it.1 > 0)
            .map(|it| it.0.clone())
            .collect();
        let is_move = |id: &String| {
            let mut rules = self.tables.rules(&server.name).iter();
            rules.any(|rule| rule.id == *id && !rule.what.is_disk_fault())
        };
        self.tables
            .fatal_rule(&server.name, &active)
            .is_some_and(|id| !is_move(&id))
    }

    /// Whether a fault has hit the server, and the server has not shown that it survived that.
    pub fn is_explained_by_fault(&self, server: &Server, exit: &UnexpectedExit) -> bool {
        let struck = Vec::from_iter(server.fault_hits.keys().cloned());
        self.tables.fatal_rule(&server.name, &struck).is_some()
            && server.disk_recovery.may_explain(&exit.last_lines)
    }

    /// The observation for a server exit that its disk faults explain, if they do. Also kills the server's remaining
    /// processes.
    pub fn expected_crash(
        &mut self,
        index: usize,
        ended: &UnexpectedExit,
        nodes: &mut Nodes,
    ) -> Option<Observation> {
        let server = nodes.server(index);
        // A membership change is a likelier cause than a fault that has been healed.
        if nodes.is_absent(&server.name)
            && ended.status.crash(&ended.last_lines) == Some(Crash::Fault)
            && !self.has_disk_error(server)
        {
            return None;
        }
        if !self.is_explained_by_fault(server, ended) {
            return None;
        }
        let server = nodes.server_mut(index);
        let struck: Vec<String> = server.fault_hits.keys().cloned().collect();
        let fell = self
            .tables
            .explain_exit(&server.name, &ended.status.to_string(), &struck)?;
        // No check judges this exit, so it must not hide a panic from before the fault.
        for (_, period) in &mut server.unexpected_exits {
            if let Some(since) = server.faulty_since.filter(|it| period.contains(it)) {
                *period = since..=*period.end();
            }
        }
        server.signal(None, Signal::SIGKILL);
        // A restart must wait until they are gone.
        server.sandbox.stop_by(monotonic());
        Some(fell)
    }

    /// Notes that a fault ends a server. If it has had a disk error, it may have been about to exit from a recent panic.
    pub fn excuse_recent_panics(&self, index: usize, nodes: &mut Nodes) {
        let (server, map) = nodes.with_map(index);
        let struck: Vec<String> = server.fault_hits.keys().cloned().collect();
        if let (Some(since), Some(_)) = (
            server.faulty_since,
            self.tables.fatal_rule(&server.name, &struck),
        ) {
            let now = monotonic();
            let period = since.max(now.saturating_sub(FATAL_PANIC_DELAY))..=now;
            let logs = server.log_paths(map).into_iter();
            server
                .unexpected_exits
                .extend(logs.map(|log| (log, period.clone())));
        }
    }
}

fn is_hang(rule: &HostFaultRule) -> bool {
    rule.what == HostFault::Io(IoFault::Hang)
}
