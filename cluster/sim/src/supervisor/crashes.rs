//! Records the crashes of the processes that programs have started.

use std::net::IpAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::clock::ClockKind;
use super::machine::{Machine, ProcessId, ROOT};
use super::signals::{SignalSets, bit};
use crate::abi::tracee::Tid;
use crate::lineage::{ChildCrash, ChildEnd, PYTHON_FAILURE_CODE, program_of, python_arguments};

/// The most crashes in one reply. Further crashes are dropped.
const MAX_CRASHES: usize = 100;

impl Machine {
    /// Notes that a thread is about to receive a crash signal.
    pub fn note_crash_signal(&mut self, id: ProcessId, tid: Tid, signal: i32) {
        let (process, sets) = (&mut self.processes[id], SignalSets::read(tid));
        let pid = self.threads[process.threads[0]].ids.last().copied();
        let [_, _, code, _, sender, ..] = tid.signal_info();
        // The kernel's codes are positive. A handler may raise the signal of another process again.
        process.was_signalled |= code <= 0 && Some(sender) != pid;
        if !process.was_signalled && (sets.caught | sets.ignored) & bit(signal) == 0 {
            self.record_child_end(id, tid, ChildEnd::Signal(signal));
        }
    }

    /// Notes that a thread is about to end its process with a code.
    pub fn note_exit_code(&mut self, id: ProcessId, tid: Tid, code: i32) {
        if code == PYTHON_FAILURE_CODE
            && let Some(arguments) = python_arguments(&tid.proc_file("cmdline"))
        {
            self.record_child_end(id, tid, ChildEnd::PythonFailure(arguments));
        }
    }

    fn record_child_end(&mut self, id: ProcessId, tid: Tid, end: ChildEnd) {
        let process = &self.processes[id];
        let pid = self.threads[process.threads[0]].ids.last().copied();
        if let Some(program) = program_of(&tid.proc_file("limits"))
            && Some(program) != pid
        {
            let now = self.nodes[ROOT].clocks.read(ClockKind::Monotonic, self.now);
            let crash = ChildCrash {
                program,
                name: process.pid.proc_file("comm").trim_end().to_owned(),
                end,
                at: Duration::from_nanos(now.unsigned_abs()),
            };
            self.crashes.push((process.node, crash));
            self.processes[ROOT].page.crashes.fetch_add(1, Relaxed);
        }
    }

    pub fn take_crashes(&mut self, address: IpAddr) -> Vec<ChildCrash> {
        let hosts = &self.network.hosts;
        let own =
            (self.crashes).extract_if(.., |(node, _)| hosts[*node].addresses.contains(&address));
        let mut crashes = Vec::from_iter(own.map(|(_, crash)| crash));
        crashes.truncate(MAX_CRASHES);
        crashes
    }
}
