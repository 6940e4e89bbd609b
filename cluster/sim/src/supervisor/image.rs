//! Prepares a new program, so that it starts in the same state under every kernel: its vDSO, the address of its executable, and
//! its auxiliary vector.

use std::fs::File;
use std::io;
use std::ops::Deref;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

use libc::{
    AT_BASE, AT_CLKTCK, AT_EGID, AT_ENTRY, AT_EUID, AT_EXECFD, AT_EXECFN, AT_FLAGS, AT_GID,
    AT_HWCAP, AT_HWCAP2, AT_PAGESZ, AT_PHDR, AT_PHENT, AT_PHNUM, AT_PLATFORM, AT_RANDOM, AT_SECURE,
    AT_SYSINFO_EHDR, AT_UID,
};
use nix::errno::Errno;

use super::descriptors::Descriptors;
use super::layout::{self, KERNEL_VDSO, Region};
use crate::abi::arch::{self, ABI, Registers};
use crate::abi::page::{self, ADDRESS, Page};
use crate::abi::sysno::Sysno;
use crate::abi::tracee::{Frame, Tid};
use crate::abi::vdso::{self, SYSCALL_INSTRUCTION};
use crate::filter::LARGE_MAPPING;

/// The path by which the harness executes its helpers.
pub const OWN_PROGRAM: &str = "/proc/self/exe";

/// The space after the [`Page`], for the arguments of injected calls.
pub const SCRATCH: u64 = ADDRESS + PAGE_BYTES as u64;
const PAGE_BYTES: usize = 4096;

const AT_MINSIGSTKSZ: u64 = 51;
/// More than the signal frame of any current processor.
const MIN_SIGNAL_STACK: u64 = 16 << 10;
/// The entries of the auxiliary vector that programs see. The kernel may give more.
#[rustfmt::skip]
const SHOWN_ENTRIES: [u64; 21] = [
    AT_SYSINFO_EHDR, AT_MINSIGSTKSZ, AT_HWCAP, AT_PAGESZ, AT_CLKTCK, AT_PHDR, AT_PHENT, AT_PHNUM, AT_BASE, AT_FLAGS, AT_ENTRY,
    AT_UID, AT_EUID, AT_GID, AT_EGID, AT_SECURE, AT_RANDOM, AT_HWCAP2, AT_EXECFN, AT_PLATFORM, AT_EXECFD,
];

/// The supervisor's view of a program's [`Page`].
pub struct Mapping(*mut libc::c_void);

impl Mapping {
    fn new(file: &File) -> nix::Result<Mapping> {
        let (access, fd) = (libc::PROT_READ | libc::PROT_WRITE, file.as_raw_fd());
        // SAFETY: the kernel chooses a free address.
        let page = unsafe {
            libc::mmap(
                std::ptr::null_mut(),
                PAGE_BYTES,
                access,
                libc::MAP_SHARED,
                fd,
                0,
            )
        };
        Errno::result(page).map(Mapping)
    }
}

impl Deref for Mapping {
    type Target = Page;

    fn deref(&self) -> &Page {
        // SAFETY: the mapping lives as long as `self`, and all fields are atomic.
        unsafe { &*self.0.cast() }
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: no reference outlives `self`.
        unsafe { libc::munmap(self.0, PAGE_BYTES) };
    }
}

/// The state of a program before its first instruction.
pub struct Start {
    tid: Tid,
    registers: Registers,
    /// The start of its stack: argc, and the pointers to the arguments and to the environment.
    pointers: Vec<u64>,
    /// The auxiliary vector, without its terminator.
    entries: Vec<[u64; 2]>,
    /// The regions that the kernel has mapped.
    regions: Vec<Region>,
}

impl Start {
    /// Completes the `execve` of a thread that is stopped inside it.
    pub fn read(tid: Tid) -> io::Result<Start> {
        tid.run_to_boundary();
        let registers = match Registers::read(tid) {
            Err(Errno::ENOEXEC) => return Err(io::Error::other("it is a 32-bit program")),
            registers => registers?,
        };
        let (regions, bottom) = (Region::all(tid), registers.frame().sp);
        let end = layout::stack_end(&regions).ok_or(Errno::EACCES)?;
        let mut pointers = tid.read_all::<u64>(bottom, (end - bottom) as usize / 8)?;
        // Each of the two lists ends with a null pointer.
        let environment = pointers[0] as usize + 2;
        let variables = pointers[environment..]
            .iter()
            .take_while(|word| **word != 0);
        let rest = pointers.split_off(environment + variables.count() + 1);
        let real = rest.as_chunks().0.iter().take_while(|[kind, _]| *kind != 0);
        let value = |wanted| {
            real.clone()
                .find(|[kind, _]| *kind == wanted)
                .map(|[_, value]| *value)
        };
        let entries = SHOWN_ENTRIES.into_iter().filter_map(|kind| {
            let shown = match kind {
                AT_SYSINFO_EHDR => vdso::ADDRESS,
                AT_MINSIGSTKSZ => value(kind).unwrap_or(0).max(MIN_SIGNAL_STACK),
                AT_HWCAP => value(kind)? & ABI.capabilities[0],
                AT_HWCAP2 => value(kind)? & ABI.capabilities[1],
                _ => value(kind)?,
            };
            Some([kind, shown])
        });
        Ok(Start {
            tid,
            registers,
            entries: entries.collect(),
            pointers,
            regions,
        })
    }

    /// The value of an entry of the auxiliary vector, or 0.
    pub fn value(&self, wanted: u64) -> u64 {
        let entry = self.entries.iter().find(|[kind, _]| *kind == wanted);
        entry.map_or(0, |[_, value]| *value)
    }

    fn set(&mut self, wanted: u64, new: u64) {
        if let Some([_, value]) = self.entries.iter_mut().find(|[kind, _]| *kind == wanted) {
            *value = new;
        }
    }

    pub fn auxiliary_vector(&self) -> Vec<u64> {
        [self.entries.as_flattened(), &[0, 0]].concat()
    }

    /// The initial stack pointer. The random bytes are the lowest part of the stack whose address is the same under every kernel.
    pub fn stack_pointer(&self) -> u64 {
        let words = self.pointers.len() + 2 * (self.entries.len() + 1);
        (self.value(AT_RANDOM) - 8 * words as u64) & !15
    }

    /// Makes the program ready to run, and returns its page.
    pub fn prepare(&mut self, descriptors: &Descriptors, is_harness: bool) -> io::Result<Mapping> {
        let page = self.map_page_and_vdso(descriptors)?;
        let mut frame = Frame::at_exit(self.tid, SYSCALL_INSTRUCTION);
        self.remove_kernel_vdso(&mut frame);
        if self.is_static_pie() {
            self.move_executable(&mut frame)?;
        }
        if is_harness {
            self.set(AT_FLAGS, page::MARK);
        } else {
            arch::prepare_subject(&mut frame)?;
        }
        // No word of the kernel's vectors may remain.
        let (bottom, top) = (self.stack_pointer(), self.value(AT_RANDOM));
        let lowest = bottom.min(self.registers.frame().sp);
        self.tid
            .write_all(lowest, &vec![0_u8; (top - lowest) as usize])?;
        self.tid.write_all(
            bottom,
            &[&self.pointers[..], &self.auxiliary_vector()].concat(),
        )?;
        self.registers.set_sp(bottom);
        self.registers.write(self.tid);
        Ok(page)
    }

    fn map_page_and_vdso(&self, descriptors: &Descriptors) -> io::Result<Mapping> {
        let covers = |region: &Region| {
            region.addresses.start < KERNEL_VDSO && ADDRESS < region.addresses.end
        };
        if self.regions.iter().any(covers) {
            return Err(io::Error::other(format!(
                "its static data covers the address {ADDRESS:#x}, which the simulation needs; link it with -pie"
            )));
        }
        let (tid, first) = (self.tid, self.registers.frame());
        let original = tid.read_all::<u8>(first.pc, ABI.syscall.len())?;
        tid.patch(first.pc, ABI.syscall)?;
        let mut frame = Frame::at_exit(tid, first.pc);
        // The top byte of argc serves as an empty name.
        let fd = frame.execute(Sysno::memfd_create, &[first.sp + 7, 0])?;
        let file = File::from(descriptors.duplicate(fd as i32)?);
        file.write_all_at(&*vdso::IMAGE, vdso::ADDRESS - ADDRESS)?;
        for (address, length, access, sharing) in [
            (
                ADDRESS,
                page::MAPPING_BYTES,
                libc::PROT_WRITE,
                libc::MAP_SHARED,
            ),
            (
                vdso::ADDRESS,
                vdso::IMAGE.len() as u64,
                libc::PROT_EXEC,
                libc::MAP_PRIVATE,
            ),
        ] {
            let (access, flags) = (
                libc::PROT_READ | access,
                sharing | libc::MAP_FIXED_NOREPLACE,
            );
            let offset = address - ADDRESS;
            frame.execute(
                Sysno::mmap,
                &[address, length, access as u64, flags as u64, fd, offset],
            )?;
        }
        frame.execute(Sysno::close, &[fd])?;
        tid.patch(first.pc, &original)?;
        Ok(Mapping::new(&file)?)
    }

    /// Frees the addresses of the kernel's vDSO and its data, whose sizes differ between kernels. A kernel that seals them refuses.
    fn remove_kernel_vdso(&self, frame: &mut Frame) {
        let Some(code) = self.regions.iter().find(|region| region.name == "[vdso]") else {
            return;
        };
        let _ = move_region(frame, code, KERNEL_VDSO);
        let mut data = self
            .regions
            .iter()
            .filter(|region| region.name.starts_with("[vvar"));
        if let Some(first) = data.next() {
            let (start, last) = (first.addresses.start, data.next_back().unwrap_or(first));
            let _ = frame.execute(Sysno::munmap, &[start, last.addresses.end - start]);
        }
    }

    /// The regions of the executable and of its interpreter.
    fn loaded(&self) -> impl Iterator<Item = &Region> {
        let regions = self.regions.iter();
        regions.filter(|region| !region.is_of_kernel() && !region.is_stack())
    }

    fn is_static_pie(&self) -> bool {
        let is_relocatable = |header: &Region| {
            let kind =
                header.addresses.start + std::mem::offset_of!(libc::Elf64_Ehdr, e_type) as u64;
            header.offset == 0 && self.tid.read(kind) == Ok(libc::ET_DYN)
        };
        self.value(AT_BASE) == 0 && self.loaded().next().is_some_and(is_relocatable)
    }

    /// Kernels differ in where they put a static PIE and its heap.
    fn move_executable(&mut self, frame: &mut Frame) -> nix::Result<()> {
        let start = self.loaded().next().ok_or(Errno::ENOEXEC)?.addresses.start;
        let end = self.loaded().last().ok_or(Errno::ENOEXEC)?.addresses.end;
        let to =
            layout::free_address(&self.regions, end - start, LARGE_MAPPING).ok_or(Errno::ENOMEM)?;
        let moved = |address: u64| address - start + to;
        for region in self.loaded() {
            move_region(frame, region, moved(region.addresses.start))?;
        }
        for kind in [AT_PHDR, AT_ENTRY] {
            self.set(kind, moved(self.value(kind)));
        }
        self.registers.set_pc(self.value(AT_ENTRY));

        // `struct prctl_mm_map`, and the vector that it points to, by which a debugger finds the executable.
        let fields = self.tid.stat_fields(48);
        let strings = fields.iter().take(4).flat_map(|field| field.parse::<u64>());
        let heap = (self.stack_pointer() / 3 * 2).next_multiple_of(1 << 30);
        let mut map = vec![
            to,
            moved(end),
            to,
            moved(end),
            heap,
            heap,
            self.stack_pointer(),
        ];
        map.extend(strings);
        let (vector, size) = (self.auxiliary_vector(), 8 * (map.len() as u64 + 2));
        let no_executable = u64::from(u32::MAX) << 32;
        map.extend([SCRATCH + size, no_executable | size_of_val(&*vector) as u64]);
        self.tid.write_all(SCRATCH, &[map, vector].concat())?;
        // A kernel without checkpoint and restore refuses, and keeps its own heap.
        let request = [
            libc::PR_SET_MM as u64,
            libc::PR_SET_MM_MAP as u64,
            SCRATCH,
            size,
            0,
        ];
        let _ = frame.execute(Sysno::prctl, &request);
        Ok(())
    }
}

fn move_region(frame: &mut Frame, region: &Region, to: u64) -> nix::Result<u64> {
    let (length, flags) = (region.len(), libc::MREMAP_MAYMOVE | libc::MREMAP_FIXED);
    frame.execute(
        Sysno::mremap,
        &[region.addresses.start, length, length, flags as u64, to],
    )
}
