//! Client for RabbitMQ quorum queues, using AMQP 0-9-1: <https://www.rabbitmq.com/amqp-0-9-1-reference>.
//!
//! An `enqueue` succeeds when the publisher confirm arrives. A `dequeue` fetches one message and acknowledges it
//! manually. Acknowledgements are not confirmed, so the message may be redelivered after a fault. An unacknowledged
//! message must be redelivered, so a `dequeue` that ends before its acknowledgement has failed.

use std::collections::BTreeSet;

use bytes::{Buf, BufMut, Bytes};
use serde_json::Value;

use super::address::Address;
use super::creation;
use super::login::{LOGIN_REFUSED, Login, refused};
use super::operation::{Action, Model, Operation};
use super::protocol::Protocol;
use super::stream::{BufferedStream, OpError, protocol_error, take_bytes};
use super::value_codec::{decode_value, encode_value, token};

/// Class id and method id. The response to most methods has the next method id.
type Method = (u16, u16);

const START: Method = (10, 10);
const START_OK: Method = (10, 11);
const TUNE: Method = (10, 30);
const TUNE_OK: Method = (10, 31);
const OPEN: Method = (10, 40);
const CLOSE: Method = (10, 50);
const OPEN_CHANNEL: Method = (20, 10);
const CLOSE_CHANNEL: Method = (20, 40);
const CLOSE_CHANNEL_OK: Method = (20, 41);
const DECLARE: Method = (50, 10);
const PUBLISH: Method = (60, 40);
const RETURN: Method = (60, 50);
const GET: Method = (60, 70);
const GET_OK: Method = (60, 71);
const GET_EMPTY: Method = (60, 72);
const ACK: Method = (60, 80);
const NACK: Method = (60, 120);
const CONFIRM: Method = (85, 10);

/// Reply code for a wrong login or a missing permission.
const ACCESS_REFUSED: u16 = 403;

/// Frame types and the frame-end byte.
const METHOD: u8 = 1;
const HEADER: u8 = 2;
const BODY: u8 = 3;
const FRAME_END: u8 = 0xce;
/// Maximum number of body bytes per frame. Every server accepts this size.
const MAX_BODY_FRAME: usize = 4000;
const PASSIVE: u8 = 1;
const DURABLE: u8 = 2;
/// Publish flag that makes the server return unroutable messages.
const MANDATORY: u8 = 1;
/// Properties of a persistent message.
const PERSISTENT: [u8; 3] = [0x10, 0, 2];

/// The queue argument that sets the number of replicas. The default is 3, whatever the size of the cluster.
const GROUP_SIZE: &str = "x-quorum-initial-group-size";

pub struct RabbitMq {
    /// Number of server addresses that the client was given.
    pub servers: usize,
}

/// A connection with one channel.
pub struct Channel {
    wire: BufferedStream,
    /// The queues that are known to exist.
    declared: BTreeSet<String>,
    /// Whether the current operation has begun to send a message or an acknowledgement.
    has_sent_change: bool,
    /// Number of messages published on the channel, which is the delivery tag in the confirm of the last.
    published: u64,
    /// The highest delivery tag of a confirm that was read.
    confirmed: u64,
    /// The delivery tag of the last message fetched.
    fetched: Option<u64>,
}

fn short_string(text: &str) -> Vec<u8> {
    [&[text.len() as u8], text.as_bytes()].concat()
}

fn long_string(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes(), bytes].concat()
}

/// An entry of a field table; `kind` is the tag of the value's type.
fn field(name: &str, kind: u8, value: &[u8]) -> Vec<u8> {
    [&short_string(name)[..], &[kind], value].concat()
}

fn frame(kind: u8, channel: u8, payload: &[u8]) -> Vec<u8> {
    [&[kind, 0, channel], &long_string(payload)[..], &[FRAME_END]].concat()
}

fn method((class, method): Method, arguments: &[&[u8]]) -> Vec<u8> {
    let payload = [
        &class.to_be_bytes(),
        &method.to_be_bytes(),
        &arguments.concat()[..],
    ]
    .concat();
    frame(METHOD, u8::from(class != START.0), &payload)
}

impl Channel {
    fn new(wire: BufferedStream) -> Channel {
        Channel {
            wire,
            declared: BTreeSet::new(),
            has_sent_change: false,
            published: 0,
            confirmed: 0,
            fetched: None,
        }
    }

    async fn open(&mut self) -> Result<(), OpError> {
        (self.published, self.confirmed, self.fetched) = (0, 0, None);
        self.call(OPEN_CHANNEL, &[&[0]]).await?;
        self.call(CONFIRM, &[&[0]]).await
    }

    async fn read_frame(&mut self, kind: u8) -> Result<Bytes, OpError> {
        let head = self.wire.read_exact(7).await?;
        if head[0] != kind {
            return Err(protocol_error("RabbitMQ", &head));
        }
        let length = head.slice(3..).get_u32() as usize;
        Ok(self.wire.read_exact(length + 1).await?.slice(..length))
    }

    /// Reads the next method and its arguments, skipping repeated confirms.
    async fn read_method(&mut self) -> Result<(Method, Bytes), OpError> {
        loop {
            let (method, arguments) = self.read_any_method().await?;
            if method == ACK || method == NACK {
                match arguments.clone().try_get_u64()? {
                    tag if tag > self.published => {
                        return Err(protocol_error("RabbitMQ", &arguments));
                    }
                    tag if tag <= self.confirmed => continue,
                    tag => self.confirmed = tag,
                }
            }
            return Ok((method, arguments));
        }
    }

    /// Fails if the server closes the channel or the connection.
    async fn read_any_method(&mut self) -> Result<(Method, Bytes), OpError> {
        let mut payload = self.read_frame(METHOD).await?;
        let method = (payload.try_get_u16()?, payload.try_get_u16()?);
        if method == CLOSE || method == CLOSE_CHANNEL {
            let (code, length) = (payload.try_get_u16()?, payload.try_get_u8()?);
            let reason = take_bytes(&mut payload, length.into())?;
            let prefix = match code {
                ACCESS_REFUSED => LOGIN_REFUSED,
                _ => "",
            };
            return Err(OpError::Indeterminate(format!(
                "{prefix}{code} {}",
                String::from_utf8_lossy(&reason)
            )));
        }
        Ok((method, payload))
    }

    async fn expect(&mut self, wanted: Method) -> Result<Bytes, OpError> {
        match self.read_method().await? {
            (method, arguments) if method == wanted => Ok(arguments),
            (_, arguments) => Err(protocol_error("RabbitMQ", &arguments)),
        }
    }

    async fn call(&mut self, request: Method, arguments: &[&[u8]]) -> Result<(), OpError> {
        self.wire.send(&method(request, arguments)).await?;
        self.expect((request.0, request.1 + 1)).await.map(drop)
    }

    /// Returns the encoded name of a key's queue. Declares the queue with `servers` replicas on first use.
    async fn queue(&mut self, key: &str, servers: usize) -> Result<Vec<u8>, OpError> {
        let name = format!("paxosctl-{}", token(key));
        if name.len() > u8::MAX.into() {
            return Err(OpError::Rejected(
                "the key is too long for the name of a queue".into(),
            ));
        }
        let sent = short_string(&name);
        if !self.declared.contains(&name) {
            let existed = self.exists(&sent).await?;
            self.declare(&sent, servers).await?;
            if !existed {
                creation::announce(&format!("the queue {name}"));
            }
            self.declared.insert(name);
        }
        Ok(sent)
    }

    async fn exists(&mut self, queue: &[u8]) -> Result<bool, OpError> {
        let arguments: [&[u8]; 4] = [&[0, 0], queue, &[PASSIVE], &long_string(b"")];
        match self.call(DECLARE, &arguments).await {
            Err(OpError::Indeterminate(reason)) if reason.starts_with("404") => {
                self.reopen().await.map(|()| false)
            }
            found => found.map(|()| true),
        }
    }

    /// Replaces the channel after a refusal has closed it.
    async fn reopen(&mut self) -> Result<(), OpError> {
        self.wire.send(&method(CLOSE_CHANNEL_OK, &[])).await?;
        self.open().await
    }

    async fn declare(&mut self, queue: &[u8], servers: usize) -> Result<(), OpError> {
        let mut arguments = field("x-queue-type", b'S', &long_string(b"quorum"));
        // A single address may lead to a cluster of any size.
        if servers > 1 {
            arguments.extend(field(GROUP_SIZE, b'I', &(servers as u32).to_be_bytes()));
        }
        let arguments = long_string(&arguments);
        match self
            .call(DECLARE, &[&[0, 0], queue, &[DURABLE], &arguments])
            .await
        {
            // The queue exists: a client with other addresses declared it.
            Err(OpError::Indeterminate(reason))
                if reason.starts_with("406") && reason.contains(GROUP_SIZE) =>
            {
                self.reopen().await
            }
            declared => declared,
        }
    }

    async fn publish(&mut self, queue: &[u8], body: &[u8]) -> Result<(), OpError> {
        let mut out = method(PUBLISH, &[&[0, 0], &short_string(""), queue, &[MANDATORY]]);
        let mut header = Vec::new();
        header.put_u16(PUBLISH.0);
        header.put_u16(0);
        header.put_u64(body.len() as u64);
        header.put_slice(&PERSISTENT);
        out.extend(frame(HEADER, 1, &header));
        out.extend(
            body.chunks(MAX_BODY_FRAME)
                .flat_map(|chunk| frame(BODY, 1, chunk)),
        );
        self.has_sent_change = true;
        self.published += 1;
        self.wire.send(&out).await?;
        match self.read_method().await?.0 {
            ACK => Ok(()),
            RETURN => Err(OpError::Failed(
                "the message was returned as unroutable".into(),
            )),
            _ => Err(OpError::Indeterminate(
                "the message was not confirmed".into(),
            )),
        }
    }

    async fn dequeue(&mut self, queue: &[u8]) -> Result<Option<Value>, OpError> {
        self.wire
            .send(&method(GET, &[&[0, 0], queue, &[0]]))
            .await?;
        let tag = match self.read_method().await? {
            (GET_EMPTY, _) => return Ok(None),
            (GET_OK, mut arguments) => arguments.try_get_u64()?,
            (_, arguments) => return Err(protocol_error("RabbitMQ", &arguments)),
        };
        // Even a redelivery has a new tag.
        if self.fetched.replace(tag) >= Some(tag) {
            return Err(protocol_error("RabbitMQ", b"a repeated delivery tag"));
        }
        let mut header = self.read_frame(HEADER).await?;
        let (_class, length) = (header.try_get_u32()?, header.try_get_u64()? as usize);
        self.wire.check_length(length)?;
        let mut body = Vec::new();
        while body.len() < length {
            body.extend(self.read_frame(BODY).await?);
        }
        self.has_sent_change = true;
        self.wire
            .send(&method(ACK, &[&tag.to_be_bytes(), &[0]]))
            .await?;
        Ok(Some(decode_value(&body)))
    }
}

impl Protocol for RabbitMq {
    type Connection = Channel;
    const DEFAULT_PORT: u16 = 5672;

    fn supports(model: Model) -> bool {
        model == Model::Queue
    }

    async fn handshake(&self, wire: BufferedStream, _: &Address) -> Result<Channel, OpError> {
        let mut channel = Channel::new(wire);
        channel.wire.send(b"AMQP\0\0\x09\x01").await?;
        channel.expect(START).await?;
        let account = Login::from_environment().or_variables("RABBITMQ_USER", "RABBITMQ_PASSWORD");
        let (user, password) = (account.user_or("guest"), account.password_or("guest"));
        let login = long_string(format!("\0{user}\0{password}").as_bytes());
        // Without this capability the server refuses a login by closing the connection, and gives no reason.
        let capabilities = field("authentication_failure_close", b't', &[1]);
        let properties = field("capabilities", b'F', &long_string(&capabilities));
        channel
            .wire
            .send(&method(
                START_OK,
                &[
                    &long_string(&properties),
                    &short_string("PLAIN"),
                    &login,
                    &short_string("en_US"),
                ],
            ))
            .await?;
        // Accept the server's limits and disable heartbeats.
        let limits = take_bytes(&mut channel.expect(TUNE).await?, 6)?;
        channel
            .wire
            .send(&method(TUNE_OK, &[&limits, &[0, 0]]))
            .await?;
        let virtual_host = short_string(account.database.as_deref().unwrap_or("/"));
        let opened = channel.call(OPEN, &[&virtual_host, &[0, 0]]).await;
        opened.map_err(|error| match error.to_string() {
            // NOT_ALLOWED: the virtual host is missing, or the user has no access to it.
            reason if reason.starts_with("530 ") && !reason.contains("limit") => refused(reason),
            _ => error,
        })?;
        channel.open().await?;
        Ok(channel)
    }

    async fn is_open(&self, channel: &mut Channel) -> bool {
        channel.wire.is_idle()
    }

    async fn perform(
        &self,
        channel: &mut Channel,
        operation: &Operation,
    ) -> Result<Option<Value>, OpError> {
        channel.has_sent_change = false;
        let queue = channel
            .queue(&encode_value(&operation.key), self.servers)
            .await?;
        match &operation.action {
            Action::Enqueue(value) => channel
                .publish(&queue, encode_value(value).as_bytes())
                .await
                .map(|()| None),
            Action::Dequeue => channel.dequeue(&queue).await,
            _ => Err(OpError::unsupported()),
        }
    }

    fn may_take_effect(&self, channel: &Channel) -> bool {
        channel.has_sent_change
    }

    /// Checks that all servers accept connections and know the queue. The queue is declared only once all are up, so
    /// that each gets a replica.
    async fn ready(&self, servers: &[Address]) -> Result<(), String> {
        let mut channels = Vec::new();
        for server in servers {
            channels.push((server, self.connect(server).await?));
        }
        for (server, mut channel) in channels {
            let known = channel.queue(Model::Queue.name(), self.servers).await;
            known.map_err(|reason| format!("{}: {reason}", server.text))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::stream::played::{with_mock_server, with_recording_server};
    use super::*;

    fn new_channel(wire: BufferedStream) -> Channel {
        Channel::new(wire)
    }

    fn confirm(kind: Method, tag: u64) -> Vec<u8> {
        method(kind, &[&tag.to_be_bytes(), &[0]])
    }

    fn contains(bytes: &[u8], part: &[u8]) -> bool {
        bytes.windows(part.len()).any(|window| window == part)
    }

    #[test]
    fn a_dequeue_takes_effect_only_with_its_acknowledgement() {
        let header = frame(HEADER, 1, &[0, 60, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);
        let script = [method(GET_OK, &[&[0; 8]]), header, frame(BODY, 1, b"7")].concat();
        for length in 0..=script.len() {
            let outcome = with_mock_server(&script[..length], async |wire| {
                let mut channel = new_channel(wire);
                let is_taken = channel.dequeue(&short_string("q")).await.is_ok();
                (is_taken, RabbitMq { servers: 1 }.may_take_effect(&channel))
            });
            let is_whole = length == script.len();
            assert_eq!(outcome, (is_whole, is_whole), "{length} bytes");
        }
    }

    #[test]
    fn a_refused_login_is_reported_with_its_reason() {
        let refusal = method(CLOSE, &[&[1, 147], &short_string("ACCESS_REFUSED")]);
        let script = [method(START, &[]), refusal].concat();
        let address = Address::resolve("127.0.0.1", 5672).expect("an address");
        let (error, sent) = with_recording_server(&script, async |wire| {
            RabbitMq { servers: 1 }
                .handshake(wire, &address)
                .await
                .err()
        });
        assert_eq!(
            error.expect("it fails").to_string(),
            "login refused: 403 ACCESS_REFUSED"
        );
        assert!(contains(&sent, b"authentication_failure_closet\x01"));
    }

    #[test]
    fn a_queue_is_declared_on_all_servers_or_used_as_it_is() {
        let declared = |script: &[u8]| {
            with_recording_server(script, async |wire| {
                new_channel(wire)
                    .declare(&short_string("q"), 5)
                    .await
                    .is_ok()
            })
        };
        let (is_ok, sent) = declared(&method((50, 11), &[]));
        assert!(is_ok && contains(&sent, b"x-quorum-initial-group-sizeI\0\0\0\x05"));
        for (argument, is_usable) in [(GROUP_SIZE, true), ("x-queue-type", false)] {
            let reason = short_string(&format!(
                "PRECONDITION_FAILED - inequivalent arg '{argument}'"
            ));
            let script = [
                method(CLOSE_CHANNEL, &[&[1, 150], &reason]),
                method((20, 11), &[]),
                method((85, 11), &[]),
            ];
            assert_eq!(declared(&script.concat()).0, is_usable, "{argument}");
        }
    }

    #[test]
    fn only_a_confirmed_message_is_in_the_queue() {
        let published = |script: &[u8]| {
            with_mock_server(script, async |wire| {
                new_channel(wire).publish(&short_string("q"), b"1").await
            })
        };
        assert!(published(&confirm(ACK, 1)).is_ok());
        assert!(matches!(
            published(&method(RETURN, &[])),
            Err(OpError::Failed(_))
        ));
        let (nack, close) = (
            confirm(NACK, 1),
            method(CLOSE, &[&[1, 64], &short_string("forced")]),
        );
        for script in [&nack, &close, &close[..9], b"HTTP/1.1 400", b""] {
            assert!(
                matches!(published(script), Err(OpError::Indeterminate(_))),
                "{script:?}"
            );
        }
    }

    #[test]
    fn message_may_span_several_frames() {
        let header = frame(HEADER, 1, &[0, 60, 0, 0, 0, 0, 0, 0, 0, 0, 0, 3]);
        let script = [
            method(GET_OK, &[&[0; 8]]),
            header,
            frame(BODY, 1, b"12"),
            frame(BODY, 1, b"3"),
        ];
        let taken = with_mock_server(&script.concat(), async |wire| {
            new_channel(wire).dequeue(&short_string("q")).await
        });
        assert_eq!(taken.ok(), Some(Some(123.into())));
    }

    #[test]
    fn a_confirm_counts_only_for_the_message_with_its_tag() {
        let is_second_confirmed = |rest: &[Vec<u8>]| {
            let script = [confirm(ACK, 1), rest.concat()].concat();
            with_mock_server(&script, async |wire| {
                let (mut channel, queue) = (new_channel(wire), short_string("q"));
                channel.publish(&queue, b"1").await.expect("a confirm");
                channel.publish(&queue, b"2").await.is_ok()
            })
        };
        assert!(is_second_confirmed(&[confirm(NACK, 1), confirm(ACK, 2)]));
        assert!(!is_second_confirmed(&[confirm(ACK, 1), confirm(NACK, 2)]));
        assert!(!is_second_confirmed(&[confirm(ACK, 3)]));
    }

    #[test]
    fn a_repeated_response_is_not_a_second_delivery() {
        let header = frame(HEADER, 1, &[0, 60, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);
        let get_ok = method(GET_OK, &[&1_u64.to_be_bytes()]);
        let script = [get_ok, header, frame(BODY, 1, b"7")].concat().repeat(2);
        let taken = with_mock_server(&script, async |wire| {
            let (mut channel, queue) = (new_channel(wire), short_string("q"));
            let first = channel.dequeue(&queue).await.is_ok();
            (first, channel.dequeue(&queue).await.is_ok())
        });
        assert_eq!(taken, (true, false));
    }
}
