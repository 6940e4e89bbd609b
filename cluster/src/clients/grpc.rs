//! A bidirectional gRPC stream on its own connection: <https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md>.

use bytes::{BufMut, Bytes, BytesMut};
use h2::client::ResponseFuture;
use h2::{RecvStream, SendStream};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::task::JoinSet;

use super::address::Address;
use super::stream::{BufferedStream, MAX_RESPONSE_BYTES, OpError, excerpt, protocol_error};
use super::tls;

/// The compression flag and the length that precede each message.
const HEADER_BYTES: usize = 5;
const RELAY_BYTES: usize = 256 << 10;
/// `h2` limits the number of unread frames in proportion to this window. It must allow for tiny frames that fill the
/// stream's own window of 64 KiB.
const CONNECTION_WINDOW_BYTES: u32 = 32 << 20;

/// The flow-control window opens only as messages are received, so a slow caller exerts backpressure on the server.
pub(super) struct GrpcStream {
    requests: SendStream<Bytes>,
    response: ResponseFuture,
    /// The result of `response`, once it has arrived.
    body: Option<http::Response<RecvStream>>,
    buffer: BytesMut,
    /// Drives the connection, and closes it when dropped.
    _tasks: JoinSet<()>,
}

impl From<h2::Error> for OpError {
    fn from(error: h2::Error) -> OpError {
        OpError::Indeterminate(format!("the gRPC connection failed: {error}"))
    }
}

impl GrpcStream {
    /// Calls the method at `path` over a new plain connection, with TLS if this process is configured for it.
    pub async fn open(
        mut wire: BufferedStream,
        address: &Address,
        path: &str,
        token: Option<String>,
    ) -> Result<GrpcStream, OpError> {
        if let Some(config) = tls::configured() {
            wire.start_tls(&config.for_http2(), address).await?;
        }
        let (inner, outer) = duplex(RELAY_BYTES);
        let mut tasks = JoinSet::new();
        // The errors of both tasks surface in `receive`.
        tasks.spawn(async move { drop(relay(wire, outer).await) });
        let (client, connection) = h2::client::Builder::new()
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .handshake(inner)
            .await?;
        tasks.spawn(async move { drop(connection.await) });
        let scheme = tls::configured().map_or("http", |_| "https");
        let mut request = http::Request::post(format!("{scheme}://{}{path}", address.text))
            .header("content-type", "application/grpc")
            .header("te", "trailers");
        if let Some(token) = token {
            request = request.header("authorization", token);
        }
        let request = request
            .body(())
            .map_err(|error| OpError::Failed(error.to_string()))?;
        let (response, requests) = client.ready().await?.send_request(request, false)?;
        Ok(GrpcStream {
            requests,
            response,
            body: None,
            buffer: BytesMut::new(),
            _tasks: tasks,
        })
    }

    /// Queues a message.
    pub fn send(&mut self, message: &[u8]) -> Result<(), OpError> {
        let queued = self.requests.send_data(frame(message), false);
        queued.map_err(|_| OpError::Failed("the gRPC connection is closed".into()))
    }

    /// Waits for the next message. Cancelling the wait loses nothing.
    pub async fn receive(&mut self) -> Result<Bytes, OpError> {
        let response = match &mut self.body {
            Some(response) => response,
            none => none.insert((&mut self.response).await?),
        };
        loop {
            if let Some(&[compressed, a, b, c, d]) = self.buffer.get(..HEADER_BYTES) {
                let length = u32::from_be_bytes([a, b, c, d]) as usize;
                if compressed != 0 || length > MAX_RESPONSE_BYTES {
                    return Err(protocol_error("gRPC", &self.buffer));
                }
                if self.buffer.len() >= HEADER_BYTES + length {
                    return Ok(self
                        .buffer
                        .split_to(HEADER_BYTES + length)
                        .freeze()
                        .slice(HEADER_BYTES..));
                }
            }
            let Some(chunk) = response.body_mut().data().await.transpose()? else {
                // A call that fails immediately has its status in the headers.
                let trailers = response.body_mut().trailers().await?;
                let reason = trailers
                    .as_ref()
                    .unwrap_or(response.headers())
                    .get("grpc-message");
                let reason = reason.map_or("no reason given".to_owned(), |it| {
                    excerpt(it.as_bytes(), 200)
                });
                return Err(OpError::Indeterminate(format!(
                    "the gRPC stream ended: {reason}"
                )));
            };
            response
                .body_mut()
                .flow_control()
                .release_capacity(chunk.len())?;
            self.buffer.extend_from_slice(&chunk);
        }
    }
}

/// Copies bytes both ways until either side closes. `h2` needs Tokio's I/O traits, which the TLS layer lacks.
async fn relay(mut wire: BufferedStream, mut local: DuplexStream) -> Result<(), OpError> {
    let mut outgoing = vec![0; 16 << 10];
    loop {
        local.write_all(&wire.buffer.split()).await?;
        tokio::select! {
            filled = wire.fill() => filled?,
            read = local.read(&mut outgoing) => match read? {
                0 => return Ok(()),
                length => wire.send(&outgoing[..length]).await?,
            },
        }
    }
}

/// Prefixes a message with the gRPC header: an "uncompressed" flag and the length.
pub fn frame(message: &[u8]) -> Bytes {
    let mut buffer = BytesMut::with_capacity(HEADER_BYTES + message.len());
    buffer.put_u8(0);
    buffer.put_u32(u32::try_from(message.len()).unwrap_or(u32::MAX));
    buffer.put_slice(message);
    buffer.freeze()
}
