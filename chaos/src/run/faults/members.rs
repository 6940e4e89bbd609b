//! Injection of membership changes. A change starts at once and completes when the backend reports it; traffic and
//! other faults continue meanwhile.

use std::collections::BTreeMap;

use super::{ActionOrigin, Run};
use crate::fault::MembersChange;
use crate::history::{ActionLine, micros};
use crate::plan::Fault;
use crate::under_test::{Action, NodeChange};

/// Membership changes in progress, by server, each with the history line to record on completion.
pub(super) type PendingReconfigs = BTreeMap<String, ActionLine>;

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
        if !self.tracker.down().contains(&server) {
            // The server runs with a new disk, so no fault holds it down any more.
            self.faults.holds.free(&server, super::Hold::Down);
        }
        let is_noop = |change: &NodeChange| matches!(change, NodeChange::Nothing { .. });
        let is_done = |change: &NodeChange| {
            matches!(change, NodeChange::Joined { .. } | NodeChange::Left { .. })
        };
        let is_over = changes
            .iter()
            .any(|change| is_noop(change) || is_done(change));
        let is_begun = error.is_none() && !is_over;
        let resolved = vec![server.clone()];
        let line = self.line(cause, at_us, resolved, action, (changes, error));
        match is_begun {
            true => drop(self.faults.reconfigs.insert(server, line)),
            false => self.record(line),
        }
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
        self.apply_changes(&changes, micros(self.backend.now()));
        if let Some(mut line) = self.faults.reconfigs.remove(server) {
            line.changes.extend(changes);
            line.done_us = micros(self.backend.now());
            self.record(line);
        }
    }

    /// Whether a membership change is in progress.
    pub(in crate::run) fn is_changing_members(&self) -> bool {
        !self.faults.reconfigs.is_empty()
    }

    /// Records the changes that are still incomplete at the end of the run as no-ops.
    pub(in crate::run) fn abandon_reconfigs(&mut self) {
        let pending = self.backend.awaits();
        let pending = pending.map_or(String::new(), |pending| format!(": {pending}"));
        let reason =
            format!("the membership change was not committed by the end of the run{pending}");
        for server in Vec::from_iter(self.faults.reconfigs.keys().cloned()) {
            let never = NodeChange::noop(&server, &reason);
            self.members_changed(&server, vec![never]);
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
