//! Blocking client for a chat server's status interface. It takes no part in the protocol.
//!
//! It queries a server's status and membership, and reads its log.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use paxosctl_faults::ServerId;
use paxosctl_faults::link::MessageKind;
use paxosctl_node::ids::{ClientId, Slot};
use paxosctl_node::io::address_text;
use paxosctl_node::value::Value;
use paxosctl_node::wire::frame::{decode, encode};
use paxosctl_node::wire::{
    ClientMessage, ClusterKey, FrameDecoder, FrameError, Hello, HelloResponse, PEER_LIMIT_BYTES,
    Role, ServerMessage, ServerStatus,
};
use serde::de::DeserializeOwned;

use crate::process::NodeHosts;
use crate::randomness::random_bytes;

/// The node name that paxosctl uses in the handshake.
const NAME: &str = "paxosctl";

/// A connection to one server.
#[derive(Debug)]
pub struct StatusClient {
    stream: TcpStream,
    decoder: FrameDecoder,
    timeout: Duration,
}

/// Error of a request to a node.
#[derive(Debug, thiserror::Error)]
pub enum ObserverError {
    #[error("cannot connect to {address}: {source}")]
    Connect {
        address: SocketAddr,
        source: io::Error,
    },
    #[error("no response within {} ms", .patience.as_millis())]
    Silent { patience: Duration },
    #[error("the connection broke: {0}")]
    Broken(#[source] io::Error),
    #[error("it closed the connection")]
    Closed,
    #[error("it rejected the connection: {0}")]
    Refused(String),
    #[error("the process at that address does not know this cluster's secret")]
    Unproven,
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("it stopped serving its log at slot {at} of {chosen}")]
    Stopped { at: Slot, chosen: Slot },
}

impl StatusClient {
    /// Connects to the server at `address`. The timeout applies to each response.
    ///
    /// # Errors
    /// Nothing listens there, or the listener is not a node of this cluster.
    pub fn connect(
        address: SocketAddr,
        key: ClusterKey,
        timeout: Duration,
    ) -> Result<StatusClient, ObserverError> {
        let stream = TcpStream::connect_timeout(&address, timeout);
        StatusClient::handshake(stream, address, key, timeout)
    }

    /// Connects to a server that may run in an isolated host.
    ///
    /// # Errors
    /// Nothing listens there, or the listener is not a node of this cluster.
    pub fn reach(
        hosts: Option<&NodeHosts>,
        server: &str,
        address: SocketAddr,
        key: ClusterKey,
        timeout: Duration,
    ) -> Result<StatusClient, ObserverError> {
        let Some(hosts) = hosts else {
            return StatusClient::connect(address, key, timeout);
        };
        let stream = hosts.connect(server, address, timeout);
        StatusClient::handshake(stream, address, key, timeout)
    }

    fn handshake(
        stream: io::Result<TcpStream>,
        address: SocketAddr,
        key: ClusterKey,
        timeout: Duration,
    ) -> Result<StatusClient, ObserverError> {
        let ready = || {
            let stream = stream?;
            stream.set_nodelay(true)?;
            stream.set_write_timeout(Some(timeout))?;
            Ok(stream)
        };
        let mut client = StatusClient {
            stream: ready().map_err(|source| ObserverError::Connect { address, source })?,
            decoder: FrameDecoder::new(),
            timeout,
        };
        let hello = Hello {
            cluster: key.id,
            node: NAME.into(),
            role: Role::Observer,
        };
        match client.introduce(key, &hello)? {
            HelloResponse::Accepted { .. } => Ok(client),
            HelloResponse::Refused { reason } => Err(ObserverError::Refused(reason)),
            HelloResponse::Proof { .. } => Err(ObserverError::Unproven),
        }
    }

    /// Sends this client's identity, once the peer has proved that it knows the cluster's secret.
    fn introduce(
        &mut self,
        key: ClusterKey,
        hello: &Hello,
    ) -> Result<HelloResponse, ObserverError> {
        let Some(secret) = key.secret else {
            self.send(hello)?;
            return self.next_message();
        };
        let nonce = random_bytes().map_err(ObserverError::Broken)?;
        let address = self.stream.peer_addr().map_err(ObserverError::Broken)?;
        self.send(&Hello::unnamed(nonce))?;
        let welcome = self.next_message()?;
        let introduction = secret.introduce(hello, nonce, &address_text(address), &welcome);
        let sent = self.send(&introduction);
        if introduction.is_none() {
            return Err(ObserverError::Unproven);
        }
        sent?;
        self.next_message()
    }

    /// Queries the server's status.
    ///
    /// # Errors
    /// The server did not respond in time.
    pub fn status(&mut self) -> Result<ServerStatus, ObserverError> {
        self.request(&ClientMessage::Status, |response| match response {
            ServerMessage::Status(status) => Some(*status),
            _ => None,
        })
    }

    /// The reason that the server does not vote; `None` if it does.
    ///
    /// # Errors
    /// The server did not respond in time, or is too old to support the query.
    pub fn standing(&mut self) -> Result<Option<String>, ObserverError> {
        self.request(&ClientMessage::Standing, |response| match response {
            ServerMessage::Standing { not_voting } => Some(not_voting),
            _ => None,
        })
    }

    /// Number of messages of each kind that the server's process has sent to each peer.
    ///
    /// # Errors
    /// The server did not respond in time, or is too old to support the query.
    pub fn sent(&mut self) -> Result<BTreeMap<(ServerId, MessageKind), u64>, ObserverError> {
        self.request(&ClientMessage::Sent, |response| match response {
            ServerMessage::Sent(sent) => Some(sent.into_iter().collect()),
            _ => None,
        })
    }

    /// A page of chosen values starting at slot `first`, and the last chosen slot.
    ///
    /// # Errors
    /// The page did not arrive in time.
    pub fn slots(&mut self, first: Slot) -> Result<(Vec<Value>, Slot), ObserverError> {
        self.request(
            &ClientMessage::Slots { from: first },
            |response| match response {
                // Skip a duplicated response to an earlier request.
                ServerMessage::Slots {
                    from,
                    values,
                    chosen,
                } if from == first => Some((values, chosen)),
                _ => None,
            },
        )
    }

    /// Reads the server's chosen values page by page, up to the last slot that was chosen at the first request.
    ///
    /// # Errors
    /// A page did not arrive in time.
    pub fn log(&mut self) -> Result<Vec<Value>, ObserverError> {
        let mut values: Vec<Value> = Vec::new();
        let mut last: Option<Slot> = None;
        loop {
            let next = Slot(values.len() as u64 + 1);
            let (page, chosen) = self.slots(next)?;
            let last = *last.get_or_insert(chosen);
            let missing = last.0 - values.len() as u64;
            if missing == 0 {
                return Ok(values);
            }
            if page.is_empty() {
                return Err(ObserverError::Stopped {
                    at: next,
                    chosen: last,
                });
            }
            let wanted = usize::try_from(missing).unwrap_or(usize::MAX);
            values.extend(page.into_iter().take(wanted));
        }
    }

    /// Performs a linearizable read of the chat's length.
    ///
    /// # Errors
    /// The server did not respond in time, as without a leader that has a quorum.
    pub fn read(&mut self) -> Result<u64, ObserverError> {
        let (client, id) = (ClientId(0), 1);
        self.request(
            &ClientMessage::Read { client, id },
            |response| match response {
                ServerMessage::ReadResult { length, .. } => Some(length),
                _ => None,
            },
        )
    }

    /// Sends a request and returns the first message that is its response.
    ///
    /// # Errors
    /// The server did not respond in time.
    pub fn request<T>(
        &mut self,
        query: &ClientMessage,
        mut extract: impl FnMut(ServerMessage) -> Option<T>,
    ) -> Result<T, ObserverError> {
        self.send(query)?;
        loop {
            if let Some(extract) = extract(self.next_message()?) {
                return Ok(extract);
            }
        }
    }

    fn send<T: serde::Serialize>(&mut self, message: &T) -> Result<(), ObserverError> {
        let mut bytes = Vec::new();
        encode(message, &mut bytes)?;
        self.stream.write_all(&bytes).map_err(ObserverError::Broken)
    }

    fn next_message<T: DeserializeOwned>(&mut self) -> Result<T, ObserverError> {
        let deadline = Instant::now() + self.timeout;
        let mut chunk = vec![0; 64 * 1024];
        loop {
            if let Some(body) = self.decoder.next_frame(PEER_LIMIT_BYTES)? {
                return Ok(decode(body)?);
            }
            let silent = ObserverError::Silent {
                patience: self.timeout,
            };
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(silent);
            }
            self.stream
                .set_read_timeout(Some(left))
                .map_err(ObserverError::Broken)?;
            match self.stream.read(&mut chunk) {
                Ok(0) => return Err(ObserverError::Closed),
                Ok(count) => self.decoder.extend(&chunk[..count]),
                Err(error) => match error.kind() {
                    io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => return Err(silent),
                    io::ErrorKind::Interrupted => {}
                    _ => return Err(ObserverError::Broken(error)),
                },
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::thread;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(10);
    const KEY: ClusterKey = ClusterKey {
        id: 7,
        secret: None,
    };

    /// A mock server for one connection: completes the handshake, then responds to each request.
    fn serve(
        welcome: HelloResponse,
        mut respond: impl FnMut(ClientMessage) -> Vec<ServerMessage> + Send + 'static,
    ) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").expect("bind");
        let address = listener.local_addr().expect("address");
        thread::spawn(move || {
            let (stream, _) = listener.accept().expect("a connection");
            let mut end = StatusClient {
                stream,
                decoder: FrameDecoder::new(),
                timeout: TIMEOUT,
            };
            let hello: Hello = end.next_message().expect("hello");
            assert_eq!((hello.cluster, hello.role), (7, Role::Observer));
            end.send(&welcome).expect("sent");
            while let Ok(query) = end.next_message() {
                for response in respond(query) {
                    end.send(&response).expect("sent");
                }
            }
        });
        address
    }

    fn accepted() -> HelloResponse {
        HelloResponse::Accepted { node: "s1".into() }
    }

    #[test]
    fn log_is_paged_up_to_the_initially_chosen_slot() {
        let address = serve(accepted(), |query| match query {
            ClientMessage::Slots { from } => {
                let page = |from: u64| ServerMessage::Slots {
                    from: Slot(from),
                    values: vec![Value::Noop; 2],
                    // The log grows while it is read.
                    chosen: Slot(4 + from),
                };
                // Each page is duplicated.
                vec![page(from.0), page(from.0)]
            }
            _ => Vec::new(),
        });
        let mut client = StatusClient::connect(address, KEY, TIMEOUT).expect("connected");
        assert_eq!(client.log().expect("read").len(), 5);
    }

    #[test]
    fn a_log_that_ends_early_is_an_error() {
        let address = serve(accepted(), |_| {
            vec![ServerMessage::Slots {
                from: Slot(1),
                values: Vec::new(),
                chosen: Slot(9),
            }]
        });
        let mut client = StatusClient::connect(address, KEY, TIMEOUT).expect("connected");
        let error = client.log().expect_err("short").to_string();
        assert_eq!(error, "it stopped serving its log at slot 1 of 9");
    }

    #[test]
    fn an_empty_log_is_a_log() {
        let address = serve(accepted(), |_| {
            vec![ServerMessage::Slots {
                from: Slot(1),
                values: Vec::new(),
                chosen: Slot(0),
            }]
        });
        let mut client = StatusClient::connect(address, KEY, TIMEOUT).expect("connected");
        assert_eq!(client.log().expect("read"), Vec::new());
    }

    #[test]
    fn refusal_is_reported() {
        let reason = "another cluster".to_owned();
        let address = serve(HelloResponse::Refused { reason }, |_| Vec::new());
        let error = StatusClient::connect(address, KEY, TIMEOUT).expect_err("refused");
        assert_eq!(
            error.to_string(),
            "it rejected the connection: another cluster"
        );
    }

    #[test]
    fn silent_node_times_out() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("bind");
        let address = listener.local_addr().expect("address");
        let timeout = Duration::from_millis(50);
        let error = StatusClient::connect(address, KEY, timeout).expect_err("silent");
        assert!(matches!(error, ObserverError::Silent { .. }), "{error}");
    }
}
