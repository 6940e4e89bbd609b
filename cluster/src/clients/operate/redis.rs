//! Maintenance of Redis.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use clap::ValueEnum;

use super::super::address::Address;
use super::super::redis::{Redis, call, fields};
use super::super::resp::Reply;
use super::super::stream::{BufferedStream, OpError};
use super::{NO_REPLICA, Report, failed, redis_slots};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum Action {
    /// Rewrite the append-only file
    RewriteAof,
    /// Move a slot that has keys to another shard, or finish an interrupted migration
    MigrateSlot,
    /// Print a hash of the server's keys that do not expire
    Digest,
}

pub async fn run(action: Action, servers: &[Address]) -> Report {
    match action {
        Action::RewriteAof => rewrite_aof(&mut connect(&servers[0]).await?).await,
        Action::MigrateSlot => redis_slots::migrate(servers).await,
        Action::Digest => digest(&mut connect(&servers[0]).await?).await,
    }
}

pub(super) fn client() -> Redis {
    Redis::new(Vec::new(), 0, Duration::ZERO, Duration::ZERO, 0)
}

pub(super) async fn connect(server: &Address) -> Result<BufferedStream, OpError> {
    let mut wire = BufferedStream::connect(server).await?;
    client().prepare(&mut wire).await?;
    Ok(wire)
}

async fn rewrite_aof(wire: &mut BufferedStream) -> Report {
    call(wire, &["BGREWRITEAOF"]).await?;
    loop {
        let info = fields(&call(wire, &["INFO", "persistence"]).await?);
        let is = |name: &str, value: &str| info.get(name).is_some_and(|it| it == value);
        if !is("aof_rewrite_in_progress", "1") && !is("aof_rewrite_scheduled", "1") {
            return match is("aof_last_bgrewrite_status", "ok") {
                true => Ok("AOF rewritten".to_owned()),
                false => failed("the rewrite failed"),
            };
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Hashes the values: `DEBUG DIGEST` is disabled by default, and `DUMP` depends on a value's encoding.
async fn digest(wire: &mut BufferedStream) -> Report {
    // Only a cluster accepts this command.
    if call(wire, &["READONLY"]).await.is_ok() {
        let info = fields(&call(wire, &["CLUSTER", "INFO"]).await?);
        if info.get("cluster_known_nodes").is_some_and(|it| it == "1") {
            return Ok(NO_REPLICA.to_owned());
        }
    }
    let (mut hasher, mut count) = (DefaultHasher::new(), 0);
    for key in &keys(wire).await? {
        // Each server hides an expired key by its own clock.
        if call(wire, &["PTTL", key]).await?.number() != Some(-1) {
            continue;
        }
        let kind = call(wire, &["TYPE", key]).await?;
        let (read, is_ordered): (&[&str], bool) = match kind.text().unwrap_or_default() {
            "string" => (&["MGET", key], true),
            "list" => (&["LRANGE", key, "0", "-1"], true),
            "set" => (&["SMEMBERS", key], false),
            other => return failed(format!("{key} has the unsupported type {other}")),
        };
        let reply = call(wire, read).await?;
        let values = reply.items().iter().filter_map(|item| match item {
            Reply::Text(bytes) => Some(bytes),
            _ => None,
        });
        let mut values: Vec<_> = values.collect();
        if !is_ordered {
            values.sort_unstable();
        }
        (key, kind.text(), values).hash(&mut hasher);
        count += 1;
    }
    Ok(format!("{count} keys, hash {:016x}", hasher.finish()))
}

pub(super) async fn keys(wire: &mut BufferedStream) -> Result<BTreeSet<String>, OpError> {
    let keys = call(wire, &["KEYS", "*"]).await?;
    Ok(keys
        .items()
        .iter()
        .filter_map(Reply::text)
        .map(str::to_owned)
        .collect())
}
