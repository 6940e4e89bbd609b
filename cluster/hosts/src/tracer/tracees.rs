//! The threads that the tracer is attached to with `ptrace`, and what it does at each of their stops.
//!
//! A thread is attached for one call, to patch a new program or to redirect a deadline, or for as long as its process
//! is *guarded*.
//!
//! # Guarded processes
//!
//! Until the tracer has received a seccomp notification, a signal aborts the call with `ERESTARTSYS`. If the handler
//! lacks `SA_RESTART`, the program sees `EINTR` from a call that cannot fail so: `execve` fails, and `sync` silently does
//! nothing. Only a `ptrace` tracer can intervene between the abort and the handler, so a process that installs such a
//! handler stays attached, with its threads and forks, until it executes another program.
//!
//! Other processes are left alone, because tracing has side effects. Ignored signals wake a traced thread, and no debugger
//! can attach to it. The tracer therefore restarts the waits that such signals abort where it can do so exactly, and
//! detaches for a debugger in the host.

use std::collections::BTreeMap;
use std::mem;

use nix::libc;

use super::arch::{Registers, Restart};
use super::deadlines::{self, Redirect};
use super::procfs::Proc;
use super::ptrace::{Stop, Thread};
use super::seccomp::Syscall;
use super::time_page::SkewedClock;

/// Kernel-internal results of an aborted call: it restarts always, or if no handler runs.
pub const ERESTARTNOINTR: i64 = 513;
pub const ERESTARTNOHAND: i64 = 514;
/// As [`ERESTARTNOHAND`], but the call resumes with the deadline that the kernel has copied.
const ERESTART_RESTARTBLOCK: i64 = 516;

#[derive(Default)]
pub struct Tracees(BTreeMap<Thread, Tracee>);

#[derive(Default)]
struct Tracee {
    is_guarded: bool,
    phase: Phase,
}

/// Progress of the redirection of a system call's deadlines, or of its restart.
#[derive(Default)]
enum Phase {
    #[default]
    Idle,
    /// The call is being restarted, in order to stop at its entry.
    Restarting(Syscall, Vec<Redirect>),
    /// The call runs with copies of its deadlines at these addresses.
    Redirected(Vec<Redirect>, Vec<u64>),
    /// A signal has aborted the call, which is being restarted.
    Aborted(Restart),
}

impl Tracees {
    pub fn contains(&self, thread: Thread) -> bool {
        self.0.contains_key(&thread)
    }

    pub fn threads(&self) -> impl Iterator<Item = Thread> {
        self.0.keys().copied()
    }

    pub fn is_guarded(&self, thread: Thread) -> bool {
        self.0.get(&thread).is_some_and(|tracee| tracee.is_guarded)
    }

    pub fn is_redirected(&self, thread: Thread) -> bool {
        let tracee = self.0.get(&thread);
        tracee.is_some_and(|tracee| matches!(tracee.phase, Phase::Redirected(..)))
    }

    /// Attaches to a thread until its next stop.
    pub fn attach(&mut self, thread: Thread) -> nix::Result<()> {
        if !self.contains(thread) {
            thread.seize()?;
            self.0.insert(thread, Tracee::default());
        }
        Ok(())
    }

    /// Guards all threads of a thread's process, except those that a debugger traces.
    pub fn guard(&mut self, proc: &Proc, thread: Thread) {
        // A thread that is not attached yet can create others meanwhile.
        let mut has_grown = true;
        while mem::take(&mut has_grown) {
            for thread in proc.threads(thread) {
                if !self.is_guarded(thread) && self.attach(thread).is_ok() {
                    self.0.entry(thread).or_default().is_guarded = true;
                    has_grown = true;
                }
            }
        }
    }

    /// Registers the child of a tracee before its parent runs on. The child's first stop can come after a debugger has
    /// asked to attach to it.
    pub fn adopt(&mut self, proc: &Proc, child: Thread) {
        // The child may also have come first, and have exited or been detached by now.
        if !self.contains(child) && proc.is_traced(child) {
            self.0.entry(child).or_default().is_guarded = true;
        }
    }

    /// Detaches from a thread as soon as it has stopped.
    pub fn release(&mut self, thread: Thread) {
        if let Some(tracee) = self.0.get_mut(&thread) {
            tracee.is_guarded = false;
            thread.interrupt();
        }
    }

    /// Prepares the redirection of a call that awaits the tracer's answer, which must be [`ERESTARTNOINTR`].
    pub fn redirect(
        &mut self,
        thread: Thread,
        call: Syscall,
        redirects: Vec<Redirect>,
    ) -> nix::Result<()> {
        self.attach(thread)?;
        self.0.entry(thread).or_default().phase = Phase::Restarting(call, redirects);
        thread.interrupt();
        Ok(())
    }

    /// Restarts the waits that end sooner now that the clock has been set, so that they are translated again. Otherwise a
    /// wait that began under a slow clock would outlast the fault.
    pub fn clock_was_set(&mut self, clock: Option<SkewedClock>) {
        for (thread, tracee) in &mut self.0 {
            match &tracee.phase {
                Phase::Restarting(..) => tracee.phase = Phase::Idle,
                Phase::Redirected(waits, _) if waits.iter().any(|wait| wait.ends_sooner(clock)) => {
                    thread.interrupt();
                }
                _ => {}
            }
        }
    }

    /// Handles a stop, and resumes the thread or detaches from it.
    pub fn stopped(&mut self, proc: &Proc, thread: Thread, stop: Stop) {
        // An unknown thread was created by a guarded one.
        let mut tracee = self.0.remove(&thread).unwrap_or(Tracee {
            is_guarded: true,
            phase: Phase::Idle,
        });
        let signal = if let Stop::Signal(signal) = stop {
            signal
        } else {
            0
        };
        let restart = || Restart::begin(proc, thread, signal).map_or(Phase::Idle, Phase::Aborted);
        tracee.phase = match (stop, tracee.phase) {
            (Stop::Exited, _) => return,
            // `execve` resets the signal handlers.
            (Stop::Exec, _) => {
                tracee.is_guarded = false;
                Phase::Idle
            }
            (_, Phase::Aborted(restart)) => restart
                .advance(thread, stop)
                .map_or(Phase::Idle, Phase::Aborted),
            (Stop::Clone, phase) => phase,
            (Stop::Syscall, phase) => at_syscall(thread, phase),
            (Stop::Interrupt, phase) => {
                restart();
                phase
            }
            // In both cases, a call that is restarting notifies the tracer again later.
            (Stop::Group, _) => Phase::Idle,
            (Stop::Signal(_), _) => restart(),
        };
        let how = match (&tracee.phase, tracee.is_guarded) {
            (Phase::Idle, false) => return thread.resume(libc::PTRACE_DETACH, signal),
            (Phase::Idle, true) if stop == Stop::Group => libc::PTRACE_LISTEN,
            (Phase::Idle, true) => libc::PTRACE_CONT,
            _ => libc::PTRACE_SYSCALL,
        };
        thread.resume(how, signal);
        self.0.insert(thread, tracee);
    }
}

fn at_syscall(thread: Thread, phase: Phase) -> Phase {
    match (phase, Registers::of(thread)) {
        (Phase::Restarting(call, redirects), Ok(registers)) if registers.syscall() == call => {
            let copies = deadlines::apply(thread, registers, &redirects);
            Phase::Redirected(redirects, copies)
        }
        (Phase::Redirected(redirects, copies), Ok(mut registers)) => {
            if *registers.result() as i64 == -ERESTART_RESTARTBLOCK {
                *registers.result() = -ERESTARTNOHAND as u64;
            }
            deadlines::revert(thread, registers, &redirects, &copies);
            Phase::Idle
        }
        _ => Phase::Idle,
    }
}
