//! Whether a server serves, as its description says.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddrV4, TcpStream};
use std::time::Duration;

use paxosctl_chaos::system::{Command, Http, Ready};

use super::errand::Errand;
use super::look::Listens;
use super::places::{ALL_SERVERS, Map, OWN_SERVER};
use super::server::Server;
use super::start::pause;
use crate::clock::monotonic;

/// How long one question may take.
const ASKED_WITHIN: Duration = Duration::from_secs(10);
/// The same over a connection within the machine.
const ANSWERED_WITHIN: Duration = Duration::from_millis(500);
/// How long such a connection may take to be made: everything else waits for it.
const CONNECTED_WITHIN: Duration = Duration::from_millis(50);
/// The pause after a failed probe is this multiple of the probe's duration, to limit the load on a starting server.
const PAUSES: u32 = 4;
/// Upper bound of that pause: a probe that hung for seconds must not delay the next probe for longer still.
const LONGEST_PAUSE: Duration = Duration::from_millis(500);
/// A server that listens only at other ports than expected for so long was probably told to.
const ELSEWHERE_FOR: Duration = Duration::from_secs(3);
/// As much of an answer is looked at, in bytes.
const LOOKED_AT: u64 = 1 << 20;

/// Asks one server after the other of its conditions, again and again, until each held once.
#[derive(Debug, Default)]
pub struct Asking {
    /// Conditions that did not hold yet.
    open: VecDeque<Ready>,
    question: Option<Question>,
    /// When the first question was asked, and the last one.
    begun: Option<Duration>,
    asked: Duration,
    again_at: Duration,
    listens_since: Option<Duration>,
    /// What the last question was answered.
    pub last: String,
}

/// What takes longer than a moment.
#[derive(Debug)]
enum Question {
    Command(Errand),
    Http(Download),
}

/// An answer over HTTP, as far as it came.
#[derive(Debug)]
struct Download {
    stream: TcpStream,
    answer: Vec<u8>,
    /// What came until then is an answer even if the connection stays open.
    by: Duration,
}

impl Asking {
    /// As ready as at the start.
    pub fn of(server: &Server) -> Asking {
        Asking {
            open: server.recipe.ready.iter().cloned().collect(),
            ..Asking::default()
        }
    }

    /// Whether this server serves, whatever the others do: a command that asks all of them means for one that
    /// it can be reached at the same ports.
    pub fn alone(server: &Server, map: &Map) -> Asking {
        let conditions = server.recipe.ready.iter();
        let open = conditions.flat_map(|ready| match ready {
            Ready::Run(Command(words)) if words.iter().any(|word| names_all(word, map)) => words
                .iter()
                .flat_map(|word| ports(word))
                .map(Ready::Tcp)
                .collect(),
            ready => vec![ready.clone()],
        });
        Asking {
            open: open.collect(),
            ..Asking::default()
        }
    }

    /// Asks once more, if it is time to; whether the server is ready.
    pub fn ask(&mut self, server: &mut Server, map: &Map) -> bool {
        while let Some(ready) = self.open.front().cloned() {
            if self.question.is_none() {
                if monotonic() < self.again_at {
                    return false;
                }
                self.asked = monotonic();
                self.begun.get_or_insert(self.asked);
            }
            match self.holds(&ready, server, map) {
                Ok(true) => drop(self.open.pop_front()),
                Ok(false) => return false,
                Err(why) => {
                    self.last = why;
                    let now = monotonic();
                    let waited = now - self.begun.unwrap_or(now);
                    self.again_at = now + retry_pause(waited, now - self.asked);
                    return false;
                }
            }
        }
        true
    }

    /// Whether it holds; `false` while that is being found out.
    fn holds(&mut self, ready: &Ready, server: &mut Server, map: &Map) -> Result<bool, String> {
        match self.question.take() {
            Some(Question::Command(errand)) => self.answer(errand, server),
            Some(Question::Http(download)) => self.read(download, ready),
            None => match ready {
                Ready::Tcp(port) => {
                    let made = connect(server, map, *port)?;
                    made.map(|_| true)
                        .map_err(|error| format!("port {port}: {error}"))
                }
                Ready::Http(http) => {
                    let begun = get(http, server, map)?;
                    let begun =
                        begun.map_err(|error| format!("http port {}: {error}", http.port))?;
                    self.question = Some(Question::Http(begun));
                    Ok(false)
                }
                Ready::Listens => self.listens(server, map),
                Ready::Prints(text) => match server.printed(text).is_some() {
                    true => Ok(true),
                    false => Err(format!("it did not print `{text}` yet")),
                },
                Ready::Run(command) => {
                    let errand = server.errand(command, map, ASKED_WITHIN);
                    let errand = errand.map_err(|error| error.to_string())?;
                    self.question = Some(Question::Command(errand));
                    Ok(false)
                }
            },
        }
    }

    /// Whether it listens where its clients or its image expect it, or has done so elsewhere for a while.
    fn listens(&mut self, server: &Server, map: &Map) -> Result<bool, String> {
        let open =
            Listens::of(server.sandbox.host.init_pid()).ports(*address(server, map, 0)?.ip());
        let exposed = server
            .instance
            .iter()
            .filter_map(|instance| instance.image.config.tcp_ports.first());
        let of_clients = map.description.client.0.iter().flat_map(|word| ports(word));
        let expected: Vec<u16> = of_clients.chain(exposed.copied()).collect();
        if open.is_empty() {
            return Err("it listens nowhere yet".to_owned());
        }
        let since = *self.listens_since.get_or_insert_with(monotonic);
        let is_there = expected.is_empty() || expected.iter().any(|port| open.contains(port));
        match is_there || monotonic() >= since + ELSEWHERE_FOR {
            true => Ok(true),
            false => Err(format!("it does not listen at port {} yet", expected[0])),
        }
    }

    fn answer(&mut self, mut errand: Errand, server: &mut Server) -> Result<bool, String> {
        let Some(done) = errand.done(&mut server.sandbox) else {
            self.question = Some(Question::Command(errand));
            return Ok(false);
        };
        done.outcome().map(|_| true)
    }

    fn read(&mut self, mut download: Download, ready: &Ready) -> Result<bool, String> {
        let Ready::Http(http) = ready else {
            return Ok(false);
        };
        if !download.is_over() {
            self.question = Some(Question::Http(download));
            return Ok(false);
        }
        if download.answer.is_empty() {
            return Err(format!("http port {}: no answer", http.port));
        }
        let text = String::from_utf8_lossy(&download.answer);
        let status = text.split(' ').nth(1).unwrap_or_default().to_owned();
        if !status.starts_with('2') {
            return Err(format!("http {} answered with status {status}", http.path));
        }
        match &http.contains {
            Some(wanted) if !text.contains(wanted) => {
                Err(format!("the answer of http {} lacks `{wanted}`", http.path))
            }
            _ => Ok(true),
        }
    }
}

impl Download {
    /// Reads what is there; whether nothing more is waited for.
    fn is_over(&mut self) -> bool {
        let left = LOOKED_AT.saturating_sub(self.answer.len() as u64);
        let read = (&mut self.stream).take(left).read_to_end(&mut self.answer);
        match read {
            Err(error) if error.kind() == ErrorKind::WouldBlock => monotonic() >= self.by,
            _ => true,
        }
    }
}

/// The pause after a failed probe that `took` this long, when the server has been probed for `waited`.
fn retry_pause(waited: Duration, took: Duration) -> Duration {
    pause(waited).max(took * PAUSES).min(LONGEST_PAUSE)
}

/// Begins a request.
fn get(http: &Http, server: &mut Server, map: &Map) -> Result<io::Result<Download>, String> {
    let to = address(server, map, http.port)?;
    let begin = |mut stream: TcpStream| {
        let path = &http.path;
        let request = format!("GET {path} HTTP/1.1\r\nHost: {to}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes())?;
        stream.set_nonblocking(true)?;
        Ok(Download {
            stream,
            answer: Vec::new(),
            by: monotonic() + ANSWERED_WITHIN,
        })
    };
    Ok(connect(server, map, http.port)?.and_then(begin))
}

fn connect(server: &mut Server, map: &Map, port: u16) -> Result<io::Result<TcpStream>, String> {
    let to = address(server, map, port)?;
    Ok(server.sandbox.host.connect(to, CONNECTED_WITHIN))
}

fn address(server: &Server, map: &Map, port: u16) -> Result<SocketAddrV4, String> {
    let place = map.node(&server.name).ok_or("it has no address")?;
    let ip = place.ip.parse().map_err(|_| "it has no address")?;
    Ok(SocketAddrV4::new(ip, port))
}

/// Whether a word of a command stands for all servers.
fn names_all(word: &str, map: &Map) -> bool {
    let mut lists = map.description.lists.keys();
    word.contains(ALL_SERVERS) || lists.any(|list| word.contains(&format!("{{{list}}}")))
}

/// The ports that a word has of all servers.
fn ports(word: &str) -> Vec<u16> {
    let ports = [ALL_SERVERS, OWN_SERVER]
        .into_iter()
        .flat_map(|place| word.split(place).skip(1));
    let ports = ports.filter_map(|rest| rest.split('}').next()?.parse().ok());
    ports.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_that_hung_is_repeated_soon() {
        let after = |ms| retry_pause(Duration::from_secs(9), Duration::from_millis(ms));
        assert_eq!(after(50), Duration::from_millis(200));
        assert_eq!(after(4000), Duration::from_millis(500));
    }

    #[test]
    fn a_question_to_all_servers_tells_at_which_ports_one_serves() {
        let word = "--sentinels={servers:26379},{servers:6379}";
        assert_eq!(ports(word), [26379, 6379]);
        assert_eq!(ports("http://{server:2379}"), [2379]);
        assert!(ports("{ip}:7000").is_empty());
    }
}
