//! The seccomp filter: which system calls notify the tracer.

use std::os::fd::{FromRawFd, OwnedFd};

use nix::errno::Errno;
use nix::libc::{self, c_long, c_ulong, sock_filter, sock_fprog};
use paxosctl_sim::lineage::CRASH_SIGNALS;
use paxosctl_sim::preallocation::MIN_SPARSE_BYTES;

use super::arch::ABI;
use super::children::{BIRTH_CALLS, GO_CPU_SET_BYTES, KILL_CALLS};

/// A system call with its arguments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Syscall {
    pub number: c_long,
    pub args: [u64; 6],
}

impl Syscall {
    /// Whether the filter may report this call although, outside a host, a signal never makes it fail with `ERESTARTSYS`.
    pub fn is_uninterruptible(&self) -> bool {
        match self.number {
            libc::SYS_futex => {
                let operation = self.args[1] as u32 & !(FUTEX_PRIVATE | FUTEX_CLOCK_REALTIME);
                [FUTEX_LOCK_PI, FUTEX_LOCK_PI2, FUTEX_WAIT_REQUEUE_PI].contains(&operation)
            }
            libc::SYS_execve
            | libc::SYS_execveat
            | libc::SYS_fallocate
            | libc::SYS_sync
            | libc::SYS_syncfs
            | libc::SYS_rt_sigaction
            | libc::SYS_ptrace
            | libc::SYS_clock_gettime
            | libc::SYS_adjtimex
            | libc::SYS_clock_adjtime
            | libc::SYS_timerfd_settime
            | libc::SYS_timer_settime
            | libc::SYS_setsockopt
            | libc::SYS_io_uring_setup
            | libc::SYS_io_uring_enter => true,
            number => ABI.time_calls.contains(&number),
        }
    }

    /// Whether Linux never restarts this call (see signal(7)), and it has no timeout that a restart would prolong.
    pub fn waits_forever(&self) -> bool {
        match self.number {
            libc::SYS_semop => true,
            libc::SYS_rt_sigtimedwait => self.args[2] == 0,
            libc::SYS_epoll_pwait2 | libc::SYS_semtimedop => self.args[3] == 0,
            number => ABI.epoll_waits.contains(&number) && (self.args[3] as libc::c_int) < 0,
        }
    }
}

/// `futex_wait` of Linux 6.7, which `libc` does not name.
pub const SYS_FUTEX_WAIT: c_long = 455;
/// The clocks that follow the time of day.
pub const WALL_CLOCKS: [libc::clockid_t; 4] = [
    libc::CLOCK_REALTIME,
    libc::CLOCK_REALTIME_COARSE,
    libc::CLOCK_REALTIME_ALARM,
    libc::CLOCK_TAI,
];
/// Signals that a thread raises by its own instructions or calls, so that they never arrive during a notification.
const SYNCHRONOUS_SIGNALS: [libc::c_int; 9] = [
    libc::SIGILL,
    libc::SIGTRAP,
    libc::SIGABRT,
    libc::SIGBUS,
    libc::SIGFPE,
    libc::SIGSEGV,
    libc::SIGPIPE,
    libc::SIGXFSZ,
    libc::SIGSYS,
];
/// `SO_TIMESTAMP`, `SO_TIMESTAMPNS` and `SO_TIMESTAMPING`, in their old and new forms.
const TIMESTAMP_OPTIONS: [libc::c_int; 6] = [29, 35, 37, 63, 64, 65];

const FUTEX_WAIT_BITSET: u32 = 9;
const FUTEX_PRIVATE: u32 = 128;
const FUTEX_CLOCK_REALTIME: u32 = 256;
/// These futex operations always use the wall clock, or select their clock by a flag.
const FUTEX_LOCK_PI: u32 = 6;
const FUTEX_WAIT_REQUEUE_PI: u32 = 11;
const FUTEX_LOCK_PI2: u32 = 13;

/// Field offsets in `struct seccomp_data`.
const NR_OFFSET: u32 = 0;
const ARCH_OFFSET: u32 = 4;
const ARGS_OFFSET: u32 = 16;

/// Installs the filter for this thread and its descendants. Returns the notification descriptor, and whether only a
/// fatal signal interrupts a notified call; before Linux 5.19 any signal does.
///
/// # Errors
/// The machine does not allow it, or another listener is already installed.
pub fn install(
    clock: bool,
    syncs: bool,
    children: bool,
    flushes_lines: bool,
) -> nix::Result<(OwnedFd, bool)> {
    let mut reported = if clock { clock_syscalls() } else { Vec::new() };
    if syncs {
        reported.extend([libc::SYS_sync, libc::SYS_syncfs].map(|call| (call, Vec::new())));
    }
    if clock || syncs {
        reported.extend(signal_syscalls());
    }
    if children || flushes_lines {
        reported.extend(BIRTH_CALLS.map(|call| (call, Vec::new())));
    }
    if children && !syncs {
        let is_large = has(3, !(MIN_SPARSE_BYTES as u32 - 1));
        reported.push((libc::SYS_fallocate, vec![one_of(1, [0]), is_large]));
    }
    if children {
        reported.push((
            libc::SYS_sched_getaffinity,
            vec![one_of(1, [GO_CPU_SET_BYTES])],
        ));
        reported
            .extend(KILL_CALLS.map(|(call, signal)| (call, vec![one_of(signal, CRASH_SIGNALS)])));
    }
    let mut filter = filter(reported, NOTIFY);
    let mut listen = |flags| {
        let listener = install_with(flags | libc::SECCOMP_FILTER_FLAG_NEW_LISTENER, &mut filter)?;
        // SAFETY: the descriptor was just opened and has no other owner.
        Ok(unsafe { OwnedFd::from_raw_fd(listener as i32) })
    };
    match listen(libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV) {
        Err(Errno::EINVAL) => Ok((listen(0)?, false)),
        result => Ok((result?, true)),
    }
}

/// Makes these system calls succeed without doing anything, for this thread and its descendants. Needs no tracer.
///
/// # Errors
/// The machine does not allow it.
pub fn fake_success(calls: &[i64]) -> nix::Result<()> {
    let calls = calls.iter().map(|call| (*call, Vec::new())).collect();
    // Otherwise the kernel would slow the program down with speculative execution mitigations.
    let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    install_with(flags, &mut filter(calls, ret(libc::SECCOMP_RET_ERRNO))).map(drop)
}

fn install_with(flags: c_ulong, filter: &mut [sock_filter]) -> nix::Result<libc::c_long> {
    let program = sock_fprog {
        len: filter.len() as u16,
        filter: filter.as_mut_ptr(),
    };
    // SAFETY: the BPF program outlives the call.
    Errno::result(unsafe {
        libc::syscall(
            libc::SYS_seccomp,
            libc::SECCOMP_SET_MODE_FILTER,
            flags,
            &program,
        )
    })
}

/// A system call number, and the conditions on its arguments that must all hold.
type SyscallMatch = (i64, Vec<Condition>);

/// An argument index, and (jump operation, value) tests on its lower 32 bits, one of which must pass.
struct Condition(u32, Vec<(u32, u32)>);

fn one_of(argument: u32, values: impl IntoIterator<Item = libc::c_int>) -> Condition {
    let values = values.into_iter().map(|value| (BPF_EQUAL, value as u32));
    Condition(argument, values.collect())
}

fn has(argument: u32, bits: u32) -> Condition {
    Condition(argument, vec![(BPF_ANY_BIT, bits)])
}

fn nonzero(argument: u32) -> Condition {
    has(argument, u32::MAX)
}

/// The calls that decide which processes stay traced: see [`super::tracees`].
fn signal_syscalls() -> [SyscallMatch; 2] {
    let signals = (1..=64).filter(|signal| !SYNCHRONOUS_SIGNALS.contains(signal));
    let attaches = [
        libc::PTRACE_TRACEME,
        libc::PTRACE_ATTACH,
        libc::PTRACE_SEIZE,
    ];
    [
        (libc::SYS_rt_sigaction, vec![nonzero(1), one_of(0, signals)]),
        (
            libc::SYS_ptrace,
            vec![one_of(0, attaches.map(|request| request as libc::c_int))],
        ),
    ]
}

fn clock_syscalls() -> Vec<SyscallMatch> {
    let waits = [FUTEX_WAIT_BITSET, FUTEX_WAIT_REQUEUE_PI, FUTEX_LOCK_PI2];
    let waits = waits.map(|wait| wait | FUTEX_CLOCK_REALTIME).into_iter();
    let waits = waits.chain([FUTEX_LOCK_PI]);
    let waits = waits.flat_map(|wait| [wait, wait | FUTEX_PRIVATE].map(|wait| wait as libc::c_int));
    let wall = |argument| one_of(argument, WALL_CLOCKS);
    let absolute = || has(1, libc::TIMER_ABSTIME as u32);
    let timestamps = vec![one_of(1, [libc::SOL_SOCKET]), one_of(2, TIMESTAMP_OPTIONS)];
    let mut reported = vec![
        (libc::SYS_execve, Vec::new()),
        (libc::SYS_execveat, Vec::new()),
        (libc::SYS_futex, vec![one_of(1, waits), nonzero(3)]),
        (libc::SYS_futex_waitv, vec![wall(4), nonzero(3)]),
        (SYS_FUTEX_WAIT, vec![wall(5), nonzero(4)]),
        (libc::SYS_clock_nanosleep, vec![wall(0), absolute()]),
        (libc::SYS_timerfd_settime, vec![absolute()]),
        (libc::SYS_timer_settime, vec![absolute()]),
        (libc::SYS_mq_timedsend, vec![nonzero(4)]),
        (libc::SYS_mq_timedreceive, vec![nonzero(4)]),
        (libc::SYS_io_uring_setup, Vec::new()),
        (libc::SYS_io_uring_enter, vec![nonzero(1)]),
        (libc::SYS_setsockopt, timestamps),
        (libc::SYS_clock_gettime, vec![wall(0)]),
        (libc::SYS_adjtimex, Vec::new()),
        (
            libc::SYS_clock_adjtime,
            vec![one_of(0, [libc::CLOCK_REALTIME])],
        ),
    ];
    reported.extend(ABI.time_calls.iter().map(|call| (*call, Vec::new())));
    reported
}

/// Builds a BPF program that returns `verdict` for these calls and allows all others.
fn filter(reported: Vec<SyscallMatch>, verdict: sock_filter) -> Vec<sock_filter> {
    let arch = ABI.audit_arch.unwrap_or(0);
    let mut filter = vec![load(ARCH_OFFSET), jump(BPF_EQUAL, arch, 1, 0), ALLOW];
    filter.push(load(NR_OFFSET));
    for (call, conditions) in reported {
        let mut part: Vec<sock_filter> = Vec::new();
        for Condition(argument, values) in conditions {
            part.push(load(ARGS_OFFSET + 8 * argument));
            let count = values.len();
            for (at, (op, value)) in values.into_iter().enumerate() {
                // On a match, skip the remaining tests and the `ALLOW`.
                part.push(jump(op, value, (count - at) as u8, 0));
            }
            part.push(ALLOW);
        }
        part.push(verdict);
        filter.push(jump(BPF_EQUAL, call as u32, 0, part.len() as u8));
        filter.append(&mut part);
    }
    filter.push(ALLOW);
    filter
}

const BPF_EQUAL: u32 = libc::BPF_JEQ;
const BPF_ANY_BIT: u32 = libc::BPF_JSET;

const ALLOW: sock_filter = ret(libc::SECCOMP_RET_ALLOW);
const NOTIFY: sock_filter = ret(libc::SECCOMP_RET_USER_NOTIF);

const fn ret(k: u32) -> sock_filter {
    instruction(libc::BPF_RET | libc::BPF_K, k, 0, 0)
}

const fn load(offset: u32) -> sock_filter {
    instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset, 0, 0)
}

/// A conditional jump, with the number of instructions to skip in each case.
const fn jump(op: u32, k: u32, if_true: u8, if_false: u8) -> sock_filter {
    instruction(libc::BPF_JMP | op | libc::BPF_K, k, if_true, if_false)
}

const fn instruction(code: u32, k: u32, jt: u8, jf: u8) -> sock_filter {
    sock_filter {
        code: code as u16,
        jt,
        jf,
        k,
    }
}
