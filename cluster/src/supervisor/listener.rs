//! Accepts the connections of commands, and passes their requests to the supervisor's loop.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::mpsc::{Sender, channel};
use std::thread::{self, Builder};
use std::time::Duration;

use super::rpc::{Request, Response};
use super::socket;
use crate::exit::Failure;

/// Pause after `accept` failed, which usually means that no file descriptor is left.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
/// Maximum length of a request line, in bytes.
const MAX_LINE_BYTES: u64 = 16 << 20;

/// The channel for the responses to one request. The request is over when it is dropped.
#[derive(Debug)]
pub(super) struct Responder(Sender<Response>);

impl Responder {
    /// A responder for work that no command requested.
    pub fn none() -> Responder {
        Responder(channel().0)
    }

    /// Never blocks. The command may be gone, which changes nothing.
    pub fn send(&self, response: Response) {
        let _ = self.0.send(response);
    }
}

pub(super) type Requests = Sender<(Request, Responder)>;

/// Serves each connection on its own thread.
pub(super) fn accept_loop(listener: &UnixListener, requests: &Requests) {
    loop {
        let Ok((stream, _)) = listener.accept() else {
            thread::sleep(ACCEPT_BACKOFF);
            continue;
        };
        let requests = requests.clone();
        let serve = move || drop(serve_connection(&stream, &requests));
        // If no thread can be spawned, the peer sees the connection closed.
        let _ = Builder::new().name("command".into()).spawn(serve);
    }
}

fn serve_connection(mut stream: &UnixStream, requests: &Requests) -> io::Result<()> {
    let (is_same_user, mut lines) = (socket::is_same_user(stream), BufReader::new(stream));
    let mut send = |response: &Response| {
        let mut line = serde_json::to_vec(response).expect("a response is JSON");
        line.push(b'\n');
        stream.write_all(&line)
    };
    if !is_same_user {
        let failure = Failure::Cluster("the cluster belongs to another user".into());
        return send(&Response::Refused(failure));
    }
    loop {
        let mut line = Vec::new();
        (&mut lines)
            .take(MAX_LINE_BYTES)
            .read_until(b'\n', &mut line)?;
        // This also ends a connection that was closed, even in the middle of a request.
        let request = serde_json::from_slice(&line)?;
        let (sender, responses) = channel();
        if requests.send((request, Responder(sender))).is_err() {
            return Ok(());
        }
        for response in responses {
            send(&response)?;
        }
    }
}
