//! Clock reads, timeouts and sleeps.

use nix::errno::Errno;
use rand::RngExt;

use super::{Answer, Call, OnSignal, Outcome, SUCCESS};
use crate::abi::sysno::Sysno;
use crate::supervisor::clock::{ClockKind, Deadline, MICROSECOND, MILLISECOND, Nanos, SECOND};
use crate::supervisor::machine::Machine;

/// A timeout ends up to this much late, as with Linux's default timer slack.
const TIMER_SLACK: Nanos = 50 * MICROSECOND;
/// Runtimes poll with far shorter sleeps, such as the 20 µs of Go's monitor thread.
const MIN_SLEEP: Nanos = MILLISECOND;

/// The units of the second field of `struct timespec` and `struct timeval`.
pub const TIMESPEC: Nanos = 1;
pub const TIMEVAL: Nanos = MICROSECOND;

/// Fails for a clock of CPU time.
pub fn clock_kind(id: i32) -> nix::Result<ClockKind> {
    use libc::*;
    match id {
        CLOCK_REALTIME | CLOCK_REALTIME_COARSE | CLOCK_REALTIME_ALARM | CLOCK_TAI => {
            Ok(ClockKind::Wall)
        }
        CLOCK_MONOTONIC
        | CLOCK_MONOTONIC_RAW
        | CLOCK_MONOTONIC_COARSE
        | CLOCK_BOOTTIME
        | CLOCK_BOOTTIME_ALARM => Ok(ClockKind::Monotonic),
        _ => Err(Errno::EINVAL),
    }
}

pub fn encode(time: Nanos, unit: Nanos) -> [i64; 2] {
    [time / SECOND, time % SECOND / unit]
}

impl Call {
    pub(super) fn read_time(&self, address: u64, unit: Nanos) -> nix::Result<Nanos> {
        match self.tid.read::<[i64; 2]>(address)? {
            [seconds @ (0..), fraction @ (0..)] if unit == TIMEVAL || fraction < SECOND => {
                Ok(seconds
                    .saturating_mul(SECOND)
                    .saturating_add(fraction.saturating_mul(unit)))
            }
            _ => Err(Errno::EINVAL),
        }
    }
}

impl Machine {
    /// Starts the call's timeout, unless it is running.
    pub(super) fn set_timeout(&mut self, call: &Call, timeout: Nanos) {
        if self.pending(call).deadline.is_none() {
            let slack = if timeout > 0 && !call.is_harness {
                self.random.random_range(0..TIMER_SLACK)
            } else {
                0
            };
            let end = (self.read_clock(call.process, ClockKind::Monotonic) + slack)
                .saturating_add(timeout);
            self.pending(call).deadline = Some(Deadline(ClockKind::Monotonic, end));
        }
    }

    /// The same for a timeout in memory, where a null pointer means none.
    pub(super) fn set_timeout_at(
        &mut self,
        call: &Call,
        address: u64,
        unit: Nanos,
    ) -> nix::Result<()> {
        if call.wake.is_none() && address != 0 {
            self.set_timeout(call, call.read_time(address, unit)?);
        }
        Ok(())
    }

    pub(super) fn time_left(&mut self, call: &Call) -> Option<Nanos> {
        let Deadline(kind, end) = self.pending(call).deadline?;
        Some((end - self.read_clock(call.process, kind)).max(0))
    }

    /// Blocks, or gives `expired` once the timeout has passed.
    pub(super) fn block_or(&mut self, call: &Call, on_signal: OnSignal, expired: Answer) -> Answer {
        if self.time_left(call) == Some(0) {
            expired
        } else {
            Ok(Outcome::Block(on_signal))
        }
    }

    pub(super) fn get_time(&mut self, call: &Call) -> Answer {
        let ([first, second, ..], wall) =
            (call.args, self.read_clock(call.process, ClockKind::Wall));
        match call.name {
            Sysno::time => {
                return call
                    .tid
                    .write(first, wall / SECOND)
                    .map(|()| Outcome::Return((wall / SECOND) as u64));
            }
            Sysno::gettimeofday => call
                .tid
                .write(first, encode(wall, TIMEVAL))
                .and(call.tid.write(second, 0_u64))?,
            Sysno::clock_gettime => {
                let time = match call.int(0) {
                    // The clock of a descriptor, which only a PTP device has.
                    id @ ..0 if id & 7 == 3 => return Err(Errno::EINVAL),
                    ..0 | libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID => {
                        self.processes[call.process].cpu
                    }
                    id => self.read_clock(call.process, clock_kind(id)?),
                };
                call.tid.write(second, encode(time, TIMESPEC))?;
            }
            // The real resolution of the coarse clocks depends on the kernel's configuration.
            Sysno::clock_getres => {
                self.execute(call, call.name, &[])?;
                call.tid.write(second, encode(1, TIMESPEC))?;
            }
            // `adjtimex` shows a synchronized clock without error.
            _ => {
                let address = if call.name == Sysno::adjtimex {
                    first
                } else {
                    second
                };
                if call.tid.read::<u32>(address)? != 0 {
                    return Err(Errno::EPERM);
                }
                call.tid.write(address, [0_u8; size_of::<libc::timex>()])?;
                call.tid.write(
                    address + std::mem::offset_of!(libc::timex, time) as u64,
                    encode(wall, TIMEVAL),
                )?;
            }
        }
        SUCCESS
    }

    pub(super) fn sleep(&mut self, call: &Call) -> Answer {
        let has_clock = call.name == Sysno::clock_nanosleep;
        let is_absolute = has_clock && call.has_flag(1, libc::TIMER_ABSTIME);
        let [request, remainder] =
            [0, 1].map(|index| call.args[index + 2 * usize::from(has_clock)]);
        if call.wake.is_none() {
            let time = call.read_time(request, TIMESPEC)?;
            match is_absolute {
                true => {
                    self.pending(call).deadline = Some(Deadline(clock_kind(call.int(0))?, time))
                }
                false => self.set_timeout(call, time.max(MIN_SLEEP)),
            }
        }
        if !is_absolute && remainder != 0 && self.has_signal(call.thread) {
            let left = self
                .time_left(call)
                .unwrap_or(0)
                .min(call.read_time(request, TIMESPEC)?);
            call.tid.write(remainder, encode(left, TIMESPEC))?;
        }
        self.block_or(call, OnSignal::Fail, SUCCESS)
    }
}
