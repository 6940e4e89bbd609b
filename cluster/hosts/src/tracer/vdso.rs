//! Patches a program's vDSO, so that its time functions jump to the code in the host's time page.

use std::slice;

use nix::errno::Errno;
use nix::libc::{self, c_int};

use super::arch::{self, ABI, Registers};
use super::ptrace::Thread;
use super::time_page::CODE_AT;

/// The size of the entry of each replaced function: its trampoline, and at [`TARGET_AT`] the replacement's address.
const ENTRY_BYTES: u64 = 32;
const TARGET_AT: u64 = 24;
const SHM_EXEC: c_int = 0o100_000;

/// The patch for every program's vDSO: one kernel gives all of them the same image, at different addresses.
#[derive(Debug, Clone)]
pub struct VdsoPatch {
    bytes: Vec<u8>,
    /// Offsets of the words that change.
    changed: Vec<u64>,
    /// Offset of the consecutive entries.
    entries: u64,
    /// Offset of an instruction that makes a system call.
    syscall: u64,
}

impl VdsoPatch {
    /// Builds the patch from this process's vDSO.
    ///
    /// # Errors
    /// The kernel provides no vDSO, or one with an unknown layout.
    pub fn own() -> nix::Result<VdsoPatch> {
        // SAFETY: the kernel gives the address of a complete ELF image, whose first page is mapped.
        let bytes = unsafe {
            let begin = libc::getauxval(libc::AT_SYSINFO_EHDR) as usize;
            if begin == 0 {
                return Err(Errno::ENOSYS);
            }
            let begin = std::ptr::with_exposed_provenance::<u8>(begin);
            let first = Elf(slice::from_raw_parts(begin, 4096));
            let size = first.size().ok_or(Errno::ENOSYS)?;
            slice::from_raw_parts(begin, size)
        };
        VdsoPatch::from_image(bytes).ok_or(Errno::ENOSYS)
    }

    fn from_image(bytes: &[u8]) -> Option<VdsoPatch> {
        let symbols = Elf(bytes).symbols()?;
        let find = |name: &str| {
            symbols
                .iter()
                .find(|symbol| symbol.name.strip_prefix(ABI.vdso_prefix) == Some(name))
        };
        let own = find("clock_gettime")?.value;
        // Some programs check that functions lie inside the vDSO, so put the trampolines in the body of this one, which
        // is no longer needed.
        let room = find("gettimeofday")?;
        let entries = room.value.next_multiple_of(16);
        if entries + ABI.vdso_functions.len() as u64 * ENTRY_BYTES > room.value + room.size {
            return None;
        }
        let mut calls = bytes
            .windows(ABI.syscall.len())
            .enumerate()
            .skip(own as usize)
            .step_by(ABI.alignment);
        let (syscall, _) = calls.find(|(_, code)| *code == ABI.syscall)?;
        let mut vdso = VdsoPatch {
            bytes: bytes.to_vec(),
            changed: Vec::new(),
            entries,
            syscall: syscall as u64,
        };
        for (number, function) in (0..).zip(ABI.vdso_functions) {
            let entry = entries + number * ENTRY_BYTES;
            vdso.write(entry, &arch::trampoline(own as i32 - entry as i32));
            vdso.write(entry + TARGET_AT, &[0; 8]);
            for symbol in &symbols {
                if symbol.name.trim_start_matches(ABI.vdso_prefix) == *function {
                    vdso.write(symbol.value_at, &entry.to_le_bytes());
                }
            }
        }
        Some(vdso)
    }

    fn write(&mut self, address: u64, bytes: &[u8]) {
        for (address, byte) in (address..).zip(bytes) {
            self.bytes[address as usize] = *byte;
            let word = address / 8 * 8;
            if !self.changed.contains(&word) {
                self.changed.push(word);
            }
        }
    }

    /// Whether a thread has the kernel's unpatched vDSO at `vdso`, and so reads the true time. A program that unmapped
    /// its vDSO, as Valgrind does, reads the host's clock through system calls.
    pub fn is_unpatched(&self, thread: Thread, vdso: u64) -> bool {
        let (magic, entry) = (
            thread.read_words(vdso),
            thread.read_words(vdso + self.entries),
        );
        magic.is_ok_and(|[word]| word.to_le_bytes().starts_with(b"\x7fELF"))
            && entry.is_ok_and(|[word]| word != self.word(self.entries))
    }

    fn word(&self, offset: u64) -> u64 {
        let bytes = self.bytes[offset as usize..].first_chunk();
        u64::from_le_bytes(*bytes.expect("a word of the image"))
    }

    /// Maps the clock `page` into a program that is stopped after `execve`, and patches its vDSO, which is at `vdso`.
    ///
    /// # Errors
    /// `ENOEXEC` for a 32-bit program, `ESRCH` if it exited, and others if its memory is inaccessible.
    pub fn inject(&self, thread: Thread, vdso: u64, page: c_int) -> nix::Result<()> {
        // The kernel has yet to set the result of `execve`.
        thread.run_to_syscall()?;
        let before = Registers::of(thread)?;
        let mut attach = before.calling(vdso + self.syscall, libc::SYS_shmat);
        for (index, value) in [page, 0, libc::SHM_RDONLY | SHM_EXEC]
            .into_iter()
            .enumerate()
        {
            *attach.argument(index) = value as u64;
        }
        attach.store(thread)?;
        thread.run_to_syscall()?;
        thread.run_to_syscall()?;
        let mapped = *Registers::of(thread)?.result();
        before.store(thread)?;
        if let errno @ -4095..0 = mapped as i64 {
            return Err(Errno::from_raw(-errno as i32));
        }
        let targets = (self.entries + TARGET_AT..).step_by(ENTRY_BYTES as usize);
        for &offset in &self.changed {
            let mut functions = targets.clone().zip(arch::function_offsets());
            let word = match functions.find(|(target, _)| *target == offset) {
                Some((_, function)) => mapped + CODE_AT as u64 + function,
                None => self.word(offset),
            };
            thread.write_word(vdso + offset, word)?;
        }
        Ok(())
    }
}

struct Elf<'a>(&'a [u8]);

struct Symbol<'a> {
    name: &'a str,
    value: u64,
    /// Offset of the `value` field in the image.
    value_at: u64,
    size: u64,
}

/// Minimal ELF parsing.
impl<'a> Elf<'a> {
    fn number<const BYTES: usize>(&self, at: u64) -> Option<u64> {
        let bytes = self.0.get(at as usize..at as usize + BYTES)?;
        let mut number = [0; 8];
        number[..BYTES].copy_from_slice(bytes);
        Some(u64::from_le_bytes(number))
    }

    /// Offsets of the program headers of this type.
    fn program_headers(&self, wanted: u64) -> impl Iterator<Item = u64> {
        let first = self.number::<8>(32).unwrap_or(0);
        let count = self.number::<2>(56).unwrap_or(0);
        let all = (0..count).map(move |number| first + number * 56);
        all.filter(move |&part| self.number::<4>(part) == Some(wanted))
    }

    /// Size of the loaded image.
    fn size(&self) -> Option<usize> {
        let loaded = self.program_headers(u64::from(libc::PT_LOAD)).next()?;
        Some(self.number::<8>(loaded + 40)? as usize)
    }

    fn symbols(&self) -> Option<Vec<Symbol<'a>>> {
        let (hash, names, symbols) = (4, 5, 6);
        let dynamic = self.program_headers(u64::from(libc::PT_DYNAMIC)).next()?;
        let dynamic = self.number::<8>(dynamic + 8)?;
        let entry = |wanted: u64| {
            let all = (0..).map(|number| dynamic + number * 16);
            let mut all = all.map_while(|at| {
                let tag = self.number::<8>(at).filter(|&tag| tag != 0)?;
                Some((tag, self.number::<8>(at + 8)?))
            });
            all.find(|(tag, _)| *tag == wanted).map(|(_, value)| value)
        };
        let (hash, names, symbols) = (entry(hash), entry(names)?, entry(symbols)?);
        let count = match hash {
            Some(hash) => self.number::<4>(hash + 4)?,
            // The string table follows the symbol table.
            None => names.checked_sub(symbols)? / 24,
        };
        let symbol = |number: u64| {
            let at = symbols + number * 24;
            let name = self.0.get((names + self.number::<4>(at)?) as usize..)?;
            let end = name.iter().position(|&byte| byte == 0)?;
            Some(Symbol {
                name: str::from_utf8(&name[..end]).ok()?,
                value: self.number::<8>(at + 8)?,
                value_at: at + 8,
                size: self.number::<8>(at + 16)?,
            })
        };
        (0..count).map(symbol).collect()
    }
}
