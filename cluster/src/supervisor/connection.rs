//! RPC client for a cluster's supervisor.

use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use super::rpc::{ClusterStatus, Request, Response};
use super::socket;
use crate::clock::monotonic;
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::state::{AnyCluster, Clusters};

/// Timeout of requests that the supervisor handles at once.
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout of requests that may wait for servers to stop or to be prepared again.
pub const ACTION_TIMEOUT: Duration = Duration::from_secs(180);
/// Time allowed for a supervisor to stop its cluster.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
/// Time for which a request in progress may still finish after Ctrl-C.
pub const INTERRUPT_GRACE: Duration = Duration::from_secs(3);
/// Interval for checking whether the command was interrupted.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A connection to a supervisor.
#[derive(Debug)]
pub struct Connection {
    stream: BufReader<UnixStream>,
    /// The part of the next response that has arrived.
    line: Vec<u8>,
    interrupt: Interrupt,
    name: String,
    pid: u32,
}

impl Connection {
    /// # Errors
    /// The supervisor is gone, or does not listen.
    pub fn open(
        clusters: &Clusters,
        cluster: &AnyCluster,
        interrupt: &Interrupt,
    ) -> Result<Connection, Failure> {
        let name = cluster.name();
        let killed = || Failure::Cluster(killed_message(cluster));
        let pid = cluster.supervisor().ok_or_else(killed)?.pid;
        if matches!(cluster, AnyCluster::Kept(cluster) if cluster.is_stopped_simulation) {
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
        let stream = connect().map_err(|error| match cluster.supervisor() {
            Some(_) if error.kind() == ErrorKind::NotFound => stopped(name),
            Some(_) => unresponsive(name, pid, &error),
            None => killed(),
        })?;
        Ok(Connection {
            stream: BufReader::new(stream),
            line: Vec::new(),
            interrupt: interrupt.clone(),
            name: name.to_owned(),
            pid,
        })
    }

    /// Sends a request and waits for its first response. After Ctrl-C it waits only for a short grace period.
    ///
    /// # Errors
    /// The supervisor refused, exited or did not respond, or we were interrupted.
    pub fn request(&mut self, request: &Request) -> Result<Response, Failure> {
        let mut line = serde_json::to_vec(request).expect("a request is JSON");
        line.push(b'\n');
        // A supervisor that has closed the connection may have sent its reason first.
        if let Err(error) = self.stream.get_mut().write_all(&line)
            && error.kind() != ErrorKind::BrokenPipe
        {
            return Err(self.failure(&error));
        }
        let (timeout, grace) = match request {
            Request::Status | Request::Enter { .. } => (QUERY_TIMEOUT, INTERRUPT_GRACE),
            Request::AwaitReady { timeout } => {
                (timeout.saturating_add(QUERY_TIMEOUT), Duration::ZERO)
            }
            Request::Stop => (STOP_TIMEOUT, INTERRUPT_GRACE),
            _ => (ACTION_TIMEOUT, INTERRUPT_GRACE),
        };
        let response = self.receive(timeout, grace)?;
        response.ok_or_else(|| self.timed_out())
    }

    /// Waits for the next response, and after Ctrl-C for at most `grace`. `None` if the timeout expires.
    ///
    /// # Errors
    /// The supervisor refused or exited, or we were interrupted.
    pub fn receive(
        &mut self,
        timeout: Duration,
        grace: Duration,
    ) -> Result<Option<Response>, Failure> {
        let mut deadline = monotonic().saturating_add(timeout);
        loop {
            match self.stream.read_until(b'\n', &mut self.line) {
                Ok(_) if self.line.ends_with(b"\n") => break,
                Ok(_) => return Err(stopped(&self.name)),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) => return Err(self.failure(&error)),
            }
            if self.interrupt.is_set() {
                deadline = deadline.min(monotonic() + grace);
            }
            if monotonic() >= deadline {
                return self.interrupt.check().map(|()| None);
            }
        }
        match serde_json::from_slice(&std::mem::take(&mut self.line)) {
            Ok(Response::Refused(failure)) => Err(failure),
            Ok(response) => Ok(Some(response)),
            Err(_) => Err(self.unexpected_response()),
        }
    }

    /// Requests the cluster's status.
    ///
    /// # Errors
    /// As for [`Connection::request`].
    pub fn status(&mut self) -> Result<ClusterStatus, Failure> {
        match self.request(&Request::Status)? {
            Response::Status(status) => Ok(*status),
            _ => Err(self.unexpected_response()),
        }
    }

    /// The error for a response of the wrong type.
    pub fn unexpected_response(&self) -> Failure {
        self.failure(&io::Error::other("its response is invalid"))
    }

    /// The error for a response that is overdue.
    pub fn timed_out(&self) -> Failure {
        self.failure(&ErrorKind::TimedOut.into())
    }

    fn failure(&self, error: &io::Error) -> Failure {
        match error.kind() {
            ErrorKind::BrokenPipe | ErrorKind::ConnectionReset => stopped(&self.name),
            _ => unresponsive(&self.name, self.pid, error),
        }
    }
}

/// The message for a cluster whose supervisor was killed.
pub fn killed_message(cluster: &AnyCluster) -> String {
    let data = if cluster.is_of_run() {
        format!(
            "its data stays with its run, in {}",
            cluster.data_dir().display()
        )
    } else {
        "`paxosctl up` starts it again, given the same system or plan and the same name".to_owned()
    };
    let name = cluster.name();
    format!(
        "the supervisor of the cluster `{name}` was killed, which stopped all its nodes; `paxosctl down {name}` \
         cleans up, {data}"
    )
}

fn stopped(name: &str) -> Failure {
    Failure::Cluster(format!("the cluster `{name}` was stopped"))
}

fn unresponsive(name: &str, pid: u32, error: &io::Error) -> Failure {
    Failure::Cluster(format!(
        "the supervisor of the cluster `{name}` (pid {pid}) does not respond: {error}; `paxosctl down {name}` \
         kills it"
    ))
}
