//! Minimal HTTP/1.1 client with keep-alive and without pipelining (RFC 9112).

use bytes::{Bytes, BytesMut};
use paxosctl_calls::http::{Framing, StatusLine, chunk_size};

use super::address::Address;
use super::stream::{BufferedStream, OpError, protocol_error};

/// Maximum number of header lines in a response.
const MAX_HEADERS: usize = 1000;

pub struct HttpConnection {
    wire: BufferedStream,
    host: String,
    /// Whether the server accepts no more requests on this connection.
    closing: bool,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct HttpResponse {
    pub status: u16,
    /// The `Location` header of a redirect.
    pub location: Option<String>,
    pub body: Bytes,
}

/// Response headers that affect body framing, the connection and redirects.
#[derive(Default)]
struct Headers {
    framing: Framing,
    close: bool,
    location: Option<String>,
}

impl HttpConnection {
    pub fn new(wire: BufferedStream, address: &Address) -> HttpConnection {
        HttpConnection {
            wire,
            host: address.text.clone(),
            closing: false,
        }
    }

    pub fn is_open(&mut self) -> bool {
        !self.closing && self.wire.is_idle()
    }

    /// Sends a request and reads the response. Each line of `headers` must end with CRLF.
    ///
    /// # Errors
    /// No complete response was received.
    pub async fn call(
        &mut self,
        method: &str,
        path: &str,
        headers: &str,
        body: &[u8],
    ) -> Result<HttpResponse, OpError> {
        let (host, length) = (&self.host, body.len());
        let mut request = format!(
            "{method} {path} HTTP/1.1\r\nHost: {host}\r\nContent-Length: {length}\r\n{headers}\r\n"
        )
        .into_bytes();
        request.extend_from_slice(body);
        self.wire.send_request(&request).await?;
        self.read_response(method == "HEAD").await
    }

    async fn read_response(&mut self, only_headers: bool) -> Result<HttpResponse, OpError> {
        let (status, headers) = loop {
            let line = self.wire.read_line().await?;
            let status =
                StatusLine::parse(&line).ok_or_else(|| protocol_error("HTTP/1.1", &line))?;
            let headers = self.headers().await?;
            if !status.is_interim() {
                break (status, headers);
            }
        };
        self.closing = headers.close || !status.is_persistent;
        let body = match headers.framing {
            _ if only_headers || !status.has_body() => Bytes::new(),
            Framing::Chunked => self.chunks().await?,
            Framing::Length(length) => self.wire.read_exact(length as usize).await?,
            Framing::Undeclared => {
                self.closing = true;
                self.wire.read_to_end().await?
            }
        };
        Ok(HttpResponse {
            status: status.status,
            location: headers.location,
            body,
        })
    }

    async fn headers(&mut self) -> Result<Headers, OpError> {
        let mut headers = Headers::default();
        for _ in 0..MAX_HEADERS {
            let line = self.wire.read_line().await?;
            if line.is_empty() {
                return Ok(headers);
            }
            let header = headers.framing.read_header(&line);
            let (name, value) = header.ok_or_else(|| protocol_error("HTTP/1.1", &line))?;
            match &name.to_ascii_lowercase()[..] {
                b"connection" => headers.close = value.eq_ignore_ascii_case(b"close"),
                b"location" => headers.location = Some(String::from_utf8_lossy(value).into_owned()),
                _ => {}
            }
        }
        Err(OpError::Indeterminate(
            "the response has too many headers".into(),
        ))
    }

    async fn chunks(&mut self) -> Result<Bytes, OpError> {
        let mut body = BytesMut::new();
        loop {
            let line = self.wire.read_line().await?;
            match chunk_size(&line).ok_or_else(|| protocol_error("HTTP/1.1", &line))? as usize {
                // Trailer fields may follow the last chunk.
                0 => return self.headers().await.map(|_| body.freeze()),
                size => {
                    self.wire.check_length(body.len().saturating_add(size))?;
                    body.extend_from_slice(&self.wire.read_exact(size).await?);
                    self.wire.read_line().await?;
                }
            }
        }
    }
}
