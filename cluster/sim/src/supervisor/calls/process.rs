//! Waiting for other processes, exiting, and the creation of nodes.

use nix::errno::Errno;

use super::time::TIMESPEC;
use super::{Answer, Call, OnSignal, Outcome, SUCCESS};
use crate::abi::sysno::Sysno;
use crate::supervisor::image::SCRATCH;
use crate::supervisor::machine::{Machine, ROOT};
use crate::supervisor::signals::without_cpu_times;

/// `SEMOPM`.
const MAX_SEMAPHORE_OPERATIONS: u32 = 500;

impl Machine {
    pub(super) fn wait_for_child(&mut self, call: &Call) -> Answer {
        let options = if call.name == Sysno::wait4 { 2 } else { 3 };
        let mut args = call.with(options, call.int(options) | libc::WNOHANG);
        if call.name == Sysno::waitid {
            args[2] = SCRATCH;
            call.tid.write(SCRATCH, [0_i32; 32])?;
        }
        let result = self.execute(call, call.name, &args)?;
        let mut has_child = result != 0;
        if call.name == Sysno::waitid {
            let info = without_cpu_times(call.tid.read(SCRATCH)?);
            has_child = info[0] != 0;
            call.tid.write(call.args[2], info)?;
        }
        if has_child {
            call.tid
                .write(args[options + 1], [0_u8; size_of::<libc::rusage>()])?;
        } else if let Some(answer) = self.wait_for_job(call, call.int(options)) {
            return answer;
        } else if !call.has_flag(options, libc::WNOHANG) {
            self.pending(call).awaits_exit = true;
            return Ok(Outcome::Block(OnSignal::Restart));
        }
        Ok(Outcome::Return(result))
    }

    /// Reports a child that has stopped or continued, which the kernel knows nothing of.
    fn wait_for_job(&mut self, call: &Call, options: i32) -> Option<Answer> {
        let selector = match (call.name, call.int(0) as u32) {
            (Sysno::wait4, _) => call.int(0),
            (_, libc::P_PID) => call.int(1),
            (_, libc::P_PGID) => call.int(1).wrapping_neg(),
            _ => -1,
        };
        let is_wanted = |status| {
            options
                & if libc::WIFSTOPPED(status) {
                    libc::WUNTRACED
                } else {
                    libc::WCONTINUED
                }
                != 0
        };
        let changed = self
            .processes
            .select(|it| it.job_status.is_some_and(is_wanted));
        let child = changed.into_iter().find(|&it| {
            self.parent(it) == Some(call.process) && self.selected(call, selector).contains(&it)
        })?;
        let (info, status) = (self.job_info(child), self.processes[child].job_status?);
        self.processes[child]
            .job_status
            .take_if(|_| options & libc::WNOWAIT == 0);
        Some(match call.name {
            Sysno::wait4 => call
                .tid
                .write(call.args[1], status)
                .map(|()| Outcome::Return(info[4] as u64)),
            _ => call.tid.write(call.args[2], info).and(SUCCESS),
        })
    }

    /// A main thread waits for the others, because the kernel would not report its exit before theirs.
    pub(super) fn exit(&mut self, call: &Call) -> Answer {
        let process = &self.processes[call.process];
        if call.tid != process.pid || process.threads.len() == 1 {
            return Ok(Outcome::Native);
        }
        self.pending(call).awaits_exit = true;
        Ok(Outcome::Block(OnSignal::Ignore))
    }

    pub(super) fn unshare(&mut self, call: &Call) -> Answer {
        if !call.is_harness
            && call.has_flag(
                0,
                libc::CLONE_NEWNET | libc::CLONE_NEWPID | libc::CLONE_FILES,
            )
        {
            return self.unmodelled(
                call,
                "unshare of the network, PIDs or descriptors",
                Errno::EPERM,
            );
        }
        self.execute(call, call.name, &[])?;
        if call.has_flag(0, libc::CLONE_NEWNET) {
            self.processes[call.process].node = self.add_node(self.nodes[ROOT].clocks);
        }
        SUCCESS
    }

    pub(super) fn sethostname(&mut self, call: &Call) -> Answer {
        self.execute(call, call.name, &[])?;
        let name = call.tid.read_all(call.args[0], call.int(1) as usize)?;
        self.nodes[call.node].name = String::from_utf8_lossy(&name).into_owned();
        SUCCESS
    }

    /// Turns a wait for a System V semaphore or message queue into repeated attempts.
    pub(super) fn system_v(&mut self, call: &Call) -> Answer {
        let (result, may_wait) = if matches!(call.name, Sysno::msgsnd | Sysno::msgrcv) {
            let flags = if call.name == Sysno::msgsnd { 3 } else { 4 };
            (
                self.execute(
                    call,
                    call.name,
                    &call.with(flags, call.int(flags) | libc::IPC_NOWAIT),
                ),
                !call.has_flag(flags, libc::IPC_NOWAIT),
            )
        } else {
            let count = (call.args[2] as u32).min(MAX_SEMAPHORE_OPERATIONS);
            let mut operations = call
                .tid
                .read_all::<libc::sembuf>(call.args[1], count as usize)?;
            let may_wait = operations
                .iter()
                .all(|operation| operation.sem_flg & libc::IPC_NOWAIT as i16 == 0);
            operations
                .iter_mut()
                .for_each(|operation| operation.sem_flg |= libc::IPC_NOWAIT as i16);
            call.tid.write_all(SCRATCH, &operations)?;
            if call.name == Sysno::semtimedop {
                self.set_timeout_at(call, call.args[3], TIMESPEC)?;
            }
            (
                self.execute(call, Sysno::semop, &[call.args[0], SCRATCH]),
                may_wait,
            )
        };
        match result {
            Err(errno @ (Errno::EAGAIN | Errno::ENOMSG)) if may_wait => {
                self.retry_soon(call)?;
                self.block_or(call, OnSignal::Fail, Err(errno))
            }
            result => {
                self.wake_retriers(call.node);
                result.map(Outcome::Return)
            }
        }
    }
}
