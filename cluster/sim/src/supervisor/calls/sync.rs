//! `fsync` and its relatives.
//!
//! A sync covers what was written before it began, and guarantees that only when it ends. The call is therefore executed first, and
//! its thread then waits. A disk defers the effect until the end of that wait.

use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;

use nix::errno::Errno;
use rand::RngExt;

use super::changes::Target;
use super::{Answer, Call, Outcome};
use crate::abi::sysno::Sysno;
use crate::supervisor::clock::{MICROSECOND, Nanos};
use crate::supervisor::image::SCRATCH;
use crate::supervisor::machine::{Machine, ROOT};

const SYNC_TIME: Range<Nanos> = 200 * MICROSECOND..2000 * MICROSECOND;

/// A node's breakable disk.
#[derive(Clone)]
pub struct Disk {
    pub device: u64,
    pub path: Vec<u8>,
    /// The prefix of the extended attributes by which it learns of `sync` and `syncfs`.
    pub attribute: Vec<u8>,
}

impl Machine {
    /// Draws the duration of a sync, and tells the devices.
    pub(super) fn draw_sync_time(&mut self) -> Nanos {
        let duration = self.random.random_range(SYNC_TIME);
        self.processes[ROOT].page.sync_time.store(duration, Relaxed);
        duration
    }

    pub(super) fn sync(&mut self, call: &Call) -> Answer {
        if call.name == Sysno::msync {
            self.touch_mapping(call);
        }
        if call.is_harness || (call.name == Sysno::msync && !call.has_flag(2, libc::MS_SYNC)) {
            return self.execute_sync(call).map(Outcome::Return);
        }
        let duration = self.draw_sync_time();
        self.begin_disk_call(call, None, duration)
    }

    pub(super) fn execute_sync(&mut self, call: &Call) -> nix::Result<u64> {
        match call.name {
            Sysno::sync => self.sync_all_disks(call),
            Sysno::syncfs => {
                let fd = call.args[0];
                self.descriptor(call, fd)?;
                match self.identify(call, Target::fd(fd)) {
                    Some(file) if self.is_on_disk(call.node, file) => self.sync_disk(call, fd),
                    _ => Ok(0),
                }
            }
            _ => self.execute(call, call.name, &[]),
        }
    }

    /// Handles `sync`, which returns no error. `EINTR` only makes the call repeat after a hold.
    fn sync_all_disks(&mut self, call: &Call) -> nix::Result<u64> {
        let Some(path) = self.pass_disk_path(call)? else {
            return Ok(0);
        };
        let Ok(dir) = self.execute(
            call,
            Sysno::openat,
            &[libc::AT_FDCWD as u64, path, libc::O_DIRECTORY as u64],
        ) else {
            return self
                .unmodelled(call, format!("{} in an image", call.name), Errno::EIO)
                .and(Ok(0));
        };
        let result = self.sync_disk(call, dir);
        self.execute(call, Sysno::close, &[dir])?;
        match result {
            Err(Errno::EINTR) => result,
            _ => Ok(0),
        }
    }

    /// Copies the path of the node's breakable disk into the caller's memory, and returns its address.
    pub(super) fn pass_disk_path(&self, call: &Call) -> nix::Result<Option<u64>> {
        let Some(disk) = &self.nodes[call.node].files.disk else {
            return Ok(None);
        };
        call.tid
            .write_all(SCRATCH, &[&disk.path[..], b"\0"].concat())?;
        Ok(Some(SCRATCH))
    }

    /// Syncs the breakable disk, on which `fd` is open.
    fn sync_disk(&mut self, call: &Call, fd: u64) -> nix::Result<u64> {
        let disk = self.nodes[call.node].files.disk.as_ref();
        let prefix = &disk.ok_or(Errno::ENODEV)?.attribute;
        let name = [&prefix[..], b".", call.name.name().as_bytes(), b"\0"].concat();
        // This writes back mapped pages.
        let written = self.execute(call, Sysno::syncfs, &[fd]);
        call.tid.write_all(SCRATCH, &name)?;
        self.execute(call, Sysno::fgetxattr, &[fd, SCRATCH, SCRATCH, 1])
            .and(written)
    }
}
