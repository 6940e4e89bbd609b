//! Connection worker: executes operations sequentially over one connection, reconnects, and classifies errors.
//!
//! With `--read-from`, read-only operations have a second connection. Both connections are one session, which ends when
//! either is lost. Opening a connection does not end it, or the first read after a write would never be checked.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use paxosctl_text::message;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout_at};

use super::address::{Address, server_name};
use super::args::{ReadFrom, TalkTo};
use super::jsonl::{ClientResponse, Outcome, Request};
use super::leader_cache::LeaderCache;
use super::operation::{Model, describe_supported};
use super::protocol::Protocol;
use super::stream::OpError;
use super::transaction::ParsedRequest;

/// Delay of the response after a server or connection error. Without it, a client that retries immediately would spin
/// and flood the history.
const ERROR_BACKOFF: Duration = Duration::from_millis(20);

/// State shared by all workers of a client process.
pub struct WorkerContext<P> {
    pub protocol: Rc<P>,
    pub servers: Rc<[Address]>,
    pub model: Model,
    pub talk_to: TalkTo,
    /// `None` if reads use the main connection.
    pub read_from: Option<ReadFrom>,
    /// Index of the client's own server.
    pub own: usize,
    pub timeout: Duration,
    pub leader: LeaderCache,
    /// The server that the harness believes the client is connected to.
    pub reported_server: Cell<Option<usize>>,
    /// Whether responses include a session id.
    pub names_sessions: bool,
}

/// Selects one of a worker's connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Channel {
    Main,
    /// Carries the read-only operations, with `--read-from`.
    Reads,
}

/// Executes operations over lazily opened connections.
pub struct Worker<P: Protocol> {
    shared: Rc<WorkerContext<P>>,
    /// Each channel's server and connection.
    connections: [Option<(usize, P::Connection)>; 2],
    /// Starts at 1, and increases whenever a connection is lost.
    session: i64,
    /// The server that `--read-from replica` tries first.
    replica: usize,
}

impl<P: Protocol> Worker<P> {
    pub fn new(shared: Rc<WorkerContext<P>>) -> Worker<P> {
        Worker {
            replica: shared.own,
            shared,
            connections: [None, None],
            session: 1,
        }
    }

    /// Executes a request once, without retries.
    pub async fn execute(&mut self, request: Request) -> ClientResponse {
        let id = request.id;
        let model = self.shared.model;
        let parsed =
            ParsedRequest::from_request(model, request).and_then(|parsed| {
                match P::supports(model) {
                    true => Ok(parsed),
                    false => Err(format!(
                        "the {} model is not supported by this client",
                        model.name()
                    )),
                }
            });
        let channel = match (&parsed, self.shared.read_from) {
            (Ok(parsed), Some(_)) if parsed.is_read_only() => Channel::Reads,
            _ => Channel::Main,
        };
        let outcome = match parsed {
            Ok(parsed) => {
                let outcome = self.attempt(id, channel, &parsed).await;
                outcome.map_err(|error| match parsed.is_read_only() {
                    true => error.into_definite(),
                    false => error,
                })
            }
            Err(reason) => {
                let offers = describe_supported(P::supports);
                Err(OpError::Rejected(format!(
                    "{reason}; --model can be {offers}"
                )))
            }
        };
        // Determine the server and session before a broken connection is dropped.
        let server = self.server_change(channel);
        let session = self.session_name(channel).map(Value::from);
        if outcome
            .as_ref()
            .is_err_and(|error| !error.keeps_connection())
        {
            self.disconnect(channel);
            if channel == Channel::Reads {
                self.replica = (self.replica + 1) % self.shared.servers.len();
            }
            sleep(ERROR_BACKOFF).await;
        }
        ClientResponse {
            id,
            server,
            session,
            outcome: match outcome {
                Ok(value) => Outcome::Ok { value },
                Err(OpError::Indeterminate(reason)) => Outcome::Info {
                    error: message(&reason),
                },
                Err(failure) => Outcome::Fail {
                    error: message(&failure.to_string()),
                    class: failure.class(),
                },
            },
        }
    }

    async fn attempt(
        &mut self,
        id: u64,
        channel: Channel,
        parsed: &ParsedRequest,
    ) -> Result<Option<Value>, OpError> {
        let timeout = self.shared.timeout;
        let deadline = Instant::now() + timeout;
        let protocol = self.shared.protocol.clone();
        if channel == Channel::Reads {
            if protocol.handshake_writes() {
                self.open(Channel::Main, deadline).await?;
            }
            if self.is_replica_promoted() {
                self.connections[channel as usize] = None;
                self.session += 1;
            }
        }
        let connection = self.open(channel, deadline).await?;
        protocol.begin_request(connection, id);
        let done = async {
            match parsed {
                ParsedRequest::One(operation) => protocol.perform(connection, operation).await,
                ParsedRequest::Feed(request) => protocol.feed(connection, request).await.map(Some),
                ParsedRequest::Transaction(steps) => {
                    protocol.transact(connection, steps).await.map(Some)
                }
            }
        };
        let done = timeout_at(deadline, done).await;
        let timed_out = |_| {
            Err(OpError::Indeterminate(format!(
                "no answer within {timeout:?}"
            )))
        };
        match protocol.may_take_effect(connection) {
            true => done.unwrap_or_else(timed_out),
            false => done
                .unwrap_or_else(timed_out)
                .map_err(OpError::into_definite),
        }
    }

    /// Returns a channel's connection, which is opened unless it is still usable.
    async fn open(
        &mut self,
        channel: Channel,
        deadline: Instant,
    ) -> Result<&mut P::Connection, OpError> {
        if let Some((_, connection)) = &mut self.connections[channel as usize] {
            let open = timeout_at(deadline, self.shared.protocol.is_open(connection)).await;
            match open {
                Ok(true) => {}
                Ok(false) if P::CLOSES_IDLE_CONNECTIONS => {
                    self.close(channel);
                }
                Ok(false) | Err(_) => self.disconnect(channel),
            }
        }
        if self.connections[channel as usize].is_none() {
            let timeout = self.shared.timeout;
            let connected = timeout_at(deadline, self.connect(channel)).await;
            let timed_out = |_| OpError::Unreached(format!("no connection within {timeout:?}"));
            self.connections[channel as usize] = Some(connected.map_err(timed_out)??);
        }
        let connection = self.connections[channel as usize].as_mut();
        Ok(&mut connection.expect("connected above").1)
    }

    /// The server that receives this worker's writes, if it is known.
    fn writer(&self) -> Option<usize> {
        match (
            &self.connections[Channel::Main as usize],
            self.shared.talk_to,
        ) {
            (Some((server, _)), _) => Some(*server),
            (None, TalkTo::Own) => Some(self.shared.own),
            (None, TalkTo::Leader) => self.shared.leader.get(),
        }
    }

    /// Whether the replica that serves the reads now receives the writes too, so that another must take over.
    fn is_replica_promoted(&self) -> bool {
        let reader = self.connections[Channel::Reads as usize].as_ref();
        self.shared.read_from == Some(ReadFrom::Replica)
            && self.shared.servers.len() > 1
            && reader.is_some_and(|(server, _)| Some(*server) == self.writer())
    }

    async fn leader(&self) -> Result<usize, String> {
        let shared = &self.shared;
        let find = async |failed| P::find_leader(&shared.protocol, &shared.servers, failed).await;
        shared.leader.get_or_find(find).await
    }

    /// Chooses the server for a channel's next connection.
    async fn choose_server(&mut self, channel: Channel) -> Result<usize, String> {
        let read_from = self.shared.read_from.filter(|_| channel == Channel::Reads);
        match (read_from, self.shared.talk_to) {
            (Some(ReadFrom::Own), _) | (None, TalkTo::Own) => Ok(self.shared.own),
            (Some(ReadFrom::Leader), _) | (None, TalkTo::Leader) => self.leader().await,
            (Some(ReadFrom::Replica), _) => {
                // Replicas serve reads also while there is no leader.
                let writer = match self.writer() {
                    None => self.leader().await.ok(),
                    known => known,
                };
                if writer == Some(self.replica) {
                    self.replica = (self.replica + 1) % self.shared.servers.len();
                }
                Ok(self.replica)
            }
        }
    }

    async fn connect(&mut self, channel: Channel) -> Result<(usize, P::Connection), OpError> {
        let server = self.choose_server(channel).await.map_err(OpError::Failed)?;
        let shared = &self.shared;
        match shared.protocol.connect(&shared.servers[server]).await {
            Ok(connection) => Ok((server, connection)),
            Err(reason) => {
                self.shared.leader.invalidate(server);
                Err(OpError::Unreached(reason))
            }
        }
    }

    /// Drops a channel's connection. Its next operation reconnects.
    fn disconnect(&mut self, channel: Channel) {
        if let Some(server) = self.close(channel) {
            self.shared.leader.invalidate(server);
        }
    }

    /// Closes a channel's connection, if it has one, and returns its server.
    fn close(&mut self, channel: Channel) -> Option<usize> {
        let (server, _) = self.connections[channel as usize].take()?;
        self.session += 1;
        Some(server)
    }

    /// The session of an operation on this channel, if the harness asks for it.
    fn session_name(&self, channel: Channel) -> Option<i64> {
        let (_, connection) = self.connections[channel as usize].as_ref()?;
        // The system would count two connections as two sessions.
        let of_system = self.shared.protocol.session(connection);
        let of_system = of_system.filter(|_| self.shared.read_from.is_none());
        (self.shared.names_sessions).then(|| of_system.unwrap_or(self.session))
    }

    /// Name of a channel's server. With one channel, it is omitted unless it differs from the last one reported.
    fn server_change(&self, channel: Channel) -> Option<String> {
        let (server, connection) = self.connections[channel as usize].as_ref()?;
        if let Some(answered_by) = self.shared.protocol.answered_by(connection) {
            self.shared.reported_server.set(None);
            return Some(answered_by);
        }
        let changed = self.shared.reported_server.replace(Some(*server)) != Some(*server);
        (changed || self.shared.read_from.is_some())
            .then(|| server_name(&self.shared.servers, *server).to_owned())
    }
}
