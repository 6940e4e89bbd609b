//! Opening, mapping, syncing and locking files.

use std::fs::{self, File};
use std::io::Read;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use nix::errno::Errno;
use rand::RngExt;
use syscalls::Sysno;

use super::{Answer, Call, OnSignal, Outcome, SUCCESS};
use crate::supervisor::clock::{MICROSECOND, Nanos};
use crate::supervisor::image::SCRATCH;
use crate::supervisor::instructions::CodeMapping;
use crate::supervisor::machine::Machine;
use crate::supervisor::procfs::View;

/// The duration of a sync, during which other threads run.
const SYNC_TIME: Range<Nanos> = 200 * MICROSECOND..2000 * MICROSECOND;

/// Files of `/proc` that programs open relative to a directory.
const RELATIVE_PROC_FILES: [&str; 5] = ["stat", "statm", "status", "maps", "mountinfo"];

/// As in Linux, longer cycles of waiters go unnoticed.
const MAX_LOCK_CHAIN: usize = 10;

impl Machine {
    /// Adds the paths in these arguments to the digest, and leaves the call to the kernel.
    pub(super) fn change_paths(&mut self, call: &Call, arguments: &[usize]) -> Answer {
        for &index in arguments.iter().filter(|_| !call.is_harness) {
            self.recorder
                .data(self.now, &call.tid.read_string(call.args[index])?);
        }
        Ok(Outcome::Native)
    }

    pub(super) fn open(&mut self, call: &Call) -> Answer {
        let path_index = usize::from(call.name == Sysno::openat);
        let (path, flags) = (
            call.tid.read_string(call.args[path_index])?,
            call.int(path_index + 1),
        );
        let path = String::from_utf8_lossy(&path);
        if flags & (libc::O_PATH | libc::O_DIRECTORY) != 0 {
            return Ok(Outcome::Native);
        }
        let name = path.rsplit('/').next().unwrap_or_default();
        let is_read_only = flags & libc::O_ACCMODE == libc::O_RDONLY;
        if is_read_only
            && (path.starts_with("/proc/")
                || path.starts_with("/sys/")
                || RELATIVE_PROC_FILES.contains(&name))
        {
            return self.open_view(call, flags);
        }
        if !call.is_harness {
            self.recorder.trace(self.now, format_args!("  {path:?}"));
            if is_read_only && name.ends_with(".jar") {
                self.recorder.program(call.tid, &path);
            }
        }
        if !self.nodes[call.node].files.has_fifos || flags & libc::O_NONBLOCK != 0 {
            return Ok(Outcome::Native);
        }
        // The writer of a FIFO waits here for a reader. The reader waits in its first read.
        match self.execute(
            call,
            call.name,
            &call.with(path_index + 1, flags | libc::O_NONBLOCK),
        ) {
            Err(Errno::ENXIO)
                if flags & libc::O_ACCMODE == libc::O_WRONLY && !path.starts_with("/dev/tty") =>
            {
                self.retry_soon(call)
            }
            fd => {
                self.execute(
                    call,
                    Sysno::fcntl,
                    &[fd?, libc::F_SETFL as u64, flags as u64],
                )?;
                fd.map(Outcome::Return)
            }
        }
    }

    /// Opens a file that may belong to `/proc` or `/sys`, and replaces it by a snapshot if its contents vary.
    fn open_view(&mut self, call: &Call, flags: i32) -> Answer {
        let fd = self.execute(call, call.name, &[])?;
        let link =
            |name: &str| fs::read_link(format!("/proc/{}/{name}", call.tid.0)).unwrap_or_default();
        let (path, root) = (link(&format!("fd/{fd}")), link("root"));
        let path = std::path::Path::new("/").join(path.strip_prefix(root).unwrap_or(&path));
        let mut file = File::from(
            self.processes[call.process]
                .descriptors
                .duplicate(fd as i32)?,
        );
        if !(path.starts_with("/proc") || path.starts_with("/sys"))
            || !file.metadata().is_ok_and(|found| found.is_file())
        {
            return Ok(Outcome::Return(fd));
        }
        let real = || {
            let mut bytes = Vec::new();
            let _ = file.read_to_end(&mut bytes);
            String::from_utf8_lossy(&bytes).into_owned()
        };
        if !call.is_harness {
            self.recorder.trace(self.now, format_args!("  {path:?}"));
        }
        let text = match self.view(call, &path.to_string_lossy(), real) {
            View::Real => return Ok(Outcome::Return(fd)),
            View::Missing => Err(Errno::ENOENT),
            View::Text(text) => Ok(text),
        };
        self.execute(call, Sysno::close, &[fd])?;
        let text = text?;
        call.tid.write(SCRATCH, 0_u8)?;
        let fd = self.execute(
            call,
            Sysno::memfd_create,
            &[SCRATCH, (flags & libc::O_CLOEXEC != 0).into()],
        )?;
        let snapshot = File::from(
            self.processes[call.process]
                .descriptors
                .duplicate(fd as i32)?,
        );
        snapshot
            .write_all_at(text.as_bytes(), 0)
            .expect("memory for a small file");
        Ok(Outcome::Return(fd))
    }

    /// A mapping that is readable and executable, as that of a library.
    pub(super) fn map_code(&mut self, call: &Call) -> Answer {
        if call.is_harness || call.has_flag(3, libc::MAP_ANONYMOUS | libc::MAP_SHARED) {
            return Ok(Outcome::Native);
        }
        let address = self.execute(call, call.name, &[])?;
        let file = File::from(
            self.processes[call.process]
                .descriptors
                .duplicate(call.int(4))?,
        );
        let link = format!("/proc/{}/fd/{}", call.tid.0, call.int(4));
        self.recorder.program_at(
            &fs::read_link(&link).unwrap_or_default().to_string_lossy(),
            &link,
        );
        // Unpatched code still works, and a replay shows whether it matters.
        let _ = self.patch_code(
            call.tid,
            &file,
            &CodeMapping {
                address,
                length: call.args[1],
                offset: call.args[5],
            },
        );
        Ok(Outcome::Return(address))
    }

    pub(super) fn mknod(&mut self, call: &Call) -> Answer {
        self.nodes[call.node].files.has_fifos = true;
        Ok(Outcome::Native)
    }

    pub(super) fn sync(&mut self, call: &Call) -> Answer {
        if !call.is_harness && call.wake.is_none() {
            let duration = self.random.random_range(SYNC_TIME);
            self.set_timeout(call, duration);
        }
        if self.time_left(call).is_some_and(|left| left > 0) {
            return Ok(Outcome::Block(OnSignal::Ignore));
        }
        if !matches!(call.name, Sysno::sync | Sysno::syncfs) {
            return Ok(Outcome::Native);
        }
        if let Some(hook) = self.nodes[call.node].files.sync_hook.clone() {
            call.tid.write_all(
                SCRATCH,
                &[&hook.attribute[..], b"\0", &hook.path, b"\0"].concat(),
            )?;
            let path = SCRATCH + hook.attribute.len() as u64 + 1;
            let Ok(dir) = self.execute(call, Sysno::open, &[path, libc::O_DIRECTORY as u64]) else {
                return self.unmodelled(call, format!("{} in an image", call.name), Errno::EIO);
            };
            // The first call writes back mapped pages.
            let _ = self.execute(call, Sysno::syncfs, &[dir]);
            let _ = self.execute(call, Sysno::fsetxattr, &[dir, SCRATCH, 0, 0, 0]);
            self.execute(call, Sysno::close, &[dir])?;
        }
        SUCCESS
    }

    /// Turns a wait for a file lock into repeated attempts.
    pub(super) fn lock(&mut self, call: &Call) -> Answer {
        let attempt = match (call.name, call.int(1)) {
            (Sysno::flock, kind @ (libc::LOCK_SH | libc::LOCK_EX)) => kind | libc::LOCK_NB,
            (Sysno::fcntl, libc::F_SETLKW) => libc::F_SETLK,
            (Sysno::fcntl, libc::F_OFD_SETLKW) => libc::F_OFD_SETLK,
            _ => return Ok(Outcome::Native),
        };
        match self.execute(call, call.name, &call.with(1, attempt)) {
            Err(Errno::EAGAIN) if call.int(1) == libc::F_SETLKW && self.is_deadlock(call)? => {
                Err(Errno::EDEADLK)
            }
            Err(Errno::EAGAIN) => self.retry_soon(call),
            result => result.map(Outcome::Return),
        }
    }

    /// Whether the holder of the wanted record lock waits, directly or not, for one of the caller's.
    fn is_deadlock(&mut self, call: &Call) -> nix::Result<bool> {
        call.tid.write(
            SCRATCH,
            call.tid
                .read::<[u8; size_of::<libc::flock>()]>(call.args[2])?,
        )?;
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
        let awaited = |&process: &usize| {
            let mut threads = self.processes.get(process)?.threads.iter();
            threads.find_map(|&id| self.threads[id].pending.as_ref()?.lock_holder)
        };
        let is_cycle = std::iter::successors(holder, awaited)
            .take(MAX_LOCK_CHAIN)
            .any(|process| process == call.process);
        // Another waiter's holder may be out of date until that waiter has tried again.
        let attempts = &mut self.pending(call).attempts_in_cycle;
        *attempts = if is_cycle { *attempts + 1 } else { 0 };
        Ok(*attempts > MAX_LOCK_CHAIN)
    }
}
