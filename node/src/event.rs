//! Events that a node reports about itself, stored as JSON lines in `events.jsonl` in its directory.
//!
//! The checkers rely on these lines, so a server writes a protocol event before it sends the message that depends on
//! it.
//!
//! Every vote that was counted is recorded: a server records a promise, or an acceptance with a digest of its value,
//! before it responds; a leader records whose promises it counted before it proposes; and every run of a server begins
//! with the state recovered from its disk.

use paxosctl_faults::host::ClockRate;
use paxosctl_faults::link::LinkCount;
use serde::{Deserialize, Serialize};

use crate::ids::{Ballot, ClientId, ServerId, Slot};
use crate::members::Members;

/// An event with its time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeEvent {
    /// Microseconds of the machine's monotonic clock, which all nodes of one machine share.
    pub at_us: u64,
    #[serde(flatten)]
    pub event: Event,
}

/// A value that a server accepted in a slot. A leader accepts its own proposal, but others may accept it first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acceptance {
    pub ballot: Ballot,
    pub slot: Slot,
    /// [`Value::digest`](crate::value::Value::digest) of the value.
    pub digest: u32,
}

/// Something that happened in a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    // Any node.
    /// The process started. `links` is the generation of its initial link rules.
    Started {
        pid: u32,
        links: u64,
    },
    /// The node is listening (a server, the balancer) or connected (a client).
    Ready {
        address: String,
    },
    /// The node cannot bind its address, and exits.
    CannotListen {
        reason: String,
    },
    /// New link rules are in force.
    Links {
        generation: u64,
    },
    /// Hit counts of each rule since it came into force. Written when the rules are replaced, and on exit.
    LinkCounts {
        generation: u64,
        counts: Vec<LinkCount>,
    },
    /// The link rule file is invalid; the old rules stay in force.
    LinksRefused {
        reason: String,
    },
    /// This node refused a connection, or was refused.
    Refused {
        peer: String,
        reason: String,
    },
    /// The node is about to exit voluntarily.
    Stopping {
        reason: String,
    },

    // Servers: disk and clock faults.
    /// New host fault rules are in force.
    Machine {
        generation: u64,
    },
    /// The host fault rule file is invalid; the old rules stay in force.
    MachineRefused {
        reason: String,
    },
    /// A disk fault took effect on the WAL. Written on the first hit, and with the total when the rule ends or on a
    /// graceful exit.
    DiskTrouble {
        generation: u64,
        rule: String,
        hits: u64,
        what: String,
    },
    /// A clock fault changed the clock: its offset from true time before and after, and its rate in thousandths of the
    /// true rate.
    ClockSet {
        generation: u64,
        before_us: i64,
        after_us: i64,
        #[serde(rename = "rate_permille")]
        rate: ClockRate,
    },
    /// The WAL was corrupt at this offset. It was set aside, and the server starts an empty one.
    LogSetAside {
        file: String,
        offset: u64,
        what: String,
        to: String,
    },

    // Servers: the protocol, recorded when durable.
    /// State recovered from disk at startup: the first protocol event of every run of a server.
    Recovered {
        promised: Ballot,
        /// The last acceptance in each slot above `chosen`, ascending.
        accepted: Vec<Acceptance>,
        chosen: Slot,
        incarnation: u64,
        /// Whether every member had confirmed every other. Only then does the server vote.
        formed: bool,
        /// The length of the torn tail that was cut off.
        #[serde(default)]
        cut_bytes: u64,
    },
    /// Every member confirmed every other: the server votes.
    Formed,
    /// Peers know this server under another incarnation, so it will never vote.
    NotVoting {
        reason: String,
    },
    Promised {
        ballot: Ballot,
    },
    Accepted(Acceptance),
    /// Every slot up to this one is known to be chosen here.
    Chosen {
        upto: Slot,
    },
    /// A membership change was chosen in `slot`. The new members vote from slot `from` on.
    Members {
        slot: Slot,
        from: Slot,
        members: Members,
    },
    /// The chosen index is durable: no later run of the server recovers a lower one.
    ChosenOnDisk {
        upto: Slot,
    },
    /// Phase 1 is complete and the server leads. Written before its first proposal is sent.
    Leading {
        ballot: Ballot,
        /// The servers whose promises it counted, including itself.
        promised_by: Vec<ServerId>,
        /// The leader knew all slots up to this one as chosen, and proposes in later slots.
        after: Slot,
    },
    /// The server no longer leads.
    SteppedDown {
        ballot: Ballot,
    },
    /// The leader that the server follows, if any.
    Follows {
        leader: Option<Ballot>,
    },
    /// Whether the server is in contact with a leader that has a quorum.
    Majority {
        majority: bool,
    },

    // The balancer.
    Registered {
        server: ServerId,
    },
    Lost {
        server: ServerId,
    },
    Opened,
    Routed {
        client: ClientId,
        name: String,
        server: ServerId,
    },

    // Clients.
    /// The session joined a server.
    Joined {
        client: ClientId,
        name: String,
        server: ServerId,
    },
    /// The session lost its server.
    Rerouting {
        client: ClientId,
        from: Option<ServerId>,
        reason: String,
    },
    /// The client was notified that messages cannot be stored now, or can be again.
    ToldMajority {
        client: ClientId,
        majority: bool,
    },
    /// A message was submitted to the session. Only this event holds the text.
    Say {
        client: ClientId,
        name: String,
        seq: u64,
        at_ms: u64,
        text: String,
    },
    /// A message was acknowledged.
    Acked {
        client: ClientId,
        seq: u64,
        index: u64,
        slot: Slot,
        server: ServerId,
    },
    /// The chat message at `index` was delivered to the client. `digest` is the CRC32C of the text.
    Delivered {
        client: ClientId,
        index: u64,
        from: ClientId,
        seq: u64,
        digest: u32,
    },
    ReadAsked {
        client: ClientId,
        id: u64,
    },
    ReadDone {
        client: ClientId,
        id: u64,
        length: u64,
        server: ServerId,
    },
    /// A page of the chat was delivered: `count` messages from index `first` on, with their [`page_digest`].
    Page {
        client: ClientId,
        first: u64,
        count: u64,
        digest: u32,
    },
    /// The load finished: no more messages will be sent.
    LoadDone {
        said: u64,
        acked: u64,
    },
}

/// The digest of a page of the chat: CRC32C over each message's client and sequence number and the
/// CRC32C of its text, little endian.
pub fn page_digest(messages: impl Iterator<Item = (ClientId, u64, u32)>) -> u32 {
    messages.fold(0, |digest, (client, seq, text)| {
        let digest = crc32c::crc32c_append(digest, &client.0.to_le_bytes());
        let digest = crc32c::crc32c_append(digest, &seq.to_le_bytes());
        crc32c::crc32c_append(digest, &text.to_le_bytes())
    })
}
