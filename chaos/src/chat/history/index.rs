//! In-memory history of a chat run, indexed for the checks.
//!
//! Everything is stored once, in vectors that refer to each other by index, so that a run of millions of messages fits
//! in memory and every check is a linear scan.

use std::ops::{Deref, DerefMut};

use paxosctl_faults::ServerId;
use paxosctl_faults::host::ClockRate;
use paxosctl_node::ids::{Ballot, ClientId, Slot};
use paxosctl_node::members::Members;
use paxosctl_node::value::{Command, Value};
use rustc_hash::FxHashMap;

use super::ByClient;
use crate::saved::history::RunRecord;
use crate::under_test::{self, LinkHits, LogSource};

/// Sentinel in [`Replica::values`]: the saved log lacks this slot.
pub const HOLE: u32 = u32::MAX;

/// Sentinel in [`AppliedMessage::message`]: no client sent the message.
pub const NO_MESSAGE: u32 = u32::MAX;

/// The indexed history of a chat run. Times are microseconds since the cluster was ready.
#[derive(Debug)]
pub struct ChatHistory {
    pub course: RunRecord,
    /// Every process that reported an event, in order of first report.
    pub nodes: Vec<NodeRecord>,
    pub sessions: Vec<Session>,
    /// Every message submitted to a session, in history order.
    pub messages: Vec<Message>,
    /// Acknowledgements of messages that no client sent.
    pub stray_acks: Vec<StrayAck>,
    /// Second acknowledgements that differ from the first in index or slot.
    pub conflicting_acks: Vec<(u32, Ack)>,
    /// Messages sent with a sequence number that their session had used before.
    pub repeated_says: Vec<u32>,
    /// Every distinct value that any replica holds in any slot.
    pub values: Vec<Value>,
    /// One per server, in plan order.
    pub replicas: Vec<Replica>,
    /// Results of applying the session rule to the replicas' logs. Replicas whose logs agree share a chat; the first is
    /// that of the longest log.
    pub chats: Vec<Vec<AppliedMessage>>,
    /// Interned ballots, which [`ServerEvent`] refers to by index.
    pub ballots: Vec<Ballot>,
    /// One per server, in plan order.
    pub servers: Vec<ServerRecord>,
    /// Packet counters of the switch between isolated nodes.
    pub packets_hit: Vec<LinkHits>,
    pub(crate) circumstances: crate::saved::record::Circumstances,
    pub(super) session_of: ByClient<u32>,
    pub(super) node_of: FxHashMap<String, u32>,
}

/// Events reported by one process.
#[derive(Debug, Default)]
pub struct NodeRecord {
    pub name: String,
    /// Time of each start.
    pub started_us: Vec<u64>,
    /// Time and reason of each announced exit.
    pub stopping: Vec<(u64, String)>,
    /// Reported link rule counters: generation, rule and number of affected messages.
    pub link_hits: Vec<(u64, String, u64)>,
    /// Time and reason of each rejected link rule file.
    pub links_refused: Vec<(u64, String)>,
    /// Effects of disk and clock faults.
    pub machine: HostFaultRecord,
}

/// Effects of disk and clock faults that a server reported, in order.
#[derive(Debug, Default)]
pub struct HostFaultRecord {
    pub strikes: Vec<DiskFaultHit>,
    pub clocks: Vec<ClockSet>,
    /// Time at which a corrupt WAL was set aside, and the location of the corruption.
    pub set_aside: Vec<(u64, String)>,
    /// Time and byte count of each truncation of a torn WAL tail.
    pub cuts: Vec<(u64, u64)>,
}

/// A disk fault took effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskFaultHit {
    pub at_us: u64,
    pub generation: u64,
    pub rule: String,
    /// Number of hits so far.
    pub hits: u64,
    pub what: String,
}

/// A clock fault changed a clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockSet {
    pub at_us: u64,
    pub generation: u64,
    /// Offset from true time, before and after the change.
    pub before_us: i64,
    pub after_us: i64,
    pub rate: ClockRate,
}

/// One client session. A chat client has one per process run, and a load has many.
#[derive(Debug)]
pub struct Session {
    pub client: ClientId,
    /// Index into [`ChatHistory::nodes`].
    pub node: u32,
    /// Author name of the session's messages.
    pub name: String,
    /// Sequence number and index into [`ChatHistory::messages`], sorted by sequence number.
    pub messages: Vec<(u64, u32)>,
    pub joins: Vec<Join>,
    pub reroutes: Vec<Reroute>,
    pub told: Vec<QuorumNotice>,
    /// In the order in which the client reported them.
    pub deliveries: Vec<Delivery>,
    pub reads: Vec<Read>,
    pub pages: Vec<PageRead>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Join {
    pub at_us: u64,
    pub server: ServerId,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reroute {
    pub at_us: u64,
    pub from: Option<ServerId>,
    pub reason: String,
}

/// A client was notified whether messages can be stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuorumNotice {
    pub at_us: u64,
    pub majority: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delivery {
    pub at_us: u64,
    pub index: u64,
    pub from: ClientId,
    pub seq: u64,
    /// CRC32C of the text.
    pub digest: u32,
}

/// A page of the chat that a client received.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PageRead {
    pub at_us: u64,
    /// Index of the first message, and the number of messages.
    pub first: u64,
    pub count: u64,
    /// [`paxosctl_node::event::page_digest`] of the messages.
    pub digest: u32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Read {
    pub id: u64,
    pub asked_us: u64,
    /// Time of the response, the length read, and the responding server.
    pub done: Option<(u64, u64, ServerId)>,
}

/// A message that a client sent.
#[derive(Debug)]
pub struct Message {
    /// Index into [`ChatHistory::sessions`].
    pub session: u32,
    pub seq: u64,
    pub said_us: u64,
    pub(super) payload: MessageText,
    /// `None` if indeterminate: the message may or may not be in the log.
    pub ack: Option<Ack>,
}

/// Author and text of a message in one allocation, since there are millions.
#[derive(Debug)]
pub(super) struct MessageText {
    /// The name followed by the text.
    buffer: Box<str>,
    name_length: u32,
}

impl MessageText {
    pub fn new(name: &str, text: &str) -> MessageText {
        MessageText {
            buffer: [name, text].concat().into_boxed_str(),
            name_length: name.len() as u32,
        }
    }

    pub fn author(&self) -> &str {
        &self.buffer[..self.name_length as usize]
    }
}

impl Message {
    /// Author name of the message.
    pub fn author(&self) -> &str {
        self.payload.author()
    }

    pub fn text(&self) -> &str {
        &self.payload.buffer[self.payload.name_length as usize..]
    }
}

/// An acknowledgement. A server that responds to a retry of an older message knows that it is stored but not where, and
/// reports index and slot as 0. They are then filled in from the log, which must hold the message; both stay 0 if it
/// does not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ack {
    pub at_us: u64,
    pub index: u64,
    pub slot: u64,
    pub server: ServerId,
}

impl Ack {
    /// Whether the index and slot are known.
    pub fn has_position(&self) -> bool {
        self.index != 0
    }
}

#[derive(Debug)]
pub struct StrayAck {
    pub client: ClientId,
    pub seq: u64,
    pub ack: Ack,
}

/// One replica's log as it was read at the end.
#[derive(Debug)]
pub struct Replica {
    pub server: ServerId,
    pub name: String,
    pub source: LogSource,
    /// The chosen index that the replica reported.
    pub chosen: u64,
    /// For slot 1, 2, …: an index into [`ChatHistory::values`], or [`HOLE`].
    pub values: Vec<u32>,
    /// Structural errors in the log, each with its slot: duplicate or out-of-order slots.
    pub disorder: Vec<(u64, String)>,
    /// Index into [`ChatHistory::chats`].
    pub chat: usize,
    /// Number of messages of that chat that this replica has.
    pub messages: usize,
}

/// A message that takes effect. Its chat index is its position in the vector plus one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppliedMessage {
    pub client: ClientId,
    pub seq: u64,
    pub slot: u64,
    /// Index into [`ChatHistory::values`], and the message's offset in that value.
    pub value: u32,
    pub offset: u32,
    /// Index into [`ChatHistory::messages`], or [`NO_MESSAGE`].
    pub message: u32,
    /// CRC32C of the text.
    pub digest: u32,
}

/// A server's protocol events.
#[derive(Debug, Default)]
pub struct ServerRecord {
    /// In the order in which the server reported them, across restarts.
    pub events: Vec<ServerEvent>,
    /// Indexed by [`ServerEventKind::Recovered`].
    pub recoveries: Vec<Recovery>,
    /// Indexed by [`ServerEventKind::Leading`].
    pub leaderships: Vec<Leadership>,
    /// Indexed by [`ServerEventKind::Members`].
    pub changes: Vec<ConfigChange>,
    pub formed: bool,
    pub not_voting: Option<String>,
}

/// A membership change as a server reported it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigChange {
    pub slot: Slot,
    /// The first slot in which the change applies.
    pub from: Slot,
    pub members: Members,
}

/// An acceptance. The ballot is an index into [`ChatHistory::ballots`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Accepted {
    pub ballot: u32,
    pub slot: u32,
    /// [`Value::digest`] of the value.
    pub digest: u32,
}

/// State that a server recovered from its disk at startup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recovery {
    /// Index into [`ChatHistory::ballots`].
    pub promised: u32,
    /// Above `chosen`, ascending by slot.
    pub accepted: Vec<Accepted>,
    pub chosen: u32,
    pub incarnation: u64,
    /// Whether the server votes.
    pub formed: bool,
    /// Whether a fault had rolled the WAL back to an older copy, losing everything after it.
    pub is_older: bool,
}

/// A completed phase 1.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leadership {
    /// Index into [`ChatHistory::ballots`].
    pub ballot: u32,
    /// The servers whose promises were counted.
    pub promised_by: Vec<ServerId>,
    /// The leader knew all slots up to this one as chosen.
    pub after: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ServerEvent {
    pub at_us: u64,
    pub what: ServerEventKind,
}

/// Kind of a protocol event. Ballots are indexes into [`ChatHistory::ballots`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServerEventKind {
    Started,
    /// Index into [`ServerRecord::recoveries`].
    Recovered(u32),
    Formed,
    NotVoting,
    Promised(u32),
    Accepted(Accepted),
    Chosen(u32),
    ChosenOnDisk(u32),
    /// Index into [`ServerRecord::changes`].
    Members(u32),
    /// Index into [`ServerRecord::leaderships`].
    Leading(u32),
    SteppedDown(u32),
}

impl ServerRecord {
    /// The chosen index that an event reports, if any.
    pub fn chosen_by(&self, kind: ServerEventKind) -> Option<u32> {
        match kind {
            ServerEventKind::Chosen(upto) => Some(upto),
            ServerEventKind::Recovered(index) => Some(self.recoveries[index as usize].chosen),
            _ => None,
        }
    }

    /// Time of the server's latest recovery.
    pub fn recovered_us(&self) -> Option<u64> {
        let mut events = self.events.iter().rev();
        let last = events.find(|event| matches!(event.what, ServerEventKind::Recovered(_)));
        last.map(|event| event.at_us)
    }

    /// Times at which the server recovered a WAL with a new incarnation, having lost all its promises.
    pub fn new_logs(&self) -> impl Iterator<Item = u64> {
        self.events.iter().filter_map(|event| {
            let ServerEventKind::Recovered(index) = event.what else {
                return None;
            };
            let index = index as usize;
            let before = &self.recoveries[index.checked_sub(1)?];
            (before.incarnation != self.recoveries[index].incarnation).then_some(event.at_us)
        })
    }
}

impl Session {
    /// Index of the message with this sequence number.
    pub fn message(&self, seq: u64) -> Option<u32> {
        // Sequence numbers are dense from 1 in any correct run, so the first guess nearly always hits.
        let guess = usize::try_from(seq).ok()?.checked_sub(1)?;
        if let Some(&(found, message)) = self.messages.get(guess)
            && found == seq
        {
            return Some(message);
        }
        self.messages
            .binary_search_by_key(&seq, |&(seq, _)| seq)
            .ok()
            .map(|index| self.messages[index].1)
    }
}

/// Gives direct access to the system-independent run record.
impl Deref for ChatHistory {
    type Target = RunRecord;

    fn deref(&self) -> &RunRecord {
        &self.course
    }
}

impl DerefMut for ChatHistory {
    fn deref_mut(&mut self) -> &mut RunRecord {
        &mut self.course
    }
}

impl ChatHistory {
    /// The session of a client id.
    pub fn session(&self, client: ClientId) -> Option<&Session> {
        self.session_of
            .get(&client)
            .map(|&index| &self.sessions[index as usize])
    }

    /// The process of this name.
    pub fn node(&self, name: &str) -> Option<&NodeRecord> {
        self.node_of
            .get(name)
            .map(|&index| &self.nodes[index as usize])
    }

    /// The sessions of the process of this name, in the order in which they appeared.
    pub fn sessions_of(&self, node: &str) -> impl Iterator<Item = &Session> {
        let index = self.node_of.get(node).copied();
        self.sessions
            .iter()
            .filter(move |session| Some(session.node) == index)
    }

    /// Whether a fault rolled the server's WAL back at or after `since_us`.
    pub fn rolled_back_since(&self, server: &str, since_us: u64) -> bool {
        let actions = self.actions.iter().filter(|line| line.at_us >= since_us);
        let mut changes = actions.flat_map(|line| &line.changes);
        changes.any(
            |change| matches!(change, under_test::NodeChange::RolledBack { node } if node == server),
        )
    }

    /// Whether the server's disk is as a fault left it: the log was wiped or corrupted, and the server left or stayed down
    /// before it began a new log.
    pub(crate) fn ends_damaged(&self, name: &str) -> bool {
        use under_test::NodeChange::{Flipped, Left, Wiped};
        let (mut damaged_us, mut has_left) = (None, false);
        for line in &self.actions {
            for change in &line.changes {
                match change {
                    Wiped { node, .. } | Flipped { node, .. } if node == name => {
                        damaged_us = damaged_us.max(Some(line.at_us));
                    }
                    Left { node, .. } if node == name => has_left = true,
                    _ => {}
                }
            }
        }
        let mut servers = self.header.servers.iter().zip(&self.servers);
        let server = servers.find(|(other, _)| *other == name);
        damaged_us.zip(server).is_some_and(|(at_us, (_, server))| {
            // A server finds most corruption only after its recovery.
            (has_left || server.recovered_us() < Some(at_us))
                && server.new_logs().all(|new_us| new_us < at_us)
        })
    }

    /// Name of the process that sent the message.
    pub fn sender(&self, message: &Message) -> &str {
        let session = &self.sessions[message.session as usize];
        &self.nodes[session.node as usize].name
    }

    /// The command that took effect.
    pub fn command(&self, applied: &AppliedMessage) -> &Command {
        &self.values[applied.value as usize].commands()[applied.offset as usize]
    }

    /// The chat of the longest log, against which the run is checked. Empty if no log could be read.
    pub fn chat(&self) -> &[AppliedMessage] {
        self.chats.first().map_or(&[], Vec::as_slice)
    }

    /// The messages that one replica has.
    pub fn chat_of(&self, replica: &Replica) -> &[AppliedMessage] {
        self.chats
            .get(replica.chat)
            .map_or(&[], |chat| &chat[..replica.messages])
    }
}
