//! Notices, in real time, a thread that keeps the processor without making a system call.
//!
//! Such a thread is single-stepped, which it cannot observe. If its registers recur, it waits for another thread and
//! all its iterations are equal. It is then stepped to the state with the least checksum, so that the moment of the
//! interruption leaves no trace.
//!
//! Any other loop is preempted by force after [`OVERRUN_TICKS`], at a fixed instruction if possible. Its number of
//! iterations depends on the machine, so the run replays only if that number has no effect.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};

use super::descriptors::poll_now;
use super::signals::bit;
use crate::abi::tracee::{Stop, Tid};
use crate::abi::{arch, sysno};

const PERIOD_US: i64 = 20_000;
/// User CPU time, in ticks of 10 ms, before the first examination. The interval doubles after each.
const FIRST_EXAMINATION_TICKS: u64 = 2;
const OVERRUN_TICKS: u64 = 500;
/// Periods for which a subject may sleep in the kernel: a minute.
const MAX_ASLEEP: u32 = 3000;
/// Instructions in the longest wait loop that the first examination recognizes.
const LOOP_INSTRUCTIONS: u64 = 100;

/// Instructions that are sampled to find a fixed one in any other loop.
const SAMPLED_INSTRUCTIONS: usize = 20_000;

static HAS_TICKED: AtomicBool = AtomicBool::new(false);

extern "C" fn on_tick(_: i32) {
    HAS_TICKED.store(true, Relaxed);
}

/// Starts the timer that interrupts the supervisor's waits.
pub fn start() {
    let action = SigAction::new(
        SigHandler::Handler(on_tick),
        SaFlags::empty(),
        SigSet::empty(),
    );
    // SAFETY: the handler only stores to an atomic.
    let _ = unsafe { sigaction(Signal::SIGALRM, &action) };
    set_timer(PERIOD_US);
}

pub fn stop() {
    set_timer(0);
}

fn set_timer(micros: i64) {
    // SAFETY: the array has the layout of `struct itimerval`.
    unsafe {
        libc::syscall(
            libc::SYS_setitimer,
            libc::ITIMER_REAL,
            [0, micros, 0, micros].as_ptr(),
            0_usize,
        )
    };
}

/// Whether the owner of the simulation has closed our standard input.
pub fn is_cancelled() -> bool {
    HAS_TICKED.swap(false, Relaxed) && poll_now(std::io::stdin().as_fd(), 0) & libc::POLLHUP != 0
}

pub enum Finding {
    Progress,
    WaitLoop,
    Overrun,
}

/// Watches one thread from its resumption to its next stop.
pub struct Watchdog {
    tid: Tid,
    is_subject: bool,
    periods: u32,
    /// The thread's CPU time when it was first sampled, and since then.
    first_sample: Option<u64>,
    used: u64,
    user: u64,
    next_examination: u64,
    asleep: u32,
    has_interrupted: bool,
}

impl Watchdog {
    pub fn new(tid: Tid, is_subject: bool) -> Watchdog {
        Watchdog {
            tid,
            is_subject,
            periods: 0,
            first_sample: None,
            used: 0,
            user: 0,
            next_examination: FIRST_EXAMINATION_TICKS,
            asleep: 0,
            has_interrupted: false,
        }
    }

    /// The thread's state, and its user and system time.
    fn sample(&self) -> (char, u64, u64) {
        let fields = self.tid.stat_fields(3);
        let ticks = |index: usize| fields.get(index)?.parse().ok();
        (
            fields[0].chars().next().unwrap_or_default(),
            ticks(11).unwrap_or(0),
            ticks(12).unwrap_or(0),
        )
    }

    /// Samples the thread. Returns whether it is a zombie.
    pub fn tick(&mut self) -> Result<bool, String> {
        self.periods += 1;
        if self.periods == 1 {
            return Ok(false);
        }
        let (state, user, system) = self.sample();
        let used = (user + system).saturating_sub(*self.first_sample.get_or_insert(user + system));
        self.asleep = if self.is_subject && state == 'S' && used == self.used {
            self.asleep + 1
        } else {
            0
        };
        if self.asleep > MAX_ASLEEP {
            let number = self
                .tid
                .proc_file("syscall")
                .split(' ')
                .next()
                .and_then(|number| number.parse().ok());
            let call = number
                .and_then(sysno::name)
                .map_or("the kernel", |call| call.name());
            return Err(format!(
                "`{}` blocks in {call}, which is not modelled",
                self.tid.proc_file("comm").trim_end()
            ));
        }
        // An interruption could cut a long system call short.
        let is_in_user_mode = state == 'R' && user > self.user;
        (self.used, self.user) = (used, user);
        if self.is_subject && is_in_user_mode && used >= self.next_examination {
            self.next_examination = (2 * used).min(OVERRUN_TICKS);
            self.has_interrupted = true;
            self.tid.interrupt();
        }
        Ok(state == 'Z')
    }

    /// Examines the thread at a [`Stop::Trap`].
    pub fn examine(&mut self, busy_loops: &mut BTreeSet<u64>) -> Finding {
        if !std::mem::take(&mut self.has_interrupted) {
            return Finding::Progress;
        }
        let examine = || {
            if self.align_wait_loop().is_some() {
                return Finding::WaitLoop;
            }
            let is_overdue = self.used >= OVERRUN_TICKS;
            busy_loops.extend(is_overdue.then(|| self.loop_head()).flatten());
            let mut places = self.places().take((LOOP_INSTRUCTIONS * self.used) as usize);
            let is_known =
                !busy_loops.is_empty() && places.any(|(_, code)| busy_loops.contains(&code));
            if is_known || is_overdue {
                Finding::Overrun
            } else {
                Finding::Progress
            }
        };
        // The kernel would reset the handler of a blocked SIGTRAP.
        let finding = self
            .tid
            .with_mask(|mask| mask & !bit(libc::SIGTRAP), examine);
        // Single steps are slow in a virtual machine. If their time counted, each examination would cause a longer one.
        let (_, user, system) = self.sample();
        (self.first_sample, self.user) = (Some((user + system).saturating_sub(self.used)), user);
        finding
    }

    /// Steps on, and yields the stack and instruction pointers.
    fn places(&self) -> impl Iterator<Item = (Reverse<u64>, u64)> {
        std::iter::from_fn(|| self.step().map(|()| self.tid.registers().frame()))
            .map(|frame| (Reverse(frame.sp), frame.pc))
    }

    /// The first recurring instruction of the outermost frame, where the loop is least likely to hold a lock.
    fn loop_head(&self) -> Option<u64> {
        let mut visits = BTreeMap::new();
        self.places()
            .take(SAMPLED_INSTRUCTIONS)
            .for_each(|place| *visits.entry(place).or_insert(0) += 1);
        visits
            .into_iter()
            .find(|(_, count)| *count > 1)
            .map(|((_, code), _)| code)
    }

    fn step_state(&self) -> Option<u32> {
        self.step()
            .and_then(|()| arch::state_checksum(self.tid).ok())
    }

    fn align_wait_loop(&self) -> Option<()> {
        let mut cycle = vec![self.step_state()?];
        loop {
            match self.step_state()? {
                state if state == cycle[0] => break,
                _ if cycle.len() as u64 * FIRST_EXAMINATION_TICKS
                    > LOOP_INSTRUCTIONS * self.used =>
                {
                    return None;
                }
                state => cycle.push(state),
            }
        }
        // A counter in memory shows only in the flags, and only after some iterations.
        let rounds = (256 / cycle.len()).max(2);
        let least = (0..cycle.len()).min_by_key(|&index| cycle[index])?;
        let mut expected = cycle
            .iter()
            .cycle()
            .skip(1)
            .take(rounds * cycle.len() + least);
        expected
            .all(|&state| self.step_state() == Some(state))
            .then_some(())
    }

    /// Executes one instruction, if the thread cannot notice that. A fault is discarded, and recurs when the thread resumes.
    fn step(&self) -> Option<()> {
        (arch::can_step(self.tid) && arch::step(self.tid) == Stop::Signal(libc::SIGTRAP))
            .then_some(())
    }
}
