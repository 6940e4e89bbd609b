//! Absolute waits under skew.

use std::mem::zeroed;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc::{self, c_void, clockid_t, timespec};

use super::{ClockedHost, HOUR_US, now};
use crate::harness::unavailable;
use crate::support::hosts::spawn_role;
use crate::support::wait_until;

const WAIT: Duration = Duration::from_millis(50);
const YEAR_US: i64 = 365 * 24 * HOUR_US;

fn soon(clock: clockid_t) -> timespec {
    let at = now(clock) + WAIT;
    timespec {
        tv_sec: at.as_secs() as i64,
        tv_nsec: at.subsec_nanos().into(),
    }
}

/// An untranslated deadline is either in the past, or decades away.
#[track_caller]
fn ends_in_time(clock: clockid_t, wait: impl FnOnce(&timespec)) {
    let begun = Instant::now();
    wait(&soon(clock));
    assert!(begun.elapsed() > WAIT * 9 / 10, "{:?}", begun.elapsed());
}

fn under_both_skews(role: &str) {
    let mut clocked = ClockedHost::new();
    for ahead_us in [-20 * YEAR_US, 100 * YEAR_US] {
        clocked.set(ahead_us, 1000);
        clocked.run_role(role);
    }
    assert_eq!(clocked.host.clock_coverage().gaps, [""; 0]);
}

#[apply(fast!)]
fn a_non_dumpable_process_waits_by_the_host_s_clock() {
    under_both_skews("waits_without_being_dumpable");
}

#[apply(role!)]
fn waits_without_being_dumpable() {
    nix::sys::prctl::set_dumpable(false).expect("allowed");
    let (wall, absolute) = (libc::CLOCK_REALTIME, libc::TIMER_ABSTIME);
    // SAFETY: all buffers outlive the calls.
    unsafe {
        for clock in [wall, libc::CLOCK_TAI] {
            ends_in_time(clock, |until| {
                assert_eq!(libc::clock_nanosleep(clock, absolute, until, null_mut()), 0);
            });
        }
        ends_in_time(wall, |until| {
            let timer = libc::timerfd_create(wall, 0);
            let mut times: libc::itimerspec = zeroed();
            times.it_value = *until;
            libc::timerfd_settime(timer, absolute, &times, null_mut());
            assert_eq!(libc::read(timer, [0_u8; 8].as_mut_ptr().cast(), 8), 8);
        });
        let futex_word = 0_u32;
        // `struct futex_waitv`, for a private word of 32 bits.
        let waiter = [0, (&raw const futex_word).addr(), 2 | 128];
        let wait = |until: &timespec| {
            Errno::result(libc::syscall(
                libc::SYS_futex_waitv,
                &waiter,
                1,
                0,
                until,
                wall,
            ))
        };
        // Before Linux 5.16 there is no such call.
        if wait(&zeroed()) != Err(Errno::ENOSYS) {
            ends_in_time(wall, |until| assert_eq!(wait(until), Err(Errno::ETIMEDOUT)));
        }
        let invalid = timespec {
            tv_nsec: 1_000_000_001,
            ..soon(wall)
        };
        assert_eq!(
            libc::clock_nanosleep(wall, absolute, &invalid, null_mut()),
            libc::EINVAL
        );
        let mut state: libc::timex = zeroed();
        assert!(libc::adjtimex(&mut state) >= 0);
        assert!(state.time.tv_sec.abs_diff(soon(wall).tv_sec) < 60);
    }
}

#[apply(fast!)]
fn a_wait_that_began_under_skew_ends_when_the_clock_passes_its_deadline() {
    let mut clocked = ClockedHost::new();
    clocked.set(-2 * HOUR_US, 10);
    let pid = spawn_role(&mut clocked.host, &clocked.dir, "waits_an_hour", "");
    wait_until("it waits", || {
        let out = std::fs::read_to_string(clocked.dir.join("out")).ok()?;
        let place = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
        let is_traced = !place.contains("TracerPid:\t0\n");
        (out.contains("waiting") && is_traced && place.contains("(sleeping)")).then_some(())
    });
    clocked.set(0, 1000);
    clocked.wait_for_output(pid);
}

#[apply(role!)]
fn waits_an_hour() {
    let mut until = soon(libc::CLOCK_REALTIME);
    until.tv_sec += 3600;
    println!("waiting");
    // SAFETY: all buffers outlive the calls.
    let waited = unsafe {
        let mut semaphore: libc::sem_t = zeroed();
        libc::sem_init(&mut semaphore, 0, 0);
        libc::sem_timedwait(&mut semaphore, &until)
    };
    assert_eq!(Errno::result(waited), Err(Errno::ETIMEDOUT));
}

/// Sets up a ring with one entry. Returns it with its `io_uring_params`.
fn ring() -> nix::Result<(i32, [u32; 30])> {
    let mut parameters = [0_u32; 30];
    // SAFETY: the buffer has the size of `io_uring_params`.
    let ring = unsafe { libc::syscall(libc::SYS_io_uring_setup, 1, &raw mut parameters) };
    Errno::result(ring).map(|ring| (ring as i32, parameters))
}

#[apply(fast!)]
fn io_uring_timeouts_go_by_the_host_s_clock() {
    let Ok((ring, _)) = ring() else {
        unavailable("io_uring");
    };
    nix::unistd::close(ring).expect("it is open");
    under_both_skews("waits_in_an_io_uring");
}

#[apply(role!)]
fn waits_in_an_io_uring() {
    nix::sys::prctl::set_dumpable(false).expect("allowed");
    let (ring, parameters) = ring().expect("a ring");
    let (timeout, absolute_and_realtime, get_events) = (11, 1 | 8, 1);
    // SAFETY: the offsets are those of `<linux/io_uring.h>`, within the mapped pages.
    ends_in_time(libc::CLOCK_REALTIME, |until| unsafe {
        let access = libc::PROT_READ | libc::PROT_WRITE;
        let map = |offset| libc::mmap(null_mut(), 4096, access, libc::MAP_SHARED, ring, offset);
        let (queue, entry) = (map(0), map(0x1000_0000).cast::<[u64; 4]>());
        let address = std::ptr::from_ref(until).addr() as u64;
        let written = [timeout, 0, address, 1 | absolute_and_realtime << 32];
        entry.write_volatile(written);
        let tail = queue.byte_add(parameters[11] as usize).cast::<u32>();
        tail.write_volatile(1);
        assert_eq!(
            libc::syscall(libc::SYS_io_uring_enter, ring, 1, 1, get_events, 0, 0),
            1
        );
        assert_eq!(entry.read_volatile(), written);
    });
}

/// Thread cancellation runs destructors by unwinding from a signal handler through the wait.
#[apply(fast!)]
fn the_stack_of_a_waiting_thread_can_be_unwound() {
    under_both_skews("unwinds_from_a_wait");
}

#[apply(role!)]
fn unwinds_from_a_wait() {
    unsafe extern "C" {
        fn backtrace(frames: *mut *mut c_void, size: i32) -> i32;
    }
    static DEPTH: AtomicU64 = AtomicU64::new(0);
    extern "C" fn measure(_: i32) {
        // SAFETY: there is room for the frames, and the unwinder was loaded before.
        let depth = unsafe { backtrace([null_mut(); 64].as_mut_ptr(), 64) };
        DEPTH.store(depth as u64, Ordering::Relaxed);
    }
    measure(0);
    let direct = DEPTH.load(Ordering::Relaxed);
    let mut until = soon(libc::CLOCK_REALTIME);
    until.tv_sec += 3600;
    // SAFETY: all buffers outlive the calls.
    unsafe {
        libc::signal(libc::SIGALRM, measure as *const () as usize);
        let mut timer: libc::itimerval = zeroed();
        (timer.it_value.tv_usec, timer.it_interval.tv_usec) = (50_000, 50_000);
        libc::syscall(libc::SYS_setitimer, libc::ITIMER_REAL, &timer, 0);
        let (clock, flags) = (libc::CLOCK_REALTIME, libc::TIMER_ABSTIME);
        assert_eq!(
            libc::clock_nanosleep(clock, flags, &until, null_mut()),
            libc::EINTR
        );
    }
    assert!(
        DEPTH.load(Ordering::Relaxed) > direct,
        "{DEPTH:?} of {direct} frames"
    );
}

#[apply(fast!)]
fn a_timerfd_armed_under_skew_fires_when_the_clock_passes_its_deadline() {
    for (ahead_us, permille) in [(-2 * HOUR_US, 1000), (-2 * HOUR_US, 10)] {
        let mut clocked = ClockedHost::new();
        clocked.set(ahead_us, permille);
        let pid = spawn_role(&mut clocked.host, &clocked.dir, "arms_two_timers", "");
        wait_until("the timers are armed", || {
            let output = std::fs::read_to_string(clocked.dir.join("out")).ok()?;
            output.contains("armed").then_some(())
        });
        clocked.set(0, 1000);
        clocked.wait_for_output(pid);
    }
}

/// The clock is then set two hours ahead: one timer fires, and the other has about an hour left.
#[apply(role!)]
fn arms_two_timers() {
    // SAFETY: all pointers refer to valid values of the expected types.
    unsafe {
        let [early, late] = [1, 3].map(|hours| {
            let timer = libc::timerfd_create(libc::CLOCK_REALTIME, 0);
            let mut times: libc::itimerspec = zeroed();
            times.it_value = soon(libc::CLOCK_REALTIME);
            times.it_value.tv_sec += hours * 3600;
            libc::timerfd_settime(timer, libc::TFD_TIMER_ABSTIME, &times, null_mut());
            timer
        });
        println!("armed");
        assert_eq!(libc::read(early, [0_u8; 8].as_mut_ptr().cast(), 8), 8);
        wait_until("the later timer has an hour left", || {
            let mut times: libc::itimerspec = zeroed();
            libc::timerfd_gettime(late, &mut times);
            (3000..=3601).contains(&times.it_value.tv_sec).then_some(())
        });
    }
}
