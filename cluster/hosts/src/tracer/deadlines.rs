//! Translates absolute wall-clock deadlines of system calls from the host's time to the true time.
//!
//! The program's own `timespec` may be constant or shared, so it is never written. The translated copy goes to unused
//! stack, and the pointer is redirected for the duration of the call. The call runs at its original instruction, which
//! keeps stack unwinding, and with it thread cancellation, intact.

use nix::libc::{self, c_int, clockid_t};

use super::arch::Registers;
use super::procfs::{Proc, field};
use super::ptrace::Thread;
use super::seccomp::{SYS_FUTEX_WAIT, Syscall, WALL_CLOCKS};
use super::time_page::SkewedClock;

/// A pointer to a deadline, and what it is to point to instead.
#[derive(Debug)]
pub struct Redirect {
    pub pointer: Pointer,
    pub original: u64,
    /// A `timespec` or an `itimerspec`.
    pub translated: Vec<u64>,
    /// The clock and the untranslated deadline, if the call blocks until then and can be restarted.
    pub wait: Option<(clockid_t, [u64; 2])>,
}

impl Redirect {
    /// Whether this wait would end sooner by a clock that has been set since; `None` is the true clock.
    pub fn ends_sooner(&self, clock: Option<SkewedClock>) -> bool {
        let deadline = self.wait.and_then(|(id, deadline)| match clock {
            Some(clock) => clock.true_deadline(id, deadline),
            None => Some(deadline),
        });
        deadline.is_some_and(|deadline| deadline[..] < self.translated[..])
    }
}

/// Location of a pointer to a deadline.
#[derive(Debug, Clone, Copy)]
pub enum Pointer {
    Argument(usize),
    Memory(u64),
}

/// The redirect that a call needs; `None` if it has no valid wall-clock deadline.
pub fn redirect(
    proc: &Proc,
    thread: Thread,
    call: &Syscall,
    clock: SkewedClock,
) -> Option<Redirect> {
    let id = |index: usize| call.args[index] as c_int;
    let (argument, clock_id): (usize, clockid_t) = match call.number {
        libc::SYS_futex => (3, libc::CLOCK_REALTIME),
        libc::SYS_futex_waitv => (3, id(4)),
        SYS_FUTEX_WAIT => (4, id(5)),
        libc::SYS_clock_nanosleep => (2, id(0)),
        libc::SYS_mq_timedsend | libc::SYS_mq_timedreceive => (4, libc::CLOCK_REALTIME),
        libc::SYS_timer_settime => (2, proc.timer_clock(thread, id(0))?),
        libc::SYS_timerfd_settime => {
            let info = proc.fdinfo(thread, id(0)).ok()?;
            (2, field(&info, "clockid")?.parse().ok()?)
        }
        _ => return None,
    };
    if !WALL_CLOCKS.contains(&clock_id) {
        return None;
    }
    let original = call.args[argument];
    let mut wait = None;
    let translated = match call.number {
        libc::SYS_timer_settime | libc::SYS_timerfd_settime => {
            let [interval @ .., seconds, nanos] = thread.read_words::<4>(original).ok()?;
            // Zero disarms the timer.
            let deadline = Some([seconds, nanos]).filter(|time| *time != [0, 0])?;
            [interval, clock.true_deadline(clock_id, deadline)?].concat()
        }
        _ => {
            let deadline = thread.read_words(original).ok()?;
            wait = Some((clock_id, deadline));
            clock.true_deadline(clock_id, deadline)?.to_vec()
        }
    };
    Some(Redirect {
        pointer: Pointer::Argument(argument),
        original,
        translated,
        wait,
    })
}

/// Redirects the pointers of a thread that is stopped at the entry of its call. Returns the address of each copy. A
/// pointer whose copy cannot be written stays as it is.
pub fn apply(thread: Thread, mut registers: Registers, redirects: &[Redirect]) -> Vec<u64> {
    /// The size of an `itimerspec`.
    const SLOT: u64 = 32;
    /// The bytes below the stack pointer that a function may use without moving it.
    const RED_ZONE: u64 = 128;
    let below = RED_ZONE + SLOT * redirects.len() as u64;
    let scratch = registers.stack_pointer().wrapping_sub(below) / 16 * 16;
    let mut copies = Vec::new();
    for (slot, redirect) in (0..).zip(redirects) {
        let copy = scratch.wrapping_add(slot * SLOT);
        let mut words = (0..).zip(&redirect.translated);
        if words.all(|(index, word)| thread.write_word(copy + 8 * index, *word).is_ok()) {
            match redirect.pointer {
                Pointer::Argument(index) => *registers.argument(index) = copy,
                Pointer::Memory(address) => drop(thread.write(address, &copy.to_ne_bytes())),
            }
        }
        copies.push(copy);
    }
    // This fails only if the thread was killed.
    let _ = registers.store(thread);
    copies
}

/// Undoes [`apply`] at the exit of the call.
pub fn revert(thread: Thread, mut registers: Registers, redirects: &[Redirect], copies: &[u64]) {
    for (redirect, copy) in redirects.iter().zip(copies) {
        match redirect.pointer {
            Pointer::Argument(index) => *registers.argument(index) = redirect.original,
            // Another thread may have reused the queue entry meanwhile.
            Pointer::Memory(address) if thread.read_words(address) == Ok([*copy]) => {
                let _ = thread.write(address, &redirect.original.to_ne_bytes());
            }
            Pointer::Memory(_) => {}
        }
    }
    let _ = registers.store(thread);
}
