//! TCP connections: dialling, the handshake and message framing.
//!
//! A connection carries messages like datagrams: the queue towards a slow reader is bounded and drops on overflow,
//! since the protocols above can retry every exchange. A malformed frame closes only the connection that it arrived on.
//!
//! A connection that delivers nothing for two seconds is reopened, to avoid TCP's exponential backoff.

use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use nix::sys::socket::{setsockopt, sockopt};
use paxosctl_faults::link::LinkHolds;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc;
use tokio::time::{Instant, Sleep, timeout};

use super::link_filter::LinkFilter;
use super::queue_budget::QueueUsage;
use crate::net_faults::{MessageKind, Side, Verdict};
use crate::wire::frame::{self, FrameDecoder, FrameError};
use crate::wire::{AuthenticatedHello, HandshakeContext, Hello, HelloResponse, Role, Secret};

/// A peer that does not finish the handshake in this time is dropped.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);

/// A connection whose sent data stays unacknowledged for this long is closed and reopened. Otherwise TCP backs off
/// exponentially, and after a long outage the nodes would stay disconnected for about as long again.
const TCP_USER_TIMEOUT: Duration = Duration::from_secs(2);

/// Log message about, and response to, a peer that does not know the cluster's secret.
const BAD_SECRET_LOG: &str = "it does not know this cluster's secret";
const BAD_SECRET_RESPONSE: &str =
    "authentication required: pass this cluster's secret with `--secret FILE`";

/// Maximum size of one socket read.
const READ_BYTES: usize = 64 * 1024;

thread_local! {
    /// Read buffer. Shared by all connections of the thread, so that an idle connection costs almost no memory.
    static ARRIVING: RefCell<Vec<u8>> = RefCell::new(vec![0; READ_BYTES]);
}

/// A message type that link fault rules can match.
pub trait LinkMessage: Clone + Send + Serialize + DeserializeOwned + 'static {
    fn kind(&self) -> MessageKind;
}

/// Reason that a connection failed or closed.
#[derive(Debug, thiserror::Error)]
pub enum NetError {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("no response within {} s", HANDSHAKE_TIMEOUT.as_secs())]
    Silent,
    #[error("nothing was received for {} s", limit.as_secs())]
    Idle { limit: Duration },
    #[error("the other side closed the connection")]
    Closed,
    #[error("invalid data: {0}")]
    Frame(#[from] FrameError),
    #[error("refused by {peer}: {reason}")]
    Refused { peer: String, reason: String },
    #[error("{peer} does not know this cluster's secret; nothing was sent to it")]
    Unproven { peer: String },
}

/// The two halves of a connection after the handshake.
pub struct Connection {
    pub reader: FrameReader,
    pub writer: OwnedWriteHalf,
}

/// Reads frames, buffering a partial frame.
pub struct FrameReader {
    half: OwnedReadHalf,
    decoder: FrameDecoder,
    /// The length of the last message.
    last_bytes: usize,
}

impl FrameReader {
    /// Reads the next message, of at most `limit` bytes.
    pub async fn next<T: DeserializeOwned>(&mut self, limit: usize) -> Result<T, NetError> {
        loop {
            if let Some(message) = self.try_next(limit)? {
                return Ok(message);
            }
            std::future::poll_fn(|context| self.poll_more(context)).await?;
        }
    }

    /// Returns the next message if it is fully buffered.
    fn try_next<T: DeserializeOwned>(&mut self, limit: usize) -> Result<Option<T>, NetError> {
        let Some(body) = self.decoder.next_frame(limit)? else {
            return Ok(None);
        };
        self.last_bytes = body.len();
        Ok(Some(frame::decode(body)?))
    }

    /// Reads at least one more byte into the decoder.
    fn poll_more(&mut self, context: &mut Context<'_>) -> Poll<Result<(), NetError>> {
        ARRIVING.with_borrow_mut(|buffer| {
            let mut buffer = ReadBuf::new(buffer);
            // Unlike `try_read`, `poll_read` treats a short read as a drained socket, which saves a system call.
            ready!(Pin::new(&mut self.half).poll_read(context, &mut buffer))?;
            let read = buffer.filled();
            self.decoder.extend(read);
            Poll::Ready(match read {
                [] => Err(NetError::Closed),
                _ => Ok(()),
            })
        })
    }
}

fn split(stream: TcpStream) -> Connection {
    // Disable Nagle's algorithm, which holds small frames until earlier ones are acknowledged.
    let _ = stream.set_nodelay(true);
    let (half, writer) = stream.into_split();
    Connection {
        reader: FrameReader {
            half,
            decoder: FrameDecoder::default(),
            last_bytes: 0,
        },
        writer,
    }
}

async fn write_one<T: Serialize>(writer: &mut OwnedWriteHalf, message: &T) -> Result<(), NetError> {
    let mut bytes = Vec::new();
    frame::encode(message, &mut bytes)?;
    writer.write_all(&bytes).await?;
    Ok(())
}

/// Delays a handshake frame according to the link rules. If the frame is dropped, waits until the caller times out.
async fn apply_handshake_faults(filter: &LinkFilter, side: Side, peer: &str) {
    match filter.with_links(|links| links.handshake(side, peer)) {
        Some(_) => {
            filter
                .wait(filter.with_links(LinkHolds::take_shortest_hold))
                .await
        }
        None => std::future::pending().await,
    }
}

/// Canonical text form of an address, identical at both ends of a connection.
pub fn address_text(address: SocketAddr) -> String {
    SocketAddr::new(address.ip().to_canonical(), address.port()).to_string()
}

/// Connects to `peer` and runs the client side of the handshake.
pub async fn dial(
    address: SocketAddr,
    peer: &str,
    secret: Option<Secret>,
    hello: &Hello,
    filter: &LinkFilter,
) -> Result<Connection, NetError> {
    let handshake = async {
        if filter.with_links(|links| links.refuses(peer)) {
            return Err(io::Error::from(io::ErrorKind::ConnectionRefused).into());
        }
        let stream = TcpStream::connect(address).await?;
        let limit_ms = TCP_USER_TIMEOUT.as_millis() as u32;
        setsockopt(&stream, sockopt::TcpUserTimeout, &limit_ms).map_err(io::Error::from)?;
        let listener = address_text(stream.peer_addr()?);
        let mut connection = split(stream);
        apply_handshake_faults(filter, Side::Send, peer).await;
        match secret {
            None => write_one(&mut connection.writer, hello).await?,
            Some(secret) => {
                let nonce = rand::random();
                write_one(&mut connection.writer, &Hello::unnamed(nonce)).await?;
                let welcome = connection.reader.next(frame::HANDSHAKE_LIMIT_BYTES).await?;
                let introduction = secret.introduce(hello, nonce, &listener, &welcome);
                let sent = write_one(&mut connection.writer, &introduction).await;
                if introduction.is_none() {
                    return Err(NetError::Unproven { peer: peer.into() });
                }
                sent?;
            }
        }
        let welcome = connection.reader.next(frame::HANDSHAKE_LIMIT_BYTES).await?;
        apply_handshake_faults(filter, Side::Receive, peer).await;
        match welcome {
            HelloResponse::Accepted { .. } => Ok(connection),
            HelloResponse::Refused { reason } => Err(NetError::Refused {
                peer: peer.to_string(),
                reason,
            }),
            HelloResponse::Proof { .. } => Err(NetError::Unproven { peer: peer.into() }),
        }
    };
    timeout(HANDSHAKE_TIMEOUT, handshake)
        .await
        .map_err(|_| NetError::Silent)?
}

/// Runs the server side of the handshake: identifies the peer, and accepts it unless `admit` returns a reason to
/// refuse.
pub async fn accept_handshake(
    stream: TcpStream,
    filter: &LinkFilter,
    secret: Option<Secret>,
    admit: impl FnOnce(&Hello) -> Result<(), String>,
) -> Result<(Connection, Hello), NetError> {
    let handshake = async {
        let address = address_text(stream.local_addr()?);
        let mut connection = split(stream);
        let hello = authenticate(&mut connection, filter.me(), secret, &address).await?;
        apply_handshake_faults(filter, Side::Receive, &hello.node).await;
        let admitted = admit(&hello);
        apply_handshake_faults(filter, Side::Send, &hello.node).await;
        if let Err(reason) = admitted {
            return Err(refuse(&mut connection, filter.me(), &reason, &reason).await);
        }
        let node = filter.me().to_string();
        write_one(&mut connection.writer, &HelloResponse::Accepted { node }).await?;
        Ok((connection, hello))
    };
    timeout(HANDSHAKE_TIMEOUT, handshake)
        .await
        .map_err(|_| NetError::Silent)?
}

/// Identifies the peer. If the cluster has a secret, both ends first prove that they know it.
async fn authenticate(
    connection: &mut Connection,
    me: &str,
    secret: Option<Secret>,
    address: &str,
) -> Result<Hello, NetError> {
    let first: Hello = connection.reader.next(frame::HANDSHAKE_LIMIT_BYTES).await?;
    let (secret, dialler) = match (secret, &first.role) {
        (None, Role::Unnamed { .. }) => {
            let reason = "it uses a secret, and this node has none: `--secret FILE`";
            return Err(refuse(connection, me, reason, reason).await);
        }
        (None, _) => return Ok(first),
        (Some(secret), Role::Unnamed { nonce }) => (secret, *nonce),
        (Some(_), _) => {
            return Err(refuse(connection, me, BAD_SECRET_RESPONSE, BAD_SECRET_LOG).await);
        }
    };
    let meeting = HandshakeContext {
        dialler,
        listener: rand::random(),
        address,
    };
    write_one(&mut connection.writer, &secret.welcome(&meeting)).await?;
    let introduction: Option<AuthenticatedHello> =
        connection.reader.next(frame::HANDSHAKE_LIMIT_BYTES).await?;
    match introduction.and_then(|introduction| secret.check(&meeting, introduction)) {
        Some(hello) => Ok(hello),
        None => Err(refuse(connection, me, BAD_SECRET_RESPONSE, BAD_SECRET_LOG).await),
    }
}

/// Sends a refusal to the peer, and returns an error with `reason` for the local log.
async fn refuse(connection: &mut Connection, me: &str, response: &str, reason: &str) -> NetError {
    let refused = HelloResponse::Refused {
        reason: response.to_string(),
    };
    let sent = write_one(&mut connection.writer, &refused).await;
    // Close the socket only after the last frame is sent. Unnecessary if the peer has gone.
    if sent.is_ok() {
        let _ = connection.writer.shutdown().await;
    }
    NetError::Refused {
        peer: me.to_string(),
        reason: reason.to_string(),
    }
}

/// Options for reading from a connection.
pub struct ReadOptions<'a> {
    /// Maximum message size.
    pub limit_bytes: usize,
    /// Name of the remote node.
    pub from: &'a str,
    pub filter: &'a LinkFilter,
    /// Backpressure: no more requests are read from a peer that does not read its responses.
    pub responses: Option<QueueUsage>,
    /// The connection is closed after this long without a message.
    pub idle_timeout: Option<Duration>,
}

/// Idle timeout of a connection.
struct IdleTimer {
    limit: Duration,
    last_activity: Instant,
    /// Reset only when it fires, because messages arrive far more often.
    sleep: Pin<Box<Sleep>>,
}

impl IdleTimer {
    fn new(limit: Duration) -> IdleTimer {
        IdleTimer {
            limit,
            last_activity: Instant::now(),
            sleep: Box::pin(tokio::time::sleep(limit)),
        }
    }

    /// Ready once the timeout has expired.
    fn poll_expired(&mut self, context: &mut Context<'_>) -> Poll<NetError> {
        loop {
            ready!(self.sleep.as_mut().poll(context));
            let until = self.last_activity + self.limit;
            if Instant::now() >= until {
                let limit = self.limit;
                return Poll::Ready(NetError::Idle { limit });
            }
            self.sleep.as_mut().reset(until);
        }
    }

    /// Awaits `work`, failing if the idle timeout expires first.
    async fn guard<R>(
        idle_timer: &mut Option<IdleTimer>,
        work: impl Future<Output = Result<R, NetError>>,
    ) -> Result<R, NetError> {
        let Some(idle_timer) = idle_timer else {
            return work.await;
        };
        let mut work = pin!(work);
        std::future::poll_fn(|context| match work.as_mut().poll(context) {
            Poll::Ready(done) => {
                idle_timer.last_activity = Instant::now();
                Poll::Ready(done)
            }
            Poll::Pending => idle_timer.poll_expired(context).map(Err),
        })
        .await
    }
}

impl ReadOptions<'_> {
    async fn next<T: LinkMessage>(
        &self,
        reader: &mut FrameReader,
        idle_timer: &mut Option<IdleTimer>,
    ) -> Result<T, NetError> {
        if let Some(responses) = self
            .responses
            .as_ref()
            .filter(|responses| responses.is_congested())
        {
            let drained = async {
                responses.wait_uncongested().await;
                Ok(())
            };
            IdleTimer::guard(idle_timer, drained).await?;
        }
        match reader.try_next(self.limit_bytes)? {
            Some(message) => Ok(message),
            None => IdleTimer::guard(idle_timer, reader.next(self.limit_bytes)).await,
        }
    }
}

/// Reads messages through the link filter into `inputs` until the connection closes. A full `inputs` applies
/// backpressure.
pub async fn read_all<T: LinkMessage, I: Send + 'static>(
    reader: &mut FrameReader,
    options: ReadOptions<'_>,
    inputs: &mpsc::Sender<I>,
    wrap: impl Fn(T) -> I,
) -> NetError {
    let mut idle_timer = options.idle_timeout.map(IdleTimer::new);
    loop {
        let message = match options.next::<T>(reader, &mut idle_timer).await {
            Ok(message) => message,
            Err(error) => return error,
        };
        let (from, kind) = (options.from, message.kind());
        match options
            .filter
            .with_links(|links| links.on_receive(from, kind))
        {
            Verdict::Dropped | Verdict::Broken => {}
            Verdict::Untouched => {
                if inputs.send(wrap(message)).await.is_err() {
                    return NetError::Closed;
                }
            }
            verdict @ Verdict::Copies(_) => {
                for hold in options.filter.take_holds(&verdict) {
                    let (inputs, input) = (inputs.clone(), wrap(message.clone()));
                    if hold.total().is_zero() {
                        if inputs.send(input).await.is_err() {
                            return NetError::Closed;
                        }
                        continue;
                    }
                    options
                        .filter
                        .run_delayed(reader.last_bytes, hold, async move {
                            drop(inputs.send(input).await);
                        });
                }
            }
        }
    }
}
