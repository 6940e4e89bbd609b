//! Maintenance of PostgreSQL.

use clap::ValueEnum;

use super::super::address::Address;
use super::super::postgres::has_tables;
use super::super::postgres_client::{PostgresClient, login_from_environment, negotiate_tls};
use super::super::sql::SqlConnection;
use super::super::stream::BufferedStream;
use super::Report;

/// The tables of the built-in client, without their prefix.
const TABLES: [&str; 5] = ["register", "set", "log", "queue", "counter"];

#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum Action {
    /// Force a checkpoint, or a restartpoint on a replica
    Checkpoint,
    /// Vacuum and freeze the workloads' tables, on the primary
    Vacuum,
    /// Print a hash of the workloads' rows
    Digest,
}

pub async fn run(action: Action, server: &Address) -> Report {
    let mut wire = BufferedStream::connect_plain(server).await?;
    negotiate_tls(&mut wire, server).await?;
    let mut client = PostgresClient::handshake(wire, &login_from_environment()).await?;
    let tables = TABLES.map(|table| format!("paxosctl_{table}"));
    match action {
        Action::Checkpoint => client
            .query("checkpoint")
            .await
            .map(|_| "checkpointed".to_owned()),
        Action::Vacuum => {
            // Without a list, the command covers an application's tables.
            let list = if has_tables(&mut client).await? {
                tables.join(", ")
            } else {
                String::new()
            };
            client.query(&format!("vacuum freeze {list}")).await?;
            Ok("vacuumed".to_owned())
        }
        Action::Digest => {
            if !has_tables(&mut client).await? {
                return Ok("no tables".to_owned());
            }
            // Sequences are left out: a replica's run ahead of the primary's.
            let rows = tables
                .map(|table| format!("select md5('{table}' || t::text) as hash from {table} t"));
            let query = format!(
                "select count(*) || ' rows, hash ' || md5(coalesce(string_agg(hash, '' order by hash collate \"C\"), '')) \
                 from ({}) hashes",
                rows.join(" union all ")
            );
            Ok(client.query(&query).await?.text())
        }
    }
}
