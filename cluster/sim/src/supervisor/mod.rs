//! The supervisor process: its namespaces, and the start of the harness.

mod beacon;
mod breakpoints;
mod calls;
mod clock;
mod crashes;
mod descriptors;
mod detach;
mod image;
mod instructions;
mod job_control;
mod layout;
mod lifecycle;
mod machine;
mod net;
mod procfs;
mod project;
mod recorder;
mod scheduler;
mod signals;
mod stalls;
mod watchdog;

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::os::unix::process::CommandExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::{Command, Stdio};
use std::{fs, io};

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, CpuSet, sched_getaffinity, sched_setaffinity, unshare};
use nix::sys::prctl::set_pdeathsig;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::Signal;
use nix::unistd::{ForkResult, Pid, fork, getegid, geteuid};

use crate::abi::arch;
use crate::abi::tracee::{self, Stop, Tid};
use crate::{Options, PRIVATE_DIR, Summary, kernel_files, platform};
use machine::Machine;

/// The user and group ID of the simulation, whoever starts it.
const OWNER: u32 = 1000;

/// The domain name, and so the boot ID, outside sandboxes.
const BOOT_ID: &str = "00000000-0000-4000-8000-000000000000";

/// Proof that this process is PID 1 of a simulation's namespaces.
pub struct Supervisor {
    _core: Option<UnixDatagram>,
}

impl Supervisor {
    /// Forks into new namespaces, and returns in the child. The parent exits with the child's status. The process must
    /// be single-threaded. Unless it `may_outlive` its own parent, it dies with that.
    ///
    /// # Errors
    /// The machine does not allow user namespaces.
    pub fn isolate(may_outlive: bool) -> io::Result<Supervisor> {
        let core = pin_to_core();
        let (user, group) = (geteuid(), getegid());
        unshare(
            CloneFlags::CLONE_NEWUSER
                | CloneFlags::CLONE_NEWPID
                | CloneFlags::CLONE_NEWNS
                | CloneFlags::CLONE_NEWNET
                | CloneFlags::CLONE_NEWIPC
                | CloneFlags::CLONE_NEWUTS,
        )?;
        fs::write("/proc/self/setgroups", "deny")?;
        fs::write("/proc/self/uid_map", format!("{OWNER} {user} 1"))?;
        fs::write("/proc/self/gid_map", format!("{OWNER} {group} 1"))?;
        set_pdeathsig((!may_outlive).then_some(Signal::SIGKILL))?;
        // SAFETY: `unshare` has verified that this process has one thread.
        if let ForkResult::Parent { child } = unsafe { fork() }? {
            match Tid(child.as_raw()).wait() {
                Stop::Exited(code) => std::process::exit(code),
                _ => unreachable!("the child is not traced"),
            }
        }
        set_pdeathsig(Signal::SIGKILL)?;
        let none = None::<&str>;
        mount(none, "/", none, MsFlags::MS_SLAVE | MsFlags::MS_REC, none)?;
        for (kind, path) in [("proc", "/proc"), ("tmpfs", PRIVATE_DIR)] {
            // Sandboxes remount each path with the flags of every mount there, and may not clear any.
            let covered =
                MsFlags::from_bits_truncate(nix::sys::statvfs::statvfs(path)?.flags().bits());
            let flags = covered & (MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC);
            mount(Some(kind), path, Some(kind), flags, none)?;
        }
        nix::sys::stat::umask(nix::sys::stat::Mode::from_bits_truncate(0o022));
        kernel_files::cover_sysfs()?;
        nix::unistd::sethostname("localhost")?;
        // SAFETY: the call reads exactly that many bytes.
        Errno::result(unsafe { libc::setdomainname(BOOT_ID.as_ptr().cast(), BOOT_ID.len()) })?;
        calls::raise_loopback()?;
        Ok(Supervisor { _core: core })
    }

    /// Runs the harness to its end, and kills what it left. If standard input is a pipe, closing it sends the harness
    /// SIGTERM.
    pub fn run(self, mut options: Options) -> Summary {
        let mut machine = match Machine::new(&mut options) {
            Ok(machine) => machine,
            Err(error) => {
                let failure = Some(format!("cannot start the supervisor: {error}"));
                return Summary {
                    failure,
                    ..Summary::default()
                };
            }
        };
        let done = catch_unwind(AssertUnwindSafe(|| {
            let harness = start_harness(&options).map_err(|error| error.to_string())?;
            machine.run(harness)
        }));
        let done = done.unwrap_or_else(|panic| {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text = text.or(panic.downcast_ref::<&str>().copied());
            Err(format!("internal error: {}", text.unwrap_or_default()))
        });
        watchdog::stop();
        let Some(done) = done.transpose() else {
            let stopped = Some(machine.detach_subjects());
            return Summary {
                stopped,
                ..machine.recorder.finish(machine.now, Ok(0))
            };
        };
        // In this PID namespace, -1 reaches only the simulation's processes.
        let _ = nix::sys::signal::kill(Pid::from_raw(-1), Signal::SIGKILL);
        while tracee::wait(None).is_ok() {}
        machine
            .breakpoints
            .summarize(machine.recorder.finish(machine.now, done))
    }
}

/// Pins the simulation to the core that the fewest others have claimed: a hand-over between cores costs several times
/// as much. The claim is an abstract socket name, which disappears with the process.
fn pin_to_core() -> Option<UnixDatagram> {
    let this = Pid::from_raw(0);
    let allowed = sched_getaffinity(this).ok()?;
    let mut cores: Vec<usize> = (0..CpuSet::count())
        .filter(|&core| allowed.is_set(core) == Ok(true))
        .collect();
    let current = nix::sched::sched_getcpu().ok()?;
    cores.sort_by_key(|&core| core != current);
    let mut claims = (0..64).flat_map(|round| cores.iter().map(move |&core| (round, core)));
    claims.find_map(|(round, core)| {
        let name = SocketAddr::from_abstract_name(format!("paxosctl-sim-{core}-{round}")).ok()?;
        let claim = UnixDatagram::bind_addr(&name).ok()?;
        let mut only = CpuSet::new();
        only.set(core)
            .and_then(|()| sched_setaffinity(this, &only))
            .ok()?;
        Some(claim)
    })
}

/// Returns the harness, stopped at the end of its `execve`.
fn start_harness(options: &Options) -> io::Result<Tid> {
    let (_, most) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, most, most)?;
    arch::prepare_supervisor()?;
    let (gate, opener) = io::pipe()?;
    // SAFETY: this process has one thread.
    let ForkResult::Parent { child } = unsafe { fork() }? else {
        drop(opener);
        let _ = nix::unistd::read(gate, &mut [0]);
        for (resource, wanted) in platform::LIMITS {
            let hard = getrlimit(resource).map_or(wanted, |(_, hard)| hard);
            let may_rise = matches!(resource, Resource::RLIMIT_STACK | Resource::RLIMIT_CORE);
            let _ = setrlimit(
                resource,
                hard.min(wanted),
                if may_rise { hard } else { hard.min(wanted) },
            );
        }
        // SAFETY: the calls take no pointers, and install no handler.
        unsafe {
            libc::personality(libc::ADDR_NO_RANDOMIZE as _);
            libc::setpgid(0, 0);
            (1..=64).for_each(|signal| _ = libc::signal(signal, libc::SIG_DFL));
        }
        let mut command = Command::new(image::OWN_PROGRAM);
        let _ = command
            .arg0("paxosctl")
            .args(&options.harness)
            .stdin(Stdio::null())
            .exec();
        std::process::exit(127);
    };
    let harness = Tid(child.as_raw());
    harness.seize().map_err(|_| {
        let (cause, remedy) = platform::ptrace_refusal();
        io::Error::other(format!("it needs ptrace, but {cause}; {remedy}"))
    })?;
    drop(opener);
    match harness.wait() {
        Stop::Exec => Ok(harness),
        stop => Err(io::Error::other(format!(
            "the harness did not start: {stop:?}"
        ))),
    }
}
