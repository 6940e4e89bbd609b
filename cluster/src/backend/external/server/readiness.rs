//! Readiness probes: TCP, HTTP, log output or a command, as the description says.

use std::collections::VecDeque;
use std::io;
use std::net::{SocketAddrV4, TcpStream};
use std::time::Duration;

use paxosctl_engine::system::{Command, ReadinessProbe};
use paxosctl_sim::guest::is_simulated;

use super::Server;
use super::diagnose::ListenAddrs;
use super::health::HealthGate;
use crate::backend::external::error::StartError;
use crate::backend::external::host::Exec;
use crate::backend::external::node_map::{ALL_SERVERS, NodeMap, OWN_SERVER};
use crate::clients::login::is_refusal;
use crate::clock::monotonic;

/// Timeout of a probe command.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);
/// Connect timeout. It is short because connecting blocks the run loop.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(50);
/// The pause after a failed probe is this multiple of the probe's duration, to limit the load on a starting server.
const PAUSE_FACTOR: u32 = 4;
/// A command takes almost no virtual time, but much real time. In a simulation it counts with a duration in this range.
const SIMULATED_COMMAND: (Duration, Duration) =
    (Duration::from_millis(5), Duration::from_millis(50));
/// Upper bound of that pause: a probe that hung for seconds must not delay the next probe for longer still.
const MAX_PAUSE: Duration = Duration::from_millis(500);
/// A server that listens only on unexpected ports for this long was probably configured to.
const OTHER_PORT_GRACE: Duration = Duration::from_secs(3);
/// A server that nothing connects to is ready once it has run for this long.
const WORKER_READY_AFTER: Duration = Duration::from_secs(3);
/// Time for which a refused login is retried: a new account may not have reached a replica yet.
const REFUSAL_GRACE: Duration = Duration::from_secs(2);
const MIN_PROBE_INTERVAL: Duration = Duration::from_millis(1);
/// Bounds of the readiness polling interval. It starts short, because many servers are ready at once.
pub const MAX_PROBE_INTERVAL: Duration = Duration::from_millis(20);

/// Runs a server's readiness probes in order, retrying each until it has passed once.
#[derive(Debug, Default)]
pub struct Prober {
    /// Probes that have not passed yet.
    open: VecDeque<ReadinessProbe>,
    /// Set while a container starts for the first time.
    pub gate: Option<HealthGate>,
    /// Time since which the health check has passed without counting.
    passing_since: Option<Duration>,
    pending: Option<PendingProbe>,
    /// Start times of the first and the latest probe.
    begun: Option<Duration>,
    probed_at: Duration,
    retry_at: Duration,
    /// Whether the last probe could not start, because the image lacks its program.
    lacks_program: bool,
    listens_since: Option<Duration>,
    /// Whether the server is ready without a port, once that has been looked up.
    may_not_listen: Option<bool>,
    refused_since: Option<Duration>,
    /// Reason that the last probe failed.
    pub last: String,
}

/// A probe that runs asynchronously.
#[derive(Debug)]
enum PendingProbe {
    Command(Exec),
    /// With the number of times that the server's probe had passed before.
    Http(u64),
}

impl Prober {
    /// A prober with the server's startup probes.
    pub fn new(server: &Server) -> Prober {
        Prober {
            open: server.spec.ready.iter().cloned().collect(),
            ..Prober::default()
        }
    }

    /// Like [`Prober::new`], with Docker's timing for a health check.
    pub fn at_startup(server: &Server, map: &NodeMap) -> Prober {
        Prober {
            gate: HealthGate::of(server, map),
            ..Prober::new(server)
        }
    }

    /// A prober that does not depend on other servers: a command that addresses all of them is replaced by TCP probes
    /// of the same ports.
    pub fn single_server(server: &Server, map: &NodeMap) -> Prober {
        let conditions = server.spec.ready.iter();
        let open = conditions.flat_map(|ready| match ready {
            ReadinessProbe::Run(Command(args)) if args.iter().any(|arg| names_all(arg, map)) => {
                args.iter()
                    .flat_map(|arg| ports(arg))
                    .map(ReadinessProbe::Tcp)
                    .collect()
            }
            ready => vec![ready.clone()],
        });
        Prober {
            open: open.collect(),
            ..Prober::default()
        }
    }

    /// Advances the probes, if one is due. Returns whether the server is ready.
    pub fn poll(&mut self, server: &mut Server, map: &NodeMap) -> bool {
        if !server.hooks.are_done() {
            "`post_start` is still running".clone_into(&mut self.last);
            return false;
        }
        while let Some(ready) = self.open.front().cloned() {
            if self.pending.is_none() {
                if monotonic() < self.retry_at {
                    return false;
                }
                self.probed_at = monotonic();
                self.begun.get_or_insert(self.probed_at);
            }
            match self.check(&ready, server, map) {
                Ok(true) => drop(self.open.pop_front()),
                Ok(false) => return false,
                Err(reason)
                    if (self.lacks_program || is_not_found_by_shell(&reason))
                        && self.gate.is_some_and(|gate| gate.drops_impossible_check())
                        && is_health_check(&ready) =>
                {
                    self.replace_health_check(&ready, &reason, server);
                }
                Err(reason) => {
                    self.refused_since =
                        is_refusal(&reason).then(|| self.refused_since.unwrap_or(self.probed_at));
                    self.last = reason;
                    let now = monotonic();
                    let waited = now - self.begun.unwrap_or(now);
                    let mut took = now - self.probed_at;
                    if is_simulated() && matches!(ready, ReadinessProbe::Run(_)) {
                        took =
                            took.max((waited / 8).clamp(SIMULATED_COMMAND.0, SIMULATED_COMMAND.1));
                    }
                    self.retry_at = now + retry_pause(waited, took);
                    return false;
                }
            }
        }
        true
    }

    pub fn has_passed(&self) -> bool {
        self.open.is_empty()
    }

    /// Whether the server keeps refusing the login or the certificate of a built-in probe.
    pub fn is_refused(&self) -> bool {
        self.refused_since
            .is_some_and(|since| self.pending.is_none() && self.probed_at >= since + REFUSAL_GRACE)
    }

    /// Runs one probe. `Ok(false)` means that it is still in progress.
    fn check(
        &mut self,
        ready: &ReadinessProbe,
        server: &mut Server,
        map: &NodeMap,
    ) -> Result<bool, String> {
        self.lacks_program = false;
        match self.pending.take() {
            Some(PendingProbe::Command(exec)) => {
                let has_passed = self.poll_command(exec, server);
                self.apply_gate(has_passed, ready, server, map)
            }
            Some(PendingProbe::Http(passes)) => self.poll_http(passes, ready, server, map),
            None => match ready {
                ReadinessProbe::Tcp(port) => {
                    let made = connect(server, map, *port)?;
                    made.map(|_| true)
                        .map_err(|error| format!("port {port}: {error}"))
                }
                ReadinessProbe::Http(_) => {
                    self.poll_http(server.http_requests.passes(), ready, server, map)
                }
                ReadinessProbe::Listens => self.listens(server, map),
                ReadinessProbe::Prints(text) => match server.printed_at(text).is_some() {
                    true => Ok(true),
                    false => Err(format!("it has not printed `{text}` yet")),
                },
                ReadinessProbe::Run(command) => {
                    let timeout = server.spec.options.health.timeout.unwrap_or_default();
                    let exec = server.probe(command, map, timeout.max(COMMAND_TIMEOUT));
                    self.lacks_program = matches!(&exec, Err(StartError::Refused(error)) if error.is_program_missing_in_image());
                    let exec = exec.map_err(|error| error.to_string())?;
                    self.pending = Some(PendingProbe::Command(exec));
                    Ok(false)
                }
            },
        }
    }

    /// Whether the server listens on a port that its clients or its image expect, or has listened on others for a
    /// while. A server that nothing connects to need only keep running.
    fn listens(&mut self, server: &mut Server, map: &NodeMap) -> Result<bool, String> {
        let open = open_ports(server, map)?;
        let exposed = server
            .rootfs
            .iter()
            .filter_map(|instance| instance.image.config.tcp_ports.first());
        let of_clients = map.description.client.0.iter().flat_map(|arg| ports(arg));
        let expected: Vec<u16> = of_clients.chain(exposed.copied()).collect();
        if server.is_up(None)
            && monotonic() >= server.started_at + WORKER_READY_AFTER
            && *(self.may_not_listen)
                .get_or_insert_with(|| map.description.may_not_listen(&server.name))
        {
            server.is_assumed_ready |= open.is_empty() && server.restarts > 0;
            return Ok(true);
        }
        if open.is_empty() {
            return Err(
                "it is not listening on any port yet; if it never does, set `ready`".to_owned(),
            );
        }
        let since = *self.listens_since.get_or_insert_with(monotonic);
        let is_there = expected.is_empty() || expected.iter().any(|port| open.contains(port));
        match is_there || monotonic() >= since + OTHER_PORT_GRACE {
            true => Ok(true),
            false => Err(format!("it is not listening on port {} yet", expected[0])),
        }
    }

    /// Replaces a health check that cannot run by a probe for a listening port, also for the server's later starts.
    fn replace_health_check(&mut self, check: &ReadinessProbe, reason: &str, server: &mut Server) {
        let probes = self.open.iter_mut().chain(&mut server.spec.ready);
        for probe in probes.filter(|probe| *probe == check) {
            *probe = ReadinessProbe::Listens;
        }
        server.notes.push(format!(
            "the health check of {} cannot run ({reason}); the node counts as ready when it listens",
            server.name
        ));
    }

    /// Turns the pass of a health check into a failure if it does not count yet.
    fn apply_gate(
        &mut self,
        has_passed: Result<bool, String>,
        ready: &ReadinessProbe,
        server: &Server,
        map: &NodeMap,
    ) -> Result<bool, String> {
        if has_passed.is_err() {
            self.passing_since = None;
        }
        let Some(gate) = self
            .gate
            .filter(|_| is_health_check(ready) && has_passed == Ok(true))
        else {
            return has_passed;
        };
        let now = monotonic();
        let passing = now - *self.passing_since.get_or_insert(now);
        let listens = !open_ports(server, map)?.is_empty();
        match (
            gate.accepts(now - server.started_at, passing, listens),
            listens,
        ) {
            (true, _) => Ok(true),
            (false, true) => Err("its first health check is not due yet".to_owned()),
            (false, false) => {
                Err("its health check passes, but it is not listening yet".to_owned())
            }
        }
    }

    fn poll_command(&mut self, mut exec: Exec, server: &mut Server) -> Result<bool, String> {
        let Some(done) = exec.try_wait(&mut server.sandbox) else {
            self.pending = Some(PendingProbe::Command(exec));
            return Ok(false);
        };
        done.outcome().map(|_| true)
    }

    fn poll_http(
        &mut self,
        passes: u64,
        ready: &ReadinessProbe,
        server: &mut Server,
        map: &NodeMap,
    ) -> Result<bool, String> {
        let ReadinessProbe::Http(http) = ready else {
            return Ok(false);
        };
        let to = address(server, map, http.port)?;
        let (requests, host) = (&mut server.http_requests, &mut server.sandbox.host);
        if requests.passes() == passes {
            match requests.poll(http, to, || host.connect(to, CONNECT_TIMEOUT)) {
                Ok(()) => {}
                Err(reason) if requests.is_idle() => return Err(reason),
                Err(reason) => self.last = reason,
            }
        }
        self.pending = (requests.passes() == passes).then_some(PendingProbe::Http(passes));
        Ok(self.pending.is_none())
    }
}

/// The pause after a failed probe that `took` this long, when the server has been probed for `waited`.
pub fn retry_pause(waited: Duration, took: Duration) -> Duration {
    probe_interval(waited)
        .max(took * PAUSE_FACTOR)
        .min(MAX_PAUSE)
}

fn connect(server: &mut Server, map: &NodeMap, port: u16) -> Result<io::Result<TcpStream>, String> {
    let to = address(server, map, port)?;
    Ok(server.sandbox.host.connect(to, CONNECT_TIMEOUT))
}

fn address(server: &Server, map: &NodeMap, port: u16) -> Result<SocketAddrV4, String> {
    let node = map.node(&server.name).ok_or("it has no address")?;
    let ip = node.ip.parse().map_err(|_| "it has no address")?;
    Ok(SocketAddrV4::new(ip, port))
}

/// Whether a failure ends with a shell's complaint about a missing command.
fn is_not_found_by_shell(failure: &str) -> bool {
    failure.contains("sh: ") && failure.ends_with(" not found")
}

fn is_health_check(probe: &ReadinessProbe) -> bool {
    matches!(probe, ReadinessProbe::Run(command) if command.in_image().is_some())
}

/// The TCP ports on which other hosts can reach the server.
fn open_ports(server: &Server, map: &NodeMap) -> Result<Vec<u16>, String> {
    let listening = ListenAddrs::from_pid(server.sandbox.host.init_pid());
    Ok(listening.ports(*address(server, map, 0)?.ip()))
}

/// Whether a command argument has a placeholder for all servers.
fn names_all(arg: &str, map: &NodeMap) -> bool {
    let mut lists = map.description.lists.keys();
    arg.contains(ALL_SERVERS) || lists.any(|list| arg.contains(&format!("{{{list}}}")))
}

/// The ports in an argument's server placeholders.
fn ports(arg: &str) -> Vec<u16> {
    let ports = [ALL_SERVERS, OWN_SERVER]
        .into_iter()
        .flat_map(|prefix| arg.split(prefix).skip(1));
    let ports = ports.filter_map(|rest| rest.split('}').next()?.parse().ok());
    ports.collect()
}

/// The polling interval after waiting this long.
pub fn probe_interval(waited: Duration) -> Duration {
    (waited / 8).clamp(MIN_PROBE_INTERVAL, MAX_PROBE_INTERVAL)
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
    fn ports_are_taken_from_server_placeholders() {
        let arg = "--sentinels={servers:26379},{servers:6379}";
        assert_eq!(ports(arg), [26379, 6379]);
        assert_eq!(ports("http://{server:2379}"), [2379]);
        assert!(ports("{ip}:7000").is_empty());
    }
}
