//! A command's connection to the keeper of a cluster.

use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use super::questions::{Answer, Request, Seen};
use super::socket;
use crate::clock::monotonic;
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::state::{Clusters, KeptCluster};

/// How long a keeper may take for what it does at once.
const ANSWERED_WITHIN: Duration = Duration::from_secs(10);
/// The same for what it must wait for: servers that stop, and that are prepared anew.
const DONE_WITHIN: Duration = Duration::from_secs(180);
/// After Ctrl-C, what was begun may still be finished for so long.
const FINISHED_WITHIN: Duration = Duration::from_secs(3);
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// A connection to a keeper.
#[derive(Debug)]
pub struct Connection {
    stream: BufReader<UnixStream>,
    interrupt: Interrupt,
    name: String,
    pid: u32,
}

impl Connection {
    /// # Errors
    /// The keeper is gone, or does not listen.
    pub fn open(
        clusters: &Clusters,
        cluster: &KeptCluster,
        interrupt: &Interrupt,
    ) -> Result<Connection, Failure> {
        clusters.expect_kept_in_sight(cluster)?;
        let name = &cluster.name;
        if !cluster.is_up() {
            return Err(Failure::Cluster(killed(name, cluster.keeper.pid)));
        }
        let connect = || -> io::Result<UnixStream> {
            let stream = socket::connect(&clusters.dir_of(name))?;
            stream.set_read_timeout(Some(LOOK_EVERY))?;
            stream.set_write_timeout(Some(ANSWERED_WITHIN))?;
            Ok(stream)
        };
        let stream = connect().map_err(|error| match cluster.is_up() {
            true => silent(name, cluster.keeper.pid, &error),
            false => Failure::Cluster(killed(name, cluster.keeper.pid)),
        })?;
        Ok(Connection {
            stream: BufReader::new(stream),
            interrupt: interrupt.clone(),
            name: name.clone(),
            pid: cluster.keeper.pid,
        })
    }

    /// Asks, and waits for the answer. After Ctrl-C no longer than what was begun needs as a rule.
    ///
    /// # Errors
    /// The keeper refused, or ended, or does not answer; or we were interrupted.
    pub fn ask(&mut self, request: &Request) -> Result<Answer, Failure> {
        let within = match request {
            Request::Look | Request::Note(_) | Request::Enter { .. } => ANSWERED_WITHIN,
            Request::Act { .. } | Request::Watch { .. } | Request::Ahead | Request::End => {
                DONE_WITHIN
            }
        };
        let answer = self.exchange(request, within);
        let answer = answer.map_err(|error| silent(&self.name, self.pid, &error))?;
        match answer {
            Some(Answer::Refused(why)) => Err(Failure::Cluster(why)),
            Some(answer) => Ok(answer),
            None => {
                self.interrupt.check()?;
                Err(Failure::Cluster(format!(
                    "the cluster `{}` was stopped meanwhile",
                    self.name
                )))
            }
        }
    }

    /// None if the keeper ended, or we were interrupted.
    fn exchange(&mut self, request: &Request, within: Duration) -> io::Result<Option<Answer>> {
        let mut line = serde_json::to_vec(request).expect("a request is JSON");
        line.push(b'\n');
        match self.stream.get_mut().write_all(&line) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(None),
            written => written?,
        }
        line.clear();
        let mut deadline = monotonic() + within;
        let mut is_hurried = false;
        while !line.ends_with(b"\n") {
            match self.stream.read_until(b'\n', &mut line) {
                Ok(0) => return Ok(None),
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::ConnectionReset => return Ok(None),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
            if self.interrupt.is_set() && !is_hurried {
                is_hurried = true;
                deadline = deadline.min(monotonic() + FINISHED_WITHIN);
            }
            if monotonic() >= deadline && !line.ends_with(b"\n") {
                return match is_hurried {
                    true => Ok(None),
                    false => Err(ErrorKind::TimedOut.into()),
                };
            }
        }
        Ok(Some(serde_json::from_slice(&line)?))
    }

    /// How everything is.
    ///
    /// # Errors
    /// As for [`Connection::ask`].
    pub fn look(&mut self) -> Result<Seen, Failure> {
        match self.ask(&Request::Look)? {
            Answer::Seen(seen) => Ok(*seen),
            _ => Err(self.confused()),
        }
    }

    /// It answered something else.
    pub fn confused(&self) -> Failure {
        let other = io::Error::other("it is of another version of paxosctl");
        silent(&self.name, self.pid, &other)
    }
}

/// What to say of a cluster whose keeper was killed.
pub fn killed(name: &str, pid: u32) -> String {
    format!(
        "the process that kept the cluster `{name}` (pid {pid}) was killed, and all of the cluster \
         ended with it; `paxosctl down {name}` clears it away, `paxosctl up` starts it again"
    )
}

fn silent(name: &str, pid: u32, error: &io::Error) -> Failure {
    Failure::Cluster(format!(
        "the process that keeps the cluster `{name}` (pid {pid}) does not answer: {error}; `paxosctl \
         down {name}` ends it"
    ))
}
