//! Leader side of membership reconfiguration; [`voter_config`](super::voter_config) has the safety argument.

use std::sync::Arc;
use std::time::Duration;

use super::leader::LeaderState;
use super::replica::{Replica, Role};
use super::{Quorum, Reconfigured};
use crate::ids::Slot;
use crate::members::{Members, Voter};
use crate::planted::{self, Bug};
use crate::value::Value;
use crate::wal::Record;

impl Replica {
    /// Proposes a new membership. Returns false and does nothing if this replica is not the leader, would remove
    /// itself, another change is in progress, or too few of the new members respond to form a quorum. The caller must
    /// retry.
    pub fn propose_members(&mut self, now: Duration, members: Members) -> bool {
        self.advance_clock(now);
        let behind = self.has_disk_backlog();
        let voter_config = &self.learner.voter_config;
        let Role::Leader(leading) = &self.role else {
            return false;
        };
        let in_flight = leading.in_flight.values().map(|proposal| &proposal.value);
        let changes = |value: &Value| matches!(value, Value::Members(_));
        let is_changing =
            voter_config.changing_until().is_some() || in_flight.into_iter().any(changes);
        let may_propose = leading.to_repropose.is_empty()
            && leading.transfer.is_none()
            && leading.may_propose(self.config.limits.window_slots);
        if is_changing && !planted::is(Bug::ChangeCountsAtOnce)
            || !may_propose
            || behind
            || members.version != voter_config.version() + 1
            || members.voter(self.me()).is_none()
            || !self.has_live_quorum(leading, &members)
        {
            return false;
        }
        let slot = leading.next;
        self.propose_value(slot, Value::Members(Arc::new(members)));
        true
    }

    /// Begins an empty log with a change to `members`, and with no-ops in the slots in which the founders would vote.
    /// Nothing else may ever have been chosen in this cluster.
    pub fn bootstrap(&mut self, members: Members) {
        let mut change = Some(Value::Members(Arc::new(members)));
        for slot in (1..=self.config.limits.window_slots).map(Slot) {
            let value = change.take().unwrap_or(Value::Noop);
            self.outbox.persist(Record::Learned {
                slot,
                value: value.clone(),
            });
            self.choose(slot, value);
        }
        self.after_reconfig();
    }

    /// Whether a majority of `members` is responsive or about to join. Removing a healthy server while others are
    /// permanently down would lose the quorum.
    fn has_live_quorum(&self, leading: &LeaderState, members: &Members) -> bool {
        let is_live = |voter: &&Voter| {
            let responsive = (leading.peers.get(&voter.server)).is_some_and(|peer| {
                peer.responded_within(self.config.timing.election_max, self.now)
            });
            voter.server == self.me() || voter.since == members.version || responsive
        };
        let live = members.seats.iter().filter(is_live).count();
        Quorum::new(members.seats.len() as u16).is_majority(live)
    }

    /// Applies the membership that was chosen in `slot`.
    pub(super) fn apply_reconfig(&mut self, slot: Slot, members: &Arc<Members>) {
        let window = self.config.limits.window_slots;
        let Some(from) = self
            .learner
            .voter_config
            .apply_change(slot, members, window)
        else {
            return;
        };
        self.needs_new_promises = true;
        if let Role::Leader(leading) = &mut self.role {
            leading.until = Some(Slot(from.0 - 1));
        }
        self.outbox.changed(Reconfigured {
            slot,
            from,
            members: members.clone(),
        });
    }

    /// Runs at the end of a call that changed the membership: a leader or candidate needs promises from the new voters.
    pub(super) fn after_reconfig(&mut self) {
        if !std::mem::take(&mut self.needs_new_promises) {
            return;
        }
        match &mut self.role {
            Role::Leader(leading) => {
                // Announce the chosen index while still in this ballot, so that followers can commit the values they
                // accepted in it.
                for peer in leading.peers.values_mut() {
                    peer.replication.resend_all(self.now);
                }
                self.replicate();
                if self.learner.voter_config.is_final_voter(self.me()) {
                    self.campaign();
                } else if !self.begin_transfer() {
                    self.step_down();
                }
            }
            Role::Candidate(_) if self.voting => self.campaign(),
            Role::Candidate(_) | Role::PreCandidate(_) | Role::Follower => {}
        }
    }

    /// Proposes no-ops in the remaining slots of the old configuration when no client message fills them: as long as
    /// the old voters are needed, they can block progress.
    pub(super) fn fill_reconfig_slots(&mut self) {
        let Some(until) = self.learner.voter_config.changing_until() else {
            return;
        };
        while let Role::Leader(leading) = &self.role
            && (leading.to_repropose.is_empty() && self.queue.is_empty())
            && leading.next <= until
            && leading.may_propose(self.config.limits.window_slots)
            && !self.has_disk_backlog()
        {
            let slot = leading.next;
            self.propose_value(slot, Value::Noop);
        }
    }

    /// Drops the state for servers that no longer vote in any open slot.
    pub(super) fn drop_former_members(&mut self) {
        let voter_config = &self.learner.voter_config;
        if let Role::Leader(leading) = &mut self.role {
            leading
                .peers
                .retain(|&server, _| voter_config.is_voter(server));
        }
        if !voter_config.is_voter(self.me()) {
            self.voting = false;
            self.become_follower();
        }
    }
}
