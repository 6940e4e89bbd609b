//! Operations on signals and timers. A timer is either overdue when it is set, or does not expire during the test.

use std::cell::Cell;
use std::sync::atomic::{AtomicI32, Ordering::SeqCst};
use std::time::Duration;

use libc::{CLOCK_REALTIME, SIGHUP};
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, sigaction};
use nix::time::ClockId;

use super::descriptors::{HOUR, install, number, poll};
use super::program::Wait::{Input, Never};
use super::program::{FDS, Operation, Outcome};

pub const INTERRUPTING: i32 = libc::SIGUSR1;
/// Its handler has `SA_RESTART`.
pub const RESTARTING: i32 = libc::SIGUSR2;
const QUEUED: i32 = 40;
const OF_TIMER: i32 = 41;
/// The signals that stay pending until a step takes them.
static BLOCKED: u64 = 1 << (SIGHUP - 1) | 1 << (QUEUED - 1) | 1 << (OF_TIMER - 1);
const SIGNALFD: i32 = 21;
static TIMER: AtomicI32 = AtomicI32::new(0);

thread_local! {
    static HANDLED: Cell<u64> = const { Cell::new(0) };
}

extern "C" fn record(signal: i32) {
    HANDLED.set(HANDLED.get() | 1 << signal);
}

/// The signals whose handlers ran in this thread since the last call.
pub fn take_handled() -> String {
    let handled = HANDLED.take();
    (1..64)
        .filter(|signal| handled >> signal & 1 != 0)
        .fold(String::new(), |text, signal| {
            format!("{text} +signal {signal}")
        })
}

pub fn handle(signal: i32, flags: SaFlags) -> nix::Result<()> {
    // SAFETY: the handler only sets a thread-local number.
    unsafe {
        sigaction(
            signal.try_into()?,
            &SigAction::new(SigHandler::Handler(record), flags, SigSet::empty()),
        )
    }
    .map(drop)
}

pub fn prepare_process() -> Outcome {
    handle(RESTARTING, SaFlags::SA_RESTART)?;
    for signal in [INTERRUPTING, libc::SIGPIPE, SIGHUP] {
        handle(signal, SaFlags::empty())?;
    }
    call!(rt_sigprocmask, libc::SIG_BLOCK, &raw const BLOCKED, 0, 8)?;
    let mut event = [0; 16];
    event[..4].copy_from_slice(&[7, 0, OF_TIMER, libc::SIGEV_SIGNAL]);
    call!(
        timer_create,
        CLOCK_REALTIME,
        &raw const event,
        TIMER.as_ptr()
    )?;
    install(call!(signalfd4, -1_i32, &raw const BLOCKED, 8), SIGNALFD)
}

pub fn counters(_: u64) -> Outcome {
    install(call!(timerfd_create, CLOCK_REALTIME), FDS[0])?;
    install(call!(eventfd2, 0), FDS[1])?;
    install(
        call!(timerfd_create, CLOCK_REALTIME, libc::O_NONBLOCK),
        FDS[2],
    )?;
    install(call!(eventfd2, 2, libc::EFD_SEMAPHORE), FDS[3])
}

/// An `itimerspec` in whole hours.
fn hours([interval, _, value, _]: [i64; 4]) -> String {
    format!("{} {}", interval / HOUR, (value + HOUR - 1) / HOUR)
}

/// Sets a timer to an absolute time: overdue, overdue by several intervals, distant, or none.
fn arm(
    variant: usize,
    set: impl FnOnce(*const [i64; 4], *mut [i64; 4]) -> nix::Result<i64>,
) -> Outcome {
    let now = ClockId::CLOCK_REALTIME.now()?.tv_sec();
    let (new, mut old) = (
        [
            [0, 0, now - 1, 0],
            [HOUR, 0, now - 7 * HOUR / 2, 0],
            [0, 0, now + HOUR, 0],
            [0; 4],
        ][variant],
        [0; 4],
    );
    set(&new, &mut old)?;
    // The timers of one core expire in order.
    std::thread::sleep(Duration::from_micros(200));
    Ok(hours(old))
}

pub const TIMERFD: &[Operation] = &[
    Operation("settime", 4, Never, |it| {
        arm(it.variant, |new, old| {
            call!(timerfd_settime, it.fd, libc::TIMER_ABSTIME, new, old)
        })
    }),
    Operation("gettime", 1, Never, |it| {
        let mut setting = [0; 4];
        call!(timerfd_gettime, it.fd, &raw mut setting).map(|_| hours(setting))
    }),
];

fn pending() -> nix::Result<u64> {
    let mut set = 0;
    call!(rt_sigpending, &raw mut set, 8).map(|_| set)
}

pub const SIGNALS: &[Operation] = &[
    Operation("kill", 3, Never, |it| {
        number(call!(
            kill,
            std::process::id(),
            [SIGHUP, QUEUED, libc::SIGWINCH][it.variant]
        ))
    }),
    Operation("pending", 1, Never, |_| {
        pending().map(|set| format!("{set:#x}"))
    }),
    // Kernels differ in what becomes of a pending signal when its timer is set again.
    Operation("settime", 4, Never, |it| {
        match pending()? >> (OF_TIMER - 1) {
            0 => arm(it.variant, |new, old| {
                call!(
                    timer_settime,
                    TIMER.load(SeqCst),
                    libc::TIMER_ABSTIME,
                    new,
                    old
                )
            }),
            _ => Ok(String::new()),
        }
    }),
    Operation("overrun", 1, Never, |_| {
        number(call!(timer_getoverrun, TIMER.load(SeqCst)))
    }),
    Operation("alarm", 3, Never, |it| {
        call!(alarm, HOUR as usize * it.variant).map(|left| hours([0, 0, left, 0]))
    }),
    Operation("sigtimedwait", 2, Input, |it| {
        let (mut info, timeout) = ([0; 32], [HOUR * it.variant as i64, 0]);
        call!(
            rt_sigtimedwait,
            &raw const BLOCKED,
            &raw mut info,
            &raw const timeout,
            8
        )?;
        Ok(format!("{:?}", [info[0], info[2], info[5], info[6]]))
    }),
    Operation("signalfd", 2, Input, |it| {
        let mut records = [[0; 32]; 2];
        let bytes = call!(read, SIGNALFD, &raw mut records, 128 << it.variant)?;
        Ok(format!(
            "{bytes} {:?}",
            records.map(|it| [it[0], it[2], it[4], it[8], it[10], it[11]])
        ))
    }),
    Operation("poll-signalfd", 2, Input, |it| {
        poll(SIGNALFD, libc::POLLIN, -(it.variant as i32))
    }),
    Operation("sleep", 4, Input, |it| {
        let (mut timeout, word) = ([HOUR, 0], 0);
        number(match it.variant {
            0 => call!(nanosleep, &raw const timeout),
            1 => call!(pause),
            2 => call!(
                futex,
                &raw const word,
                libc::FUTEX_WAIT,
                0,
                &raw mut timeout
            ),
            _ => call!(futex, &raw const word, libc::FUTEX_WAIT),
        })
    }),
    Operation("unblock", 3, Input, |it| {
        let (mask, mut timeout) = (
            BLOCKED & !(1 << (SIGHUP - 1)),
            [HOUR * (it.variant as i64 - 1), 0],
        );
        number(match it.variant {
            0 => call!(rt_sigsuspend, &raw const mask, 8),
            _ => call!(ppoll, 0, 0, &raw mut timeout, &raw const mask, 8),
        })
    }),
];
