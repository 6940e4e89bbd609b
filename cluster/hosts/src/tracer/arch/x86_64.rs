//! x86-64.

use std::slice;

use nix::libc::{self, c_int, c_long, user_regs_struct};

use super::Abi;
use crate::tracer::procfs::Proc;
use crate::tracer::ptrace::{Stop, Thread};
use crate::tracer::seccomp::Syscall;
use crate::tracer::time_page::CODE_AT;
use crate::tracer::tracees::{ERESTARTNOHAND, ERESTARTNOINTR};

/// The kernel-internal result of an aborted call that restarts if the handler has `SA_RESTART`.
const ERESTARTSYS: i64 = 512;

pub const ABI: Abi = Abi {
    audit_arch: Some(0xc000_003e),
    syscall: &[0x0f, 0x05],
    alignment: 1,
    vdso_prefix: "__vdso_",
    vdso_functions: &["clock_gettime", "gettimeofday", "time"],
    time_calls: &[libc::SYS_gettimeofday, libc::SYS_time],
    epoll_waits: &[libc::SYS_epoll_wait, libc::SYS_epoll_pwait],
    path_chowns: &[libc::SYS_chown, libc::SYS_lchown],
};

// Replacements for the vDSO's time functions. The code lies CODE_AT bytes after the data in the time page, wherever
// that is mapped, and calls only the kernel's own `clock_gettime`, which it is given in rdx.
std::arch::global_asm!(
    ".pushsection .rodata.paxosctl_clock, \"a\", @progbits",
    ".balign 16",
    ".globl paxosctl_clock_code, paxosctl_clock_gettimeofday, paxosctl_clock_time",
    ".globl paxosctl_clock_end",
    ".hidden paxosctl_clock_code, paxosctl_clock_gettimeofday, paxosctl_clock_time",
    ".hidden paxosctl_clock_end",
    // clock_gettime(edi: clock ID, rsi: result)
    "paxosctl_clock_code:",
    ".Lclock_gettime:",
    "lea r8, [rip + .Lclock_gettime - {at}]",
    // A rate of 0 means the machine's clock.
    "cmp qword ptr [r8 + 24], 0",
    "je 1f",
    "cmp edi, {realtime}",
    "je 2f",
    "cmp edi, {coarse}",
    "je 2f",
    "cmp edi, {tai}",
    "je 2f",
    "1: jmp rdx",
    "2: push rbx",
    "push r12",
    "push r13",
    "sub rsp, 16",
    "mov ebx, edi",
    "mov r12, rsi",
    "mov r13, r8",
    "mov edi, {monotonic}",
    "mov eax, {monotonic_coarse}",
    "cmp ebx, {coarse}",
    "cmove edi, eax",
    "mov rsi, rsp",
    "call rdx",
    "test eax, eax",
    "jnz 7f",
    "imul r9, qword ptr [rsp], 1000000000",
    "add r9, qword ptr [rsp + 8]",
    // wall + (now - since) * rate, under the seqlock
    "3: mov ecx, dword ptr [r13]",
    "test cl, 1",
    "jnz 4f",
    "mov rax, r9",
    "sub rax, qword ptr [r13 + 8]",
    "imul qword ptr [r13 + 24]",
    "shrd rax, rdx, 32",
    "add rax, qword ptr [r13 + 16]",
    "cmp ecx, dword ptr [r13]",
    "je 5f",
    "4: pause",
    "jmp 3b",
    "5: cmp ebx, {tai}",
    "jne 6f",
    "add rax, qword ptr [r13 + 32]",
    "6: xor edx, edx",
    "mov ecx, 1000000000",
    "div rcx",
    "mov qword ptr [r12], rax",
    "mov qword ptr [r12 + 8], rdx",
    "xor eax, eax",
    "7: add rsp, 16",
    "pop r13",
    "pop r12",
    "pop rbx",
    "ret",
    // gettimeofday(rdi: result, rsi: time zone)
    "paxosctl_clock_gettimeofday:",
    "push rbx",
    "push r12",
    "sub rsp, 24",
    "mov rbx, rdi",
    "mov r12, rsi",
    "test rdi, rdi",
    "jz 1f",
    "mov edi, {realtime}",
    "mov rsi, rsp",
    "call .Lclock_gettime",
    "mov rax, qword ptr [rsp]",
    "mov qword ptr [rbx], rax",
    "mov rax, qword ptr [rsp + 8]",
    "xor edx, edx",
    "mov ecx, 1000",
    "div rcx",
    "mov qword ptr [rbx + 8], rax",
    "1: test r12, r12",
    "jz 2f",
    "mov qword ptr [r12], 0",
    "2: xor eax, eax",
    "add rsp, 24",
    "pop r12",
    "pop rbx",
    "ret",
    // time(rdi: result)
    "paxosctl_clock_time:",
    "push rbx",
    "sub rsp, 16",
    "mov rbx, rdi",
    "mov edi, {coarse}",
    "mov rsi, rsp",
    "call .Lclock_gettime",
    "mov rax, qword ptr [rsp]",
    "test rbx, rbx",
    "jz 1f",
    "mov qword ptr [rbx], rax",
    "1: add rsp, 16",
    "pop rbx",
    "ret",
    "paxosctl_clock_end:",
    ".popsection",
    at = const CODE_AT,
    realtime = const libc::CLOCK_REALTIME,
    coarse = const libc::CLOCK_REALTIME_COARSE,
    tai = const libc::CLOCK_TAI,
    monotonic = const libc::CLOCK_MONOTONIC,
    monotonic_coarse = const libc::CLOCK_MONOTONIC_COARSE,
);

unsafe extern "C" {
    #[link_name = "paxosctl_clock_code"]
    static CODE: u8;
    #[link_name = "paxosctl_clock_gettimeofday"]
    static GETTIMEOFDAY: u8;
    #[link_name = "paxosctl_clock_time"]
    static TIME: u8;
    #[link_name = "paxosctl_clock_end"]
    static END: u8;
}

/// The machine code to copy to [`CODE_AT`].
pub fn code() -> &'static [u8] {
    // SAFETY: the code lies between these two symbols.
    unsafe { slice::from_raw_parts(&raw const CODE, code_offset(&raw const END) as usize) }
}

/// Offset of a symbol from the start of the code.
fn code_offset(part: *const u8) -> u64 {
    (part.addr() - (&raw const CODE).addr()) as u64
}

/// The offset in [`code`] of each of [`Abi::vdso_functions`].
pub fn function_offsets() -> [u64; 3] {
    [&raw const CODE, &raw const GETTIMEOFDAY, &raw const TIME].map(code_offset)
}

/// Code that jumps to the address in the word 24 bytes after its start. As a third argument, it passes the kernel's
/// `clock_gettime`, which lies `own` bytes after its start.
pub fn trampoline(own: i32) -> Vec<u8> {
    // endbr64; lea rdx, [rip + own - 11]; jmp [rip + 7]
    let load = [0xf3, 0x0f, 0x1e, 0xfa, 0x48, 0x8d, 0x15];
    [
        &load[..],
        &(own - 11).to_le_bytes(),
        &[0xff, 0x25, 0x07, 0, 0, 0],
    ]
    .concat()
}

/// The registers of a stopped thread.
#[derive(Clone, Copy)]
pub struct Registers(user_regs_struct);

impl Registers {
    /// Fails with `ENOEXEC` for a 32-bit program.
    pub fn of(thread: Thread) -> nix::Result<Registers> {
        // SAFETY: all fields are integers.
        unsafe { thread.register_set(libc::NT_PRSTATUS) }.map(Registers)
    }

    pub fn store(&self, thread: Thread) -> nix::Result<()> {
        thread.set_register_set(libc::NT_PRSTATUS, &self.0)
    }

    /// The system call that the thread is entering.
    pub fn syscall(mut self) -> Syscall {
        Syscall {
            number: self.0.orig_rax as c_long,
            args: [0, 1, 2, 3, 4, 5].map(|index| *self.argument(index)),
        }
    }

    pub fn argument(&mut self, index: usize) -> &mut u64 {
        match index {
            0 => &mut self.0.rdi,
            1 => &mut self.0.rsi,
            2 => &mut self.0.rdx,
            3 => &mut self.0.r10,
            4 => &mut self.0.r8,
            _ => &mut self.0.r9,
        }
    }

    /// The result at the exit of a call. It may share a register with the first argument.
    pub fn result(&mut self) -> &mut u64 {
        &mut self.0.rax
    }

    pub fn stack_pointer(&self) -> u64 {
        self.0.rsp
    }

    /// The registers with which a thread that is leaving a call makes another, by the instruction at this address.
    pub fn calling(mut self, instruction: u64, number: c_long) -> Registers {
        (self.0.rip, self.0.rax) = (instruction, number as u64);
        self
    }
}

/// A restart that takes several stops. x86-64 needs none.
pub enum Restart {}

impl Restart {
    /// Lets a call restart that was aborted only because it is intercepted, or because its thread is traced. The thread has
    /// stopped for a signal, or with the signal 0 for an interruption. The latter takes no further stop.
    pub fn begin(_: &Proc, thread: Thread, _: c_int) -> Option<Restart> {
        let mut registers = Registers::of(thread).ok()?;
        let call = registers.syscall();
        let code = match (registers.0.rax as i64).wrapping_neg() {
            ERESTARTSYS if call.is_uninterruptible() => ERESTARTNOINTR,
            error if error == i64::from(libc::EINTR) && call.waits_forever() => ERESTARTNOHAND,
            _ => return None,
        };
        registers.0.rax = -code as u64;
        // This fails only if the thread was killed.
        let _ = registers.store(thread);
        None
    }

    /// Handles the thread's next stop. `None` ends the restart.
    pub fn advance(self, _: Thread, _: Stop) -> Option<Restart> {
        match self {}
    }
}
