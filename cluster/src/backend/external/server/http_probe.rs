//! The requests of an HTTP readiness probe.
//!
//! A server may be slow, or may never answer a request that came too early. Requests are therefore hedged: an unanswered
//! one stays open while another is sent, and any success counts. Each hedge also occupies a single-threaded server, so
//! all probers of a server share its requests, and the delay adapts to its latency and grows while it is silent.
//! Such a server answers its oldest request first, so an overdue request is only half-closed, and its response counts.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddrV4, TcpStream};
use std::time::Duration;

use paxosctl_engine::system::HttpProbe;

use crate::clients::login::mask_output;
use crate::clock::monotonic;

const TIMEOUT: Duration = Duration::from_secs(10);
/// The wait for a response before a further request, unless twice the last latency is longer.
const HEDGE_DELAY: Duration = Duration::from_millis(2500);
/// From this age of a request on, the data so far is judged even if the connection stays open.
const PATIENCE: Duration = Duration::from_millis(500);
/// Only this many of the oldest requests are kept when they are overdue.
const MAX_OVERDUE: usize = 16;
/// Maximum number of bytes read from an HTTP response.
const MAX_RESPONSE_BYTES: u64 = 1 << 20;

#[derive(Debug, Default)]
pub struct HttpRequests {
    open: Vec<Request>,
    last_sent: Duration,
    /// Of the last successful request.
    latency: Duration,
    /// Whether the probe has passed for the first time, but traffic would still queue up behind its hedges.
    is_draining: bool,
    passes: u64,
    last_fault: Duration,
    /// Responses to earlier requests do not count.
    valid_from: Duration,
    /// The time limit is near from here on, so a backoff could miss a server that ignored the earlier requests.
    backoff_ends: Option<Duration>,
}

#[derive(Debug)]
struct Request {
    stream: TcpStream,
    response: Vec<u8>,
    sent: Duration,
    deadline: Duration,
}

impl HttpRequests {
    /// Whether no response is awaited any longer.
    pub fn is_idle(&self) -> bool {
        self.open.iter().all(Request::is_overdue)
    }

    /// The number of times that the probe has passed.
    pub fn passes(&self) -> u64 {
        self.passes
    }

    pub fn cancel(&mut self) {
        (self.open, self.is_draining) = (Vec::new(), false);
    }

    pub fn note_fault(&mut self) {
        self.last_fault = monotonic();
    }

    /// From now on, only a new response to a request that was sent after the last fault or heal counts.
    pub fn begin_settling(&mut self, limit: Duration) {
        self.backoff_ends = Some(monotonic() + limit.saturating_sub(TIMEOUT));
        self.valid_from = self.last_fault;
        self.open
            .retain_mut(|request| !request.is_over() && request.response.is_empty());
    }

    /// Reads the responses, and sends a request if one is due.
    ///
    /// # Errors
    /// The latest request failed or is late. Those that are still open may yet succeed.
    pub fn poll(
        &mut self,
        http: &HttpProbe,
        to: SocketAddrV4,
        connect: impl FnOnce() -> io::Result<TcpStream>,
    ) -> Result<(), String> {
        let (now, mut outcome, mut success) = (monotonic(), Ok(()), None);
        let is_first = self.is_idle();
        let (mut has_answered, mut overdue) = (false, 0);
        self.open.retain_mut(|request| {
            // A single-threaded server begins a request only when it has answered the earlier ones.
            if has_answered {
                request.deadline = now + TIMEOUT;
            }
            let is_over = request.is_over();
            has_answered |= is_over && !request.response.is_empty();
            let has_news = request.sent == self.last_sent || !request.response.is_empty();
            if is_over || (has_news && now >= request.sent + PATIENCE) {
                match judge(&request.response, http) {
                    Ok(()) => success = Some(request.sent),
                    failure => outcome = failure,
                }
            }
            if !is_over && request.is_overdue() {
                // This releases a server that waits for us to close.
                let _ = request.stream.shutdown(Shutdown::Write);
                overdue += 1;
                return overdue <= MAX_OVERDUE;
            }
            !is_over
        });
        if let Some(sent) = success {
            self.latency = (now - sent).min(TIMEOUT);
            // The server is still busy with later hedges, which the next prober can use.
            self.open.retain(|request| request.sent > sent);
        }
        if success.is_some_and(|sent| sent >= self.valid_from) || self.is_draining {
            self.is_draining = self.passes == 0 && !self.is_idle();
            self.passes += u64::from(!self.is_draining);
            return Ok(());
        }
        let delay = match self.open.last() {
            _ if self.last_sent < self.valid_from => Duration::ZERO,
            Some(last) if last.sent == self.last_sent && last.response.is_empty() => {
                HEDGE_DELAY.max(2 * self.latency).max(self.backoff(now))
            }
            _ => PATIENCE,
        };
        if is_first || now >= self.last_sent + delay {
            self.last_sent = now;
            let request = connect().and_then(|stream| Request::send(stream, &http.path, to, now));
            self.open
                .push(request.map_err(|error| format!("http port {}: {error}", http.port))?);
        }
        outcome
    }

    fn backoff(&self, now: Duration) -> Duration {
        match self.open.first() {
            Some(oldest) if self.backoff_ends.is_none_or(|end| now < end) => {
                (now - oldest.sent) / 2
            }
            _ => Duration::ZERO,
        }
    }
}

impl Request {
    fn send(
        mut stream: TcpStream,
        path: &str,
        to: SocketAddrV4,
        now: Duration,
    ) -> io::Result<Request> {
        let request = format!("GET {path} HTTP/1.1\r\nHost: {to}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes())?;
        stream.set_nonblocking(true)?;
        Ok(Request {
            stream,
            response: Vec::new(),
            sent: now,
            deadline: now + TIMEOUT,
        })
    }

    fn is_overdue(&self) -> bool {
        monotonic() >= self.deadline
    }

    /// Reads the available data. Returns whether the response is complete, or began and timed out.
    fn is_over(&mut self) -> bool {
        let left = MAX_RESPONSE_BYTES.saturating_sub(self.response.len() as u64);
        match (&mut self.stream)
            .take(left)
            .read_to_end(&mut self.response)
        {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                has_whole_body(&self.response) || (!self.response.is_empty() && self.is_overdue())
            }
            _ => true,
        }
    }
}

fn judge(response: &[u8], http: &HttpProbe) -> Result<(), String> {
    if response.is_empty() {
        return Err(format!("http port {}: no response", http.port));
    }
    let text = String::from_utf8_lossy(response);
    let status = text.split(' ').nth(1).unwrap_or_default();
    if !status.starts_with('2') {
        let status = paxosctl_text::message(&mask_output(status));
        return Err(format!("http {} returned status {status}", http.path));
    }
    match &http.contains {
        Some(wanted) if !text.contains(wanted) => Err(format!(
            "the response of http {} does not contain `{wanted}`",
            http.path
        )),
        _ => Ok(()),
    }
}

/// Whether an HTTP response is complete by its own framing. Small servers often ignore `Connection: close`.
fn has_whole_body(response: &[u8]) -> bool {
    let Some(end) = memchr::memmem::find(response, b"\r\n\r\n") else {
        return false;
    };
    let head = String::from_utf8_lossy(&response[..end]).to_ascii_lowercase();
    let header = |name: &str| head.lines().find_map(|line| line.strip_prefix(name));
    if header("transfer-encoding:").is_some() {
        return response.ends_with(b"\r\n0\r\n\r\n");
    }
    let length = header("content-length:").and_then(|length| length.trim().parse().ok());
    length.is_some_and(|length| response[end + 4..].len() >= length)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queued_request_times_out_only_if_the_previous_one_is_unanswered() {
        for (previous, is_idle) in [
            ("HTTP/1.1 503 Busy\r\nContent-Length: 0\r\n\r\n", false),
            ("", true),
        ] {
            let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
            let port = listener.local_addr().unwrap().port();
            let to = SocketAddrV4::new(std::net::Ipv4Addr::LOCALHOST, port);
            let overdue = |response: &str| Request {
                response: response.into(),
                deadline: Duration::ZERO,
                ..Request::send(TcpStream::connect(to).unwrap(), "/", to, Duration::ZERO).unwrap()
            };
            let mut requests = HttpRequests {
                open: vec![overdue(previous), overdue("")],
                ..HttpRequests::default()
            };
            let http = HttpProbe {
                port,
                path: "/".to_owned(),
                contains: None,
            };
            let refused = || Err(ErrorKind::ConnectionRefused.into());
            assert!(requests.poll(&http, to, refused).is_err());
            assert_eq!(requests.is_idle(), is_idle);
        }
    }

    #[test]
    fn a_framed_http_response_ends_the_probe_while_the_connection_is_open() {
        for (first, last) in [
            ("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\no", "k"),
            ("HTTP/1.1 200 OK\r\ncontent-length:0\r\n", "\r\n"),
            (
                "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n",
                "0\r\n\r\n",
            ),
        ] {
            let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
            let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            stream.set_nonblocking(true).unwrap();
            let mut probe = Request {
                stream,
                response: first.into(),
                sent: Duration::ZERO,
                deadline: Duration::MAX,
            };
            assert!(!probe.is_over(), "{first}");
            probe.response.extend(last.bytes());
            assert!(probe.is_over(), "{first}");
        }
    }
}
