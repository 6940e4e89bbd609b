//! Replaces open files of `/proc` by snapshots. A snapshot is a memfd that is named after its file.

use std::fs;
use std::io::{Read, Seek};
use std::os::unix::fs::FileExt;

use nix::errno::Errno;

use super::{Answer, Call, Outcome};
use crate::abi::sysno::Sysno;
use crate::supervisor::image::SCRATCH;
use crate::supervisor::machine::Machine;
use crate::supervisor::procfs::View;

const UPTIME: &str = "/proc/uptime";

impl Machine {
    /// Opens a file that may belong to `/proc`.
    pub(super) fn open_view(&mut self, call: &Call, flags: i32) -> Answer {
        let fd = self.execute(call, call.name, &[])?;
        let (path, mut file) = (call.tid.path_of(fd as i32), self.file(call, fd)?);
        if !path.starts_with("/proc/") || !file.metadata().is_ok_and(|found| found.is_file()) {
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
        let bytes = match self.view(call, &path, real) {
            View::Real => return Ok(Outcome::Return(fd)),
            View::Missing => Err(Errno::ENOENT),
            View::Text(text) => Ok(text.into_bytes()),
            View::Binary(bytes) => Ok(bytes),
        };
        self.execute(call, Sysno::close, &[fd])?;
        let bytes = bytes?;
        if path == UPTIME {
            self.trace_positional_reads(call)?;
        }
        call.tid
            .write_all(SCRATCH, format!("{path}\0").as_bytes())?;
        let fd = self.execute(
            call,
            Sysno::memfd_create,
            &[SCRATCH, (flags & libc::O_CLOEXEC != 0).into()],
        )?;
        self.file(call, fd)?
            .write_all_at(&bytes, 0)
            .expect("memory for a small file");
        Ok(Outcome::Return(fd))
    }

    /// Renews a snapshot that is read from its start.
    pub(super) fn refresh_view(&mut self, call: &Call) -> Option<()> {
        let mut file = self.file(call, call.args[0]).ok()?;
        call.offset()
            .or_else(|| file.stream_position().ok())
            .filter(|&offset| offset == 0)?;
        let name = call.tid.path_of(call.int(0));
        let path = name.strip_prefix("/memfd:")?.strip_suffix(" (deleted)")?;
        let varies = path == UPTIME
            || path.contains("/net/")
            || path.ends_with("/stat")
            || path.ends_with("/uuid");
        let real = (varies && path.starts_with("/proc/"))
            .then(|| fs::read_to_string(format!("/proc/{}/root{path}", call.tid.0)))?
            .ok()?;
        let View::Text(text) = self.view(call, path, || real) else {
            return None;
        };
        file.set_len(0)
            .and_then(|()| file.write_all_at(text.as_bytes(), 0))
            .ok()
    }
}
