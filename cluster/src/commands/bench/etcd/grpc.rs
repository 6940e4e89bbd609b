//! Minimal gRPC client for two unary RPCs of etcd.

use std::net::SocketAddr;

use bytes::{Bytes, BytesMut};
use h2::client::SendRequest;
use http::{HeaderMap, Method, Request, Uri, Version};
use tokio::net::TcpStream;

use crate::clients::grpc::frame;
use crate::clients::protobuf::{Message, bytes_field, number_field};

/// Error of a gRPC call.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    #[error("cannot connect: {0}")]
    Connect(#[from] std::io::Error),
    #[error(transparent)]
    Http(#[from] h2::Error),
    #[error("HTTP status {0}")]
    Status(http::StatusCode),
    /// The server returned a status other than OK.
    #[error("gRPC status {code}: {message}")]
    Grpc { code: String, message: String },
    #[error(
        "etcd has exceeded its space quota ({message}), 2 GiB by default: measure for a shorter \
         time, or with smaller messages"
    )]
    NoSpace { message: String },
    #[error("not a gRPC response")]
    Malformed,
}

impl CallError {
    /// Whether a retry may succeed, later or on another member.
    pub fn is_retryable(&self) -> bool {
        match self {
            CallError::Connect(_) | CallError::Http(_) => true,
            // DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED and UNAVAILABLE.
            CallError::Grpc { code, .. } => ["4", "8", "14"].contains(&code.as_str()),
            CallError::Status(_) | CallError::NoSpace { .. } | CallError::Malformed => false,
        }
    }
}

/// A connection to one member. Clones share it.
#[derive(Clone)]
pub struct Channel {
    requests: SendRequest<Bytes>,
    address: SocketAddr,
}

impl Channel {
    /// Opens the connection. Its task exits when the last clone is dropped.
    pub async fn connect(address: SocketAddr) -> Result<Channel, CallError> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let (requests, connection) = h2::client::handshake(stream).await?;
        // Drive the connection in the background. Its errors surface in the requests in flight.
        tokio::spawn(async move { drop(connection.await) });
        Ok(Channel { requests, address })
    }

    /// Makes a unary call and returns the response message.
    pub async fn call(&self, method: &Procedure, message: &[u8]) -> Result<Bytes, CallError> {
        let mut requests = self.requests.clone().ready().await?;
        let request = method.request(self.address);
        let (response, mut sending) = requests.send_request(request, false)?;
        sending.send_data(frame(message), true)?;
        let response = response.await?;
        if !response.status().is_success() {
            return Err(CallError::Status(response.status()));
        }
        // A call that fails immediately has its status in the headers, not the trailers.
        let mut status = response.headers().get("grpc-status").cloned();
        let headers = response.headers().clone();
        let mut body = response.into_body();
        let mut bytes = BytesMut::new();
        while let Some(chunk) = body.data().await {
            let chunk = chunk?;
            body.flow_control().release_capacity(chunk.len())?;
            bytes.extend_from_slice(&chunk);
        }
        let trailers = match body.trailers().await? {
            Some(trailers) => {
                status = trailers.get("grpc-status").cloned();
                trailers
            }
            None => headers,
        };
        match status {
            Some(status) if status == "0" => unframe(bytes.freeze()),
            Some(status) => Err(status_error(
                status.to_str().unwrap_or("?"),
                header_text(&trailers, "grpc-message"),
            )),
            None => Err(CallError::Malformed),
        }
    }
}

/// Classifies an error status. Both an exhausted quota and too many concurrent requests have status 8
/// (`RESOURCE_EXHAUSTED`).
fn status_error(code: &str, message: String) -> CallError {
    match code == "8" && message.contains("space exceeded") {
        true => CallError::NoSpace { message },
        false => CallError::Grpc {
            code: code.to_owned(),
            message,
        },
    }
}

fn header_text(headers: &HeaderMap, name: &str) -> String {
    let value = headers.get(name).and_then(|value| value.to_str().ok());
    value.unwrap_or_default().to_owned()
}

/// The path of a gRPC method.
pub struct Procedure(&'static str);

pub const PUT: Procedure = Procedure("/etcdserverpb.KV/Put");
pub const RANGE: Procedure = Procedure("/etcdserverpb.KV/Range");

impl Procedure {
    fn request(&self, address: SocketAddr) -> Request<()> {
        let uri = Uri::builder()
            .scheme("http")
            .authority(address.to_string())
            .path_and_query(self.0);
        Request::builder()
            .method(Method::POST)
            .version(Version::HTTP_2)
            .uri(uri.build().expect("an address and a path are a URI"))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(())
            .expect("plain headers")
    }
}

fn unframe(bytes: Bytes) -> Result<Bytes, CallError> {
    let length = bytes.get(1..5).and_then(|length| length.try_into().ok());
    let length = length.map(u32::from_be_bytes).ok_or(CallError::Malformed)?;
    match bytes[0] == 0 && bytes.len() == 5 + length as usize {
        true => Ok(bytes.slice(5..)),
        false => Err(CallError::Malformed),
    }
}

/// Encodes a `PutRequest`.
pub fn put_request(key: &[u8], value: &[u8]) -> Vec<u8> {
    let mut message = Vec::with_capacity(key.len() + value.len() + 16);
    bytes_field(&mut message, 1, key);
    bytes_field(&mut message, 2, value);
    message
}

/// Encodes a count-only `RangeRequest` for the keys in `from..before`.
pub fn count(from: &[u8], before: &[u8]) -> Vec<u8> {
    let mut message = Vec::new();
    bytes_field(&mut message, 1, from);
    bytes_field(&mut message, 2, before);
    number_field(&mut message, 9, 1);
    message
}

/// Extracts the count from a `RangeResponse`.
pub fn parse_count(message: &[u8]) -> Option<u64> {
    Some(Message::parse(message)?.number(4))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_have_protobufs_encoding() {
        assert_eq!(put_request(b"k", b"vv"), b"\x0a\x01k\x12\x02vv");
        let long = put_request(b"k", &[7; 300]);
        assert_eq!(long[..6], [0x0a, 1, b'k', 0x12, 0xac, 0x02]);
        assert_eq!(count(b"0", b":"), *b"\x0a\x010\x12\x01:\x48\x01");
    }

    #[test]
    fn a_count_is_found_behind_other_fields() {
        let mut response = Vec::new();
        bytes_field(&mut response, 1, b"a header");
        assert_eq!(parse_count(&response), Some(0));
        number_field(&mut response, 4, 1_000_000);
        assert_eq!(parse_count(&response), Some(1_000_000));
        assert_eq!(parse_count(&response[..4]), None);
        assert_eq!(parse_count(&[0xff; 11]), None);
    }

    #[test]
    fn frames_are_length_prefixed() {
        assert_eq!(frame(b"abc")[..], *b"\0\0\0\0\x03abc");
        assert_eq!(unframe(frame(b"abc")).expect("a frame"), "abc");
        for bad in [&b""[..], b"\0\0\0\0\x04abc", b"\x01\0\0\0\x03abc"] {
            assert!(unframe(Bytes::copy_from_slice(bad)).is_err());
        }
    }
}
