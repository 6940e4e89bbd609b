//! Restarts a server that exits by design, as its service manager would. An exit is by design if the server announces it with a text
//! of `may_exit`, or if it follows a fault, is no crash, and the restart policy covers it.
//!
//! The service manager is part of the system under test. The run therefore goes on counting the server as running, and the outage
//! counts against the plan's limits.

use std::collections::BTreeMap;
use std::time::Duration;

use nix::sys::signal::Signal;
use paxosctl_engine::crash_report::Crash;
use paxosctl_engine::name::server_of;
use paxosctl_engine::saved::record::AllowedExit;
use paxosctl_engine::under_test::NodeChange;

use super::restart::Restart;
use crate::backend::external::faults::Faults;
use crate::backend::external::journal::Journal;
use crate::backend::external::monitors::Monitors;
use crate::backend::external::nodes::Nodes;
use crate::backend::external::server::UnexpectedExit;
use crate::clock::monotonic;

/// The least time between two starts of a server that keeps exiting, as in runit.
const MIN_START_INTERVAL: Duration = Duration::from_secs(1);

/// The least time from an exit to the restart, as in systemd. Triggers read the process's last lines meanwhile.
const RESTART_DELAY: Duration = Duration::from_millis(100);

/// The servers that have exited by design.
#[derive(Debug, Default)]
pub struct AllowedExits {
    /// By the name of the process that exited.
    pending: BTreeMap<String, PendingRestart>,
    /// By server index.
    records: BTreeMap<usize, ExitRecord>,
    /// The restarts of each process since a fault last stopped or started it, which `on-failure:N` limits.
    attempts: BTreeMap<String, u32>,
}

#[derive(Debug)]
struct PendingRestart {
    job: Restart,
    status: String,
    /// On the monotonic clock.
    due: Duration,
    /// Whether a `pause` fault holds the restart back, since no process was left to stop.
    is_held: bool,
}

#[derive(Debug, Default)]
struct ExitRecord {
    /// The run's time of the last exit.
    last: Duration,
    /// The longest time from a restart to an exit.
    longest_uptime: Duration,
}

impl AllowedExits {
    /// Begins the restart of a process if this exit is by design, and returns whether it is. The exits of a server that
    /// leaves or joins belong to that membership change.
    pub(super) fn restart_if_allowed(
        &mut self,
        index: usize,
        exit: &UnexpectedExit,
        nodes: &mut Nodes,
        journal: &mut Journal,
    ) -> bool {
        let (now, at_us) = (journal.now(), journal.now_us());
        let is_absent = nodes.is_absent(&nodes.server(index).name);
        let attempts = self.attempts.get(&exit.node).copied().unwrap_or(0);
        let policy = nodes.server(index).spec.options.restart_policy;
        let is_by_policy = !exit.is_announced
            && nodes.map().has_had_fault
            && policy.is_some_and(|policy| policy.allows(!exit.status.is_success(), attempts))
            && matches!(exit.crash, None | Some(Crash::Unclear));
        let server = nodes.server_mut(index);
        if !(exit.is_announced || is_by_policy)
            || journal.began_at().is_none()
            || is_absent
            || server.sandbox.is_stopping()
        {
            return false;
        }
        if exit.node == server.name {
            server.signal(None, Signal::SIGKILL);
            server.sandbox.stop_by(monotonic());
        }
        let record = self.records.entry(index).or_default();
        record.last = now;
        if server.restarts > 0 {
            let uptime = monotonic().saturating_sub(server.started_at);
            record.longest_uptime = record.longest_uptime.max(uptime);
        }
        let due = (server.started_at + MIN_START_INTERVAL).max(monotonic() + RESTART_DELAY);
        let (node, status) = (exit.node.clone(), exit.status.to_string());
        journal.circumstances_mut().allowed_exits.push(AllowedExit {
            at_us,
            node: node.clone(),
            status: status.clone(),
            is_by_policy,
            is_unclear: is_by_policy && exit.crash.is_some(),
        });
        self.cancel(&node);
        self.attempts.insert(node.clone(), attempts + 1);
        let restart = PendingRestart {
            job: Restart::AwaitingExit,
            status,
            due,
            is_held: false,
        };
        self.pending.insert(node, restart);
        true
    }

    pub fn poll(
        &mut self,
        nodes: &mut Nodes,
        faults: &mut Faults,
        monitors: &mut Monitors,
        journal: &mut Journal,
    ) {
        for (node, mut restart) in std::mem::take(&mut self.pending) {
            let server = nodes.node_mut(server_of(&node));
            let is_paused =
                restart.is_held || server.is_some_and(|server| server.sandbox.is_paused());
            if !is_paused && monotonic() >= restart.due {
                let Err(job) = restart.job.advance(&node, nodes, faults, monitors, journal) else {
                    continue;
                };
                restart.job = job;
            }
            self.pending.insert(node, restart);
        }
    }

    /// Leaves the restart of a server or process to a fault that stops or starts it. Returns its exit, if one was pending.
    pub fn cancel(&mut self, node: &str) -> Option<NodeChange> {
        let is_affected = |name: &str| name == node || server_of(name) == node;
        self.attempts.retain(|name, _| !is_affected(name));
        let pending = std::mem::take(&mut self.pending).into_iter();
        let (cancelled, others): (BTreeMap<_, _>, _) =
            pending.partition(|(name, _)| is_affected(name));
        self.pending = others;
        let mut exited = None;
        for PendingRestart { job, status, .. } in cancelled.into_values() {
            job.cancel();
            let node = node.to_owned();
            exited = Some(NodeChange::Exited { node, status });
        }
        exited
    }

    /// Pauses or resumes a server that is between its exit and its restart. `None` if that changes nothing.
    pub fn hold(&mut self, node: &str, is_held: bool, nodes: &mut Nodes) -> Option<NodeChange> {
        if nodes.node_mut(node)?.is_up(None) {
            return None;
        }
        let pending = self.pending.iter_mut();
        let mut has_changed = false;
        for (_, restart) in pending.filter(|(name, _)| server_of(name) == node) {
            has_changed |= std::mem::replace(&mut restart.is_held, is_held) != is_held;
        }
        let node = node.to_owned();
        has_changed.then_some(if is_held {
            NodeChange::Paused { node }
        } else {
            NodeChange::Resumed { node }
        })
    }

    /// Whether a server that has exited by design is still to be watched: until it is ready, and until it has run twice as long as
    /// it did before its exits. The watch ends `settle` after the last exit, and with any exit after the deadline.
    pub fn is_watching(
        &self,
        settle: Duration,
        deadline: Duration,
        nodes: &Nodes,
        journal: &Journal,
    ) -> bool {
        let now = journal.now();
        let is_watched = |(index, record): (&usize, &ExitRecord)| {
            let server = nodes.server(*index);
            let is_away = nodes.is_starting(*index)
                || self
                    .pending
                    .keys()
                    .any(|node| server_of(node) == server.name);
            let stable_at = server.started_at + MIN_START_INTERVAL.max(record.longest_uptime * 2);
            (is_away || monotonic() < stable_at)
                && now < record.last + settle
                && !nodes.is_absent(&server.name)
        };
        self.records.values().all(|record| record.last <= deadline)
            && self.records.iter().any(is_watched)
    }
}
