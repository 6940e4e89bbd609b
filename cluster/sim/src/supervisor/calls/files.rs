//! Opening, reading and writing files.

use std::fs::File;
use std::io::{Read, Seek};
use std::os::fd::AsFd;

use nix::errno::Errno;

use super::changes::Target;
use super::file_times::{Change, Identity};
use super::message::Message;
use super::{Answer, Call, Outcome};
use crate::abi::sysno::Sysno;
use crate::supervisor::descriptors::poll_now;
use crate::supervisor::image::SCRATCH;
use crate::supervisor::machine::Machine;

/// The alignment that `O_DIRECT` needs on a disk, although not on tmpfs.
const SECTOR: u64 = 512;

/// Files of `/proc` that programs open relative to a directory.
const RELATIVE_PROC_FILES: [&str; 5] = ["stat", "statm", "status", "maps", "mountinfo"];

impl Machine {
    pub(super) fn file(&self, call: &Call, fd: u64) -> nix::Result<File> {
        self.processes[call.process]
            .descriptors
            .duplicate(fd as i32)
            .map(File::from)
    }

    pub(super) fn is_regular(&mut self, call: &Call, target: Target) -> bool {
        let status = self.status(call, target);
        status.is_some_and(|status| status.st_mode & libc::S_IFMT == libc::S_IFREG)
    }

    pub(super) fn open(&mut self, call: &Call) -> Answer {
        if let Some(fd) = self.pending(call).fifo {
            return self.await_writer(call, fd);
        }
        let (target, flags, mode) = match call.name {
            Sysno::openat => (Target::at(call, 0), call.int(2), call.args[3]),
            Sysno::open => (Target::path(call, 0), call.int(1), call.args[2]),
            _ => (
                Target::path(call, 0),
                libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC,
                call.args[1],
            ),
        };
        let has = |wanted| flags & wanted == wanted;
        let path = call.tid.read_string(target.path)?;
        let path = String::from_utf8_lossy(&path);
        if has(libc::O_PATH) || (has(libc::O_DIRECTORY) && !has(libc::O_TMPFILE)) {
            return Ok(Outcome::Native);
        }
        let name = path.rsplit('/').next().unwrap_or_default();
        let only_reads = flags & (libc::O_ACCMODE | libc::O_CREAT) == libc::O_RDONLY;
        if only_reads && (path.starts_with("/proc/") || RELATIVE_PROC_FILES.contains(&name)) {
            return self.open_view(call, flags);
        }
        if call.is_harness && !self.has_fifos {
            return Ok(Outcome::Native);
        }
        if !call.is_harness {
            self.note_open(call, target, &path, flags)?;
        }
        let changes = has(libc::O_CREAT) || has(libc::O_TRUNC) || has(libc::O_TMPFILE);
        if !(self.has_fifos || changes || has(libc::O_DIRECT)) {
            if !self.is_in_image(call) {
                return Ok(Outcome::Native);
            }
            let fd = self.execute(call, call.name, &[])?;
            self.record_open(call, fd, flags)?;
            return Ok(Outcome::Return(fd));
        }
        let before = self.status(call, target);
        if before.is_some_and(|it| it.st_mode & libc::S_IFMT == libc::S_IFIFO) {
            return self.open_fifo(
                call,
                [
                    target.dir,
                    target.path,
                    (flags | libc::O_NONBLOCK) as u64,
                    mode,
                ],
                flags,
            );
        }
        let fd = match self.execute(call, call.name, &[]) {
            // Before Linux 6.6, tmpfs creates the file and then refuses the flag.
            Err(Errno::EINVAL) if has(libc::O_DIRECT) && self.is_regular(call, target) => {
                let flags = flags & !(libc::O_DIRECT | libc::O_EXCL);
                self.execute(
                    call,
                    Sysno::openat,
                    &[target.dir, target.path, flags as u64, mode],
                )?
            }
            fd => fd?,
        };
        self.record_open(call, fd, flags)?;
        match before {
            _ if call.is_harness => {}
            Some(_) if has(libc::O_TMPFILE) => {
                self.touch_target(call, Target::fd(fd), Change::Creation)
            }
            Some(file) if has(libc::O_TRUNC) => {
                _ = self.touch(call, [file.st_dev, file.st_ino], Change::Contents)
            }
            Some(_) => {}
            None => {
                self.touch_target(call, Target::fd(fd), Change::Creation);
                // The path may have been a link.
                self.touch_parent_of(call, target.dir, call.tid.path_of(fd as i32).as_bytes())?;
            }
        }
        Ok(Outcome::Return(fd))
    }

    /// Records the file as an input of the run, and prepares for its kind of I/O.
    fn note_open(
        &mut self,
        call: &Call,
        target: Target,
        path: &str,
        flags: i32,
    ) -> nix::Result<()> {
        self.recorder.trace(self.now, format_args!("  {path:?}"));
        if self.is_hidden(call.node, path) {
            return Err(Errno::ENOENT);
        }
        match flags & libc::O_ACCMODE {
            libc::O_RDONLY if !path.starts_with('/') => self.recorder.input(
                call.tid,
                &format!("{}/{path}", call.tid.path_of(target.dir as i32)),
            ),
            libc::O_RDONLY if path.ends_with(".jar") => self.recorder.program(call.tid, path),
            libc::O_RDONLY => self.recorder.input(call.tid, path),
            _ => {}
        }
        self.has_sync_files |= flags & libc::O_DSYNC != 0;
        if flags & libc::O_DIRECT != 0 {
            self.trace_positional_reads(call)?;
        }
        Ok(())
    }

    /// Each end waits for the other. `attempt` has the arguments of an `openat` that does not.
    fn open_fifo(&mut self, call: &Call, attempt: [u64; 4], flags: i32) -> Answer {
        let may_block = flags & libc::O_NONBLOCK == 0;
        let fd = match self.execute(call, Sysno::openat, &attempt) {
            Err(Errno::ENXIO) if may_block => return self.retry_soon(call),
            fd => fd?,
        };
        // A waiting writer must exist before the reader's first `read`.
        let waiters = self.retriers.clone();
        self.wake_retriers(call.node);
        for id in waiters {
            if self.dequeue(id) {
                self.must_yield = self.urgent.insert(id);
            }
        }
        // A pipe that is opened through `/dev/fd` does not wait.
        if may_block
            && flags & libc::O_ACCMODE == libc::O_RDONLY
            && !call.tid.path_of(fd as i32).starts_with("/pipe:")
        {
            return self.await_writer(call, fd);
        }
        self.execute(
            call,
            Sysno::fcntl,
            &[fd, libc::F_SETFL as u64, flags as u64],
        )
        .map(|_| Outcome::Return(fd))
    }

    fn await_writer(&mut self, call: &Call, fd: u64) -> Answer {
        let mut fifo = self.file(call, fd)?;
        // Reading an empty FIFO fails only if it has a writer.
        if poll_now(fifo.as_fd(), libc::POLLIN) != 0 || fifo.read(&mut [0]).is_err() {
            return self
                .execute(call, Sysno::fcntl, &[fd, libc::F_SETFL as u64, 0])
                .map(|_| Outcome::Return(fd));
        }
        self.pending(call).fifo = Some(fd);
        if self.has_signal(call.thread) {
            self.execute(call, Sysno::close, &[fd])?;
        }
        self.retry_soon(call)
    }

    /// `pread` is frequent, and is intercepted only in the processes in which it matters.
    pub(super) fn trace_positional_reads(&mut self, call: &Call) -> nix::Result<()> {
        if !call.is_harness
            && !std::mem::replace(
                &mut self.processes[call.process].inherited.has_traced_pread,
                true,
            )
        {
            let code = crate::filter::for_positional_reads();
            call.tid.write_all(
                SCRATCH,
                &[&[code.len() as u64, SCRATCH + 16], &code[..]].concat(),
            )?;
            let flags = libc::SECCOMP_FILTER_FLAG_TSYNC | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
            // A program's own filter may forbid this.
            let _ = self.execute(
                call,
                Sysno::seccomp,
                &[libc::SECCOMP_SET_MODE_FILTER.into(), flags, SCRATCH],
            );
        }
        Ok(())
    }

    /// A subject's read or write of a file that never blocks.
    pub(super) fn transfer_file(&mut self, call: &Call, file: Identity) -> Answer {
        if self.processes[call.process].inherited.has_traced_pread
            && !self.is_on_disk(call.node, file)
        {
            self.check_alignment(call)?;
        }
        if !call.writes() {
            self.threads[call.thread].polls = 0;
            self.record_read(call, file);
            if file[0] == self.nodes[call.node].files.memory_device {
                self.refresh_view(call);
            }
        } else if call.name == Sysno::sendfile || call.args[2] > 0 {
            self.digest_write(call, true)?;
            return self.write_file(call, file);
        }
        Ok(Outcome::Native)
    }

    fn check_alignment(&self, call: &Call) -> nix::Result<()> {
        let mut file = self.file(call, call.args[0])?;
        if call.name == Sysno::sendfile
            || nix::fcntl::fcntl(&file, nix::fcntl::F_GETFL)? & libc::O_DIRECT == 0
        {
            return Ok(());
        }
        let offset = call
            .offset()
            .or_else(|| file.stream_position().ok())
            .unwrap_or(0);
        let is_at_end = !call.writes() && file.metadata().is_ok_and(|it| offset >= it.len());
        // The alignment of the buffer depends on the device.
        (is_at_end || (offset | Message::of(call)?.len() as u64).is_multiple_of(SECTOR))
            .then_some(())
            .ok_or(Errno::EINVAL)
    }
}
