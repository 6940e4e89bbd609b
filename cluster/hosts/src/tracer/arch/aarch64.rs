//! aarch64. Before a signal-delivery stop, its kernel has already prepared the restart of an aborted call: the program counter is back
//! at the `SVC`, and x0 is the first argument again. The restart code is hidden, so the tracer cannot change it.

use std::slice;

use nix::libc::{self, c_int, c_long, user_regs_struct};

use super::Abi;
use crate::tracer::procfs::{Proc, field};
use crate::tracer::ptrace::{Stop, Thread};
use crate::tracer::seccomp::Syscall;
use crate::tracer::time_page::CODE_AT;

const SVC: [u8; 4] = 0xd400_0001_u32.to_le_bytes();
/// The register set that holds the number of the call in progress.
const NT_ARM_SYSTEM_CALL: c_int = 0x404;
const NO_CALL: c_int = -1;

pub const ABI: Abi = Abi {
    audit_arch: Some(0xc000_00b7),
    syscall: &SVC,
    alignment: 4,
    vdso_prefix: "__kernel_",
    vdso_functions: &["clock_gettime", "gettimeofday"],
    time_calls: &[libc::SYS_gettimeofday],
    epoll_waits: &[libc::SYS_epoll_pwait],
    path_chowns: &[],
};

// The code lies CODE_AT bytes after the data in the time page, and is given the kernel's own `clock_gettime` in x2.
std::arch::global_asm!(
    ".pushsection .rodata.paxosctl_clock, \"a\", @progbits",
    ".balign 16",
    ".globl paxosctl_clock_code, paxosctl_clock_gettimeofday, paxosctl_clock_end",
    ".hidden paxosctl_clock_code, paxosctl_clock_gettimeofday, paxosctl_clock_end",
    // clock_gettime(w0: clock ID, x1: result)
    "paxosctl_clock_code:",
    ".Lclock_gettime:",
    "adr x3, .Lclock_gettime - {at}",
    // A rate of 0 means the machine's clock.
    "ldr x4, [x3, #24]",
    "cbz x4, 1f",
    "cmp w0, #{realtime}",
    "b.eq 2f",
    "cmp w0, #{coarse}",
    "b.eq 2f",
    "cmp w0, #{tai}",
    "b.eq 2f",
    "1: mov x16, x2",
    "br x16",
    "2: stp x29, x30, [sp, #-64]!",
    "mov x29, sp",
    "stp x0, x1, [sp, #16]",
    "str x3, [sp, #32]",
    "cmp w0, #{coarse}",
    "mov w0, #{monotonic}",
    "mov w4, #{monotonic_coarse}",
    "csel w0, w4, w0, eq",
    "add x1, sp, #48",
    "blr x2",
    "cbnz w0, 7f",
    "movz x6, #1000000000 & 0xffff",
    "movk x6, #1000000000 >> 16, lsl #16",
    "ldp x4, x5, [sp, #48]",
    "madd x4, x4, x6, x5",
    "ldp x0, x1, [sp, #16]",
    "ldr x3, [sp, #32]",
    // wall + (now - since) * rate, under the seqlock
    "3: ldar w7, [x3]",
    "tbnz w7, #0, 4f",
    "ldp x8, x9, [x3, #8]",
    "ldp x10, x11, [x3, #24]",
    "dmb ishld",
    "ldr w12, [x3]",
    "cmp w7, w12",
    "b.eq 5f",
    "4: yield",
    "b 3b",
    "5: sub x8, x4, x8",
    "mul x12, x8, x10",
    "smulh x13, x8, x10",
    "extr x8, x13, x12, #32",
    "add x8, x8, x9",
    "cmp w0, #{tai}",
    "b.ne 6f",
    "add x8, x8, x11",
    "6: udiv x4, x8, x6",
    "msub x5, x4, x6, x8",
    "stp x4, x5, [x1]",
    "mov x0, #0",
    "7: ldp x29, x30, [sp], #64",
    "ret",
    // gettimeofday(x0: result, x1: time zone)
    "paxosctl_clock_gettimeofday:",
    "cbz x1, 1f",
    "str xzr, [x1]",
    "1: cbz x0, 2f",
    "stp x29, x30, [sp, #-48]!",
    "mov x29, sp",
    "str x0, [sp, #16]",
    "mov w0, #{realtime}",
    "add x1, sp, #32",
    "bl .Lclock_gettime",
    "ldr x1, [sp, #16]",
    "ldp x4, x5, [sp, #32]",
    "mov x6, #1000",
    "udiv x5, x5, x6",
    "stp x4, x5, [x1]",
    "ldp x29, x30, [sp], #48",
    "mov x0, #0",
    "2: ret",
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
    #[link_name = "paxosctl_clock_end"]
    static END: u8;
}

fn offset(symbol: *const u8) -> usize {
    symbol.addr() - (&raw const CODE).addr()
}

pub fn code() -> &'static [u8] {
    // SAFETY: the code lies between these two symbols.
    unsafe { slice::from_raw_parts(&raw const CODE, offset(&raw const END)) }
}

pub fn function_offsets() -> [u64; 2] {
    [0, offset(&raw const GETTIMEOFDAY) as u64]
}

/// `bti c; adr x2, own; ldr x16, target; br x16`
pub fn trampoline(own: i32) -> Vec<u8> {
    let words_to_own = ((own - 4) >> 2) as u32 & 0x7_ffff;
    let words: [u32; 4] = [
        0xd503_245f,
        0x1000_0002 | words_to_own << 5,
        0x5800_0090,
        0xd61f_0200,
    ];
    words.into_iter().flat_map(u32::to_le_bytes).collect()
}

#[derive(Clone, Copy)]
pub struct Registers(user_regs_struct);

impl Registers {
    pub fn of(thread: Thread) -> nix::Result<Registers> {
        // SAFETY: all fields are integers.
        unsafe { thread.register_set(libc::NT_PRSTATUS) }.map(Registers)
    }

    pub fn store(&self, thread: Thread) -> nix::Result<()> {
        thread.set_register_set(libc::NT_PRSTATUS, &self.0)
    }

    pub fn syscall(self) -> Syscall {
        Syscall {
            number: self.0.regs[8] as c_long,
            args: std::array::from_fn(|index| self.0.regs[index]),
        }
    }

    pub fn argument(&mut self, index: usize) -> &mut u64 {
        &mut self.0.regs[index]
    }

    pub fn result(&mut self) -> &mut u64 {
        &mut self.0.regs[0]
    }

    pub fn stack_pointer(&self) -> u64 {
        self.0.sp
    }

    pub fn calling(mut self, instruction: u64, number: c_long) -> Registers {
        (self.0.pc, self.0.regs[8]) = (instruction, number as u64);
        self
    }

    /// Puts the thread back at the `SVC` that it has just executed, outside any call.
    fn rewind(mut self, thread: Thread) -> nix::Result<()> {
        self.0.pc -= 4;
        self.store(thread)?;
        thread.set_register_set(NT_ARM_SYSTEM_CALL, &NO_CALL)
    }
}

fn is_svc(thread: Thread, address: u64) -> bool {
    let mut code = [0; 4];
    thread.read(address, &mut code).is_ok() && code == SVC
}

/// The signal is deferred until the kernel has forgotten the aborted call. It then arrives as if just before that call.
pub enum Restart {
    /// All signals are blocked until the thread enters the call again. This is its own mask.
    Masked(u64),
    /// That entry was cancelled, and its exit stop is yet to come.
    Cancelled,
    /// The signal comes next, unless another thread has taken it.
    Delivering,
}

impl Restart {
    pub fn begin(proc: &Proc, thread: Thread, signal: c_int) -> Option<Restart> {
        let mut registers = Registers::of(thread).ok()?;
        let (call, pc) = (registers.syscall(), registers.0.pc);
        if call.is_uninterruptible() && ![0, libc::SIGSTOP].contains(&signal) && is_svc(thread, pc)
        {
            // The kernel queues a signal again if the thread resumes with it blocked.
            return swap_mask(thread, u64::MAX).ok().map(Restart::Masked);
        }
        if *registers.result() as i64 == -i64::from(libc::EINTR)
            && call.waits_forever()
            && is_svc(thread, pc - 4)
            && !will_run_handler(proc, thread, signal)
        {
            *registers.argument(0) = first_argument(thread)?;
            registers.rewind(thread).ok()?;
        }
        None
    }

    pub fn advance(self, thread: Thread, stop: Stop) -> Option<Restart> {
        match (self, stop) {
            (Restart::Masked(mask), _) => {
                swap_mask(thread, mask).ok()?;
                if stop != Stop::Syscall {
                    return None;
                }
                Registers::of(thread).ok()?.rewind(thread).ok()?;
                Some(Restart::Cancelled)
            }
            (Restart::Cancelled, Stop::Syscall) => Some(Restart::Delivering),
            _ => None,
        }
    }
}

/// Whether `signal`, or another that is pending and not blocked, has a handler.
fn will_run_handler(proc: &Proc, thread: Thread, signal: c_int) -> bool {
    let status = proc
        .text(&format!("{}/status", thread.0))
        .unwrap_or_default();
    let set = |name| u64::from_str_radix(field(&status, name).unwrap_or_default(), 16).unwrap_or(0);
    let delivered = if signal == 0 { 0 } else { 1 << (signal - 1) };
    (delivered | (set("SigPnd") | set("ShdPnd")) & !set("SigBlk")) & set("SigCgt") != 0
}

/// The x0 with which a stopped thread made its last call. The kernel keeps it, but reports it only for a seccomp stop, which it
/// recognizes by the `si_code`. Marking the thread as inside the call would overwrite it, since Linux commit 88b839ce497c.
fn first_argument(thread: Thread) -> Option<u64> {
    const SI_CODE: usize = 2;
    /// The word of `struct ptrace_syscall_info` that holds the first argument.
    const FIRST_ARGUMENT: usize = 4;
    let access = |request, info: &mut [c_int; 32]| {
        let address = std::ptr::from_mut(info).expose_provenance();
        thread.request(request, 0, address).ok()
    };
    let (mut real, mut call) = ([0; 32], [0_u64; FIRST_ARGUMENT + 1]);
    access(libc::PTRACE_GETSIGINFO, &mut real)?;
    let mut seccomp = real;
    seccomp[SI_CODE] = libc::SIGTRAP | libc::PTRACE_EVENT_SECCOMP << 8;
    access(libc::PTRACE_SETSIGINFO, &mut seccomp)?;
    let (size, address) = (size_of_val(&call), (&raw mut call).expose_provenance());
    let _ = thread.request(libc::PTRACE_GET_SYSCALL_INFO, size, address);
    access(libc::PTRACE_SETSIGINFO, &mut real)?;
    (call[0] as u8 == libc::PTRACE_SYSCALL_INFO_SECCOMP).then_some(call[FIRST_ARGUMENT])
}

/// Sets the signal mask of a stopped thread, and returns the previous one.
fn swap_mask(thread: Thread, mask: u64) -> nix::Result<u64> {
    let mut previous = 0_u64;
    thread.request(
        libc::PTRACE_GETSIGMASK,
        8,
        (&raw mut previous).expose_provenance(),
    )?;
    thread.request(
        libc::PTRACE_SETSIGMASK,
        8,
        (&raw const mask).expose_provenance(),
    )?;
    Ok(previous)
}
