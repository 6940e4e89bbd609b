//! `fsync` and its relatives.
//!
//! A sync covers what was written before it began, and guarantees that only when it ends. The call is therefore executed first, and
//! its thread then waits. A disk defers the effect until the end of that wait.

use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;

use nix::errno::Errno;
use rand::RngExt;
use syscalls::Sysno;

use super::{Answer, Call, Outcome};
use crate::supervisor::clock::{MICROSECOND, Nanos};
use crate::supervisor::image::SCRATCH;
use crate::supervisor::machine::{Machine, ROOT};

const SYNC_TIME: Range<Nanos> = 200 * MICROSECOND..2000 * MICROSECOND;

/// A node's breakable disk.
#[derive(Clone)]
pub struct Disk {
    pub device: u64,
    pub path: Vec<u8>,
    /// The extended attribute by which it learns of `sync`.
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
            Sysno::sync => {}
            Sysno::syncfs => drop(self.descriptor(call, call.args[0])?),
            _ => return self.execute(call, call.name, &[]),
        }
        let Some(disk) = self.nodes[call.node].files.disk.clone() else {
            return Ok(0);
        };
        call.tid.write_all(
            SCRATCH,
            &[&disk.attribute[..], b"\0", &disk.path, b"\0"].concat(),
        )?;
        let path = SCRATCH + disk.attribute.len() as u64 + 1;
        let Ok(dir) = self.execute(call, Sysno::open, &[path, libc::O_DIRECTORY as u64]) else {
            return self
                .unmodelled(call, format!("{} in an image", call.name), Errno::EIO)
                .and(Ok(0));
        };
        // The first call writes back mapped pages.
        let _ = self.execute(call, Sysno::syncfs, &[dir]);
        let _ = self.execute(call, Sysno::fsetxattr, &[dir, SCRATCH, 0, 0, 0]);
        self.execute(call, Sysno::close, &[dir])
    }
}
