//! Minimal client for the NATS wire protocol: <https://docs.nats.io/reference/reference-protocols/nats-protocol>.

use std::collections::HashSet;

use bytes::Bytes;
use serde::Deserialize;
use serde_json::json;

use super::address::Address;
use super::login::{LOGIN_REFUSED, Login, TLS_REFUSED};
use super::stream::{BufferedStream, OpError, protocol_error};
use super::tls;

/// Id of the subscription for responses. Delivery subscriptions have the following ids.
const RESPONSES_SID: u64 = 1;
/// Prefix of the reply subject of a message that a consumer delivers.
const ACK_PREFIX: &str = "$JS.ACK.";

/// A connection with separate subscriptions for responses and deliveries.
pub struct NatsClient {
    wire: BufferedStream,
    pub server: ServerInfo,
    /// Prefix of this connection's reply subjects. Unique per connection.
    inbox: String,
    last_request_id: u64,
    /// Subject of the delivery subscription.
    subscription: Option<String>,
    /// Id of the latest delivery subscription. Messages for earlier ones are dropped.
    last_sid: u64,
    /// Reply subjects of the messages fetched on this connection. A redelivery has a new one.
    fetched: HashSet<String>,
    /// Whether the current operation is a dequeue that has not sent its acknowledgement.
    pub is_fetching: bool,
}

/// The server's `INFO` message.
#[derive(Debug, Deserialize)]
pub struct ServerInfo {
    #[serde(rename = "server_name")]
    pub name: String,
    #[serde(default)]
    pub cluster: Option<String>,
    max_payload: usize,
    #[serde(default)]
    tls_required: bool,
    #[serde(default)]
    tls_available: bool,
}

#[derive(Debug)]
pub struct NatsMessage {
    /// Id of the request that this message responds to; `None` for a delivery.
    pub request_id: Option<u64>,
    /// Whether the message arrived on the delivery subscription.
    pub is_subscribed: bool,
    subject: String,
    /// Reply subject, used to acknowledge the message.
    pub reply: String,
    /// Status of a response without payload: 503 for no responders, 404 for no messages.
    pub status: Option<u16>,
    pub headers: Bytes,
    pub payload: Bytes,
}

impl NatsMessage {
    /// If a consumer delivered this message from `subject`, the number of that delivery, counted from 1.
    pub fn delivery_number(&self, subject: &str) -> Option<u64> {
        let tokens: Vec<&str> = self.reply.strip_prefix(ACK_PREFIX)?.split('.').collect();
        // `STREAM.CONSUMER.DELIVERED.STREAM_SEQ.CONSUMER_SEQ.TIME.PENDING`; the longer form begins with `DOMAIN.ACCOUNT`.
        let number = tokens.get(if tokens.len() < 9 { 4 } else { 6 })?;
        number.parse().ok().filter(|_| self.subject == subject)
    }
}

impl NatsClient {
    /// Performs the handshake and subscribes to responses. `name` must be unique per connection.
    pub async fn handshake(
        mut wire: BufferedStream,
        address: &Address,
        name: &str,
        login: &Login,
    ) -> Result<NatsClient, OpError> {
        let info = wire.read_line().await?;
        let server = info.strip_prefix(b"INFO ");
        let server = server.and_then(|info| serde_json::from_slice(info).ok());
        let mut client = NatsClient {
            wire,
            server: server.ok_or_else(|| protocol_error("NATS", &info))?,
            inbox: format!("_INBOX.{name}."),
            last_request_id: 0,
            subscription: None,
            last_sid: RESPONSES_SID,
            fetched: HashSet::new(),
            is_fetching: false,
        };
        client.negotiate_tls(address).await?;
        let mut connect = json!({
            "verbose": false, "pedantic": false, "name": "paxosctl", "lang": "rust",
            "version": env!("CARGO_PKG_VERSION"), "protocol": 1, "headers": true,
            "no_responders": true,
        });
        if let Some(user) = login.user.as_deref() {
            connect["user"] = user.into();
            connect["pass"] = login.password_or("").into();
        } else if let Some(token) = login.password.as_deref() {
            connect["auth_token"] = token.into();
        }
        let inbox = &client.inbox;
        let hello = format!("CONNECT {connect}\r\nSUB {inbox}* {RESPONSES_SID}\r\nPING\r\n");
        client.wire.send(hello.as_bytes()).await?;
        while client.read_line().await? != b"PONG"[..] {}
        Ok(client)
    }

    /// Upgrades to TLS after the server's `INFO`, if this process is configured for it.
    async fn negotiate_tls(&mut self, address: &Address) -> Result<(), OpError> {
        let reason = match (tls::configured(), self.server.tls_required) {
            (None, false) => return Ok(()),
            (None, true) => "the server requires TLS; set `tls`",
            (Some(_), false) if !self.server.tls_available => "the server has TLS turned off",
            (Some(config), _) => return Ok(self.wire.start_tls(config, address).await?),
        };
        Err(OpError::Failed(format!("{TLS_REFUSED}{reason}")))
    }

    /// Whether the connection is still usable. Also responds to the server's periodic pings.
    pub async fn is_open(&mut self) -> bool {
        while !self.wire.is_idle() {
            if self.read_next().await.is_err() {
                return false;
            }
        }
        true
    }

    /// Sends one request and waits for its response.
    ///
    /// # Errors
    /// There are no responders, or no response arrived.
    pub async fn call(
        &mut self,
        subject: &str,
        headers: &str,
        payload: &[u8],
    ) -> Result<Bytes, OpError> {
        let mut out = Vec::new();
        let number = self.encode_request(&mut out, subject, headers, payload)?;
        self.send(&out).await?;
        loop {
            let message = self.message().await?;
            if message.request_id == Some(number) {
                return match message.status {
                    // No responders: the server did not deliver the request to anyone.
                    Some(503) => Err(OpError::Failed(format!("no responders for {subject}"))),
                    Some(status) => Err(OpError::Indeterminate(format!("status {status}"))),
                    None => Ok(message.payload),
                };
            }
        }
    }

    /// Requests the next message of `subject` from the pull consumer at `consumer`. Returns `None` if it has none.
    pub async fn fetch(
        &mut self,
        consumer: &str,
        subject: &str,
    ) -> Result<Option<NatsMessage>, OpError> {
        let mut out = Vec::new();
        let number =
            self.encode_request(&mut out, consumer, "", br#"{"batch":1,"no_wait":true}"#)?;
        self.send(&out).await?;
        loop {
            let message = self.message().await?;
            if message.request_id == Some(number) {
                let refusal = || protocol_error("NATS", &message.payload);
                return message.status.map(|_| None).ok_or_else(refusal);
            }
            // A delivery has the subject under which it was published, and so does not name the request.
            if !message.is_subscribed
                && message.delivery_number(subject).is_some()
                && self.fetched.insert(message.reply.clone())
            {
                return Ok(Some(message));
            }
        }
    }

    /// Appends a request to `out` and returns its id. Each line of `headers` must end with CRLF.
    pub fn encode_request(
        &mut self,
        out: &mut Vec<u8>,
        subject: &str,
        headers: &str,
        payload: &[u8],
    ) -> Result<u64, OpError> {
        if payload.len() > self.server.max_payload {
            let max_payload = self.server.max_payload;
            return Err(OpError::Rejected(format!(
                "the payload exceeds the server's limit of {max_payload} bytes"
            )));
        }
        self.last_request_id += 1;
        let (inbox, number, length) = (&self.inbox, self.last_request_id, payload.len());
        let begin = match headers {
            "" => format!("PUB {subject} {inbox}{number} {length}\r\n"),
            _ => {
                let headers = format!("NATS/1.0\r\n{headers}\r\n");
                let (begin, all) = (headers.len(), headers.len() + length);
                format!("HPUB {subject} {inbox}{number} {begin} {all}\r\n{headers}")
            }
        };
        out.extend_from_slice(begin.as_bytes());
        out.extend_from_slice(payload);
        out.extend_from_slice(b"\r\n");
        Ok(number)
    }

    pub async fn send(&mut self, out: &[u8]) -> Result<(), OpError> {
        self.wire.send(out).await
    }

    /// Subscribes to a new delivery subject for a consumer and returns it. JetStream delivers only to subscriptions of
    /// the exact subject.
    pub fn subscribe_deliveries(&mut self, out: &mut Vec<u8>) -> String {
        self.last_request_id += 1;
        let subject = format!("{}d.{}", self.inbox, self.last_request_id);
        self.subscribe(out, &subject);
        subject
    }

    /// Subscribes to `subject` for deliveries, replacing the previous subscription.
    pub fn subscribe(&mut self, out: &mut Vec<u8>, subject: &str) {
        if self.subscription.as_deref() != Some(subject) {
            if self.subscription.replace(subject.to_owned()).is_some() {
                out.extend_from_slice(format!("UNSUB {}\r\n", self.last_sid).as_bytes());
            }
            self.last_sid += 1;
            out.extend_from_slice(format!("SUB {subject} {}\r\n", self.last_sid).as_bytes());
        }
    }

    /// Ends the delivery subscription.
    pub async fn unsubscribe(&mut self) -> Result<(), OpError> {
        self.subscription = None;
        self.send(format!("UNSUB {}\r\n", self.last_sid).as_bytes())
            .await
    }

    /// Reads the next response or delivery.
    pub async fn message(&mut self) -> Result<NatsMessage, OpError> {
        loop {
            if let Some(message) = self.read_next().await? {
                return Ok(message);
            }
        }
    }

    /// Reads the next protocol operation. Returns `None` if it is not a message.
    async fn read_next(&mut self) -> Result<Option<NatsMessage>, OpError> {
        let line = self.read_line().await?;
        match line.starts_with(b"MSG ") || line.starts_with(b"HMSG ") {
            true => self.read_message(&line).await,
            false => Ok(None),
        }
    }

    /// Reads the message announced by `MSG subject sid [reply] length`, or by `HMSG`, which has the header length
    /// before the total length. Returns `None` if it belongs to an earlier subscription.
    async fn read_message(&mut self, line: &Bytes) -> Result<Option<NatsMessage>, OpError> {
        let malformed = || protocol_error("NATS", line);
        let text = std::str::from_utf8(line).map_err(|_| malformed())?;
        let mut fields: Vec<&str> = text.split_ascii_whitespace().collect();
        let mut number = || fields.pop().and_then(|field| field.parse::<usize>().ok());
        let length = number().ok_or_else(malformed)?;
        let begin = match line[0] {
            b'H' => number()
                .filter(|begin| *begin <= length)
                .ok_or_else(malformed)?,
            _ => 0,
        };
        let mut payload = self.wire.read_exact(length).await?;
        self.wire.read_exact(2).await?;
        let headers = payload.split_to(begin);
        let status = std::str::from_utf8(&headers).ok();
        let status = status.and_then(|headers| headers.strip_prefix("NATS/1.0 ")?.get(..3));
        let subject = fields.get(1).copied().unwrap_or_default();
        let sid = fields.get(2).and_then(|sid| sid.parse().ok());
        let sid: u64 = sid.ok_or_else(malformed)?;
        if sid != RESPONSES_SID && sid != self.last_sid {
            return Ok(None);
        }
        Ok(Some(NatsMessage {
            is_subscribed: sid != RESPONSES_SID,
            subject: subject.to_owned(),
            request_id: subject
                .strip_prefix(&self.inbox)
                .and_then(|number| number.parse().ok()),
            reply: fields.get(3).copied().unwrap_or_default().to_owned(),
            status: status.and_then(|status| status.parse().ok()),
            headers,
            payload,
        }))
    }

    /// Reads the next control line, and responds if it is a `PING`.
    async fn read_line(&mut self) -> Result<Bytes, OpError> {
        let line = self.wire.read_line().await?;
        if line == b"PING"[..] {
            // A request may be in flight.
            let sent = self.wire.send(b"PONG\r\n").await;
            sent.map_err(OpError::into_indeterminate)?;
        }
        let Some(reason) = line.strip_prefix(b"-ERR ") else {
            return Ok(line);
        };
        let reason = String::from_utf8_lossy(reason);
        let denials = ["'Authorization Violation", "'Permissions Violation"];
        // The error is asynchronous, so it may concern another request than the latest.
        Err(OpError::Indeterminate(
            match denials.iter().any(|denial| reason.starts_with(denial)) {
                true => format!("{LOGIN_REFUSED}{reason}"),
                false => reason.into_owned(),
            },
        ))
    }
}
