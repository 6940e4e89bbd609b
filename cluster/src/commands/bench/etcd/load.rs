//! Closed-loop load generator for etcd: each client issues puts back to back.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use paxosctl_node::io::AckSample;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{OnceCell, watch};
use tokio::task::JoinSet;

use super::errors::Rejections;
use super::grpc::{self, CallError, Channel};
use crate::commands::bench::load::LoadHooks;
use crate::commands::bench::row::LoadShape;
use crate::sync_util::lock;

/// Timeout of a call. Longer than etcd's own request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay before retrying on the next member.
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// Target members and shape of the load.
pub struct LoadConfig {
    pub members: Vec<SocketAddr>,
    pub shape: LoadShape,
    pub refusals: Rejections,
}

/// Acknowledgement callback shared by all clients.
type AckCallback = Arc<Mutex<Box<dyn FnMut(AckSample) + Send>>>;

/// Issues puts until stopped. Returns the number of unacknowledged puts.
pub fn run(config: &LoadConfig, hooks: LoadHooks) -> Result<u64, String> {
    let on_ack: AckCallback = Arc::new(Mutex::new(hooks.on_ack));
    runtime()?.block_on(async {
        let mut clients = JoinSet::new();
        // Connections are assigned round-robin, `connections` per member.
        let count = config
            .shape
            .connections
            .saturating_mul(config.shape.servers.into());
        let count = count.min(config.shape.clients);
        let connections: Vec<Connection> = (0..count as usize)
            .map(|number| Connection::new(&config.members, number))
            .collect();
        for client in 0..config.shape.clients {
            let connection = &connections[(client % count) as usize];
            for lane in 0..config.shape.in_flight {
                let client = Client {
                    number: client,
                    lane,
                    connection: connection.clone(),
                    value: vec![b'v'; config.shape.bytes as usize],
                    refusals: config.refusals.clone(),
                };
                clients.spawn(client.put_loop(hooks.stop.clone(), on_ack.clone()));
            }
        }
        let mut unacked = 0;
        while let Some(left) = clients.join_next().await {
            let left = left.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()));
            unacked += left.map_err(|error| error.to_string())?;
        }
        Ok(unacked)
    })
}

/// Counts the clients' keys with a linearizable read on `member`.
pub fn count_keys(member: SocketAddr) -> Result<u64, String> {
    let count = async {
        let channel = Channel::connect(member).await?;
        // Keys start with a client number, so with a digit.
        let keys = grpc::count(b"0", b":");
        let response = channel.call(&grpc::RANGE, &keys).await?;
        grpc::parse_count(&response).ok_or(CallError::Malformed)
    };
    let count = runtime()?.block_on(count);
    count.map_err(|error| format!("cannot get etcd's key count: {error}"))
}

fn runtime() -> Result<Runtime, String> {
    let runtime = Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| error.to_string())
}

/// A connection shared by several clients. It moves to the next member after a failure.
#[derive(Clone)]
struct Connection {
    members: Arc<[SocketAddr]>,
    current: Arc<Mutex<Current>>,
}

struct Current {
    /// Index of the member, modulo the member count. Incremented on each failure.
    index: usize,
    channel: Arc<OnceCell<Channel>>,
}

impl Connection {
    fn new(members: &[SocketAddr], index: usize) -> Connection {
        Connection {
            members: members.into(),
            current: Arc::new(Mutex::new(Current {
                index,
                channel: Arc::default(),
            })),
        }
    }

    async fn call(&self, message: &[u8]) -> Result<(), CallError> {
        let (index, cell) = {
            let current = lock(&self.current);
            (current.index, current.channel.clone())
        };
        let member = self.members[index % self.members.len()];
        let call = async {
            let channel = cell.get_or_try_init(|| Channel::connect(member)).await?;
            channel.call(&grpc::PUT, message).await.map(drop)
        };
        let called = match tokio::time::timeout(REQUEST_TIMEOUT, call).await {
            Ok(called) => called,
            Err(_) => Err(CallError::Connect(std::io::ErrorKind::TimedOut.into())),
        };
        if called.is_err() {
            let mut current = lock(&self.current);
            if current.index == index {
                *current = Current {
                    index: index + 1,
                    channel: Arc::default(),
                };
            }
        }
        called
    }
}

struct Client {
    number: u32,
    /// Distinguishes the concurrent request loops of one client.
    lane: u32,
    connection: Connection,
    value: Vec<u8>,
    refusals: Rejections,
}

impl Client {
    /// Puts values, each under a new key. A failed put is retried on another member until it is acknowledged or the
    /// load stops. Returns the number of puts left unacknowledged.
    ///
    /// # Errors
    /// A call failed with an error that is not retryable.
    async fn put_loop(
        self,
        mut stop: watch::Receiver<bool>,
        on_ack: AckCallback,
    ) -> Result<u64, CallError> {
        for number in 0_u64.. {
            if *stop.borrow() {
                break;
            }
            let key = format!("{}/{}/{number}", self.number, self.lane);
            let message = grpc::put_request(key.as_bytes(), &self.value);
            let began = Instant::now();
            while let Err(error) = self.connection.call(&message).await {
                if !error.is_retryable() {
                    return Err(error);
                }
                self.refusals.record(&error);
                let stopped = stop.wait_for(|stop| *stop);
                if tokio::time::timeout(RETRY_DELAY, stopped).await.is_ok() {
                    return Ok(1);
                }
            }
            let mut callback = lock(&on_ack);
            callback(AckSample {
                client: self.number,
                after: began.elapsed(),
            });
        }
        Ok(0)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use bytes::Bytes;
    use h2::server::SendResponse;
    use http::{HeaderMap, Response};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    /// Responses of the mock etcd to successive puts. The last one repeats.
    const RESPONSES: [(&str, &str); 4] = [
        ("0", ""),
        ("8", "etcdserver: too many requests"),
        ("0", ""),
        ("8", "etcdserver: mvcc: database space exceeded"),
    ];

    async fn serve(connection: TcpStream, requests: Arc<AtomicUsize>) -> Result<(), h2::Error> {
        let mut connection = h2::server::handshake(connection).await?;
        while let Some(request) = connection.accept().await {
            let (_, responder) = request?;
            let number = requests.fetch_add(1, Ordering::Relaxed);
            let (status, message) = RESPONSES[number.min(RESPONSES.len() - 1)];
            respond(responder, status, message)?;
        }
        Ok(())
    }

    /// Sends an empty gRPC response with this status.
    fn respond(
        mut sender: SendResponse<Bytes>,
        status: &str,
        message: &str,
    ) -> Result<(), h2::Error> {
        let mut end = HeaderMap::new();
        end.insert("grpc-status", status.parse().expect("a header"));
        end.insert("grpc-message", message.parse().expect("a header"));
        let mut sending = sender.send_response(Response::new(()), false)?;
        sending.send_data(crate::clients::grpc::frame(b""), false)?;
        sending.send_trailers(end)
    }

    #[test]
    fn rejected_put_is_retried_and_exhausted_quota_ends_load() {
        let runtime = runtime().expect("a runtime");
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0"));
        let listener = listener.expect("a free port");
        let address = listener.local_addr().expect("an address");
        let requests = Arc::new(AtomicUsize::new(0));
        // The thread exits with the test process.
        std::thread::spawn(move || {
            runtime.block_on(async {
                while let Ok((connection, _)) = listener.accept().await {
                    tokio::spawn(serve(connection, requests.clone()));
                }
            });
        });
        let refusals = Rejections::default();
        let one = LoadConfig {
            members: vec![address],
            shape: LoadShape {
                servers: 1,
                clients: 1,
                connections: 1,
                in_flight: 1,
                bytes: 8,
            },
            refusals: refusals.clone(),
        };
        let acks = Arc::new(AtomicUsize::new(0));
        let counted = acks.clone();
        let (_stop_sender, stop) = watch::channel(false);
        let hooks = LoadHooks {
            stop,
            on_ack: Box::new(move |_| {
                counted.fetch_add(1, Ordering::Relaxed);
            }),
        };
        let error = run(&one, hooks).expect_err("no space is left");
        assert!(
            error.starts_with("etcd has exceeded its space quota (etcdserver: "),
            "{error}"
        );
        assert_eq!(acks.load(Ordering::Relaxed), 2);
        assert_eq!(
            refusals.take_summary().as_deref(),
            Some(
                "etcd rejected 1 requests, which were retried: 1 × gRPC status 8: etcdserver: too many requests"
            )
        );
        assert_eq!(refusals.take_summary(), None);
    }
}
