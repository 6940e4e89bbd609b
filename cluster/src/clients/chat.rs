//! Client that uses the chat as a log, connecting to one server without the balancer. An entry is a message whose text
//! is `[key, value]`.

use paxosctl_node::ids::ClientId;
use paxosctl_node::value::Command;
use paxosctl_node::wire::frame::{decode, encode};
use paxosctl_node::wire::{
    ClientMessage, FrameDecoder, FrameError, Hello, HelloResponse, PEER_LIMIT_BYTES, Role,
    ServerMessage,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::address::Address;
use super::leaders::LeaderView;
use super::operation::{Action, Model, Operation};
use super::protocol::Protocol;
use super::stream::{BufferedStream, OpError};
use crate::randomness::random_u64;

/// Cluster id that the chat's system description gives its servers.
const CLUSTER_ID: u64 = 1;
const NAME: &str = "speaker";
/// Number of messages requested per history page.
const PAGE_SIZE: u32 = 1000;

pub struct Chat;

/// A connection with one session on it.
pub struct Session {
    wire: BufferedStream,
    frames: FrameDecoder,
    client: ClientId,
    /// Numbers of messages and of reads sent so far.
    sent: u64,
    reads: u64,
}

impl From<FrameError> for OpError {
    fn from(error: FrameError) -> OpError {
        OpError::Indeterminate(error.to_string())
    }
}

impl Session {
    async fn send(&mut self, message: &impl Serialize) -> Result<(), OpError> {
        let mut bytes = Vec::new();
        encode(message, &mut bytes)?;
        self.wire.send(&bytes).await
    }

    async fn receive<T: DeserializeOwned>(&mut self) -> Result<T, OpError> {
        loop {
            if let Some(body) = self.frames.next_frame(PEER_LIMIT_BYTES)? {
                return Ok(decode(body)?);
            }
            self.wire.fill().await?;
            self.frames.extend(&self.wire.buffer.split());
        }
    }

    /// Sends a request and returns the first message that `response` accepts as its response.
    async fn request<T>(
        &mut self,
        query: ClientMessage,
        response: impl Fn(ServerMessage) -> Option<T>,
    ) -> Result<T, OpError> {
        self.send(&query).await?;
        loop {
            match self.receive().await? {
                ServerMessage::GoElsewhere { reason, .. } => {
                    return Err(OpError::Indeterminate(reason));
                }
                ServerMessage::Busy { .. } => {
                    return Err(OpError::Indeterminate("the server is busy".into()));
                }
                message => {
                    if let Some(response) = response(message) {
                        return Ok(response);
                    }
                }
            }
        }
    }

    async fn post(&mut self, text: String) -> Result<(), OpError> {
        self.sent += 1;
        let seq_sent = self.sent;
        let command = Command {
            client: self.client,
            seq: seq_sent,
            name: NAME.into(),
            at_ms: 0,
            text,
        };
        let is_acked = |response| {
            matches!(response, ServerMessage::Ack { seq, .. } if seq == seq_sent).then_some(())
        };
        self.request(ClientMessage::Say(command), is_acked).await
    }

    /// Fetches the whole chat, up to the length that a linearizable read returns.
    async fn messages(&mut self) -> Result<Vec<Command>, OpError> {
        self.reads += 1;
        let (client, read) = (self.client, self.reads);
        let length =
            self.request(
                ClientMessage::Read { client, id: read },
                |response| match response {
                    ServerMessage::ReadResult { id, length, .. } if id == read => {
                        Some(length as usize)
                    }
                    _ => None,
                },
            );
        let length = length.await?;
        let mut all = Vec::new();
        while all.len() < length {
            let from = all.len() as u64 + 1;
            let page = self.request(
                ClientMessage::History {
                    client,
                    from,
                    limit: PAGE_SIZE,
                },
                |response| match response {
                    ServerMessage::Page {
                        first, messages, ..
                    } if first == from => Some(messages),
                    _ => None,
                },
            );
            all.extend(page.await?);
        }
        all.truncate(length);
        Ok(all)
    }
}

impl Protocol for Chat {
    type Connection = Session;
    const DEFAULT_PORT: u16 = 7001;

    fn supports(model: Model) -> bool {
        model == Model::Log
    }

    async fn handshake(&self, wire: BufferedStream, _: &Address) -> Result<Session, OpError> {
        let client = ClientId(random_u64().map_err(|error| OpError::Failed(error.to_string()))?);
        let mut session = Session {
            wire,
            frames: FrameDecoder::new(),
            client,
            sent: 0,
            reads: 0,
        };
        let hello = Hello {
            cluster: CLUSTER_ID,
            node: NAME.into(),
            role: Role::Client,
        };
        session.send(&hello).await?;
        if let HelloResponse::Refused { reason } = session.receive().await? {
            return Err(OpError::Failed(reason));
        }
        let join = ClientMessage::Join {
            client,
            name: NAME.into(),
            seen: None,
        };
        let has_joined = |response| matches!(response, ServerMessage::Joined { .. }).then_some(());
        session.request(join, has_joined).await?;
        Ok(session)
    }

    async fn is_open(&self, session: &mut Session) -> bool {
        session.wire.is_idle()
    }

    async fn perform(
        &self,
        session: &mut Session,
        operation: &Operation,
    ) -> Result<Option<Value>, OpError> {
        if let Action::Append(value) = &operation.action {
            session
                .post(json!([operation.key, value]).to_string())
                .await?;
            return Ok(None);
        }
        let messages = session.messages().await?.into_iter();
        let entries = messages.filter_map(|message| {
            match serde_json::from_slice::<(Value, Value)>(message.text.as_bytes()) {
                Ok((key, value)) => (key == operation.key).then_some(value),
                // No client wrote this message. Return it so that the checker reports it.
                Err(_) => Some(message.text.into()),
            }
        });
        Ok(Some(entries.collect()))
    }

    async fn leader_view(&self, session: &mut Session, _: &Address) -> Result<LeaderView, OpError> {
        let status = session.request(ClientMessage::Status, |response| match response {
            ServerMessage::Status(status) => Some(status),
            _ => None,
        });
        let status = status.await?;
        if !status.voting {
            return Err(OpError::Failed("the server is not a voter".into()));
        }
        let leader = status.leader.and_then(|ballot| ballot.owner());
        Ok(LeaderView {
            me: Some(status.server.to_string()),
            leader: leader.map(|leader| leader.to_string()),
            term: 0,
        })
    }

    /// Checks that every server is a voter and knows a leader.
    async fn ready(&self, servers: &[Address]) -> Result<(), String> {
        for server in servers {
            let view = self
                .leader_view(&mut self.connect(server).await?, server)
                .await;
            let view = view.map_err(|error| format!("{}: {error}", server.text))?;
            view.leader
                .ok_or_else(|| format!("{}: there is no leader", server.text))?;
        }
        Ok(())
    }
}
