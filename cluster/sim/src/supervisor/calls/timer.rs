//! Interval timers, POSIX timers and timerfds.

use std::rc::Rc;

use nix::errno::Errno;

use super::message::Message;
use super::time::{TIMESPEC, TIMEVAL, clock_kind, encode};
use super::{Answer, Call, Outcome, SUCCESS};
use crate::abi::sysno::Sysno;
use crate::supervisor::beacon::Readiness;
use crate::supervisor::clock::{ClockKind, Deadline, Nanos, SECOND};
use crate::supervisor::descriptors::{Handle, Object};
use crate::supervisor::machine::{Event, Machine, ProcessId, ThreadId};
use crate::supervisor::signals::{SignalSets, bit};

pub struct Timer {
    process: ProcessId,
    kind: Kind,
    /// `None` for CPU time. Computation takes none, so such a timer never fires.
    clock: Option<ClockKind>,
    next: Option<Deadline>,
    interval: Nanos,
    /// Its entry in the agenda.
    due: Option<Nanos>,
    /// Expirations that have not been read, or whose signal has not been taken.
    expirations: u64,
    /// The further expirations that the last signal stood for.
    overrun: i32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// One of `ITIMER_*`.
    Interval(i32),
    /// The signal is 0 for `SIGEV_NONE`.
    Posix {
        signal: i32,
        value: [i32; 2],
        thread: Option<ThreadId>,
    },
    Descriptor,
}

impl Machine {
    fn add_timer(&mut self, process: ProcessId, kind: Kind, clock: Option<ClockKind>) -> usize {
        self.timers.add(Timer {
            process,
            kind,
            clock,
            next: None,
            interval: 0,
            due: None,
            expirations: 0,
            overrun: 0,
        })
    }

    /// Updates a timer's entry in the agenda.
    pub(super) fn schedule_timer(&mut self, id: usize) {
        let timer = &self.timers[id];
        let due = timer
            .clock
            .and(timer.next)
            .map(|next| self.clocks(timer.process).due(next));
        if let Some(at) = std::mem::replace(&mut self.timers[id].due, due) {
            self.agenda.remove(&(at, Event::Timer(id)));
        }
        self.agenda.extend(due.map(|at| (at, Event::Timer(id))));
    }

    pub fn delete_timer(&mut self, id: usize) {
        self.arm(id, 0, 0, false);
        self.timers.remove(id);
    }

    /// Deletes the timers that end with a process's `execve` or exit.
    pub fn delete_timers(&mut self, process: ProcessId, has_exited: bool) {
        let ends =
            |kind| matches!(kind, Kind::Posix { .. }) || (has_exited && kind != Kind::Descriptor);
        for id in self
            .timers
            .select(|timer| timer.process == process && ends(timer.kind))
        {
            self.delete_timer(id);
        }
    }

    pub fn fire_timer(&mut self, id: usize) {
        let Timer {
            process,
            kind,
            interval,
            next: Some(Deadline(clock, at)),
            ..
        } = self.timers[id]
        else {
            return;
        };
        let count = 1
            + (self.read_clock(process, clock) - at)
                .max(0)
                .checked_div(interval)
                .unwrap_or(0);
        let timer = &mut self.timers[id];
        timer.next = (interval > 0).then(|| Deadline(clock, at.saturating_add(count * interval)));
        let was_queued = timer.expirations > 0;
        timer.expirations += count as u64;
        self.schedule_timer(id);
        match kind {
            Kind::Descriptor => self
                .objects
                .raise(Object::Timer(id), Readiness::input(true, 0)),
            Kind::Interval(_) => self.send_signal(process, libc::SIGALRM),
            // A timer has at most one signal in the queue.
            Kind::Posix { signal, thread, .. }
                if signal == 0 || (was_queued && self.is_pending(process, thread, signal)) => {}
            Kind::Posix {
                signal,
                value: [low, high],
                thread,
            } => {
                let (pid, mut info) = (self.processes[process].pid.0, [0; 32]);
                info[..8].copy_from_slice(&[signal, 0, libc::SI_TIMER, 0, id as i32, 0, low, high]);
                if let Some(thread) = thread.filter(|&thread| self.threads.get(thread).is_some()) {
                    // SAFETY: `info` has the size of `siginfo_t`.
                    unsafe {
                        libc::syscall(
                            libc::SYS_rt_tgsigqueueinfo,
                            pid,
                            self.threads[thread].tid.0,
                            signal,
                            info.as_ptr(),
                        )
                    };
                    self.offer_signals(thread, u64::MAX);
                } else if thread.is_none() {
                    // SAFETY: as above.
                    unsafe { libc::syscall(libc::SYS_rt_sigqueueinfo, pid, signal, info.as_ptr()) };
                    self.note_signal(process);
                }
            }
        }
    }

    fn is_pending(&self, process: ProcessId, thread: Option<ThreadId>, signal: i32) -> bool {
        let thread = thread.and_then(|id| self.threads.get(id));
        SignalSets::read(thread.map_or(self.processes[process].pid, |it| it.tid)).pending
            & bit(signal)
            != 0
    }

    /// Fills in `si_overrun` if the signal is a timer's.
    pub fn with_overrun(&mut self, mut info: [i32; 32]) -> [i32; 32] {
        if info[2] == libc::SI_TIMER && self.timers.get(info[4] as usize).is_some() {
            let timer = &mut self.timers[info[4] as usize];
            timer.overrun = std::mem::take(&mut timer.expirations)
                .saturating_sub(1)
                .try_into()
                .unwrap_or(i32::MAX);
            info[5] = timer.overrun;
        }
        info
    }

    fn arm(&mut self, id: usize, value: Nanos, interval: Nanos, is_absolute: bool) {
        let now = self.read_clock(self.timers[id].process, ClockKind::Monotonic);
        let timer = &mut self.timers[id];
        let next = match timer.clock.filter(|_| is_absolute) {
            Some(clock) => Deadline(clock, value),
            None => Deadline(ClockKind::Monotonic, now.saturating_add(value)),
        };
        (timer.next, timer.interval, timer.expirations) =
            ((value > 0).then_some(next), interval, 0);
        timer.overrun = 0;
        self.schedule_timer(id);
    }

    fn remaining(&self, id: usize) -> Nanos {
        let timer = &self.timers[id];
        timer.next.map_or(0, |Deadline(clock, at)| {
            (at - self.read_clock(timer.process, clock)).max(TIMEVAL)
        })
    }

    /// Stores a timer's setting at `old`, and takes a new one from `new`. Either may be null.
    fn exchange(&mut self, call: &Call, id: usize, [new, old]: [u64; 2], unit: Nanos) -> Answer {
        let before = [self.timers[id].interval, self.remaining(id)].map(|time| encode(time, unit));
        if new != 0 {
            let is_absolute = unit == TIMESPEC && call.has_flag(1, libc::TIMER_ABSTIME);
            self.arm(
                id,
                call.read_time(new + 16, unit)?,
                call.read_time(new, unit)?,
                is_absolute,
            );
        }
        call.tid.write(old, before).and(SUCCESS)
    }

    pub(super) fn interval_timer(&mut self, call: &Call) -> Answer {
        let which = if call.name == Sysno::alarm {
            libc::ITIMER_REAL
        } else {
            call.int(0)
        };
        if !(libc::ITIMER_REAL..=libc::ITIMER_PROF).contains(&which) {
            return Err(Errno::EINVAL);
        }
        let (kind, clock) = (
            Kind::Interval(which),
            (which == libc::ITIMER_REAL).then_some(ClockKind::Monotonic),
        );
        let known = self
            .timers
            .select(|timer| timer.process == call.process && timer.kind == kind)
            .pop();
        let id = known.unwrap_or_else(|| self.add_timer(call.process, kind, clock));
        match call.name {
            Sysno::setitimer => self.exchange(call, id, [call.args[1], call.args[2]], TIMEVAL),
            Sysno::getitimer => self.exchange(call, id, [0, call.args[1]], TIMEVAL),
            _ => {
                let left = self.remaining(id) as u64;
                self.arm(id, i64::from(call.args[0] as u32) * SECOND, 0, false);
                Ok(Outcome::Return(
                    ((left + SECOND as u64 / 2) / SECOND as u64).max(left.min(1)),
                ))
            }
        }
    }

    pub(super) fn create_posix_timer(&mut self, call: &Call) -> Answer {
        // The start of `struct sigevent`.
        let [low, high, signal, notify, target] = match call.args[1] {
            0 => [0, 0, libc::SIGALRM, libc::SIGEV_SIGNAL, 0],
            address => call.tid.read(address)?,
        };
        let thread = (notify == libc::SIGEV_THREAD_ID)
            .then(|| self.find_thread(call, target).ok_or(Errno::EINVAL));
        let signal = match signal {
            _ if notify == libc::SIGEV_NONE => 0,
            1..=64 => signal,
            _ => return Err(Errno::EINVAL),
        };
        let kind = Kind::Posix {
            signal,
            value: [low, high],
            thread: thread.transpose()?,
        };
        let id = self.add_timer(call.process, kind, clock_kind(call.int(0)).ok());
        call.tid.write(call.args[2], id as i32).and(SUCCESS)
    }

    pub(super) fn posix_timer(&mut self, call: &Call) -> Answer {
        let id = call.int(0) as usize;
        let is_own = |timer: &&Timer| {
            timer.process == call.process && matches!(timer.kind, Kind::Posix { .. })
        };
        self.timers.get(id).filter(is_own).ok_or(Errno::EINVAL)?;
        match call.name {
            Sysno::timer_settime => {
                return self.exchange(call, id, [call.args[2], call.args[3]], TIMESPEC);
            }
            Sysno::timer_gettime => return self.exchange(call, id, [0, call.args[1]], TIMESPEC),
            Sysno::timer_delete => self.delete_timer(id),
            _ => return Ok(Outcome::Return(self.timers[id].overrun as u64)),
        }
        SUCCESS
    }

    pub(super) fn create_timerfd(&mut self, call: &Call) -> Answer {
        let clock = Some(clock_kind(call.int(0))?);
        let create = |machine: &mut Machine| {
            Object::Timer(machine.add_timer(call.process, Kind::Descriptor, clock))
        };
        self.open_object(call, call.args[1], create)
            .map(Outcome::Return)
    }

    pub(super) fn timerfd_call(&mut self, call: &Call, id: usize, handle: &Rc<Handle>) -> Answer {
        // The creator may have forked and exited.
        self.timers[id].process = call.process;
        let answer = match call.name {
            Sysno::timerfd_settime => {
                self.exchange(call, id, [call.args[2], call.args[3]], TIMESPEC)
            }
            Sysno::timerfd_gettime => self.exchange(call, id, [0, call.args[1]], TIMESPEC),
            Sysno::ioctl => Err(Errno::ENOTTY),
            Sysno::read | Sysno::readv if Message::of(call)?.len() >= 8 => {
                match std::mem::take(&mut self.timers[id].expirations) {
                    0 => self.await_handle(call, handle, libc::POLLIN),
                    count => Message::of(call)?.fill(&count.to_ne_bytes()),
                }
            }
            _ => Err(Errno::EINVAL),
        };
        self.objects.show(
            Object::Timer(id),
            Readiness::input(self.timers[id].expirations > 0, 0),
            handle,
        );
        answer
    }
}
