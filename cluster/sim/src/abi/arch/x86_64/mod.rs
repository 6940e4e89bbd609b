//! x86-64.

mod decode;
mod vdso;

use std::fs::File;
use std::io;
use std::mem::offset_of;
use std::os::unix::fs::FileExt;

use libc::{NT_PRFPREG, NT_PRSTATUS, user_fpregs_struct, user_regs_struct};
use nix::errno::Errno;

use super::{Abi, FrameRegisters};
use crate::abi::tracee::{Frame, NO_CALL, Plain, Stop, Tid};
pub use decode::{after_stack_check, instructions, opcode, random_candidates, trap_for_random};
pub use vdso::vdso_code;

/// The bytes that a breakpoint replaces.
pub type Opcode = [u8; 1];

const INT3: u8 = 0xcc;
const HLT: u8 = 0xf4;

pub const ABI: Abi = Abi {
    min_kernel: Some([5, 14]),
    audit_arch: 0xc000_003e,
    page_address: 0x9_0000,
    syscall: &[0x0f, 0x05],
    breakpoint: [INT3],
    breakpoint_advance: 1,
    breakpoint_code: libc::SI_KERNEL,
    random_bytes: 3,
    has_aligned_instructions: false,
    plt_instructions: 2,
    dwarf_registers: [7, 6, 16],
    vdso_version: "LINUX_2.6",
    vdso_functions: &[
        ("__vdso_clock_gettime", true),
        ("__vdso_gettimeofday", true),
        ("__vdso_time", true),
        ("__vdso_getcpu", false),
    ],
    // The features up to SSE2, and FSGSBASE. Programs find all others with `CPUID`.
    capabilities: [0x078b_fbff, 2],
    model_fields: &["model name"],
    features_field: "flags",
    features: "fpu tsc cx8 cmov clflush mmx fxsr sse sse2 syscall nx rdtscp lm pni pclmulqdq ssse3 fma cx16 sse4_1 sse4_2 movbe \
        popcnt aes xsave avx f16c rdrand lahf_lm abm bmi1 avx2 bmi2 erms avx512f avx512dq rdseed adx avx512cd sha_ni avx512bw avx512vl",
};

/// The entry of one core in `/proc/cpuinfo`.
pub fn cpu_info(core: u64, cores: u64, features: &str) -> String {
    format!(
        "processor\t: {core}\nvendor_id\t: unknown\ncpu family\t: 6\nmodel\t\t: 0\nmodel name\t: Virtual CPU\nstepping\t: 0\n\
         cpu MHz\t\t: 1000.000\ncache size\t: 1024 KB\nphysical id\t: 0\nsiblings\t: {cores}\ncore id\t\t: {core}\n\
         cpu cores\t: {cores}\napicid\t\t: {core}\nflags\t\t: {features}\nbogomips\t: 1000.00\nclflush size\t: 64\n\
         cache_alignment\t: 64\n\n"
    )
}

#[derive(Clone, Copy)]
pub struct Registers(user_regs_struct);

impl Plain for user_regs_struct {}

impl Registers {
    /// Fails with `ENOEXEC` for a 32-bit program.
    pub fn read(tid: Tid) -> nix::Result<Registers> {
        tid.register_set(NT_PRSTATUS).map(Registers)
    }

    pub fn write(&self, tid: Tid) {
        tid.set_register_set(NT_PRSTATUS, &self.0);
    }

    pub fn frame(&self) -> FrameRegisters {
        FrameRegisters {
            pc: self.0.rip,
            sp: self.0.rsp,
            fp: self.0.rbp,
            link: None,
        }
    }

    pub fn set_pc(&mut self, address: u64) {
        self.0.rip = address;
    }

    pub fn set_sp(&mut self, address: u64) {
        self.0.rsp = address;
    }

    /// The number of the system call that the thread is in, or [`NO_CALL`].
    pub fn call(&self) -> i64 {
        self.0.orig_rax as i64
    }

    pub fn set_call(&mut self, number: i64) {
        self.0.orig_rax = number as u64;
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

    /// The result of a call. It may share a register with the first argument.
    pub fn result(&mut self) -> &mut u64 {
        &mut self.0.rax
    }

    /// The registers with which a thread leaves its call, and makes it again.
    pub fn rewound(self) -> Registers {
        Registers(user_regs_struct {
            rip: self.0.rip - ABI.syscall.len() as u64,
            rax: self.0.orig_rax,
            orig_rax: NO_CALL as u64,
            ..self.0
        })
    }
}

/// At a signal-delivery stop, makes the thread repeat a call that has just failed with `EINTR`. The registers are those of its last
/// intercepted call.
pub fn repeat_interrupted_call(tid: Tid, _intercepted: Registers) {
    let registers = tid.registers();
    if registers.call() >= 0 && registers.0.rax as i64 == -i64::from(libc::EINTR) {
        registers.rewound().write(tid);
    }
}

/// A checksum of the general and the vector registers.
pub fn state_checksum(tid: Tid) -> nix::Result<u32> {
    let general: [u8; size_of::<user_regs_struct>()] = tid.register_set(NT_PRSTATUS)?;
    let vectors: [u8; size_of::<user_fpregs_struct>()] = tid.register_set(NT_PRFPREG)?;
    let xmm = &vectors[offset_of!(user_fpregs_struct, xmm_space)..][..256];
    Ok(crc32c::crc32c_append(crc32c::crc32c(&general), xmm))
}

/// Whether the next instruction neither enters the kernel nor reveals that it is being stepped through.
pub fn can_step(tid: Tid) -> bool {
    const PUSHF: u8 = 0x9c;
    let registers = tid.registers();
    registers.call() < 0
        && (tid.read::<[u8; 2]>(registers.0.rip))
            .is_ok_and(|code| !matches!(code, [0x0f, 0x05] | [PUSHF | INT3, _]))
}

/// Executes one instruction, or one atomic operation that consists of several.
pub fn step(tid: Tid) -> Stop {
    tid.single_step(0)
}

/// Executes the instruction at which a thread faulted, if it reads the `counter` or stands for one that returns `random` bytes.
pub fn emulate(tid: Tid, counter: u64, random: impl FnOnce(usize) -> Vec<u8>) -> bool {
    const CARRY: u64 = 1;
    const ARITHMETIC_FLAGS: u64 = 0x8d5;
    let Registers(mut all) = tid.registers();
    let Ok(code) = tid.read::<[u8; 5]>(all.rip) else {
        return false;
    };
    let is_short = code[0] == 0x66;
    let rex = Some(code[usize::from(is_short)])
        .filter(|byte| byte >> 4 == 4)
        .unwrap_or(0);
    let prefixes = usize::from(is_short) + usize::from(rex != 0);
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
            *target = random(bytes)
                .into_iter()
                .fold(kept, |value, byte| value << 8 | u64::from(byte));
            (all.rip, all.eflags) = (all.rip + 3, all.eflags & !ARITHMETIC_FLAGS | CARRY);
        }
        _ => return false,
    }
    all.rip += prefixes as u64;
    Registers(all).write(tid);
    true
}

/// Prepares the supervisor's process, before it starts the harness.
///
/// `RDTSC` faults from now on, here and in all descendants. If the supervisor were exempt, each hand-over would write a control
/// register, which is slow in a virtual machine. Its own vDSO therefore makes system calls.
pub fn prepare_supervisor() -> io::Result<()> {
    let memory = File::options().write(true).open("/proc/self/mem")?;
    for (name, call) in [
        (c"__vdso_clock_gettime", libc::SYS_clock_gettime),
        (c"__vdso_gettimeofday", libc::SYS_gettimeofday),
    ] {
        // SAFETY: the names are C strings, and the library is not loaded anew.
        let address = unsafe {
            let flags = libc::RTLD_LAZY | libc::RTLD_NOLOAD;
            let library = libc::dlopen(c"linux-vdso.so.1".as_ptr(), flags);
            (!library.is_null()).then(|| libc::dlsym(library, name.as_ptr()) as u64)
        };
        if let Some(address @ 1..) = address {
            // mov eax, call; syscall; ret
            memory.write_all_at(&[0xb8, call as u8, 0, 0, 0, 0x0f, 0x05, 0xc3], address)?;
        }
    }
    // SAFETY: the call takes no pointers.
    Ok(Errno::result(unsafe { libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_SIGSEGV) }).map(drop)?)
}

/// Prepares a subject, before its first instruction.
pub fn prepare_subject(_: &mut Frame) -> nix::Result<()> {
    Ok(())
}
