//! File locks, and the other waits for which the kernel raises no event.
//!
//! Such a wait is a series of attempts. Any call that may end it wakes all waiters of the node, and the schedule decides who wins.

use std::os::fd::AsRawFd;

use nix::errno::Errno;
use rand::RngExt;

use super::changes::Target;
use super::{Answer, Call, OnSignal, Outcome, SUCCESS, Wake};
use crate::abi::sysno::Sysno;
use crate::supervisor::clock::{MICROSECOND, MILLISECOND};
use crate::supervisor::image::SCRATCH;
use crate::supervisor::machine::{Machine, NodeId, State};

/// As in Linux, longer cycles of waiters go unnoticed.
const MAX_LOCK_CHAIN: usize = 10;
const F_SETOWN_EX: i32 = 15;

/// A `struct flock`.
type Record = [u64; 4];

impl Machine {
    /// Waits for [`Machine::wake_retriers`]. The interval covers the causes that the supervisor does not see, such as `munmap`.
    pub(super) fn retry_soon(&mut self, call: &Call) -> Answer {
        let interval = &mut self.pending(call).retry_after;
        *interval =
            Some(interval.map_or(100 * MICROSECOND, |last| (2 * last).min(10 * MILLISECOND)));
        Ok(Outcome::Block(OnSignal::Restart))
    }

    pub fn wake_retriers(&mut self, node: NodeId) {
        let is_near = |&id: &usize| self.processes[self.threads[id].process].node == node;
        for id in self
            .retriers
            .iter()
            .copied()
            .filter(is_near)
            .collect::<Vec<_>>()
        {
            self.wake(id, Wake::Event);
            // The waiter may be on another core, and faster than the running thread.
            self.must_yield |= self.random.random_ratio(3, 4);
        }
    }

    pub(super) fn flock(&mut self, call: &Call) -> Answer {
        self.lock(call, call.int(1) | libc::LOCK_NB)
    }

    pub(super) fn fcntl(&mut self, call: &Call) -> Answer {
        match call.int(1) {
            libc::F_SETLK | libc::F_SETLKW => self.lock(call, libc::F_SETLK),
            libc::F_OFD_SETLK | libc::F_OFD_SETLKW => self.lock(call, libc::F_OFD_SETLK),
            libc::F_SETOWN | F_SETOWN_EX | libc::F_NOTIFY => {
                self.async_nodes.insert(call.node);
                Ok(Outcome::Native)
            }
            libc::F_SETFL => match self.execute(call, call.name, &[]) {
                // Before Linux 6.6, tmpfs refuses `O_DIRECT`.
                Err(Errno::EINVAL) if self.is_regular(call, Target::fd(call.args[0])) => {
                    let buffered = call.with(2, call.int(2) & !libc::O_DIRECT);
                    self.execute(call, call.name, &buffered)
                        .map(Outcome::Return)
                }
                result => result.map(Outcome::Return),
            },
            // Breaking a lease would block another process in `open`.
            libc::F_SETLEASE => self.unmodelled(call, "F_SETLEASE", Errno::EINVAL),
            _ => Ok(Outcome::Native),
        }
    }

    /// `attempt` is the form of the command that does not wait.
    fn lock(&mut self, call: &Call, attempt: i32) -> Answer {
        let result = self.execute(call, call.name, &call.with(1, attempt));
        // A conversion by `flock` releases the lock even if it fails.
        if result.is_ok() || (call.name == Sysno::flock && call.wake.is_none()) {
            self.wake_retriers(call.node);
        }
        match result {
            Err(Errno::EAGAIN) if call.int(1) == libc::F_SETLKW && self.is_deadlock(call)? => {
                Err(Errno::EDEADLK)
            }
            Err(Errno::EAGAIN) if call.int(1) != attempt => self.retry_soon(call),
            result => result.map(Outcome::Return),
        }
    }

    /// The supervisor makes these attempts itself: closing a lent descriptor would release the process's record locks.
    pub(super) fn lock_closed_file(&mut self, call: &Call) -> Answer {
        let fd = self
            .pending(call)
            .closed_file
            .as_ref()
            .ok_or(Errno::EBADF)?
            .fd
            .as_raw_fd();
        let (attempt, mut record): (_, Record) = match (call.name, call.int(1)) {
            (Sysno::flock, kind) => (kind | libc::LOCK_NB, [0; 4]),
            (_, libc::F_SETLKW) => (libc::F_GETLK, call.tid.read(call.args[2])?),
            _ => (libc::F_OFD_SETLK, call.tid.read(call.args[2])?),
        };
        let is_of_process = call.int(1) == libc::F_SETLKW;
        let number = self.pending(call).frame.registers.call();
        // SAFETY: the record has the size of `struct flock`.
        match Errno::result(unsafe { libc::syscall(number, fd, attempt, &raw mut record) }) {
            Ok(_) if !is_of_process => SUCCESS,
            // Linux takes the lock, notices the `close`, and releases it.
            Ok(_) if i32::from(record[0] as i16) == libc::F_UNLCK => Err(Errno::EBADF),
            Ok(_) | Err(Errno::EAGAIN) => self.retry_soon(call),
            Err(errno) => Err(errno),
        }
    }

    /// Whether the holder of the wanted record lock waits, directly or not, for one of the caller's.
    fn is_deadlock(&mut self, call: &Call) -> nix::Result<bool> {
        call.tid
            .write(SCRATCH, call.tid.read::<Record>(call.args[2])?)?;
        self.execute(
            call,
            Sysno::fcntl,
            &[call.args[0], libc::F_GETLK as u64, SCRATCH],
        )?;
        let pid = call
            .tid
            .read(SCRATCH + std::mem::offset_of!(libc::flock, l_pid) as u64)?;
        let holder = self
            .find_thread(call, pid)
            .map(|id| self.threads[id].process);
        self.pending(call).lock_holder = holder;
        // A waiter that was woken may no longer wait, and looks for a cycle itself.
        let awaited = |&process: &usize| {
            let threads = self
                .processes
                .get(process)?
                .threads
                .iter()
                .map(|&id| &self.threads[id]);
            threads
                .filter(|it| it.state == State::Blocked)
                .find_map(|it| it.pending.as_ref()?.lock_holder)
        };
        Ok(std::iter::successors(holder, awaited)
            .take(MAX_LOCK_CHAIN)
            .any(|process| process == call.process))
    }
}
