//! One member of a [`Cluster`](super::Cluster): its current [`Host`], its services and its log.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read, Seek};
use std::net::{SocketAddrV4, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{env, iter, thread};

use nix::sys::signal::Signal;
use nix::unistd::Pid;
use paxosctl_faults::monotonic;

use super::{ClusterError, Result};
use crate::net::network::Network;
use crate::sandbox::host::{Host, Program};
use crate::spec::HostSpec;
use crate::tracer::ClockSetting;

/// Polling interval while waiting for a port or an exit.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Lines of output quoted in an error.
const QUOTED_LINES: usize = 40;
/// The status of a successful exit, as [`Host::ended`] reports it.
const SUCCESS: &str = "exit 0";

#[derive(Debug)]
pub(super) struct Node {
    pub spec: HostSpec,
    /// Outside the host's directory, so that a power loss does not truncate it.
    log_path: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// `None` while the node is down.
    host: Option<Host>,
    services: Vec<Service>,
    /// Exit statuses that no caller has been given yet.
    exits: BTreeMap<Pid, String>,
}

/// A long-running program, which is started again after each restart.
#[derive(Debug)]
struct Service {
    command: CommandSpec,
    pid: Pid,
}

/// The parts of a [`Command`] that apply inside a host. Unlike a `Command`, it can be kept for restarts.
#[derive(Debug)]
struct CommandSpec {
    argv: Vec<OsString>,
    env: Vec<(OsString, OsString)>,
    dir: PathBuf,
}

impl CommandSpec {
    fn new(command: &Command, host_dir: &Path) -> CommandSpec {
        let argv = iter::once(command.get_program()).chain(command.get_args());
        let mut env = BTreeMap::from([("PATH".into(), env::var_os("PATH"))]);
        for (name, value) in command.get_envs() {
            env.insert(name.to_owned(), value.map(OsString::from));
        }
        let env = env.into_iter();
        CommandSpec {
            argv: argv.map(OsString::from).collect(),
            env: (env.filter_map(|(name, value)| Some((name, value?)))).collect(),
            dir: (command.get_current_dir()).map_or(host_dir.to_owned(), |dir| host_dir.join(dir)),
        }
    }

    fn start(&self, host: &mut Host, output: &File) -> Result<Pid> {
        let program = (output.try_clone())
            .and_then(|output| Program::new(self.argv.clone(), &self.dir, output))
            .map_err(ClusterError::io("duplicate a file descriptor"))?;
        let env = self.env.clone();
        Ok(host.run(Program { env, ..program })?)
    }

    fn program(&self) -> String {
        self.argv[0].to_string_lossy().into_owned()
    }
}

impl State {
    fn host(&mut self, name: &str) -> Result<&mut Host> {
        (self.host.as_mut()).ok_or_else(|| ClusterError::HostDown(name.to_owned()))
    }

    fn collect_exits(&mut self) {
        if let Some(host) = &mut self.host {
            self.exits.extend(host.ended());
        }
    }

    fn shut_down(&mut self) {
        if let Some(mut host) = self.host.take() {
            host.end();
            self.exits.extend(host.ended());
        }
    }

    /// Takes the program and exit status of a service that failed. A successful exit counts only if the host has no
    /// process left, because a daemon's parent exits successfully.
    fn take_failure(&mut self) -> Option<(String, String)> {
        self.collect_exits();
        let exited = || {
            let services = self.services.iter();
            services.filter_map(|service| Some((service, self.exits.get(&service.pid)?)))
        };
        let (service, _) = match exited().find(|(_, status)| *status != SUCCESS) {
            Some(failed) => failed,
            None => {
                let last = exited().next_back()?;
                self.host.as_mut()?.alive().is_empty().then_some(last)?
            }
        };
        let (program, pid) = (service.command.program(), service.pid);
        Some((program, self.exits.remove(&pid)?))
    }
}

impl Node {
    pub fn start(network: &Network, spec: HostSpec, log_path: PathBuf) -> Result<Node> {
        let mut host = Host::start(network, &spec)?;
        if spec.has_clock {
            // A machine that cannot skew clocks says so now, rather than at the first fault.
            host.set_clock(ClockSetting::RIGHT)?;
        }
        let state = State {
            host: Some(host),
            services: Vec::new(),
            exits: BTreeMap::new(),
        };
        let node = Node {
            spec,
            log_path,
            state: Mutex::new(state),
        };
        node.open_log()?;
        Ok(node)
    }

    pub fn with_host<T>(&self, action: impl FnOnce(&mut Host) -> T) -> Result<T> {
        self.lock().host(&self.spec.name).map(action)
    }

    pub fn host_mut(&mut self) -> Result<&mut Host> {
        let state = self.state.get_mut().unwrap_or_else(PoisonError::into_inner);
        state.host(&self.spec.name)
    }

    pub fn spawn(&self, command: &Command) -> Result<Pid> {
        let command = CommandSpec::new(command, &self.spec.dir);
        let mut state = self.lock();
        let pid = command.start(state.host(&self.spec.name)?, &self.open_log()?)?;
        // The kernel reuses pids.
        state.exits.remove(&pid);
        state.services.push(Service { command, pid });
        Ok(pid)
    }

    pub fn run(&self, command: &Command, timeout: Duration) -> Result<String> {
        let command = CommandSpec::new(command, &self.spec.dir);
        let mut file = tempfile::tempfile().map_err(ClusterError::io("create a temporary file"))?;
        let pid = {
            let mut state = self.lock();
            let pid = command.start(state.host(&self.spec.name)?, &file)?;
            state.exits.remove(&pid);
            pid
        };
        let status = self.poll(timeout, |state| {
            state.collect_exits();
            Ok(state.exits.remove(&pid))
        })?;
        if status.is_none() {
            // A host that is down has no process left to kill.
            let _ = self.with_host(|host| host.signal(pid, Signal::SIGKILL));
        }
        let output = read_all(&mut file).map_err(ClusterError::io("read a program's output"))?;
        match status {
            Some(status) if status == SUCCESS => Ok(output),
            Some(status) => Err(self.exited(command.program(), status, &output)),
            None => {
                let awaited = format!("`{}` to exit", command.program());
                Err(self.timed_out(awaited, timeout, &output))
            }
        }
    }

    pub fn wait_for_port(&self, port: u16, timeout: Duration) -> Result<()> {
        let address = SocketAddrV4::new(self.spec.address, port);
        let ready = self.poll(timeout, |state| {
            let stream = state.host(&self.spec.name)?.connect(address, POLL_INTERVAL);
            if stream.is_ok_and(|stream| !is_self_connection(&stream)) {
                return Ok(Some(()));
            }
            match state.take_failure() {
                Some((program, status)) => Err(self.exited(program, status, &self.log()?)),
                None => Ok(None),
            }
        })?;
        match ready {
            Some(()) => Ok(()),
            None => Err(self.timed_out(format!("port {port}"), timeout, &self.log()?)),
        }
    }

    pub fn kill(&self) -> Result<()> {
        let mut state = self.lock();
        state.host(&self.spec.name)?;
        state.shut_down();
        Ok(())
    }

    /// Kills the host unless it is down, and calls `action` before another thread can restart it.
    pub fn while_down<T>(&self, action: impl FnOnce() -> T) -> T {
        let mut state = self.lock();
        state.shut_down();
        action()
    }

    /// Leaves the node down if the host or a service cannot be started.
    pub fn restart(&self, network: &Network) -> Result<()> {
        let mut state = self.lock();
        let state = &mut *state;
        state.shut_down();
        let mut host = Host::start(network, &self.spec)?;
        let log = self.open_log()?;
        for service in &mut state.services {
            state.exits.remove(&service.pid);
            service.pid = service.command.start(&mut host, &log)?;
            state.exits.remove(&service.pid);
        }
        state.host = Some(host);
        Ok(())
    }

    pub fn log(&self) -> Result<String> {
        let action = format!("read {}", self.log_path.display());
        let log = fs::read(&self.log_path).map_err(ClusterError::io(action))?;
        Ok(String::from_utf8_lossy(&log).into_owned())
    }

    fn open_log(&self) -> Result<File> {
        let action = format!("open {}", self.log_path.display());
        let log = File::options()
            .create(true)
            .append(true)
            .open(&self.log_path);
        log.map_err(ClusterError::io(action))
    }

    /// Repeats `check` until it returns a value; `None` on timeout. The lock is released between attempts, so that other
    /// threads can inject faults meanwhile.
    fn poll<T>(
        &self,
        timeout: Duration,
        mut check: impl FnMut(&mut State) -> Result<Option<T>>,
    ) -> Result<Option<T>> {
        let start = monotonic();
        loop {
            let is_last = monotonic() - start >= timeout;
            let found = check(&mut self.lock())?;
            if found.is_some() || is_last {
                return Ok(found);
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn exited(&self, program: String, status: String, output: &str) -> ClusterError {
        ClusterError::Exited {
            host: self.spec.name.clone(),
            program,
            status,
            output: tail(output),
        }
    }

    fn timed_out(&self, awaited: String, timeout: Duration, output: &str) -> ClusterError {
        ClusterError::Timeout {
            host: self.spec.name.clone(),
            awaited,
            timeout,
            output: tail(output),
        }
    }
}

/// Whether the socket connected to itself by TCP simultaneous open, as can happen with an unused ephemeral port.
fn is_self_connection(stream: &TcpStream) -> bool {
    stream.local_addr().ok() == stream.peer_addr().ok()
}

fn read_all(file: &mut File) -> io::Result<String> {
    let mut bytes = Vec::new();
    file.rewind()?;
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn tail(output: &str) -> String {
    let lines: Vec<&str> = output.lines().collect();
    lines[lines.len().saturating_sub(QUOTED_LINES)..].join("\n")
}
