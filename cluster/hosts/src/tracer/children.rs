//! Observes the crashes of the processes that a host's programs start.
//!
//! Only a parent learns how its child ended. Tracing every process would tell us too, but has [side effects](super::tracees).
//! Since Linux 6.15, a pidfd keeps the exit status of a process that has been reaped, if it was opened in time. The C libraries
//! register each new process and program with the kernel before any other code runs. The filter reports those calls, so even the
//! shortest-lived child waits until its pidfd is open.
//!
//! An exit status does not name the sender of a signal, so the filter also reports the calls that send a crash signal to a process.

use std::collections::BTreeMap;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::time::Duration;

use nix::libc::{self, c_long};
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use paxosctl_faults::monotonic;
use paxosctl_sim::lineage::{
    CRASH_SIGNALS, ChildCrash, ChildEnd, PYTHON_FAILURE_CODE, program_of, python_arguments,
};

use super::procfs::Proc;
use super::ptrace::Thread;
use super::seccomp::Syscall;
use crate::sandbox::channel::Channel;

/// The first calls of a new process or program in glibc and musl.
pub const BIRTH_CALLS: [c_long; 2] = [libc::SYS_set_robust_list, libc::SYS_set_tid_address];
/// Go's runtime begins with `sched_getaffinity`, for a set of this many bytes. Other programs make that call at any time.
pub const GO_CPU_SET_BYTES: i32 = 8192;
/// The calls that signal a process or one of its threads, each with the index of the signal among its arguments.
pub const KILL_CALLS: [(c_long, u32); 6] = [
    (libc::SYS_kill, 1),
    (libc::SYS_rt_sigqueueinfo, 1),
    (libc::SYS_pidfd_send_signal, 1),
    (libc::SYS_tkill, 1),
    (libc::SYS_tgkill, 2),
    (libc::SYS_rt_tgsigqueueinfo, 2),
];

/// The time for which a signal from another process explains a death. A handler may write a report before it raises the signal again.
const HANDLER_TIME: Duration = Duration::from_secs(10);
/// The target of a signal to a process group or a pidfd.
const ANY_PROCESS: i32 = 0;
/// The index of `exit_code` among the fields of `/proc/PID/stat`.
const EXIT_CODE_FIELD: usize = 51;

pub fn is_kill_call(number: c_long) -> bool {
    KILL_CALLS.iter().any(|(call, _)| *call == number)
}

/// Whether this kernel keeps the exit status for a pidfd.
pub fn can_observe_children() -> bool {
    let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let mut numbers = release
        .split(['.', '-'])
        .map(|number| number.parse().unwrap_or(0));
    (numbers.next(), numbers.next()) >= (Some(6), Some(15))
}

pub struct Children {
    /// Readable when a child has exited.
    pub exits: Epoll,
    /// A non-blocking channel to the host's owner.
    reports: Channel,
    living: BTreeMap<Thread, Child>,
    /// The time of the last crash signal from another process, by its target's PID inside the host.
    signalled: BTreeMap<i32, Duration>,
}

struct Child {
    pidfd: OwnedFd,
    /// Both are PIDs inside the host.
    pid: i32,
    program: i32,
    name: String,
    python_arguments: Option<Vec<String>>,
}

impl Children {
    pub fn new(reports: OwnedFd) -> Option<Children> {
        let (_, most) = getrlimit(Resource::RLIMIT_NOFILE).ok()?;
        setrlimit(Resource::RLIMIT_NOFILE, most, most).ok()?;
        Some(Children {
            exits: Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC).ok()?,
            reports: Channel::new(reports),
            living: BTreeMap::new(),
            signalled: BTreeMap::new(),
        })
    }

    /// Begins to watch a process, or renews its name. `None` for a further thread, and for a process that belongs to no program.
    fn register(&mut self, proc: &Proc, thread: Thread) -> Option<()> {
        // SAFETY: the call takes no pointers.
        let fd = unsafe { libc::syscall(libc::SYS_pidfd_open, thread.0, 0) };
        // SAFETY: the descriptor was just opened and has no other owner.
        let pidfd = (fd >= 0).then(|| unsafe { OwnedFd::from_raw_fd(fd as i32) })?;
        let file = |name| proc.text(&format!("{}/{name}", thread.0)).ok();
        let child = Child {
            pidfd,
            pid: proc.inner_id(thread)?,
            program: program_of(&file("limits")?)?,
            name: file("comm")?.trim_end().to_owned(),
            python_arguments: python_arguments(&file("cmdline")?),
        };
        let event = EpollEvent::new(EpollFlags::EPOLLIN, thread.0 as u64);
        self.exits.add(&child.pidfd, event).ok()?;
        self.living.insert(thread, child);
        Some(())
    }

    /// Handles one of [`KILL_CALLS`], or the first call of a process.
    pub fn observe(&mut self, proc: &Proc, sender: Thread, call: &Syscall) {
        let target = match call.number {
            number if !is_kill_call(number) => {
                return self.register(proc, sender).unwrap_or(());
            }
            libc::SYS_pidfd_send_signal => ANY_PROCESS,
            libc::SYS_tkill => match self.process_of(proc, call.args[0] as i32) {
                Some(pid) => pid,
                None => return,
            },
            _ => (call.args[0] as i32).max(ANY_PROCESS),
        };
        if proc.leader(sender).and_then(|leader| proc.inner_id(leader)) != Some(target) {
            self.signalled.insert(target, monotonic());
        }
    }

    /// The watched process that has a thread with this ID. Both IDs are those inside the host.
    fn process_of(&self, proc: &Proc, id: i32) -> Option<i32> {
        let owner = self.living.iter().find(|(process, _)| {
            let mut threads = proc.threads(**process).into_iter();
            threads.any(|thread| proc.inner_id(thread) == Some(id))
        });
        owner.map(|(_, child)| child.pid)
    }

    /// Forgets the children that have exited, and reports those that ended abnormally.
    pub fn collect_exits(&mut self, proc: &Proc) {
        let mut events = [EpollEvent::empty(); 64];
        let count = self
            .exits
            .wait(&mut events, EpollTimeout::ZERO)
            .unwrap_or(0);
        for thread in events[..count]
            .iter()
            .map(|event| Thread(event.data() as i32))
        {
            let Some(Child {
                pidfd,
                pid,
                program,
                name,
                python_arguments,
            }) = self.living.remove(&thread)
            else {
                continue;
            };
            let status = wait_status(proc, thread, &pidfd).unwrap_or(0);
            let (signal, at) = (libc::WTERMSIG(status), monotonic());
            let sent_at = self
                .signalled
                .remove(&pid)
                .max(self.signalled.get(&ANY_PROCESS).copied());
            let end = if libc::WIFEXITED(status) {
                let has_failed = libc::WEXITSTATUS(status) == PYTHON_FAILURE_CODE;
                python_arguments
                    .and_then(|arguments| has_failed.then_some(ChildEnd::PythonFailure(arguments)))
            } else {
                let is_own = sent_at.is_none_or(|sent_at| at > sent_at + HANDLER_TIME);
                (is_own && CRASH_SIGNALS.contains(&signal)).then_some(ChildEnd::Signal(signal))
            };
            if pid != program
                && let Some(end) = end
            {
                // If the channel is full, the owner has enough crashes to report.
                let _ = self.reports.send(
                    &ChildCrash {
                        program,
                        name,
                        end,
                        at,
                    },
                    &[],
                );
            }
        }
    }
}

/// The status of a process that has exited: from `/proc` while it is a zombie, and from its pidfd once it has been reaped.
fn wait_status(proc: &Proc, process: Thread, pidfd: &OwnedFd) -> Option<i32> {
    let stat = proc.text(&format!("{}/stat", process.0));
    // SAFETY: all fields are integers.
    let mut info: libc::pidfd_info = unsafe { std::mem::zeroed() };
    info.mask = libc::PIDFD_INFO_EXIT.into();
    // SAFETY: the buffer has the size that the request names.
    let result = unsafe { libc::ioctl(pidfd.as_raw_fd(), libc::PIDFD_GET_INFO, &mut info) };
    if result == 0 && info.mask & u64::from(libc::PIDFD_INFO_EXIT) != 0 {
        return Some(info.exit_code);
    }
    // The name, which is the second field, may contain anything.
    let stat = stat.ok()?;
    stat.rsplit(") ")
        .next()?
        .split_whitespace()
        .nth(EXIT_CODE_FIELD - 2)?
        .parse()
        .ok()
}
