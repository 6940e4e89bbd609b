//! Server side of membership changes.
//!
//! A server that wants a change repeats its request until the change is made. The leader proposes it when it can: a
//! joining server must have learned everything that was chosen a round earlier, and a leader that is to leave first
//! transfers leadership. Once the change is chosen, this module applies it: which incarnation votes under which id.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::{ROUND_INTERVAL, Server};
use crate::event::Event;
use crate::ids::{ServerId, Slot};
use crate::members::{Members, MembershipChange, ServerList, Voter};
use crate::paxos::{CatchUpRequest, Reconfigured};
use crate::planted::{self, Bug};
use crate::wal::Record;
use crate::wire::{MembersStatus, PeerMessage};

/// Limit on pending change requests; more than an operator would enter.
const MAX_PENDING_CHANGES: usize = 64;

/// Pending membership changes.
#[derive(Debug, Default)]
pub(super) struct ReconfigState {
    pending: BTreeSet<MembershipChange>,
    /// For each joining server, the highest possibly chosen slot at its last request, and the time of that request.
    pub learners: BTreeMap<ServerId, (Slot, Duration)>,
    /// For each untrusted server, the earliest time to notify it again.
    next_notice_at: BTreeMap<ServerId, Duration>,
}

impl Server {
    /// Registers a membership change, which this server pursues until it is made or the process exits. A request for
    /// this server to join is also persisted.
    pub(super) fn request_change(&mut self, now: Duration, change: MembershipChange) {
        let joins = self.own_join();
        let is_for_another = matches!(change, MembershipChange::Join { .. }) && change != joins;
        if is_for_another || self.reconfig.pending.len() >= MAX_PENDING_CHANGES {
            return;
        }
        let is_new = !self.is_fulfilled(change) && self.reconfig.pending.insert(change);
        if is_new && change == joins {
            // A cluster already exists, so this server must not form a new cluster.
            self.membership.cancel_formation();
            self.output.persist.push(Record::Joins(true));
        }
        self.retry_changes(now);
    }

    /// Replaces the list that the server was started with.
    pub fn set_servers(&mut self, list: ServerList) {
        self.list = list;
        self.update_peers();
        self.form_if_complete();
    }

    /// Derives the peers from the list and the log.
    pub(super) fn update_peers(&mut self) {
        let founders = ServerList::founders(self.servers);
        let changed = self.replica.voter_config().members().map(Arc::as_ref);
        let logged =
            changed.map_or_else(|| founders.servers.clone(), |log| log.servers().collect());
        let list = if planted::is(Bug::AddedServersIgnored) {
            &founders
        } else {
            &self.list
        };
        self.membership.set_peers(list, changed);
        self.rollback.set_peers(list, logged.into_iter());
    }

    /// The request for this server to join with its current incarnation.
    pub(super) fn own_join(&self) -> MembershipChange {
        MembershipChange::Join {
            server: self.me,
            incarnation: self.incarnation,
        }
    }

    fn is_fulfilled(&self, change: MembershipChange) -> bool {
        match change == self.own_join() {
            true => self.membership.is_voting(),
            false => self.members().satisfies(change),
        }
    }

    /// The membership as of the local chosen index.
    pub(super) fn members(&self) -> Members {
        let changed = self.replica.voter_config().members();
        changed.map_or_else(
            || self.membership.initial_members(),
            |members| (**members).clone(),
        )
    }

    /// Whether this server's id is a member, under any incarnation.
    pub(super) fn is_member(&self) -> bool {
        let changed = self.replica.voter_config().members();
        changed.map_or(self.me.0 <= self.servers, |members| {
            members.voter(self.me).is_some()
        })
    }

    pub(super) fn members_status(&self) -> MembersStatus {
        MembersStatus {
            incarnation: self.incarnation,
            members: self.members(),
            changing: self.durable.durable_chosen().next()
                < self.replica.voter_config().latest_from(),
            wishes: self.reconfig.pending.iter().copied().collect(),
        }
    }

    /// Broadcasts the changes that are still pending, for the leader to act on.
    pub(super) fn retry_changes(&mut self, now: Duration) {
        if self.reconfig.pending.is_empty() {
            return;
        }
        let chosen = self.replica.chosen();
        for change in self.reconfig.pending.clone() {
            if self.is_fulfilled(change) {
                self.reconfig.pending.remove(&change);
                if change == self.own_join() {
                    self.output.persist.push(Record::Joins(false));
                }
                continue;
            }
            self.propose_change(now, change);
            let peers = self.rollback.peers().into_iter();
            let to_message = |peer| {
                (
                    peer,
                    PeerMessage::Wishes {
                        wish: change,
                        chosen,
                    },
                )
            };
            self.output.to_peers.extend(peers.map(to_message));
        }
    }

    /// Handles a change request from a peer whose chosen index is `chosen`.
    pub(super) fn on_change_request(
        &mut self,
        now: Duration,
        from: ServerId,
        incarnation: u64,
        change: MembershipChange,
        chosen: Slot,
    ) {
        let mine = self.replica.chosen();
        if chosen < mine {
            let from_slot = chosen.next();
            self.catch_up.request(CatchUpRequest {
                to: from,
                from: from_slot,
            });
        }
        if let MembershipChange::Join {
            server,
            incarnation: disk,
        } = change
        {
            if (server, disk) != (from, incarnation) {
                return;
            }
            let max_chosen = self.replica.max_possibly_chosen();
            let before = self.reconfig.learners.insert(server, (max_chosen, now));
            let has_caught_up = before.is_some_and(|(known, at)| {
                chosen >= known && now.saturating_sub(at) <= 4 * ROUND_INTERVAL
            });
            if !has_caught_up && !planted::is(Bug::LearnerNotAwaited) {
                return;
            }
        }
        self.propose_change(now, change);
    }

    /// If this server leads, proposes the change, or transfers leadership if the change removes this server.
    fn propose_change(&mut self, now: Duration, change: MembershipChange) {
        if !self.replica.is_leader() || change == self.own_join() {
            return;
        }
        if change == (MembershipChange::Leave { server: self.me }) {
            self.replica.transfer_leadership(now);
        } else if let Some(members) = self.members().with(change) {
            self.replica.propose_members(now, members);
        }
    }

    /// Applies a chosen membership: from now on the votes of its incarnations count.
    pub(super) fn on_reconfigured(&mut self, now: Duration, changed: Reconfigured) {
        let Reconfigured {
            slot,
            from,
            members,
        } = changed;
        self.adopt_members(&members);
        let version = members.version;
        self.output.persist.push(Record::Changed { version });
        // An earlier incarnation of this server may have joined before its disk was lost. A founder may have missed the
        // end of the formation.
        let joins = |voter: &Voter| {
            voter.incarnation == self.incarnation
                && (voter.since == version || self.membership.is_forming())
        };
        if members.voter(self.me).is_some_and(joins) {
            self.begin_voting(now);
        }
        // Send the change to a joining server at once, because its vote may be needed.
        let joined = members.seats.iter().filter(|voter| voter.since == version);
        for voter in joined {
            if self.reconfig.learners.remove(&voter.server).is_some() {
                let to = voter.server;
                self.catch_up.request(CatchUpRequest { to, from: slot });
            }
        }
        let members = (*members).clone();
        self.output.events.push(Event::Members {
            slot,
            from,
            members,
        });
    }

    /// Starts voting after the log has named this incarnation. Takes effect once the record is durable and the peers
    /// have detected no rollback.
    pub(super) fn begin_voting(&mut self, now: Duration) {
        self.membership.join();
        self.rollback.begin_voting(now);
        self.not_voting = None;
        self.output.persist.push(Record::Formed);
    }

    /// Adopts the members' incarnations and drops the state of their earlier incarnations.
    pub(super) fn adopt_members(&mut self, members: &Members) {
        for member in self.membership.adopt(members) {
            self.output.persist.push(Record::Member(member));
            self.output
                .persist
                .push(self.rollback.forget(member.server));
        }
        self.update_peers();
    }

    /// Stops voting if this server has been removed or replaced.
    pub(super) fn leave_if_removed(&mut self) {
        let roster = self.replica.voter_config();
        let voter = roster.members().map(|members| members.voter(self.me));
        let reason = match voter {
            Some(Some(voter)) if voter.incarnation != self.incarnation => "was given another disk",
            Some(None) if !roster.is_voter(self.me) => "was removed from the cluster",
            _ => return,
        };
        if self.membership.is_voting() {
            self.membership.bar();
            self.replica.set_voting(false);
            self.report_not_voting(format!("{} {reason}: it no longer votes", self.me));
        }
    }

    /// Notifies a peer that its message was ignored because its incarnation is not the known incarnation. Rate-limited
    /// to one notice per round. The peer may be a member that this server has not learned of yet.
    pub(super) fn notify_untrusted(&mut self, now: Duration, peer: ServerId) {
        let next_notice_at = self
            .reconfig
            .next_notice_at
            .entry(peer)
            .or_insert(Duration::ZERO);
        if now < *next_notice_at {
            return;
        }
        *next_notice_at = now + ROUND_INTERVAL;
        let remembered = match self.membership.peer_incarnation(peer) {
            Some(disk) => disk,
            // In a new cluster the founding servers have not all been introduced yet.
            None if peer.0 <= self.servers => return,
            None => 0,
        };
        let stranger = PeerMessage::Stranger { remembered };
        self.output.to_peers.push((peer, stranger));
    }

    /// Responds with the membership version to a peer that does not recognize this member.
    pub(super) fn send_member_version(&mut self, peer: ServerId) {
        let members = self.members();
        if members.version > 0 && self.membership.is_voting() {
            let message = PeerMessage::Named {
                founding: members.founding,
                version: members.version,
            };
            self.output.to_peers.push((peer, message));
        }
    }

    /// Handles an unknown server's claim to be a member of a later version. Its votes do not count, but chosen values
    /// may be learned from it if it belongs to the same cluster.
    pub(super) fn on_member_version(
        &mut self,
        peer: ServerId,
        incarnation: u64,
        founding: u32,
        version: u64,
    ) {
        let members = self.members();
        let is_same_cluster = founding == members.founding || self.membership.is_barred();
        if version > members.version && is_same_cluster {
            self.membership.learn_from(peer, incarnation);
            self.replica.request_catch_up(peer);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Ballot;
    use crate::members::founding;
    use crate::paxos::Message;
    use crate::server::test_server::TestServer;
    use crate::value::{EncodedValues, Value};
    use crate::wal::MemoryDisk;
    use crate::wire::ClientMessage;

    const S4: ServerId = ServerId(4);

    /// The cluster was formed with s1, s2 and s3, and all of them left.
    #[test]
    fn a_server_joins_where_no_founder_is_left() {
        let disk = MemoryDisk::new();
        let mut node = TestServer::start(&disk, 3);
        let change = node.server.own_join();
        node.client(ClientMessage::Wish(change));
        // The join request survives a restart.
        let mut node = TestServer::start(&disk, 3);
        node.server.set_servers(ServerList {
            servers: [ServerId(1), S4].into(),
            joining: BTreeSet::new(),
        });
        let later = Duration::from_secs(1);
        node.server.tick(later);
        let chosen = Slot(0);
        let asks = PeerMessage::Wishes {
            wish: change,
            chosen,
        };
        assert!(node.output().to_peers.contains(&(S4, asks)));
        // s4 sends its membership version when it is notified that it is unknown here.
        let named = PeerMessage::Named {
            founding: founding(&BTreeMap::from([(S4, 44)])),
            version: 7,
        };
        node.server.on_peer_message(later, S4, 44, named);
        let sent = node.server.take_output(later).unwrap().to_peers;
        let asks =
            |message: &PeerMessage| matches!(message, PeerMessage::Paxos(Message::CatchUp { .. }));
        assert!(sent.iter().any(|(to, message)| *to == S4 && asks(message)));
    }

    /// The server's id remains a member, but the votes on its own disk no longer count.
    #[test]
    fn server_replaced_by_another_incarnation_does_not_vote() {
        let mut node = TestServer::leader_of_three(&MemoryDisk::new());
        let joins = MembershipChange::Join {
            server: ServerId(1),
            incarnation: 99,
        };
        let members = node.server.members().with(joins).unwrap();
        let mut values = EncodedValues::default();
        values.push(&Value::Members(members.into()));
        let s2 = ServerId(2);
        let (ballot, chosen) = (Ballot::new(9, s2), Slot(1));
        let learn = Message::Learn {
            from: chosen,
            values,
            chosen,
        };
        for message in [Message::Heartbeat { ballot, probe: 1 }, learn] {
            node.receive(s2, PeerMessage::Paxos(message));
        }
        let not_voting = node
            .output()
            .events
            .into_iter()
            .find_map(|event| match event {
                Event::NotVoting { reason } => Some(reason),
                _ => None,
            });
        let reason = "s1 was given another disk: it no longer votes";
        assert_eq!(not_voting.as_deref(), Some(reason));
        assert!(!node.server.replica.voting());
    }
}
