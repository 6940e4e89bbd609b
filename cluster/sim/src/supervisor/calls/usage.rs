//! How the programs of an image use the files that outlast a power loss outside their disk.
//!
//! The harness looks for data there: a file that changed while the server was serving, and was read after the restart. It takes both from
//! timestamps, which the kernel sets in real time and partly without a system call. The supervisor derives them from this record instead.

use super::Call;
use super::changes::Target;
use super::file_times::{Identity, Times, Timestamp};
use super::time::{TIMESPEC, encode};
use crate::supervisor::clock::ClockKind;
use crate::supervisor::machine::{Machine, ProcessId, ROOT};

#[derive(Clone, Copy, Default)]
pub struct Usage {
    /// The time of the last read, without clock skew.
    read: Timestamp,
    /// Whether the file had a shared, writable mapping. It may then have changed at any time.
    was_mapped: bool,
    /// The process that last emptied the file. That process reads back only what it wrote itself.
    truncated_by: Option<ProcessId>,
}

impl Times {
    /// The access and modification times that the harness sees.
    pub fn for_harness(&self, now: Timestamp) -> (Option<Timestamp>, Option<Timestamp>) {
        let modified = self.usage.was_mapped.then_some(now);
        (Some(self.usage.read), modified.or(self.truly_modified))
    }
}

impl Machine {
    pub(super) fn is_in_image(&self, call: &Call) -> bool {
        !call.is_harness && self.nodes[call.node].files.layer.is_some()
    }

    /// `None` unless a subject has changed the file, and the harness may look for data in it.
    fn usage(&mut self, call: &Call, file: Identity) -> Option<&mut Usage> {
        if !self.is_in_image(call) || self.is_on_disk(call.node, file) {
            return None;
        }
        Some(&mut self.lasting_times(call.node, file)?.usage)
    }

    pub(super) fn record_open(&mut self, call: &Call, fd: u64, flags: i32) -> nix::Result<()> {
        if self.is_in_image(call)
            && let Some(file) = self.identify(call, Target::fd(fd))
            && let Some(usage) = self.usage(call, file)
        {
            match flags & libc::O_ACCMODE {
                _ if flags & libc::O_TRUNC != 0 => usage.truncated_by = Some(call.process),
                // This also covers the ways of reading that are never intercepted.
                libc::O_RDONLY => self.record_read(call, file),
                // Many programs open their logs like this.
                libc::O_RDWR => self.trace_positional_reads(call)?,
                _ => {}
            }
        }
        Ok(())
    }

    pub(super) fn record_read(&mut self, call: &Call, file: Identity) {
        let now = self.nodes[ROOT].clocks.read(ClockKind::Wall, self.now);
        if let Some(usage) = self.usage(call, file)
            && usage.truncated_by != Some(call.process)
        {
            usage.read = encode(now, TIMESPEC);
        }
    }

    pub(super) fn record_shared_mapping(&mut self, call: &Call, fd: u64, is_writable: bool) {
        if self.is_in_image(call)
            && let Some(file) = self.identify(call, Target::fd(fd))
            && let Some(usage) = self.usage(call, file)
        {
            usage.was_mapped |= is_writable;
            self.record_read(call, file);
        }
    }
}
