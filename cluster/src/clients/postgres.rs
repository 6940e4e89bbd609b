//! Client for PostgreSQL. Each model has a table, with keys and values as `jsonb`. Each operation is one transaction,
//! of one or several steps.

use std::cell::{Cell, RefCell};
use std::collections::HashSet;

use postgres_protocol::escape::escape_literal;
use serde_json::Value;

use super::address::Address;
use super::args::{Isolation, Warnings};
use super::bank;
use super::creation;
use super::leaders::LeaderView;
use super::login::Login;
use super::operation::{Action, Model, Operation};
use super::postgres_client::{PostgresClient, login_from_environment, negotiate_tls};
use super::protocol::Protocol;
use super::sql::{Rows, SqlConnection, SqlDialect, transact};
use super::stream::{BufferedStream, OpError, protocol_error};
use super::transaction::TxnStep;
use super::value_codec::{canonical_json, decode_value};

/// The advisory lock serializes table creation: `if not exists` alone can fail for concurrent clients.
const CREATE_TABLES: &str = "
select pg_advisory_xact_lock(hashtext('paxosctl'));
create table if not exists paxosctl_register (key jsonb primary key, value jsonb not null);
create table if not exists paxosctl_set (key jsonb, value jsonb, primary key (key, value));
create table if not exists paxosctl_log (n bigserial primary key, key jsonb not null, value jsonb not null);
create table if not exists paxosctl_queue (n bigserial primary key, key jsonb not null, value jsonb not null);
create table if not exists paxosctl_counter (key jsonb primary key, value bigint not null);
";

pub struct Postgres {
    login: Login,
    warnings: Warnings,
    /// Statement that begins a multi-step transaction.
    begin: String,
    /// Whether clients use the servers. Otherwise this is a probe, and leaves an application's database as it is.
    needs_tables: bool,
    /// Whether the tables are known to exist.
    tables_exist: Cell<bool>,
    /// Transaction keys whose rows are known to exist.
    with_rows: RefCell<HashSet<String>>,
    /// Whether read-only transactions may run on a replica.
    pub has_replica_reads: bool,
    /// Initial value of a row that has not been written.
    absent: &'static str,
}

impl Postgres {
    /// Multi-step transactions use the server's default isolation level unless `isolation` is given.
    pub fn new(model: Model, isolation: Option<Isolation>, warnings: Warnings) -> Postgres {
        // Below repeatable read, several reads need not see one snapshot.
        let needs_snapshots = matches!(model, Model::Bank | Model::LongFork);
        let isolation = isolation.or(needs_snapshots.then_some(Isolation::RepeatableRead));
        let level = isolation.map(|level| format!(" isolation level {}", level.in_sql()));
        Postgres {
            login: login_from_environment(),
            warnings,
            begin: format!("begin{}", level.unwrap_or_default()),
            needs_tables: std::env::var_os(creation::NO_CLIENT_ENV).is_none(),
            tables_exist: Cell::new(false),
            with_rows: RefCell::default(),
            has_replica_reads: false,
            absent: match model {
                Model::ListAppend => "[]",
                _ => "null",
            },
        }
    }
}

impl SqlDialect for Postgres {
    type Client = PostgresClient;

    fn existing_rows(&self) -> &RefCell<HashSet<String>> {
        &self.with_rows
    }

    fn has_replica_reads(&self) -> bool {
        self.has_replica_reads
    }

    fn insert_row_sql(&self, key: &Value) -> String {
        format!(
            "insert into paxosctl_register values ({}, '{}') on conflict do nothing",
            literal(key),
            self.absent
        )
    }

    fn begin_sql(&self) -> &str {
        &self.begin
    }

    fn step_sql(&self, step: &TxnStep) -> String {
        let key = literal(step.key());
        let value = match step {
            TxnStep::Read(_) => return statements(&key, &Action::Read),
            TxnStep::Write(_, value) => literal(value),
            TxnStep::Increase(_, by) => {
                format!("to_jsonb(coalesce(nullif(value, 'null')::text::bigint, 0) + {by})")
            }
            TxnStep::Append(_, value) => format!("value || jsonb_build_array({})", literal(value)),
        };
        format!("update paxosctl_register set value = {value} where key = {key}")
    }

    fn parse_value(&self, rows: &Rows) -> Option<Value> {
        rows.first().map(|value| decode_value(value))
    }
}

impl Protocol for Postgres {
    type Connection = PostgresClient;
    const DEFAULT_PORT: u16 = 5432;
    const NEGOTIATES_TLS: bool = true;

    fn supports(model: Model) -> bool {
        model != Model::Watch
    }

    async fn handshake(
        &self,
        mut wire: BufferedStream,
        address: &Address,
    ) -> Result<PostgresClient, OpError> {
        negotiate_tls(&mut wire, address).await?;
        let mut client = PostgresClient::handshake(wire, &self.login).await?;
        client.warnings = self.warnings;
        if self.needs_tables && !self.tables_exist.get() && !is_replica(&mut client).await? {
            let existed = has_tables(&mut client).await?;
            client.query(CREATE_TABLES).await?;
            if !existed {
                creation::announce("the schema of the paxosctl_* tables");
            }
            self.tables_exist.set(true);
        }
        Ok(client)
    }

    async fn is_open(&self, client: &mut PostgresClient) -> bool {
        client.is_open()
    }

    async fn perform(
        &self,
        client: &mut PostgresClient,
        operation: &Operation,
    ) -> Result<Option<Value>, OpError> {
        let key = literal(&operation.key);
        let rows = match &operation.action {
            Action::Transfer(transfer) => return bank::transfer(self, client, *transfer).await,
            Action::Balances => return bank::balances(self, client).await,
            action => client.query(&statements(&key, action)).await?,
        };
        match &operation.action {
            Action::Acquire => self
                .parse_value(&rows)
                .map(Some)
                .ok_or_else(OpError::lock_taken),
            Action::Release if rows.text() != "t" => Err(OpError::lock_not_held()),
            Action::Read | Action::Dequeue | Action::Total | Action::Generate => {
                Ok(self.parse_value(&rows))
            }
            Action::Elements | Action::Entries => {
                let values = rows.values.iter().flatten();
                Ok(Some(values.map(|value| decode_value(value)).collect()))
            }
            Action::Cas { .. } if rows.count == 0 => Err(OpError::cas_mismatch()),
            _ => Ok(None),
        }
    }

    async fn transact(
        &self,
        client: &mut PostgresClient,
        steps: &[TxnStep],
    ) -> Result<Value, OpError> {
        transact(self, client, steps).await
    }

    async fn leader_view(
        &self,
        client: &mut PostgresClient,
        server: &Address,
    ) -> Result<LeaderView, OpError> {
        // A WAL file name starts with the timeline id (8 hex digits), which each promotion increments. A replica cannot
        // call `pg_walfile_name`.
        let file = client
            .query(
                "select case when pg_is_in_recovery() then '' \
                 else pg_walfile_name(pg_current_wal_lsn()) end",
            )
            .await?
            .text();
        let term = file
            .get(..8)
            .and_then(|term| u64::from_str_radix(term, 16).ok());
        Ok(LeaderView {
            me: None,
            leader: term.map(|_| server.text.clone()),
            term: term.unwrap_or(0),
        })
    }

    /// Checks that the tables exist, if they are needed, and that all replicas stream from one primary.
    async fn ready(&self, servers: &[Address]) -> Result<(), String> {
        // Connecting to the primary creates the tables, and any of the servers may be the primary.
        let mut clients = Vec::new();
        for server in servers {
            clients.push((server, self.connect(server).await?));
        }
        let read_table = if self.needs_tables {
            "select count(*) from paxosctl_register where false; "
        } else {
            ""
        };
        for (server, mut client) in clients {
            let named = |reason: &dyn std::fmt::Display| format!("{}: {reason}", server.text);
            let streaming = client
                .query(&format!(
                    "{read_table}select case when pg_is_in_recovery() then null \
                     else (select count(*) from pg_stat_replication where state = 'streaming') end",
                ))
                .await
                .map_err(|error| named(&error))?
                .text();
            let others = servers.len() - 1;
            if streaming
                .parse()
                .is_ok_and(|streaming: usize| streaming < others)
            {
                return Err(named(&format!(
                    "{streaming} of {others} replicas are streaming"
                )));
            }
        }
        Ok(())
    }

    async fn log_position(&self, client: &mut PostgresClient) -> Result<u64, OpError> {
        let position = client
            .query(
                "select (case when pg_is_in_recovery() \
                 then greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) \
                 else pg_current_wal_flush_lsn() end) - '0/0'",
            )
            .await?
            .text();
        position
            .parse()
            .map_err(|_| protocol_error("PostgreSQL", position.as_bytes()))
    }
}

pub(super) async fn has_tables(client: &mut PostgresClient) -> Result<bool, OpError> {
    let found = client.query("select to_regclass('paxosctl_register')");
    Ok(found.await?.first().is_some())
}

/// A replica cannot create tables: it gets them from the primary.
async fn is_replica(client: &mut PostgresClient) -> Result<bool, OpError> {
    let rows = client.query("select pg_is_in_recovery()").await?;
    Ok(rows.text() == "t")
}

/// Builds a statement that increments and returns the counter under `key` if `condition` holds.
fn next_number(key: &str, condition: &str) -> String {
    format!(
        "insert into paxosctl_counter select {key}, 1 where {condition} \
         on conflict (key) do update set value = paxosctl_counter.value + 1 returning value"
    )
}

/// Builds the SQL for an action, which runs as one transaction. `key` is already an SQL literal.
fn statements(key: &str, action: &Action) -> String {
    // Entries get their sequence numbers before they commit. Writers must be serialized, or a reader could see a later
    // entry without an earlier one.
    let lock_key = format!("select pg_advisory_xact_lock(hashtext({key}::text)); ");
    match action {
        Action::Read => format!("select value from paxosctl_register where key = {key}"),
        Action::Write(Some(value)) => format!(
            "insert into paxosctl_register values ({key}, {}) \
             on conflict (key) do update set value = excluded.value",
            literal(value)
        ),
        // A transaction that changes no row waits for no synchronous standby, so a deletion first writes its row.
        Action::Write(None) | Action::Delete => format!(
            "insert into paxosctl_register values ({key}, 'null') \
             on conflict (key) do update set value = excluded.value; \
             delete from paxosctl_register where key = {key}"
        ),
        Action::Cas { from, to } => match (from, to) {
            (Some(from), Some(to)) => format!(
                "update paxosctl_register set value = {} where key = {key} and value = {}",
                literal(to),
                literal(from)
            ),
            (Some(from), None) => format!(
                "delete from paxosctl_register where key = {key} and value = {}",
                literal(from)
            ),
            (None, Some(to)) => format!(
                "insert into paxosctl_register values ({key}, {}) on conflict do nothing",
                literal(to)
            ),
            (None, None) => format!(
                "select 1 where not exists (select from paxosctl_register where key = {key})"
            ),
        },
        Action::Add(element) => format!(
            "insert into paxosctl_set values ({key}, {}) on conflict do nothing",
            literal(element)
        ),
        Action::Remove(element) => format!(
            "insert into paxosctl_set values ({key}, {0}) \
             on conflict (key, value) do update set value = excluded.value; \
             delete from paxosctl_set where key = {key} and value = {0}",
            literal(element)
        ),
        Action::Elements => format!("select value from paxosctl_set where key = {key}"),
        Action::Append(entry) => format!(
            "{lock_key}insert into paxosctl_log (key, value) values ({key}, {})",
            literal(entry)
        ),
        Action::Entries => format!("select value from paxosctl_log where key = {key} order by n"),
        Action::Enqueue(entry) => format!(
            "{lock_key}insert into paxosctl_queue (key, value) values ({key}, {})",
            literal(entry)
        ),
        Action::Dequeue => format!(
            "{lock_key}delete from paxosctl_queue where n = \
             (select min(n) from paxosctl_queue where key = {key}) returning value"
        ),
        Action::Increase(by) => format!(
            "insert into paxosctl_counter values ({key}, {by}) \
             on conflict (key) do update set value = paxosctl_counter.value + excluded.value"
        ),
        // A session-level advisory lock, which is released when its connection closes.
        Action::Acquire => next_number(
            key,
            &format!("pg_try_advisory_lock(1, hashtext({key}::text))"),
        ),
        Action::Release => format!("select pg_advisory_unlock(1, hashtext({key}::text))"),
        Action::Generate => next_number(key, "true"),
        Action::Transfer(_) | Action::Balances => unreachable!("they have several steps"),
        Action::Total => {
            format!("select coalesce((select value from paxosctl_counter where key = {key}), 0)")
        }
    }
}

fn literal(value: &Value) -> String {
    format!(
        "{}::jsonb",
        escape_literal(&canonical_json(value)).trim_start()
    )
}
