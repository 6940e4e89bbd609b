//! RPC client for a cluster's supervisor.

use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use super::rpc::{ClusterStatus, Request, Response};
use super::socket;
use crate::program::clock::monotonic;
use crate::program::exit::Failure;
use crate::program::interrupt::Interrupt;
use crate::program::state::{Clusters, SupervisedCluster};

/// Timeout of requests that the supervisor handles at once.
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout of requests that may wait for servers to stop or to be prepared again.
const ACTION_TIMEOUT: Duration = Duration::from_secs(180);
/// Time for which a request in progress may still finish after Ctrl-C.
const INTERRUPT_GRACE: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A connection to a supervisor.
#[derive(Debug)]
pub struct Connection {
    stream: BufReader<UnixStream>,
    interrupt: Interrupt,
    name: String,
    pid: u32,
}

impl Connection {
    /// # Errors
    /// The supervisor is gone, or does not listen.
    pub fn open(
        clusters: &Clusters,
        cluster: &SupervisedCluster,
        interrupt: &Interrupt,
    ) -> Result<Connection, Failure> {
        clusters.require_supervised_visible(cluster)?;
        let name = &cluster.name;
        if !cluster.is_up() {
            return Err(Failure::Cluster(killed_message(name, cluster.keeper.pid)));
        }
        if cluster.is_stopped_simulation {
            return Err(Failure::Usage(format!(
                "`{name}` is a stopped simulation, which only a debugger can inspect; `paxosctl down {name}` ends it"
            )));
        }
        let connect = || -> io::Result<UnixStream> {
            let stream = socket::connect(&clusters.cluster_dir(name))?;
            stream.set_read_timeout(Some(POLL_INTERVAL))?;
            stream.set_write_timeout(Some(QUERY_TIMEOUT))?;
            Ok(stream)
        };
        let stream = connect().map_err(|error| match cluster.is_up() {
            true => unresponsive(name, cluster.keeper.pid, &error),
            false => Failure::Cluster(killed_message(name, cluster.keeper.pid)),
        })?;
        Ok(Connection {
            stream: BufReader::new(stream),
            interrupt: interrupt.clone(),
            name: name.clone(),
            pid: cluster.keeper.pid,
        })
    }

    /// Sends a request and waits for the response. After Ctrl-C it waits only for a short grace period.
    ///
    /// # Errors
    /// The supervisor refused, exited or did not respond, or we were interrupted.
    pub fn request(&mut self, request: &Request) -> Result<Response, Failure> {
        let timeout = match request {
            Request::Look | Request::Note(_) | Request::Enter { .. } => QUERY_TIMEOUT,
            Request::Act { .. }
            | Request::Watch { .. }
            | Request::Ahead
            | Request::Locate(_)
            | Request::End => ACTION_TIMEOUT,
        };
        let response = self.exchange(request, timeout);
        let response = response.map_err(|error| unresponsive(&self.name, self.pid, &error))?;
        match response {
            Some(Response::Refused(reason)) => Err(Failure::Cluster(reason)),
            Some(response) => Ok(response),
            None => {
                self.interrupt.check()?;
                Err(Failure::Cluster(format!(
                    "the cluster `{}` was stopped by another command",
                    self.name
                )))
            }
        }
    }

    /// `None` if the supervisor exited, or we were interrupted.
    fn exchange(&mut self, request: &Request, timeout: Duration) -> io::Result<Option<Response>> {
        let mut line = serde_json::to_vec(request).expect("a request is JSON");
        line.push(b'\n');
        match self.stream.get_mut().write_all(&line) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(None),
            written => written?,
        }
        line.clear();
        let mut deadline = monotonic() + timeout;
        let mut is_interrupted = false;
        while !line.ends_with(b"\n") {
            match self.stream.read_until(b'\n', &mut line) {
                Ok(0) => return Ok(None),
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::ConnectionReset => return Ok(None),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
            if self.interrupt.is_set() && !is_interrupted {
                is_interrupted = true;
                deadline = deadline.min(monotonic() + INTERRUPT_GRACE);
            }
            if monotonic() >= deadline && !line.ends_with(b"\n") {
                return match is_interrupted {
                    true => Ok(None),
                    false => Err(ErrorKind::TimedOut.into()),
                };
            }
        }
        Ok(Some(serde_json::from_slice(&line)?))
    }

    /// Requests the cluster's status.
    ///
    /// # Errors
    /// As for [`Connection::request`].
    pub fn status(&mut self) -> Result<ClusterStatus, Failure> {
        match self.request(&Request::Look)? {
            Response::Seen(seen) => Ok(*seen),
            _ => Err(self.unexpected_response()),
        }
    }

    /// The error for a response of the wrong type.
    pub fn unexpected_response(&self) -> Failure {
        let other = io::Error::other("it runs another version of paxosctl");
        unresponsive(&self.name, self.pid, &other)
    }
}

/// The message for a cluster whose supervisor was killed.
pub fn killed_message(name: &str, pid: u32) -> String {
    format!(
        "the supervisor of the cluster `{name}` (pid {pid}) was killed, which stopped all its nodes; \
         `paxosctl down {name}` cleans up, `paxosctl up` starts it again"
    )
}

fn unresponsive(name: &str, pid: u32, error: &io::Error) -> Failure {
    Failure::Cluster(format!(
        "the supervisor of the cluster `{name}` (pid {pid}) does not respond: {error}; `paxosctl down {name}` \
         kills it"
    ))
}
