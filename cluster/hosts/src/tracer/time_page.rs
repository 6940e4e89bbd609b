//! The shared memory page from which the programs of a host read the time.

use std::ptr::{self, NonNull};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU32, Ordering, fence};

use nix::errno::Errno;
use nix::libc::{self, c_int, clockid_t, timespec};

use super::ClockSetting;
use super::arch::code;
use super::coverage::GapLog;

/// Shared memory key. It can be fixed because each host has its own IPC namespace.
pub const SHM_KEY: libc::key_t = 0x7078_6374;
const PAGE_BYTES: usize = 4096;
/// The offset of the code, behind the data.
pub const CODE_AT: usize = 64;
/// The offset of the [`GapLog`], behind the code.
const GAPS_AT: usize = 1024;
/// Nanoseconds per second.
pub const NANOS: i64 = 1_000_000_000;
/// Rate 1.0 in the 32.32 fixed-point format of [`ClockData::rate`].
const TRUE_RATE: i64 = 1 << 32;

/// The start of the page. The code that reads it follows: see [`super::arch`].
#[repr(C)]
struct ClockData {
    /// Seqlock counter: odd during an update.
    sequence: AtomicU32,
    /// The monotonic time in nanoseconds at which the clock showed `wall`.
    since: AtomicI64,
    wall: AtomicI64,
    /// The clock's rate since then, or 0 for the machine's clock.
    rate: AtomicI64,
    /// Offset of TAI from UTC.
    tai: AtomicI64,
}

/// The shared page that a host's init process writes and all its programs read.
#[derive(Clone)]
pub struct TimePage {
    data: Arc<ShmMapping>,
    /// The shared memory ID.
    pub id: c_int,
}

struct ShmMapping(NonNull<ClockData>);

// SAFETY: all fields are atomic.
unsafe impl Send for ShmMapping {}
// SAFETY: all fields are atomic.
unsafe impl Sync for ShmMapping {}

impl ShmMapping {
    fn data(&self) -> &ClockData {
        // SAFETY: the page stays mapped as long as `self` lives, and any bit pattern is valid.
        unsafe { self.0.as_ref() }
    }
}

impl Drop for ShmMapping {
    fn drop(&mut self) {
        // SAFETY: no reference into the mapping is left.
        let _ = unsafe { libc::shmdt(self.0.as_ptr().cast()) };
    }
}

impl TimePage {
    /// Creates the page, which is freed with the IPC namespace.
    pub fn create() -> nix::Result<TimePage> {
        let page = TimePage::attach(libc::IPC_CREAT | libc::IPC_EXCL | 0o700)?;
        let code = code();
        // SAFETY: the code fits after the data, which a test ensures, and no other process has the page yet.
        unsafe {
            let target = page.data.0.as_ptr().cast::<u8>().add(CODE_AT);
            ptr::copy_nonoverlapping(code.as_ptr(), target, code.len());
        }
        let tai = now(libc::CLOCK_TAI) - now(libc::CLOCK_REALTIME);
        let whole = (tai + NANOS / 2).div_euclid(NANOS) * NANOS;
        page.data.data().tai.store(whole, Ordering::Relaxed);
        Ok(page)
    }

    /// Attaches the existing page of this IPC namespace.
    pub fn find() -> Option<TimePage> {
        TimePage::attach(0).ok()
    }

    fn attach(flags: c_int) -> nix::Result<TimePage> {
        // SAFETY: these calls access none of our memory.
        let id = Errno::result(unsafe { libc::shmget(SHM_KEY, PAGE_BYTES, flags) })?;
        // SAFETY: as above.
        let mapped = unsafe { libc::shmat(id, ptr::null(), 0) };
        let mapped = NonNull::new(mapped.cast()).filter(|mapped| mapped.as_ptr() as isize != -1);
        let data = Arc::new(ShmMapping(mapped.ok_or_else(Errno::last)?));
        Ok(TimePage { data, id })
    }

    /// Sets the clock for all readers of the page.
    pub fn set(&self, setting: ClockSetting) {
        let data = self.data.data();
        let (since, real) = monotonic_and_real();
        let wall = setting.wall_at(real);
        let rate = match setting {
            ClockSetting::RIGHT => 0,
            setting => {
                let millionths = setting.rate.millionths();
                i64::from(millionths) * TRUE_RATE / 1_000_000
            }
        };
        data.sequence.fetch_add(1, Ordering::Relaxed);
        fence(Ordering::SeqCst);
        data.since.store(since, Ordering::Relaxed);
        data.wall.store(wall, Ordering::Relaxed);
        data.rate.store(rate, Ordering::Relaxed);
        fence(Ordering::SeqCst);
        data.sequence.fetch_add(1, Ordering::Relaxed);
    }

    /// Reads the clock's parameters. `None` if it is the machine's clock.
    pub fn skewed_clock(&self) -> Option<SkewedClock> {
        let data = self.data.data();
        loop {
            let before = data.sequence.load(Ordering::Acquire);
            let clock = SkewedClock {
                since: data.since.load(Ordering::Relaxed),
                wall: data.wall.load(Ordering::Relaxed),
                rate: data.rate.load(Ordering::Relaxed),
                tai: data.tai.load(Ordering::Relaxed),
            };
            fence(Ordering::Acquire);
            if before.is_multiple_of(2) && before == data.sequence.load(Ordering::Relaxed) {
                return Some(clock).filter(|clock| clock.rate != 0);
            }
        }
    }

    pub fn gaps(&self) -> &GapLog {
        // SAFETY: it lies within the page, which a test checks, and consists of atomics that may have any value.
        unsafe { self.data.0.byte_add(GAPS_AT).cast().as_ref() }
    }
}

/// Parameters of a skewed clock. All times are in nanoseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SkewedClock {
    since: i64,
    wall: i64,
    rate: i64,
    tai: i64,
}

impl SkewedClock {
    /// The current time of one of the wall clocks.
    pub fn now(&self, clock: clockid_t) -> i64 {
        let wall = self.wall_at(now(libc::CLOCK_MONOTONIC));
        match clock {
            libc::CLOCK_TAI => wall + self.tai,
            _ => wall,
        }
    }

    /// The nanoseconds by which it is ahead of the machine's clock.
    pub fn offset(&self) -> i64 {
        let (monotonic, real) = monotonic_and_real();
        self.wall_at(monotonic) - real
    }

    fn wall_at(&self, monotonic: i64) -> i64 {
        self.wall + ((i128::from(monotonic - self.since) * i128::from(self.rate)) >> 32) as i64
    }

    /// The time that this clock will show after this many true nanoseconds.
    pub fn after(&self, nanos: i64) -> i64 {
        let wall = i128::from(self.now(libc::CLOCK_REALTIME))
            + ((i128::from(nanos) * i128::from(self.rate)) >> 32);
        wall.min(i64::MAX.into()) as i64
    }

    /// Translates a `timespec` of one of the host's wall clocks to the true time of that clock. Returns `None` for an
    /// invalid `timespec`, which the kernel must see unchanged in order to reject it.
    pub fn true_deadline(&self, clock: clockid_t, [seconds, nanos]: [u64; 2]) -> Option<[u64; 2]> {
        let (seconds, nanos) = (i64::try_from(seconds).ok()?, i64::try_from(nanos).ok()?);
        if nanos >= NANOS {
            return None;
        }
        let tai = if clock == libc::CLOCK_TAI {
            self.tai
        } else {
            0
        };
        let at = match seconds.checked_mul(NANOS) {
            Some(whole) => self.real_time_at(whole.saturating_add(nanos - tai)),
            // Programs mean "never" by such a time.
            None => i64::MAX,
        };
        // Zero would disarm a timer.
        let at = at.saturating_add(tai).max(1);
        Some([(at / NANOS) as u64, (at % NANOS) as u64])
    }

    /// The machine's wall-clock time at which this clock shows `wall`.
    pub fn real_time_at(&self, wall: i64) -> i64 {
        let since = ((i128::from(wall) - i128::from(self.wall)) << 32) / i128::from(self.rate);
        let (mono, real) = monotonic_and_real();
        let at = i128::from(real) + i128::from(self.since) + since - i128::from(mono);
        at.clamp(0, i64::MAX.into()) as i64
    }
}

/// Reads a clock, in nanoseconds.
pub fn now(clock: clockid_t) -> i64 {
    read(clock, |clock, time| {
        // SAFETY: `time` points to a valid `timespec`.
        unsafe { libc::clock_gettime(clock, time) }
    })
}

/// Reads a clock with a real system call, bypassing the vDSO.
pub fn now_by_syscall(clock: clockid_t) -> i64 {
    read(clock, |clock, time| {
        // SAFETY: `time` points to a valid `timespec`.
        unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) as c_int }
    })
}

fn read(clock: clockid_t, ask: impl Fn(clockid_t, *mut timespec) -> c_int) -> i64 {
    let mut time = timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // A signal may interrupt a call that the tracer handles.
    while ask(clock, &mut time) != 0 && Errno::last() == Errno::EINTR {}
    time.tv_sec * NANOS + time.tv_nsec
}

/// The machine's monotonic and wall-clock time, read as close together as possible.
fn monotonic_and_real() -> (i64, i64) {
    let read = || {
        let before = now(libc::CLOCK_MONOTONIC);
        let wall = now(libc::CLOCK_REALTIME);
        let after = now(libc::CLOCK_MONOTONIC);
        (after - before, (before + (after - before) / 2, wall))
    };
    let closest = (0..20).map(|_| read()).min_by_key(|(spread, _)| *spread);
    closest.map(|(_, both)| both).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_code_fits_behind_the_data() {
        assert!(size_of::<ClockData>() <= CODE_AT);
        assert!(CODE_AT + code().len() <= GAPS_AT);
        assert!(GAPS_AT + size_of::<GapLog>() <= PAGE_BYTES);
    }

    #[test]
    fn a_wait_ends_when_the_clock_shows_its_time() {
        let (since, real) = monotonic_and_real();
        let twice = SkewedClock {
            since,
            wall: 100 * NANOS,
            rate: 2 * TRUE_RATE,
            tai: 37 * NANOS,
        };
        let is_near = |at: i64, expected: i64| assert!((at - expected).abs() < NANOS / 10, "{at}");
        is_near(twice.real_time_at(110 * NANOS), real + 5 * NANOS);
        is_near(twice.real_time_at(0), real - 50 * NANOS);
        let wall = twice.now(libc::CLOCK_REALTIME);
        assert!((100 * NANOS..160 * NANOS).contains(&wall), "{wall}");
        assert!(twice.now(libc::CLOCK_TAI) >= wall + 37 * NANOS);
    }
}
