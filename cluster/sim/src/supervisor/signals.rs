//! Decides which thread a signal wakes. Signals stay in the kernel's queues, and are delivered when a receiver runs.

use super::calls::Wake;
use super::machine::{Machine, ProcessId, State, ThreadId};
use crate::abi::tracee::{Tid, field};

pub const fn bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

/// The kernel queues even these for a traced process.
const IGNORED_BY_DEFAULT: u64 =
    bit(libc::SIGCHLD) | bit(libc::SIGCONT) | bit(libc::SIGURG) | bit(libc::SIGWINCH);

/// Clears `si_utime` and `si_stime` in the `siginfo_t` of a SIGCHLD.
pub fn without_cpu_times(mut info: [i32; 32]) -> [i32; 32] {
    if info[0] == libc::SIGCHLD {
        info[8..12].fill(0);
    }
    info
}

/// A thread's signal sets.
pub struct SignalSets {
    pub pending: u64,
    pub caught: u64,
    blocked: u64,
    pub ignored: u64,
}

impl SignalSets {
    pub fn read(tid: Tid) -> SignalSets {
        let status = tid.proc_file("status");
        let status = &status[status.find("\nSigPnd").unwrap_or(0)..];
        let set = |name| u64::from_str_radix(field(status, name), 16).unwrap_or(0);
        SignalSets {
            pending: set("SigPnd") | set("ShdPnd"),
            caught: set("SigCgt"),
            blocked: set("SigBlk"),
            ignored: set("SigIgn") | (IGNORED_BY_DEFAULT & !set("SigCgt")),
        }
    }
}

impl Machine {
    pub fn send_signal(&mut self, process: ProcessId, signal: i32) {
        // SAFETY: the call takes no pointers.
        unsafe { libc::kill(self.processes[process].pid.0, signal) };
        self.note_signal(process);
    }

    /// Whether a pending signal would end the thread's wait.
    pub fn has_signal(&mut self, id: ThreadId) -> bool {
        self.threads[id].may_have_signal
            && self.accepts(id, &SignalSets::read(self.threads[id].tid))
    }

    fn accepts(&mut self, id: ThreadId, sets: &SignalSets) -> bool {
        let thread = &mut self.threads[id];
        thread.may_have_signal = sets.pending != 0;
        let pending = thread.pending.as_ref();
        let mask = pending.and_then(|pending| thread.tid.read::<u64>(pending.mask?).ok());
        let awaited = pending.map_or(0, |pending| pending.awaited_signals);
        let ignored = self.processes[thread.process]
            .inherited
            .trap_action
            .ignored(sets.ignored);
        sets.pending & (awaited | !(mask.unwrap_or(sets.blocked) | ignored)) != 0
    }

    /// Reacts to a signal that a process may have received. As in Linux, the main thread is preferred.
    pub fn note_signal(&mut self, process: ProcessId) {
        let threads = self.processes[process].threads.clone();
        threads
            .iter()
            .for_each(|&id| self.threads[id].may_have_signal = true);
        let mut unclaimed = u64::MAX;
        for id in threads {
            unclaimed &= self.offer_signals(id, unclaimed);
            if unclaimed == 0 {
                break;
            }
        }
    }

    /// Lets a thread run next if it takes one of the `offered` signals. Returns those that are pending and that it
    /// leaves to other threads.
    pub fn offer_signals(&mut self, id: ThreadId, offered: u64) -> u64 {
        let mut sets = SignalSets::read(self.threads[id].tid);
        self.objects
            .raise_signalfds(self.threads[id].process, sets.pending);
        sets.pending &= offered;
        let is_taken = self.accepts(id, &sets);
        let thread = &mut self.threads[id];
        thread.may_have_signal = true;
        if thread
            .pending
            .as_ref()
            .is_some_and(|pending| pending.call.name == crate::abi::sysno::Sysno::exit)
        {
            return sets.pending;
        }
        if is_taken && thread.state == State::Blocked {
            self.wake(id, Wake::Signal);
        }
        // The kernel gives a process's signal to whichever thread resumes first.
        if is_taken && self.dequeue(id) {
            self.urgent.insert(id);
        }
        sets.pending & sets.blocked
    }

    /// Looks for the signals of `O_ASYNC`, which the kernel sends unseen.
    pub fn note_async_signals(&mut self) {
        if !self.async_nodes.is_empty() {
            for process in self
                .processes
                .select(|it| !it.is_harness && self.async_nodes.contains(&it.node))
            {
                self.note_signal(process);
            }
        }
    }

    /// Completes the `siginfo_t` of a signal that a thread takes.
    pub fn delivered(&mut self, info: [i32; 32]) -> [i32; 32] {
        self.with_overrun(super::job_control::unwrap_info(without_cpu_times(info)))
    }
}
