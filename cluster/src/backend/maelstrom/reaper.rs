//! The guard: a subreaper process between paxosctl and a node, which ensures that none of the node's processes outlives
//! either.
//!
//! A node may be a script that starts the real program, which may start others. All of them remain descendants of the
//! guard, even when orphaned. When paxosctl exits in any way, the guard's connection to it closes, and the guard kills
//! all its descendants before it exits.

use crate::backend::common::programs::unhosted_command;
use std::ffi::{CString, OsString};
use std::fs;
use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::ffi::OsStringExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitCode, Stdio};
use std::time::Duration;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::prctl::{set_child_subreaper, set_name, set_pdeathsig};
use nix::sys::signal::{SigSet, Signal, kill, killpg};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, dup2_stderr, dup2_stdin, dup2_stdout, execv, getpid};

/// The hidden first argument with which this program re-executes itself as a guard.
const ROLE: &str = "maelstrom-guard";
/// Interval for checking that the killed processes are gone.
const KILL_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Handle to a node's program and its guard.
#[derive(Debug)]
pub struct GuardedProcess {
    guard: Child,
    control: UnixStream,
    /// The incomplete last line from the guard.
    partial_line: Vec<u8>,
    pub input: ChildStdin,
    pub output: ChildStdout,
    /// The program's own PID, once the guard has reported it.
    pub pid: Option<u32>,
    ended: Option<String>,
}

impl GuardedProcess {
    /// Starts a program in `dir`.
    ///
    /// # Errors
    /// No process, pipe or socket can be created.
    pub fn start(
        argv: &[OsString],
        dir: &std::path::Path,
        errors: OwnedFd,
    ) -> io::Result<GuardedProcess> {
        let (control, other) = UnixStream::pair()?;
        let number = other.as_raw_fd();
        let mut command = unhosted_command("/proc/self/exe");
        command
            .arg0("paxosctl")
            .args([ROLE, &number.to_string()])
            .args(argv)
            .current_dir(dir)
            // Ctrl-C must reach only paxosctl, which then stops the node.
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(errors);
        // SAFETY: the closure only makes a system call. Only this child may inherit the socket.
        unsafe {
            command.pre_exec(move || {
                let inherited = std::os::fd::BorrowedFd::borrow_raw(number);
                fcntl(inherited, FcntlArg::F_SETFD(FdFlag::empty()))?;
                Ok(())
            });
        }
        crate::process::file_limit::restore_on_exec(&mut command);
        let mut guard = command.spawn()?;
        drop(other);
        control.set_nonblocking(true)?;
        let (Some(input), Some(output)) = (guard.stdin.take(), guard.stdout.take()) else {
            return Err(ErrorKind::BrokenPipe.into());
        };
        Ok(GuardedProcess {
            guard,
            control,
            partial_line: Vec::new(),
            input,
            output,
            pid: None,
            ended: None,
        })
    }

    /// The program's exit status, if it has exited: `exit 1`, `signal 9`, or the reason that it could not be started.
    pub fn ended(&mut self) -> Option<&str> {
        let mut chunk = [0; 256];
        while self.ended.is_none() {
            match self.control.read(&mut chunk) {
                Ok(0) => self.ended = Some("signal 9".to_owned()),
                Ok(count) => self.parse_control(&chunk[..count]),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(_) => break,
            }
        }
        self.ended.as_deref()
    }

    fn parse_control(&mut self, bytes: &[u8]) {
        self.partial_line.extend_from_slice(bytes);
        while let Some(end) = self.partial_line.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = self.partial_line.drain(..=end).collect();
            let line = String::from_utf8_lossy(&line[..end]).into_owned();
            match line.strip_prefix("pid ") {
                Some(pid) => self.pid = pid.parse().ok(),
                None => self.ended = Some(line),
            }
        }
    }

    /// PID of the guard, the ancestor of all the node's processes.
    pub fn id(&self) -> u32 {
        self.guard.id()
    }

    /// Sends SIGTERM to the program's process group, as a terminal would, and any other signal to every process of the
    /// node.
    pub fn signal(&mut self, signal: Signal) {
        // Ignore write errors: if the guard has exited, there is nothing to signal.
        let _ = self.control.write_all(&[signal as i32 as u8]);
    }

    /// The socket that becomes readable when the program exits.
    pub fn control(&self) -> &UnixStream {
        &self.control
    }
}

impl Drop for GuardedProcess {
    /// Kills all the node's processes, and returns when none is left.
    fn drop(&mut self) {
        let _ = self.control.shutdown(std::net::Shutdown::Write);
        let _ = self.guard.wait();
    }
}

/// Runs as a node's guard, if this process was re-executed for that.
pub fn guard_node() -> Option<ExitCode> {
    let mut arguments = std::env::args_os().skip(1);
    if arguments.next()? != ROLE {
        return None;
    }
    let number: RawFd = arguments.next()?.to_str()?.parse().ok()?;
    // SAFETY: paxosctl passed this descriptor, and nothing else here owns it.
    let control = UnixStream::from(unsafe { OwnedFd::from_raw_fd(number) });
    let done = guard(&control, arguments.collect());
    if let Err(error) = &done {
        let reason = match error.kind() {
            // The program itself was found earlier.
            ErrorKind::NotFound => "the interpreter in its shebang line was not found".to_owned(),
            _ if error.raw_os_error() == Some(Errno::ENOEXEC as i32) => {
                "it is not an executable for this machine".to_owned()
            }
            _ => error.to_string(),
        };
        let _ = writeln!(&control, "not started: {reason}");
    }
    kill_descendants();
    Some(ExitCode::from(u8::from(done.is_err())))
}

fn guard(control: &UnixStream, argv: Vec<OsString>) -> io::Result<()> {
    fcntl(control, FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC))?;
    let _ = set_name(c"paxosctl guard");
    set_child_subreaper(true)?;
    let children = SigSet::from(Signal::SIGCHLD);
    children.thread_block()?;
    let signals = SignalFd::with_flags(&children, SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK)?;
    let mut command = Command::new(argv.first().cloned().unwrap_or_default());
    command.process_group(0);
    let args = argv.into_iter().map(|arg| CString::new(arg.into_vec()));
    let args = args.collect::<Result<Vec<CString>, _>>()?;
    // SAFETY: the closure only makes system calls, and this process has one thread.
    unsafe {
        command.pre_exec(move || {
            SigSet::empty().thread_set_mask()?;
            set_pdeathsig(Signal::SIGKILL)?;
            // Use `execv`: `execvp` would pass an unknown format to a shell, whose error message explains nothing.
            let program = args.first().ok_or(ErrorKind::InvalidInput)?;
            match execv(program, &args)? {}
        });
    }
    let program = command.spawn();
    // Close our copies of the node's pipes, so that they close when it exits.
    let null = fs::OpenOptions::new()
        .read(true)
        .write(true)
        .open("/dev/null")?;
    dup2_stdin(&null)?;
    dup2_stdout(&null)?;
    dup2_stderr(&null)?;
    let program = Pid::from_raw(program?.id() as i32);
    writeln!(&*control, "pid {program}")?;
    loop {
        let mut ready = [
            PollFd::new(control.as_fd(), PollFlags::POLLIN),
            PollFd::new(signals.as_fd(), PollFlags::POLLIN),
        ];
        match poll(&mut ready, PollTimeout::NONE) {
            Err(Errno::EINTR) => continue,
            result => result?,
        };
        let [has_request, child] = ready.map(|one| one.any().unwrap_or(true));
        if child {
            while let Ok(Some(_)) = signals.read_signal() {}
            if let Some(status) = reap(program) {
                // Kill leftover processes first, so that a reported exit covers the whole node.
                kill_descendants();
                return writeln!(&*control, "{status}");
            }
        }
        let mut wanted = [0];
        if has_request {
            match (&*control).read(&mut wanted) {
                Ok(0) | Err(_) => return Ok(()),
                Ok(_) => send(program, i32::from(wanted[0])),
            }
        }
    }
}

fn send(program: Pid, signal: i32) {
    let Ok(signal) = Signal::try_from(signal) else {
        return;
    };
    if signal == Signal::SIGTERM {
        let _ = killpg(program, signal);
        return;
    }
    // Repeat until no new process appears: they may be forking.
    let mut signalled = Vec::new();
    loop {
        let new: Vec<Pid> = descendants(getpid())
            .into_iter()
            .filter(|pid| !signalled.contains(pid))
            .collect();
        if new.is_empty() {
            return;
        }
        for pid in &new {
            let _ = kill(*pid, signal);
        }
        signalled.extend(new);
    }
}

/// Reaps all exited children. Returns the program's status if it is among them.
fn reap(program: Pid) -> Option<String> {
    let mut status = None;
    loop {
        match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::Exited(pid, code)) if pid == program => {
                status = Some(format!("exit {code}"))
            }
            Ok(WaitStatus::Signaled(pid, signal, _)) if pid == program => {
                status = Some(format!("signal {}", signal as i32));
            }
            Ok(WaitStatus::StillAlive) | Err(_) => return status,
            Ok(_) => {}
        }
    }
}

/// Kills all descendants, and returns when none is left.
fn kill_descendants() {
    loop {
        let left = descendants(getpid());
        if left.is_empty() {
            return;
        }
        for pid in left {
            let _ = kill(pid, Signal::SIGKILL);
        }
        std::thread::sleep(KILL_POLL_INTERVAL);
        reap(Pid::from_raw(0));
    }
}

fn descendants(root: Pid) -> Vec<Pid> {
    let Ok(all) = fs::read_dir("/proc") else {
        return Vec::new();
    };
    let all = all.flatten();
    let pids = all.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    let with_parent: Vec<(i32, i32)> = pids.filter_map(|pid| Some((pid, parent(pid)?))).collect();
    let mut found = vec![root.as_raw()];
    let mut next = 0;
    while next < found.len() {
        let of = found[next];
        found.extend(
            with_parent
                .iter()
                .filter(|(_, parent)| *parent == of)
                .map(|(pid, _)| *pid),
        );
        next += 1;
    }
    found.drain(1..).map(Pid::from_raw).collect()
}

/// A process's parent PID: field 4 of its `stat`, after the name, which may contain anything.
fn parent(pid: i32) -> Option<i32> {
    let text = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let (_, fields) = text.rsplit_once(") ")?;
    fields.split_ascii_whitespace().nth(1)?.parse().ok()
}
