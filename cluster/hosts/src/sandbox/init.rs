//! The init process (PID 1) of a host. It sets up the host's network and file system, and starts and reaps programs.
//!
//! Nothing in a host outlives its owner. Init has a socket to the owner and exits when the socket closes or its parent
//! dies. The kernel then kills every process in the PID namespace, however it daemonized, and the network, mounts and
//! hostname go with it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddrV4;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::libc;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::prctl::{set_name, set_no_new_privs};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::socket::{AddressFamily, SockFlag, SockType, SockaddrIn, connect, socket};
use nix::sys::stat::Mode;
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, sethostname, setpgid, setsid, write};
use paxosctl_sim::guest;
use paxosctl_sim::lineage::{CRASH_SIGNALS, mark_program};

use super::channel::{Channel, Received};
use super::filesystem::{self, HiddenDirs, short_dir};
use super::init_protocol::{ProgramExit, ProgramSpec, Reply, Request, Setup};
use super::signal_tree::{processes, signal_each, stop_others, stop_tree};
use crate::error::{SetupFailure, SetupStep};
use crate::net::subnet::Subnet;
use crate::net::tun;
use crate::process::ProcStat;
use crate::program;
use crate::rootfs;
use crate::tracer::{self, TracerHandle};

/// PID -1: every process of the host except init.
const ALL: Pid = Pid::from_raw(-1);

/// Runs as init until the owner closes the channel. When it exits, all other processes of the host are killed.
pub(crate) fn run(channel: &Channel, root: bool, tracer: Option<TracerHandle>) {
    let _ = set_name(c"paxosctl host");
    let request = channel
        .send(&Reply::Born, &[])
        .and_then(|()| channel.receive::<Request>());
    // Otherwise the owner is gone.
    if let Ok(Received {
        message: Request::Live(setup),
        files,
        ..
    }) = request
    {
        match Init::new(channel, &setup, files, root, tracer) {
            Ok(mut init) => while init.poll_once().is_ok() {},
            Err(failure) => drop(channel.send(&Reply::Trouble(failure), &[])),
        }
    }
}

struct Init<'a> {
    channel: &'a Channel,
    covered: HiddenDirs,
    /// The host's directory by its short path.
    dir: PathBuf,
    signals: SignalFd,
    /// Pipe on which exits are reported to the owner.
    exit_pipe: OwnedFd,
    /// Exits that did not fit into the pipe yet.
    unreported: VecDeque<ProgramExit>,
    /// The programs that the owner started.
    programs: BTreeSet<Pid>,
    paused: bool,
    /// The processes of each program that is paused on its own.
    paused_programs: BTreeMap<i32, BTreeSet<i32>>,
    tracer: Option<TracerHandle>,
}

impl Init<'_> {
    fn new<'a>(
        channel: &'a Channel,
        setup: &Setup,
        files: Vec<OwnedFd>,
        root: bool,
        mut tracer: Option<TracerHandle>,
    ) -> Result<Init<'a>, SetupFailure> {
        let to_failure = |errno| SetupFailure::new(SetupStep::Channel, "", errno);
        let mut files = files.into_iter();
        let exit_pipe = files.next().ok_or(to_failure(Errno::EBADF))?;
        let image = setup.image.as_ref();
        let name = image.and_then(|image| image.hostname.as_ref());
        let name = name.unwrap_or(&setup.name);
        sethostname(name).map_err(|errno| SetupFailure::new(SetupStep::Network, name, errno))?;
        if setup.has_disk {
            tracer::check_processor()?;
        }
        let covered = filesystem::make(setup, |fuse| {
            let sent = hand_over(channel, fuse);
            sent.map_err(|error| SetupFailure::io(SetupStep::Channel, "", &error))
        })?;
        let others = setup.names.iter().map(|(_, address)| *address);
        let device = tun::make(&Subnet::new(setup.address, others))?;
        if image.is_some() || setup.has_dynamic_names {
            tun::route_name_server()?;
        }
        if guest::is_simulated() {
            paxosctl_sim::cover_sysctls()
                .map_err(|error| SetupFailure::io(SetupStep::Mount, "/proc/sys", &error))?;
        }
        if root {
            filesystem::protect_proc()?;
        }
        let dir = short_dir(&setup.name);
        if let Some(image) = image {
            rootfs::make(image, &dir)?;
        }
        // No process in the host may gain privileges through setuid.
        set_no_new_privs().map_err(to_failure)?;
        // Without a tracer, this closes the channel for crashes.
        let crashes = files.next().filter(|_| tracer.is_some());
        if let Some(tracer) = &mut tracer {
            tracer.install(
                setup.has_disk.then(|| setup.dir.clone()),
                crashes,
                setup.flushes_lines,
            );
        }
        if guest::is_simulated() && setup.has_disk {
            guest::on_sync(&setup.dir, crate::disk::SYNC_ALL_XATTR);
        }
        let children = SigSet::from(Signal::SIGCHLD);
        children.thread_block().map_err(to_failure)?;
        let flags = SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK;
        let signals = SignalFd::with_flags(&children, flags).map_err(to_failure)?;
        let sent = channel.send(&Reply::Lives, &[device.as_fd()]);
        sent.map_err(|error| SetupFailure::io(SetupStep::Channel, "", &error))?;
        Ok(Init {
            channel,
            covered,
            dir,
            signals,
            exit_pipe,
            unreported: VecDeque::new(),
            programs: BTreeSet::new(),
            paused: false,
            paused_programs: BTreeMap::new(),
            tracer,
        })
    }

    /// Runs one iteration of the event loop. An error means that the owner is gone.
    fn poll_once(&mut self) -> std::io::Result<()> {
        let waits = if self.unreported.is_empty() {
            PollFlags::empty()
        } else {
            PollFlags::POLLOUT
        };
        let mut ready = [
            PollFd::new(self.channel.as_fd(), PollFlags::POLLIN),
            PollFd::new(self.signals.as_fd(), PollFlags::POLLIN),
            PollFd::new(self.exit_pipe.as_fd(), waits),
        ];
        match poll(&mut ready, PollTimeout::NONE) {
            Err(Errno::EINTR) => return Ok(()),
            result => result?,
        };
        let [has_request, child, _] = ready.map(|one| one.any().unwrap_or(true));
        if child {
            while let Ok(Some(_)) = self.signals.read_signal() {}
            self.reap();
        }
        self.report_exits()?;
        if has_request {
            let Received { message, files, .. } = self.channel.receive()?;
            match self.handle(message, files) {
                Ok(()) => {}
                Err(RequestError::Failed(failure)) => {
                    self.channel.send(&Reply::Trouble(failure), &[])?
                }
                Err(RequestError::OwnerGone(error)) => return Err(error),
            }
        }
        Ok(())
    }

    /// Reaps all exited children, including orphans that were reparented to init.
    fn reap(&mut self) {
        loop {
            let (pid, how) = match waitpid(ALL, Some(WaitPidFlag::WNOHANG)) {
                Ok(WaitStatus::Exited(pid, code)) => (pid, code),
                Ok(WaitStatus::Signaled(pid, signal, _)) => (pid, -(signal as i32)),
                Ok(WaitStatus::StillAlive) | Err(_) => return,
                Ok(_) => continue,
            };
            if self.programs.remove(&pid) {
                let pid = pid.as_raw();
                self.unreported.push_back(ProgramExit { pid, status: how });
            } else if how > 0 || CRASH_SIGNALS.contains(&-how) {
                self.unreported.push_back(ProgramExit {
                    pid: 0,
                    status: how,
                });
            }
        }
    }

    /// Writes pending exits to the pipe until it is full.
    fn report_exits(&mut self) -> nix::Result<()> {
        while let Some(end) = self.unreported.front() {
            match write(&self.exit_pipe, &end.to_bytes()) {
                Ok(_) => drop(self.unreported.pop_front()),
                Err(Errno::EAGAIN) => return Ok(()),
                Err(Errno::EINTR) => {}
                Err(errno) => return Err(errno),
            }
        }
        Ok(())
    }

    fn handle(&mut self, request: Request, files: Vec<OwnedFd>) -> Result<(), RequestError> {
        // Errors of `kill` are ignored: the processes have already exited.
        match request {
            Request::Live(_) => {
                return Err(SetupFailure::new(SetupStep::Channel, "", Errno::EINVAL).into());
            }
            Request::Start(start) => return self.start(&start, files),
            Request::Alive => return self.list_processes(),
            Request::Connect(to) => return self.connect(to),
            Request::AddAddress(address) => tun::add_address(address)?,
            Request::SetClock(setting) if guest::is_simulated() => {
                let set = tracer::set_simulated_clock(setting);
                return Ok(self.channel.send(&Reply::ClockSet(set), &[])?);
            }
            Request::SetClock(setting) => {
                let tracer = self.tracer.as_ref();
                let none =
                    SetupFailure::new(SetupStep::Clock, "no tracer is running", Errno::ENOENT);
                let set = tracer.ok_or(none)?.set_clock(setting)?;
                return Ok(self.channel.send(&Reply::ClockSet(set), &[])?);
            }
            Request::ClockCoverage => {
                let coverage = self.tracer.as_ref().map(TracerHandle::clock_coverage);
                let reply = Reply::ClockCoverage(coverage.unwrap_or_default());
                return Ok(self.channel.send(&reply, &[])?);
            }
            Request::MountShared { dir, in_image } => {
                let dir = Path::new(&dir);
                let fuse = filesystem::mount_fuse(dir, "allow_other")?;
                hand_over(self.channel, fuse)?;
                // Until the kernel has fetched the root's attributes, its owner is unmapped and nothing can be created.
                fs::metadata(dir).map_err(|error| {
                    SetupFailure::io(SetupStep::Disk, dir.display().to_string(), &error)
                })?;
                if let Some(path) = in_image {
                    super::mounts::bind(dir, &rootfs::path_of(Path::new(&path)))?;
                }
            }
            Request::Signal { pid, signal } => {
                let signal = Signal::try_from(signal)
                    .map_err(|errno| SetupFailure::new(SetupStep::Channel, "", errno))?;
                let _ = kill(Pid::from_raw(pid), signal);
            }
            Request::KillTree { pid } => signal_each(stop_tree(pid), Signal::SIGKILL),
            Request::InterruptTree { pid } => {
                let tree = stop_tree(pid);
                signal_each(tree.iter().copied(), Signal::SIGINT);
                if !self.paused {
                    signal_each(tree, Signal::SIGCONT);
                }
            }
            Request::KillOthers { spared } => signal_each(stop_others(&spared), Signal::SIGKILL),
            Request::Pause => {
                self.paused = true;
                let _ = kill(ALL, Signal::SIGSTOP);
            }
            Request::Resume => {
                self.paused = false;
                if self.paused_programs.is_empty() {
                    let _ = kill(ALL, Signal::SIGCONT);
                } else {
                    let is_free = |pid: &i32| {
                        self.paused_programs
                            .values()
                            .all(|tree| !tree.contains(pid))
                    };
                    signal_each(processes().filter(is_free), Signal::SIGCONT);
                }
            }
            Request::PauseProgram { pid, is_paused } => {
                if is_paused {
                    self.paused_programs.insert(pid, stop_tree(pid));
                } else if let Some(tree) = self.paused_programs.remove(&pid)
                    && !self.paused
                {
                    signal_each(tree, Signal::SIGCONT);
                }
            }
        }
        Ok(self.channel.send(&Reply::Done, &[])?)
    }

    fn start(&mut self, start: &ProgramSpec, files: Vec<OwnedFd>) -> Result<(), RequestError> {
        let [input, output, errors] = <[OwnedFd; 3]>::try_from(files)
            .map_err(|_| SetupFailure::new(SetupStep::Channel, "", Errno::EBADF))?;
        let args = start.argv.iter().enumerate();
        for (index, arg) in args.filter(|_| !start.is_in_image()) {
            let arg = Path::new(arg);
            // Arguments may name programs too, as with `env` and `paxosctl serve`.
            if index == 0 || self.covered.has_program(arg) {
                self.covered.expose(arg)?;
            }
        }
        let mut command = program::command(start, &self.dir);
        command.stdin(input).stdout(output).stderr(errors);
        let prepare = || {
            mark_program();
            detach_terminal()
        };
        // SAFETY: the closure only makes system calls.
        unsafe { command.pre_exec(prepare) };
        let pid = program::spawn(command, start)?;
        self.programs.insert(pid);
        if self.paused {
            let _ = kill(pid, Signal::SIGSTOP);
        }
        Ok((self.channel).send_with_pid(pid, &Reply::Process(pid.as_raw()), &[])?)
    }

    /// Sends one reply per running process, then `Done`.
    fn list_processes(&mut self) -> Result<(), RequestError> {
        for pid in processes() {
            if ProcStat::read(pid as u32).is_none_or(ProcStat::is_gone) {
                continue;
            }
            let sent = (self.channel).send_with_pid(Pid::from_raw(pid), &Reply::Process(pid), &[]);
            match sent {
                // The process has just exited.
                Err(error) if error.raw_os_error() == Some(Errno::ESRCH as i32) => {}
                result => result?,
            }
        }
        // The owner may ask at once how those ended that are not listed.
        self.reap();
        let _ = self.report_exits();
        Ok(self.channel.send(&Reply::Done, &[])?)
    }

    /// Starts a connection and passes the socket to the owner. A socket stays in the network namespace that it was
    /// created in.
    fn connect(&self, to: SocketAddrV4) -> Result<(), RequestError> {
        let begin = || -> nix::Result<OwnedFd> {
            let socket = socket(
                AddressFamily::Inet,
                SockType::Stream,
                SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK,
                None,
            )?;
            match connect(socket.as_raw_fd(), &SockaddrIn::from(to)) {
                Ok(()) | Err(Errno::EINPROGRESS) => Ok(socket),
                Err(errno) => Err(errno),
            }
        };
        let socket = begin()
            .map_err(|errno| SetupFailure::new(SetupStep::Network, to.to_string(), errno))?;
        Ok(self.channel.send(&Reply::Connecting, &[socket.as_fd()])?)
    }
}

/// Asks the owner to serve a FUSE mount.
fn hand_over(channel: &Channel, fuse: fs::File) -> io::Result<()> {
    channel.send(&Reply::Mounted, &[fuse.as_fd()])?;
    // In a simulation, the owner cannot run while we wait in the kernel. Virtual time passes only after its turn.
    if guest::is_simulated() {
        std::thread::sleep(std::time::Duration::from_millis(1));
    }
    Ok(())
}

/// Reason that a request failed.
enum RequestError {
    Failed(SetupFailure),
    /// The channel to the owner is closed.
    OwnerGone(std::io::Error),
}

impl From<SetupFailure> for RequestError {
    fn from(failure: SetupFailure) -> RequestError {
        RequestError::Failed(failure)
    }
}

impl From<std::io::Error> for RequestError {
    fn from(error: std::io::Error) -> RequestError {
        RequestError::OwnerGone(error)
    }
}

/// Detaches this process from the controlling terminal, usually with `setsid`. But the kernel gives each session a full
/// CPU share (autogroup), so a process under `nice` stays in its session. So does a simulated one, which shares one core.
fn detach_terminal() -> io::Result<()> {
    // SAFETY: the call takes no pointers, and cannot fail for the process itself.
    if unsafe { libc::getpriority(libc::PRIO_PROCESS, 0) } <= 0 && !guest::is_simulated() {
        return Ok(setsid().map(drop)?);
    }
    if let Ok(terminal) = open(
        c"/dev/tty",
        OFlag::O_RDONLY | OFlag::O_NONBLOCK,
        Mode::empty(),
    ) {
        // SAFETY: this request has no argument.
        unsafe { libc::ioctl(terminal.as_raw_fd(), libc::TIOCNOTTY) };
    }
    Ok(setpgid(Pid::from_raw(0), Pid::from_raw(0))?)
}
