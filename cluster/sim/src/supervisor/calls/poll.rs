//! `epoll_wait`, `poll` and `select`.

use std::os::fd::AsRawFd;

use libc::{POLLERR, POLLHUP, POLLIN, POLLNVAL, POLLOUT, POLLPRI, pollfd};
use nix::errno::Errno;

use super::time::{TIMESPEC, TIMEVAL, encode};
use super::{Answer, Call, OnSignal, Outcome, SUCCESS};
use crate::abi::sysno::Sysno;
use crate::supervisor::clock::MILLISECOND;
use crate::supervisor::descriptors::{Descriptor, Object, poll_all};
use crate::supervisor::machine::Machine;

/// The limit on open files of all programs.
const MAX_FDS: usize = 4096;

/// The events that count for each of the sets of `select`.
const SELECTED: [i16; 3] = [POLLIN | POLLHUP | POLLERR, POLLOUT | POLLERR, POLLPRI];

impl Machine {
    fn set_timeout_ms(&mut self, call: &Call, milliseconds: i32) {
        if milliseconds >= 0 {
            self.set_timeout(call, i64::from(milliseconds) * MILLISECOND);
        }
    }

    fn set_mask(&mut self, call: &Call, address: u64) {
        self.pending(call).mask = (address != 0).then_some(address);
    }

    pub(super) fn epoll_wait(&mut self, call: &Call) -> Answer {
        let Descriptor::Kernel(handle) = self.descriptor(call, call.args[0])? else {
            return Err(Errno::EINVAL);
        };
        if call.int(3) == 0 || call.int(2) <= 0 || handle.is_ready(POLLIN) {
            return match self.network.hosts[call.node].approximated.is_empty() {
                true => Ok(Outcome::Native),
                false => self.corrected_epoll_wait(call),
            };
        }
        if call.name == Sysno::epoll_pwait {
            self.set_mask(call, call.args[4]);
        }
        self.set_timeout_ms(call, call.int(3));
        self.pending(call).handles.push((handle, POLLIN));
        self.block_or(call, OnSignal::Fail, SUCCESS)
    }

    /// Takes the ready events, and corrects those of the sockets whose beacons only approximate their state.
    fn corrected_epoll_wait(&mut self, call: &Call) -> Answer {
        let interests = call.tid.proc_file(&format!("fdinfo/{}", call.int(0)));
        let count = self.execute(call, call.name, &call.with(3, 0))?;
        let mut ready = call
            .tid
            .read_all::<libc::epoll_event>(call.args[1], count as usize)?;
        for [wanted, data, inode] in interests.lines().filter_map(epoll_interest) {
            if let Some(Object::Socket(id)) = self.objects.by_inode(inode)
                && self.network.hosts[call.node].approximated.contains(&id)
                && wanted as i16 != 0
            {
                let own = ready.iter_mut().find(|event| { event.u64 } == data);
                own.into_iter().for_each(|event| {
                    event.events = self.network.sockets[id].poll_events() as u32 & wanted as u32
                });
            }
        }
        call.tid
            .write_all(call.args[1], &ready)
            .map(|()| Outcome::Return(count))
    }

    /// Whether a call without a ready descriptor waits, or takes a signal that its mask lets in.
    fn must_wait(&mut self, call: &Call) -> bool {
        self.time_left(call) != Some(0)
            || (self.pending(call).mask.is_some() && self.has_signal(call.thread))
    }

    /// Fills in `revents` for descriptors of the caller, and prepares to wait for them.
    fn poll_descriptors(&mut self, call: &Call, fds: &mut [pollfd]) {
        let mut own = vec![
            pollfd {
                fd: -1,
                events: 0,
                revents: 0
            };
            fds.len()
        ];
        for (theirs, own) in fds.iter_mut().zip(&mut own) {
            theirs.revents = 0;
            let descriptor = (theirs.fd >= 0).then(|| self.descriptor(call, theirs.fd as u64));
            if let Some(Ok(Descriptor::Emulated(Object::Signals(id), handle))) = &descriptor {
                self.refresh_signalfd(call, *id, handle);
            }
            match descriptor {
                Some(Ok(Descriptor::Emulated(Object::Socket(id), handle))) => {
                    theirs.revents = self.network.sockets[id].poll_events()
                        & (theirs.events | POLLERR | POLLHUP);
                    let output = if theirs.events & (POLLOUT | libc::POLLWRNORM) == 0 {
                        0
                    } else {
                        POLLOUT
                    };
                    self.pending(call).handles.push((handle, POLLIN | output));
                }
                None => {}
                Some(Err(_)) => theirs.revents = POLLNVAL,
                Some(Ok(Descriptor::Kernel(handle) | Descriptor::Emulated(_, handle))) => {
                    (own.fd, own.events) = (handle.fd.as_raw_fd(), theirs.events);
                    let alias = |alias, event| if theirs.events & alias != 0 { event } else { 0 };
                    let events = theirs.events
                        | alias(libc::POLLRDNORM, POLLIN)
                        | alias(libc::POLLWRNORM, POLLOUT);
                    self.pending(call).handles.push((handle, events));
                }
                Some(Ok(_)) => {
                    theirs.revents =
                        theirs.events & (POLLIN | POLLOUT | libc::POLLRDNORM | libc::POLLWRNORM)
                }
            }
        }
        poll_all(&mut own);
        fds.iter_mut()
            .zip(own)
            .for_each(|(theirs, own)| theirs.revents |= own.revents);
    }

    pub(super) fn poll(&mut self, call: &Call) -> Answer {
        let count = Some(call.args[1] as u32 as usize).filter(|&count| count <= MAX_FDS);
        let mut fds = call
            .tid
            .read_all::<pollfd>(call.args[0], count.ok_or(Errno::EINVAL)?)?;
        if call.name == Sysno::ppoll {
            self.set_timeout_at(call, call.args[2], TIMESPEC)?;
            self.set_mask(call, call.args[3]);
        } else {
            self.set_timeout_ms(call, call.int(2));
        }
        self.poll_descriptors(call, &mut fds);
        let ready = fds.iter().filter(|fd| fd.revents != 0).count();
        if ready == 0 && self.must_wait(call) {
            return Ok(Outcome::Block(OnSignal::Fail));
        }
        call.tid
            .write_all(call.args[0], &fds)
            .map(|()| Outcome::Return(ready as u64))
    }

    pub(super) fn select(&mut self, call: &Call) -> Answer {
        let count = usize::try_from(call.int(0))
            .map_err(|_| Errno::EINVAL)?
            .min(MAX_FDS);
        let unit = if call.name == Sysno::select {
            TIMEVAL
        } else {
            TIMESPEC
        };
        self.set_timeout_at(call, call.args[4], unit)?;
        if call.name == Sysno::pselect6 && call.args[5] != 0 {
            self.set_mask(call, call.tid.read(call.args[5])?);
        }
        let sets = call.args[1..4]
            .iter()
            .zip(SELECTED)
            .filter(|(address, _)| **address != 0);
        let mut fds = Vec::new();
        for (&address, events) in sets.clone() {
            let bits = call.tid.read_all::<u8>(address, count.div_ceil(8))?;
            let members = (0..count).filter(|fd| bits[fd / 8] >> (fd % 8) & 1 != 0);
            fds.extend(members.map(|fd| pollfd {
                fd: fd as i32,
                events,
                revents: 0,
            }));
        }
        self.poll_descriptors(call, &mut fds);
        // A descriptor that is closed during the wait counts as ready.
        if call.wake.is_none() && fds.iter().any(|fd| fd.revents == POLLNVAL) {
            return Err(Errno::EBADF);
        }
        fds.retain(|fd| fd.revents & (fd.events | POLLNVAL) != 0);
        let left = self.time_left(call);
        let blocks = fds.is_empty() && self.must_wait(call);
        if let Some(left) = left.filter(|_| !blocks || self.has_signal(call.thread)) {
            // As in Linux, a timeout in read-only memory is no error.
            let _ = call.tid.write(call.args[4], encode(left, unit));
        }
        if blocks {
            return Ok(Outcome::Block(OnSignal::Fail));
        }
        for (&address, events) in sets {
            let mut bits = vec![0_u8; count.div_ceil(8)];
            fds.iter()
                .filter(|fd| fd.events == events)
                .for_each(|fd| bits[fd.fd as usize / 8] |= 1 << (fd.fd % 8));
            call.tid.write_all(address, &bits)?;
        }
        Ok(Outcome::Return(fds.len() as u64))
    }
}

/// The events, the user's data and the inode number in a line of an epoll set's `fdinfo`.
fn epoll_interest(line: &str) -> Option<[u64; 3]> {
    let hex =
        |name| u64::from_str_radix(line.split_once(name)?.1.split_whitespace().next()?, 16).ok();
    Some([hex("events:")?, hex("data:")?, hex("ino:")?])
}
