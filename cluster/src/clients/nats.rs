//! Client for NATS JetStream: <https://docs.nats.io/reference/reference-protocols/nats_api_reference>.
//!
//! | model | in JetStream |
//! |---|---|
//! | register | a key of the bucket `paxosctl`: `nats kv get paxosctl x` |
//! | log | messages of one subject, all read back in their order |
//! | set | the same |
//! | queue | a work-queue stream, which deletes acknowledged messages |
//! | unique-ids | the stream sequence number of a message |

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::address::Address;
use super::creation;
use super::leaders::LeaderView;
use super::login::Login;
use super::nats_client::NatsClient;
use super::operation::{Action, Model, Operation};
use super::protocol::Protocol;
use super::stream::{BufferedStream, OpError, protocol_error};
use super::value_codec::{decode_value, encode_value, token};

/// The same environment variables as in the `nats` CLI.
pub(super) const USER_ENV: &str = "NATS_USER";
pub(super) const PASSWORD_ENV: &str = "NATS_PASSWORD";
/// Up to this many messages are fetched individually, which needs only the stream's leader. Beyond that a consumer is
/// used, which takes 50 ms to create and is then five times as fast.
const MAX_DIRECT_GETS: u64 = 1000;
/// Timeout for the leader to confirm that the stream exists.
const STREAM_INFO_TIMEOUT: Duration = Duration::from_secs(1);
/// Time after which an unacknowledged message is redelivered, in nanoseconds.
const ACK_WAIT_NS: u64 = 5_000_000_000;
/// The header by which a stream discards a second copy of a publish. Without it, JetStream promises only at-least-once delivery:
/// around an election, a server can route one publish to two leaders.
const MESSAGE_ID: &str = "Nats-Msg-Id";
const DUPLICATE_WINDOW: Duration = Duration::from_secs(3600);
const NO_LEADER: &str = "the stream has no leader";
/// JetStream error codes.
const NO_MESSAGE: u64 = 10037;
const WRONG_LAST_SEQUENCE: u64 = 10071;
/// A message with the same id, or for the same key, is not committed yet. It may be a copy of this one.
const IN_FLIGHT: [u64; 2] = [10158, 10164];
const NO_STREAM: u64 = 10059;

pub struct Nats {
    model: Model,
    replicas: Option<u32>,
    max_age: Option<Duration>,
    login: Login,
    /// Unique client id.
    client: u64,
    connections: Cell<u64>,
    publishes: Cell<u64>,
    /// Whether the stream is known to exist.
    stream_exists: Cell<bool>,
    /// Queues whose durable consumer has been created.
    consumers: RefCell<BTreeSet<String>>,
}

/// Union of the fields used from all JetStream responses.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct JetStreamResponse {
    error: Option<JetStreamError>,
    state: StreamState,
    cluster: Option<ClusterInfo>,
    message: Option<StoredMessage>,
    /// Sequence number of a published message.
    seq: u64,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct JetStreamError {
    code: u16,
    err_code: u64,
    description: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct StreamState {
    first_seq: u64,
    last_seq: u64,
    subjects: BTreeMap<String, u64>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ClusterInfo {
    leader: String,
    replicas: Vec<Replica>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Replica {
    name: String,
    /// Number of entries by which the replica lags.
    lag: u64,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct StoredMessage {
    subject: String,
    seq: u64,
    data: String,
    hdrs: String,
}

/// The value and the headers of a message.
type Entry = (Value, Bytes);

impl Nats {
    /// `client` must differ from every other client's.
    pub fn new(
        model: Model,
        replicas: Option<u32>,
        max_age: Option<Duration>,
        client: u64,
    ) -> Nats {
        Nats {
            model,
            replicas,
            max_age,
            login: Login::from_environment().or_variables(USER_ENV, PASSWORD_ENV),
            client,
            connections: Cell::new(0),
            publishes: Cell::new(0),
            stream_exists: Cell::new(false),
            consumers: RefCell::default(),
        }
    }

    fn stream(&self) -> &'static str {
        match self.model {
            Model::Register => "KV_paxosctl",
            Model::Set => "paxosctl_set",
            Model::Queue => "paxosctl_queue",
            // The log and unique-ids models. No other is supported.
            _ => "paxosctl_log",
        }
    }

    /// Subject for the messages of a key; `*` matches every key.
    fn subject(&self, key: &str) -> String {
        match self.model {
            Model::Register => format!("$KV.paxosctl.{key}"),
            _ => format!("{}.{key}", self.stream()),
        }
    }

    /// Creates the stream if it does not exist.
    async fn ensure_stream(&self, client: &mut NatsClient) -> Result<(), OpError> {
        let found = self.info(client, "").await;
        if !matches!(&found, Err(OpError::Rejected(reason)) if reason.contains(&NO_STREAM.to_string()))
        {
            return found.map(drop);
        }
        let replicas = client.server.cluster.as_ref().map_or(1, |_| 3);
        let window = self
            .max_age
            .filter(|it| !it.is_zero())
            .map_or(DUPLICATE_WINDOW, |it| it.min(DUPLICATE_WINDOW));
        let mut stream = json!({
            "name": self.stream(), "subjects": [self.subject("*")], "storage": "file",
            "num_replicas": self.replicas.unwrap_or(replicas),
            "max_age": self.max_age.unwrap_or_default().as_nanos() as u64,
            "duplicate_window": window.as_nanos() as u64,
        });
        match self.model {
            // These settings make a stream a key-value bucket.
            Model::Register => {
                stream["max_msgs_per_subject"] = 1.into();
                stream["allow_rollup_hdrs"] = true.into();
                stream["deny_delete"] = true.into();
                stream["discard"] = "new".into();
            }
            Model::Queue => stream["retention"] = "workqueue".into(),
            _ => {}
        }
        let created = api(client, "STREAM.CREATE", self.stream(), &stream).await?;
        // The request also succeeds for an existing stream that one server did not know yet.
        if created.state.last_seq == 0 {
            creation::announce(&format!("the stream {}", self.stream()));
        }
        Ok(())
    }

    /// Fetches the stream's state, including the message count of `subject`.
    async fn info(
        &self,
        client: &mut NatsClient,
        subject: &str,
    ) -> Result<JetStreamResponse, OpError> {
        let filter = json!({ "subjects_filter": subject });
        let response = api(client, "STREAM.INFO", self.stream(), &filter).await?;
        match &response.cluster {
            // Without a leader any replica responds, however stale it is.
            Some(cluster) if cluster.leader.is_empty() => Err(OpError::Failed(NO_LEADER.into())),
            _ => Ok(response),
        }
    }

    async fn get(
        &self,
        client: &mut NatsClient,
        subject: &str,
    ) -> Result<Option<StoredMessage>, OpError> {
        let last = json!({ "last_by_subj": subject });
        stored_message(api(client, "STREAM.MSG.GET", self.stream(), &last).await)
    }

    /// Publishes a value, and returns its sequence number. If `after` is given, it must be that of the subject's last message.
    async fn publish(
        &self,
        client: &mut NatsClient,
        subject: &str,
        after: Option<u64>,
        value: Option<&Value>,
    ) -> Result<u64, OpError> {
        let number = self.publishes.replace(self.publishes.get() + 1);
        let mut headers = format!("{MESSAGE_ID}: {:x}.{number}\r\n", self.client);
        if value.is_none() {
            headers += "KV-Operation: DEL\r\n";
        }
        if let Some(after) = after {
            headers += &format!("Nats-Expected-Last-Subject-Sequence: {after}\r\n");
        }
        let value = value.map(encode_value).unwrap_or_default();
        let payload = client.call(subject, &headers, value.as_bytes()).await?;
        match parse_response(&payload) {
            Ok(response) if response.seq == 0 => Err(OpError::Indeterminate(
                "a copy of the message is not committed yet".into(),
            )),
            Err(OpError::Aborted(reason) | OpError::Rejected(reason))
                if may_succeed_elsewhere(&payload, after) =>
            {
                Err(OpError::Indeterminate(reason))
            }
            response => Ok(response?.seq),
        }
    }

    /// Fetches all messages published to `subject`, in order.
    async fn entries(&self, client: &mut NatsClient, subject: &str) -> Result<Vec<Entry>, OpError> {
        let state = self.info(client, subject).await?.state;
        match state.subjects.get(subject) {
            None => Ok(Vec::new()),
            Some(_) if state.last_seq - state.first_seq < MAX_DIRECT_GETS => {
                self.fetch_by_sequence(client, subject, state.first_seq..=state.last_seq)
                    .await
            }
            Some(&count) => self.fetch_by_consumer(client, subject, count).await,
        }
    }

    async fn fetch_by_sequence(
        &self,
        client: &mut NatsClient,
        subject: &str,
        sequences: std::ops::RangeInclusive<u64>,
    ) -> Result<Vec<Entry>, OpError> {
        let get = format!("$JS.API.STREAM.MSG.GET.{}", self.stream());
        let mut out = Vec::new();
        let (mut pending, mut found) = (BTreeSet::new(), BTreeMap::new());
        for seq in sequences {
            let seq = json!({ "seq": seq }).to_string();
            pending.insert(client.encode_request(&mut out, &get, "", seq.as_bytes())?);
        }
        client.send(&out).await?;
        while !pending.is_empty() {
            let message = client.message().await?;
            if let Some(number) = message.request_id.filter(|number| pending.remove(number)) {
                found.insert(number, stored_message(parse_response(&message.payload))?);
            }
        }
        let entries = found.into_values().flatten();
        let entries = entries.filter(|entry| entry.subject == subject);
        entries
            .map(|entry| Ok((data(&entry)?, entry.hdrs.into())))
            .collect()
    }

    async fn fetch_by_consumer(
        &self,
        client: &mut NatsClient,
        subject: &str,
        count: u64,
    ) -> Result<Vec<Entry>, OpError> {
        let stream = self.stream();
        let mut out = Vec::new();
        let consumer = json!({ "stream_name": stream, "config": {
            "deliver_subject": client.subscribe_deliveries(&mut out), "filter_subject": subject,
            "deliver_policy": "all", "ack_policy": "none", "replay_policy": "instant",
            "mem_storage": true, "num_replicas": 1, "inactive_threshold": ACK_WAIT_NS,
        }});
        let create = format!("$JS.API.CONSUMER.CREATE.{stream}");
        let number =
            client.encode_request(&mut out, &create, "", consumer.to_string().as_bytes())?;
        client.send(&out).await?;
        let mut entries = BTreeMap::new();
        while (entries.len() as u64) < count {
            let message = client.message().await?;
            let position = message.delivery_number(subject);
            if message.request_id == Some(number) {
                parse_response(&message.payload)?;
            } else if let Some(at) = position.filter(|at| message.is_subscribed && *at <= count) {
                entries.insert(at, (decode_value(&message.payload), message.headers));
            }
        }
        client.unsubscribe().await?;
        Ok(entries.into_values().collect())
    }

    /// Fetches the first entry and acknowledges it, which removes it.
    async fn dequeue(&self, client: &mut NatsClient, key: &str) -> Result<Option<Value>, OpError> {
        let (stream, subject) = (self.stream(), self.subject(key));
        if !self.consumers.borrow().contains(key) {
            let consumer = json!({ "stream_name": stream, "config": {
                "durable_name": key, "filter_subject": subject, "ack_policy": "explicit",
                "ack_wait": ACK_WAIT_NS,
            }});
            let method = format!("CONSUMER.DURABLE.CREATE.{stream}");
            api(client, &method, key, &consumer).await?;
            self.consumers.borrow_mut().insert(key.to_owned());
        }
        let next = format!("$JS.API.CONSUMER.MSG.NEXT.{stream}.{key}");
        if let Some(message) = client.fetch(&next, &subject).await? {
            client.is_fetching = false;
            client.call(&message.reply, "", b"+ACK").await?;
            return Ok(Some(decode_value(&message.payload)));
        }
        // Other clients may have fetched messages that they never acknowledge.
        match self
            .info(client, &subject)
            .await?
            .state
            .subjects
            .get(&subject)
        {
            None => Ok(None),
            Some(count) => Err(OpError::Refused(format!(
                "no message is available, but {count} are delivered and unacknowledged"
            ))),
        }
    }
}

impl Protocol for Nats {
    type Connection = NatsClient;
    const DEFAULT_PORT: u16 = 4222;
    const NEGOTIATES_TLS: bool = true;

    fn supports(model: Model) -> bool {
        matches!(
            model,
            Model::Register | Model::Set | Model::Log | Model::Queue | Model::UniqueIds
        )
    }

    async fn handshake(
        &self,
        wire: BufferedStream,
        address: &Address,
    ) -> Result<NatsClient, OpError> {
        let number = self.connections.replace(self.connections.get() + 1);
        let name = format!("{:016x}-{number}", self.client);
        let mut client = NatsClient::handshake(wire, address, &name, &self.login).await?;
        if !self.stream_exists.get() {
            // A stream without a leader may not respond at all.
            let stream_exists = timeout(STREAM_INFO_TIMEOUT, self.ensure_stream(&mut client)).await;
            let late = |_| OpError::Failed(NO_LEADER.into());
            stream_exists.map_err(late)??;
            self.stream_exists.set(true);
        }
        Ok(client)
    }

    async fn is_open(&self, client: &mut NatsClient) -> bool {
        client.is_open().await
    }

    async fn perform(
        &self,
        client: &mut NatsClient,
        operation: &Operation,
    ) -> Result<Option<Value>, OpError> {
        let key = token(&encode_value(&operation.key));
        let subject = self.subject(&key);
        client.is_fetching = operation.action == Action::Dequeue;
        match &operation.action {
            Action::Read => match self.get(client, &subject).await? {
                Some(found) => value(&found),
                None => Ok(None),
            },
            Action::Write(value) => self
                .publish(client, &subject, None, value.as_ref())
                .await
                .map(|_| None),
            Action::Delete => self
                .publish(client, &subject, None, None)
                .await
                .map(|_| None),
            Action::Remove(_) => Err(OpError::unsupported()),
            Action::Cas { from, to } => {
                let now = self.get(client, &subject).await?.unwrap_or_default();
                match value(&now)?.as_ref().map(encode_value) == from.as_ref().map(encode_value) {
                    true => self
                        .publish(client, &subject, Some(now.seq), to.as_ref())
                        .await
                        .map(|_| None),
                    false => Err(OpError::cas_mismatch()),
                }
            }
            Action::Add(value) | Action::Append(value) | Action::Enqueue(value) => self
                .publish(client, &subject, None, Some(value))
                .await
                .map(|_| None),
            Action::Elements => Ok(Some(elements(self.entries(client, &subject).await?))),
            Action::Entries => {
                let entries = self.entries(client, &subject).await?;
                Ok(Some(entries.into_iter().map(|(value, _)| value).collect()))
            }
            Action::Dequeue => self.dequeue(client, &key).await,
            Action::Generate => Ok(Some(
                self.publish(client, &subject, None, Some(&"id".into()))
                    .await?
                    .into(),
            )),
            _ => Err(OpError::unsupported()),
        }
    }

    /// A message that was fetched and not acknowledged is delivered again.
    fn may_take_effect(&self, client: &NatsClient) -> bool {
        !client.is_fetching
    }

    async fn leader_view(
        &self,
        client: &mut NatsClient,
        _: &Address,
    ) -> Result<LeaderView, OpError> {
        let me = client.server.name.clone();
        let stream = self.stream();
        let mut out = Vec::new();
        // `STREAM.INFO` gets no response without a leader, so also subscribe to the leader-elected advisory.
        client.subscribe(
            &mut out,
            &format!("$JS.EVENT.ADVISORY.STREAM.LEADER_ELECTED.{stream}"),
        );
        let info = format!("$JS.API.STREAM.INFO.{stream}");
        let number = client.encode_request(&mut out, &info, "", b"")?;
        client.send(&out).await?;
        let mut message = client.message().await?;
        while message.request_id.is_some_and(|id| id != number) {
            message = client.message().await?;
        }
        let leader = match message.request_id {
            None => serde_json::from_slice(&message.payload)
                .ok()
                .map(|ClusterInfo { leader, .. }| leader),
            Some(_) => match parse_response(&message.payload)?.cluster {
                Some(cluster) => Some(cluster.leader),
                None => Some(me.clone()),
            },
        };
        let leader = leader.filter(|leader| !leader.is_empty());
        Ok(LeaderView {
            me: Some(me),
            leader,
            term: 0,
        })
    }

    /// Checks that every server knows the stream, creating it if necessary.
    async fn ready(&self, servers: &[Address]) -> Result<(), String> {
        for server in servers {
            self.stream_exists.set(false);
            self.connect(server).await?;
        }
        Ok(())
    }

    async fn log_position(&self, client: &mut NatsClient) -> Result<u64, OpError> {
        let response = self.info(client, "").await?;
        let replicas = response.cluster.unwrap_or_default().replicas;
        let me = replicas
            .iter()
            .find(|replica| replica.name == client.server.name);
        let lag = me.map_or(0, |replica| replica.lag);
        Ok(response.state.last_seq.saturating_sub(lag))
    }
}

async fn api(
    client: &mut NatsClient,
    method: &str,
    target: &str,
    body: &Value,
) -> Result<JetStreamResponse, OpError> {
    let subject = format!("$JS.API.{method}.{target}");
    parse_response(
        &client
            .call(&subject, "", body.to_string().as_bytes())
            .await?,
    )
}

fn parse_response(payload: &Bytes) -> Result<JetStreamResponse, OpError> {
    let response: JetStreamResponse =
        serde_json::from_slice(payload).map_err(|_| protocol_error("NATS", payload))?;
    match response.error {
        None => Ok(response),
        Some(JetStreamError {
            code,
            err_code,
            description,
        }) => {
            let reason = format!("{description} ({err_code})");
            Err(match code {
                // Timeout.
                408 => OpError::Indeterminate(reason),
                400..=499 if err_code == WRONG_LAST_SEQUENCE => OpError::Aborted(reason),
                400..=499 => OpError::Rejected(reason),
                // The leader could not store the message, but other replicas may have.
                _ => OpError::Indeterminate(reason),
            })
        }
    }
}

/// The message in a response to `STREAM.MSG.GET`; `None` if the stream has no such message.
fn stored_message(
    response: Result<JetStreamResponse, OpError>,
) -> Result<Option<StoredMessage>, OpError> {
    match response {
        Err(OpError::Rejected(reason)) if reason.contains(&NO_MESSAGE.to_string()) => Ok(None),
        response => Ok(response?.message),
    }
}

/// Whether another leader may accept its copy of a rejected publish. A deposed leader rejects a `cas` from its stale state.
fn may_succeed_elsewhere(payload: &Bytes, expected: Option<u64>) -> bool {
    let Ok(JetStreamResponse {
        error: Some(error), ..
    }) = serde_json::from_slice(payload)
    else {
        return false;
    };
    let last = error
        .description
        .rsplit(' ')
        .next()
        .and_then(|it| it.parse().ok());
    IN_FLIGHT.contains(&error.err_code)
        || (error.err_code == WRONG_LAST_SEQUENCE && last <= expected)
}

/// The elements of a set. Repeated `add`s of an element count once; a message that the stream duplicated is kept twice.
fn elements(entries: Vec<Entry>) -> Value {
    let (mut values, mut messages) = (BTreeSet::new(), BTreeSet::new());
    let retained = entries.into_iter().filter(|(value, headers)| {
        let is_duplicate = !messages.insert((encode_value(value), headers.clone()));
        values.insert(encode_value(value)) || is_duplicate
    });
    retained.map(|(value, _)| value).collect()
}

/// Value of a key in the bucket; `None` if it is deleted or absent.
fn value(found: &StoredMessage) -> Result<Option<Value>, OpError> {
    let headers = STANDARD.decode(&found.hdrs).unwrap_or_default();
    let removed = String::from_utf8_lossy(&headers).contains("KV-Operation");
    match removed || found.seq == 0 {
        true => Ok(None),
        false => data(found).map(Some),
    }
}

fn data(found: &StoredMessage) -> Result<Value, OpError> {
    let data = STANDARD.decode(&found.data);
    let data = data.map_err(|_| protocol_error("NATS", found.data.as_bytes()))?;
    Ok(decode_value(&data))
}

#[cfg(test)]
#[path = "nats_tests.rs"]
mod tests;
