//! The server state machine: the replica, its membership, its client sessions and its reports to the balancer. Events
//! go in; [`Output`] lists the effects in execution order.

mod bootstrap;
mod catch_up;
mod chat;
mod clients;
mod draining;
mod durable;
mod incarnations;
mod output;
mod pending;
#[cfg(all(test, debug_assertions))]
mod planted_tests;
mod reconfig;
mod registration;
mod restart;
mod rollback_detection;
#[cfg(test)]
mod rollback_detection_tests;
mod subscribers;
#[cfg(test)]
mod test_server;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::event::Event;
use crate::host_faults::MonotonicClock;
use crate::ids::{Ballot, ClientId, ConnId, ServerId};
use crate::members::ServerList;
use crate::paxos::{self, Effects, Elected, Message, Replica};
use crate::planted::{self, Bug};
use crate::wal::{History, LocatedValue, LogError, Record, RecoveredLog};
use crate::wire::{BalancerMessage, BalancerResponse, PeerMessage, ServerReport};

pub use output::Output;
pub use registration::Registration;

use bootstrap::EmptyPeers;
use catch_up::CatchUpScheduler;
use durable::PendingWrites;
use incarnations::{Membership, MembershipEffects};
use pending::PendingCommands;
use reconfig::ReconfigState;
use rollback_detection::RollbackDetector;
pub use subscribers::MAX_SESSIONS;
use subscribers::Subscribers;

/// Maximum bytes of chosen values in one response to a peer or an observer.
const CHUNK_BYTES: usize = 256 * 1024;

/// Interval of periodic work: reports, retries and expiry.
const ROUND_INTERVAL: Duration = Duration::from_millis(50);

/// Interval between reports to the balancer when nothing changes.
const REPORT_INTERVAL: Duration = Duration::from_millis(100);

/// A message is proposed again if it is not chosen within the usual latency plus this time.
const REPROPOSE_TIMEOUT: Duration = Duration::from_millis(250);

/// Time without a leader after which clients are notified that there is no majority. Longer than an election, which
/// should not alarm them.
const NO_MAJORITY_TIMEOUT: Duration = Duration::from_millis(700);

/// Maximum number of pending reads. Further reads are rejected with `Busy`, and the client retries.
const MAX_PENDING_READS: usize = 16_384;

/// Startup configuration and recovered state of a server.
pub struct ServerInit {
    pub me: ServerId,
    /// Size of the initial cluster, s1 … sN. A later server votes once it has been added.
    pub servers: u16,
    /// The current servers, including this one.
    pub list: ServerList,
    /// The address that clients connect to.
    pub address: String,
    pub first_leader: Option<ServerId>,
    pub seed: u64,
    /// Base of the read ids, which also identifies this run of the process. No id may be reused after a restart: a
    /// peer's late response to the old read would be taken for a response to the new read.
    pub first_read: u64,
    /// The state recovered from the WAL.
    pub recovered: RecoveredLog,
    pub history: History,
}

/// One server. Every call passes the host's current time; if the clock goes backwards, no time has passed.
pub struct Server {
    me: ServerId,
    servers: u16,
    list: ServerList,
    address: String,
    incarnation: u64,
    clock: MonotonicClock,
    replica: Replica,
    membership: Membership,
    empty_peers: EmptyPeers,
    rollback: RollbackDetector,
    reconfig: ReconfigState,
    durable: PendingWrites,
    catch_up: CatchUpScheduler,
    history: History,
    subscribers: Subscribers,
    pending: PendingCommands,
    /// Pending linearizable reads, by the id given to the replica.
    reads: BTreeMap<u64, ClientRead>,
    last_read: u64,
    /// Number of messages that subscribers receive again under new indexes; 0 unless a bug is planted.
    reapplied: u64,
    opened: bool,
    /// Time at which a live leader was last known, if ever.
    leader_seen_at: Option<Duration>,
    wants_checkpoint: bool,
    majority: bool,
    /// As last reported in an event.
    leader: Option<Ballot>,
    leads: Option<Ballot>,
    next_round: Duration,
    /// Time up to which process pauses have been reported to the replica.
    paused_until: Duration,
    next_report: Duration,
    reported: ReportedState,
    draining_since: Option<Duration>,
    /// The reason that this server is barred from voting.
    not_voting: Option<String>,
    /// Peers whose connection closed and that have sent nothing since.
    disconnected_peers: BTreeSet<ServerId>,
    /// Messages that vouch for a record, and so are held until it is durable.
    after_persist: Vec<(ServerId, PeerMessage)>,
    output: Box<Output>,
    /// An empty effects buffer, kept for its allocations.
    spare_effects: Option<Box<Effects>>,
}

/// The state last reported to the balancer. A change is reported immediately.
#[derive(Debug, Default, PartialEq, Eq)]
struct ReportedState {
    majority: bool,
    leads: bool,
    votes: bool,
    draining: bool,
}

struct ClientRead {
    requested_at: Duration,
    conn: ConnId,
    client: ClientId,
    id: u64,
}

impl Server {
    /// Creates a server from its recovered state. Rebuilds the session table by replaying the chosen log after the
    /// latest checkpoint.
    pub fn new(start: ServerInit, now: Duration) -> Result<Server, LogError> {
        let disk = start.recovered;
        let mut history = start.history;
        let restart::AppliedState {
            sessions,
            voter_config,
        } = restart::replay(&mut history, start.servers)?;
        let members = voter_config.members().cloned();
        let reapplied = u64::from(planted::is(Bug::ReapplyAfterRestart)).min(history.last_index());
        let voter = members.as_ref().and_then(|members| members.voter(start.me));
        // The server may have rejoined after its earlier log was lost.
        let is_member = voter.is_some_and(|voter| voter.incarnation == disk.incarnation);
        let membership = Membership::new(
            start.me,
            start.servers,
            disk.incarnation,
            &disk.members,
            disk.formed,
            disk.set_back || disk.lost && !is_member,
        );
        let rollback = RollbackDetector::new(start.me, start.first_read, &disk, now);
        let config = paxos::Config {
            me: start.me,
            servers: start.servers,
            first_leader: start.first_leader,
            seed: start.seed,
            timing: paxos::Timing::default(),
            limits: paxos::Limits::default(),
        };
        let recovered = paxos::Recovered {
            promised: disk.promised,
            accepted: disk.accepted,
            chosen: disk.chosen,
            // The server first asks its peers whether its log was rolled back.
            voting: false,
            sessions,
            roster: Some(voter_config),
        };
        let mut server = Server {
            me: start.me,
            servers: start.servers,
            list: start.list,
            address: start.address,
            incarnation: disk.incarnation,
            clock: MonotonicClock::new(now),
            replica: Replica::new(config, recovered, now),
            membership,
            empty_peers: EmptyPeers::new(),
            rollback,
            reconfig: ReconfigState::default(),
            durable: PendingWrites::new(disk.chosen),
            catch_up: CatchUpScheduler::default(),
            history,
            subscribers: Subscribers::default(),
            pending: PendingCommands::default(),
            reads: BTreeMap::new(),
            last_read: start.first_read,
            reapplied,
            opened: disk.opened,
            leader_seen_at: None,
            wants_checkpoint: false,
            majority: false,
            leader: None,
            leads: None,
            next_round: now,
            paused_until: now,
            next_report: now,
            reported: ReportedState::default(),
            draining_since: None,
            not_voting: None,
            disconnected_peers: BTreeSet::new(),
            after_persist: Vec::new(),
            output: Box::default(),
            spare_effects: None,
        };
        server.update_peers();
        if let Some(members) = members {
            server.adopt_members(&members);
            server.leave_if_removed();
        }
        if is_member && !disk.formed && !disk.set_back {
            server.begin_voting(now);
        }
        if disk.joins {
            let joins = server.own_join();
            server.request_change(now, joins);
        }
        if disk.lost && !is_member {
            server.report_not_voting(format!(
                "{me}'s previous log was damaged, and its promises were lost with it: it learns from \
                 its peers and does not vote",
                me = server.me
            ));
        } else if disk.set_back {
            server.report_not_voting(rollback_detection::rollback_reason(server.me));
        }
        server.form_if_complete();
        server.enable_voting_if_safe(now);
        Ok(server)
    }

    /// Handles a message from a peer whose connection identified it as `incarnation`. Returns whether the message may
    /// have effects before the next tick; if not, there is no output to take.
    pub fn on_peer_message(
        &mut self,
        now: Duration,
        from: ServerId,
        incarnation: u64,
        message: PeerMessage,
    ) -> bool {
        let now = self.advance_clock(now);
        if !self.is_peer(from) {
            return false;
        }
        if !self.disconnected_peers.is_empty() {
            self.disconnected_peers.remove(&from);
        }
        match message {
            PeerMessage::Paxos(message) => {
                let is_trusted = match message {
                    Message::Learn { .. } => self.membership.trusts_commits(from, incarnation),
                    _ => {
                        self.membership.trusts_votes(from, incarnation) || needs_no_trust(&message)
                    }
                };
                let is_deferrable = is_trusted && self.replica.is_deferrable(&message);
                match is_trusted {
                    true => self.replica.step(now, from, message),
                    false => self.notify_untrusted(now, from),
                }
                return !is_deferrable;
            }
            // The incarnation in the message always equals the incarnation of the connection.
            PeerMessage::Introduce { .. } => {
                let outcome = self.membership.on_introduce(from, incarnation);
                self.apply_membership_effects(from, outcome);
            }
            PeerMessage::Remembered { you } => {
                let outcome = self.membership.on_remembered(from, incarnation, you);
                self.apply_membership_effects(from, outcome);
            }
            PeerMessage::Stranger { remembered } => {
                let outcome = self.membership.on_stranger(from, incarnation, remembered);
                self.apply_membership_effects(from, outcome);
                self.send_member_version(from);
            }
            PeerMessage::Wishes { wish, chosen } => {
                self.on_change_request(now, from, incarnation, wish, chosen);
            }
            PeerMessage::Named { founding, version } => {
                self.on_member_version(from, incarnation, founding, version);
            }
            PeerMessage::Bootstrap { founding } => self.on_bootstrap(from, incarnation, founding),
            PeerMessage::Empty { founding } => self.on_empty(from, incarnation, founding),
            PeerMessage::Voted(known) => {
                self.on_votes_gossip(now, &known);
                return false;
            }
            PeerMessage::Returned { life } => self.on_votes_query(from, incarnation, life),
            PeerMessage::Recalled {
                life,
                writes,
                is_witness,
            } => {
                self.on_votes_response(now, from, (life, writes), is_witness.then_some(incarnation))
            }
        }
        true
    }

    fn is_peer(&self, server: ServerId) -> bool {
        server != self.me && server.0 > 0
    }

    /// Handles a new outbound connection to a peer by resending the messages that may have been lost.
    pub fn connected(&mut self, now: Duration, peer: ServerId) {
        let now = self.advance_clock(now);
        let introduction = self.membership.introduction(peer);
        let confirmation = self.membership.confirmation(peer);
        let messages = introduction.into_iter().chain(confirmation);
        let messages = messages.chain(self.rollback_messages(peer));
        self.after_persist
            .extend(messages.map(|message| (peer, message)));
        self.replica.connected(now, peer);
    }

    /// Handles the close of a peer's inbound connection, after all its messages. This only hints that the peer is down;
    /// it may already have reconnected.
    pub fn disconnected(&mut self, now: Duration, peer: ServerId) {
        let now = self.advance_clock(now);
        if self.is_peer(peer) {
            self.disconnected_peers.insert(peer);
        }
        self.replica.disconnected(now, peer);
    }

    /// Handles a new connection to the balancer by reporting immediately.
    pub fn balancer_connected(&mut self, now: Duration) {
        let now = self.advance_clock(now);
        self.send_report(now);
    }

    /// Reports that every write up to number `write` is durable. `located` gives the WAL positions of the values in its
    /// records.
    pub fn persisted(&mut self, now: Duration, write: u64, located: &[LocatedValue]) {
        let now = self.advance_clock(now);
        self.history.located(located);
        while let Some(released) = self.durable.pop_durable(write) {
            self.output.events.extend(released.events);
            self.output.to_peers.extend(released.send);
            self.replica.persisted(now, released.replica_upto);
            if released.formed && self.membership.on_formed_durable() {
                self.enable_voting_if_safe(now);
            }
            if released.rolled_back {
                self.report_not_voting(rollback_detection::rollback_reason(self.me));
            }
        }
    }

    /// Handles the balancer's response to a report. Returns whether it produced output.
    pub fn on_balancer_response(&mut self, response: &BalancerResponse) -> bool {
        let opens =
            matches!(response, BalancerResponse::Registered { opened: true }) && !self.opened;
        if opens {
            self.opened = true;
            self.output.persist.push(Record::Opened);
        }
        opens
    }

    /// Runs the timers that are due. Call it no later than [`Server::next_tick`].
    pub fn tick(&mut self, now: Duration) {
        let now = self.advance_clock(now);
        self.replica.tick(now);
        self.enable_voting_if_safe(now);
        if now < self.next_round {
            return;
        }
        self.next_round = now + ROUND_INTERVAL;
        self.output.to_peers.extend(self.membership.introductions());
        self.advance_bootstrap();
        self.query_peer_votes(now);
        self.retry_changes(now);
        let overdue = self.pending.avg_latency() + REPROPOSE_TIMEOUT;
        self.repropose(now, now.saturating_sub(overdue));
        self.subscribers.expire(now);
        let (subscribers, sessions) = (&self.subscribers, self.replica.sessions());
        self.pending.drop_orphans(
            |client| subscribers.conn(client).is_some(),
            |client| sessions.next_seq(client),
        );
        self.reads
            .retain(|_, read| now.saturating_sub(read.requested_at) < NO_MAJORITY_TIMEOUT);
        if now >= self.next_report {
            self.send_report(now);
        }
    }

    /// The host clock time at which [`Server::tick`] is due, if nothing happens before; it may be in the past. Setting
    /// the clock invalidates the result, so the host must then call the server.
    pub fn next_tick(&self) -> Duration {
        if self.subscribers.any_behind() {
            // More than one page remains to be delivered.
            return Duration::ZERO;
        }
        let due = self.next_round.min(self.catch_up.due());
        self.clock.reading_at(due.min(self.replica.next_tick()))
    }

    /// Advances the clock; runs first in every call. Rounds are frequent, so the lateness of a round measures how long
    /// the process was paused.
    fn advance_clock(&mut self, now: Duration) -> Duration {
        let now = self.clock.advance(now);
        let due = self.next_round.max(self.paused_until);
        if now > due {
            self.replica.on_process_pause(now, now - due);
            self.paused_until = now;
        }
        now
    }

    /// Applies the membership effects of a message from `peer`.
    fn apply_membership_effects(&mut self, peer: ServerId, outcome: MembershipEffects) {
        self.output.persist.extend(outcome.persist);
        if let Some(reply) = outcome.reply_after_persist {
            self.after_persist.push((peer, reply));
        }
        if let Some(reason) = outcome.barred {
            self.replica.set_voting(false);
            self.report_not_voting(reason);
        }
        self.form_if_complete();
    }

    fn report_not_voting(&mut self, reason: String) {
        self.not_voting = Some(reason.clone());
        self.output.events.push(Event::NotVoting { reason });
    }

    fn form_if_complete(&mut self) {
        self.output
            .persist
            .extend(self.membership.form_if_complete());
    }

    /// Logs leadership changes, and notifies clients when the majority is gained or lost.
    fn update_leadership(&mut self, now: Duration) {
        let leader = self.replica.leader();
        if self.leads.is_some() {
            self.record_step_down();
        }
        if leader != self.leader {
            self.leader = leader;
            self.output.events.push(Event::Follows { leader });
            if leader.is_some() {
                self.repropose(now, now);
            }
        }
        // A live leader implies that a quorum follows it.
        if leader.is_some() {
            self.leader_seen_at = Some(now);
        }
        let majority = leader.is_some()
            || (self.leader_seen_at).is_some_and(|at| now.saturating_sub(at) < NO_MAJORITY_TIMEOUT);
        if majority != self.majority {
            self.majority = majority;
            self.output.events.push(Event::Majority { majority });
            self.notify_majority();
        }
    }

    /// Logs a won election. The leadership may already have ended, but may have sent messages.
    fn record_elected(&mut self, led: Elected) {
        self.leads = Some(led.ballot);
        // Only now does the leader know which slots may have been chosen.
        self.reconfig.learners.clear();
        self.output.events.push(Event::Leading {
            ballot: led.ballot,
            promised_by: led.promised_by,
            after: led.after,
        });
        self.record_step_down();
    }

    fn record_step_down(&mut self) {
        let leads = self.replica.is_leader().then(|| self.replica.leader());
        if let Some(ballot) = self.leads
            && leads.flatten() != Some(ballot)
        {
            self.leads = None;
            self.output.events.push(Event::SteppedDown { ballot });
        }
    }

    fn repropose(&mut self, now: Duration, before: Duration) {
        let sessions = self.replica.sessions();
        let commands = self
            .pending
            .repropose(now, before, |client| sessions.next_seq(client));
        if !commands.is_empty() {
            self.replica.propose(now, commands);
        }
    }

    fn reported_state(&self) -> ReportedState {
        ReportedState {
            majority: self.majority,
            leads: self.leads.is_some(),
            votes: self.membership.is_voting(),
            draining: self.redirects_clients(),
        }
    }

    fn send_report(&mut self, now: Duration) {
        self.next_report = now + REPORT_INTERVAL;
        self.reported = self.reported_state();
        self.output.to_balancer.push(self.report());
    }

    fn report(&self) -> BalancerMessage {
        BalancerMessage::Report(ServerReport {
            server: self.me,
            incarnation: self.incarnation,
            address: self.address.clone(),
            clients: self.subscribers.infos(),
            majority: self.majority,
            leads: self.leads.is_some(),
            formed: self.membership.is_voting(),
            opened: self.opened,
            draining: self.redirects_clients(),
        })
    }
}

/// Whether the message is a request that carries no vote, which a server that lost its disk may send too.
fn needs_no_trust(message: &Message) -> bool {
    matches!(
        message,
        Message::CatchUp { .. } | Message::Forward { .. } | Message::ReadIndex { .. }
    )
}
