//! Client for etcd 3.4 and later, using its HTTP/JSON gRPC gateway:
//! <https://etcd.io/docs/v3.5/dev-guide/api_grpc_gateway/>.
//!
//! | model | in etcd |
//! |---|---|
//! | register | a key |
//! | set | a key for each element, below the set's key and a `/` |
//! | log, queue | a key for each entry, in the order in which they were created |
//! | counter | a key; read, then compare-and-swap on its revision |
//! | mutex | a key with a lease, created if absent; its revision is the fencing token |
//! | unique-ids | the revision of a write |
//! | bank, long-fork | keys, in one transaction |
//! | watch | keys below `watch/`, and one gRPC watch stream |

mod feed;
mod watch;
#[cfg(test)]
mod watch_tests;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};

use super::address::Address;
use super::args::Reads;
use super::bank;
use super::etcd_client::{Authenticator, EtcdClient};
use super::feed::FeedRequest;
use super::http1::HttpConnection;
use super::leaders::LeaderView;
use super::login::Login;
use super::operation::{Action, Model, Operation};
use super::protocol::Protocol;
use super::stream::{BufferedStream, OpError, protocol_error};
use super::transaction::TxnStep;
use super::value_codec::{decode_value, encode_value};

/// Key written by the readiness probe.
const READY_KEY: &str = "paxosctl-ready";
/// The only read-only method that operations use.
const RANGE: &str = "kv/range";

pub struct Etcd {
    reads: Reads,
    auth: Rc<Authenticator>,
    /// Unique client id, used as the prefix of this client's log entry keys.
    client: u64,
    entries: Cell<u64>,
    ttl: Duration,
    /// Lease ids of the locks that this client holds, by lock name.
    leases: RefCell<BTreeMap<String, String>>,
    /// The watch stream between polls, with the address of its server.
    stream: Cell<Option<(String, watch::WatchStream)>>,
}

/// Union of the fields used from all etcd responses. etcd omits values that are 0, false or empty, and encodes 64-bit
/// numbers as strings.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct EtcdResponse {
    header: Header,
    kvs: Vec<KeyValue>,
    succeeded: bool,
    /// Number of keys deleted.
    deleted: String,
    leader: String,
    /// Lease id.
    #[serde(rename = "ID")]
    id: String,
    /// Responses to the steps of a transaction.
    responses: Vec<EtcdResponse>,
    response_range: Option<Box<EtcdResponse>>,
}

#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
struct Header {
    member_id: String,
    revision: String,
    raft_term: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct KeyValue {
    key: String,
    value: String,
    mod_revision: String,
}

impl Etcd {
    /// `client` must differ from every other client's.
    pub fn new(reads: Reads, ttl: Duration, client: u64) -> Etcd {
        Etcd {
            reads,
            auth: Rc::new(Authenticator::new(Login::from_environment())),
            client,
            entries: Cell::new(0),
            ttl,
            leases: RefCell::default(),
            stream: Cell::default(),
        }
    }

    /// Runs a range request with the configured read consistency.
    async fn range(
        &self,
        client: &mut EtcdClient,
        mut range: Value,
    ) -> Result<Vec<KeyValue>, OpError> {
        range["serializable"] = (self.reads == Reads::Serializable).into();
        call(client, RANGE, &range)
            .await
            .map(|response| response.kvs)
    }

    async fn read(&self, client: &mut EtcdClient, key: &str) -> Result<Option<KeyValue>, OpError> {
        let pairs = self.range(client, json!({ "key": base64(key) })).await?;
        Ok(pairs.into_iter().next())
    }

    /// Returns the first `limit` entries of a log in order, or all entries if `limit` is 0.
    async fn entries(
        &self,
        client: &mut EtcdClient,
        log: &str,
        limit: u32,
    ) -> Result<Vec<KeyValue>, OpError> {
        let mut range = prefix_range(log);
        range["sort_target"] = "CREATE".into();
        range["sort_order"] = "ASCEND".into();
        range["limit"] = limit.into();
        self.range(client, range).await
    }

    async fn append(
        &self,
        client: &mut EtcdClient,
        log: &str,
        entry: &Value,
    ) -> Result<(), OpError> {
        let number = self.entries.replace(self.entries.get() + 1);
        let key = format!("{log}{:016x}-{number}", self.client);
        let put = json!({ "key": base64(&key), "value": base64(&encode_value(entry)) });
        call(client, "kv/put", &put).await.map(drop)
    }

    /// Removes and returns the first entry. Retries with the next entry if another client removes it first.
    async fn dequeue(
        &self,
        client: &mut EtcdClient,
        queue: &str,
    ) -> Result<Option<Value>, OpError> {
        loop {
            let first = self.entries(client, queue, 1).await?.into_iter().next();
            let Some(first) = first else {
                return Ok(None);
            };
            let delete = json!({ "request_delete_range": { "key": first.key } });
            if if_unchanged(client, &first.key, &first.mod_revision, delete).await? {
                return value(&first).map(Some);
            }
        }
    }

    /// Acquires a lock and returns its fencing token.
    async fn acquire(&self, client: &mut EtcdClient, lock: String) -> Result<Value, OpError> {
        let grant = json!({ "TTL": self.ttl.as_millis().div_ceil(1000) as u64 });
        let lease = call(client, "lease/grant", &grant)
            .await
            .map_err(OpError::into_definite)?
            .id;
        let mut txn = cas(
            &base64(&format!("lock-{lock}")),
            None,
            Some(&self.client.into()),
        );
        txn["success"][0]["request_put"]["lease"] = lease.as_str().into();
        let response = call(client, "kv/txn", &txn).await?;
        if !response.succeeded {
            // Revoke the unused lease: otherwise leases pile up and those of held locks expire late. If revoking fails,
            // the lease expires.
            return Err(match revoke(client, &lease).await {
                Ok(()) | Err(OpError::Refused(_) | OpError::Rejected(_)) => OpError::lock_taken(),
                Err(error) => error.into_definite(),
            });
        }
        self.leases.borrow_mut().insert(lock, lease);
        Ok(decode_value(response.header.revision.as_bytes()))
    }

    /// Adds to a counter by compare-and-swap. A conflicting attempt has no effect and is retried.
    async fn increase(&self, client: &mut EtcdClient, key: &str, by: i64) -> Result<(), OpError> {
        loop {
            let now = self.read(client, key).await?.unwrap_or_default();
            let sum = total(&now)?.checked_add(by);
            let sum = sum.ok_or_else(|| OpError::Rejected("the counter would overflow".into()))?;
            let (key, value) = (base64(key), base64(&sum.to_string()));
            let put = json!({ "request_put": { "key": key, "value": value } });
            if if_unchanged(client, &key, &now.mod_revision, put).await? {
                return Ok(());
            }
        }
    }
}

impl Protocol for Etcd {
    type Connection = EtcdClient;
    const DEFAULT_PORT: u16 = 2379;

    fn supports(model: Model) -> bool {
        !matches!(model, Model::ListAppend | Model::RwRegister)
    }

    async fn handshake(
        &self,
        wire: BufferedStream,
        address: &Address,
    ) -> Result<EtcdClient, OpError> {
        Ok(EtcdClient {
            address: address.clone(),
            http: HttpConnection::new(wire, address),
            auth: self.auth.clone(),
        })
    }

    async fn is_open(&self, client: &mut EtcdClient) -> bool {
        client.http.is_open()
    }

    async fn perform(
        &self,
        client: &mut EtcdClient,
        operation: &Operation,
    ) -> Result<Option<Value>, OpError> {
        let key = encode_value(&operation.key);
        let folder = || key.replace('%', "%25").replace('/', "%2F") + "/";
        match &operation.action {
            Action::Read => match self.read(client, &key).await? {
                Some(pair) => value(&pair).map(Some),
                None => Ok(None),
            },
            Action::Write(Some(value)) => {
                let put = json!({ "key": base64(&key), "value": base64(&encode_value(value)) });
                call(client, "kv/put", &put).await.map(|_| None)
            }
            Action::Write(None) | Action::Delete => {
                let delete = json!({ "key": base64(&key) });
                call(client, "kv/deleterange", &delete).await.map(|_| None)
            }
            Action::Cas { from, to } => {
                let txn = cas(&base64(&key), from.as_ref(), to.as_ref());
                match call(client, "kv/txn", &txn).await?.succeeded {
                    true => Ok(None),
                    false => Err(OpError::cas_mismatch()),
                }
            }
            Action::Add(element) => {
                let put = json!({ "key": base64(&(folder() + &encode_value(element))) });
                call(client, "kv/put", &put).await.map(|_| None)
            }
            Action::Remove(element) => {
                let delete = json!({ "key": base64(&(folder() + &encode_value(element))) });
                call(client, "kv/deleterange", &delete).await.map(|_| None)
            }
            Action::Elements => {
                let folder = folder();
                let mut range = prefix_range(&folder);
                range["keys_only"] = true.into();
                let pairs = self.range(client, range).await?;
                let element = |pair: &KeyValue| {
                    let key = bytes(&pair.key)?;
                    Ok(decode_value(key.get(folder.len()..).unwrap_or_default()))
                };
                pairs
                    .iter()
                    .map(element)
                    .collect::<Result<Value, _>>()
                    .map(Some)
            }
            Action::Append(entry) | Action::Enqueue(entry) => {
                self.append(client, &folder(), entry).await.map(|()| None)
            }
            Action::Entries => {
                let pairs = self.entries(client, &folder(), 0).await?;
                pairs
                    .iter()
                    .map(value)
                    .collect::<Result<Value, _>>()
                    .map(Some)
            }
            Action::Dequeue => self.dequeue(client, &folder()).await,
            Action::Increase(by) => self.increase(client, &key, *by).await.map(|()| None),
            Action::Transfer(transfer) => bank::transfer(self, client, *transfer).await,
            Action::Balances => bank::balances(self, client).await,
            Action::Acquire => self.acquire(client, key).await.map(Some),
            Action::Release => {
                let lease = self.leases.borrow_mut().remove(&key);
                revoke(client, &lease.ok_or_else(OpError::lock_not_held)?)
                    .await
                    .map(|()| None)
            }
            Action::Generate => {
                let response = call(client, "kv/put", &json!({ "key": base64(&key) })).await?;
                Ok(Some(decode_value(response.header.revision.as_bytes())))
            }
            Action::Total => {
                let now = self.read(client, &key).await?.unwrap_or_default();
                total(&now).map(|total| Some(total.into()))
            }
        }
    }

    async fn feed(&self, client: &mut EtcdClient, request: &FeedRequest) -> Result<Value, OpError> {
        match request {
            FeedRequest::Send(key, value) => feed::send(client, key, value.as_ref()).await,
            FeedRequest::Poll(poll) => self.poll(client, poll).await,
            FeedRequest::Read => self.snapshot(client).await,
        }
    }

    /// Keys to be increased are read first; the transaction commits only if they are unchanged.
    async fn transact(&self, client: &mut EtcdClient, steps: &[TxnStep]) -> Result<Value, OpError> {
        let (mut compare, mut success) = (Vec::new(), Vec::new());
        for step in steps {
            let name = encode_value(step.key());
            let key = base64(&name);
            let put = |value: &Value| json!({ "request_put": { "key": key, "value": base64(&encode_value(value)) } });
            let serializable = self.reads == Reads::Serializable;
            success.push(match step {
                TxnStep::Read(_) => {
                    json!({ "request_range": { "key": key, "serializable": serializable } })
                }
                TxnStep::Write(_, value) => put(value),
                TxnStep::Increase(_, by) => {
                    let now = self
                        .read(client, &name)
                        .await
                        .map_err(OpError::into_definite)?
                        .unwrap_or_default();
                    compare.push(unchanged(&key, &now.mod_revision));
                    put(&total(&now)?.saturating_add(*by).into())
                }
                TxnStep::Append(..) => return Err(OpError::unsupported()),
            });
        }
        let response = call(
            client,
            "kv/txn",
            &json!({ "compare": compare, "success": success }),
        )
        .await?;
        if !response.succeeded {
            return Err(OpError::Aborted(
                "conflict with a concurrent transaction".into(),
            ));
        }
        let results = steps.iter().enumerate().map(|(index, step)| {
            let response = response
                .responses
                .get(index)
                .ok_or_else(|| protocol_error("etcd", b"too few steps"))?;
            let found = response
                .response_range
                .as_ref()
                .and_then(|range| range.kvs.first());
            Ok(step.to_result(found.map(value).transpose()?))
        });
        results.collect()
    }

    async fn leader_view(
        &self,
        client: &mut EtcdClient,
        _: &Address,
    ) -> Result<LeaderView, OpError> {
        let response = call(client, "maintenance/status", &json!({})).await?;
        Ok(LeaderView {
            me: Some(response.header.member_id),
            leader: Some(response.leader).filter(|leader| !leader.is_empty() && leader != "0"),
            term: response.header.raft_term.parse().unwrap_or(0),
        })
    }

    async fn ready(&self, servers: &[Address]) -> Result<(), String> {
        for server in servers {
            let mut client = self.connect(server).await?;
            let put = json!({ "key": base64(READY_KEY) });
            let put = call(&mut client, "kv/put", &put).await;
            put.map_err(|error| format!("{}: {error}", server.text))?;
        }
        Ok(())
    }

    async fn log_position(&self, client: &mut EtcdClient) -> Result<u64, OpError> {
        let response = call(client, "maintenance/status", &json!({})).await?;
        Ok(response.header.revision.parse().unwrap_or(0))
    }
}

async fn call(
    client: &mut EtcdClient,
    method: &str,
    body: &Value,
) -> Result<EtcdResponse, OpError> {
    let body = client
        .call(method, body)
        .await
        .map_err(|error| match method {
            RANGE => error.into_definite(),
            _ => error,
        })?;
    // Absent fields have defaults, so without its header any JSON object would pass for a failed comparison.
    let is_whole = |response: &EtcdResponse| {
        !method.starts_with("kv/") || response.header != Header::default()
    };
    let response = serde_json::from_slice(&body).ok().filter(is_whole);
    response.ok_or_else(|| protocol_error("etcd", &body))
}

/// Range of all keys with the prefix `folder`, which ends with a slash.
fn prefix_range(folder: &str) -> Value {
    // `0` follows `/` in ASCII.
    let end = folder.strip_suffix('/').unwrap_or(folder).to_owned() + "0";
    json!({ "key": base64(folder), "range_end": base64(&end) })
}

fn cas(key: &str, from: Option<&Value>, to: Option<&Value>) -> Value {
    let compare = match from {
        Some(from) => {
            json!({ "key": key, "target": "VALUE", "value": base64(&encode_value(from)) })
        }
        None => json!({ "key": key, "target": "CREATE", "create_revision": 0 }),
    };
    let change = match to {
        Some(to) => json!({ "request_put": { "key": key, "value": base64(&encode_value(to)) } }),
        None => json!({ "request_delete_range": { "key": key } }),
    };
    json!({ "compare": [compare], "success": [change] })
}

/// Applies `change` if the key is unmodified since `revision`. An empty revision requires the key to be absent.
async fn if_unchanged(
    client: &mut EtcdClient,
    key: &str,
    revision: &str,
    change: Value,
) -> Result<bool, OpError> {
    let txn = json!({ "compare": [unchanged(key, revision)], "success": [change] });
    call(client, "kv/txn", &txn)
        .await
        .map(|response| response.succeeded)
}

fn unchanged(key: &str, revision: &str) -> Value {
    let revision = if revision.is_empty() { "0" } else { revision };
    json!({ "key": key, "target": "MOD", "mod_revision": revision })
}

async fn revoke(client: &mut EtcdClient, lease: &str) -> Result<(), OpError> {
    call(client, "lease/revoke", &json!({ "ID": lease }))
        .await
        .map(drop)
}

fn base64(text: &str) -> String {
    STANDARD.encode(text)
}

fn bytes(text: &str) -> Result<Vec<u8>, OpError> {
    STANDARD
        .decode(text)
        .map_err(|_| protocol_error("etcd", text.as_bytes()))
}

fn value(pair: &KeyValue) -> Result<Value, OpError> {
    bytes(&pair.value).map(|bytes| decode_value(&bytes))
}

/// Value of a counter, or 0 if its key is absent.
fn total(pair: &KeyValue) -> Result<i64, OpError> {
    match value(pair)? {
        _ if pair.value.is_empty() => Ok(0),
        Value::Number(number) if number.is_i64() => Ok(number.as_i64().unwrap_or_default()),
        other => Err(OpError::Rejected(format!("`{other}` is not a counter"))),
    }
}

#[cfg(test)]
mod tests {
    use super::super::etcd_client::classify_error;
    use super::super::http1::HttpResponse;
    use super::*;

    fn classify(status: u16, body: &str) -> OpError {
        classify_error(&HttpResponse {
            status,
            location: None,
            body: body.to_owned().into(),
        })
    }

    #[test]
    fn error_is_definite_only_if_etcd_knows_the_outcome() {
        for late in [
            "etcdserver: request timed out",
            "etcdserver: request timed out, possibly due to previous leader failure",
            "etcdserver: leader changed",
            "etcdserver: no leader",
            "transport is closing",
        ] {
            let late = json!({ "error": late, "message": late, "code": 14 }).to_string();
            assert!(
                matches!(classify(503, &late), OpError::Indeterminate(_)),
                "{late}"
            );
        }
        // A put that exceeds the quota is applied and then reported as an error.
        let full = r#"{"message":"etcdserver: mvcc: database space exceeded","code":8}"#;
        assert!(matches!(classify(429, full), OpError::Indeterminate(_)));
        let busy = r#"{"message":"etcdserver: too many requests","code":8}"#;
        assert!(matches!(classify(429, busy), OpError::Failed(_)));
        let large = r#"{"message":"etcdserver: request is too large","code":3}"#;
        assert!(matches!(classify(400, large), OpError::Rejected(_)));
        assert!(
            matches!(classify(502, "<html>"), OpError::Indeterminate(reason) if reason == "HTTP status 502")
        );
    }

    #[test]
    fn prefix_range_covers_keys_with_the_prefix() {
        assert_eq!(
            prefix_range("a%2Fb/"),
            json!({"key": base64("a%2Fb/"), "range_end": base64("a%2Fb0")})
        );
    }
}
