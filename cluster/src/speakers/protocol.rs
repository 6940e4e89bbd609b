//! What each protocol's file provides.

use std::rc::Rc;

use serde_json::Value;

use super::address::Address;
use super::leaders::{self, View};
use super::operation::{Model, Operation};
use super::transaction::Step;
use super::wire::{Trouble, Wire};

/// A system's protocol.
pub trait Protocol: Sized + 'static {
    /// A connection to one server. It takes one operation at a time.
    type Connection: 'static;
    /// The port that a server has unless it was given another.
    const PORT: u16;

    /// Whether it can be asked for this.
    fn has(model: Model) -> bool;

    /// Makes a new connection fit for operations.
    async fn greet(&self, wire: Wire, address: &Address) -> Result<Self::Connection, Trouble>;

    /// Whether an idle connection can still be used. Nothing of an operation was sent yet.
    async fn is_open(&self, connection: &mut Self::Connection) -> bool;

    /// Does an operation, which is sent once. `None` is absent, and what a write answers.
    async fn perform(
        &self,
        connection: &mut Self::Connection,
        operation: &Operation,
    ) -> Result<Option<Value>, Trouble>;

    /// Does all steps of a transaction, or none: each once, and after the one before it was answered, so that
    /// other transactions come in between. Returns the steps with what they read.
    async fn transact(
        &self,
        _connection: &mut Self::Connection,
        _steps: &[Step],
    ) -> Result<Value, Trouble> {
        Err(Trouble::Unmet("it knows no transactions".into()))
    }

    /// Whether the operation under way has got far enough to take effect. If not, a timeout or a lost connection is a
    /// definite failure.
    fn may_take_effect(&self, _connection: &Self::Connection) -> bool {
        true
    }

    /// The number of a connection's session, in a system whose sessions outlive connections.
    fn session(&self, _connection: &Self::Connection) -> Option<i64> {
        None
    }

    /// Who leads, as this server, or whoever knows it, sees it.
    async fn view(
        &self,
        _connection: &mut Self::Connection,
        _server: &Address,
    ) -> Result<View, Trouble> {
        Err(Trouble::Failed("it cannot be asked who leads".into()))
    }

    /// Who is asked who leads: the servers, if nobody else knows it.
    fn witnesses<'a>(&'a self, servers: &'a [Address]) -> &'a [Address] {
        servers
    }

    /// Finds the leader, by its place among the servers. `last` is the one that failed.
    async fn leader(
        this: &Rc<Self>,
        servers: &Rc<[Address]>,
        _last: Option<usize>,
    ) -> Result<usize, String> {
        leaders::find(this, servers).await
    }

    /// Whether all servers serve, as one cluster.
    async fn ready(&self, servers: &[Address]) -> Result<(), String>;

    /// How far the server's log goes.
    async fn position(&self, _connection: &mut Self::Connection) -> Result<u64, Trouble> {
        Err(Trouble::Failed(
            "it cannot be asked how far its log goes".into(),
        ))
    }

    /// A connection to the server at an address. No operation was sent when it fails.
    async fn connect(&self, address: &Address) -> Result<Self::Connection, String> {
        let named = |error: &dyn std::fmt::Display| format!("{}: {error}", address.text);
        let wire = Wire::connect(address)
            .await
            .map_err(|error| named(&error))?;
        self.greet(wire, address)
            .await
            .map_err(|error| named(&error))
    }
}
