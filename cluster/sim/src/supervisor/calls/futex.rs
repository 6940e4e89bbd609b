//! Futexes.
//!
//! A futex in shared memory may have a different address in each process, but always the same offset in its page. A
//! wake-up therefore reaches all waiters of the node at that offset. The interface allows spurious wake-ups.

use std::collections::BTreeMap;

use libc::{FUTEX_OWNER_DIED, FUTEX_TID_MASK, FUTEX_WAITERS};
use nix::errno::Errno;

use super::time::TIMESPEC;
use super::{Answer, Call, OnSignal, Outcome, SUCCESS, Wake};
use crate::abi::tracee::MIN_PAGE_SIZE;
use crate::supervisor::clock::{ClockKind, Deadline};
use crate::supervisor::machine::{Machine, NodeId, ProcessId, ThreadId};

const ANY_BITS: u32 = u32::MAX;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Private(ProcessId, u64),
    Shared(NodeId, u64),
}

struct Waiter {
    thread: ThreadId,
    bits: u32,
    address: u64,
    value: u32,
}

#[derive(Default)]
pub struct FutexQueue {
    /// By futex, then in order of arrival.
    waiters: BTreeMap<(Key, u64), Waiter>,
    places: BTreeMap<ThreadId, (Key, u64)>,
    arrivals: u64,
}

impl FutexQueue {
    fn add(&mut self, key: Key, waiter: Waiter) {
        self.arrivals += 1;
        self.places.insert(waiter.thread, (key, self.arrivals));
        self.waiters.insert((key, self.arrivals), waiter);
    }

    pub fn remove(&mut self, thread: ThreadId) {
        self.places
            .remove(&thread)
            .map(|place| self.waiters.remove(&place));
    }

    fn between(&self, first: Key, last: Key) -> impl Iterator<Item = &Waiter> {
        self.waiters
            .range((first, 0)..=(last, u64::MAX))
            .map(|(_, waiter)| waiter)
    }
}

fn key(call: &Call, address: u64) -> Key {
    match call.has_flag(1, libc::FUTEX_PRIVATE_FLAG) {
        true => Key::Private(call.process, address),
        false => Key::Shared(call.node, address % MIN_PAGE_SIZE),
    }
}

impl Machine {
    pub(super) fn futex(&mut self, call: &Call) -> Answer {
        let (address, count, last) = (call.args[0], call.int(2), call.args[5] as u32);
        let clock = if call.has_flag(1, libc::FUTEX_CLOCK_REALTIME) {
            ClockKind::Wall
        } else {
            ClockKind::Monotonic
        };
        let woken = match call.int(1) & libc::FUTEX_CMD_MASK {
            libc::FUTEX_WAIT => return self.futex_wait(call, ANY_BITS, None),
            libc::FUTEX_WAIT_BITSET => return self.futex_wait(call, last, Some(clock)),
            libc::FUTEX_WAKE => self.futex_wake(key(call, address), count, ANY_BITS),
            libc::FUTEX_WAKE_BITSET => self.futex_wake(key(call, address), count, last),
            libc::FUTEX_CMP_REQUEUE if call.tid.read::<u32>(address)? != last => {
                return Err(Errno::EAGAIN);
            }
            // The waiters that would be moved wake up spuriously instead.
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => self.futex_wake(
                key(call, address),
                count.saturating_add(call.int(3)),
                ANY_BITS,
            ),
            libc::FUTEX_WAKE_OP => {
                // The kernel changes the second word, and has no waiters of its own.
                self.execute(call, call.name, &[])?;
                self.futex_wake(key(call, address), count, ANY_BITS)
                    + self.futex_wake(key(call, call.args[4]), call.int(3), ANY_BITS)
            }
            libc::FUTEX_LOCK_PI => return self.lock_pi(call, Some(ClockKind::Wall)),
            libc::FUTEX_LOCK_PI2 => return self.lock_pi(call, Some(clock)),
            libc::FUTEX_TRYLOCK_PI => return self.lock_pi(call, None),
            libc::FUTEX_UNLOCK_PI => {
                self.execute(call, call.name, &[])?;
                self.futex_wake(key(call, address), i32::MAX, ANY_BITS);
                0
            }
            operation => {
                return self.unmodelled(
                    call,
                    format!("futex operation {operation}"),
                    Errno::ENOSYS,
                );
            }
        };
        Ok(Outcome::Return(woken))
    }

    fn futex_wait(&mut self, call: &Call, bits: u32, clock: Option<ClockKind>) -> Answer {
        match call.wake {
            Some(Wake::Event) => SUCCESS,
            Some(Wake::Timeout) => Err(Errno::ETIMEDOUT),
            _ if call.tid.read::<i32>(call.args[0])? != call.int(2) => Err(Errno::EAGAIN),
            _ => self.join_futex_queue(call, call.args[2] as u32, bits, clock),
        }
    }

    /// The timeout is absolute if it has a clock.
    fn join_futex_queue(
        &mut self,
        call: &Call,
        value: u32,
        bits: u32,
        clock: Option<ClockKind>,
    ) -> Answer {
        let [address, _, _, timeout, ..] = call.args;
        match clock.filter(|_| timeout != 0) {
            Some(clock) => {
                self.pending(call).deadline =
                    Some(Deadline(clock, call.read_time(timeout, TIMESPEC)?))
            }
            None => self.set_timeout_at(call, timeout, TIMESPEC)?,
        }
        self.futexes.add(
            key(call, address),
            Waiter {
                thread: call.thread,
                bits,
                address,
                value,
            },
        );
        Ok(Outcome::Block(if timeout == 0 {
            OnSignal::Restart
        } else {
            OnSignal::Fail
        }))
    }

    /// Locks a priority-inheriting futex, or only tries without a clock.
    fn lock_pi(&mut self, call: &Call, clock: Option<ClockKind>) -> Answer {
        let (address, own) = (
            call.args[0],
            self.threads[call.thread]
                .ids
                .last()
                .map_or(0, |&id| id as u32),
        );
        let word = call.tid.read::<u32>(address)?;
        match word & FUTEX_TID_MASK {
            0 => call
                .tid
                .write(address, own | FUTEX_WAITERS | (word & FUTEX_OWNER_DIED))
                .and(SUCCESS),
            owner if owner == own => Err(Errno::EDEADLK),
            _ if clock.is_none() => Err(Errno::EAGAIN),
            _ if call.wake == Some(Wake::Timeout) => Err(Errno::ETIMEDOUT),
            _ => {
                call.tid.write(address, word | FUTEX_WAITERS)?;
                self.join_futex_queue(call, word | FUTEX_WAITERS, ANY_BITS, clock)
                    .map(|_| Outcome::Block(OnSignal::Ignore))
            }
        }
    }

    fn futex_wake(&mut self, key: Key, count: i32, bits: u32) -> u64 {
        let count = count.max(1) as usize;
        let limit = if matches!(key, Key::Shared(..)) {
            usize::MAX
        } else {
            count
        };
        let waiters = self
            .futexes
            .between(key, key)
            .filter(|waiter| waiter.bits & bits != 0);
        let threads: Vec<ThreadId> = waiters.take(limit).map(|waiter| waiter.thread).collect();
        threads
            .iter()
            .for_each(|&thread| self.wake(thread, Wake::Event));
        threads.len().min(count) as u64
    }

    /// Wakes the waiters whose word the kernel changed at an exit: for `pthread_join`, and for robust mutexes.
    pub fn recheck_shared_futexes(&mut self, node: NodeId) {
        let waiters = self
            .futexes
            .between(Key::Shared(node, 0), Key::Shared(node, MIN_PAGE_SIZE));
        let changed = waiters.filter(|waiter| {
            self.threads[waiter.thread].tid.read(waiter.address) != Ok(waiter.value)
        });
        let threads: Vec<ThreadId> = changed.map(|waiter| waiter.thread).collect();
        threads
            .into_iter()
            .for_each(|thread| self.wake(thread, Wake::Event));
    }
}
