//! The wire protocol between nodes: framing, messages and authentication.

pub mod frame;
mod message;
mod secret;

pub use frame::{
    CLIENT_LIMIT_BYTES, FrameDecoder, FrameError, HANDSHAKE_LIMIT_BYTES, PEER_LIMIT_BYTES,
    PROTOCOL_VERSION,
};
pub use message::{
    BalancerMessage, BalancerResponse, ClientInfo, ClientMessage, Hello, HelloResponse,
    IncarnationVotes, LinkCount, MembersStatus, PeerMessage, RequestId, Role, ServerMessage,
    ServerReport, ServerStatus,
};
pub use secret::{AuthenticatedHello, ClusterKey, HandshakeContext, Nonce, Secret};
