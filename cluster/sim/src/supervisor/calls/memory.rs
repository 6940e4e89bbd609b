//! The mappings that the filter intercepts: shared, executable and large ones.

use std::fs::{self, File};

use libc::{MAP_ANONYMOUS, MAP_FIXED, MAP_FIXED_NOREPLACE, MAP_HUGETLB, MAP_SHARED};
use nix::errno::Errno;

use super::changes::Target;
use super::file_times::Change;
use super::{Answer, Call, Outcome};
use crate::abi::sysno::Sysno;
use crate::filter::LARGE_MAPPING;
use crate::platform::page_size;
use crate::supervisor::layout::{Region, free_address};
use crate::supervisor::machine::Machine;

/// `MAP_32BIT` on x86-64, and unused on aarch64.
const MAP_LOW: i32 = 0x40;

impl Machine {
    pub(super) fn map(&mut self, call: &Call) -> Answer {
        if call.is_harness {
            return Ok(Outcome::Native);
        }
        let address = self.execute_mmap(call)?;
        match call.int(3) & (MAP_ANONYMOUS | MAP_SHARED) {
            // A write to a shared mapping makes no call. It is taken to happen now, and before each `msync`.
            MAP_SHARED => {
                let (fd, is_writable) = (call.args[4], call.has_flag(2, libc::PROT_WRITE));
                if is_writable {
                    self.touch_target(call, Target::fd(fd), Change::Contents);
                }
                self.record_shared_mapping(call, fd, is_writable);
            }
            0 if call.int(2) == libc::PROT_READ | libc::PROT_EXEC => {
                self.note_code(call, address)?
            }
            _ => {}
        }
        Ok(Outcome::Return(address))
    }

    fn execute_mmap(&mut self, call: &Call) -> nix::Result<u64> {
        let [hint, length, access, flags, ..] = call.args;
        if length >= LARGE_MAPPING
            && !call.has_flag(3, MAP_FIXED | MAP_FIXED_NOREPLACE | MAP_HUGETLB | MAP_LOW)
        {
            let hint = Some(hint / page_size() * page_size()).filter(|hint| *hint != 0);
            let free = || free_address(&Region::all(call.tid), length, page_size());
            for address in hint.into_iter().chain(std::iter::once_with(free).flatten()) {
                let fixed = [address, length, access, flags | MAP_FIXED_NOREPLACE as u64];
                if let Ok(address) = self.execute(call, Sysno::mmap, &fixed) {
                    return Ok(address);
                }
            }
        }
        self.execute(call, Sysno::mmap, &[])
    }

    /// Makes a mapping large, in place if possible.
    pub(super) fn remap(&mut self, call: &Call) -> Answer {
        if call.is_harness {
            return Ok(Outcome::Native);
        }
        let [old, old_length, length, ..] = call.args;
        let in_place = self.execute(call, Sysno::mremap, &[old, old_length, length, 0]);
        if in_place != Err(Errno::ENOMEM) {
            return in_place.map(Outcome::Return);
        }
        let new = free_address(&Region::all(call.tid), length, page_size()).ok_or(Errno::ENOMEM)?;
        let flags = (libc::MREMAP_MAYMOVE | libc::MREMAP_FIXED) as u64;
        self.execute(call, Sysno::mremap, &[old, old_length, length, flags, new])
            .map(Outcome::Return)
    }

    /// Records a library as an input of the run, and patches its code.
    fn note_code(&mut self, call: &Call, address: u64) -> nix::Result<()> {
        let file: File = self.file(call, call.args[4])?;
        let link = format!("/proc/{}/fd/{}", call.tid.0, call.int(4));
        let path = fs::read_link(&link).unwrap_or_default();
        self.recorder.program_at(&path.to_string_lossy(), &link);
        self.patch_code(
            call.process,
            call.tid,
            &file,
            address..address + call.args[1],
            call.args[5],
        );
        Ok(())
    }
}
