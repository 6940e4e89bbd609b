//! Rollback detection: notices that a server was given an older copy of its own log.
//!
//! A restored snapshot or a copied directory lacks the votes cast since it was made, yet has the incarnation that every
//! peer knows. So each server counts the writes of its log that hold votes or values, gossips how many are durable, and
//! remembers the counts of the others, on disk too. A starting server queries its peers before it votes. One peer that
//! remembers more than the log holds is enough: the log is an older copy, a record marks it as such permanently, and
//! its server learns and serves, but does not vote. A write that was never synced was never announced, so losing it
//! costs no vote. A server counts and announces nothing until it votes, so that an older copy cannot catch up with the count that its
//! peers remember.
//!
//! An older copy does not name the members that were added since, so the peers are the members in the log and those in
//! the operator's [`ServerList`]. A server that only the list names is not waited for if its addition is unfinished, and
//! does not count toward the majority below if it responds but is no witness.
//!
//! **Guarantee.** An older copy does not vote if, since it was made, any responding peer learned of a later write, from
//! the server itself or from another peer. Peers learn of the first write after a pause as soon as it is durable, and
//! of further writes within [`GOSSIP_INTERVAL`]; the count is on their disks at most [`PERSIST_DELAY`] and one fsync later.
//!
//! **Limitation.** A peer that was down or partitioned from the moment of the copy on cannot distinguish it from a
//! complete log, and a quorum must be able to proceed without the peers that could. So a server waits [`PEER_TIMEOUT`]
//! for all peers, after which responses from a majority suffice. If an absent peer returns and remembers more, the
//! server stops voting then; decisions made in the meantime may contradict that peer's state.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Server;
use crate::ids::{ServerId, ServerSet};
use crate::members::ServerList;
use crate::paxos::Quorum;
use crate::planted::{self, Bug};
use crate::wal::{Record, RecoveredLog, Votes};
use crate::wire::{IncarnationVotes, PeerMessage};

/// Minimum interval between announcements of new writes.
const GOSSIP_INTERVAL: Duration = Duration::from_millis(50);

/// Interval at which an announcement is repeated, in case it was lost.
const GOSSIP_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Time for which peers' counts wait to be piggybacked on another write, such as the record of the chosen index, which
/// follows the last message after 100 ms.
const PERSIST_DELAY: Duration = Duration::from_millis(120);

/// A peer that has not responded within this time may be down. Shorter than any election timeout, so that servers that
/// start together lose no time.
const PEER_TIMEOUT: Duration = Duration::from_millis(200);

/// The evidence that a peer is a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Standing {
    Logged,
    /// Only the list names the peer.
    Listed,
    /// The list says that the peer's addition is unfinished.
    Joining,
}

/// One server's record of the write counts of all servers' logs.
#[derive(Debug)]
pub(super) struct RollbackDetector {
    /// This server's count in the current run, including writes that are not durable yet.
    own: Votes,
    /// Whether the server was a voter at startup, according to its disk.
    pub was_formed: bool,
    peers: BTreeMap<ServerId, Standing>,
    peer_votes: BTreeMap<ServerId, Votes>,
    /// The peers whose latest count has not been written yet.
    unwritten: ServerSet,
    write_at: Duration,
    /// Whether a write made before the server could vote remains to be counted.
    uncounted: bool,
    /// This server's own count as last announced.
    announced: u64,
    gossip_at: Duration,
    regossip_at: Duration,
    /// The peers that detected no rollback in this run, each with its incarnation if it has lost no state itself.
    responses: BTreeMap<ServerId, Option<u64>>,
    wait_until: Duration,
    /// The incarnation and run id in each peer's last query.
    queries: BTreeMap<ServerId, (u64, u64)>,
}

impl RollbackDetector {
    /// `run_id` uniquely identifies this run of the server.
    pub fn new(me: ServerId, run_id: u64, disk: &RecoveredLog, now: Duration) -> RollbackDetector {
        let peer_votes = disk.peers_voted.iter().map(|votes| (votes.server, *votes));
        RollbackDetector {
            own: Votes {
                server: me,
                life: run_id,
                found: disk.voted,
                writes: disk.voted,
            },
            was_formed: disk.formed,
            peers: BTreeMap::new(),
            peer_votes: peer_votes.collect(),
            unwritten: ServerSet::default(),
            write_at: now,
            uncounted: false,
            announced: disk.voted,
            gossip_at: now,
            regossip_at: now + GOSSIP_RETRY_INTERVAL,
            responses: BTreeMap::new(),
            wait_until: now + PEER_TIMEOUT,
            queries: BTreeMap::new(),
        }
    }

    pub fn peers(&self) -> Vec<ServerId> {
        self.peers.keys().copied().collect()
    }

    /// Sets the peers: the listed servers, and the members that the log names.
    pub fn set_peers(&mut self, list: &ServerList, logged: impl Iterator<Item = ServerId>) {
        self.peers.clear();
        let peers = &mut self.peers;
        peers.extend(list.servers.iter().map(|&peer| (peer, Standing::Joining)));
        peers.extend(list.members().map(|peer| (peer, Standing::Listed)));
        peers.extend(logged.map(|peer| (peer, Standing::Logged)));
        peers.remove(&self.own.server);
        self.responses
            .retain(|server, _| peers.contains_key(server));
    }

    /// Resets the count of a server whose disk was replaced. Returns the record to persist.
    pub fn forget(&mut self, server: ServerId) -> Record {
        self.peer_votes.remove(&server);
        self.unwritten.retain(|&other| other != server);
        self.responses.remove(&server);
        self.queries.remove(&server);
        Record::PeerVoted(Votes {
            server,
            life: 0,
            found: 0,
            writes: 0,
        })
    }

    /// Restarts the check after this server became a member. Like an existing member it queries its peers first: its
    /// disk may be an older copy, made before it joined.
    pub fn begin_voting(&mut self, now: Duration) {
        self.was_formed = true;
        self.responses.clear();
        self.wait_until = now + PEER_TIMEOUT;
    }

    /// Counts a write that holds votes or values, and returns the record of the count.
    fn count_write(&mut self) -> Record {
        self.uncounted = false;
        self.own.writes += 1;
        let writes = self.own.writes;
        Record::Voted { writes }
    }

    /// Records a peer's count, which must be [newer](RollbackDetector::is_newer) than the known count.
    fn record_peer_votes(&mut self, now: Duration, votes: Votes) {
        self.peer_votes.insert(votes.server, votes);
        if self.unwritten.is_empty() {
            self.write_at = now + PERSIST_DELAY;
        }
        self.unwritten.insert(votes.server);
    }

    /// Whether `votes` supersedes the known count of its server. A count from an earlier run may arrive late, and an
    /// older copy must not erase the evidence of its rollback. So a count from another run is accepted only if that run
    /// started with all known writes.
    fn is_newer(&self, votes: &Votes) -> bool {
        match self.peer_votes.get(&votes.server) {
            Some(known) => {
                let follows = votes.life == known.life || votes.found >= known.writes;
                follows && votes.writes > known.writes
            }
            None => votes.writes > 0,
        }
    }

    /// Whether peers' counts should be written now, piggybacked on another write or on their own.
    fn should_persist(&self, now: Duration, piggyback: bool) -> bool {
        !self.unwritten.is_empty() && (piggyback || now >= self.write_at)
    }

    /// Appends a record for each unwritten count.
    fn flush_records(&mut self, records: &mut Vec<Record>) {
        let servers = self.unwritten.iter();
        let votes = servers.filter_map(|server| self.peer_votes.get(&server));
        records.extend(votes.copied().map(Record::PeerVoted));
        self.unwritten.clear();
    }

    /// Whether an announcement is due now. If so, records it as sent.
    fn take_gossip_due(&mut self, now: Duration, at_once: bool) -> bool {
        let has_update = self.own.writes > self.announced && (at_once || now >= self.gossip_at);
        if !has_update && now < self.regossip_at {
            return false;
        }
        self.announced = self.own.writes;
        self.gossip_at = now + GOSSIP_INTERVAL;
        self.regossip_at = now + GOSSIP_RETRY_INTERVAL;
        true
    }

    /// The known write count of `peer`, unless it comes from the run `run_id`.
    fn known_writes(&self, peer: ServerId, run_id: u64) -> u64 {
        let known = self
            .peer_votes
            .get(&peer)
            .filter(|known| known.life != run_id);
        known.map_or(0, |known| known.writes)
    }

    /// The query for `peer`, if it has not responded yet. While this server `waits` to vote, every peer is asked again: a
    /// new member hears of the counts only after it has joined.
    fn query(&self, peer: ServerId, waits: bool) -> Option<PeerMessage> {
        let run_id = self.own.life;
        (waits || !self.responses.contains_key(&peer))
            .then_some(PeerMessage::Returned { life: run_id })
    }

    /// Whether enough peers have detected no rollback. `incarnation_of` gives a peer's known incarnation; no other incarnation
    /// counts as a witness.
    fn is_complete(&self, now: Duration, incarnation_of: impl Fn(ServerId) -> Option<u64>) -> bool {
        let (mut members, mut witnesses, mut has_silent) = (1, 1, false);
        for (&peer, standing) in &self.peers {
            let response = self.responses.get(&peer);
            let disk = response.copied().flatten();
            let is_witness = disk.is_some() && disk == incarnation_of(peer);
            let counts = match standing {
                Standing::Logged => true,
                Standing::Listed => is_witness || response.is_none(),
                Standing::Joining => false,
            };
            if counts {
                members += 1;
                witnesses += usize::from(is_witness);
                has_silent |= response.is_none();
            }
        }
        // A new member has to be confirmed by all members anyway.
        let may_miss_some = self.was_formed && now >= self.wait_until;
        Quorum::new(members).is_majority(witnesses) && (may_miss_some || !has_silent)
    }
}

impl Server {
    /// Lets the replica vote once the server is a member and its peers have detected no rollback.
    pub(super) fn enable_voting_if_safe(&mut self, now: Duration) {
        let incarnation_of = |server| self.membership.peer_incarnation(server);
        if self.replica.voting()
            || !self.membership.is_voting()
            || !self.replica.voter_config().is_voter(self.me)
            || !self.rollback.is_complete(now, incarnation_of)
        {
            return;
        }
        match self.rollback.was_formed {
            true => self.replica.resume_voting(),
            false => self.replica.set_voting(true),
        }
    }

    /// The counts and the query for a newly connected peer. May be sent once every record emitted so far is durable.
    pub(super) fn rollback_messages(&mut self, peer: ServerId) -> Vec<PeerMessage> {
        // An earlier response may have been lost.
        if let Some(&(disk, run_id)) = self.rollback.queries.get(&peer) {
            self.on_votes_query(peer, disk, run_id);
        }
        let mut messages = vec![PeerMessage::Voted(self.known_votes())];
        messages.extend(self.votes_query(peer));
        messages
    }

    /// Repeats the queries: an absent peer may remember more.
    pub(super) fn query_peer_votes(&mut self, now: Duration) {
        let peers = self.rollback.peers.keys();
        let queries = peers.filter_map(|&peer| Some((peer, self.votes_query(peer)?)));
        let queries: Vec<_> = queries.collect();
        self.output.to_peers.extend(queries);
        // This server may be waiting for members that were removed while it was down. A peer that knows of the removal
        // may need this server's vote to lead, and only a leader pushes catch-up, so request it. The same holds for a
        // server that has yet to learn that it is a member.
        let waits = !self.membership.is_barred() && !self.replica.voting();
        if waits && now >= self.rollback.wait_until && self.replica.leader().is_none() {
            for &peer in self.rollback.responses.keys() {
                self.replica.request_catch_up(peer);
            }
        }
    }

    fn votes_query(&self, peer: ServerId) -> Option<PeerMessage> {
        let query = self.rollback.query(peer, !self.replica.voting());
        query.filter(|_| !self.membership.is_barred())
    }

    fn known_votes(&self) -> Vec<IncarnationVotes> {
        // The count of an older copy would keep a new member from accepting the true count.
        let own = self.replica.voting().then_some(IncarnationVotes {
            incarnation: self.incarnation,
            votes: self.rollback.own,
        });
        let peer_votes = self.rollback.peer_votes.values().filter_map(|&votes| {
            let incarnation = self.membership.peer_incarnation(votes.server)?;
            Some(IncarnationVotes { incarnation, votes })
        });
        own.into_iter().chain(peer_votes).collect()
    }

    /// Counts the write of these records if they hold votes or values, and announces the count to the peers.
    pub(super) fn count_votes(&mut self, now: Duration, records: &[Record]) {
        let counts = |record: &Record| {
            matches!(
                record,
                Record::Promised { .. } | Record::Accepted { .. } | Record::Learned { .. }
            )
        };
        self.rollback.uncounted |= records.iter().any(counts);
        // A server without peers saves the record, and counts all its writes as one when it gets a peer.
        if self.rollback.uncounted && self.replica.voting() && !self.rollback.peers.is_empty() {
            self.output.persist.push(self.rollback.count_write());
        }
        let stops = self.draining_since.is_some();
        let writes = stops || !records.is_empty() || !self.output.persist.is_empty();
        if self.rollback.should_persist(now, writes) {
            self.rollback.flush_records(&mut self.output.persist);
        }
        if self.rollback.take_gossip_due(now, stops) {
            self.gossip_votes();
        }
    }

    fn gossip_votes(&mut self) {
        let peers = &self.rollback.peers;
        let copies = std::iter::repeat_n(self.known_votes(), peers.len());
        let messages = copies.map(PeerMessage::Voted);
        self.after_persist
            .extend(peers.keys().copied().zip(messages));
    }

    /// Handles a peer's gossip about the write counts of all servers.
    pub(super) fn on_votes_gossip(&mut self, now: Duration, known: &[IncarnationVotes]) {
        for IncarnationVotes { incarnation, votes } in known {
            // Usually all counts but the sender's own are already known.
            if self.rollback.is_newer(votes)
                && self.membership.peer_incarnation(votes.server) == Some(*incarnation)
            {
                self.rollback.record_peer_votes(now, *votes);
            }
        }
    }

    /// Handles a starting peer's query for its known write count.
    pub(super) fn on_votes_query(&mut self, peer: ServerId, incarnation: u64, run_id: u64) {
        self.rollback.queries.insert(peer, (incarnation, run_id));
        let is_known = self.membership.peer_incarnation(peer) == Some(incarnation);
        let writes = match is_known {
            true => self.rollback.known_writes(peer, run_id),
            false => 0,
        };
        let is_witness = self.membership.is_witness();
        let response = PeerMessage::Recalled {
            life: run_id,
            writes,
            is_witness,
        };
        self.output.to_peers.push((peer, response));
    }

    /// Handles a peer's response to the run `run_id` of this server: the peer knows of `writes` writes in other runs.
    /// `disk` is the peer's incarnation if it has lost no state.
    pub(super) fn on_votes_response(
        &mut self,
        now: Duration,
        peer: ServerId,
        (run_id, writes): (u64, u64),
        disk: Option<u64>,
    ) {
        let own = self.rollback.own;
        if run_id != own.life || self.membership.is_barred() {
            return;
        }
        if writes <= own.found || planted::is(Bug::OlderCopyVotes) {
            // The peer may have been removed since it was queried.
            if self.rollback.peers.contains_key(&peer) {
                self.rollback.responses.insert(peer, disk);
            }
            return self.enable_voting_if_safe(now);
        }
        self.membership.bar();
        self.replica.set_voting(false);
        // The event is logged once this record is durable, after the events of votes that are still being written.
        self.output.persist.push(Record::SetBack);
    }
}

/// The message that explains why a server with a rolled-back log does not vote.
pub(super) fn rollback_reason(me: ServerId) -> String {
    format!(
        "{me}'s log was rolled back to an older copy: its peers remember a later state. {me}'s \
         promises since then are lost, so it learns from its peers and does not vote; `down` and \
         then `up --restored` restore its vote"
    )
}
