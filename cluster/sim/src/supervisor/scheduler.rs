//! The main loop: picks one thread, runs it until it blocks or is preempted, and skips time when none can run.
//!
//! The digest takes no address from a system call, only the offset of its instruction within the page. It therefore
//! does not depend on where a kernel maps the code.

use std::sync::atomic::Ordering::Relaxed;

use nix::errno::Errno;
use rand::RngExt;

use super::breakpoints::Screened;
use super::calls::{Call, Next, Pending, Wake};
use super::clock::{ClockKind, MICROSECOND, MILLISECOND, Nanos};
use super::machine::{Event, Machine, ROOT, State, ThreadId};
use super::signals::{SignalSets, bit};
use super::watchdog::{self, Finding, Watchdog};
use crate::GapKind;
use crate::abi::arch;
use crate::abi::tracee::{self, MIN_PAGE_SIZE, Stop, Tid};
use crate::abi::vdso::CLOCK_READ;

/// The virtual time of an intercepted call.
const CALL_TIME: Nanos = 2 * MICROSECOND;
/// Stops after which a subject is always preempted.
const MAX_SLICE: u32 = 100;
/// Consecutive polls after which a thread counts as busy-waiting, and sleeps longer at each further one.
const BUSY_POLLS: i64 = 50;

impl Machine {
    /// Returns the exit code of the harness, or `None` at [`Machine::stop_at`].
    pub fn run(&mut self, harness: Tid) -> Result<Option<i32>, String> {
        self.adopt_harness(harness)
            .map_err(|error| format!("cannot prepare the harness: {error}"))?;
        watchdog::start();
        let mut is_interrupted = false;
        loop {
            if let Some(code) = self.exit_code {
                return Ok(Some(code));
            }
            // A harness that is between two waits may hold the lock of a disk.
            if self.stop_at.is_some_and(|at| self.now >= at)
                && self.urgent.is_empty()
                && !is_interrupted
            {
                return Ok(None);
            }
            if !is_interrupted && watchdog::is_cancelled() {
                is_interrupted = true;
                self.send_signal(ROOT, libc::SIGTERM);
            }
            self.fire_due_events();
            self.collect_readiness();
            self.note_async_signals();
            if let Some(thread) = self.pick() {
                self.run_slice(thread)?;
                continue;
            }
            let next = self
                .agenda
                .first()
                .map(|(at, _)| *at)
                .into_iter()
                .chain(self.network.next_due());
            self.now = self
                .now
                .max(next.min().ok_or("every thread waits without a timeout")?);
        }
    }

    fn fire_due_events(&mut self) {
        while let Some(&(at, event)) = self.agenda.first()
            && at <= self.now
        {
            self.agenda.pop_first();
            match event {
                Event::Wake(thread) => self.wake(thread, Wake::Timeout),
                Event::Timer(timer) => self.fire_timer(timer),
            }
        }
        self.advance_network();
    }

    fn pick(&mut self) -> Option<ThreadId> {
        self.urgent
            .pop_first()
            .or_else(|| match self.runnable.len() {
                0 | 1 => self.runnable.pop(),
                count => Some(
                    self.runnable
                        .swap_remove(self.random.random_range(0..count)),
                ),
            })
    }

    /// Queues a runnable thread, unless its process is stopped.
    pub fn enqueue(&mut self, id: ThreadId) {
        match &self.processes[self.threads[id].process] {
            process if process.is_stopped => {}
            process if process.is_harness => _ = self.urgent.insert(id),
            _ => self.runnable.push(id),
        }
    }

    /// Returns whether the thread was queued.
    pub fn dequeue(&mut self, id: ThreadId) -> bool {
        let index = self.runnable.iter().position(|&other| other == id);
        index.map(|index| self.runnable.remove(index)).is_some() || self.urgent.remove(&id)
    }

    /// Takes a thread off the processor, at most until a virtual time.
    pub fn suspend(&mut self, id: ThreadId, state: State, until: Option<Nanos>) {
        let thread = &mut self.threads[id];
        thread.state = state;
        if let Some(at) = std::mem::replace(&mut thread.alarm, until) {
            self.agenda.remove(&(at, Event::Wake(id)));
        }
        self.agenda.extend(until.map(|at| (at, Event::Wake(id))));
    }

    pub fn wake(&mut self, id: ThreadId, reason: Wake) {
        match self.threads[id].state {
            State::Runnable => return,
            State::Blocked => self.end_wait(id, reason),
            State::Parked | State::Stalled | State::AtFailpoint | State::Held(_) => {}
        }
        self.suspend(id, State::Runnable, None);
        self.enqueue(id);
    }

    /// Parks a thread that seems to busy-wait.
    fn throttle(&mut self, id: ThreadId, duration: Nanos) {
        let process = &self.processes[self.threads[id].process];
        if !process.is_harness {
            self.recorder
                .throttling(&self.nodes[process.node].name, duration);
        }
        self.suspend(id, State::Parked, Some(self.now + duration));
    }

    fn run_slice(&mut self, id: ThreadId) -> Result<(), String> {
        let (mut signal, mut stops) = (0, 0);
        self.must_yield = false;
        loop {
            let call = self.threads[id]
                .pending
                .as_ref()
                .map(|pending| pending.call);
            self.publish_caller(id, call.as_ref());
            match call.map_or(Next::Run, |call| self.answer(&call)) {
                Next::Run => {}
                Next::Yield => break,
                Next::Wait => return Ok(()),
            }
            let may_die = signal != 0 || call.is_some_and(|call| call.may_end_threads());
            let Some(stop) = self.resume(id, std::mem::take(&mut signal), may_die)? else {
                return Ok(());
            };
            match stop {
                Stop::Call => self.intercept(id),
                Stop::Signal(number) => signal = self.filter_signal(id, number),
                Stop::Clone { is_vfork } => self.cloned(id, is_vfork),
                Stop::Exec => self.executed(id)?,
                Stop::Exited(_) => {
                    self.exited(
                        id,
                        call.is_some_and(|call| call.name == crate::abi::sysno::Sysno::exit),
                    );
                    return Ok(());
                }
                Stop::Trap | Stop::CallBoundary => {}
            }
            let thread = &self.threads[id];
            if thread.state != State::Runnable {
                return Ok(());
            }
            stops += 1;
            let may_preempt = signal == 0 && !self.processes[thread.process].is_harness;
            if may_preempt
                && (std::mem::take(&mut self.must_yield)
                    || stops >= MAX_SLICE
                    || self.random.random_ratio(1, self.preemption_odds))
            {
                break;
            }
        }
        self.enqueue(id);
        Ok(())
    }

    /// Tells the devices whom they are about to serve, and when.
    fn publish_caller(&self, id: ThreadId, call: Option<&Call>) {
        let (thread, page) = (&self.threads[id], &self.processes[ROOT].page);
        let is_subject = !self.processes[thread.process].is_harness;
        page.caller
            .store(if is_subject { thread.tid.0 } else { 0 }, Relaxed);
        page.is_writing
            .store(call.is_some_and(Call::writes), Relaxed);
        page.copied_bytes
            .store(self.network.copies.len() as u64, Relaxed);
        self.publish_time(ROOT);
    }

    fn publish_time(&self, id: usize) {
        let process = &self.processes[id];
        process
            .page
            .monotonic
            .store(self.read_clock(id, ClockKind::Monotonic), Relaxed);
        process
            .page
            .wall
            .store(self.read_clock(id, ClockKind::Wall), Relaxed);
        process
            .page
            .step
            .store(if process.is_harness { 0 } else { CLOCK_READ }, Relaxed);
    }

    fn charge(&mut self, id: ThreadId, duration: Nanos) {
        let process = &mut self.processes[self.threads[id].process];
        if !process.is_harness {
            process.cpu += duration;
            self.now += duration;
        }
    }

    /// Lets the thread run to its next stop. `None` if the watchdog parked it.
    ///
    /// The kernel reports the end of a main thread only after that of the others, so `may_die` waits for any thread,
    /// which is slower.
    fn resume(
        &mut self,
        id: ThreadId,
        signal: i32,
        mut may_die: bool,
    ) -> Result<Option<Stop>, String> {
        let (tid, process) = (self.threads[id].tid, self.threads[id].process);
        self.publish_time(process);
        let core = self.threads[id].scheduling.avoided_cores.trailing_ones();
        self.processes[process]
            .page
            .core
            .store(core as i32, Relaxed);
        self.update_breakpoints(id);
        tid.resume(if signal == libc::SIGTRAP {
            self.deliver_sigtrap(id)
        } else {
            signal
        });
        let mut watchdog = Watchdog::new(tid, !self.processes[process].is_harness);
        let stop = loop {
            let waited = tracee::wait((!may_die).then_some(tid));
            if let Ok((other, stop)) = waited
                && other == tid
            {
                match self.screen(id, stop) {
                    Screened::Hidden => continue,
                    Screened::Held => break Some(Stop::Trap),
                    Screened::Visible => {}
                }
            }
            match waited {
                Ok((other, Stop::Exited(code))) => {
                    self.reaped.insert(other, code);
                    if other == tid {
                        break Some(Stop::Exited(code));
                    }
                }
                // The first stop of a new thread may precede its parent's.
                Ok((other, Stop::Trap)) if other != tid => self.newborn = Some(other),
                Ok((_, Stop::Trap)) => match watchdog.examine(&mut self.busy_loops) {
                    Finding::Progress => tid.resume(0),
                    Finding::WaitLoop => break None,
                    Finding::Overrun => {
                        // A long computation must not look much slower than it is.
                        self.threads[id].spins = self.threads[id].spins.min(5);
                        self.report(process, GapKind::Preemption);
                        break None;
                    }
                },
                Ok((other, stop)) if other == tid || stop == Stop::Exec => break Some(stop),
                Ok(_) => {}
                Err(Errno::EINTR) => may_die |= watchdog.tick()?,
                Err(errno) => return Err(format!("cannot wait for a thread: {errno}")),
            }
        };
        let elapsed = self.processes[process].page.elapsed.swap(0, Relaxed);
        self.charge(id, elapsed);
        if stop.is_none() {
            let spins = self.threads[id].spins;
            self.threads[id].spins += 1;
            self.recorder.trace(
                self.now,
                format_args!("thread {id} spins at {:#x}", tid.registers().frame().pc),
            );
            self.throttle(id, MILLISECOND << spins.min(8));
        }
        Ok(stop)
    }

    /// Records the call at which a thread has stopped.
    fn intercept(&mut self, id: ThreadId) {
        self.charge(id, CALL_TIME);
        let thread = &mut self.threads[id];
        let (process, frame) = (
            &self.processes[thread.process],
            self.stopped_call.take().expect("every stop is screened"),
        );
        let call = Call::new(&frame, id, thread.process, process);
        if !process.is_harness {
            // The offset in its page identifies the instruction, wherever the code is mapped.
            let (number, place) = (
                frame.registers.call(),
                frame.registers.frame().pc % MIN_PAGE_SIZE,
            );
            self.recorder
                .call(self.now, [id as u64, number as u64, place]);
            let (node, [a, b, c, d, ..]) = (&self.nodes[process.node].name, call.args);
            let (inner, name) = (thread.ids[thread.ids.len() - 1], call.name);
            self.recorder.trace(
                self.now,
                format_args!("{node} {inner} {name}({a:#x}, {b:#x}, {c:#x}, {d:#x})"),
            );
        }
        thread.last_call = Some(frame.registers);
        (thread.pending, thread.spins) = (Some(Pending::new(call, frame)), 0);
        if call.polls(thread.idle_fd) {
            self.count_poll(id);
        } else if call.writes() && !call.is_harness {
            thread.polls = 0;
        }
        if !call.is_harness {
            self.consider_stall(id);
        }
    }

    fn count_poll(&mut self, id: ThreadId) {
        self.threads[id].polls += 1;
        let excess = self.threads[id].polls - BUSY_POLLS;
        if excess > 0 {
            self.throttle(id, (excess * CALL_TIME).min(MILLISECOND));
        }
    }

    /// Returns the signal to deliver, or 0.
    fn filter_signal(&mut self, id: ThreadId, signal: i32) -> i32 {
        let (tid, process) = (self.threads[id].tid, self.threads[id].process);
        match signal {
            libc::SIGSEGV | libc::SIGILL if self.emulate_instruction(tid, process) => {
                self.processes[process].has_emulated = true;
                self.charge(id, MICROSECOND);
                return 0;
            }
            libc::SIGSEGV if self.restore_fault_handler(tid, process) => return 0,
            // A program's SIGSTOP never reaches the kernel, so this one comes from a device.
            libc::SIGSTOP => {
                let page = &self.processes[ROOT].page;
                let (limit, token) = (
                    page.hold_for.swap(0, Relaxed),
                    page.hold_token.load(Relaxed),
                );
                if let Some(intercepted) = self.threads[id].last_call {
                    arch::repeat_interrupted_call(tid, intercepted);
                }
                self.suspend(id, State::Held(token), Some(self.now + limit));
                return 0;
            }
            libc::SIGTSTP | libc::SIGTTIN | libc::SIGTTOU => {
                let sets = SignalSets::read(tid);
                if (sets.caught | sets.ignored) & bit(signal) == 0 {
                    self.stop_or_continue(process, signal, id);
                    self.must_yield = true;
                    return 0;
                }
            }
            _ => tid.set_signal_info(&self.delivered(tid.signal_info())),
        }
        if crate::lineage::CRASH_SIGNALS.contains(&signal) {
            self.note_crash_signal(process, tid, signal);
        }
        signal
    }
}
