//! The messages between clients, servers and the balancer, and the handshake of every connection.
//!
//! Links may lose, repeat, delay and reorder any of them, so every exchange can be repeated and
//! nothing relies on the order of arrival.
//!
//! Queues are bounded, and what does not fit is dropped like a lost message. So is what a disk that does not
//! keep up would have to write, votes excepted (`Limits::unwritten_bytes`). A server also bounds what it
//! holds for its clients: it answers what is beyond that with `Busy`, and they come back in order, with less
//! at once.
//!
//! A broken connection is a hint, and safety never depends on it. A follower whose leader's connection ended
//! asks the others after some 20 ms, and they refuse as long as they hear that leader (`paxos/election`).

pub use paxosctl_tables::link::LinkCount;
use serde::{Deserialize, Serialize};

use super::Nonce;
use crate::ids::{Ballot, ClientId, ServerId, Slot};
use crate::link::Kind;
use crate::log::Votes;
use crate::members::{Members, Wish};
use crate::paxos::Message;
use crate::value::{Command, Value};

/// Who dialled: the first frame of a connection where the cluster has no secret. Where it has one,
/// both ends prove first that they know it, see [`Secret`](super::Secret).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// Drawn when the cluster was created; a node of another cluster is refused.
    pub cluster: u64,
    /// The node's name, as link rules know it: `s1`, `balancer`, `ann`.
    pub node: String,
    pub role: Role,
}

/// Who dials.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// A server, to a peer or to the balancer.
    Server { server: ServerId, incarnation: u64 },
    /// A chat client, to its server or to the balancer. One connection may carry many sessions.
    Client,
    /// paxosctl itself: status, logs. Takes part in nothing.
    Observer,
    /// One that says who it is when the other end has proved that it knows the cluster's secret.
    Unnamed { nonce: Nonce },
}

impl Hello {
    /// The first frame to a cluster with a secret. It tells nothing.
    pub fn unnamed(nonce: Nonce) -> Hello {
        Hello {
            cluster: 0,
            node: String::new(),
            role: Role::Unnamed { nonce },
        }
    }
}

/// The answer to a [`Hello`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Welcome {
    Accepted {
        node: String,
    },
    /// Why the connection closes now, for a person to read.
    Refused {
        reason: String,
    },
    /// To [`Role::Unnamed`]: the listening end knows the cluster's secret.
    Proof {
        nonce: Nonce,
        proof: [u8; 32],
    },
}

/// From a server to a peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerMessage {
    Paxos(Message),
    /// "Remember my incarnation for ever." Repeated by a new server until every peer did.
    Introduce {
        incarnation: u64,
    },
    /// The receiver's incarnation `you` is on the sender's disk.
    Remembered {
        you: u64,
    },
    /// The receiver introduced itself under another incarnation than the sender remembers.
    Stranger {
        remembered: u64,
    },
    /// How far servers had come with their votes: the sender's own are durable, the others are as it
    /// heard of them.
    Voted(Vec<DiskVotes>),
    /// "I am back, and this life has that name: what do you remember of my votes?" Repeated until
    /// answered.
    Returned {
        life: u64,
    },
    /// The answer: in other lives the receiver made so many writes with votes or values, as far as the sender
    /// knows. `is_witness` if the sender itself has forgotten nothing.
    Recalled {
        life: u64,
        writes: u64,
        is_witness: bool,
    },
    /// What the sender wants of the members, and how far it knows the log. Repeated until it is so.
    Wishes {
        wish: Wish,
        chosen: Slot,
    },
    /// To a server that took the sender for a stranger: its disk is a member of that version.
    Named {
        founding: u32,
        version: u64,
    },
}

/// Votes with the disk that holds them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskVotes {
    pub incarnation: u64,
    pub votes: Votes,
}

impl PeerMessage {
    /// The kind under which the link table knows it.
    pub fn kind(&self) -> Kind {
        match self {
            PeerMessage::Paxos(message) => message.kind(),
            PeerMessage::Introduce { .. }
            | PeerMessage::Remembered { .. }
            | PeerMessage::Stranger { .. }
            | PeerMessage::Voted(_)
            | PeerMessage::Returned { .. }
            | PeerMessage::Recalled { .. }
            | PeerMessage::Wishes { .. }
            | PeerMessage::Named { .. } => Kind::Control,
        }
    }
}

/// From a client to its server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClientMessage {
    /// Opens a session on this connection, or repeats that. `seen` is the last chat index that the
    /// client has: the server pushes what follows it. `None` for a session that does not listen.
    Join {
        client: ClientId,
        name: String,
        seen: Option<u64>,
    },
    /// The session goes elsewhere or ends.
    Leave { client: ClientId },
    /// Say something. Repeated until acknowledged.
    Say(Command),
    /// A linearizable read: the number of messages in the chat.
    Read { client: ClientId, id: u64 },
    /// A page of the chat from `from` on, at most `limit` messages.
    History {
        client: ClientId,
        from: u64,
        limit: u32,
    },
    /// Asks for a Pong; the client's sign of life too.
    Ping { client: ClientId, seen: Option<u64> },
    /// From an observer.
    Status,
    /// From an observer: the chosen slots from `from` on, a bounded chunk.
    Slots { from: Slot },
    /// From an observer: why the server does not vote.
    Standing,
    /// From an observer: who the members are.
    Members,
    /// From an observer: the server is to see to it that the members become so, as long as it lives. That
    /// it joins itself it remembers on its disk. Answered like [`ClientMessage::Members`].
    Wish(Wish),
    /// From an observer: how many messages the server sent to its peers.
    Sent,
}

impl ClientMessage {
    /// The kind under which the link table knows it.
    pub fn kind(&self) -> Kind {
        match self {
            ClientMessage::Say(_) | ClientMessage::Read { .. } => Kind::Request,
            ClientMessage::History { .. } | ClientMessage::Slots { .. } => Kind::LogRead,
            ClientMessage::Join { .. }
            | ClientMessage::Leave { .. }
            | ClientMessage::Ping { .. }
            | ClientMessage::Status
            | ClientMessage::Standing
            | ClientMessage::Members
            | ClientMessage::Wish(_)
            | ClientMessage::Sent => Kind::Session,
        }
    }
}

/// From a server to a client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ServerMessage {
    /// The session is open here. `next_seq` is the next sequence number that the log will apply for
    /// this client; `last` the last index of the chat known here.
    Joined {
        client: ClientId,
        next_seq: u64,
        last: u64,
    },
    /// The message is chosen and stands at `index` of the chat, in `slot` of the log; both are 0
    /// when the place of a repeated message is not kept.
    Ack {
        client: ClientId,
        seq: u64,
        index: u64,
        slot: Slot,
    },
    /// A message came before its predecessor: the client resends from `next_seq` on.
    Gap { client: ClientId, next_seq: u64 },
    /// Messages of the chat at consecutive indexes from `first` on.
    Deliver {
        client: ClientId,
        first: u64,
        messages: Vec<Command>,
    },
    /// The answer to History; `last` is the last index of the chat known here.
    Page {
        client: ClientId,
        first: u64,
        messages: Vec<Command>,
        last: u64,
    },
    /// The answer to Read: the chat holds `length` messages.
    ReadResult {
        client: ClientId,
        id: u64,
        length: u64,
    },
    /// The answer to Ping, and sent unasked when `majority` changes. `majority` is false when the
    /// server has known no leader that a majority follows for a while.
    Pong {
        client: ClientId,
        last: u64,
        majority: bool,
    },
    /// The server is stopping, or does not serve this session: ask the balancer for another.
    GoElsewhere { client: ClientId, reason: String },
    /// To an observer. Boxed, so that the messages that come by the thousand stay small.
    Status(Box<ServerStatus>),
    /// To an observer: chosen values of consecutive slots from `from` on; `chosen` is the last
    /// chosen slot known here.
    Slots {
        from: Slot,
        values: Vec<Value>,
        chosen: Slot,
    },
    /// There is no room for what the client asked: it asks again in a moment.
    Busy { client: ClientId, asked: Asked },
    /// To an observer: why the server does not vote; none if it does.
    Standing { not_voting: Option<String> },
    /// To an observer: the members as this server knows them.
    Members(MembersStatus),
    /// To an observer: how many messages of each kind this process sent to each peer, lost ones too.
    Sent(Vec<((ServerId, Kind), u64)>),
}

/// What a client asked of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Asked {
    Say { seq: u64 },
    Read { id: u64 },
}

impl ServerMessage {
    /// The kind under which the link table knows it: that of the question, for an answer.
    pub fn kind(&self) -> Kind {
        match self {
            ServerMessage::Ack { .. }
            | ServerMessage::Gap { .. }
            | ServerMessage::Busy { .. }
            | ServerMessage::ReadResult { .. } => Kind::Request,
            ServerMessage::Page { .. } | ServerMessage::Slots { .. } => Kind::LogRead,
            ServerMessage::Joined { .. }
            | ServerMessage::Deliver { .. }
            | ServerMessage::Pong { .. }
            | ServerMessage::GoElsewhere { .. }
            | ServerMessage::Status(_)
            | ServerMessage::Standing { .. }
            | ServerMessage::Members(_)
            | ServerMessage::Sent(_) => Kind::Session,
        }
    }
}

/// The members as one server knows them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembersStatus {
    /// The disk of the server that says so.
    pub incarnation: u64,
    /// As of the last slot that it knows. Version 0 lists only whom it has met.
    pub members: Members,
    /// Whether earlier members still vote, too: a change is complete when they do not any more.
    pub changing: bool,
    /// What it still wants to be changed.
    pub wishes: Vec<Wish>,
}

/// How a server is doing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerStatus {
    pub server: ServerId,
    pub incarnation: u64,
    /// Whether it may vote; a server that lost its disk may not.
    pub voting: bool,
    pub promised: Ballot,
    /// The ballot of the leader that it hears (its own when it leads).
    pub leader: Option<Ballot>,
    pub majority: bool,
    pub chosen: Slot,
    /// Messages in the chat.
    pub messages: u64,
    /// How often the process synced its log.
    pub syncs: u64,
    pub clients: Vec<ClientInfo>,
    /// The generation of the link table in force, and what each of its rules did.
    pub links: u64,
    pub link_counts: Vec<LinkCount>,
}

/// A client session, for `/who` and `ps`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientInfo {
    pub client: ClientId,
    pub name: String,
}

/// To the balancer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BalancerMessage {
    /// A server registers and says how it is, again and again.
    Report(ServerReport),
    /// A client asks for a server. `avoid` is the one that just failed it.
    Route {
        client: ClientId,
        name: String,
        avoid: Option<ServerId>,
    },
    /// Who is chatting where.
    Who,
}

/// A server's registration and heartbeat to the balancer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerReport {
    pub server: ServerId,
    pub incarnation: u64,
    /// Where clients reach it, `127.0.0.1:21001`.
    pub address: String,
    pub clients: Vec<ClientInfo>,
    /// Whether it hears a leader that a majority follows.
    pub majority: bool,
    /// Whether it leads.
    pub leads: bool,
    /// Whether all members confirmed each other at the first formation.
    pub formed: bool,
    /// Whether clients were admitted before: then the cluster need not be complete again.
    pub opened: bool,
    /// It is stopping, or no member: route nobody here.
    pub draining: bool,
}

/// From the balancer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BalancerAnswer {
    /// To a server: registered. `opened` says that clients are being admitted.
    Registered { opened: bool },
    /// To a server: not welcome, and why.
    Refused { reason: String },
    /// To a client: go there.
    GoTo {
        client: ClientId,
        server: ServerId,
        address: String,
    },
    /// To a client: not all servers have registered yet.
    NotReady {
        client: ClientId,
        registered: u16,
        servers: u16,
    },
    /// To a client: fewer than a majority of the servers are up.
    NoMajority {
        client: ClientId,
        up: u16,
        servers: u16,
    },
    /// The answer to Who: every session and its server.
    Who(Vec<(ServerId, ClientInfo)>),
}
