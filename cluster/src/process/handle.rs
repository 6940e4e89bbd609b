//! Handle to one node process: its signals, state and stdin.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::process::{Child, ChildStdin};
use std::thread;
use std::time::Duration;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

use super::hosts::{HostedProcess, SharedHost};
use super::{Identity, ProcStat, RuntimeError};
use crate::clock::monotonic;

/// Time allowed for the kernel to kill, stop or resume a process.
pub const SIGNAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Polling interval while waiting for a state change. The kernel notifies only a tracer when a process stops, so its
/// state must be polled.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// State of a process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProcessState {
    Running,
    /// All its threads are stopped by a signal.
    Paused,
    /// Exited, with a readable status: `exit 0`, `signal 9`, or `gone` for a process that is not our child.
    Ended(String),
}

/// A node process that we started, or that an earlier command started.
///
/// Dropping it does nothing to the process: [`super::tear_down`] stops processes.
#[derive(Debug)]
pub struct Process {
    name: String,
    identity: Identity,
    parent: Parent,
    input: Option<Input>,
    ended: Option<String>,
}

/// The parent that reaps a process and so learns its exit status.
#[derive(Debug)]
enum Parent {
    /// This process.
    Us,
    /// The init process of its host, which reports exits to us. `own_pid` is the PID inside the host.
    Host { host: SharedHost, own_pid: u32 },
    /// A process that we cannot ask.
    Another,
}

/// The non-blocking write end of a node's stdin. A paused node reads nothing.
#[derive(Debug)]
struct Input {
    pipe: ChildStdin,
    unsent: VecDeque<u8>,
    /// Whether to close the pipe once all queued input is written.
    closing: bool,
}

impl Process {
    pub(super) fn from_child(name: &str, mut child: Child) -> Result<Process, RuntimeError> {
        let pid = child.id();
        // A child is not reaped until we wait for it, so even a dead one has its start time in /proc.
        let start_ticks = ProcStat::read(pid).map_or(0, |stat| stat.start_ticks);
        let identity = Identity { pid, start_ticks };
        Process::new(name, identity, Parent::Us, child.stdin.take())
    }

    pub(super) fn in_host(name: &str, started: HostedProcess) -> Result<Process, RuntimeError> {
        let HostedProcess {
            shared_host: host,
            pid,
            own_pid,
            input,
        } = started;
        let pid = pid.as_raw() as u32;
        // A process that is already gone gets start time 0, which matches no other process.
        let start_ticks = ProcStat::read(pid).map_or(0, |stat| stat.start_ticks);
        let identity = Identity { pid, start_ticks };
        Process::new(name, identity, Parent::Host { host, own_pid }, input)
    }

    fn new(
        name: &str,
        identity: Identity,
        parent: Parent,
        input: Option<ChildStdin>,
    ) -> Result<Process, RuntimeError> {
        let input = input
            .map(|pipe| {
                fcntl(pipe.as_fd(), FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
                Ok(Input {
                    pipe,
                    unsent: VecDeque::new(),
                    closing: false,
                })
            })
            .transpose()
            .map_err(|error: Errno| RuntimeError::Start {
                node: name.to_owned(),
                source: error.into(),
            })?;
        Ok(Process {
            name: name.to_owned(),
            identity,
            parent,
            input,
            ended: None,
        })
    }

    /// A process that another command started, if it is still alive, so that `down` can stop it.
    pub fn find(name: &str, identity: Identity) -> Option<Process> {
        identity.is_alive().then(|| Process {
            name: name.to_owned(),
            identity,
            parent: Parent::Another,
            input: None,
            ended: None,
        })
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn identity(&self) -> Identity {
        self.identity
    }

    pub fn pid(&self) -> u32 {
        self.identity.pid
    }

    /// The PID as the process itself sees and reports it.
    pub fn own_pid(&self) -> u32 {
        match self.parent {
            Parent::Host { own_pid, .. } => own_pid,
            Parent::Us | Parent::Another => self.identity.pid,
        }
    }

    /// The current state. An exit is remembered.
    pub fn state(&mut self) -> ProcessState {
        if self.ended.is_none() {
            self.ended = self.poll_exit();
        }
        match &self.ended {
            Some(status) => ProcessState::Ended(status.clone()),
            None if self.identity.is_stopped() => ProcessState::Paused,
            None => ProcessState::Running,
        }
    }

    /// The exit status, if the process has exited. Cheaper than [`Process::state`].
    pub fn ended(&mut self) -> Option<&str> {
        if self.ended.is_none() {
            self.ended = self.poll_exit();
        }
        self.ended.as_deref()
    }

    fn poll_exit(&self) -> Option<String> {
        match &self.parent {
            Parent::Us => {}
            Parent::Host { host, .. } => return host.take_exit(to_pid(self.identity)),
            Parent::Another => return (!self.identity.is_alive()).then(|| "gone".to_owned()),
        }
        match waitpid(to_pid(self.identity), Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::Exited(_, code)) => Some(format!("exit {code}")),
            Ok(WaitStatus::Signaled(_, signal, _)) => Some(format!("signal {}", signal as i32)),
            Ok(_) | Err(Errno::EINTR) => None,
            // Something else reaped the process, so it is gone in any case.
            Err(_) => Some("gone".to_owned()),
        }
    }

    /// Signals the node's whole process group. A node that has exited is left alone, because its group ID may have been
    /// reused.
    ///
    /// # Errors
    /// The system call failed.
    pub fn signal(&mut self, signal: Signal) -> Result<(), RuntimeError> {
        // An exited child keeps its PID until `ended` reaps it, so the PID cannot be reused in between.
        if self.ended().is_some() {
            return Ok(());
        }
        if let Parent::Host { host, .. } = &self.parent {
            // Signal through the host: only there is the PID safe from reuse until the exit is known.
            host.signal(to_pid(self.identity), signal);
            return Ok(());
        }
        match killpg(to_pid(self.identity), signal) {
            Ok(()) | Err(Errno::ESRCH) => Ok(()),
            Err(source) => Err(RuntimeError::Signal {
                node: self.name.clone(),
                pid: self.identity.pid,
                signal: signal.as_str(),
                source,
            }),
        }
    }

    /// Kills the process, and waits until it is gone. Returns whether it is.
    ///
    /// # Errors
    /// The system call failed.
    pub fn kill(&mut self) -> Result<bool, RuntimeError> {
        self.signal(Signal::SIGKILL)?;
        let is_over = |state: &ProcessState| matches!(state, ProcessState::Ended(_));
        let state = self.wait_for(monotonic() + SIGNAL_TIMEOUT, is_over);
        Ok(is_over(&state))
    }

    /// Waits until the process is in a state that `wanted` accepts, and returns that state; the
    /// state at the deadline otherwise. The deadline is a time of [`monotonic`].
    pub fn wait_for(
        &mut self,
        deadline: Duration,
        wanted: impl Fn(&ProcessState) -> bool,
    ) -> ProcessState {
        loop {
            let state = self.state();
            if wanted(&state) || monotonic() >= deadline {
                return state;
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// Queues a line for the node's stdin and writes as much as possible. Ignored if the node has exited or takes no
    /// commands.
    pub fn command(&mut self, line: &str) {
        if let Some(input) = &mut self.input
            && !input.closing
        {
            input.unsent.extend(line.as_bytes());
            input.unsent.push_back(b'\n');
            self.flush();
        }
    }

    /// Closes the node's stdin once all queued input is written.
    pub fn close_input(&mut self) {
        if let Some(input) = &mut self.input {
            input.closing = true;
            self.flush();
        }
    }

    /// Writes as much queued input as the pipe takes.
    pub fn flush(&mut self) {
        let done = match &mut self.input {
            None => return,
            Some(input) => match input.write_unsent() {
                Ok(()) => input.closing && input.unsent.is_empty(),
                // The reader is gone. Its exit is noticed elsewhere.
                Err(_) => true,
            },
        };
        if done {
            self.input = None;
        }
    }
}

impl Input {
    fn write_unsent(&mut self) -> io::Result<()> {
        while !self.unsent.is_empty() {
            match self.pipe.write(self.unsent.as_slices().0) {
                Ok(written) => drop(self.unsent.drain(..written)),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(()),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

fn to_pid(identity: Identity) -> Pid {
    // Linux pids stay below 2^22.
    Pid::from_raw(identity.pid as i32)
}
