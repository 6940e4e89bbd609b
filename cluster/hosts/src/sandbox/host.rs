//! The owner's handle to a host: starts it, runs programs in it, signals them and kills it.

mod connect;
mod programs;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::mpsc::Receiver;

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::waitpid;
use nix::unistd::{Pid, pipe2};
use paxosctl_sim::guest;
use paxosctl_sim::lineage::ChildCrash;

use super::channel::{Channel, Received};
use super::crash_source::CrashSource;
use super::init_protocol::{ProgramExit, ProgramSpec, Reply, Request, Setup};
use super::reexec;
use crate::disk::{Disk, append_only};
use crate::error::{HostError, KernelSettings, SetupFailure};
use crate::net::dns::Zone;
use crate::net::network::Network;
use crate::net::subnet::Subnet;
use crate::process::Identity;
use crate::rootfs::{ImageRole, RootFs, User};
use crate::spec::HostSpec;
use crate::tracer::{ClockCoverage, ClockSet, ClockSetting};

/// A program to run in a host.
#[derive(Debug)]
pub struct Program {
    /// The program (a path, or a name to look up in `PATH`) and its arguments.
    pub argv: Vec<OsString>,
    /// The complete environment. `HOME` and `TMPDIR` default to the working directory.
    pub env: Vec<(OsString, OsString)>,
    /// Working directory.
    pub dir: PathBuf,
    /// Standard input. `None` means `/dev/null`.
    pub stdin: Option<OwnedFd>,
    /// Standard output.
    pub stdout: OwnedFd,
    /// Standard error.
    pub stderr: OwnedFd,
}

impl Program {
    /// A program with no stdin and an empty environment, whose stdout and stderr go to one file.
    ///
    /// # Errors
    /// No file descriptor is available.
    pub fn new(argv: Vec<OsString>, dir: &Path, output: File) -> io::Result<Program> {
        Ok(Program {
            argv,
            env: Vec::new(),
            dir: dir.to_owned(),
            stdin: None,
            stdout: output.try_clone()?.into(),
            stderr: output.into(),
        })
    }
}

/// A rootless sandbox with its own processes, IP address, hostname and file system, connected only to the network that
/// it was started in. All its processes are killed when it is dropped, and when our process exits in any way.
#[derive(Debug)]
pub struct Host {
    network: Network,
    /// The host's number in the switch. `None` once it has left.
    number: Option<usize>,
    disk: Option<Disk>,
    init: InitProcess,
    tracer: Option<Tracer>,
    has_clock: bool,
    channel: Channel,
    exits: File,
    /// Whether `ends` is at its end of file: the first process is gone.
    has_ended: bool,
    orphan_crash: Option<i32>,
    orphan_failure: Option<i32>,
    child_crashes: Option<CrashSource>,
    /// The host's TUN device, once it is disconnected. Closing it would remove the interface, which programs notice.
    unplugged: Option<File>,
    /// Programs whose exit has not been reported yet, by their PID inside the host.
    programs: BTreeMap<i32, Pid>,
    /// Processes found by the last [`Host::alive`], with their PID inside the host.
    others: BTreeMap<Pid, i32>,
}

/// The process beside a host that answers some of its programs' calls: see [`crate::tracer`].
#[derive(Debug)]
struct Tracer(Child);

impl Drop for Tracer {
    fn drop(&mut self) {
        // The tracer keeps the host's mount and network namespaces alive.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A host's init process (PID 1). Its exit kills all other processes of the host.
#[derive(Debug)]
struct InitProcess(Pid);

impl Host {
    /// Starts a host without programs.
    ///
    /// # Errors
    /// [`HostError::Machine`] if this machine does not allow creating hosts. Other errors: the directory is missing, the
    /// disk belongs to another directory or cannot be mounted, or another host of the network has the name or the
    /// address.
    pub fn start(network: &Network, spec: &HostSpec) -> Result<Host, HostError> {
        Host::start_with(network, spec, None)
    }

    /// Like [`Host::start`], for a host that can also run the programs of an image: see [`Host::run_in_image`].
    ///
    /// # Errors
    /// Those of [`Host::start`]; or the image lacks the user, a mount source is missing, or there are no subordinate
    /// IDs.
    pub fn start_with(
        network: &Network,
        spec: &HostSpec,
        image: Option<&RootFs>,
    ) -> Result<Host, HostError> {
        let failed = |error: io::Error| {
            HostError::Other(format!("cannot start the host {}: {error}", spec.name))
        };
        let mut setup = Setup::from_spec(spec, image)?;
        setup.has_dynamic_names = network.has_directory();
        let zone = Zone(setup.names.clone());
        let disk = spec.disk.as_ref();
        if disk.is_some_and(|disk| disk.dir() != setup.dir) {
            let text = "its directory differs from its disk's directory";
            return Err(failed(io::Error::other(text)));
        }
        let (channel, other) = Channel::pair().map_err(|errno| failed(errno.into()))?;
        let (exits, exits_writer) =
            pipe2(OFlag::O_CLOEXEC | OFlag::O_NONBLOCK).map_err(|errno| failed(errno.into()))?;
        let (crashes, crashes_writer) =
            CrashSource::open(spec).map_err(|errno| failed(errno.into()))?;
        let traced = match spec.has_clock {
            // The supervisor does the tracer's work.
            _ if guest::is_simulated() => None,
            true => Some(reexec::TRACER_WITH_CLOCK),
            false => (disk.is_some() || crashes.is_some() || spec.flushes_lines)
                .then_some(reexec::TRACER),
        };
        let ids = image.filter(|image| image.has_many_ids);
        let args = [Some(&*spec.name), traced, ids.map(|_| reexec::MANY_IDS)];
        let args: Vec<&str> = args.into_iter().flatten().collect();
        let mut child = (network.spawn(reexec::HOST, &args, other)).map_err(failed)?;
        let spawned = channel.receive::<Reply>();
        let mut tracer = None;
        if traced.is_some() {
            tracer = Some(Tracer(child));
        } else {
            child.wait().map_err(failed)?;
        }
        let init = match spawned {
            Ok(Received {
                message: Reply::Trouble(failure),
                ..
            }) => return Err(to_error(&failure)),
            Ok(spawned) => InitProcess(spawned.pid),
            Err(_) => {
                let text = "the helper process exited";
                return Err(failed(io::Error::other(text)));
            }
        };
        let writers = Vec::from_iter([exits_writer].into_iter().chain(crashes_writer));
        let ready = channel
            .send(
                &Request::Live(Box::new(setup)),
                &Vec::from_iter(writers.iter().map(AsFd::as_fd)),
            )
            .and_then(|()| channel.receive::<Reply>());
        drop(writers);
        let ready = match (ready.map_err(failed)?, disk) {
            (
                Received {
                    message: Reply::Mounted,
                    files,
                    ..
                },
                Some(disk),
            ) => {
                let fuse = files.into_iter().next();
                let fuse = fuse.ok_or_else(|| failed(ErrorKind::InvalidData.into()))?;
                disk.set_clock(ClockSetting::RIGHT);
                disk.serve(fuse).map_err(failed)?;
                channel.receive::<Reply>().map_err(failed)?
            }
            (ready, _) => ready,
        };
        let device = match ready {
            Received {
                message: Reply::Trouble(failure),
                ..
            } => return Err(to_error(&failure)),
            ready => ready.files.into_iter().next(),
        };
        let device = device.ok_or_else(|| failed(ErrorKind::InvalidData.into()))?;
        let others = spec.names.iter().map(|(_, address)| *address);
        let (name, subnet) = (spec.name.clone(), Subnet::new(spec.address, others));
        let number = network
            .with_switch(move |switch| switch.join(&name, subnet, device))
            .map_err(|errno| failed(errno.into()))?
            .ok_or_else(|| {
                let taken = "its name or address is already in use in the network";
                failed(io::Error::other(taken))
            })?;
        if image.is_some() {
            network.with_switch(move |switch| switch.set_zone(number, zone));
        }
        Ok(Host {
            network: network.clone(),
            number: Some(number),
            disk: spec.disk.clone(),
            init,
            tracer,
            has_clock: spec.has_clock,
            channel,
            exits: exits.into(),
            has_ended: false,
            orphan_crash: None,
            orphan_failure: None,
            child_crashes: crashes.filter(CrashSource::is_connected),
            unplugged: None,
            programs: BTreeMap::new(),
            others: BTreeMap::new(),
        })
    }

    /// Starts a program in a new session, and returns its PID outside the host. In a paused host the program is stopped
    /// at once.
    ///
    /// # Errors
    /// [`HostError::NoProgram`] if there is no such program; or it cannot be started.
    pub fn run(&mut self, program: Program) -> Result<Pid, HostError> {
        self.start_program(program, None)
    }

    /// Like [`Host::run`], for a program of the host's image. Its directory is a path in the image, and is created if
    /// missing. Its environment is exactly the given one, usually [`RootFs::env`].
    ///
    /// # Errors
    /// The host has no image, or the image has no such program.
    pub fn run_in_image(&mut self, program: Program) -> Result<Pid, HostError> {
        self.start_program(program, Some(ImageRole::Exec))
    }

    /// Like [`Host::run_in_image`], for the container's main process. The image's programs reach its standard streams
    /// through `/proc/1/fd`.
    ///
    /// # Errors
    /// Those of [`Host::run_in_image`].
    pub fn run_entrypoint(&mut self, program: Program) -> Result<Pid, HostError> {
        self.start_program(program, Some(ImageRole::Entrypoint))
    }

    /// Like [`Host::run_in_image`], as `user` (`name`, `1000` or `name:group`) of the host's `image`.
    ///
    /// # Errors
    /// Those of [`Host::run_in_image`], or the image has no such user.
    pub fn run_in_image_as(
        &mut self,
        program: Program,
        image: &RootFs,
        user: &str,
    ) -> Result<Pid, HostError> {
        let user = User::parse(&image.image.root, user)?;
        self.start_program(program, Some(ImageRole::AsUser(user)))
    }

    fn start_program(
        &mut self,
        program: Program,
        role: Option<ImageRole>,
    ) -> Result<Pid, HostError> {
        let input = match program.stdin {
            Some(input) => input,
            None => File::open("/dev/null")
                .map_err(|error| HostError::Other(format!("cannot open /dev/null: {error}")))?
                .into(),
        };
        let start = ProgramSpec {
            argv: program.argv,
            env: program.env,
            dir: program.dir.into(),
            role,
        };
        let files = [&input, &program.stdout, &program.stderr].map(AsFd::as_fd);
        let started = self.request(&Request::Start(start), &files)?;
        if let Reply::Process(inside) = started.message {
            self.programs.insert(inside, started.pid);
        }
        Ok(started.pid)
    }

    /// Returns the programs that exited since the last call, with their status: `exit 0`, `signal 9`. Never blocks. A
    /// program that daemonized counts as exited, and its daemon appears in [`Host::alive`].
    pub fn ended(&mut self) -> Vec<(Pid, String)> {
        let mut ended = Vec::new();
        loop {
            let mut bytes = [0; ProgramExit::BYTES];
            // Each record is written atomically.
            match guest::try_read(&self.exits, &mut bytes) {
                Ok(ProgramExit::BYTES) => {
                    let end = ProgramExit::from_bytes(bytes);
                    let pid = self.programs.remove(&end.pid);
                    match (end.pid, end.status) {
                        (0, code @ 1..) => self.orphan_failure = Some(code),
                        (0, signal) => self.orphan_crash = self.orphan_crash.or(Some(-signal)),
                        _ => {}
                    }
                    ended.extend(pid.map(|pid| (pid, end.to_string())));
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return ended,
                // The whole host was killed.
                _ => {
                    self.has_ended = true;
                    let all = std::mem::take(&mut self.programs).into_values();
                    ended.extend(all.map(|pid| (pid, "signal 9".to_owned())));
                    return ended;
                }
            }
        }
    }

    /// Sets its wall clock, which a [`HostSpec`] has to ask for, for all programs at once.
    ///
    /// # Errors
    /// The machine does not support clock skew. [`Host::clock_coverage`] names the programs that escape it.
    pub fn set_clock(&mut self, setting: ClockSetting) -> Result<ClockSet, HostError> {
        if !self.has_clock {
            let text = "cannot set the clock: the host was created without `has_clock`";
            return Err(HostError::Other(text.into()));
        }
        match self.request(&Request::SetClock(setting), &[])?.message {
            Reply::ClockSet(set) => {
                self.disk.iter().for_each(|disk| disk.set_clock(setting));
                Ok(set)
            }
            _ => Err(host_gone()),
        }
    }

    /// The programs that do not follow its clock: those that run now, and those that ran under skew since the last call.
    pub fn clock_coverage(&mut self) -> ClockCoverage {
        match self
            .request(&Request::ClockCoverage, &[])
            .map(|reply| reply.message)
        {
            Ok(Reply::ClockCoverage(coverage)) => coverage,
            _ => ClockCoverage::default(),
        }
    }

    /// All processes of the host except init, however they were started.
    pub fn alive(&mut self) -> Vec<Pid> {
        self.others.clear();
        let mut next = self.request(&Request::Alive, &[]);
        while let Ok(Received {
            message: Reply::Process(inside),
            pid,
            ..
        }) = next
        {
            self.others.insert(pid, inside);
            next = self.receive();
        }
        self.others.keys().copied().collect()
    }

    /// The PID inside the host of a program that was started through this handle.
    pub fn pid_inside(&self, pid: Pid) -> Option<u32> {
        let program = self.programs.iter().find(|(_, outside)| **outside == pid);
        program.map(|(inside, _)| *inside as u32)
    }

    /// Signals a program that was started through this handle, or a process that [`Host::alive`] returned.
    pub fn signal(&mut self, pid: Pid, signal: Signal) {
        let program = self.programs.iter().find(|(_, outside)| **outside == pid);
        let inside = program.map(|(inside, _)| inside).or(self.others.get(&pid));
        if let Some(&inside) = inside {
            self.signal_inside(inside, signal);
        }
    }

    /// Kills a running program with all processes that it started, also those that have left its session.
    pub fn kill_tree(&mut self, pid: Pid) {
        if let Some((&pid, _)) = self.programs.iter().find(|(_, outside)| **outside == pid) {
            // A host that was killed has no processes.
            let _ = self.request(&Request::KillTree { pid }, &[]);
        }
    }

    /// The signal by which a daemon or another orphan crashed, if [`Host::ended`] has seen one since the last call.
    pub fn take_orphan_crash(&mut self) -> Option<i32> {
        self.orphan_crash.take()
    }

    /// The exit code of the last orphan that has failed since the last call, as far as [`Host::ended`] has seen.
    pub fn take_orphan_failure(&mut self) -> Option<i32> {
        self.orphan_failure.take()
    }

    /// Whether the crashes of the programs' descendants are observed. That needs a [`HostSpec`] that asks for it, Linux 6.15 and seccomp.
    pub fn observes_children(&self) -> bool {
        self.child_crashes.is_some()
    }

    /// The crashes of the programs' descendants since the last call.
    pub fn take_child_crashes(&mut self) -> Vec<ChildCrash> {
        self.child_crashes
            .as_mut()
            .map_or_else(Vec::new, CrashSource::take)
    }

    /// Signals every process of the host.
    pub fn signal_all(&mut self, signal: Signal) {
        self.signal_inside(-1, signal);
    }

    fn signal_inside(&self, pid: i32, signal: Signal) {
        let signal = signal as i32;
        // A host that was killed needs no signal.
        let _ = self.request(&Request::Signal { pid, signal }, &[]);
    }

    /// Stops every process, however fast they fork. The network keeps working: connections stay open but get no
    /// response.
    pub fn pause(&mut self) {
        let _ = self.request(&Request::Pause, &[]);
    }

    /// Pauses or resumes one program with all its processes, by its [PID inside the host](Host::pid_inside). It runs only while
    /// neither it nor the host is paused.
    pub fn pause_program(&mut self, pid: i32, is_paused: bool) {
        let _ = self.request(&Request::PauseProgram { pid, is_paused }, &[]);
    }

    /// Ends the pause of the host.
    pub fn resume(&mut self) {
        let _ = self.request(&Request::Resume, &[]);
    }

    /// Kills every process at once. When this returns, nothing of the host is left, and its files are as they were at
    /// that moment. Peers see its connections closed; to prevent that, [disconnect](Host::disconnect) it first.
    pub fn kill(self) {
        drop(self);
    }

    /// Takes the host off the network for good. No packet leaves it afterwards, and its programs do not notice.
    pub fn disconnect(&mut self) {
        if let Some(number) = self.number.take() {
            self.unplugged = self.network.with_switch(move |switch| switch.leave(number));
        }
    }

    /// Whether the host is of no further use: it is disconnected, or something else killed its init process.
    pub fn is_lost(&self) -> bool {
        self.number.is_none() || Identity::from_pid(self.init_pid()).is_none()
    }

    /// Kills the host as dropping it does, so that another host can take its name while this value still exists.
    pub fn end(&mut self) {
        self.init.kill_and_wait(self.disk.as_ref());
        self.tracer = None;
        self.disconnect();
        self.unplugged = None;
    }

    /// Gives the host a further address. Link rules apply to all addresses of a host.
    ///
    /// # Errors
    /// Another host of the network has the address, or this host has ended.
    pub fn add_address(&mut self, address: Ipv4Addr) -> Result<(), HostError> {
        let host = self.number.ok_or_else(host_gone)?;
        if !(self.network).with_switch(move |switch| switch.add_address(host, address)) {
            let taken = format!("another host already has the address {address}");
            return Err(HostError::Other(taken));
        }
        self.request(&Request::AddAddress(address), &[]).map(drop)
    }

    /// Makes a [writable](HostSpec::writable) directory append-only for the host's programs: each write is appended to
    /// a file in `dir`, whatever they truncate, overwrite or remove. `in_image` is an existing directory of the image
    /// at which it appears too. Returns the errors of writes that could not be stored.
    ///
    /// # Errors
    /// The machine has no usable `/dev/fuse`.
    pub fn mount_append_only(
        &mut self,
        dir: &Path,
        in_image: Option<&Path>,
    ) -> Result<Receiver<io::Error>, HostError> {
        let request = Request::MountShared {
            dir: dir.into(),
            in_image: in_image.map(OsString::from),
        };
        let fuse = self.request(&request, &[])?.files.pop();
        let served = append_only::serve(dir.to_owned(), fuse.ok_or_else(host_gone)?);
        self.receive()?;
        served.map_err(|error| HostError::Other(format!("cannot start a thread: {error}")))
    }

    /// The pid of its first process, by which others can [`enter`](crate::enter) it.
    pub fn init_pid(&self) -> u32 {
        self.init.0.as_raw() as u32
    }

    /// Whether [`Host::ended`] has reported the end of the whole host. [`Host::fd`] is always readable from then on,
    /// so an event loop must stop polling it.
    pub fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// A descriptor that is readable when [`Host::ended`] has an exit to report.
    pub fn fd(&self) -> BorrowedFd<'_> {
        self.exits.as_fd()
    }

    fn request(
        &self,
        request: &Request,
        files: &[BorrowedFd],
    ) -> Result<Received<Reply>, HostError> {
        let reply = self.round_trip(request, files).map_err(|_| host_gone())?;
        check_reply(reply)
    }

    fn receive(&self) -> Result<Received<Reply>, HostError> {
        check_reply(self.channel.receive().map_err(|_| host_gone())?)
    }

    fn round_trip(&self, request: &Request, files: &[BorrowedFd]) -> io::Result<Received<Reply>> {
        self.channel.send(request, files)?;
        self.channel.receive()
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.end();
    }
}

impl InitProcess {
    /// Kills init and waits until all processes of the host are gone. Also powers off the disk, because a process that
    /// is blocked in a FUSE request cannot exit.
    fn kill_and_wait(&mut self, disk: Option<&Disk>) {
        // Init is our child, so its PID is not reused until we reap it.
        if self.0.as_raw() > 0 {
            if !paxosctl_sim::guest::is_simulated() && kill(self.0, Signal::SIGSTOP).is_ok() {
                crate::process::count_unreaped(self.0.as_raw().unsigned_abs());
            }
            let _ = kill(self.0, Signal::SIGKILL);
            if let Some(disk) = disk {
                disk.power_off();
            }
            while waitpid(self.0, None) == Err(Errno::EINTR) {}
            self.0 = Pid::from_raw(0);
        }
    }
}

impl Drop for InitProcess {
    fn drop(&mut self) {
        self.kill_and_wait(None);
    }
}

fn check_reply(reply: Received<Reply>) -> Result<Received<Reply>, HostError> {
    match reply.message {
        Reply::Trouble(failure) => Err(to_error(&failure)),
        _ => Ok(reply),
    }
}

fn to_error(failure: &SetupFailure) -> HostError {
    failure.diagnose(&KernelSettings::current())
}

fn host_gone() -> HostError {
    HostError::Other("the host is gone: its init process was killed".into())
}
