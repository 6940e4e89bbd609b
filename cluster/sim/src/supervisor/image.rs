//! Prepares a new program: its auxiliary vector, and a vDSO that reads the virtual clock.

use std::ffi::CStr;
use std::fs::{self, File};
use std::io;
use std::mem::offset_of;
use std::ops::Deref;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

use nix::errno::Errno;
use syscalls::Sysno;

use super::breakpoints::INT3;
use super::clock::{MICROSECOND, Nanos};
use super::descriptors::Descriptors;
use super::tracee::{Frame, PAGE_SIZE, Tid};
use crate::page::{ADDRESS, Page};

/// The path by which the harness executes its helpers.
pub const OWN_PROGRAM: &str = "/proc/self/exe";

/// The shared mapping holds the [`Page`], the code below, and space for the arguments of injected calls.
const CODE: u64 = ADDRESS + PAGE_SIZE;
pub const SCRATCH: u64 = CODE + PAGE_SIZE;
pub const SYSCALL_INSTRUCTION: u64 = SCRATCH - 8;
/// An `INT3` that serves as a handler of SIGTRAP.
pub const SENTINEL: u64 = SCRATCH - 16;
/// The first byte of each redirected function of the vDSO.
pub const REDIRECTION_OPCODE: u8 = 0xb8;
const MAPPING_BYTES: u64 = 4 * PAGE_SIZE;

/// The virtual time of one clock read, so that a loop which waits for the clock ends.
pub const CLOCK_READ: Nanos = 100;
/// Every seventh read in a row lasts until the next multiple of this time. Runtimes calibrate themselves by doubling a loop until it
/// takes a microsecond, which a computation never does.
const SLOW_READ_PERIOD: Nanos = 2048;
/// After this much time in clock reads, the next one is a system call, at which the thread can be preempted.
const READ_BUDGET: Nanos = 70 * MICROSECOND;

/// The vDSO's functions with their system calls, in the order of their replacements.
const FUNCTIONS: [(&CStr, Sysno); 5] = [
    (c"__vdso_clock_gettime", Sysno::clock_gettime),
    (c"__vdso_gettimeofday", Sysno::gettimeofday),
    (c"__vdso_time", Sysno::time),
    (c"__vdso_getcpu", Sysno::getcpu),
    (c"__vdso_getrandom", Sysno::getrandom),
];
const FUNCTION_BYTES: usize = 256;

std::arch::global_asm!(
    // Leaves the seconds of the clock at r8 in rax, and its nanoseconds in rdx; or makes the system call and returns.
    ".macro paxosctl_read_clock number",
    "    mov rax, qword ptr [{elapsed}]",
    "    cmp rax, {budget}",
    "    jl 9f",
    "8:  mov eax, \\number",
    "    syscall",
    "    ret",
    "9:  add rax, qword ptr [{step}]",
    "    mov edx, eax",
    "    and edx, {period} - 1",
    "    cmp edx, 7 * {read}",
    "    jb 7f",
    "    or rax, {period} - 1",
    "    inc rax",
    "7:  mov qword ptr [{elapsed}], rax",
    "    add rax, qword ptr [r8]",
    "    mov r8d, 1000000000",
    "    cqo",
    "    idiv r8",
    ".endm",
    ".pushsection .rodata.paxosctl_sim_vdso, \"a\"",
    ".balign {size}",
    ".globl paxosctl_sim_vdso",
    "paxosctl_sim_vdso:",
    // clock_gettime: 0 and 5 are wall clocks; 1, 4, 6 and 7 are monotonic.
    "    mov r8d, {wall}",
    "    test edi, edi",
    "    jz 2f",
    "    cmp edi, 5",
    "    je 2f",
    "    mov r8d, {monotonic}",
    "    cmp edi, 1",
    "    je 2f",
    "    lea eax, [rdi - 4]",
    "    cmp eax, 3",
    "    ja 8f",
    "2:  paxosctl_read_clock 228",
    "    mov [rsi], rax",
    "    mov [rsi + 8], rdx",
    "    xor eax, eax",
    "    ret",
    ".balign {size}",
    // gettimeofday
    "    test rdi, rdi",
    "    jz 8f",
    "    mov r8d, {wall}",
    "    paxosctl_read_clock 96",
    "    mov [rdi], rax",
    "    imul rdx, rdx, 274877907", // 2^38 / 1000
    "    shr rdx, 38",
    "    mov [rdi + 8], rdx",
    "    xor eax, eax",
    "    test rsi, rsi",
    "    jz 2f",
    "    mov [rsi], rax",
    "2:  ret",
    ".balign {size}",
    // time
    "    mov r8d, {wall}",
    "    paxosctl_read_clock 201",
    "    test rdi, rdi",
    "    jz 2f",
    "    mov [rdi], rax",
    "2:  ret",
    ".balign {size}",
    // getcpu
    "    xor eax, eax",
    "    test rdi, rdi",
    "    jz 2f",
    "    mov ecx, dword ptr [{core}]",
    "    mov [rdi], ecx",
    "2:  test rsi, rsi",
    "    jz 3f",
    "    mov [rsi], eax",
    "3:  ret",
    ".balign {size}",
    // getrandom: callers fall back to the system call.
    "    mov rax, -{enosys}",
    "    ret",
    ".balign {size}",
    ".popsection",
    ".purgem paxosctl_read_clock",
    monotonic = const ADDRESS as usize + offset_of!(Page, monotonic),
    wall = const ADDRESS as usize + offset_of!(Page, wall),
    elapsed = const ADDRESS as usize + offset_of!(Page, elapsed),
    step = const ADDRESS as usize + offset_of!(Page, step),
    budget = const READ_BUDGET,
    period = const SLOW_READ_PERIOD,
    read = const CLOCK_READ,
    core = const ADDRESS as usize + offset_of!(Page, core),
    size = const FUNCTION_BYTES,
    enosys = const libc::ENOSYS,
);

// SAFETY: the assembly above defines the symbol, with one aligned block for each function.
unsafe extern "C" {
    safe static paxosctl_sim_vdso: [u8; FUNCTIONS.len() * FUNCTION_BYTES];
}

/// The layout of the kernel's vDSO, which is the same in all processes.
pub struct Vdso {
    own_base: u64,
    /// The offset of each of [`FUNCTIONS`], if this kernel has it.
    offsets: [Option<u64>; FUNCTIONS.len()],
}

/// The supervisor's view of a program's [`Page`].
pub struct Mapping(*mut libc::c_void);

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
        unsafe { libc::munmap(self.0, PAGE_SIZE as usize) };
    }
}

/// `mov eax, value`, and three more bytes of code.
fn load_eax(value: u32, [x, y, z]: [u8; 3]) -> [u8; 8] {
    let [a, b, c, d] = value.to_le_bytes();
    [REDIRECTION_OPCODE, a, b, c, d, x, y, z]
}
const SYSCALL_AND_RETURN: [u8; 3] = [0x0f, 0x05, 0xc3];
const JUMP_TO_RAX: [u8; 3] = [0xff, 0xe0, 0xcc];

impl Vdso {
    pub fn own() -> io::Result<Vdso> {
        // SAFETY: the names are C strings, and the library is already loaded.
        unsafe {
            let own_base = libc::getauxval(libc::AT_SYSINFO_EHDR);
            let library = libc::dlopen(
                c"linux-vdso.so.1".as_ptr(),
                libc::RTLD_LAZY | libc::RTLD_NOLOAD,
            );
            if library.is_null() {
                return Err(io::Error::other("the kernel has no vDSO"));
            }
            let offsets = FUNCTIONS.map(|(name, _)| {
                (libc::dlsym(library, name.as_ptr()) as u64).checked_sub(own_base)
            });
            Ok(Vdso { own_base, offsets })
        }
    }

    /// The addresses of a program's functions that read a clock.
    pub fn clock_functions(&self, start: &Start) -> nix::Result<[Option<u64>; 3]> {
        let base = start.value(libc::AT_SYSINFO_EHDR)?;
        Ok(std::array::from_fn(|index| {
            self.offsets[index].map(|offset| base + offset)
        }))
    }

    /// Maps a new page into a program that has not run yet, and redirects its vDSO there.
    pub fn replace(&self, start: &Start, descriptors: &Descriptors) -> io::Result<Mapping> {
        let (tid, registers) = (start.tid, start.tid.registers());
        let base = start.value(libc::AT_SYSINFO_EHDR)?;
        let spare = base + self.offsets[0].ok_or(Errno::ENOEXEC)?;
        tid.patch(spare, load_eax(0, SYSCALL_AND_RETURN))?;
        let mut frame = Frame::at_exit(tid, spare + 5);
        // The operand of that `mov` serves as an empty name.
        let fd = frame.execute(Sysno::memfd_create, &[spare + 1, 0])?;
        let file = File::from(descriptors.duplicate(fd as i32)?);
        file.set_len(MAPPING_BYTES)?;
        file.write_all_at(&paxosctl_sim_vdso, CODE - ADDRESS)?;
        file.write_all_at(&SYSCALL_AND_RETURN, SYSCALL_INSTRUCTION - ADDRESS)?;
        file.write_all_at(&[INT3], SENTINEL - ADDRESS)?;
        let (data, flags) = (
            libc::PROT_READ | libc::PROT_WRITE,
            libc::MAP_SHARED | libc::MAP_FIXED_NOREPLACE,
        );
        frame.execute(
            Sysno::mmap,
            &[
                ADDRESS,
                MAPPING_BYTES,
                (data | libc::PROT_EXEC) as u64,
                flags as u64,
                fd,
                0,
            ],
        )?;
        frame.execute(Sysno::close, &[fd])?;
        tid.set_registers(&registers);
        for (offset, target) in self
            .offsets
            .iter()
            .zip((CODE as u32..).step_by(FUNCTION_BYTES))
        {
            offset.map_or(Ok(()), |offset| {
                tid.patch(base + offset, load_eax(target, JUMP_TO_RAX))
            })?;
        }
        // SAFETY: the kernel chooses a free address.
        let page = unsafe {
            libc::mmap(
                std::ptr::null_mut(),
                PAGE_SIZE as usize,
                data,
                libc::MAP_SHARED,
                file.as_raw_fd(),
                0,
            )
        };
        Ok(Mapping(Errno::result(page)?))
    }
}

/// A program before its first instruction.
pub struct Start {
    tid: Tid,
    /// The types in the auxiliary vector, each with the address of its value.
    entries: Vec<(u64, u64)>,
}

impl Start {
    /// Completes the `execve` of a thread that is stopped inside it.
    pub fn read(tid: Tid) -> io::Result<Start> {
        const USER_CODE_64: u64 = 0x33;
        tid.run_to_boundary();
        let registers = tid.registers();
        if registers.cs != USER_CODE_64 {
            return Err(io::Error::other("it is a 32-bit program"));
        }
        // The stack holds argc, the arguments and the environment, each list ending with a null pointer.
        let mut at = registers.rsp + 8 * (tid.read::<u64>(registers.rsp)? + 2);
        while tid.read::<u64>(at)? != 0 {
            at += 8;
        }
        let vector = fs::read(format!("/proc/{}/auxv", tid.0))?;
        let types = vector.chunks(16).map(|entry| u64::from(entry[0]));
        Ok(Start {
            tid,
            entries: types.zip((at + 16..).step_by(16)).collect(),
        })
    }

    fn address(&self, kind: u64) -> nix::Result<u64> {
        let entry = self.entries.iter().find(|entry| entry.0 == kind);
        entry.map(|entry| entry.1).ok_or(Errno::ENOEXEC)
    }

    pub fn value(&self, kind: u64) -> nix::Result<u64> {
        self.tid.read(self.address(kind)?)
    }

    pub fn set(&self, kind: u64, value: u64) -> nix::Result<()> {
        self.tid.write(self.address(kind)?, value)
    }
}

/// Makes `RDTSC` fault in this process and its descendants. If the supervisor were exempt, each hand-over would write a
/// control register, which is slow in a virtual machine. Its own vDSO makes system calls from now on.
pub fn trap_timestamp_counter() -> io::Result<()> {
    let (vdso, memory) = (
        Vdso::own()?,
        File::options().write(true).open("/proc/self/mem")?,
    );
    for (offset, (_, call)) in vdso.offsets.into_iter().zip(FUNCTIONS).take(2) {
        let address = vdso.own_base + offset.ok_or(Errno::ENOEXEC)?;
        memory.write_all_at(&load_eax(call as u32, SYSCALL_AND_RETURN), address)?;
    }
    // SAFETY: the call takes no pointers.
    Ok(Errno::result(unsafe { libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_SIGSEGV) }).map(drop)?)
}
