//! Stopping and continuing processes. The kernel never stops one, because that would hide its threads' calls.

use super::machine::{Machine, ProcessId, State, ThreadId};
use crate::abi::tracee::field;

/// The wait status of a process that was continued.
const CONTINUED: i32 = 0xffff;

/// Only the kernel may send the codes of SIGCHLD. They travel in `si_errno` of a queued signal, and the PID in its value.
pub fn unwrap_info(mut info: [i32; 32]) -> [i32; 32] {
    if let [
        libc::SIGCHLD,
        code @ (libc::CLD_STOPPED | libc::CLD_CONTINUED),
        libc::SI_QUEUE,
        _,
        _,
        _,
        _,
        pid,
        ..,
    ] = info
    {
        (info[1], info[2], info[4], info[7]) = (0, code, pid, 0);
    }
    info
}

impl Machine {
    /// Carries out SIGCONT or a stop signal. `running` is in no queue, and stays out.
    pub fn stop_or_continue(&mut self, process: ProcessId, signal: i32, running: ThreadId) {
        let stops = signal != libc::SIGCONT;
        if std::mem::replace(&mut self.processes[process].is_stopped, stops) == stops {
            return;
        }
        for id in self.processes[process]
            .threads
            .clone()
            .into_iter()
            .filter(|&id| id != running)
        {
            match self.threads[id].state {
                State::Runnable => {
                    self.dequeue(id);
                    self.enqueue(id);
                }
                State::Blocked if stops => self.interrupt_by_stop(id),
                _ => {}
            }
        }
        self.processes[process].job_status = Some(if stops {
            libc::W_STOPCODE(signal)
        } else {
            CONTINUED
        });
        let Some(parent) = self
            .parent(process)
            .filter(|&it| !self.processes[it].is_harness)
        else {
            return;
        };
        self.notify_exit_waiters(parent);
        if !self.processes[parent].inherited.ignores_child_stops {
            let mut info = self.job_info(process);
            (info[1], info[2], info[7]) = (info[2], libc::SI_QUEUE, info[4]);
            // SAFETY: `info` has the size of `siginfo_t`.
            unsafe {
                libc::syscall(
                    libc::SYS_rt_sigqueueinfo,
                    self.processes[parent].pid.0,
                    libc::SIGCHLD,
                    info.as_ptr(),
                )
            };
            self.note_signal(parent);
        }
    }

    pub fn parent(&self, process: ProcessId) -> Option<ProcessId> {
        let pid = field(&self.processes[process].pid.proc_file("status"), "PPid").parse();
        self.processes.select(|it| Ok(it.pid.0) == pid).pop()
    }

    /// The `siginfo_t` of the process's last stop or continuation.
    pub fn job_info(&self, process: ProcessId) -> [i32; 32] {
        let (process, mut info) = (&self.processes[process], [0; 32]);
        let (code, signal) = match process.job_status.unwrap_or(CONTINUED) {
            CONTINUED => (libc::CLD_CONTINUED, libc::SIGCONT),
            status => (libc::CLD_STOPPED, libc::WSTOPSIG(status)),
        };
        let pid = self.threads[process.threads[0]]
            .ids
            .last()
            .copied()
            .unwrap_or(0);
        info[..7].copy_from_slice(&[libc::SIGCHLD, 0, code, 0, pid, super::OWNER as i32, signal]);
        info
    }
}
