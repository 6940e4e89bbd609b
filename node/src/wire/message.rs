//! The messages between clients, servers and the balancer, and the handshake of every connection.
//!
//! Links may lose, duplicate, delay and reorder any message, so every exchange can be retried and nothing relies on the
//! order of arrival.
//!
//! Queues are bounded, and overflow is dropped like a lost message. So are messages that a slow disk would have to
//! write, except votes (`Limits::unwritten_bytes`). A server also bounds its pending client requests: it responds to
//! the excess with `Busy`, and clients retry in order with fewer requests in flight.
//!
//! A broken connection is only a hint, and safety never depends on it. A follower whose connection to the leader closes
//! starts a pre-vote after about 20 ms, and the others refuse as long as they hear that leader (`paxos/election`).

pub use paxosctl_faults::link::LinkCount;
use serde::{Deserialize, Serialize};

use super::Nonce;
use crate::ids::{Ballot, ClientId, ServerId, Slot};
use crate::members::{Members, MembershipChange};
use crate::net_faults::MessageKind;
use crate::paxos::Message;
use crate::value::{Command, Value};
use crate::wal::Votes;

/// Identifies the connecting end. It is the first frame of a connection if the cluster has no secret. Otherwise both
/// ends authenticate first; see [`Secret`](super::Secret).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// Random id generated when the cluster was created. A node of another cluster is refused.
    pub cluster: u64,
    /// The node's name as used in link fault rules: `s1`, `balancer`, `ann`.
    pub node: String,
    pub role: Role,
}

/// The role of the connecting end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// A server, to a peer or to the balancer.
    Server { server: ServerId, incarnation: u64 },
    /// A chat client, to its server or to the balancer. One connection may carry many sessions.
    Client,
    /// paxosctl itself, querying status and logs. It takes no part in the protocol.
    Observer,
    /// An end that identifies itself only after the other end has proved that it knows the cluster's secret.
    Unnamed { nonce: Nonce },
}

impl Hello {
    /// The first frame sent to a cluster with a secret. It reveals only the nonce.
    pub fn unnamed(nonce: Nonce) -> Hello {
        Hello {
            cluster: 0,
            node: String::new(),
            role: Role::Unnamed { nonce },
        }
    }
}

/// The response to a [`Hello`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum HelloResponse {
    Accepted {
        node: String,
    },
    /// The connection is about to close, for this human-readable reason.
    Refused {
        reason: String,
    },
    /// Response to [`Role::Unnamed`]: proves that the listening end knows the cluster's secret.
    Proof {
        nonce: Nonce,
        proof: [u8; 32],
    },
}

/// From a server to a peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerMessage {
    Paxos(Message),
    /// Asks the receiver to persist the sender's incarnation. A new server repeats this until every peer has confirmed.
    Introduce {
        incarnation: u64,
    },
    /// The receiver's incarnation `you` is on the sender's disk.
    Remembered {
        you: u64,
    },
    /// The receiver's incarnation differs from the incarnation that the sender remembers.
    Stranger {
        remembered: u64,
    },
    /// Gossip of write counts for rollback detection: the sender's own durable count, and those it has received for
    /// other servers.
    Voted(Vec<IncarnationVotes>),
    /// Query from a server that has started with the run id `life`, for the write count that the receiver remembers of
    /// it. Retried until answered.
    Returned {
        life: u64,
    },
    /// Response to `Returned`: the sender knows of `writes` writes with votes or values in the receiver's other runs.
    /// `is_witness` is set if the sender has lost no state itself.
    Recalled {
        life: u64,
        writes: u64,
        is_witness: bool,
    },
    /// A membership change that the sender requests, and the sender's chosen index. Repeated until the change is made.
    Wishes {
        wish: MembershipChange,
        chosen: Slot,
    },
    /// Response to `Stranger`: the sender's incarnation is a member in membership `version`.
    Named {
        founding: u32,
        version: u64,
    },
    /// Asks whether the receiver is empty, in order to form a new cluster of the disks with this digest. Retried until
    /// answered.
    Bootstrap {
        founding: u32,
    },
    /// Response to `Bootstrap`: the sender has neither voted nor learned anything.
    Empty {
        founding: u32,
    },
}

/// A write count together with the incarnation that it belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct IncarnationVotes {
    pub incarnation: u64,
    pub votes: Votes,
}

impl PeerMessage {
    /// The message kind that link fault rules match on.
    pub fn kind(&self) -> MessageKind {
        match self {
            PeerMessage::Paxos(message) => message.kind(),
            PeerMessage::Introduce { .. }
            | PeerMessage::Remembered { .. }
            | PeerMessage::Stranger { .. }
            | PeerMessage::Voted(_)
            | PeerMessage::Returned { .. }
            | PeerMessage::Recalled { .. }
            | PeerMessage::Wishes { .. }
            | PeerMessage::Named { .. }
            | PeerMessage::Bootstrap { .. }
            | PeerMessage::Empty { .. } => MessageKind::Control,
        }
    }
}

/// From a client to its server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClientMessage {
    /// Opens a session on this connection; may be retried. `seen` is the last chat index that the client has, and the
    /// server pushes the messages after it. `None` for a session that does not subscribe.
    Join {
        client: ClientId,
        name: String,
        seen: Option<u64>,
    },
    /// The session ends or moves to another server.
    Leave { client: ClientId },
    /// Posts a chat message. Retried until acknowledged.
    Say(Command),
    /// A linearizable read: the number of messages in the chat.
    Read { client: ClientId, id: u64 },
    /// A page of the chat from `from` on, at most `limit` messages.
    History {
        client: ClientId,
        from: u64,
        limit: u32,
    },
    /// Requests a Pong, and keeps the session alive.
    Ping { client: ClientId, seen: Option<u64> },
    /// From an observer: requests the server's status.
    Status,
    /// From an observer: the chosen slots from `from` on, a bounded chunk.
    Slots { from: Slot },
    /// From an observer: requests the reason that the server does not vote.
    Standing,
    /// From an observer: requests the membership.
    Members,
    /// From an observer: requests a membership change, which the server pursues until its process exits. A request for
    /// the server itself to join is persisted. Answered like [`ClientMessage::Members`].
    Wish(MembershipChange),
    /// From an observer: requests the number of messages that the server sent to its peers.
    Sent,
}

impl ClientMessage {
    /// The message kind that link fault rules match on.
    pub fn kind(&self) -> MessageKind {
        match self {
            ClientMessage::Say(_) | ClientMessage::Read { .. } => MessageKind::Request,
            ClientMessage::History { .. } | ClientMessage::Slots { .. } => MessageKind::LogRead,
            ClientMessage::Join { .. }
            | ClientMessage::Leave { .. }
            | ClientMessage::Ping { .. }
            | ClientMessage::Status
            | ClientMessage::Standing
            | ClientMessage::Members
            | ClientMessage::Wish(_)
            | ClientMessage::Sent => MessageKind::Session,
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
    /// The message is chosen, at `index` in the chat and in `slot` of the log. Both are 0 for a duplicate whose
    /// position is no longer known.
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
    /// Response to History; `last` is the last chat index known to the server.
    Page {
        client: ClientId,
        first: u64,
        messages: Vec<Command>,
        last: u64,
    },
    /// Response to Read: the chat holds `length` messages.
    ReadResult {
        client: ClientId,
        id: u64,
        length: u64,
    },
    /// Response to Ping, also sent unsolicited when `majority` changes. `majority` is false if the server has known no
    /// leader with a quorum for some time.
    Pong {
        client: ClientId,
        last: u64,
        majority: bool,
    },
    /// The server is stopping, or does not serve this session: ask the balancer for another.
    GoElsewhere { client: ClientId, reason: String },
    /// To an observer. Boxed to keep the frequent variants small.
    Status(Box<ServerStatus>),
    /// To an observer: chosen values of consecutive slots from `from` on; `chosen` is the last
    /// chosen slot known here.
    Slots {
        from: Slot,
        values: Vec<Value>,
        chosen: Slot,
    },
    /// The request was rejected for lack of capacity; the client retries shortly.
    Busy { client: ClientId, asked: RequestId },
    /// To an observer: the reason that the server does not vote; `None` if it votes.
    Standing { not_voting: Option<String> },
    /// To an observer: the members as this server knows them.
    Members(MembersStatus),
    /// To an observer: the number of messages of each kind that this process sent to each peer, including lost
    /// messages.
    Sent(Vec<((ServerId, MessageKind), u64)>),
}

/// Identifies a client's request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RequestId {
    Say { seq: u64 },
    Read { id: u64 },
}

impl ServerMessage {
    /// The message kind that link fault rules match on. A response has the kind of its request.
    pub fn kind(&self) -> MessageKind {
        match self {
            ServerMessage::Ack { .. }
            | ServerMessage::Gap { .. }
            | ServerMessage::Busy { .. }
            | ServerMessage::ReadResult { .. } => MessageKind::Request,
            ServerMessage::Page { .. } | ServerMessage::Slots { .. } => MessageKind::LogRead,
            ServerMessage::Joined { .. }
            | ServerMessage::Deliver { .. }
            | ServerMessage::Pong { .. }
            | ServerMessage::GoElsewhere { .. }
            | ServerMessage::Status(_)
            | ServerMessage::Standing { .. }
            | ServerMessage::Members(_)
            | ServerMessage::Sent(_) => MessageKind::Session,
        }
    }
}

/// The members as one server knows them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembersStatus {
    /// The incarnation of the reporting server.
    pub incarnation: u64,
    /// The membership as of the server's chosen index. Version 0 lists only the servers introduced so far.
    pub members: Members,
    /// Whether an earlier configuration still votes too, according to what is on the server's disk.
    pub changing: bool,
    /// The changes that the server is still requesting.
    pub wishes: Vec<MembershipChange>,
}

/// A server's status, for observers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerStatus {
    pub server: ServerId,
    pub incarnation: u64,
    /// Whether the server may vote; a server that lost its disk may not.
    pub voting: bool,
    pub promised: Ballot,
    /// The ballot of the live leader, which may be the server itself.
    pub leader: Option<Ballot>,
    pub majority: bool,
    pub chosen: Slot,
    /// Messages in the chat.
    pub messages: u64,
    /// Number of times that the process has synced its WAL.
    pub syncs: u64,
    pub clients: Vec<ClientInfo>,
    /// The generation of the active link fault rules; `link_counts` has the counters of each rule.
    pub links: u64,
    pub link_counts: Vec<LinkCount>,
}

impl ServerStatus {
    /// Whether the server considers itself the leader.
    pub fn is_leader(&self) -> bool {
        self.leader.and_then(Ballot::owner) == Some(self.server)
    }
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
    /// A server's registration and periodic status report.
    Report(ServerReport),
    /// A client requests a server. `avoid` is a server that has just failed for this client.
    Route {
        client: ClientId,
        name: String,
        avoid: Option<ServerId>,
    },
    /// Requests all sessions and their servers.
    Who,
}

/// A server's registration and heartbeat to the balancer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerReport {
    pub server: ServerId,
    pub incarnation: u64,
    /// The address that clients connect to, such as `127.0.0.1:21001`.
    pub address: String,
    pub clients: Vec<ClientInfo>,
    /// Whether the server knows a leader that a quorum follows.
    pub majority: bool,
    /// Whether the server is the leader.
    pub leads: bool,
    /// Whether all members confirmed each other at the first formation.
    pub formed: bool,
    /// Whether clients have been admitted before, in which case the balancer need not wait for all servers again.
    pub opened: bool,
    /// The server is stopping or is not a member, so no client should be routed to it.
    pub draining: bool,
}

/// From the balancer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BalancerResponse {
    /// To a server: it is registered. `opened` is set if clients are being admitted.
    Registered { opened: bool },
    /// To a server: its registration is refused.
    Refused { reason: String },
    /// To a client: the server to connect to.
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
    /// Response to Who: every session and its server.
    Who(Vec<(ServerId, ClientInfo)>),
}
