//! Client for Redis, standalone, with Sentinel for leader discovery, or as a cluster.
//!
//! | model | in Redis |
//! |---|---|
//! | register | `GET`, `SET`, and a script that compares and sets |
//! | set | `SADD`, `SMEMBERS` |
//! | log, queue | `RPUSH`, `LRANGE`, `LPOP` |
//! | counter | `INCRBY`, `GET` |

mod connection;
mod errors;
pub(super) mod nodes;

use std::cell::Cell;
use std::collections::HashMap;
use std::time::Duration;

use serde_json::Value;

use super::address::Address;
use super::bank;
use super::jsonl::{LEADER_KEY_ENV, LOCAL_READS_ENV};
use super::leaders::LeaderView;
use super::login::{Login, refused, variable};
use super::operation::{Action, Model, Operation};
use super::protocol::Protocol;
use super::resp::{Reply, encode_command, reply};
use super::stream::{BufferedStream, OpError, protocol_error};
use super::transaction::TxnStep;
use super::value_codec::{decode_value, encode_value};
use connection::{Connection, Route};
use errors::{into_result, is_server_error};

/// Default port of a sentinel.
pub const SENTINEL_PORT: u16 = 26379;
/// The same environment variable as in `redis-cli`.
const PASSWORD_ENV: &str = "REDISCLI_AUTH";
/// The sentinels' login, where it differs from the servers'.
const SENTINEL_USER_ENV: &str = "PAXOSCTL_SENTINEL_USER";
const SENTINEL_PASSWORD_ENV: &str = "PAXOSCTL_SENTINEL_PASSWORD";
/// The empty string stands for an absent value; no other value is encoded as empty.
const CAS_SCRIPT: &str = "if (redis.call('GET', KEYS[1]) or '') ~= ARGV[1] then return 0 end \
                   if ARGV[2] == '' then redis.call('DEL', KEYS[1]) \
                   else redis.call('SET', KEYS[1], ARGV[2]) end return 1";
/// `WAIT` returns at once after a command that changed nothing, so these deletions first write what they delete.
const DELETE_SCRIPT: &str = "redis.call('SET', KEYS[1], '') return redis.call('DEL', KEYS[1])";
const REMOVE_SCRIPT: &str =
    "redis.call('SADD', KEYS[1], ARGV[1]) return redis.call('SREM', KEYS[1], ARGV[1])";
/// A lock is an expiring key that holds its owner. A second key counts fencing tokens.
const ACQUIRE_SCRIPT: &str = "if redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2]) \
                       then return redis.call('INCR', KEYS[2]) end return 0";
/// In a cluster, all keys of transactions are in the slot of this key, whose master is the target `leader`.
const TXN_TAG: &str = "k0";
/// Runs one command per key, with its argument unless that is empty.
const TXN_SCRIPT: &str = "local said = {} for i, key in ipairs(KEYS) do local does, with = ARGV[2 * i - 1], ARGV[2 * i] \
                     if with == '' then said[i] = redis.call(does, key) \
                     else said[i] = redis.call(does, key, with) end end return said";
pub struct Redis {
    /// If empty, the servers themselves are asked for the leader.
    sentinels: Vec<Address>,
    /// Number of replicas that must acknowledge a write.
    wait: u32,
    wait_ms: u128,
    /// TTL and owner id of this client's locks.
    ttl_ms: String,
    owner: String,
    pub(super) login: Login,
    sentinel_login: Login,
    /// In a cluster, the key whose master counts as the leader.
    leader_key: Option<String>,
    /// Whether a cluster's replica serves the reads of its shard instead of redirecting them.
    pub reads_locally: bool,
    /// Whether a cluster's reads go to a replica of the key's shard, whichever server the worker was given.
    pub prefers_replicas: bool,
    is_cluster: Cell<Option<bool>>,
    /// Whether any operation was redirected. From then on, every response names its server.
    was_redirected: Cell<bool>,
}

impl Redis {
    pub fn new(
        sentinels: Vec<Address>,
        wait: u32,
        timeout: Duration,
        ttl: Duration,
        client: u64,
    ) -> Redis {
        let mut login = Login::from_environment();
        login.password = login.password.or_else(|| variable(PASSWORD_ENV));
        Redis {
            sentinels,
            wait,
            ttl_ms: ttl.as_millis().max(1).to_string(),
            owner: format!("{client:016x}"),
            // `WAIT` must return before the operation times out.
            wait_ms: timeout.as_millis() * 4 / 5,
            login,
            sentinel_login: Login::default().or_variables(SENTINEL_USER_ENV, SENTINEL_PASSWORD_ENV),
            leader_key: variable(LEADER_KEY_ENV),
            reads_locally: variable(LOCAL_READS_ENV).is_some(),
            prefers_replicas: false,
            is_cluster: Cell::new(None),
            was_redirected: Cell::new(false),
        }
    }

    /// Without a login of their own, sentinels are offered the servers' login, and then its password alone. Most need
    /// none, so a rejection shows only in the next command.
    async fn log_in_to_sentinel(&self, wire: &mut BufferedStream) -> Result<(), OpError> {
        if self.sentinel_login.has_credentials() {
            return log_in(wire, &self.sentinel_login).await;
        }
        let default_user = Login {
            user: None,
            ..self.login.clone()
        };
        for login in [&self.login, &default_user] {
            match log_in(wire, login).await {
                Err(OpError::Failed(_) | OpError::Rejected(_)) => {}
                result => return result,
            }
        }
        Ok(())
    }

    /// Logs in to a server and selects the database.
    pub(super) async fn prepare(&self, wire: &mut BufferedStream) -> Result<(), OpError> {
        log_in(wire, &self.login).await?;
        if let Some(database) = &self.login.database {
            let selected = call(wire, &["SELECT", database]).await;
            selected.map_err(|error| match error.to_string() {
                reason if reason.starts_with("ERR ") && !reason.contains("max number") => {
                    refused(format_args!("database {database}: {reason}"))
                }
                _ => error,
            })?;
        }
        Ok(())
    }

    /// Whether the servers run in cluster mode. Asked once, and only where it matters.
    async fn is_cluster(&self, wire: &mut BufferedStream) -> Result<bool, OpError> {
        if let Some(known) = self.is_cluster.get() {
            return Ok(known);
        }
        let is_cluster = match exchange(wire, &["INFO", "cluster"]).await? {
            // Other errors come from servers without `INFO`, or from users who may not run it.
            Reply::Error(reason) if is_server_error(&reason) => {
                return Err(OpError::Failed(reason));
            }
            info => fields(&info)
                .get("cluster_enabled")
                .is_some_and(|on| on == "1"),
        };
        self.is_cluster.set(Some(is_cluster));
        Ok(is_cluster)
    }

    /// In a cluster, the hash tag that puts several keys into the slot of `name`; otherwise `None`.
    async fn hash_tag(&self, wire: &mut Connection, name: &str) -> Result<Option<String>, OpError> {
        let is_cluster = self.is_cluster(wire.home()).await?;
        Ok(is_cluster.then(|| format!("{{{name}}}")))
    }

    /// Executes a read-only command.
    async fn read(&self, wire: &mut Connection, args: &[&str]) -> Result<Reply, OpError> {
        let route = if self.prefers_replicas && self.is_cluster(wire.home()).await? {
            Route::Replica
        } else if self.reads_locally {
            Route::Home
        } else {
            Route::Master
        };
        wire.route(self, args, route).await
    }

    /// Executes a write command and waits for the required number of replicas.
    async fn write(&self, wire: &mut Connection, args: &[&str]) -> Result<Reply, OpError> {
        let written = wire.route(self, args, Route::Master).await?;
        if self.wait == 0 {
            return Ok(written);
        }
        // `WAIT` covers only the writes of its own connection, so it must follow any redirect.
        let (wanted, wait_ms) = (self.wait.to_string(), self.wait_ms.to_string());
        let have = exchange(wire.current(), &["WAIT", &wanted, &wait_ms]).await;
        let have = have.map_err(OpError::into_indeterminate)?;
        match have.number() {
            Some(have) if have >= i64::from(self.wait) => Ok(written),
            Some(have) => {
                let reason = format!("{have} of {wanted} replicas acknowledged the write");
                Err(OpError::Indeterminate(reason))
            }
            None => Err(OpError::Indeterminate(match into_result(have) {
                Ok(have) => format!("WAIT: {have:?}"),
                Err(error) => format!("WAIT: {error}"),
            })),
        }
    }
}

impl Protocol for Redis {
    type Connection = Connection;
    const DEFAULT_PORT: u16 = 6379;

    fn supports(model: Model) -> bool {
        !matches!(model, Model::ListAppend | Model::RwRegister | Model::Watch)
    }

    async fn handshake(
        &self,
        mut wire: BufferedStream,
        address: &Address,
    ) -> Result<Connection, OpError> {
        match self.sentinels.contains(address) {
            true => self.log_in_to_sentinel(&mut wire).await?,
            false => self.prepare(&mut wire).await?,
        }
        Ok(Connection::new(wire, address))
    }

    async fn is_open(&self, wire: &mut Connection) -> bool {
        wire.may_take_effect = false;
        wire.home().is_idle()
    }

    fn may_take_effect(&self, wire: &Connection) -> bool {
        wire.may_take_effect
    }

    fn answered_by(&self, wire: &Connection) -> Option<String> {
        self.was_redirected.get().then(|| wire.current_address())
    }

    async fn perform(
        &self,
        wire: &mut Connection,
        operation: &Operation,
    ) -> Result<Option<Value>, OpError> {
        let key = &encode_value(&operation.key);
        let text = |value: &Option<Value>| value.as_ref().map(encode_value).unwrap_or_default();
        match &operation.action {
            Action::Read => value(&self.read(wire, &["GET", key]).await?),
            Action::Write(Some(value)) => {
                let set = ["SET", key, &encode_value(value)];
                self.write(wire, &set).await.map(|_| None)
            }
            Action::Write(None) | Action::Delete if self.wait > 0 => self
                .write(wire, &["EVAL", DELETE_SCRIPT, "1", key])
                .await
                .map(|_| None),
            Action::Write(None) | Action::Delete => {
                self.write(wire, &["DEL", key]).await.map(|_| None)
            }
            Action::Cas { from, to } => {
                let cas = ["EVAL", CAS_SCRIPT, "1", key, &text(from), &text(to)];
                match number(&self.write(wire, &cas).await?)? {
                    1.. => Ok(None),
                    _ => Err(OpError::cas_mismatch()),
                }
            }
            Action::Add(element) => {
                let add = ["SADD", key, &encode_value(element)];
                self.write(wire, &add).await.map(|_| None)
            }
            Action::Remove(element) if self.wait > 0 => {
                let remove = ["EVAL", REMOVE_SCRIPT, "1", key, &encode_value(element)];
                self.write(wire, &remove).await.map(|_| None)
            }
            Action::Remove(element) => {
                let remove = ["SREM", key, &encode_value(element)];
                self.write(wire, &remove).await.map(|_| None)
            }
            Action::Elements => list(&self.read(wire, &["SMEMBERS", key]).await?),
            Action::Append(entry) | Action::Enqueue(entry) => {
                let push = ["RPUSH", key, &encode_value(entry)];
                self.write(wire, &push).await.map(|_| None)
            }
            Action::Entries => list(&self.read(wire, &["LRANGE", key, "0", "-1"]).await?),
            Action::Dequeue => value(&self.write(wire, &["LPOP", key]).await?),
            Action::Increase(by) => {
                let increase = ["INCRBY", key, &by.to_string()];
                self.write(wire, &increase).await.map(|_| None)
            }
            Action::Transfer(transfer) => bank::transfer(self, wire, *transfer).await,
            Action::Balances => bank::balances(self, wire).await,
            Action::Generate => Ok(Some(
                number(&self.write(wire, &["INCR", key]).await?)?.into(),
            )),
            Action::Acquire => {
                let key = self.hash_tag(wire, key).await?.unwrap_or(key.clone());
                let (lock, tokens) = (format!("lock-{key}"), format!("tokens-{key}"));
                let acquire = [
                    "EVAL",
                    ACQUIRE_SCRIPT,
                    "2",
                    &lock,
                    &tokens,
                    &self.owner,
                    &self.ttl_ms,
                ];
                match number(&self.write(wire, &acquire).await?)? {
                    token @ 1.. => Ok(Some(token.into())),
                    _ => Err(OpError::lock_taken()),
                }
            }
            Action::Release => {
                let key = self.hash_tag(wire, key).await?.unwrap_or(key.clone());
                let release = [
                    "EVAL",
                    CAS_SCRIPT,
                    "1",
                    &format!("lock-{key}"),
                    &self.owner,
                    "",
                ];
                match number(&self.write(wire, &release).await?)? {
                    1.. => Ok(None),
                    _ => Err(OpError::lock_not_held()),
                }
            }
            Action::Total => {
                let total = value(&self.read(wire, &["GET", key]).await?)?;
                Ok(total.or_else(|| Some(0.into())))
            }
        }
    }

    async fn transact(&self, wire: &mut Connection, steps: &[TxnStep]) -> Result<Value, OpError> {
        if steps.is_empty() {
            return Ok(Value::Array(Vec::new()));
        }
        let mut args = vec![
            "EVAL".to_owned(),
            TXN_SCRIPT.to_owned(),
            steps.len().to_string(),
        ];
        // A cluster runs a script only if all its keys are in one slot.
        let tag = self.hash_tag(wire, TXN_TAG).await?.unwrap_or_default();
        args.extend(
            steps
                .iter()
                .map(|step| tag.clone() + &encode_value(step.key())),
        );
        for step in steps {
            let (name, argument) = match step {
                TxnStep::Read(_) => ("GET", String::new()),
                TxnStep::Write(_, value) => ("SET", encode_value(value)),
                TxnStep::Increase(_, by) => ("INCRBY", by.to_string()),
                TxnStep::Append(..) => return Err(OpError::unsupported()),
            };
            args.extend([name.to_owned(), argument]);
        }
        let args: Vec<&str> = args.iter().map(String::as_str).collect();
        let is_read_only = steps.iter().all(|step| matches!(step, TxnStep::Read(_)));
        let result = match is_read_only && self.reads_locally {
            true => self.read(wire, &args).await?,
            false => self.write(wire, &args).await?,
        };
        if result.items().len() != steps.len() {
            return Err(OpError::Indeterminate(format!(
                "the response does not match the transaction's steps: {result:?}"
            )));
        }
        let results = steps
            .iter()
            .zip(result.items())
            .map(|(step, result)| match step {
                TxnStep::Read(_) => Ok(step.to_result(value(result)?)),
                _ => Ok(step.to_result(None)),
            });
        results.collect()
    }

    async fn leader_view(
        &self,
        wire: &mut Connection,
        server: &Address,
    ) -> Result<LeaderView, OpError> {
        let wire = wire.home();
        if self.sentinels.is_empty() {
            if let Some(key) = &self.leader_key
                && self.is_cluster(wire).await?
            {
                return nodes::leader_view(wire, server, key).await;
            }
            let role = call(wire, &["ROLE"]).await?;
            let [role, _, replicas, ..] = role.items() else {
                return Ok(LeaderView::default());
            };
            let leads = role.text() == Some("master");
            return Ok(LeaderView {
                me: None,
                leader: leads.then(|| server.text.clone()),
                // Of two masters, the one with replicas is the newer one.
                term: replicas.items().len() as u64,
            });
        }
        let master = master(wire).await?;
        let get = |name: &str| master.get(name).map(String::as_str);
        Ok(LeaderView {
            me: None,
            leader: match (get("ip"), get("port")) {
                (Some(ip), Some(port)) if ip.contains(':') => Some(format!("[{ip}]:{port}")),
                (Some(ip), Some(port)) => Some(format!("{ip}:{port}")),
                _ => None,
            },
            term: get("config-epoch")
                .and_then(|epoch| epoch.parse().ok())
                .unwrap_or(0),
        })
    }

    fn witnesses<'a>(&'a self, servers: &'a [Address]) -> &'a [Address] {
        match self.sentinels.is_empty() {
            true => servers,
            false => &self.sentinels,
        }
    }

    /// Checks that all replicas are connected to one master, and that every sentinel knows all servers and sentinels.
    async fn ready(&self, servers: &[Address]) -> Result<(), String> {
        let others = servers.len() - 1;
        for server in servers {
            let mut connection = self.connect(server).await?;
            let named = |reason: String| format!("{}: {reason}", server.text);
            let wire = connection.home();
            let is_cluster = self.is_cluster(wire).await;
            if is_cluster.map_err(|error| named(error.to_string()))? {
                let ready = nodes::ready(wire, servers.len()).await;
                ready.map_err(|error| named(error.to_string()))?;
                continue;
            }
            let info = info(wire).await;
            let info = info.map_err(|error| named(error.to_string()))?;
            if info.get("role").is_some_and(|role| role == "master") {
                let online = info
                    .values()
                    .filter(|value| value.contains("state=online"))
                    .count();
                if online < others {
                    return Err(named(format!("{online} of {others} replicas are online")));
                }
            } else if info
                .get("master_link_status")
                .is_none_or(|status| status != "up")
            {
                return Err(named("not connected to a master".into()));
            }
        }
        for sentinel in &self.sentinels {
            let mut connection = self.connect(sentinel).await?;
            let named = |reason: String| format!("{}: {reason}", sentinel.text);
            let master = master(connection.home()).await;
            let master = master.map_err(|error| named(error.to_string()))?;
            for (name, wanted) in [
                ("flags", "master".to_owned()),
                ("num-slaves", others.to_string()),
                (
                    "num-other-sentinels",
                    (self.sentinels.len() - 1).to_string(),
                ),
            ] {
                let has = master.get(name).map_or("unknown", String::as_str);
                if has != wanted {
                    return Err(named(format!("{name} is {has}, not {wanted}")));
                }
            }
        }
        Ok(())
    }

    async fn log_position(&self, wire: &mut Connection) -> Result<u64, OpError> {
        let info = info(wire.home()).await?;
        let offset = info
            .get("slave_repl_offset")
            .or_else(|| info.get("master_repl_offset"));
        let offset = offset.and_then(|offset| offset.parse().ok());
        offset.ok_or_else(|| OpError::Failed("the server reports no replication offset".into()))
    }
}

async fn log_in(wire: &mut BufferedStream, login: &Login) -> Result<(), OpError> {
    if !login.has_credentials() {
        return Ok(());
    }
    let mut auth = vec!["AUTH"];
    auth.extend(login.user.as_deref());
    auth.push(login.password_or(""));
    match call(wire, &auth).await {
        // The server needs no password.
        Err(OpError::Rejected(reason)) if reason.contains("password") => Ok(()),
        // The server has no ACLs, or no `AUTH` at all. Its error may repeat the arguments.
        Err(OpError::Rejected(_)) => Err(refused("the server does not support this form of AUTH")),
        response => response.map(drop),
    }
}

pub(super) async fn call(wire: &mut BufferedStream, args: &[&str]) -> Result<Reply, OpError> {
    into_result(exchange(wire, args).await?)
}

/// Sends a command and returns its reply, which may be an error.
async fn exchange(wire: &mut BufferedStream, args: &[&str]) -> Result<Reply, OpError> {
    let mut out = Vec::new();
    encode_command(&mut out, args);
    wire.send_request(&out).await?;
    reply(wire).await
}

fn value(reply: &Reply) -> Result<Option<Value>, OpError> {
    match reply {
        Reply::Nil => Ok(None),
        Reply::Text(text) => Ok(Some(decode_value(text))),
        other => Err(unexpected(other)),
    }
}

fn number(reply: &Reply) -> Result<i64, OpError> {
    reply.number().ok_or_else(|| unexpected(reply))
}

/// Error for a reply whose type does not fit the command.
fn unexpected(reply: &Reply) -> OpError {
    protocol_error("Redis", format!("{reply:?}").as_bytes())
}

fn list(reply: &Reply) -> Result<Option<Value>, OpError> {
    if let Reply::Text(_) = reply {
        return Err(unexpected(reply));
    }
    let items = reply.items().iter().map(value);
    let items: Vec<Option<Value>> = items.collect::<Result<_, _>>()?;
    Ok(Some(items.into_iter().flatten().collect()))
}

/// Fetches the fields of `INFO replication`.
async fn info(wire: &mut BufferedStream) -> Result<HashMap<String, String>, OpError> {
    Ok(fields(&call(wire, &["INFO", "replication"]).await?))
}

/// Parses lines of `name:value`.
pub(super) fn fields(info: &Reply) -> HashMap<String, String> {
    let lines = info.text().unwrap_or_default().lines();
    let pairs = lines.filter_map(|line| line.split_once(':'));
    pairs
        .map(|(name, value)| (name.into(), value.into()))
        .collect()
}

/// Fetches a sentinel's fields for the master that it monitors. The reply alternates names and values.
async fn master(wire: &mut BufferedStream) -> Result<HashMap<String, String>, OpError> {
    let masters = call(wire, &["SENTINEL", "MASTERS"]).await?;
    let master = masters.items().first();
    let master = master.ok_or_else(|| OpError::Failed("the sentinel monitors no master".into()))?;
    let pairs = master.items().as_chunks().0.iter();
    let text = |reply: &Reply| reply.text().unwrap_or_default().to_owned();
    Ok(pairs
        .map(|[name, value]| (text(name), text(value)))
        .collect())
}
