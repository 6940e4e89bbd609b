//! Minimal HTTP/1.1 client with keep-alive and without pipelining (RFC 9112).

use bytes::{Bytes, BytesMut};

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
    length: Option<usize>,
    chunked: bool,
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
            let (status, keep_alive) =
                status(&line).ok_or_else(|| protocol_error("HTTP/1.1", &line))?;
            let mut headers = self.headers().await?;
            headers.close |= !keep_alive;
            // Skip interim (1xx) responses.
            if status >= 200 {
                break (status, headers);
            }
        };
        self.closing = headers.close;
        let body = match headers {
            _ if only_headers || status == 204 || status == 304 => Bytes::new(),
            Headers { chunked: true, .. } => self.chunks().await?,
            Headers {
                length: Some(length),
                ..
            } => self.wire.read_exact(length).await?,
            _ => {
                self.closing = true;
                self.wire.read_to_end().await?
            }
        };
        Ok(HttpResponse {
            status,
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
            let text = String::from_utf8_lossy(&line);
            let (name, value) = text
                .split_once(':')
                .ok_or_else(|| protocol_error("HTTP/1.1", &line))?;
            let value = value.trim();
            match name.to_ascii_lowercase().as_str() {
                "content-length" => {
                    let length = value
                        .parse()
                        .map_err(|_| protocol_error("HTTP/1.1", &line))?;
                    headers.length = Some(length);
                }
                "transfer-encoding" => headers.chunked = value.eq_ignore_ascii_case("chunked"),
                "connection" => headers.close = value.eq_ignore_ascii_case("close"),
                "location" => headers.location = Some(value.to_owned()),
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
            let size = std::str::from_utf8(&line).ok();
            let size = size.and_then(|line| line.split(';').next());
            let size = size.and_then(|size| usize::from_str_radix(size.trim(), 16).ok());
            match size.ok_or_else(|| protocol_error("HTTP/1.1", &line))? {
                // Trailer fields may follow the last chunk.
                0 => return self.headers().await.map(|_| body.freeze()),
                size => {
                    self.wire.check_length(body.len() + size)?;
                    body.extend_from_slice(&self.wire.read_exact(size).await?);
                    self.wire.read_line().await?;
                }
            }
        }
    }
}

/// Parses a status line into the status code and whether keep-alive is the default.
fn status(line: &[u8]) -> Option<(u16, bool)> {
    let rest = line.strip_prefix(b"HTTP/1.")?;
    let status = std::str::from_utf8(rest.get(2..5)?).ok()?.parse().ok()?;
    Some((status, rest[0] != b'0'))
}
