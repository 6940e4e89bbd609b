//! Everything that depends on the processor architecture. The list below is the whole interface, and `x86_64` documents it.

#[cfg_attr(target_arch = "x86_64", path = "x86_64/mod.rs")]
#[cfg_attr(target_arch = "aarch64", path = "aarch64/mod.rs")]
#[cfg_attr(
    not(any(target_arch = "x86_64", target_arch = "aarch64")),
    path = "unsupported.rs"
)]
mod target;

/// The decoder needs no ARM processor, so its tests run everywhere.
#[cfg(all(test, not(target_arch = "aarch64")))]
#[path = "aarch64/decode.rs"]
#[expect(dead_code)]
mod aarch64_decode;

pub use target::{
    ABI, Opcode, Registers, after_stack_check, can_step, cpu_info, emulate, instructions, opcode,
    prepare_subject, prepare_supervisor, random_candidates, repeat_interrupted_call,
    state_checksum, step, trap_for_random, vdso_code,
};

/// The constants of an architecture.
pub struct Abi {
    /// The oldest kernel that can simulate, or `None` if the architecture is not supported.
    pub min_kernel: Option<[u32; 2]>,
    /// `AUDIT_ARCH_*`. Its lower half is the ELF machine.
    pub audit_arch: u32,
    /// A multiple of 64 KiB at which no executable lies.
    pub page_address: u64,
    pub syscall: &'static [u8],
    pub breakpoint: Opcode,
    /// The distance from a breakpoint to the program counter at its stop.
    pub breakpoint_advance: u64,
    /// The `si_code` of a breakpoint's SIGTRAP.
    pub breakpoint_code: i32,
    /// The length of an instruction that returns a random number, without its prefixes.
    pub random_bytes: usize,
    /// Whether all instructions are aligned words. Other bytes of an executable section then hardly ever look like a given one.
    pub has_aligned_instructions: bool,
    /// The most instructions in an entry of the PLT.
    pub plt_instructions: usize,
    /// The DWARF numbers of the stack pointer, the frame pointer and the return address.
    pub dwarf_registers: [u16; 3],
    pub vdso_version: &'static str,
    /// The symbols of the blocks of [`vdso_code`], each with whether it reads a clock.
    pub vdso_functions: &'static [(&'static str, bool)],
    /// The bits of `AT_HWCAP` and `AT_HWCAP2` that programs see.
    pub capabilities: [u64; 2],
    /// The fields of `/proc/cpuinfo` that identify the model, and the field that lists the features.
    pub model_fields: &'static [&'static str],
    pub features_field: &'static str,
    /// The features that programs see there. All supported kernels know them by these names.
    pub features: &'static str,
}

pub struct Instruction {
    pub address: u64,
    pub kind: Kind,
    /// The addresses that it may refer to. Unused entries are 0.
    pub references: [u64; 3],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Call(Target),
    /// An unconditional jump.
    Jump(Target),
    /// An atomic operation. Those that do not synchronize mostly count references.
    Atomic {
        synchronizes: bool,
    },
    /// An instruction that returns a random number.
    Random,
    Invalid,
    Other,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    Address(u64),
    /// The address of a pointer to the target, as in the GOT.
    Slot(u64),
    Unknown,
}

/// The registers that unwinding needs.
#[derive(Debug, Clone, Copy)]
pub struct FrameRegisters {
    pub pc: u64,
    pub sp: u64,
    pub fp: u64,
    /// The link register. Only the innermost frame has one.
    pub link: Option<u64>,
}
