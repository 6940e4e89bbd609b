//! The one owner of a running cluster's faults, with their ids and timers.
//!
//! A fault enters the table before its first action, and leaves it only when its rules are removed and its nodes run
//! again. So the table lists every fault in force at every moment, and a heal that fails can be repeated.
//!
//! An injection or a heal that takes time is an [`Operation`], which the supervisor's loop advances. It waits only for
//! jobs on its own nodes. Rules and resumptions never wait.

mod heal;
mod inject;
mod jobs;
mod members;
mod narrow;
mod table;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use paxosctl_engine::name::server_of;
use paxosctl_engine::saved::history::micros;
use paxosctl_engine::schedule::ClusterView;
use paxosctl_engine::under_test::{Action, BackendError, NodeChange, Observation};

use super::listener::Responder;
use super::log;
use super::rpc::{FaultRequest, HealScope, Report, Response, Step};
use super::system::SupervisedSystem;
use crate::clock::monotonic;
use crate::state::{Clusters, FaultId, FaultRecord, RecordHeader};
use jobs::{Job, Operation};
use members::Reconfiguration;
pub use table::{FaultCategory, ManualFault};
use table::{covers, down_processes};

pub(super) struct FaultOwner {
    clusters: Clusters,
    name: String,
    /// The origin of the log's times, on the monotonic clock.
    ready_us: u64,
    last_id: FaultId,
    table: BTreeMap<FaultId, ManualFault>,
    /// The faults that wait for their nodes, or for their turn among membership changes.
    queued: Vec<(FaultId, FaultRequest, Responder)>,
    operations: Vec<Operation>,
    last_operation: u64,
    jobs: Vec<Job>,
    reconfiguration: Option<Reconfiguration>,
    /// The time at which each timed fault ends, and its command.
    timers: BTreeMap<FaultId, (Duration, Responder)>,
}

impl FaultOwner {
    pub fn new(clusters: Clusters, header: &RecordHeader) -> FaultOwner {
        FaultOwner {
            clusters,
            name: header.name.clone(),
            ready_us: header.ready_us,
            last_id: FaultId::default(),
            table: BTreeMap::new(),
            queued: Vec::new(),
            operations: Vec::new(),
            last_operation: 0,
            jobs: Vec::new(),
            reconfiguration: None,
            timers: BTreeMap::new(),
        }
    }

    pub fn in_force(&self) -> Vec<ManualFault> {
        self.table.values().cloned().collect()
    }

    pub fn is_busy(&self) -> bool {
        !self.queued.is_empty() || !self.operations.is_empty()
    }

    pub fn next_timer(&self) -> Option<Duration> {
        self.timers.values().map(|(due, _)| *due).min()
    }

    /// The operations in progress, and the nodes that are down although no fault keeps them down.
    pub fn unfinished(&self, view: &ClusterView) -> Vec<String> {
        let describe = |text: &str| format!("`{text}` is still in progress");
        let begun = self.operations.iter().map(|operation| {
            let text = describe(&operation.step.description);
            match self.awaited_by(operation) {
                Some(condition) => format!("{text}: {condition}"),
                None => text,
            }
        });
        let queued = self.queued.iter();
        let pending = begun.chain(queued.map(|(_, fault, _)| describe(&fault.description)));
        let exited = self.unexpectedly_down(view).into_iter();
        let exited = exited.map(|node| format!("{node} exited unexpectedly"));
        pending.chain(exited).collect()
    }

    pub fn observe(&mut self, system: &mut SupervisedSystem, observation: &Observation) {
        match observation {
            Observation::Fell { node, rule, .. } => {
                self.forget_pause(node);
                if let Ok(id) = rule.parse() {
                    self.record_crash(id, node);
                }
            }
            Observation::Died { node, status, .. } => {
                self.forget_pause(node);
                self.fail_starts(node, status);
            }
            Observation::MembersChanged { changes, .. } => {
                self.end_reconfiguration(system, changes.clone());
            }
            _ => {}
        }
    }

    /// Heals the faults whose time is over, and takes every operation as far as it goes without waiting.
    pub fn advance(&mut self, system: &mut SupervisedSystem) {
        let now = monotonic();
        let due = self.timers.iter().filter(|(_, (due, _))| *due <= now);
        for id in Vec::from_iter(due.map(|(id, _)| *id)) {
            if let Some((_, responder)) = self.timers.remove(&id) {
                self.heal(system, &HealScope::Fault(id), responder);
            }
        }
        self.settle(system);
    }

    /// Records the operations in progress as interrupted, because the cluster stops.
    pub fn abandon(&mut self, system: &mut SupervisedSystem) {
        for job in std::mem::take(&mut self.jobs) {
            self.end_job(system, job);
        }
        for mut operation in std::mem::take(&mut self.operations) {
            self.record_operation(&mut operation);
        }
    }

    /// Repeats until nothing moves, so that a fault without effect is gone before any heal can meet its holds.
    fn settle(&mut self, system: &mut SupervisedSystem) {
        let mut has_moved = self.is_busy();
        while has_moved {
            has_moved = self.poll_jobs(system);
            let view = system.view();
            self.release_running_nodes(&view);
            has_moved |= self.advance_operations(system, &view) || self.begin_queued(system, &view);
            // Other commands must find new processes at once. A failure is reported when an operation ends.
            let _ = system.save_state(&self.clusters);
        }
        self.drop_ended_faults();
    }

    /// Narrows the holds to what is still down: nothing of a node that runs again or has left the cluster, and single
    /// processes of a server that is partly up.
    fn release_running_nodes(&mut self, view: &ClusterView) {
        let busy = self.jobs.iter().flat_map(Job::nodes);
        let busy: BTreeSet<&str> = busy.map(|node| server_of(node)).collect();
        let faults = self.table.values_mut();
        for fault in faults.filter(|fault| fault.injecting.is_none()) {
            for held in std::mem::take(&mut fault.down) {
                if view.down.contains(&held) || busy.contains(server_of(&held)) {
                    fault.down.insert(held);
                } else {
                    fault.down.extend(down_processes(view, &held));
                }
            }
        }
    }

    fn drop_ended_faults(&mut self) {
        self.table.retain(|id, fault| {
            if fault.is_over()
                && let Some((_, responder)) = self.timers.remove(id)
            {
                let text = format!("heal {}: already healed", fault.description);
                responder.send(Response::Done(Report::note(text)));
            }
            !fault.is_over()
        });
    }

    /// The nodes that are down for no fault's sake. A server that is down as a whole stands for its processes.
    fn unexpectedly_down(&self, view: &ClusterView) -> Vec<String> {
        let is_expected = |node: &str| {
            (self.table.values()).any(|fault| fault.keeps_down(node) || fault.is_injecting(node))
        };
        let unexpected = Vec::from_iter(view.down.iter().filter(|node| !is_expected(node)));
        // A server counts only if none of its processes is expected to be down.
        let is_whole = |server: &str| {
            let mut parts = view.down.iter().filter(|node| covers(server, node));
            view.down.contains(server) && parts.all(|node| unexpected.contains(&node))
        };
        let is_listed = |node: &str| (server_of(node) == node) == is_whole(server_of(node));
        let listed = unexpected.iter().filter(|node| is_listed(node));
        listed.map(|node| node.to_string()).collect()
    }

    fn forget_pause(&mut self, node: &str) {
        for fault in self.table.values_mut() {
            fault.paused.remove(node);
        }
    }

    /// Drops the pauses that these changes have ended.
    fn track(&mut self, changes: &[NodeChange]) {
        for change in changes {
            if let NodeChange::Exited { node, .. } | NodeChange::Resumed { node } = change {
                self.forget_pause(node);
            }
        }
    }

    /// Executes an action that takes no time.
    fn apply(
        &mut self,
        system: &mut SupervisedSystem,
        action: &Action,
    ) -> Result<Vec<NodeChange>, BackendError> {
        let changes = system.backend().apply(action)?;
        self.track(&changes);
        Ok(changes)
    }

    /// Installs the rules of all faults of this category.
    fn install_rules(
        &mut self,
        system: &mut SupervisedSystem,
        category: FaultCategory,
    ) -> Result<Vec<NodeChange>, BackendError> {
        let faults = self.table.values();
        if category == FaultCategory::Network {
            let rules = Vec::from_iter(faults.flat_map(|fault| fault.link_rules.clone()));
            if let Some((publisher, _)) = system.publisher() {
                publisher.rules.clone_from(&rules);
            }
            system.backend().apply(&Action::Links { rules })
        } else if category == FaultCategory::Calls {
            let rules = Vec::from_iter(faults.filter_map(|fault| fault.response_rule.clone()));
            system.backend().apply(&Action::Responses { rules })
        } else {
            let rules = Vec::from_iter(faults.flat_map(|fault| fault.server_rules.clone()));
            system.backend().apply(&Action::Machine { rules })
        }
    }

    fn now_us(&self) -> u64 {
        micros(monotonic()).saturating_sub(self.ready_us)
    }

    /// Appends a record to the fault log.
    fn append(&self, record: &FaultRecord, report: &mut Report) {
        if let Err(failure) = self.clusters.append_fault_record(&self.name, record) {
            let text = format!("warning: {failure}; `plan export` will lack this step");
            report.notes.push(text);
        }
    }

    /// Logs a step of a heal that began at `at_us`, and removed the rules of the faults `healed`.
    fn record_heal(&self, at_us: u64, step: Step, healed: &[FaultId], report: &mut Report) {
        let record = FaultRecord::Heal {
            at_us,
            done_us: self.now_us(),
            words: step.description.clone(),
            links: healed.iter().map(FaultId::to_string).collect(),
            changes: step.changes.clone(),
        };
        self.append(&record, report);
        log(&step.line());
        report.steps.push(step);
    }
}
