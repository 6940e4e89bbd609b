//! A client node: its client processes and their operations in flight.
//!
//! An operation is sent once and never retried here.

mod command_writes;
mod process;
mod session;
mod stuck;

use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::Signal;
use nix::unistd::{Pid, pipe2};
use paxosctl_engine::run::closing::{CLIENT_TIMEOUT, OP_TIMEOUT, ProcessState, Recipient};
use paxosctl_engine::system::{Claim, ClientRoute};
use paxosctl_engine::workload::watch::FinalMark;
use paxosctl_engine::workload::{OpKind, Operation};
use paxosctl_hosts::{Host, HostError, Program};
use paxosctl_sim::guest::is_simulated;
use paxosctl_text::message;

use super::spread::{lane_count, share};
use crate::backend::common::load::CompletedOp;
use crate::backend::common::output_capture::{OutputCapture, OutputLog, last_lines};
use crate::backend::external::error::{LAST_LINES, StartError};
use crate::backend::external::host::Sandbox;
use crate::backend::external::node_map::{NodeMap, ProcessShare, READER, assertion_files};
use crate::backend::external::nodes::Nodes;
use crate::backend::external::server::FLUSH_HINT;
use crate::clients::jsonl::{
    ClientLine, DYNAMIC_ADDRESSES_ENV, FINAL_READS_ENV, LOCAL_READS_ENV, Reader, SESSIONS_ENV,
    write_request,
};
use crate::clock::monotonic;
use crate::process::cpu_wait;
use command_writes::CommandWrites;
use process::{ClientProcess, PendingOp};
use session::SessionTracker;

/// Delay before a client process that exited is replaced. It grows with each exit before becoming ready, up to this factor.
const RESPAWN_DELAY: Duration = Duration::from_millis(100);
const MAX_RESPAWN_FACTOR: u32 = 10;
/// Time to wait for a process's exit status after its stdout closes.
const EXIT_STATUS_TIMEOUT: Duration = Duration::from_millis(500);
/// Number of exits before becoming ready at which a client program is given up.
const MAX_EARLY_EXITS: u32 = 3;

/// The probe's number of concurrent operations, and the most processes that it spends on them unless there are more servers.
const PROBE_SESSIONS: u32 = 24;
const MAX_PROBE_PROCESSES: usize = 9;
/// Time beyond twice the first process's startup for which the probe's other processes are awaited.
const STARTUP_MARGIN: Duration = Duration::from_secs(1);

/// The purpose of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientKind {
    /// A client of the plan or of the final reads, with this many concurrent operations.
    Plan(u32),
    /// Has a process for each server, and enough sessions for operations that hang.
    Probe,
    /// Has a process for each server, which asks only that server.
    RollCall,
    /// Has a process for each server, which behaves like those of the plan's clients.
    Control,
}

/// A client node.
#[derive(Debug)]
pub struct Client {
    pub name: String,
    pub sandbox: Sandbox,
    /// The number of concurrent operations that the client should support.
    pub wanted: u32,
    kind: ClientKind,
    command_writes: Option<CommandWrites>,
    lanes: usize,
    processes: Vec<ClientProcess>,
    stuck: Vec<stuck::StuckProcess>,
    /// Round-robin index of the process that gets the next operation, if it is free.
    next_process: usize,
    /// Whether the client was killed by a fault, or is gone for good.
    pub is_down: bool,
    /// Whether each session has its own process, because it must keep its connection or its locks.
    process_per_session: bool,
    early_exits: u32,
    respawn_at: Duration,
    /// Monotonic times at which the client was started and its first process became ready.
    pub started: Duration,
    pub ready: Option<Duration>,
    /// Whether no process has become ready since the client joined, or since a fault restarted it.
    pub is_starting: bool,
    /// Log of the processes' stderr.
    stderr_log: Arc<OutputLog>,
}

impl Client {
    /// Starts a client's first process.
    ///
    /// # Errors
    /// The host cannot be created, or the program cannot be started.
    pub fn start(name: &str, kind: ClientKind, nodes: &Nodes) -> Result<Client, StartError> {
        let map = nodes.map();
        let sandbox = Sandbox::start(name, map, nodes.network())?;
        let path = stderr_path(name, map);
        map.creations.add_client_log(path.clone());
        let stderr_log = OutputLog::open(&path).map_err(|error| StartError::File(path, error))?;
        let lanes = lane_count(name, map);
        let wanted = match kind {
            ClientKind::Plan(sessions) => sessions,
            ClientKind::Probe => PROBE_SESSIONS.next_multiple_of(lanes as u32),
            ClientKind::RollCall | ClientKind::Control => lanes as u32,
        };
        let mut client = Client {
            kind,
            lanes,
            name: name.to_owned(),
            command_writes: CommandWrites::observe(name, &sandbox, nodes),
            sandbox,
            wanted,
            processes: Vec::new(),
            stuck: Vec::new(),
            next_process: 0,
            is_down: false,
            process_per_session: name != READER && map.needs_process_per_session(),
            early_exits: 0,
            respawn_at: Duration::ZERO,
            started: monotonic(),
            ready: None,
            is_starting: true,
            stderr_log,
        };
        client.spawn_process(map)?;
        Ok(client)
    }

    /// The number of the next process. It selects the server, so a replacement takes that of its predecessor.
    fn vacant_number(&self, servers: usize) -> usize {
        if self.processes.is_empty() && self.ready.is_some() {
            // While no process is left, each attempt tries another server.
            let sessions = if self.process_per_session {
                self.wanted as usize
            } else {
                servers
            };
            return self.early_exits as usize % servers.min(sessions).max(1);
        }
        (0..self.processes.len())
            .find(|number| self.processes.iter().all(|it| it.number != *number))
            .unwrap_or(self.processes.len())
    }

    fn spawn_process(&mut self, map: &NodeMap) -> Result<(), StartError> {
        let process = self.vacant_number(map.servers.len());
        let serves = Some(process as u32)
            .filter(|session| self.process_per_session && *session < self.wanted);
        let share = ProcessShare {
            only_server: None,
            process: process as u32,
            concurrency: match serves {
                Some(_) => 1,
                None if !matches!(self.kind, ClientKind::Plan(_)) => {
                    self.wanted / self.lanes as u32
                }
                // All processes of the final reads use one server.
                None if self.name == READER => share(self.wanted, self.expected(), process, 1),
                None => share(
                    self.wanted,
                    self.expected(),
                    self.processes.len(),
                    map.servers.len(),
                ),
            },
        };
        let command = match self.kind {
            ClientKind::RollCall => &map.description.direct_client(),
            _ => &map.description.client,
        };
        let argv = map
            .argv(command, &self.name, share)
            .map_err(StartError::Description)?;
        let mut env = map.env(&self.name).map_err(StartError::Description)?;
        let access = map.access_env(&map.description.client, &self.name);
        env.extend(access.map_err(StartError::Description)?);
        assertion_files::assign_file(&mut env, &self.name, false, map);
        let checks_sessions = self.process_per_session && matches!(map.claim(), Claim::Ordered(_));
        env.extend(checks_sessions.then(|| (SESSIONS_ENV.into(), "1".into())));
        if map.uses_names {
            env.extend([(DYNAMIC_ADDRESSES_ENV.into(), "1".into())]);
        }
        let reads_locally = self.name == READER && map.claim().allows_stale_reads();
        env.extend(reads_locally.then(|| (LOCAL_READS_ENV.into(), "1".into())));
        env.extend(
            (self.name == READER || self.kind == ClientKind::RollCall)
                .then(|| (FINAL_READS_ENV.into(), "1".into())),
        );
        let failed = |errno: nix::Error| HostError::Other(format!("cannot make a pipe: {errno}"));
        let (stdin, input) = pipe2(OFlag::O_CLOEXEC).map_err(failed)?;
        let (output, stdout) = pipe2(OFlag::O_CLOEXEC).map_err(failed)?;
        for ours in [&input, &output] {
            let flags = FcntlArg::F_SETFL(OFlag::O_NONBLOCK);
            fcntl(ours, flags).map_err(failed)?;
        }
        let errors = OutputCapture::start(self.stderr_log.clone(), Vec::new());
        let (errors, stderr) =
            errors.map_err(|error| StartError::File(map.dir(&self.name), error))?;
        let program = Program {
            argv,
            env,
            dir: map.data(&self.name),
            stdin: Some(stdin),
            stdout,
            stderr,
        };
        let command = self.sandbox.run(program, Host::run)?;
        let server = map.own_server_name(&self.name, share);
        let is_pinned = map.description.client_route(&[]) == ClientRoute::Assigned;
        self.processes.push(ClientProcess {
            assigned: server.clone().filter(|_| is_pinned),
            command,
            number: process,
            own_session: serves,
            session: checks_sessions.then(|| SessionTracker::new(map.description.sessions)),
            errors,
            input: input.into(),
            unsent: Vec::new(),
            output: output.into(),
            reader: Reader::with_evidence(map.pointer_evidence.clone()),
            concurrency: 0,
            open: BTreeMap::new(),
            server,
            has_received: false,
            malformed: 0,
            last_malformed: None,
            closed: None,
        });
        Ok(())
    }

    fn capacity(&self) -> u32 {
        self.processes.iter().map(|child| child.concurrency).sum()
    }

    /// Total concurrency once all processes are ready, assuming that those still starting match the others.
    fn expected(&self) -> u32 {
        let each = self.processes.iter().map(|child| child.concurrency);
        let each = each.max().unwrap_or(0);
        let silent = self.processes.iter().filter(|s| s.concurrency == 0);
        self.capacity() + silent.count() as u32 * each
    }

    pub fn is_ready(&self) -> bool {
        self.capacity() >= self.wanted
    }

    /// Whether another process is due. The concurrency that the first process reports determines how many are needed.
    fn needs_process(&self) -> bool {
        let count = self.processes.len();
        let lacks_capacity = (count == 0 || self.capacity() > 0) && self.expected() < self.wanted;
        match self.kind {
            // A program that has worked may only be waiting for its server.
            ClientKind::Plan(_) => lacks_capacity && (self.ready.is_some() || !self.gave_up()),
            _ => {
                count < self.lanes
                    || (lacks_capacity && count < MAX_PROBE_PROCESSES.next_multiple_of(self.lanes))
            }
        }
    }

    /// Whether all processes are ready, or the others have had their time. A program may not get ready while its server is down.
    pub fn has_started(&self) -> bool {
        let deadline = match self.ready {
            Some(ready) => ready + (ready - self.started) + STARTUP_MARGIN,
            None if self.gave_up() => return true,
            None => self.started + CLIENT_TIMEOUT,
        };
        monotonic() >= deadline
            || (!self.needs_process() && self.processes.iter().all(|it| it.concurrency > 0))
    }

    /// Makes a free process of the recipient the next to get an operation, and returns the session for that.
    pub fn aim_at(&mut self, recipient: Recipient) -> Option<u32> {
        let mut free = self
            .processes
            .iter()
            .enumerate()
            .filter(|(_, process)| process.is_free());
        let ((index, process), session) = match recipient {
            Recipient::Session(session) => return self.accepts(session).then_some(session),
            Recipient::Process(number) => (
                free.find(|(_, process)| process.number == number)?,
                self.idle_session(),
            ),
            Recipient::Lane(lane) => (
                free.find(|(_, process)| process.number % self.lanes == lane)?,
                Some(lane as u32),
            ),
        };
        self.next_process = index;
        process.own_session.or(session)
    }

    /// A session without an operation in flight.
    fn idle_session(&self) -> Option<u32> {
        let open = self
            .processes
            .iter()
            .flat_map(|process| process.open.values());
        (0..self.wanted).find(|session| {
            open.clone()
                .all(|op| op.timed_out || op.session != *session)
        })
    }

    /// Whether a free process would have a session for another operation.
    pub fn has_idle_session(&self) -> bool {
        self.process_per_session || self.idle_session().is_some()
    }

    pub fn process_states(&self) -> Vec<ProcessState> {
        let states = self.processes.iter().map(|process| ProcessState {
            number: process.number,
            concurrency: process.concurrency,
            free_slots: process.free_slots(),
        });
        states.collect()
    }

    /// Whether it has worked, and now has no ready process although no fault killed it.
    pub fn has_lost_processes(&self) -> bool {
        self.ready.is_some() && !self.is_down && self.capacity() == 0
    }

    /// Whether the program exited too often before becoming ready.
    pub fn gave_up(&self) -> bool {
        self.early_exits >= MAX_EARLY_EXITS
    }

    /// The last lines of the processes' stderr, including the entries for malformed responses.
    pub fn last_lines(&self, map: &NodeMap) -> Vec<String> {
        self.processes.iter().for_each(|child| child.errors.drain());
        last_lines(&stderr_path(&self.name, map), LAST_LINES)
    }

    /// Builds the error for a client that did not become ready.
    pub fn not_ready_error(&self, map: &NodeMap, timeout: Duration) -> StartError {
        let command = map.argv(&map.description.client, &self.name, ProcessShare::WHOLE);
        let command = command.unwrap_or_default();
        let command: Vec<_> = command.iter().map(|arg| arg.to_string_lossy()).collect();
        let last_lines = self.last_lines(map);
        let mut hint = match last_lines.is_empty() && !self.gave_up() {
            true => format!("; {FLUSH_HINT}"),
            false => String::new(),
        };
        if let Some(overload) = cpu_wait::describe_overload().filter(|_| !self.gave_up()) {
            hint += &format!("; {overload}");
        }
        StartError::NotReady {
            what: format!("the client {} is not ready", self.name),
            why: format!(
                "`{}` did not print {{\"type\":\"ready\"}}{hint}",
                message(&crate::redact::mask(&command.join(" ")))
            ),
            within: match self.gave_up() {
                true => Duration::ZERO,
                false => timeout,
            },
            last_lines,
        }
    }

    /// Whether the client accepts another operation now.
    pub fn is_free(&self) -> bool {
        !self.is_down && self.processes.iter().any(ClientProcess::is_free)
    }

    /// Whether the client accepts an operation of this session now. A paused client that holds a lock does not release
    /// it.
    pub fn accepts(&self, session: u32) -> bool {
        !(self.process_per_session && self.sandbox.is_paused())
            && self.processes.iter().any(|one| one.accepts(session))
    }

    /// The session's dedicated process, if it has one.
    pub fn session_pid(&self, session: u32) -> Option<Pid> {
        let own = self
            .processes
            .iter()
            .find(|one| one.own_session == Some(session));
        own.map(|child| child.command.pid)
    }

    /// The server of a session that has its own process, if it is known.
    pub fn session_server(&self, session: u32, map: &NodeMap) -> Option<String> {
        match self
            .processes
            .iter()
            .find(|one| one.own_session == Some(session))
        {
            Some(process) => process.server.clone(),
            None => map.own_server_name(
                &self.name,
                ProcessShare {
                    only_server: None,
                    process: session,
                    concurrency: 1,
                },
            ),
        }
    }

    /// Queues an operation. Call it only if the client [`Client::accepts`] the session's operations.
    pub fn submit(&mut self, id: u64, session: u32, operation: Operation) {
        // Round-robin, because each process has its own server: otherwise a slow load would use only one server.
        let count = self.processes.len();
        let mut indexes = (0..count).map(|after| (self.next_process + after) % count);
        let Some(index) = indexes.find(|&index| self.processes[index].accepts(session)) else {
            return;
        };
        self.next_process = index + 1;
        let child = &mut self.processes[index];
        let mut poll = operation
            .value
            .as_ref()
            .filter(|_| operation.function == OpKind::Poll)
            .cloned();
        if let Some(fields) = poll.as_mut().and_then(|it| it.as_object_mut()) {
            fields.remove(FinalMark::FIELD);
        }
        let (key, value) = (
            operation.key.as_ref(),
            poll.as_ref().or(operation.value.as_ref()),
        );
        write_request(
            &mut child.unsent,
            id,
            operation.function.as_str(),
            key,
            value,
        );
        let open = PendingOp {
            session,
            operation,
            deadline: monotonic() + OP_TIMEOUT,
            timed_out: false,
        };
        child.open.insert(id, open);
    }

    /// Writes the queued requests.
    pub fn flush(&mut self) {
        for child in &mut self.processes {
            child.write();
        }
    }

    /// Writes queued requests, reads responses, and replaces processes that exited.
    pub fn pump(&mut self, map: &NodeMap, returned: &mut Vec<CompletedOp>) {
        let now = monotonic();
        let readable = self.readable();
        let mut lines = Vec::new();
        let mut index = 0;
        while index < self.processes.len() {
            let child = &mut self.processes[index];
            child.write();
            let goes_on = !readable.contains(&child.output.as_raw_fd()) || child.read(&mut lines);
            for mut lines in lines.drain(..) {
                if let Some(writes) = &self.command_writes {
                    writes.review(&mut lines);
                }
                if let ClientLine::Ready { .. } | ClientLine::Answer(_) = lines {
                    self.early_exits = 0;
                    self.ready.get_or_insert(now);
                    self.is_starting = false;
                }
                returned.extend(child.handle_line(lines, map, &self.stderr_log));
            }
            child.expire_ops(now, returned);
            if !goes_on {
                child.closed.get_or_insert(now);
            } else if child.closed.is_none() && child.is_stuck() {
                let child = self.processes.remove(index);
                self.set_aside(child);
                self.respawn_at = now + self.respawn_delay();
                continue;
            }
            let closed = child.closed.unwrap_or(Duration::MAX);
            let status = match child.closed {
                Some(_) => self.sandbox.take_exit(child.command.pid),
                None => None,
            };
            if status.is_none() && now < closed.saturating_add(EXIT_STATUS_TIMEOUT) {
                index += 1;
                continue;
            }
            let child = self.processes.remove(index);
            self.early_exits += u32::from(child.concurrency == 0);
            self.respawn_at = now + self.respawn_delay();
            self.sandbox.kill(child.command.pid);
            let status = status.map_or("its output was closed".into(), |it| it.to_string());
            self.handle_exit(child, status, map, returned);
        }
        while !self.is_down
            && self.needs_process()
            && now >= self.respawn_at
            && let Err(error) = self.spawn_process(map)
        {
            self.stderr_log.write(format!("{error}\n").as_bytes());
            self.early_exits += 1;
            self.respawn_at = now + self.respawn_delay();
        }
    }

    fn respawn_delay(&self) -> Duration {
        RESPAWN_DELAY * self.early_exits.clamp(1, MAX_RESPAWN_FACTOR)
    }

    /// The outputs that may have data or be closed. One `poll` costs far less than a read of each, except in a simulation.
    fn readable(&self) -> BTreeSet<RawFd> {
        let mut fds = Vec::from_iter(self.fds().map(|fd| PollFd::new(fd, PollFlags::POLLIN)));
        if !is_simulated() && poll(&mut fds, PollTimeout::ZERO).is_ok() {
            fds.retain(|it| it.any() != Some(false));
        }
        fds.iter().map(|it| it.as_fd().as_raw_fd()).collect()
    }

    /// Completes the operations of a process that exited, with its last line of stderr as the reason.
    fn handle_exit(
        &mut self,
        mut child: ClientProcess,
        status: String,
        map: &NodeMap,
        returned: &mut Vec<CompletedOp>,
    ) {
        child.errors.drain();
        let last_lines = last_lines(&stderr_path(&self.name, map), LAST_LINES);
        let last = last_lines.iter().rfind(|line| !line.trim().is_empty());
        let last = last.map_or(String::new(), |line| format!(": {}", message(line)));
        child.abandon_ops(
            &format!("the client process exited: {status}{last}"),
            returned,
        );
    }

    /// Kills the client as a fault. Its operations in flight become indeterminate.
    pub fn kill(&mut self, returned: &mut Vec<CompletedOp>) {
        self.is_down = true;
        self.sandbox.terminate(Signal::SIGKILL);
        self.stuck.clear();
        for mut child in self.processes.drain(..) {
            child.abandon_ops("the client was killed", returned);
        }
    }

    /// Lets the client start new processes again.
    pub fn allow_restart(&mut self) {
        self.is_down = false;
        self.is_starting = true;
        self.early_exits = 0;
    }

    /// Descriptors to poll for responses.
    pub fn fds(&self) -> impl Iterator<Item = BorrowedFd<'_>> {
        let open = self.processes.iter().filter(|one| one.closed.is_none());
        open.map(|child| child.output.as_fd())
    }

    /// Descriptors to poll for writability, of the processes with unsent requests.
    pub fn blocked_fds(&self) -> impl Iterator<Item = BorrowedFd<'_>> {
        let blocked = self
            .processes
            .iter()
            .filter(|child| !child.unsent.is_empty());
        blocked.map(|child| child.input.as_fd())
    }
}

fn stderr_path(client: &str, map: &NodeMap) -> PathBuf {
    map.dir(client).join("stderr.log")
}
