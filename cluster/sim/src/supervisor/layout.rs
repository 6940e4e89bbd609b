//! The address space of a program: its regions, and the placement of large mappings.
//!
//! Without randomization, every kernel puts a small mapping into the highest gap that it fits. Whether it aligns a large one to a
//! huge page depends on its version and on the file system, so the supervisor places those itself.

use std::ops::Range;

use crate::abi::tracee::Tid;
use crate::abi::{page, vdso};

/// The distance between the end of the stack and the large mappings. It leaves room for the stack and the small ones. On aarch64,
/// ThreadSanitizer accepts mappings only in the top 4 GiB.
const LARGE_MAPPINGS_BELOW: u64 = 1 << 30;
/// The address to which the kernel's own vDSO is moved. On aarch64, signal handlers still return through it.
pub const KERNEL_VDSO: u64 = vdso::ADDRESS + page::MAPPING_BYTES;
const STACK: &str = "[stack]";

/// A line of `/proc/PID/maps`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Region {
    pub addresses: Range<u64>,
    pub permissions: String,
    pub offset: u64,
    /// The device and inode number of the mapped file.
    pub file: [u64; 2],
    /// A path, a label in brackets, or empty.
    pub name: String,
}

impl Region {
    /// The regions of a process, by address.
    pub fn all(tid: Tid) -> Vec<Region> {
        Region::parse(&tid.proc_file("maps"))
    }

    pub fn parse(maps: &str) -> Vec<Region> {
        let hex = |text: &str| u64::from_str_radix(text, 16).ok();
        let region = |line: &str| {
            let mut fields = line.splitn(6, ' ');
            let (start, end) = fields.next()?.split_once('-')?;
            let (permissions, offset) = (fields.next()?, fields.next()?);
            let (major, minor) = fields.next()?.split_once(':')?;
            let device = libc::makedev(hex(major)? as u32, hex(minor)? as u32);
            Some(Region {
                addresses: hex(start)?..hex(end)?,
                permissions: permissions.to_owned(),
                offset: hex(offset)?,
                file: [device, fields.next()?.parse().ok()?],
                name: fields.next().unwrap_or_default().trim_start().to_owned(),
            })
        };
        maps.lines().filter_map(region).collect()
    }

    pub fn len(&self) -> u64 {
        self.addresses.end - self.addresses.start
    }

    pub fn is_stack(&self) -> bool {
        self.name == STACK
    }

    /// Whether it is `[vdso]`, `[vvar]`, `[vsyscall]` or another of the regions that differ between kernels.
    pub fn is_of_kernel(&self) -> bool {
        self.name.starts_with("[v")
    }

    /// Whether it is the code of an executable or a library.
    pub fn is_code(&self) -> bool {
        self.permissions == "r-xp"
            && self.name.starts_with('/')
            && self.addresses.start != vdso::ADDRESS
    }
}

/// The end of the main thread's stack.
pub fn stack_end(regions: &[Region]) -> Option<u64> {
    let stack = regions.iter().find(|region| region.is_stack())?;
    Some(stack.addresses.end)
}

/// The address for a large mapping: the highest free one that is a multiple of `alignment`.
pub fn free_address(regions: &[Region], length: u64, alignment: u64) -> Option<u64> {
    let below = |end: u64| Some(end.checked_sub(length)? / alignment * alignment);
    let mut start = below(stack_end(regions)?.checked_sub(LARGE_MAPPINGS_BELOW)?)?;
    for Region { addresses, .. } in regions.iter().rev() {
        if addresses.start < start + length && start < addresses.end {
            start = below(addresses.start)?;
        }
    }
    Some(start)
}

/// The regions that a program sees. Kernels differ in which neighbours they merge, and in where the heap begins.
pub fn shown(mut regions: Vec<Region>) -> Vec<Region> {
    regions.retain(|region| !region.is_of_kernel());
    for region in &mut regions {
        let name = match region.addresses.start {
            page::ADDRESS => "[vvar]",
            vdso::ADDRESS => "[vdso]",
            _ if region.name == "[heap]" => "",
            _ => continue,
        };
        (region.name, region.offset) = (name.to_owned(), 0);
    }
    regions.dedup_by(|next, kept| {
        let continues = next.addresses.start == kept.addresses.end
            && (&next.permissions, &next.name) == (&kept.permissions, &kept.name)
            && (next.name.is_empty() || next.offset == kept.offset + kept.len());
        if continues {
            kept.addresses.end = next.addresses.end;
        }
        continues
    });
    regions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_mapping_takes_the_highest_gap_that_it_fits() {
        let regions = Region::parse(
            "700000000-7ff000000 rw-p 00000000 00:00 0 \n\
             7ff400000-7ffd00000 r-xp 00000000 fe:00 12     /lib/with space.so\n\
             83ffe0000-840000000 rw-p 00000000 00:00 0      [stack]\n",
        );
        assert_eq!(regions[1].name, "/lib/with space.so");
        assert_eq!(regions[1].file, [libc::makedev(0xfe, 0), 12]);
        let place = |length, alignment| free_address(&regions, length, alignment);
        assert_eq!(place(0x30_0000, 0x1000), Some(0x7_ffd0_0000));
        assert_eq!(place(0x30_0000, 0x20_0000), Some(0x7_ff00_0000));
        assert_eq!(place(0x50_0000, 0x1000), Some(0x6_ffb0_0000));
        assert_eq!(place(0x7_0000_1000, 0x1000), None);
    }

    #[test]
    fn the_view_does_not_depend_on_how_the_kernel_merges_regions() {
        let view = |maps| shown(Region::parse(maps));
        assert_eq!(
            view(
                "5000-6000 rw-p 00000000 00:00 0\n6000-8000 rw-p 00000000 00:00 0 [heap]\n\
                 8000-9000 r--p 00000000 00:00 0\n9000-a000 r--p 00000000 00:00 0 [vvar_vclock]\n"
            ),
            view("5000-8000 rw-p 00000000 00:00 0 [heap]\n8000-9000 r--p 00000000 00:00 0\n")
        );
        assert_eq!(
            view("5000-6000 r--p 00000000 00:00 1 /a\n6000-7000 r--p 00002000 00:00 1 /a\n").len(),
            2
        );
    }
}
