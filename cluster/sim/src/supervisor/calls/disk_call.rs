//! Writes and syncs that take time, or that a breakable disk may hold.
//!
//! The disk answers at once, and requests a hold. Afterwards the call is repeated if it failed with `EINTR`, or completed if it was
//! a short write. The disk may also request follow-up calls, which give it a turn at the end of each hold.

use std::sync::atomic::Ordering::Relaxed;

use nix::errno::Errno;

use super::file_times::{Change, Identity};
use super::message::Message;
use super::{Answer, Call, OnSignal, Outcome};
use crate::abi::sysno::Sysno;
use crate::supervisor::clock::{MILLISECOND, Nanos};
use crate::supervisor::image::SCRATCH;
use crate::supervisor::machine::{Machine, ROOT, State};

/// The buffers that one call gets through the scratch memory.
const MAX_SPANS: usize = 128;

#[derive(Clone, Copy)]
pub struct DiskCall {
    /// The file that it writes.
    file: Option<Identity>,
    /// The time that it takes unless a disk holds it.
    duration: Nanos,
    sync_time: Nanos,
    written: u64,
    result: Option<nix::Result<u64>>,
    needs_follow_up: bool,
}

impl Machine {
    pub(super) fn write_file(&mut self, call: &Call, file: Identity) -> Answer {
        let writer = self
            .split_writers
            .get(&file)
            .and_then(|&id| self.threads.get(id)?.pending.as_ref()?.disk_call);
        if writer.is_some_and(|it| it.file == Some(file) && it.result.is_none_or(|it| it.is_err()))
        {
            self.pending(call).retry_after = Some(MILLISECOND);
            return Ok(Outcome::Block(OnSignal::Ignore));
        }
        let sync_time = self.draw_sync_time();
        if self.is_on_disk(call.node, file) {
            return self.begin_disk_call(call, Some(file), 0);
        }
        if (call.name == Sysno::pwritev2 && call.has_flag(5, libc::RWF_DSYNC | libc::RWF_SYNC))
            || (self.has_sync_files
                && nix::fcntl::fcntl(self.file(call, call.args[0])?, nix::fcntl::F_GETFL)?
                    & libc::O_DSYNC
                    != 0)
        {
            return self.begin_disk_call(call, Some(file), sync_time);
        }
        self.touch(call, file, Change::Contents);
        Ok(Outcome::Native)
    }

    pub(super) fn begin_disk_call(
        &mut self,
        call: &Call,
        file: Option<Identity>,
        duration: Nanos,
    ) -> Answer {
        let sync_time = self.processes[ROOT].page.sync_time.load(Relaxed);
        self.pending(call).disk_call = Some(DiskCall {
            file,
            duration,
            sync_time,
            written: 0,
            result: None,
            needs_follow_up: false,
        });
        self.advance_disk_call(call)
    }

    pub(super) fn advance_disk_call(&mut self, call: &Call) -> Answer {
        let mut state = self.pending(call).disk_call.expect("a disk call");
        loop {
            if let Some(result) = state.result.filter(|_| !state.needs_follow_up) {
                // A write that fails leaves the file position alone.
                if result.is_err() && state.written > 0 && call.offset().is_none() {
                    self.execute(
                        call,
                        Sysno::lseek,
                        &[
                            call.args[0],
                            state.written.wrapping_neg(),
                            libc::SEEK_CUR as u64,
                        ],
                    )?;
                }
                return result.map(Outcome::Return);
            }
            let page = &self.processes[ROOT].page;
            page.is_managed.store(true, Relaxed);
            page.is_follow_up.store(state.needs_follow_up, Relaxed);
            page.sync_time.store(state.sync_time, Relaxed);
            state.result = match state.file {
                _ if state.needs_follow_up => self.follow_up(call).map(Err).or(state.result),
                Some(file) => self.write_rest(call, file, &mut state.written),
                None => Some(self.execute_sync(call)).filter(|&it| it != Err(Errno::EINTR)),
            };
            let page = &self.processes[ROOT].page;
            page.is_managed.store(false, Relaxed);
            page.is_follow_up.store(false, Relaxed);
            state.needs_follow_up = page.needs_follow_up.swap(false, Relaxed);
            let (wait, duration) = match (
                page.hold_for.swap(0, Relaxed),
                std::mem::take(&mut state.duration),
            ) {
                (0, 0) => continue,
                (0, duration) => (State::Parked, duration),
                (limit, _) => (State::Held(page.hold_token.load(Relaxed)), limit),
            };
            self.pending(call).disk_call = Some(state);
            self.threads[call.thread].polls = 0;
            self.suspend(call.thread, wait, Some(self.now + duration));
            return Ok(Outcome::Suspended);
        }
    }

    fn follow_up(&mut self, call: &Call) -> Option<Errno> {
        let result = match call.name {
            Sysno::msync => self.execute(call, call.name, &[]),
            Sysno::sync => {
                let path = self.pass_disk_path(call).ok()??;
                self.execute(call, Sysno::statfs, &[path, SCRATCH])
            }
            _ => self.execute(call, Sysno::fstatfs, &[call.args[0], SCRATCH]),
        };
        // Another thread may have closed or unmapped the file.
        result
            .err()
            .filter(|it| !matches!(it, Errno::EBADF | Errno::ENOMEM))
    }

    /// Returns the result of the call once it is complete.
    fn write_rest(
        &mut self,
        call: &Call,
        file: Identity,
        written: &mut u64,
    ) -> Option<nix::Result<u64>> {
        let rest = |done: u64| {
            let message = Message::of(call)
                .ok()
                .filter(|_| call.name != Sysno::sendfile);
            message.map_or(Vec::new(), |it| {
                it.skip(done as usize).spans().take(MAX_SPANS).collect()
            })
        };
        let is_split = *written > 0;
        let result = if is_split {
            let offset = call.offset().map_or(u64::MAX, |it| it + *written);
            let flags = if call.name == Sysno::pwritev2 {
                call.args[5]
            } else {
                0
            };
            let spans = rest(*written);
            call.tid.write_all(SCRATCH, &spans).and_then(|()| {
                self.execute(
                    call,
                    Sysno::pwritev2,
                    &[call.args[0], SCRATCH, spans.len() as u64, offset, 0, flags],
                )
            })
        } else {
            self.execute(call, call.name, &[])
        };
        if self.is_hold_requested() {
            self.split_writers.insert(file, call.thread);
        }
        match result {
            Err(Errno::EINTR) if self.is_hold_requested() => return None,
            Ok(0) | Err(Errno::ENOSPC) if is_split => return Some(Ok(*written)),
            Ok(0) | Err(_) => return Some(result),
            Ok(bytes) => *written += bytes,
        }
        self.touch(call, file, Change::Contents);
        if (is_split || self.is_hold_requested()) && !rest(*written).is_empty() {
            return None;
        }
        Some(Ok(*written))
    }
}
