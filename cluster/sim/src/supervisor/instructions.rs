//! Instructions whose results vary: `RDTSC`, `RDRAND` and `RDSEED`. All are made to raise SIGSEGV, and are emulated.
//!
//! The processor can trap only the first. The others, which seed C++'s `std::random_device`, are overwritten with `HLT`
//! when their code is mapped. To tell them from other bytes, each candidate's function is decoded from its start, which
//! the unwind tables give.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};

use iced_x86::{Decoder, DecoderOptions, Mnemonic};
use syscalls::Sysno;

use super::clock::ClockKind;
use super::image::{SCRATCH, SYSCALL_INSTRUCTION};
use super::machine::{Machine, ProcessId};
use super::signals::{SignalSets, bit};
use super::tracee::{Frame, Tid};

const HLT: u8 = 0xf4;
const CARRY: u64 = 1;
const ARITHMETIC_FLAGS: u64 = 0x8d5;
/// The start of an `.eh_frame_hdr` with the encodings that all linkers use.
const UNWIND_HEADER: [u8; 4] = [1, 0x1b, 0x03, 0x3b];
const CHUNK: usize = 256 << 10;

/// A part of a file that a program has mapped as code.
pub struct CodeMapping {
    pub address: u64,
    pub length: u64,
    pub offset: u64,
}

impl CodeMapping {
    /// The mappings of a process, with the paths of their files. The executable lies below its interpreter.
    pub fn all(tid: Tid) -> Vec<(CodeMapping, String)> {
        let hex = |text: &str| u64::from_str_radix(text, 16).ok();
        let parse = |line: &str| {
            let (range, rest) = line.split_once(" r-xp ")?;
            let (start, end) = range.split_once('-')?;
            let mapping = CodeMapping {
                address: hex(start)?,
                length: hex(end)? - hex(start)?,
                offset: hex(rest.split(' ').next()?)?,
            };
            Some((mapping, rest[rest.find('/')?..].to_owned()))
        };
        tid.proc_file("maps").lines().filter_map(parse).collect()
    }
}

fn read<const N: usize>(file: &File, offset: u64) -> Option<[u8; N]> {
    let mut bytes = [0; N];
    file.read_exact_at(&mut bytes, offset).ok().map(|()| bytes)
}

/// A program header of an ELF file.
struct Segment {
    kind: u32,
    offset: u64,
    address: u64,
    length: u64,
}

/// The reader of `object` seeks, but this descriptor may share its offset with the program's own.
fn segments(file: &File) -> Option<Vec<Segment>> {
    let number = |offset| read(file, offset).map(u64::from_le_bytes);
    read(file, 0).filter(|magic| magic == b"\x7fELF\x02")?;
    let headers = (number(32)?..)
        .step_by(size_of::<libc::Elf64_Phdr>())
        .take(number(56)? as u16 as usize);
    let segment = |at| {
        Some(Segment {
            kind: number(at)? as u32,
            offset: number(at + 8)?,
            address: number(at + 16)?,
            length: number(at + 32)?,
        })
    };
    headers.map(segment).collect()
}

/// Whether the opcode at a file offset belongs to one of the two instructions.
fn is_random_instruction(file: &File, segments: &[Segment], offset: u64) -> Option<bool> {
    let index = segments
        .iter()
        .find(|segment| segment.kind == libc::PT_GNU_EH_FRAME)?;
    let code = segments
        .iter()
        .find(|it| it.kind == libc::PT_LOAD && offset.wrapping_sub(it.offset) < it.length)?;
    read(file, index.offset).filter(|header| *header == UNWIND_HEADER)?;
    // The index has pairs of a function's start and its unwind entry, both relative to the index.
    let word = |at: i64| {
        read(file, index.offset.checked_add_signed(at)?)
            .map(|bytes| i64::from(i32::from_le_bytes(bytes)))
    };
    let wanted = code
        .address
        .wrapping_add(offset - code.offset)
        .wrapping_sub(index.address) as i64;
    let (mut low, mut high) = (0, word(8)?);
    while high - low > 1 {
        let middle = (low + high) / 2;
        *if word(12 + 8 * middle)? <= wanted {
            &mut low
        } else {
            &mut high
        } = middle;
    }
    let (inside, length) = (
        wanted - word(12 + 8 * low)?,
        word(word(16 + 8 * low)? + 12)?,
    );
    let mut bytes = (0..length)
        .contains(&inside)
        .then(|| vec![0; inside as usize + 3])?;
    file.read_exact_at(&mut bytes, offset.checked_sub(inside as u64)?)
        .ok()?;
    let last = Decoder::new(64, &bytes, DecoderOptions::NONE)
        .into_iter()
        .last()?;
    Some(matches!(
        last.mnemonic(),
        Mnemonic::Rdrand | Mnemonic::Rdseed
    ))
}

/// The file offsets of the opcodes of `RDRAND` and `RDSEED`.
fn random_instructions(file: &File) -> Vec<u64> {
    let (mut found, mut chunk, mut start) = (Vec::new(), vec![0; CHUNK + 2], 0);
    while let Ok(length @ 3..) = file.read_at(&mut chunk, start) {
        let candidates = memchr::memmem::find_iter(&chunk[..length - 1], &[0x0f, 0xc7]);
        found.extend(
            candidates
                .filter(|at| chunk[at + 2] >= 0xf0)
                .map(|at| start + at as u64),
        );
        start += length as u64 - 2;
    }
    let segments = segments(file).unwrap_or_default();
    found.retain(|&offset| is_random_instruction(file, &segments, offset) == Some(true));
    found
}

impl Machine {
    pub fn patch_code(&mut self, tid: Tid, file: &File, mapping: &CodeMapping) -> io::Result<()> {
        let offsets = match file.metadata() {
            Ok(found) => {
                let identity = [
                    found.ino(),
                    found.len(),
                    found.ctime() as u64,
                    found.ctime_nsec() as u64,
                ];
                &*self
                    .random_instructions
                    .entry(identity)
                    .or_insert_with(|| random_instructions(file))
            }
            // A library that was unpacked to a FUSE disk.
            Err(_) => &random_instructions(file),
        };
        for inside in offsets
            .iter()
            .map(|offset| offset.wrapping_sub(mapping.offset))
            .filter(|&inside| inside < mapping.length)
        {
            tid.patch_byte(mapping.address + inside, HLT)?;
        }
        Ok(())
    }

    /// Executes the instruction at which a thread faulted, if it is one of ours. The timestamp counter runs at 1 GHz.
    pub fn emulate_instruction(&mut self, tid: Tid, process: ProcessId) -> bool {
        let mut all = tid.registers();
        let Ok(code) = tid.read::<[u8; 5]>(all.rip) else {
            return false;
        };
        let is_short = code[0] == 0x66;
        let rex = Some(code[usize::from(is_short)])
            .filter(|byte| byte >> 4 == 4)
            .unwrap_or(0);
        let prefixes = usize::from(is_short) + usize::from(rex != 0);
        let counter = self.read_clock(process, ClockKind::Monotonic) as u64;
        match code[prefixes..] {
            [0x0f, 0x31, ..] => {
                (all.rip, all.rax, all.rdx) = (all.rip + 2, counter as u32 as u64, counter >> 32)
            }
            [0x0f, 0x01, 0xf9, ..] => {
                (all.rip, all.rax, all.rdx, all.rcx) =
                    (all.rip + 3, counter as u32 as u64, counter >> 32, 0)
            }
            [HLT, 0xc7, operand @ 0xf0..=0xff, ..] => {
                #[rustfmt::skip]
                let target = &mut *[
                    &mut all.rax, &mut all.rcx, &mut all.rdx, &mut all.rbx, &mut all.rsp, &mut all.rbp, &mut all.rsi, &mut all.rdi,
                    &mut all.r8, &mut all.r9, &mut all.r10, &mut all.r11, &mut all.r12, &mut all.r13, &mut all.r14, &mut all.r15,
                ][usize::from((rex & 1) << 3 | (operand & 7))];
                let (kept, bytes) = if rex & 8 != 0 {
                    (0, 8)
                } else if is_short {
                    (*target >> 16, 2)
                } else {
                    (0, 4)
                };
                *target = self
                    .random_bytes(process, bytes)
                    .into_iter()
                    .fold(kept, |value, byte| value << 8 | u64::from(byte));
                (all.rip, all.eflags) = (all.rip + 3, all.eflags & !ARITHMETIC_FLAGS | CARRY);
            }
            _ => return false,
        }
        all.rip += prefixes as u64;
        tid.set_registers(&all);
        true
    }

    /// The kernel removes the handler of SIGSEGV if one of our instructions faults while the signal is blocked. This
    /// restores it at the next real fault, and returns whether the thread must fault again.
    pub fn restore_fault_handler(&mut self, tid: Tid, process: ProcessId) -> bool {
        let action = self.processes[process]
            .fault_action
            .filter(|[handler, flags, ..]| {
                *handler > libc::SIG_IGN as u64 && *flags as i32 & libc::SA_RESETHAND == 0
            });
        let is_lost = |_: &_| {
            SignalSets::read(tid).caught & bit(libc::SIGSEGV) == 0 && tid.signal_info()[2] > 0
        };
        let Some(action) = action
            .filter(|_| self.processes[process].has_emulated)
            .filter(is_lost)
        else {
            return false;
        };
        self.processes[process].has_emulated = false;
        let (registers, _) = (tid.registers(), tid.write(SCRATCH, action));
        let _ = Frame::at_exit(tid, SYSCALL_INSTRUCTION)
            .execute(Sysno::rt_sigaction, &[libc::SIGSEGV as u64, SCRATCH, 0, 8]);
        tid.set_registers(&registers);
        true
    }
}
