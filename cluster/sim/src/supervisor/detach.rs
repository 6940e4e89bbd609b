//! Hands the subjects over to a debugger.
//!
//! They cannot continue: without a tracer, every intercepted call fails. The harness stays traced, and its devices keep
//! serving the disks.

use super::machine::{Machine, ROOT};
use crate::StoppedProcess;
use crate::abi::tracee::field;

impl Machine {
    /// Puts all subjects into the stopped state, and stops tracing them. No thread may be running.
    pub fn detach_subjects(&mut self) -> Vec<StoppedProcess> {
        (self.processes[ROOT].page.caller).store(0, std::sync::atomic::Ordering::Relaxed);
        let mut stopped = Vec::new();
        for (id, process) in self.processes.iter().filter(|(_, it)| !it.is_harness) {
            self.clear_breakpoints(id);
            for &id in &process.threads {
                let thread = &mut self.threads[id];
                if let Some(pending) = thread.pending.take() {
                    pending.frame.rewind();
                }
                // SAFETY: the call takes no pointers.
                unsafe { libc::syscall(libc::SYS_tkill, thread.tid.0, libc::SIGSTOP) };
                thread.tid.detach();
                // The thread enters the stopped state only when it runs.
                while field(&thread.tid.proc_file("status"), "State").starts_with('R') {
                    std::thread::yield_now();
                }
            }
            stopped.push(StoppedProcess {
                node: self.nodes[process.node].name.clone(),
                program: process.pid.proc_file("comm").trim_end().to_owned(),
                pid: process.pid.0.unsigned_abs(),
            });
        }
        stopped
    }
}
