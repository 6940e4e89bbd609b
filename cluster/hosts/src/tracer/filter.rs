//! Tells the tracer of system calls: those that mean the time on the wall, with each program that begins, and those that
//! write out a whole disk.

use std::os::fd::{FromRawFd, OwnedFd};

use nix::errno::Errno;
use nix::libc::{self, c_ulong, sock_filter, sock_fprog};

use super::processor::{AUDIT_ARCH, TIME_CALLS};

const FUTEX_WAIT_BITSET: u32 = 9;
const FUTEX_PRIVATE: u32 = 128;
const FUTEX_CLOCK_REALTIME: u32 = 256;
/// These wait by the wall's clock, or say by which.
const FUTEX_LOCK_PI: u32 = 6;
const FUTEX_WAIT_REQUEUE_PI: u32 = 11;
const FUTEX_LOCK_PI2: u32 = 13;

/// Where a call's parts lie in what a filter is given.
const NUMBER: u32 = 0;
const ARCH: u32 = 4;
const ARGUMENTS: u32 = 16;

/// Puts it in force for this thread and all that it starts. Returns where the tracer hears of calls, and whether only
/// the end of a thread breaks off a call that it was told of; before Linux 5.19 any signal does.
///
/// # Errors
/// The machine does not allow it, or somebody else listens already.
pub fn install(clock: bool, syncs: bool) -> nix::Result<(OwnedFd, bool)> {
    let mut reported = if clock { of_clocks() } else { Vec::new() };
    if syncs {
        reported.extend([libc::SYS_sync, libc::SYS_syncfs].map(|call| (call, Vec::new())));
    }
    let mut filter = filter(AUDIT_ARCH, reported, REPORT);
    let mut listen = |flags| {
        let listener = install_with(flags | libc::SECCOMP_FILTER_FLAG_NEW_LISTENER, &mut filter)?;
        // SAFETY: it was opened just now.
        Ok(unsafe { OwnedFd::from_raw_fd(listener as i32) })
    };
    match listen(libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV) {
        Err(Errno::EINVAL) => Ok((listen(0)?, false)),
        result => Ok((result?, true)),
    }
}

/// From now on these calls do nothing and succeed, for this thread and all that it starts. No tracer is needed for that.
///
/// # Errors
/// The machine does not allow it.
pub fn pretend(calls: &[i64]) -> nix::Result<()> {
    let calls = calls.iter().map(|call| (*call, Vec::new())).collect();
    // Or Linux would slow the program down against attacks on the processor.
    let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    // This needs nothing that the tracer has to be taught.
    let arch = if cfg!(target_arch = "aarch64") {
        0xc000_00b7
    } else {
        AUDIT_ARCH
    };
    install_with(
        flags,
        &mut filter(arch, calls, answer(libc::SECCOMP_RET_ERRNO)),
    )
    .map(drop)
}

fn install_with(flags: c_ulong, filter: &mut [sock_filter]) -> nix::Result<libc::c_long> {
    let program = sock_fprog {
        len: filter.len() as u16,
        filter: filter.as_mut_ptr(),
    };
    // SAFETY: the program lives as long as the call.
    Errno::result(unsafe {
        libc::syscall(
            libc::SYS_seccomp,
            libc::SECCOMP_SET_MODE_FILTER,
            flags,
            &program,
        )
    })
}

/// A call with what its arguments must be to be reported: one of these, and so on.
type Reported = (i64, Vec<Condition>);

/// The lower half of this argument, and what it must be.
struct Condition(u32, Vec<(u32, u32)>);

fn of_clocks() -> Vec<Reported> {
    let wall = |clock: i32| vec![(BPF_EQUAL, clock as u32)];
    let waits = [FUTEX_WAIT_BITSET, FUTEX_WAIT_REQUEUE_PI, FUTEX_LOCK_PI2];
    let waits = waits.map(|wait| wait | FUTEX_CLOCK_REALTIME).into_iter();
    let waits = waits.chain([FUTEX_LOCK_PI]);
    let waits = waits.flat_map(|wait| [wait, wait | FUTEX_PRIVATE].map(|wait| (BPF_EQUAL, wait)));
    let has = |argument: u32, bits: u32| Condition(argument, vec![(BPF_ANY_BIT, bits)]);
    let mut reported = vec![
        (libc::SYS_execve, Vec::new()),
        (libc::SYS_execveat, Vec::new()),
        (
            libc::SYS_futex,
            vec![Condition(1, waits.collect()), has(3, u32::MAX)],
        ),
        (
            libc::SYS_clock_nanosleep,
            vec![
                Condition(0, wall(libc::CLOCK_REALTIME)),
                has(1, libc::TIMER_ABSTIME as u32),
            ],
        ),
        (
            libc::SYS_timerfd_settime,
            vec![has(1, libc::TFD_TIMER_ABSTIME as u32)],
        ),
        (
            libc::SYS_timer_settime,
            vec![has(1, libc::TIMER_ABSTIME as u32)],
        ),
        (libc::SYS_mq_timedsend, vec![has(4, u32::MAX)]),
        (libc::SYS_mq_timedreceive, vec![has(4, u32::MAX)]),
    ];
    let clocks = [
        libc::CLOCK_REALTIME,
        libc::CLOCK_REALTIME_COARSE,
        libc::CLOCK_TAI,
    ];
    let clocks = clocks.into_iter().flat_map(wall).collect();
    reported.push((libc::SYS_clock_gettime, vec![Condition(0, clocks)]));
    reported.extend(TIME_CALLS.map(|call| (call, Vec::new())));
    reported
}

/// These calls meet `verdict`; all else is allowed.
fn filter(arch: u32, reported: Vec<Reported>, verdict: sock_filter) -> Vec<sock_filter> {
    let mut filter = vec![load(ARCH), skip(BPF_EQUAL, arch, 1, 0), ALLOW];
    filter.push(load(NUMBER));
    for (call, conditions) in reported {
        let mut part: Vec<sock_filter> = Vec::new();
        for Condition(argument, values) in conditions {
            part.push(load(ARGUMENTS + 8 * argument));
            let count = values.len();
            for (at, (how, value)) in values.into_iter().enumerate() {
                // Past those that are left, and past the end.
                part.push(skip(how, value, (count - at) as u8, 0));
            }
            part.push(ALLOW);
        }
        part.push(verdict);
        filter.push(skip(BPF_EQUAL, call as u32, 0, part.len() as u8));
        filter.append(&mut part);
    }
    filter.push(ALLOW);
    filter
}

const BPF_EQUAL: u32 = libc::BPF_JEQ;
const BPF_ANY_BIT: u32 = libc::BPF_JSET;

const ALLOW: sock_filter = answer(libc::SECCOMP_RET_ALLOW);
const REPORT: sock_filter = answer(libc::SECCOMP_RET_USER_NOTIF);

const fn answer(k: u32) -> sock_filter {
    step(libc::BPF_RET | libc::BPF_K, k, 0, 0)
}

const fn load(place: u32) -> sock_filter {
    step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, place, 0, 0)
}

/// Leaves out so many steps if it is so, or if it is not.
const fn skip(how: u32, k: u32, so: u8, not: u8) -> sock_filter {
    step(libc::BPF_JMP | how | libc::BPF_K, k, so, not)
}

const fn step(code: u32, k: u32, jt: u8, jf: u8) -> sock_filter {
    sock_filter {
        code: code as u16,
        jt,
        jf,
        k,
    }
}
