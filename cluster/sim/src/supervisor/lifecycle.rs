//! The creation, `execve` and death of threads and processes.
//!
//! The threads of a killed process end concurrently, and one death can cause others. Nothing else runs until all are
//! reaped, and they are then removed in order of creation.

use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;
use std::{fs, io};

use super::calls::Wake;
use super::descriptors::Descriptors;
use super::image::{Mapping, OWN_PROGRAM, Start};
use super::layout::Region;
use super::machine::{
    Machine, NodeId, Process, ProcessId, ROOT, Scheduling, State, Thread, ThreadId,
};
use crate::abi::tracee::{self, Stop, Tid, field};

impl Machine {
    pub fn adopt_harness(&mut self, pid: Tid) -> io::Result<()> {
        let mut start = Start::read(pid)?;
        let page = start.prepare(&Descriptors::new(pid), true)?;
        let process = self.add_process(pid, ROOT, true, Rc::new(page), Rc::new(start));
        self.add_thread(pid, process, vec![pid.0], Scheduling::default());
        self.recorder.program_at("paxosctl", OWN_PROGRAM);
        Ok(())
    }

    fn add_process(
        &mut self,
        pid: Tid,
        node: NodeId,
        is_harness: bool,
        page: Rc<Mapping>,
        start: Rc<Start>,
    ) -> ProcessId {
        self.processes.add(Process {
            pid,
            node,
            is_harness,
            threads: Vec::new(),
            descriptors: Descriptors::new(pid),
            page,
            start,
            is_stopped: false,
            job_status: None,
            was_signalled: false,
            inherited: Default::default(),
            vfork_parent: None,
            fault_action: None,
            has_emulated: false,
            started: self.now,
            cpu: 0,
        })
    }

    fn add_thread(&mut self, tid: Tid, process: ProcessId, ids: Vec<i32>, scheduling: Scheduling) {
        let id = self.threads.add(Thread {
            tid,
            ids,
            process,
            state: State::Runnable,
            pending: None,
            alarm: None,
            may_have_signal: true,
            polls: 0,
            idle_fd: None,
            last_call: None,

            spins: 0,
            counted_at: None,
            scheduling,
        });
        self.processes[process].threads.push(id);
        self.enqueue(id);
    }

    pub fn cloned(&mut self, parent: ThreadId, is_vfork: bool) {
        let (child, mut process) = (
            self.threads[parent].tid.child(),
            self.threads[parent].process,
        );
        if self.newborn.take() != Some(child) {
            child.wait();
        }
        if !std::mem::replace(&mut self.has_devices, true) {
            return child.detach();
        }
        let status = child.proc_file("status");
        if field(&status, "Tgid") == field(&status, "Pid") {
            let from = &self.processes[process];
            let inherited = (from.fault_action, from.has_emulated, from.inherited);
            process = self.add_process(
                child,
                from.node,
                from.is_harness,
                from.page.clone(),
                from.start.clone(),
            );
            let new = &mut self.processes[process];
            (new.fault_action, new.has_emulated, new.inherited) = inherited;
        }
        let ids = field(&status, "NSpid")
            .split('\t')
            .filter_map(|id| id.parse().ok());
        self.add_thread(
            child,
            process,
            ids.collect(),
            self.threads[parent].scheduling,
        );
        if is_vfork {
            self.processes[process].vfork_parent = Some(parent);
            self.suspend(parent, State::Parked, None);
        }
    }

    pub fn executed(&mut self, id: ThreadId) -> Result<(), String> {
        let process = self.threads[id].process;
        let (pid, threads) = (
            self.processes[process].pid,
            self.processes[process].threads.clone(),
        );
        // The other threads are gone, and this one has the main thread's identity.
        self.threads[id].ids = self.threads[threads[0]].ids.clone();
        threads
            .into_iter()
            .filter(|&other| other != id)
            .for_each(|other| self.remove_thread(other));
        self.threads[id].tid = pid;
        self.processes[process].descriptors.forget(..);
        self.delete_timers(process, false);
        self.release_vfork_parent(process);
        self.prepare_program(process, pid).map_err(|error| {
            format!(
                "cannot simulate `{}`: {error}",
                pid.proc_file("comm").trim_end()
            )
        })
    }

    fn prepare_program(&mut self, id: ProcessId, pid: Tid) -> io::Result<()> {
        let (mut start, process) = (Start::read(pid)?, &mut self.processes[id]);
        let command = pid.read_string(start.value(libc::AT_EXECFN))?;
        let is_own = command == OWN_PROGRAM.as_bytes();
        process.inherited.ignores_child_stops = false;
        process.fault_action = None;
        let was_harness = process.is_harness;
        process.is_harness &= process.node == ROOT && is_own;
        process.page = Rc::new(start.prepare(&process.descriptors, process.is_harness)?);
        process.start = Rc::new(start);
        if !is_own {
            self.recorder
                .command(pid, &String::from_utf8_lossy(&command));
            let link = format!("/proc/{}/exe", pid.0);
            let path = fs::read_link(&link)?;
            // An executable that may not be read stays as it is.
            if let Ok(file) = fs::File::open(&link) {
                let is_own_code =
                    |region: &Region| region.is_code() && path.as_os_str() == &*region.name;
                for region in Region::all(pid).into_iter().filter(is_own_code) {
                    self.patch_code(id, pid, &file, region.addresses, region.offset);
                }
            }
            self.recorder.program_at(&path.to_string_lossy(), &link);
            pid.proc_file("cmdline")
                .split('\0')
                .skip(1)
                .for_each(|argument| self.recorder.program(pid, argument));
        }
        if !self.processes[id].is_harness {
            self.instrument(id, was_harness)?;
            // musl is in the executable, or is its interpreter.
            pid.buffer_by_line();
        }
        let random = self.processes[id].start.value(libc::AT_RANDOM);
        Ok(pid.write_all(random, &self.random_bytes(id, 16))?)
    }

    fn release_vfork_parent(&mut self, process: ProcessId) {
        let parent = self.processes[process].vfork_parent.take();
        if let Some(parent) = parent.filter(|&parent| self.threads.get(parent).is_some()) {
            self.wake(parent, Wake::Event);
        }
    }

    /// Handles the end of the running thread: alone, or with its process.
    pub fn exited(&mut self, id: ThreadId, is_alone: bool) {
        let process = self.threads[id].process;
        if is_alone && self.processes[process].threads.len() > 1 {
            self.remove_thread(id);
            self.recheck_shared_futexes(self.processes[process].node);
            self.notify_exit_waiters(process);
        }
        self.bury_dead();
    }

    /// Reaps and removes every process that has died or has been killed. No thread may be running.
    pub fn bury_dead(&mut self) {
        self.processes[ROOT].page.caller.store(0, Relaxed);
        let mut dead = Vec::new();
        loop {
            let dying = self.processes.select(|process| process.pid.is_dying());
            if dying.len() == dead.len() {
                break;
            }
            dead = dying;
            if dead[0] == ROOT
                && let Some(&code) = self.reaped.get(&self.processes[ROOT].pid)
            {
                self.exit_code = Some(code);
                return;
            }
            while dead
                .iter()
                .any(|&id| !self.reaped.contains_key(&self.processes[id].pid))
            {
                if let Ok((tid, Stop::Exited(code))) = tracee::wait(None) {
                    self.reaped.insert(tid, code);
                }
            }
        }
        self.exit_code = self.reaped.get(&self.processes[ROOT].pid).copied();
        let mut nodes = Vec::new();
        for id in dead {
            self.processes[id]
                .threads
                .clone()
                .into_iter()
                .for_each(|thread| self.remove_thread(thread));
            self.release_vfork_parent(id);
            self.delete_timers(id, true);
            nodes.extend(self.processes.remove(id).map(|process| process.node));
        }
        self.reaped.clear();
        if nodes.is_empty() {
            return;
        }
        // Orphans of the harness are ours, and nobody else would reap them.
        // SAFETY: the status is not requested.
        while unsafe { libc::waitpid(-1, std::ptr::null_mut(), libc::WNOHANG) } > 0 {}
        nodes.dedup();
        for &node in &nodes {
            self.recheck_shared_futexes(node);
            self.wake_retriers(node);
        }
        for survivor in self
            .processes
            .select(|process| process.node == ROOT || nodes.contains(&process.node))
        {
            self.notify_exit_waiters(survivor);
            self.note_signal(survivor);
        }
    }

    pub fn notify_exit_waiters(&mut self, process: ProcessId) {
        for id in self.processes[process].threads.clone() {
            let thread = &self.threads[id];
            if thread.state == State::Blocked
                && thread
                    .pending
                    .as_ref()
                    .is_some_and(|pending| pending.awaits_exit)
            {
                self.wake(id, Wake::Event);
            }
        }
    }

    fn remove_thread(&mut self, id: ThreadId) {
        self.breakpoints.note_exit(id, self.now);
        self.wake(id, Wake::Event);
        self.dequeue(id);
        if let Some(thread) = self.threads.remove(id) {
            self.processes[thread.process]
                .threads
                .retain(|&other| other != id);
        }
    }
}
