//! Sending and awaiting signals.

use std::rc::Rc;

use nix::errno::Errno;
use nix::unistd::{Pid, getpgid};

use super::message::Message;
use super::time::TIMESPEC;
use super::{Answer, Call, OnSignal, Outcome};
use crate::abi::sysno::Sysno;
use crate::abi::tracee::field;
use crate::supervisor::beacon::Readiness;
use crate::supervisor::descriptors::{Descriptor, Handle, Object};
use crate::supervisor::image::SCRATCH;
use crate::supervisor::machine::{Machine, ProcessId, ThreadId};
use crate::supervisor::signals::SignalSets;

impl Machine {
    /// The threads in the caller's PID namespace, with their IDs there.
    fn visible_threads(&self, call: &Call) -> impl Iterator<Item = (ThreadId, i32)> {
        let depth = self.threads[call.thread].ids.len() - 1;
        let near = self.threads.iter().filter(move |(_, thread)| {
            depth == 0 || self.processes[thread.process].node == call.node
        });
        near.filter_map(move |(id, thread)| Some((id, *thread.ids.get(depth)?)))
    }

    pub fn find_thread(&self, call: &Call, wanted: i32) -> Option<ThreadId> {
        self.visible_threads(call)
            .find(|(_, tid)| *tid == wanted)
            .map(|(id, _)| id)
    }

    /// The processes that the first argument of `kill` or `pidfd_send_signal` selects.
    fn targets(&self, call: &Call) -> Vec<ProcessId> {
        if call.name == Sysno::pidfd_send_signal {
            let pid = field(
                &call.tid.proc_file(&format!("fdinfo/{}", call.int(0))),
                "Pid",
            )
            .parse();
            return self.processes.select(|process| Ok(process.pid.0) == pid);
        }
        self.selected(call, call.int(0))
    }

    /// The processes that a PID selects, or 0, -1 or a negated process group.
    pub(super) fn selected(&self, call: &Call, selector: i32) -> Vec<ProcessId> {
        let depth = self.threads[call.thread].ids.len() - 1;
        let group = |tid: i32| getpgid(Some(Pid::from_raw(tid)));
        let selected = self
            .visible_threads(call)
            .map(|(id, tid)| (&self.threads[id], tid))
            .filter(|(thread, tid)| match selector {
                pid @ 1.. => *tid == pid,
                _ if thread.tid != self.processes[thread.process].pid => false,
                0 => group(thread.tid.0) == group(call.tid.0),
                -1 => *tid != 1 && thread.process != call.process,
                negated => {
                    field(&thread.tid.proc_file("status"), "NSpgid")
                        .split('\t')
                        .nth(depth)
                        == Some(&negated.unsigned_abs().to_string())
                }
            });
        selected.map(|(thread, _)| thread.process).collect()
    }

    pub(super) fn kill(&mut self, call: &Call) -> Answer {
        let signal_index = if matches!(call.name, Sysno::tgkill | Sysno::rt_tgsigqueueinfo) {
            2
        } else {
            1
        };
        let signal = call.int(signal_index);
        if signal == 0 {
            return Ok(Outcome::Native);
        }
        let is_for_thread = signal_index == 2 || call.name == Sysno::tkill;
        let thread = self
            .find_thread(call, call.int(signal_index - 1))
            .filter(|_| is_for_thread);
        let targets = thread.map_or_else(
            || self.targets(call),
            |thread| vec![self.threads[thread].process],
        );
        // For the two signals that the supervisor carries out, the kernel only checks the permission.
        let is_ours = matches!(signal, libc::SIGKILL | libc::SIGSTOP);
        self.execute(
            call,
            call.name,
            &call.with(signal_index, if is_ours { 0 } else { signal }),
        )?;
        for target in targets {
            let Some(process) = self
                .processes
                .get(target)
                .filter(|_| self.exit_code.is_none())
            else {
                continue;
            };
            match signal {
                // A node's init is immune to its own namespace.
                _ if is_ours && process.is_harness && !call.is_harness => {}
                // One at a time, so that their descriptors close in a fixed order.
                libc::SIGKILL => {
                    let _ = nix::sys::signal::kill(
                        Pid::from_raw(process.pid.0),
                        nix::sys::signal::SIGKILL,
                    );
                    self.bury_dead();
                }
                libc::SIGSTOP | libc::SIGCONT => self.stop_or_continue(target, signal, call.thread),
                _ => {}
            }
            match thread {
                _ if is_ours => {}
                Some(thread) => _ = self.offer_signals(thread, u64::MAX),
                None => self.note_signal(target),
            }
        }
        Ok(match self.processes.get(call.process) {
            None => Outcome::Suspended,
            Some(process) if process.is_stopped || !self.urgent.is_empty() => Outcome::Yield,
            Some(_) => Outcome::Return(0),
        })
    }

    pub(super) fn sigaction(&mut self, call: &Call) -> Answer {
        let process = &mut self.processes[call.process];
        match (call.int(0), call.tid.read::<[u64; 4]>(call.args[1])) {
            (libc::SIGSEGV, Ok(action)) => {
                (process.fault_action, process.has_emulated) = (Some(action), false)
            }
            (libc::SIGCHLD, Ok([_, flags, ..])) => {
                process.inherited.ignores_child_stops = flags as i32 & libc::SA_NOCLDSTOP != 0
            }
            _ => {}
        }
        Ok(Outcome::Native)
    }

    pub(super) fn pause(&mut self, call: &Call) -> Answer {
        self.pending(call).mask = (call.name == Sysno::rt_sigsuspend).then_some(call.args[0]);
        Ok(Outcome::Block(OnSignal::Fail))
    }

    /// Takes a pending signal of a set, and returns its `siginfo_t`.
    fn take_signal(&mut self, call: &Call, set: u64) -> nix::Result<[i32; 32]> {
        let (timeout, info) = (SCRATCH + 8, SCRATCH + 24);
        call.tid.write(SCRATCH, [set, 0, 0])?;
        self.execute(call, Sysno::rt_sigtimedwait, &[SCRATCH, info, timeout, 8])?;
        call.tid.read(info).map(|info| self.delivered(info))
    }

    pub(super) fn sigtimedwait(&mut self, call: &Call) -> Answer {
        let set = call.tid.read(call.args[0])?;
        self.set_timeout_at(call, call.args[2], TIMESPEC)?;
        self.pending(call).awaited_signals = set;
        match self.take_signal(call, set) {
            Ok(info) => call
                .tid
                .write(call.args[1], info)
                .map(|()| Outcome::Return(info[0] as u64)),
            Err(errno) => self.block_or(call, OnSignal::Fail, Err(errno)),
        }
    }

    /// A real signalfd shows the signals of whoever polls it, so the supervisor could not.
    pub(super) fn signalfd(&mut self, call: &Call) -> Answer {
        let (entry, mut fd) = (
            (call.process, call.tid.read(call.args[1])?),
            call.int(0) as u64,
        );
        if call.int(0) == -1 {
            let flags = if call.name == Sysno::signalfd4 {
                call.args[3]
            } else {
                0
            };
            fd = self.open_object(call, flags, |machine| {
                Object::Signals(machine.objects.signalfds.add(entry))
            })?;
        } else if let Descriptor::Emulated(Object::Signals(id), _) = self.descriptor(call, fd)? {
            self.objects.signalfds[id] = entry;
        } else {
            return Err(Errno::EINVAL);
        }
        self.objects
            .raise_signalfds(call.process, SignalSets::read(call.tid).pending);
        Ok(Outcome::Return(fd))
    }

    pub(super) fn read_signalfd(&mut self, call: &Call, id: usize, handle: &Rc<Handle>) -> Answer {
        let message = Message::of(call)?;
        if !call.reads() || message.len() < size_of::<libc::signalfd_siginfo>() {
            return Err(Errno::EINVAL);
        }
        let (set, room) = (
            self.objects.signalfds[id].1,
            message.len() / size_of::<libc::signalfd_siginfo>(),
        );
        let taken = std::iter::from_fn(|| self.take_signal(call, set).ok()).take(room);
        let records: Vec<u8> = taken
            .flat_map(signalfd_record)
            .flat_map(i32::to_ne_bytes)
            .collect();
        self.refresh_signalfd(call, id, handle);
        match records.is_empty() {
            true => self.await_handle(call, handle, libc::POLLIN),
            false => message.fill(&records),
        }
    }

    /// Makes a signalfd show the caller's signals.
    pub(super) fn refresh_signalfd(&mut self, call: &Call, id: usize, handle: &Handle) {
        self.objects.signalfds[id].0 = call.process;
        let is_readable = SignalSets::read(call.tid).pending & self.objects.signalfds[id].1 != 0;
        self.objects.show(
            Object::Signals(id),
            Readiness::input(is_readable, 0),
            handle,
        );
    }
}

/// Converts a `siginfo_t` to a `struct signalfd_siginfo`.
fn signalfd_record([signal, errno, code, _, first, second, low, high, ..]: [i32; 32]) -> [i32; 32] {
    let mut record = [0; 32];
    record[..14].copy_from_slice(&match (signal, code) {
        (_, libc::SI_TIMER) => [
            signal, errno, code, 0, 0, 0, first, 0, second, 0, 0, low, low, high,
        ],
        (libc::SIGCHLD, 1..) => [
            signal, errno, code, first, second, 0, 0, 0, 0, 0, low, 0, 0, 0,
        ],
        _ => [
            signal, errno, code, first, second, 0, 0, 0, 0, 0, 0, low, low, high,
        ],
    });
    record
}
