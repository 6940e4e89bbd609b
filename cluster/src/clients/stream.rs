//! A buffered TCP connection to a server, with optional TLS, and the classification of operation errors.

use std::io;
use std::os::fd::{AsFd, BorrowedFd};

use bytes::{Bytes, BytesMut};
use paxosctl_engine::workload::FailureClass;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::address::Address;
use super::login::is_refusal;
use super::operation::Action;
use super::tls::{self, TlsConfig, TlsSession};

/// Maximum response size, in bytes. A system under test may send anything.
pub const MAX_RESPONSE_BYTES: usize = 128 << 20;
/// Maximum length of a protocol line, in bytes.
const MAX_LINE_BYTES: usize = 16 << 20;
/// Buffer capacity reserved for reads, in bytes.
const READ_RESERVE_BYTES: usize = 8 << 10;

/// Reason that an operation failed or is indeterminate. Only an indeterminate operation may take effect.
#[derive(Debug, thiserror::Error)]
pub enum OpError {
    /// The stored data does not allow the operation: for example, a `cas` did not match.
    #[error("{0}")]
    Refused(String),
    /// The operation conflicted with another one, and was rolled back.
    #[error("{0}")]
    Aborted(String),
    /// The request is invalid or unsupported, but the server is healthy.
    #[error("{0}")]
    Rejected(String),
    /// The server or the connection is unusable.
    #[error("{0}")]
    Failed(String),
    /// No connection could be opened.
    #[error("{0}")]
    Unreached(String),
    /// A failure of a system whose error codes the client does not know. It has a class only if the system declares one.
    #[error("{reason}")]
    Relayed {
        reason: String,
        class: Option<FailureClass>,
        keeps_connection: bool,
    },
    /// The operation was sent and may have taken effect, or may do so later.
    #[error("{0}")]
    Indeterminate(String),
}

impl OpError {
    /// The class of a definite failure, if it is known.
    pub fn class(&self) -> Option<FailureClass> {
        match self {
            OpError::Refused(_) => Some(FailureClass::Refused),
            OpError::Aborted(_) => Some(FailureClass::Aborted),
            OpError::Rejected(_) | OpError::Failed(_) => Some(FailureClass::Error),
            OpError::Unreached(_) => Some(FailureClass::Unreached),
            OpError::Relayed { class, .. } => *class,
            OpError::Indeterminate(_) => None,
        }
    }

    /// Whether the connection may carry the next operation.
    pub fn keeps_connection(&self) -> bool {
        match self {
            OpError::Refused(_) | OpError::Aborted(_) | OpError::Rejected(_) => true,
            OpError::Failed(_) | OpError::Unreached(_) | OpError::Indeterminate(_) => false,
            OpError::Relayed {
                keeps_connection, ..
            } => *keeps_connection,
        }
    }

    /// Error for a response that the user's `failed` matcher accepts. The matcher does not tell why the operation failed.
    pub fn matched_failure(action: &Action, reason: String) -> OpError {
        OpError::unclassified(reason, matches!(action, Action::Cas { .. }))
    }

    /// Error for a definite failure whose class only its text can tell.
    pub fn unclassified(reason: String, keeps_connection: bool) -> OpError {
        OpError::Relayed {
            reason,
            class: None,
            keeps_connection,
        }
    }

    /// Error for a `cas` that found another value.
    pub fn cas_mismatch() -> OpError {
        OpError::Refused("cas mismatch: the current value differs".into())
    }

    /// Error for acquiring a lock that another client holds.
    pub fn lock_taken() -> OpError {
        OpError::Refused("another client holds the lock".into())
    }

    /// Error for releasing a lock that has expired or was never held.
    pub fn lock_not_held() -> OpError {
        OpError::Refused("this client does not hold the lock".into())
    }

    /// Error for an operation of a model that the protocol does not support.
    pub fn unsupported() -> OpError {
        OpError::Rejected("the operation is not supported by this client".into())
    }

    /// Turns an indeterminate error into a definite failure, for operations that cannot have taken effect.
    pub fn into_definite(self) -> OpError {
        match self {
            OpError::Indeterminate(reason) => OpError::Failed(reason),
            known => known,
        }
    }

    /// Makes any error indeterminate, for a step that follows a request that may have taken effect.
    pub fn into_indeterminate(self) -> OpError {
        OpError::Indeterminate(self.to_string())
    }
}

/// An I/O error is indeterminate by default, since the request may have been sent.
impl From<io::Error> for OpError {
    fn from(error: io::Error) -> OpError {
        OpError::Indeterminate(match error.kind() {
            io::ErrorKind::UnexpectedEof => "the connection closed without a response".into(),
            _ if is_refusal(&error.to_string()) => error.to_string(),
            _ => format!("no answer: {error}"),
        })
    }
}

impl From<bytes::TryGetError> for OpError {
    fn from(_: bytes::TryGetError) -> OpError {
        OpError::Indeterminate("the response is truncated".into())
    }
}

/// Splits off the next `requested` bytes of a response.
pub fn take_bytes(response: &mut Bytes, requested: usize) -> Result<Bytes, OpError> {
    match response.len() {
        available if available < requested => Err(bytes::TryGetError {
            requested,
            available,
        }
        .into()),
        _ => Ok(response.split_to(requested)),
    }
}

/// The first `limit` bytes of a response. The ellipsis lets a password that was cut be recognized and masked.
pub(super) fn excerpt(bytes: &[u8], limit: usize) -> String {
    let text = String::from_utf8_lossy(&bytes[..bytes.len().min(limit)]);
    format!("{text}{}", if bytes.len() > limit { "…" } else { "" })
}

/// Error for a response that violates the protocol.
pub fn protocol_error(protocol: &str, bytes: &[u8]) -> OpError {
    let prefix = excerpt(bytes, 80);
    OpError::Indeterminate(format!("invalid response from {protocol}: {prefix}"))
}

/// A TCP connection with a read buffer.
#[derive(Debug)]
pub struct BufferedStream {
    stream: TcpStream,
    tls: Option<Box<TlsSession>>,
    pub buffer: BytesMut,
    has_sent_request: bool,
}

impl BufferedStream {
    /// Connects, with TLS if this process is configured for it.
    ///
    /// # Errors
    /// The server refuses the connection or is unreachable, or the TLS handshake fails.
    pub async fn connect(address: &Address) -> io::Result<BufferedStream> {
        let mut wire = BufferedStream::connect_plain(address).await?;
        if let Some(config) = tls::configured() {
            wire.start_tls(config, address).await?;
        }
        Ok(wire)
    }

    /// Connects without TLS, for protocols that negotiate it in-band.
    ///
    /// # Errors
    /// The server refuses the connection or is unreachable.
    pub async fn connect_plain(address: &Address) -> io::Result<BufferedStream> {
        let stream = TcpStream::connect(&address.look_up()?[..]).await?;
        stream.set_nodelay(true)?;
        Ok(BufferedStream {
            stream,
            tls: None,
            buffer: BytesMut::new(),
            has_sent_request: false,
        })
    }

    /// Performs the TLS handshake. All later traffic is encrypted.
    pub async fn start_tls(&mut self, config: &TlsConfig, address: &Address) -> io::Result<()> {
        // Unread plaintext must not pass for data that arrived under TLS.
        if !self.buffer.is_empty() {
            return Err(io::Error::other("unexpected data before the TLS handshake"));
        }
        let (socket, buffer) = (&mut self.stream, &mut self.buffer);
        let session = TlsSession::handshake(config, address.host(), socket, buffer).await?;
        self.tls = Some(Box::new(session));
        Ok(())
    }

    /// Sends all bytes. On plain TCP, an error before the first byte is written is a definite failure. Under TLS every
    /// error is indeterminate, because the TLS layer has accepted the bytes.
    ///
    /// # Errors
    /// The connection is closed.
    pub async fn send(&mut self, bytes: &[u8]) -> Result<(), OpError> {
        if let Some(tls) = &mut self.tls {
            let Err(error) = tls.send(&mut self.stream, bytes).await else {
                return Ok(());
            };
            // A server that rejects the client certificate sends an alert before it closes the connection.
            let alert = tls.try_receive(&self.stream, &mut self.buffer).err();
            let alert = alert.filter(|alert| alert.kind() == io::ErrorKind::Other);
            return Err(alert.unwrap_or(error).into());
        }
        let mut sent = 0;
        while sent < bytes.len() {
            match self.stream.write(&bytes[sent..]).await {
                Ok(written) if written > 0 => sent += written,
                _ if sent == 0 => {
                    let reason = "the connection was closed before the operation was sent";
                    return Err(OpError::Failed(reason.into()));
                }
                _ => {
                    let reason = "the connection closed while the operation was being sent";
                    return Err(OpError::Indeterminate(reason.into()));
                }
            }
        }
        Ok(())
    }

    /// Sends a request of a protocol without request ids, in which only their order matches responses to requests.
    ///
    /// # Errors
    /// The connection is closed, or data has arrived since the last response and would pass for the next one.
    pub async fn send_request(&mut self, bytes: &[u8]) -> Result<(), OpError> {
        // A server that refuses a connection may say why before the first request.
        if std::mem::replace(&mut self.has_sent_request, true) && !self.is_idle() {
            let reason = "the server closed the connection or sent an unsolicited response";
            return Err(OpError::Failed(reason.into()));
        }
        self.send(bytes).await
    }

    /// Reads at least one more byte into the buffer.
    pub async fn fill(&mut self) -> io::Result<()> {
        if let Some(tls) = &mut self.tls {
            let before = self.buffer.len();
            while self.buffer.len() == before {
                if tls.is_closed() {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
                tls.receive(&self.stream, &mut self.buffer).await?;
            }
            return Ok(());
        }
        if self.buffer.capacity() - self.buffer.len() < READ_RESERVE_BYTES / 2 {
            self.buffer.reserve(READ_RESERVE_BYTES);
        }
        match self.stream.read_buf(&mut self.buffer).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    /// Reads the next line, without its terminator.
    pub async fn read_line(&mut self) -> io::Result<Bytes> {
        let mut seen = 0;
        loop {
            if let Some(end) = memchr::memchr(b'\n', &self.buffer[seen..]) {
                let mut line = self.buffer.split_to(seen + end + 1);
                line.truncate(line.len() - 1);
                if line.last() == Some(&b'\r') {
                    line.truncate(line.len() - 1);
                }
                return Ok(line.freeze());
            }
            seen = self.buffer.len();
            if seen > MAX_LINE_BYTES {
                return Err(io::Error::other("a line of the response is too long"));
            }
            self.fill().await?;
        }
    }

    /// Fails if a response of `length` bytes would exceed the size limit.
    pub fn check_length(&self, length: usize) -> io::Result<()> {
        match length <= MAX_RESPONSE_BYTES {
            true => Ok(()),
            false => Err(io::Error::other(format!(
                "the response is longer than {} MiB",
                MAX_RESPONSE_BYTES >> 20
            ))),
        }
    }

    /// Reads exactly `length` bytes.
    pub async fn read_exact(&mut self, length: usize) -> io::Result<Bytes> {
        self.check_length(length)?;
        while self.buffer.len() < length {
            self.fill().await?;
        }
        Ok(self.buffer.split_to(length).freeze())
    }

    /// Reads until the server closes the connection.
    pub async fn read_to_end(&mut self) -> io::Result<Bytes> {
        loop {
            match self.fill().await {
                Ok(()) => self.check_length(self.buffer.len())?,
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                    return Ok(self.buffer.split().freeze());
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Whether the server has neither sent unsolicited data nor closed the connection.
    pub fn is_idle(&mut self) -> bool {
        let Some(tls) = &mut self.tls else {
            return self.buffer.is_empty() && !is_readable(self.stream.as_fd());
        };
        // Session tickets and key updates make the socket readable, but carry no data.
        while self.buffer.is_empty() && !tls.is_closed() {
            if let Err(error) = tls.try_receive(&self.stream, &mut self.buffer) {
                return error.kind() == io::ErrorKind::WouldBlock;
            }
        }
        false
    }
}

/// Whether a read would not block: data has arrived, or the peer has closed.
pub fn is_readable(file: BorrowedFd) -> bool {
    // If the poll fails, let the read report the error.
    !paxosctl_sim::guest::would_block(file)
}

/// Mock servers that send a canned response, for tests.
#[cfg(test)]
pub mod played {
    use tokio::net::TcpListener;
    use tokio::runtime::Builder;

    use super::*;

    /// Runs `client` against a server that sends `script`, whatever the request, and then closes the connection.
    pub fn with_mock_server<T>(script: &[u8], client: impl AsyncFnOnce(BufferedStream) -> T) -> T {
        with_recording_server(script, client).0
    }

    /// Like [`with_mock_server`], but also returns the bytes that the server received. `client` must drop the connection.
    pub fn with_recording_server<T>(
        script: &[u8],
        client: impl AsyncFnOnce(BufferedStream) -> T,
    ) -> (T, Vec<u8>) {
        with_connection(async |wire, mut server| {
            server.write_all(script).await.expect("it is open");
            server.shutdown().await.expect("it is open");
            let result = client(wire).await;
            let mut received = Vec::new();
            // A client that leaves a response unread resets the connection.
            let _ = server.read_to_end(&mut received).await;
            (result, received)
        })
    }

    /// Runs `client` against a server that answers each request with the next of `responses`, and closes the connection
    /// at the request after the last. Also returns the requests. `client` must drop the connection.
    pub fn with_responding_server<T>(
        responses: &[impl AsRef<[u8]>],
        client: impl AsyncFnOnce(BufferedStream) -> T,
    ) -> (T, Vec<String>) {
        with_connection(async |wire, mut server| {
            let serve = async move {
                let (mut requests, mut request) = (Vec::new(), [0; 1 << 14]);
                while let Ok(length @ 1..) = server.read(&mut request).await {
                    let response = responses.get(requests.len());
                    requests.push(String::from_utf8_lossy(&request[..length]).into_owned());
                    let Some(response) = response else { break };
                    let _ = server.write_all(response.as_ref()).await;
                }
                requests
            };
            tokio::join!(client(wire), serve)
        })
    }

    /// Runs `test` with the client's and the server's end of a connection on loopback.
    pub fn with_connection<T>(test: impl AsyncFnOnce(BufferedStream, TcpStream) -> T) -> T {
        let runtime = Builder::new_current_thread().enable_all().build();
        runtime.expect("a runtime").block_on(async {
            let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
            let address = listener.local_addr().expect("an address").to_string();
            let address = Address::resolve(&address, 0).expect("it is one");
            let wire = BufferedStream::connect(&address).await.expect("it listens");
            let (server, _) = listener.accept().await.expect("a connection");
            test(wire, server).await
        })
    }
}
