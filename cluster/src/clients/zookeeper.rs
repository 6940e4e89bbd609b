//! Client for ZooKeeper: <https://zookeeper.apache.org/doc/current/zookeeperProgrammers.html>.
//!
//! | model | in ZooKeeper |
//! |---|---|
//! | register, counter | a znode, `/register-x`; read, then compare-and-set on its version |
//! | log, queue | a sequential child per element, with the element encoded in its name |
//! | set | likewise, but every child has the number 0, so that an element has only one child |
//! | mutex | an ephemeral znode; the zxid that created it is the fencing token |
//! | unique-ids | the name of a sequential child |
//!
//! Reads are served locally by one server and may be stale.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE;
use bytes::Bytes;
use serde_json::Value;

use super::address::Address;
use super::leaders::LeaderView;
use super::login::Login;
use super::operation::{Action, Model, Operation};
use super::protocol::Protocol;
use super::stream::{BufferedStream, OpError, protocol_error};
use super::value_codec::{decode_value, encode_value, token};
use super::zookeeper_client::{ANY_VERSION, CreateMode, IdleSessions, Znode, ZooKeeperClient};

/// Requested timeout of sessions that hold no locks. The server may grant less.
const SESSION_TIMEOUT: Duration = Duration::from_secs(40);
/// Number of digits in the suffix of a sequential znode.
const SEQUENCE_DIGITS: usize = 10;

pub struct ZooKeeper {
    model: Model,
    ttl: Duration,
    idle: IdleSessions,
    login: Login,
}

impl ZooKeeper {
    pub fn new(model: Model, ttl: Duration) -> ZooKeeper {
        ZooKeeper {
            model,
            ttl,
            idle: IdleSessions::default(),
            login: Login::from_environment(),
        }
    }
}

impl Protocol for ZooKeeper {
    type Connection = ZooKeeperClient;
    const DEFAULT_PORT: u16 = 2181;

    fn supports(model: Model) -> bool {
        !matches!(
            model,
            Model::ListAppend | Model::RwRegister | Model::Bank | Model::LongFork | Model::Watch
        )
    }

    async fn handshake(
        &self,
        mut wire: BufferedStream,
        address: &Address,
    ) -> Result<ZooKeeperClient, OpError> {
        let (idle, timeout) = match self.model {
            // Never resume a session: it could hold a lock forever without its client knowing.
            Model::Mutex => (IdleSessions::default(), self.ttl),
            _ => (self.idle.clone(), SESSION_TIMEOUT),
        };
        let mut client = loop {
            match ZooKeeperClient::handshake(wire, idle.clone(), timeout).await? {
                Some(client) => break client,
                None => wire = BufferedStream::connect(address).await?,
            }
        };
        // The lock would expire while its holder relies on it.
        if self.model == Model::Mutex && client.timeout.as_millis() < self.ttl.as_millis() {
            return Err(OpError::Failed(format!(
                "a ttl of {:?} is refused: the server grants {:?} (maxSessionTimeout)",
                self.ttl, client.timeout
            )));
        }
        if self.login.has_credentials() {
            client.authenticate(&self.login).await?;
        }
        Ok(client)
    }

    async fn is_open(&self, client: &mut ZooKeeperClient) -> bool {
        client.is_open().await
    }

    fn session(&self, client: &ZooKeeperClient) -> Option<i64> {
        Some(client.session.id)
    }

    async fn perform(
        &self,
        client: &mut ZooKeeperClient,
        operation: &Operation,
    ) -> Result<Option<Value>, OpError> {
        let path = &format!(
            "/{}-{}",
            self.model.name(),
            token(&encode_value(&operation.key))
        );
        let text = |value: &Option<Value>| value.as_ref().map(encode_value).unwrap_or_default();
        match &operation.action {
            Action::Read => return Ok(value(&client.get(path).await?)),
            Action::Total => return Ok(value(&client.get(path).await?).or(Some(0.into()))),
            Action::Write(new) => {
                let new = text(new);
                while !client.set(path, &new, ANY_VERSION).await?
                    && !compare_and_set(client, path, None, &new).await?
                {}
            }
            Action::Cas { from, to } => {
                let now = client.get(path).await.map_err(OpError::into_definite)?;
                if text(&value(&now)) != text(from)
                    || !compare_and_set(client, path, now, &text(to)).await?
                {
                    return Err(OpError::cas_mismatch());
                }
            }
            Action::Increase(by) => loop {
                let now = client.get(path).await.map_err(OpError::into_definite)?;
                let sum = value(&now).map_or(Some(*by), |held| held.as_i64()?.checked_add(*by));
                let sum = sum.ok_or_else(|| {
                    OpError::Rejected("the value is not a counter, or would overflow".into())
                })?;
                if compare_and_set(client, path, now, &sum.to_string()).await? {
                    break;
                }
            },
            // The znode stays: a new one would repeat the versions on which `cas` relies.
            Action::Delete => {
                client.set(path, "", ANY_VERSION).await?;
            }
            Action::Remove(element) => {
                let name = URL_SAFE.encode(encode_value(element));
                client.delete(&element_path(path, &name)).await?;
            }
            Action::Add(new) => {
                add_element(client, path, &URL_SAFE.encode(encode_value(new))).await?
            }
            Action::Append(new) | Action::Enqueue(new) => {
                add_child(client, path, &URL_SAFE.encode(encode_value(new))).await?;
            }
            Action::Generate => return Ok(Some(decode_value(&add_child(client, path, "").await?))),
            Action::Elements | Action::Entries => {
                let children = sorted_children(client, path).await?;
                return children
                    .iter()
                    .map(|name| element(name))
                    .collect::<Result<_, _>>()
                    .map(Some);
            }
            Action::Dequeue => return dequeue(client, path).await,
            Action::Acquire => {
                client
                    .create(path, "", CreateMode::Ephemeral)
                    .await?
                    .ok_or_else(OpError::lock_taken)?;
                // The lock has been created, so no error of this read is a definite failure.
                let lock = owned_node(client, path).await;
                let lock = lock.map_err(OpError::into_indeterminate)?;
                let lock = lock
                    .ok_or_else(|| OpError::Indeterminate("the lock expired immediately".into()))?;
                return Ok(Some(lock.created.into()));
            }
            Action::Release => {
                if owned_node(client, path).await?.is_none() || !client.delete(path).await? {
                    return Err(OpError::lock_not_held());
                }
            }
            Action::Transfer(_) | Action::Balances => return Err(OpError::unsupported()),
        }
        Ok(None)
    }

    async fn leader_view(
        &self,
        _: &mut ZooKeeperClient,
        server: &Address,
    ) -> Result<LeaderView, OpError> {
        // The four-letter command `srvr` needs its own connection.
        let mut wire = BufferedStream::connect(server).await?;
        wire.send(b"srvr").await?;
        let output = wire.read_to_end().await?;
        let output = String::from_utf8_lossy(&output);
        let field = |prefix| output.lines().find_map(|line| line.strip_prefix(prefix));
        let leads = matches!(field("Mode: "), Some("leader" | "standalone"));
        let zxid = field("Zxid: 0x").and_then(|zxid| u64::from_str_radix(zxid, 16).ok());
        Ok(LeaderView {
            me: None,
            leader: leads.then(|| server.text.clone()),
            term: zxid.unwrap_or(0) >> 32,
        })
    }

    /// Checks that every server can sync with a leader.
    async fn ready(&self, servers: &[Address]) -> Result<(), String> {
        for server in servers {
            let synced = self.connect(server).await?.sync().await;
            synced.map_err(|error| format!("{}: {error}", server.text))?;
        }
        Ok(())
    }

    async fn log_position(&self, client: &mut ZooKeeperClient) -> Result<u64, OpError> {
        client.get("/").await?;
        Ok(client.session.zxid as u64)
    }
}

/// Decodes a znode's data. An empty znode holds no value.
fn value(node: &Option<Znode>) -> Option<Value> {
    let data = &node.as_ref()?.data;
    (!data.is_empty()).then(|| decode_value(data))
}

/// Writes `new` if the znode is unchanged since it was read as `found`. Returns whether it was written.
async fn compare_and_set(
    client: &mut ZooKeeperClient,
    path: &str,
    found: Option<Znode>,
    new: &str,
) -> Result<bool, OpError> {
    match found {
        Some(node) => client.set(path, new, node.version).await,
        None => Ok(client
            .create(path, new, CreateMode::Persistent)
            .await?
            .is_some()),
    }
}

/// Returns the znode if this session owns it.
async fn owned_node(client: &mut ZooKeeperClient, path: &str) -> Result<Option<Znode>, OpError> {
    Ok(client
        .get(path)
        .await?
        .filter(|node| node.owner == client.session.id))
}

/// Creates a sequential child, and its parent if necessary. Returns the child's path.
async fn add_child(
    client: &mut ZooKeeperClient,
    parent: &str,
    name: &str,
) -> Result<Bytes, OpError> {
    loop {
        if let Some(path) = client
            .create(&format!("{parent}/{name}"), "", CreateMode::Sequential)
            .await?
        {
            return Ok(path);
        }
        compare_and_set(client, parent, None, "")
            .await
            .map_err(OpError::into_definite)?;
    }
}

/// Adds an element to a set, unless it is there.
async fn add_element(client: &mut ZooKeeperClient, set: &str, name: &str) -> Result<(), OpError> {
    let path = element_path(set, name);
    if client
        .create(&path, "", CreateMode::Persistent)
        .await?
        .is_none()
    {
        // The child exists, or its parent does not. Once the parent exists, only the former is left.
        compare_and_set(client, set, None, "")
            .await
            .map_err(OpError::into_definite)?;
        client.create(&path, "", CreateMode::Persistent).await?;
    }
    Ok(())
}

fn element_path(set: &str, name: &str) -> String {
    format!("{set}/{name}{:0SEQUENCE_DIGITS$}", 0)
}

async fn sorted_children(
    client: &mut ZooKeeperClient,
    parent: &str,
) -> Result<Vec<Bytes>, OpError> {
    let mut names = client
        .children(parent)
        .await
        .map_err(OpError::into_definite)?;
    names.sort_unstable_by(|one, other| {
        one.last_chunk::<SEQUENCE_DIGITS>().cmp(&other.last_chunk())
    });
    Ok(names)
}

fn element(name: &[u8]) -> Result<Value, OpError> {
    let bytes = URL_SAFE.decode(&name[..name.len().saturating_sub(SEQUENCE_DIGITS)]);
    Ok(decode_value(
        &bytes.map_err(|_| protocol_error("ZooKeeper", name))?,
    ))
}

/// Removes and returns the first element, retrying if another client removes it first.
async fn dequeue(client: &mut ZooKeeperClient, queue: &str) -> Result<Option<Value>, OpError> {
    client.sync().await.map_err(OpError::into_definite)?;
    loop {
        let names = sorted_children(client, queue).await?;
        let Some(first) = names.first() else {
            return Ok(None);
        };
        if client
            .delete(&format!("{queue}/{}", String::from_utf8_lossy(first)))
            .await?
        {
            return element(first).map(Some);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::stream::played::with_mock_server;
    use super::*;

    #[test]
    fn a_lock_is_not_taken_in_a_session_shorter_than_its_ttl() {
        let grants_40s = [20, 0, 40_000, 0, 77, 0].map(i32::to_be_bytes).concat();
        let address = Address::resolve("127.0.0.1", 2181).expect("an address");
        let refusal = |model, seconds| {
            let zookeeper = ZooKeeper::new(model, Duration::from_secs(seconds));
            let greet = async |wire| zookeeper.handshake(wire, &address).await.err();
            with_mock_server(&grants_40s, greet).map(|error| error.to_string())
        };
        assert_eq!(
            refusal(Model::Mutex, 60).as_deref(),
            Some("a ttl of 60s is refused: the server grants 40s (maxSessionTimeout)")
        );
        assert_eq!(refusal(Model::Mutex, 40), None);
        assert_eq!(refusal(Model::Register, 60), None);
    }
}
