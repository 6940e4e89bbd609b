//! The trait that every built-in client implements.

use std::rc::Rc;

use serde_json::Value;

use super::address::Address;
use super::answer_pointer::PointerResult;
use super::feed::FeedRequest;
use super::leaders::{self, LeaderView};
use super::operation::{Model, Operation};
use super::stream::{BufferedStream, OpError};
use super::transaction::TxnStep;

/// Client side of a system's wire protocol.
pub trait Protocol: Sized + 'static {
    /// A connection to one server. It carries one operation at a time.
    type Connection: 'static;
    /// Port used for addresses that have none.
    const DEFAULT_PORT: u16;
    /// Whether [`Protocol::handshake`] negotiates TLS itself, after an exchange in plaintext.
    const NEGOTIATES_TLS: bool = false;
    /// Whether healthy servers close connections between operations, so that a closed one says nothing about the leader.
    const CLOSES_IDLE_CONNECTIONS: bool = false;

    /// Whether this client supports `model`.
    fn supports(model: Model) -> bool;

    /// Prepares a new connection for operations.
    async fn handshake(
        &self,
        wire: BufferedStream,
        address: &Address,
    ) -> Result<Self::Connection, OpError>;

    /// Whether the next handshake would write, as to create a table, on whichever server it is made.
    fn handshake_writes(&self) -> bool {
        false
    }

    /// Whether an idle connection is still usable. Called before any part of an operation is sent.
    async fn is_open(&self, connection: &mut Self::Connection) -> bool;

    /// Executes an operation without retrying it. Returns `None` for an absent value and for writes.
    async fn perform(
        &self,
        connection: &mut Self::Connection,
        operation: &Operation,
    ) -> Result<Option<Value>, OpError>;

    /// Executes a transaction atomically. Each step is sent once, after the response to the previous step, so that
    /// transactions interleave. Returns the steps with the values that they read.
    async fn transact(
        &self,
        _connection: &mut Self::Connection,
        _steps: &[TxnStep],
    ) -> Result<Value, OpError> {
        Err(OpError::Rejected(
            "transactions are not supported by this client".into(),
        ))
    }

    /// Executes an operation of the `watch` workload.
    async fn feed(
        &self,
        _connection: &mut Self::Connection,
        _request: &FeedRequest,
    ) -> Result<Value, OpError> {
        Err(OpError::unsupported())
    }

    /// Gives the id of the request that is performed next.
    fn begin_request(&self, _connection: &mut Self::Connection, _id: u64) {}

    /// Whether the operation in flight has progressed far enough to take effect. If not, a timeout or a lost connection
    /// is a definite failure.
    fn may_take_effect(&self, _connection: &Self::Connection) -> bool {
        true
    }

    /// Session id of a connection, in systems whose sessions outlive connections.
    fn session(&self, _connection: &Self::Connection) -> Option<i64> {
        None
    }

    /// The server that answered the last operation, in systems that redirect operations to other servers.
    fn answered_by(&self, _connection: &Self::Connection) -> Option<String> {
        None
    }

    /// The strongest result of the `answer` pointer since the last call, in clients that have that option.
    fn take_pointer_result(&self) -> Option<PointerResult> {
        None
    }

    /// Asks a witness for its view of the leader.
    async fn leader_view(
        &self,
        _connection: &mut Self::Connection,
        _server: &Address,
    ) -> Result<LeaderView, OpError> {
        Err(OpError::Failed(
            "this client does not support --who-leads".into(),
        ))
    }

    /// Addresses to ask for the leader: by default, the servers themselves.
    fn witnesses<'a>(&'a self, servers: &'a [Address]) -> &'a [Address] {
        servers
    }

    /// Returns the index of the leader in `servers`. `last` is the previous leader, which failed.
    async fn find_leader(
        this: &Rc<Self>,
        servers: &Rc<[Address]>,
        _last: Option<usize>,
    ) -> Result<usize, String> {
        leaders::find(this, servers).await
    }

    /// Checks that all servers are serving as one cluster.
    async fn ready(&self, servers: &[Address]) -> Result<(), String>;

    /// Returns the server's position in the replicated log.
    async fn log_position(&self, _connection: &mut Self::Connection) -> Result<u64, OpError> {
        Err(OpError::Failed(
            "this client does not support --position".into(),
        ))
    }

    /// Connects to a server and performs the handshake. On error, no operation has been sent.
    async fn connect(&self, address: &Address) -> Result<Self::Connection, String> {
        let named = |error: &dyn std::fmt::Display| format!("{}: {error}", address.text);
        let wire = match Self::NEGOTIATES_TLS {
            true => BufferedStream::connect_plain(address).await,
            false => BufferedStream::connect(address).await,
        };
        let wire = wire.map_err(|error| named(&error))?;
        self.handshake(wire, address)
            .await
            .map_err(|error| named(&error))
    }
}
