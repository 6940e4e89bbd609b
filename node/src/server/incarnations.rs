//! Incarnation tracking, which keeps a server that lost its disk from voting. Members persist each other's incarnation
//! from the formation of the cluster on.
//!
//! A server whose disk was wiped or replaced has lost its promises. If it voted, a quorum could include a server
//! without memory, and a chosen value could be lost. So a server votes only once *every* peer has its incarnation on
//! disk. A peer that remembers another incarnation never confirms the new incarnation, and one such peer is enough: the
//! replaced incarnation had been confirmed by all peers before it first voted.
//!
//! An empty log names no member, so the peers are those of the operator's [`ServerList`]. The founders form a cluster
//! in this way only while they are its only members; `bootstrap` handles any other list.
//!
//! Every server records each peer under the first incarnation that it sees, and trusts no other: neither its votes nor
//! its claims about membership. A non-voter does the same, so that it knows which peers it may learn from.
//!
//! When the membership changes, the log names the incarnation of each member, and that overrides what any server
//! remembers: a quorum with intact state agreed to it.
//!
//! A non-voter still learns and serves clients, until a membership change names its new incarnation. A damaged log that
//! was set aside counts as a lost disk (`wal/open`).

use std::collections::{BTreeMap, BTreeSet};

use crate::ids::ServerId;
use crate::members::{self, Members, ServerList, Voter};
use crate::planted::{self, Bug};
use crate::wal::{Member, Record};
use crate::wire::PeerMessage;

/// One server's view of cluster formation and of its peers' incarnations.
#[derive(Debug)]
pub struct Membership {
    me: ServerId,
    /// Size of the initial cluster.
    servers: u16,
    incarnation: u64,
    peers: BTreeSet<ServerId>,
    /// Whether this server is a founder, and neither its log nor its list shows a change of members.
    is_founding: bool,
    /// The peers' incarnations, durable or being written.
    known: BTreeMap<ServerId, u64>,
    /// Peers that have confirmed, under their known incarnation, that they have this server's incarnation on disk.
    confirmed_by: BTreeSet<ServerId>,
    /// Servers that are trusted for chosen values but not for votes.
    learn_sources: BTreeMap<ServerId, u64>,
    state: VotingState,
}

#[derive(Debug, PartialEq, Eq)]
enum VotingState {
    /// Waiting for every peer to confirm this incarnation.
    Forming,
    /// Confirmed by all peers; the record of that is not durable yet.
    Confirmed,
    Voting,
    /// Barred from voting: the earlier log was lost, or a peer remembers another incarnation under this id or more
    /// votes than the log holds.
    Barred,
}

/// The effects of handling a membership message.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct MembershipEffects {
    pub persist: Option<Record>,
    /// May be sent once every record emitted so far is durable.
    pub reply_after_persist: Option<PeerMessage>,
    /// The reason that this server must never vote. Set once, when it finds out.
    pub barred: Option<String>,
}

impl Membership {
    /// `members`, `formed` and `lost` are recovered from disk, and are empty or false in a new directory. `lost` means
    /// that some or all votes are missing. The cluster was formed with s1 … s`servers`. No cluster forms before
    /// [`Membership::set_peers`].
    pub fn new(
        me: ServerId,
        servers: u16,
        incarnation: u64,
        members: &[Member],
        formed: bool,
        lost: bool,
    ) -> Membership {
        Membership {
            me,
            servers,
            incarnation,
            peers: BTreeSet::new(),
            is_founding: false,
            known: members
                .iter()
                .map(|member| (member.server, member.incarnation))
                .collect(),
            confirmed_by: BTreeSet::new(),
            learn_sources: BTreeMap::new(),
            // A lost log always bars the server: if all logs of a cluster were lost, no peer would remember the old
            // incarnation.
            state: match (lost, formed) {
                (true, _) => VotingState::Barred,
                (false, true) => VotingState::Voting,
                (false, false) => VotingState::Forming,
            },
        }
    }

    /// Sets the peers: the listed servers, and the members after the log's latest change, if there was one.
    pub fn set_peers(&mut self, list: &ServerList, changed: Option<&Members>) {
        let logged = changed.into_iter().flat_map(Members::servers);
        self.peers = list.servers.iter().copied().chain(logged).collect();
        self.peers.remove(&self.me);
        self.is_founding = changed.is_none()
            && self.me.0 <= self.servers
            && list.members().eq((1..=self.servers).map(ServerId));
        if list.joining.contains(&self.me) {
            self.cancel_formation();
        }
    }

    pub fn is_voting(&self) -> bool {
        self.state == VotingState::Voting
    }

    /// Whether votes from this incarnation of a peer count.
    pub fn trusts_votes(&self, peer: ServerId, incarnation: u64) -> bool {
        self.known.get(&peer) == Some(&incarnation) || planted::is(Bug::WipedServerVotes)
    }

    /// Whether chosen values from this incarnation of a peer may be learned.
    pub fn trusts_commits(&self, peer: ServerId, incarnation: u64) -> bool {
        self.trusts_votes(peer, incarnation) || self.learn_sources.get(&peer) == Some(&incarnation)
    }

    pub fn learn_from(&mut self, peer: ServerId, incarnation: u64) {
        self.learn_sources.insert(peer, incarnation);
    }

    /// The initial membership, limited to the servers introduced so far.
    pub fn initial_members(&self) -> Members {
        let mut incarnations = self.known.clone();
        incarnations.insert(self.me, self.incarnation);
        incarnations.retain(|server, _| server.0 <= self.servers);
        let voter = |(&server, &incarnation)| Voter {
            server,
            incarnation,
            since: 0,
        };
        Members {
            version: 0,
            founding: members::founding(&incarnations),
            seats: incarnations.iter().map(voter).collect(),
        }
    }

    /// Adopts the incarnations that the log names. Returns the members whose incarnation is new or has changed.
    pub fn adopt(&mut self, members: &Members) -> Vec<Member> {
        let mut changed = Vec::new();
        for voter in members.seats.iter().filter(|voter| voter.server != self.me) {
            if self.known.insert(voter.server, voter.incarnation) != Some(voter.incarnation) {
                changed.push(Member {
                    server: voter.server,
                    incarnation: voter.incarnation,
                });
            }
        }
        changed
    }

    /// Admits this server after the log has named its incarnation. It votes once that record is durable.
    pub fn join(&mut self) {
        self.state = VotingState::Confirmed;
    }

    /// Whether this server has been barred from voting.
    pub fn is_barred(&self) -> bool {
        self.state == VotingState::Barred
    }

    /// Whether this server does not know yet whether its disk is a member's.
    pub fn is_forming(&self) -> bool {
        self.state == VotingState::Forming
    }

    /// Whether this server may yet have to start a cluster whose members are not the founders.
    pub fn needs_bootstrap(&self) -> bool {
        self.is_forming() && !self.is_founding
    }

    /// Whether this server can vouch for a peer's log: it is a member, or is forming a cluster with the other founders.
    pub fn is_witness(&self) -> bool {
        !self.is_barred() && !self.needs_bootstrap()
    }

    /// Stops waiting for peers to form a new cluster.
    pub fn cancel_formation(&mut self) {
        if self.is_forming() {
            self.state = VotingState::Barred;
        }
    }

    /// Bars this server from voting.
    pub fn bar(&mut self) {
        self.state = VotingState::Barred;
    }

    /// The incarnation under which a peer is known.
    pub fn peer_incarnation(&self, peer: ServerId) -> Option<u64> {
        self.known.get(&peer).copied()
    }

    /// The introductions to send now; the caller repeats them while there are any. A server that waits to vote
    /// introduces itself until all peers have confirmed it, and a barred server until it knows all peers.
    pub fn introductions(&self) -> Vec<(ServerId, PeerMessage)> {
        self.peers
            .iter()
            .filter_map(|&peer| Some((peer, self.introduction(peer)?)))
            .collect()
    }

    /// The introduction for `peer`, if it needs one.
    pub fn introduction(&self, peer: ServerId) -> Option<PeerMessage> {
        let needed = match self.state {
            VotingState::Forming => !self.confirmed_by.contains(&peer),
            VotingState::Barred => !self.known.contains_key(&peer),
            VotingState::Confirmed | VotingState::Voting => false,
        };
        let incarnation = self.incarnation;
        needed.then_some(PeerMessage::Introduce { incarnation })
    }

    /// The confirmation of `peer`'s known incarnation. May be sent once every record emitted so far is durable.
    pub fn confirmation(&self, peer: ServerId) -> Option<PeerMessage> {
        let you = *self.known.get(&peer)?;
        Some(PeerMessage::Remembered { you })
    }

    /// Handles a peer's request to record its incarnation.
    pub fn on_introduce(&mut self, peer: ServerId, incarnation: u64) -> MembershipEffects {
        let persist = self.register_peer(peer, incarnation);
        let reply = match self.known.get(&peer) {
            Some(&remembered) if !self.trusts_votes(peer, incarnation) => {
                PeerMessage::Stranger { remembered }
            }
            _ => PeerMessage::Remembered { you: incarnation },
        };
        MembershipEffects {
            persist,
            reply_after_persist: Some(reply),
            barred: None,
        }
    }

    /// Handles a peer's confirmation that it has the incarnation `you` on disk. Only the peer's known incarnation
    /// counts: any other may be gone by now, along with its record.
    pub fn on_remembered(
        &mut self,
        peer: ServerId,
        incarnation: u64,
        you: u64,
    ) -> MembershipEffects {
        let persist = self.register_peer(peer, incarnation);
        if you == self.incarnation && self.trusts_votes(peer, incarnation) {
            self.confirmed_by.insert(peer);
        }
        MembershipEffects {
            persist,
            ..MembershipEffects::default()
        }
    }

    /// Handles a peer's report that it remembers another incarnation under this server's id.
    pub fn on_stranger(
        &mut self,
        peer: ServerId,
        incarnation: u64,
        remembered: u64,
    ) -> MembershipEffects {
        let persist = self.register_peer(peer, incarnation);
        let mut outcome = MembershipEffects {
            persist,
            ..MembershipEffects::default()
        };
        // A peer that lost its own disk is no witness, and an incarnation that all peers confirmed cannot be barred
        // this way. A peer that knows no disk under this id reports 0.
        let believed = self.trusts_votes(peer, incarnation)
            && ![0, self.incarnation].contains(&remembered)
            && self.is_forming();
        if believed {
            self.state = VotingState::Barred;
            outcome.barred = Some(format!(
                "{peer} knows {me} with disk {remembered:016x}, but this disk is {mine:016x}: {me}'s \
                 promises were lost with the old disk, so it learns from its peers and does not vote",
                me = self.me,
                mine = self.incarnation,
            ));
        }
        outcome
    }

    /// Registers a peer if it is unknown, and returns the record to persist.
    fn register_peer(&mut self, server: ServerId, incarnation: u64) -> Option<Record> {
        if self.known.contains_key(&server) {
            return None;
        }
        self.known.insert(server, incarnation);
        Some(Record::Member(Member {
            server,
            incarnation,
        }))
    }

    /// Returns `Record::Formed` once all peers have confirmed; the server may vote when it is durable. Call this after
    /// every message, and once at startup for a single-server cluster.
    pub fn form_if_complete(&mut self) -> Option<Record> {
        let complete = self.is_forming()
            && self.is_founding
            && self
                .peers
                .iter()
                .all(|peer| self.confirmed_by.contains(peer));
        if !complete {
            return None;
        }
        self.state = VotingState::Confirmed;
        Some(Record::Formed)
    }

    /// Handles `Record::Formed` becoming durable. Returns true if the server votes from now on.
    pub fn on_formed_durable(&mut self) -> bool {
        if self.state == VotingState::Confirmed {
            self.state = VotingState::Voting;
            return true;
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S1: ServerId = ServerId(1);
    const S2: ServerId = ServerId(2);
    const S3: ServerId = ServerId(3);

    fn among_founders(mut membership: Membership) -> Membership {
        membership.set_peers(&ServerList::founders(membership.servers), None);
        membership
    }

    fn new_server() -> Membership {
        among_founders(Membership::new(S1, 3, 11, &[], false, false))
    }

    fn member(server: ServerId, incarnation: u64) -> Record {
        Record::Member(Member {
            server,
            incarnation,
        })
    }

    #[test]
    fn votes_only_once_every_peer_confirmed_it_and_that_is_on_disk() {
        let mut membership = new_server();
        assert_eq!(membership.introductions().len(), 2);
        let outcome = membership.on_introduce(S2, 22);
        assert_eq!(outcome.persist, Some(member(S2, 22)));
        assert_eq!(
            outcome.reply_after_persist,
            Some(PeerMessage::Remembered { you: 22 })
        );
        membership.on_introduce(S3, 33);
        assert_eq!(
            membership.on_remembered(S2, 22, 11),
            MembershipEffects::default()
        );
        assert_eq!(
            membership.introductions(),
            [(S3, PeerMessage::Introduce { incarnation: 11 })]
        );
        assert_eq!(
            membership.on_remembered(S3, 33, 11),
            MembershipEffects::default()
        );
        assert_eq!(membership.form_if_complete(), Some(Record::Formed));
        assert!(!membership.is_voting());
        assert!(membership.on_formed_durable());
        assert!(membership.is_voting());
    }

    #[test]
    fn a_confirmation_of_another_incarnation_does_not_count() {
        let mut membership = new_server();
        membership.on_introduce(S2, 22);
        membership.on_introduce(S3, 33);
        membership.on_remembered(S2, 22, 11);
        membership.on_remembered(S3, 33, 99);
        assert_eq!(membership.form_if_complete(), None);
        // Nor does a confirmation from an unknown incarnation of the peer.
        membership.on_remembered(S3, 34, 11);
        assert_eq!(membership.form_if_complete(), None);
        membership.on_remembered(S3, 33, 11);
        assert_eq!(membership.form_if_complete(), Some(Record::Formed));
    }

    #[test]
    fn an_introduction_is_answered_again_but_written_once() {
        let mut membership = new_server();
        membership.on_introduce(S2, 22);
        let again = membership.on_introduce(S2, 22);
        assert_eq!(again.persist, None);
        assert_eq!(
            again.reply_after_persist,
            Some(PeerMessage::Remembered { you: 22 })
        );
    }

    #[test]
    fn wiped_server_is_barred_and_never_votes() {
        let remembers = [
            Member {
                server: S2,
                incarnation: 22,
            },
            Member {
                server: S3,
                incarnation: 33,
            },
        ];
        let mut veteran = Membership::new(S1, 3, 11, &remembers, true, false);
        let outcome = veteran.on_introduce(S3, 34);
        assert_eq!(
            outcome.reply_after_persist,
            Some(PeerMessage::Stranger { remembered: 33 })
        );
        assert!(veteran.trusts_votes(S3, 33));
        assert!(!veteran.trusts_votes(S3, 34));

        let mut wiped = among_founders(Membership::new(S3, 3, 34, &[], false, false));
        let outcome = wiped.on_stranger(S1, 11, 33);
        assert!(outcome.barred.is_some());
        assert_eq!(
            wiped.confirmation(S1),
            Some(PeerMessage::Remembered { you: 11 })
        );
        assert_eq!(wiped.confirmation(S2), None);
        // The wiped server learns from the peers that it knows, and introduces itself until it knows all of them.
        assert_eq!(outcome.persist, Some(member(S1, 11)));
        assert!(wiped.trusts_votes(S1, 11));
        assert_eq!(
            wiped.introductions(),
            [(S2, PeerMessage::Introduce { incarnation: 34 })]
        );
        wiped.on_remembered(S2, 22, 34);
        wiped.on_remembered(S1, 11, 34);
        assert_eq!(wiped.form_if_complete(), None);
        assert!(wiped.introductions().is_empty());
    }

    /// This holds even if no peer remembers anything, because all of them may have lost their logs.
    #[test]
    fn a_server_that_lost_its_log_never_votes() {
        let mut lost = among_founders(Membership::new(S1, 3, 11, &[], false, true));
        for (peer, incarnation) in [(S2, 22), (S3, 33)] {
            lost.on_introduce(peer, incarnation);
            lost.on_remembered(peer, incarnation, 11);
        }
        assert_eq!(lost.form_if_complete(), None);
        assert!(!lost.is_voting() && lost.trusts_votes(S2, 22));
        let mut alone = among_founders(Membership::new(S1, 1, 11, &[], false, true));
        assert_eq!(alone.form_if_complete(), None);
    }

    #[test]
    fn a_later_server_votes_once_the_log_named_it() {
        let list = ServerList {
            joining: [ServerId(4)].into(),
            ..ServerList::founders(4)
        };
        let later = |formed| {
            let mut later = Membership::new(ServerId(4), 3, 44, &[], formed, false);
            later.set_peers(&list, None);
            later
        };
        assert!(later(false).is_barred());
        assert!(later(true).is_voting());
    }

    #[test]
    fn founders_wait_for_a_joining_server_and_form_no_cluster_beside_a_member() {
        for (joining, formed) in [(vec![S2], Some(Record::Formed)), (vec![], None)] {
            let list = ServerList {
                joining: joining.into_iter().collect(),
                ..ServerList::founders(2)
            };
            let mut founder = Membership::new(S1, 1, 11, &[], false, false);
            founder.set_peers(&list, None);
            assert_eq!(founder.form_if_complete(), None);
            founder.on_remembered(S2, 22, 11);
            assert_eq!(founder.form_if_complete(), formed);
        }
    }

    #[test]
    fn untrusted_peer_cannot_bar_a_server() {
        let mut veteran = new_server();
        veteran.on_introduce(S2, 22);
        veteran.on_introduce(S3, 33);
        assert_eq!(
            veteran.on_stranger(S2, 23, 12),
            MembershipEffects::default()
        );
        veteran.on_remembered(S2, 22, 11);
        veteran.on_remembered(S3, 33, 11);
        assert_eq!(veteran.form_if_complete(), Some(Record::Formed));
        assert_eq!(
            veteran.on_stranger(S2, 22, 12),
            MembershipEffects::default()
        );
        assert!(veteran.on_formed_durable());
    }

    #[test]
    fn a_cluster_of_one_forms_by_itself() {
        let mut membership = among_founders(Membership::new(S1, 1, 11, &[], false, false));
        assert_eq!(membership.form_if_complete(), Some(Record::Formed));
        assert_eq!(membership.form_if_complete(), None);
    }
}
