//! aarch64. Its `ptrace` differs from that of x86-64 in these ways:
//!
//! - x0 is both the first argument of a call and its result. The kernel keeps the argument for a restart, but in no register set.
//! - The number of the call in progress is a register set of its own, which the kernel clears before a signal-delivery stop.
//! - At the entry and the exit of a call, x7 reads as 0 or 1 and cannot be written. Registers that were read there must not be
//!   written at another kind of stop.
//! - Each single step clears the exclusive monitor, so a store-exclusive would never succeed.

mod decode;
mod vdso;

use std::io;

use libc::{NT_PRFPREG, NT_PRSTATUS, user_regs_struct};

use super::{Abi, FrameRegisters};
use crate::abi::sysno::Sysno;
use crate::abi::tracee::{Frame, NO_CALL, Plain, Stop, Tid};
use decode::{BRK, EXCLUSIVE_SEQUENCE, RANDOM_TRAP, SVC, bits};
pub use decode::{after_stack_check, instructions, opcode, random_candidates, trap_for_random};
pub use vdso::vdso_code;

pub type Opcode = [u8; 4];

const NT_ARM_SYSTEM_CALL: i32 = 0x404;
const NT_ARM_PAC_ENABLED_KEYS: i32 = 0x40a;
/// N, Z, C and V in `PSTATE`.
const CONDITION_FLAGS: u64 = 0xf << 28;

pub const ABI: Abi = Abi {
    // For `PR_SET_TSC`.
    min_kernel: Some([6, 12]),
    audit_arch: 0xc000_00b7,
    // Go's executables begin at 64 KiB, and the JVM's heap at 2 GiB.
    page_address: 0x7ff0_0000,
    syscall: &SVC.to_le_bytes(),
    breakpoint: BRK.to_le_bytes(),
    breakpoint_advance: 0,
    breakpoint_code: libc::TRAP_BRKPT,
    random_bytes: 4,
    has_aligned_instructions: true,
    plt_instructions: 6,
    dwarf_registers: [31, 29, 30],
    vdso_version: "LINUX_2.6.39",
    vdso_functions: &[
        ("__kernel_clock_gettime", true),
        ("__kernel_gettimeofday", true),
    ],
    // The features below, which Neoverse and Apple's cores share. Without `HWCAP_CPUID`, programs do not ask for the model.
    capabilities: [0x0011_97fb, 0],
    model_fields: &["CPU implementer", "CPU part"],
    features_field: "Features",
    features: "fp asimd aes pmull sha1 sha2 crc32 atomics fphp asimdhp asimdrdm lrcpc dcpop asimddp",
};

pub fn cpu_info(core: u64, _cores: u64, features: &str) -> String {
    format!(
        "processor\t: {core}\nBogoMIPS\t: 2000.00\nFeatures\t: {features}\nCPU implementer\t: 0x00\nCPU architecture: 8\n\
         CPU variant\t: 0x0\nCPU part\t: 0x000\nCPU revision\t: 0\n\n"
    )
}

#[derive(Clone, Copy)]
pub struct Registers {
    general: user_regs_struct,
    call: i32,
}

impl Plain for user_regs_struct {}

fn general(tid: Tid) -> nix::Result<user_regs_struct> {
    tid.register_set(NT_PRSTATUS)
}

impl Registers {
    pub fn read(tid: Tid) -> nix::Result<Registers> {
        Ok(Registers {
            general: general(tid)?,
            call: tid.register_set(NT_ARM_SYSTEM_CALL)?,
        })
    }

    pub fn write(&self, tid: Tid) {
        tid.set_register_set(NT_PRSTATUS, &self.general);
        tid.set_register_set(NT_ARM_SYSTEM_CALL, &self.call);
    }

    pub fn frame(&self) -> FrameRegisters {
        FrameRegisters {
            pc: self.general.pc,
            sp: self.general.sp,
            fp: self.general.regs[29],
            link: Some(self.general.regs[30]),
        }
    }

    pub fn set_pc(&mut self, address: u64) {
        self.general.pc = address;
    }

    pub fn set_sp(&mut self, address: u64) {
        self.general.sp = address;
    }

    pub fn call(&self) -> i64 {
        self.call.into()
    }

    pub fn set_call(&mut self, number: i64) {
        self.call = number as i32;
    }

    pub fn argument(&mut self, index: usize) -> &mut u64 {
        &mut self.general.regs[index]
    }

    pub fn result(&mut self) -> &mut u64 {
        &mut self.general.regs[0]
    }

    pub fn rewound(mut self) -> Registers {
        self.general.pc -= 4;
        self.general.regs[8] = self.call as u64;
        self.set_call(NO_CALL);
        self
    }
}

pub fn repeat_interrupted_call(tid: Tid, intercepted: Registers) {
    let general = tid.registers().general;
    // The result has replaced the first argument.
    if general.regs[0] as i64 == -i64::from(libc::EINTR)
        && (general.pc, general.regs[8]) == (intercepted.general.pc, intercepted.general.regs[8])
    {
        intercepted.rewound().write(tid);
    }
}

pub fn state_checksum(tid: Tid) -> nix::Result<u32> {
    let all = general(tid)?;
    let vectors: [u8; size_of::<libc::user_fpsimd_struct>()] = tid.register_set(NT_PRFPREG)?;
    let words = (all.regs.into_iter()).chain([all.sp, all.pc, all.pstate & CONDITION_FLAGS]);
    let append = |sum, word: u64| crc32c::crc32c_append(sum, &word.to_le_bytes());
    Ok(words.fold(crc32c::crc32c(&vectors[..32 * 16]), append))
}

pub fn can_step(tid: Tid) -> bool {
    let word = general(tid).and_then(|all| tid.read(all.pc));
    word.is_ok_and(|word| !decode::raises_exception(word))
}

pub fn step(tid: Tid) -> Stop {
    let pc = || tid.registers().general.pc;
    let start = pc();
    let code = tid.read::<[u8; 4 * EXCLUSIVE_SEQUENCE]>(start).ok();
    let length = code.and_then(|code| decode::exclusive_sequence(&code));
    let inside = start + 4..start + 4 * length.unwrap_or(1) as u64;
    let mut stop = step_once(tid);
    for _ in 0..EXCLUSIVE_SEQUENCE {
        if !matches!(stop, Stop::Trap | Stop::Signal(libc::SIGTRAP)) || !inside.contains(&pc()) {
            break;
        }
        stop = step_once(tid);
    }
    stop
}

fn step_once(tid: Tid) -> Stop {
    match emulate_store_exclusive(tid) {
        Some(()) => Stop::Signal(libc::SIGTRAP),
        None => tid.single_step(0),
    }
}

/// No other thread has run since the load, so the store may succeed.
fn emulate_store_exclusive(tid: Tid) -> Option<()> {
    let mut all = general(tid).ok()?;
    let word = (tid.read(all.pc).ok()).filter(|word| decode::is_store_exclusive(*word))?;
    // Register 31 is the stack pointer as a base, and otherwise zero.
    let register = |low| all.regs.get(bits(word, low, 5)).copied();
    let size = 1 << bits(word, 30, 2);
    let sources = [0, 10].map(|low| register(low).unwrap_or(0).to_le_bytes());
    let stored = sources[..1 + bits(word, 21, 1)].iter();
    let bytes = Vec::from_iter(stored.flat_map(|bytes| &bytes[..size]).copied());
    tid.write_all(register(5).unwrap_or(all.sp), &bytes).ok()?;
    finish_instruction(tid, &mut all, bits(word, 16, 5), 0);
    Some(())
}

/// Stores the result of an emulated instruction, and goes on to the next.
fn finish_instruction(tid: Tid, all: &mut user_regs_struct, destination: usize, value: u64) {
    if let Some(register) = all.regs.get_mut(destination) {
        *register = value;
    }
    all.pc += 4;
    tid.set_register_set(NT_PRSTATUS, all);
}

pub fn emulate(tid: Tid, counter: u64, random: impl FnOnce(usize) -> Vec<u8>) -> bool {
    const READ_CNTFRQ: u32 = 0xd53b_e000;
    const READ_CNTVCT: u32 = 0xd53b_e040;
    const READ_CNTVCTSS: u32 = 0xd53b_e0c0;
    let mut all = tid.registers().general;
    let word = tid.read::<u32>(all.pc).unwrap_or(0);
    let value = match word & !0x1f {
        READ_CNTFRQ => 1_000_000_000,
        READ_CNTVCT | READ_CNTVCTSS => counter,
        RANDOM_TRAP => {
            all.pstate &= !CONDITION_FLAGS;
            (random(8).into_iter()).fold(0, |value, byte| value << 8 | u64::from(byte))
        }
        _ => return false,
    };
    finish_instruction(tid, &mut all, bits(word, 0, 5), value);
    true
}

pub fn prepare_supervisor() -> io::Result<()> {
    Ok(())
}

/// Traps the counter, and disables pointer authentication, whose keys are random. `execve` resets both.
pub fn prepare_subject(frame: &mut Frame) -> nix::Result<()> {
    frame.tid.set_register_set(NT_ARM_PAC_ENABLED_KEYS, &0_u64);
    let trap = [libc::PR_SET_TSC as u64, libc::PR_TSC_SIGSEGV as u64];
    frame.execute(Sysno::prctl, &trap).map(drop)
}
