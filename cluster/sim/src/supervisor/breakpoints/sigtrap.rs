//! Hides the side effects of breakpoints on SIGTRAP.
//!
//! If the signal is blocked or ignored, a breakpoint unblocks it and resets its handler, and nothing tells the earlier mask. A process
//! with breakpoints therefore always has a handler: its own, or else the *sentinel*. A missing handler then proves that the signal
//! was blocked. The sentinel is a breakpoint that runs with the signal blocked, and so has the effect of the default action.

use crate::abi::arch::ABI;
use crate::abi::sysno::Sysno;
use crate::abi::tracee::{Frame, Stop, Tid};
use crate::abi::vdso::SENTINEL;
use crate::supervisor::image::SCRATCH;
use crate::supervisor::machine::{Machine, ThreadId};
use crate::supervisor::signals::{SignalSets, bit};

const TRAP: u64 = libc::SIGTRAP as u64;
const TRAP_BIT: u64 = bit(libc::SIGTRAP);
const SA_RESTORER: u64 = 0x0400_0000;

/// The kernel's `struct sigaction` that a program has set for SIGTRAP.
#[derive(Clone, Copy, Default)]
pub struct TrapAction([u64; 4]);

impl TrapAction {
    fn is_ignored(self) -> bool {
        self.0[0] == libc::SIG_IGN as u64
    }

    fn has_handler(self) -> bool {
        self.0[0] > libc::SIG_IGN as u64
    }

    pub fn after_exec(self) -> TrapAction {
        TrapAction([self.is_ignored().into(), 0, 0, 0])
    }

    /// Corrects the kernel's set of caught signals.
    pub fn caught(self, set: u64) -> u64 {
        if self.has_handler() {
            set
        } else {
            set & !TRAP_BIT
        }
    }

    /// Corrects the kernel's set of ignored signals.
    pub fn ignored(self, set: u64) -> u64 {
        if self.is_ignored() {
            set | TRAP_BIT
        } else {
            set
        }
    }

    /// Installs the handler or the sentinel.
    pub(super) fn install(self, tid: Tid) {
        let sentinel = [
            SENTINEL,
            SA_RESTORER | libc::SA_ONSTACK as u64,
            SENTINEL,
            u64::MAX,
        ];
        let _ = tid.write(SCRATCH, if self.has_handler() { self.0 } else { sentinel });
        tid.inject(Sysno::rt_sigaction, &[TRAP, SCRATCH, 0, 8]);
    }
}

pub(super) fn is_sigaction(frame: &Frame) -> bool {
    frame.name() == Some(Sysno::rt_sigaction) && frame.arguments()[0] as i32 == libc::SIGTRAP
}

pub(super) fn is_in_sentinel(tid: Tid) -> bool {
    tid.registers().frame().pc == SENTINEL + ABI.breakpoint_advance
}

/// The damage of one breakpoint.
pub(super) enum Disturbance {
    None,
    /// With the `siginfo_t` of the stop. If the thread had a pending SIGTRAP, the breakpoint has consumed that.
    Unblocked([i32; 32]),
}

impl Disturbance {
    /// `None` if no breakpoint raised the SIGTRAP at which the thread has stopped.
    pub fn of_breakpoint(tid: Tid) -> Option<Disturbance> {
        let info = tid.signal_info();
        match SignalSets::read(tid).caught & TRAP_BIT {
            0 => Some(Disturbance::Unblocked(info)),
            _ => (info[2] == ABI.breakpoint_code).then_some(Disturbance::None),
        }
    }

    /// Runs `action` with the program's signal mask, so that a pending SIGTRAP of the process stays pending.
    pub fn apply_mask(&self, tid: Tid, action: impl FnOnce()) {
        match self {
            Disturbance::None => action(),
            Disturbance::Unblocked(_) => tid.with_mask(|mask| mask | TRAP_BIT, action),
        }
    }
}

impl Machine {
    pub(super) fn repair_sigtrap(&self, id: ThreadId, disturbance: Disturbance) {
        let Disturbance::Unblocked(info) = disturbance else {
            return;
        };
        let (tid, process) = (
            self.threads[id].tid,
            &self.processes[self.threads[id].process],
        );
        tid.change_mask(|mask| mask | TRAP_BIT);
        process.inherited.trap_action.install(tid);
        if info[2] != ABI.breakpoint_code {
            let [group, thread] = [process.threads[0], id]
                .map(|it| self.threads[it].ids.last().map_or(0, |id| *id as u64));
            let _ = tid.write(SCRATCH, info);
            tid.inject(Sysno::rt_tgsigqueueinfo, &[group, thread, TRAP, SCRATCH]);
        }
    }

    /// Executes the `rt_sigaction` for SIGTRAP at which a thread has stopped.
    pub(super) fn change_trap_action(&mut self, id: ThreadId, mut frame: Frame) {
        let (tid, own) = (
            self.threads[id].tid,
            &mut self.processes[self.threads[id].process].inherited,
        );

        if own.space.is_none() {
            return;
        }
        let [_, new, old, ..] = frame.arguments();
        let result = frame.execute(Sysno::rt_sigaction, &[]);
        frame.finish(result.map_or_else(|errno| -(errno as i64), |_| 0));
        if result.is_ok() {
            let _ = tid.write(old, own.trap_action.0);
        }
        if new != 0 {
            tid.inject(Sysno::rt_sigaction, &[TRAP, 0, SCRATCH, 8]);
            own.trap_action = tid
                .read(SCRATCH)
                .ok()
                .map(TrapAction)
                .filter(|it| it.0[0] != SENTINEL)
                .unwrap_or(own.trap_action);
            own.trap_action.install(tid);
        }
    }

    /// Prepares the delivery of a program's own SIGTRAP. Returns the signal with which the thread resumes.
    pub fn deliver_sigtrap(&mut self, id: ThreadId) -> i32 {
        let (tid, own) = (
            self.threads[id].tid,
            &mut self.processes[self.threads[id].process].inherited,
        );
        let action = &mut own.trap_action;
        if own.space.is_none() || SignalSets::read(tid).caught & TRAP_BIT == 0 {
            return libc::SIGTRAP;
        }
        // A signal from the processor cannot be ignored.
        if action.is_ignored() && tid.signal_info()[2] <= 0 {
            return 0;
        }
        if action.has_handler() && action.0[1] as i32 & libc::SA_RESETHAND != 0 {
            action.0[0] = libc::SIG_DFL as u64;
            if tid.single_step(libc::SIGTRAP) == Stop::Signal(libc::SIGTRAP) {
                action.install(tid);
                return 0;
            }
        }
        libc::SIGTRAP
    }
}
