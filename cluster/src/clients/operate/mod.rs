//! `paxosctl operate`: the operator actions and digests of the built-in systems.
//!
//! They use the built-in clients' connections, so they need no tool of the system, and work with its logins, TLS and
//! container images. An action that a description retries is idempotent.

mod etcd;
mod nats;
mod postgres;
mod redis;
mod redis_slots;

use std::time::Duration;

use clap::{Args, ValueEnum};
use tokio::runtime::{Builder, LocalOptions};
use tokio::time::timeout;

use super::address::Address;
use super::stream::OpError;
use super::{found, tls};
use crate::exit::{Exit, Failure};
use crate::output::{note, print};

/// Time limit of a whole action.
const TIMEOUT: Duration = Duration::from_secs(25);
/// Time after which the next server is asked.
const SERVER_TIMEOUT: Duration = Duration::from_secs(3);
/// The digest of a server that holds no replica.
const NO_REPLICA: &str = "-";

/// The line that an action prints.
type Report = Result<String, OpError>;

#[derive(Debug, Args)]
pub struct OperateArgs {
    #[command(subcommand)]
    system: System,
}

#[derive(Debug, clap::Subcommand)]
enum System {
    /// etcd 3.4 or later
    Etcd {
        #[command(flatten)]
        target: Target<etcd::Action>,
        /// The port of the server's peer URL
        #[arg(long, value_name = "PORT", default_value_t = 2380)]
        peer_port: u16,
    },
    /// NATS JetStream
    Nats {
        #[command(flatten)]
        target: Target<nats::Action>,
        #[command(flatten)]
        options: nats::Options,
    },
    /// Redis or Redis Cluster
    Redis(Target<redis::Action>),
    /// PostgreSQL
    Postgres(Target<postgres::Action>),
}

#[derive(Debug, Args)]
struct Target<A: ValueEnum + Send + Sync + 'static> {
    /// The action
    #[arg(value_enum)]
    action: A,
    /// The server to act on, and then the others if the action needs them: s1:2379 s2:2379,s3:2379
    #[arg(required = true, value_name = "ADDRESS", value_delimiter = ',')]
    addresses: Vec<String>,
}

/// Runs one action and prints its result.
///
/// # Errors
/// The arguments are invalid, or the action failed: exit code 1.
pub fn operate(args: OperateArgs) -> Result<Exit, Failure> {
    tls::configure().map_err(Failure::Usage)?;
    match args.system {
        System::Etcd { target, peer_port } => run(etcd::run(
            target.action,
            &found(&target.addresses, 2379)?,
            peer_port,
        )),
        System::Nats { target, options } => run(nats::run(
            target.action,
            &found(&target.addresses, 4222)?,
            &options,
        )),
        System::Redis(target) => run(redis::run(target.action, &found(&target.addresses, 6379)?)),
        System::Postgres(target) => run(postgres::run(
            target.action,
            &found(&target.addresses, 5432)?[0],
        )),
    }
}

fn run(action: impl Future<Output = Report>) -> Result<Exit, Failure> {
    let runtime = Builder::new_current_thread()
        .enable_all()
        .build_local(LocalOptions::default())
        .map_err(|error| Failure::Cluster(format!("cannot wait for sockets: {error}")))?;
    match runtime.block_on(within(TIMEOUT, action)) {
        Ok(line) => print(&format!("{line}\n")).map(|()| Exit::Success),
        Err(error) => {
            note(&paxosctl_text::message(&error.to_string()));
            Err(Failure::Told { code: 1 })
        }
    }
}

async fn within<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, OpError>>,
) -> Result<T, OpError> {
    let late = |_| OpError::Indeterminate(format!("no answer within {limit:?}"));
    timeout(limit, work).await.map_err(late)?
}

/// Tries an idempotent action through each server until it succeeds.
async fn through_any(servers: &[Address], action: impl AsyncFn(&Address) -> Report) -> Report {
    let mut result = failed("the addresses of the other servers are missing");
    for server in servers {
        result = within(SERVER_TIMEOUT, action(server)).await;
        if result.is_ok() {
            break;
        }
    }
    result
}

fn failed<T>(reason: impl Into<String>) -> Result<T, OpError> {
    Err(OpError::Failed(reason.into()))
}

/// The items of a JSON array; none for any other value.
fn items(value: &serde_json::Value) -> &[serde_json::Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// A JSON string; empty for any other value.
fn text(value: &serde_json::Value) -> &str {
    value.as_str().unwrap_or_default()
}
