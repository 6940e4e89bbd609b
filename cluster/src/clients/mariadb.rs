//! Client for MariaDB, standalone or with Galera. Uses one table whose keys and values are JSON text.

use std::cell::{Cell, RefCell};
use std::collections::HashSet;
use std::fmt::Write;

use serde_json::Value;

use super::address::Address;
use super::args::Isolation;
use super::bank;
use super::creation;
use super::login::Login;
use super::mariadb_client::MariaDbClient;
use super::operation::{Action, Model, Operation};
use super::protocol::Protocol;
use super::sql::{Rows, SqlConnection, SqlDialect, abort, transact};
use super::stream::{BufferedStream, OpError};
use super::transaction::TxnStep;
use super::value_codec::{canonical_json, decode_value};

const DEFAULT_DATABASE: &str = "paxosctl";
/// A list is stored as its elements, each preceded by a comma.
const CREATE_TABLE: &str = "create table if not exists register \
                     (name varbinary(700) primary key, value longblob not null)";

pub struct MariaDb {
    model: Model,
    login: Login,
    /// Statement that sets the isolation level on each new connection.
    isolation: Option<String>,
    /// Whether the table is known to exist.
    table_exists: Cell<bool>,
    /// Transaction keys whose rows are known to exist.
    with_rows: RefCell<HashSet<String>>,
    /// Whether read-only transactions may run on a replica.
    pub has_replica_reads: bool,
}

impl MariaDb {
    /// Multi-step transactions use the server's default isolation level unless `isolation` is given.
    pub fn new(model: Model, isolation: Option<Isolation>) -> MariaDb {
        let set = |level: Isolation| {
            let level = level.in_sql();
            format!("set session transaction isolation level {level}")
        };
        MariaDb {
            model,
            login: Login::from_environment(),
            isolation: isolation.map(set),
            table_exists: Cell::new(false),
            with_rows: RefCell::default(),
            has_replica_reads: false,
        }
    }
}

impl SqlDialect for MariaDb {
    type Client = MariaDbClient;

    fn existing_rows(&self) -> &RefCell<HashSet<String>> {
        &self.with_rows
    }

    fn has_replica_reads(&self) -> bool {
        self.has_replica_reads
    }

    fn insert_row_sql(&self, key: &Value) -> String {
        let absent = match self.model {
            Model::ListAppend => "",
            _ => "null",
        };
        let key = literal(key);
        format!("insert ignore into register values ({key}, '{absent}')")
    }

    fn begin_sql(&self) -> &str {
        "begin"
    }

    fn step_sql(&self, step: &TxnStep) -> String {
        let key = literal(step.key());
        let value = match step {
            TxnStep::Read(_) => return select(&key),
            TxnStep::Write(_, value) => literal(value),
            TxnStep::Increase(_, by) => {
                format!("cast(if(value = 'null', '0', value) as signed) + {by}")
            }
            TxnStep::Append(_, value) => format!("concat(value, ',', {})", literal(value)),
        };
        format!("update register set value = {value} where name = {key}")
    }

    fn parse_value(&self, rows: &Rows) -> Option<Value> {
        let found = rows.first()?;
        match self.model {
            Model::ListAppend => {
                let elements = found.strip_prefix(b",").unwrap_or(found);
                Some(decode_value(&[b"[", elements, b"]"].concat()))
            }
            _ => Some(decode_value(found)),
        }
    }
}

impl Protocol for MariaDb {
    type Connection = MariaDbClient;
    const DEFAULT_PORT: u16 = 3306;
    const NEGOTIATES_TLS: bool = true;

    fn supports(model: Model) -> bool {
        matches!(
            model,
            Model::Register | Model::RwRegister | Model::ListAppend | Model::Bank | Model::LongFork
        )
    }

    fn handshake_writes(&self) -> bool {
        !self.table_exists.get()
    }

    async fn handshake(
        &self,
        wire: BufferedStream,
        address: &Address,
    ) -> Result<MariaDbClient, OpError> {
        let mut client = MariaDbClient::handshake(wire, address, &self.login).await?;
        if let Some(isolation) = &self.isolation {
            client.query(isolation).await?;
        }
        let database = self.login.database.as_deref().unwrap_or(DEFAULT_DATABASE);
        let database = format!("`{}`", database.replace('`', "``"));
        let creates = !self.table_exists.get();
        if creates {
            client
                .query(&format!("create database if not exists {database}"))
                .await?;
        }
        client.query(&format!("use {database}")).await?;
        if creates {
            let found = client.query("show tables like 'register'").await?;
            client.query(CREATE_TABLE).await?;
            if found.first().is_none() {
                creation::announce("the table register");
            }
            self.table_exists.set(true);
        }
        Ok(client)
    }

    async fn is_open(&self, client: &mut MariaDbClient) -> bool {
        client.is_open()
    }

    async fn perform(
        &self,
        client: &mut MariaDbClient,
        operation: &Operation,
    ) -> Result<Option<Value>, OpError> {
        let key = literal(&operation.key);
        let statement = match &operation.action {
            Action::Read => select(&key),
            Action::Write(Some(value)) => {
                let value = literal(value);
                format!("replace into register values ({key}, {value})")
            }
            Action::Write(None) | Action::Delete => {
                return delete(client, &key).await.map(|()| None);
            }
            Action::Cas { from, to } => cas(&key, from.as_ref(), to.as_ref()),
            Action::Transfer(transfer) => return bank::transfer(self, client, *transfer).await,
            Action::Balances => return bank::balances(self, client).await,
            _ => return Err(OpError::unsupported()),
        };
        let rows = client.query(&statement).await?;
        match &operation.action {
            Action::Read => Ok(self.parse_value(&rows)),
            Action::Cas { .. } if rows.count == 0 => Err(OpError::cas_mismatch()),
            _ => Ok(None),
        }
    }

    async fn transact(
        &self,
        client: &mut MariaDbClient,
        steps: &[TxnStep],
    ) -> Result<Value, OpError> {
        transact(self, client, steps).await
    }

    /// Checks that all servers accept connections and, with Galera, form one synced cluster.
    async fn ready(&self, servers: &[Address]) -> Result<(), String> {
        for server in servers {
            let named = |reason: &dyn std::fmt::Display| format!("{}: {reason}", server.text);
            let mut client = self.connect(server).await?;
            let mut is = async |name| {
                status(&mut client, name)
                    .await
                    .map_err(|reason| named(&reason))
            };
            let size = is("wsrep_cluster_size").await?;
            if size == "0" {
                continue;
            }
            if size != servers.len().to_string() {
                let reason = format!("{size} of {} servers are in its cluster", servers.len());
                return Err(named(&reason));
            }
            let state = is("wsrep_local_state_comment").await?;
            if state != "Synced" {
                return Err(named(&format!("its state is {state}, not Synced")));
            }
        }
        Ok(())
    }
}

async fn status(client: &mut MariaDbClient, name: &str) -> Result<String, OpError> {
    let query = format!(
        "select variable_value from information_schema.global_status where variable_name = '{name}'"
    );
    let rows = client.query(&query).await?;
    Ok(rows.text())
}

/// Writes the row before it deletes it. Galera replicates only changed rows, so a plain `delete` does nothing on a server that has
/// not yet applied the key's last write.
async fn delete(client: &mut MariaDbClient, key: &str) -> Result<(), OpError> {
    for statement in [
        "begin".to_owned(),
        format!("replace into register values ({key}, 'null')"),
        format!("delete from register where name = {key}"),
    ] {
        if let Err(error) = client.query(&statement).await {
            return Err(abort(client, error).await);
        }
    }
    client.commit().await
}

fn select(key: &str) -> String {
    format!("select value from register where name = {key}")
}

/// Builds the compare-and-set statement. An absent value has no row.
fn cas(key: &str, from: Option<&Value>, to: Option<&Value>) -> String {
    match (from, to) {
        (Some(from), Some(to)) => format!(
            "update register set value = {} where name = {key} and value = {}",
            literal(to),
            literal(from)
        ),
        (Some(from), None) => {
            let from = literal(from);
            format!("delete from register where name = {key} and value = {from}")
        }
        (None, Some(to)) => {
            let to = literal(to);
            format!("insert ignore into register values ({key}, {to})")
        }
        (None, None) => format!(
            "select 1 from dual where not exists \
             (select 1 from register where name = {key})"
        ),
    }
}

/// Encodes the value's JSON as a hex literal, which needs no SQL escaping.
fn literal(value: &Value) -> String {
    let bytes = canonical_json(value).into_bytes();
    let mut literal = "x'".to_owned();
    for byte in bytes {
        let _ = write!(literal, "{byte:02x}");
    }
    literal + "'"
}
