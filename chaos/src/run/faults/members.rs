//! Injection of membership changes. A change starts at once and completes when the backend reports it; traffic and
//! other faults continue meanwhile.

use std::collections::BTreeMap;

use super::{ActionOrigin, Run};
use crate::fault::MembersChange;
use crate::plan::Fault;
use crate::run::Task;
use crate::saved::history::{ActionLine, micros};
use crate::under_test::{Action, NodeChange, Observation};

/// Membership changes in progress, by server.
pub(super) type PendingReconfigs = BTreeMap<String, PendingReconfig>;

#[derive(Debug)]
pub(super) struct PendingReconfig {
    /// The history line to record on completion.
    line: ActionLine,
    /// The number of the backend's `reconfig_changes` that were tracked.
    tracked: usize,
    /// The step, while it is yet to start its server.
    starting: Option<Task>,
}

fn has_start(changes: &[NodeChange]) -> bool {
    (changes.iter()).any(|change| matches!(change, NodeChange::Started { .. }))
}

fn is_commit(change: &NodeChange) -> bool {
    matches!(change, NodeChange::Joined { .. } | NodeChange::Left { .. })
}

impl Run<'_> {
    pub(super) fn change_members(
        &mut self,
        cause: &ActionOrigin,
        change: MembersChange,
        server: String,
    ) {
        let at_us = micros(self.backend.now());
        let action = action(change, server.clone());
        let (changes, error) = match self.skip_reason(cause, change) {
            Some(reason) => (vec![NodeChange::noop(&server, reason)], None),
            None => self.execute(&action),
        };
        (self.triggers.incomplete_changes).insert(cause.fault.clone());
        let is_over = changes
            .iter()
            .any(|change| change.is_noop() || is_commit(change));
        let is_begun = error.is_none() && !is_over;
        let resolved = vec![server.clone()];
        let line = self.line(cause, at_us, resolved, action, (changes, error));
        if !is_begun {
            return self.record_change(line);
        }
        let is_starting = change != MembersChange::Remove && !has_start(&line.changes);
        let pending = PendingReconfig {
            line,
            tracked: 0,
            starting: if is_starting { cause.task } else { None },
        };
        self.faults.reconfigs.insert(server, pending);
    }

    /// Tracks what the pending membership change has done so far. This precedes the observations of the same poll, which may
    /// come from a process that it started.
    pub(in crate::run) fn track_reconfig(&mut self, observed: &[Observation]) {
        let now_us = micros(self.backend.now());
        let ended = observed.iter().find_map(|observation| match observation {
            Observation::MembersChanged { server, changes } => Some((server, changes)),
            _ => None,
        });
        let (pending, changes) = match ended {
            Some((server, changes)) => (self.faults.reconfigs.get_mut(server), &changes[..]),
            None => (
                self.faults.reconfigs.values_mut().next(),
                self.backend.reconfig_changes(),
            ),
        };
        let Some(pending) = pending else {
            return;
        };
        let line = &mut pending.line;
        if matches!(line.action, Action::Replace { .. })
            && line.changes.is_empty()
            && changes.is_empty()
        {
            // The history dates the new process by this time, so it must follow whatever happens to the old process while
            // the backend is still checking the quorum.
            line.at_us = now_us;
        }
        if pending.tracked >= changes.len() {
            return;
        }
        let new = changes[std::mem::replace(&mut pending.tracked, changes.len())..].to_vec();
        pending.starting.take_if(|_| has_start(&new));
        for change in &new {
            if let NodeChange::Wiped { node, .. } = change {
                // The replacement is starting the server, so no heal has to.
                self.faults.holds.free(node, super::Hold::Down);
            }
        }
        self.apply_changes(&new, now_us);
    }

    /// The membership changes that are yet to start their servers. Other steps on these servers wait for them.
    pub(in crate::run) fn starting_reconfigs(&self) -> impl Iterator<Item = (Task, &[String])> {
        let pending = self.faults.reconfigs.values();
        pending.filter_map(|pending| Some((pending.starting?, &pending.line.resolved[..])))
    }

    /// Whether the fault is a membership change that must wait, because members change one at a time. A randomly
    /// generated change does not wait, see [`Run::skip_reason`].
    pub(in crate::run) fn waits_for_turn(&self, fault: &Fault, is_behind_change: bool) -> bool {
        let is_behind = is_behind_change && self.plan.changes_members(fault);
        let is_blocked = fault.spec.effect().changes_members() && self.is_changing_members();
        (is_behind || is_blocked || self.removal_must_wait(fault)) && fault.drawn_by.is_none()
    }

    /// Reason to skip a randomly generated change: a quorum must keep its disks, and the cluster must not shrink below
    /// its initial size.
    fn skip_reason(&self, cause: &ActionOrigin, change: MembersChange) -> Option<&'static str> {
        let has_id = |fault: &&Fault| fault.id == cause.fault;
        let fault = self.plan.faults.iter().find(has_id)?;
        fault.drawn_by.as_ref()?;
        let present = self.tracker.view().servers.len();
        if self.is_changing_members() {
            Some("another membership change is in progress")
        } else if change == MembersChange::Remove
            && present <= usize::from(self.plan.cluster.servers)
        {
            Some("no replacement server was added")
        } else {
            None
        }
    }

    /// Records that this server's membership change completed.
    pub(in crate::run) fn members_changed(&mut self, server: &str, changes: Vec<NodeChange>) {
        let pending = self.faults.reconfigs.remove(server);
        let tracked = pending.as_ref().map_or(0, |pending| pending.tracked);
        self.apply_changes(&changes[tracked..], micros(self.backend.now()));
        if let Some(PendingReconfig { mut line, .. }) = pending {
            line.changes.extend(changes);
            line.done_us = micros(self.backend.now());
            self.record_change(line);
        }
    }

    fn record_change(&mut self, line: ActionLine) {
        if line.changes.iter().any(is_commit) {
            self.triggers.incomplete_changes.remove(&line.fault);
        }
        self.record(line);
    }

    /// Whether a membership change is in progress.
    pub(in crate::run) fn is_changing_members(&self) -> bool {
        !self.faults.reconfigs.is_empty()
    }

    /// Records the changes that are still incomplete at the end of the run as failed.
    pub(in crate::run) fn abandon_reconfigs(&mut self) {
        let pending = self.backend.awaits();
        let pending = pending.map_or(String::new(), |pending| format!(": {pending}"));
        let reason =
            format!("the membership change was not committed by the end of the run{pending}");
        for server in Vec::from_iter(self.faults.reconfigs.keys().cloned()) {
            let mut changes = self.backend.abandon_reconfig();
            changes.push(NodeChange::noop(&server, &reason));
            self.members_changed(&server, changes);
        }
    }
}

pub(super) fn action(change: MembersChange, server: String) -> Action {
    match change {
        MembersChange::Add => Action::Add { server },
        MembersChange::Remove => Action::Remove { server },
        MembersChange::Replace => Action::Replace { server },
    }
}
