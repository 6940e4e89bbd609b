//! Classifies x86-64 instructions.

use iced_x86::{Decoder, DecoderOptions, Mnemonic, OpKind, Register};

use super::{HLT, INT3, Opcode};
use crate::abi::arch::{Instruction, Kind, Target};

/// Go's stack check has at most this many instructions, and compares with this field of the goroutine.
const STACK_CHECK_LENGTH: usize = 6;
const STACK_GUARD: u64 = 0x10;

fn decode(code: &[u8], address: u64) -> impl Iterator<Item = iced_x86::Instruction> {
    Decoder::with_ip(64, code, address, DecoderOptions::NONE).into_iter()
}

fn kind(instruction: &iced_x86::Instruction) -> Kind {
    let target = || match instruction.near_branch_target() {
        _ if instruction.is_ip_rel_memory_operand() => {
            Target::Slot(instruction.ip_rel_memory_address())
        }
        0 => Target::Unknown,
        address => Target::Address(address),
    };
    match instruction.mnemonic() {
        Mnemonic::INVALID => Kind::Invalid,
        Mnemonic::Call => Kind::Call(target()),
        Mnemonic::Jmp => Kind::Jump(target()),
        Mnemonic::Rdrand | Mnemonic::Rdseed => Kind::Random,
        Mnemonic::Xchg if instruction.op0_kind() == OpKind::Memory => {
            Kind::Atomic { synchronizes: true }
        }
        mnemonic if instruction.has_lock_prefix() => Kind::Atomic {
            synchronizes: !matches!(mnemonic, Mnemonic::Inc | Mnemonic::Dec),
        },
        _ => Kind::Other,
    }
}

/// Decodes the code that lies at `address`.
pub fn instructions(code: &[u8], address: u64) -> impl Iterator<Item = Instruction> {
    decode(code, address).map(|instruction| Instruction {
        address: instruction.ip(),
        kind: kind(&instruction),
        references: [
            instruction.near_branch_target(),
            instruction.memory_displacement64(),
            instruction.immediate32().into(),
        ],
    })
}

/// The address after the stack check with which a Go function begins, if it has one.
pub fn after_stack_check(code: &[u8], address: u64) -> Option<u64> {
    let mut first = decode(code, address)
        .take(STACK_CHECK_LENGTH)
        .take_while(|instruction| {
            !matches!(
                instruction.mnemonic(),
                Mnemonic::Push | Mnemonic::Test | Mnemonic::Ret | Mnemonic::Jmp
            )
        });
    let comparison = first.find(|instruction| instruction.mnemonic() == Mnemonic::Cmp)?;
    let branch = first.next()?;
    let is_check = comparison.memory_displacement64() == STACK_GUARD
        && matches!(comparison.memory_base(), Register::R14 | Register::RCX)
        && branch.mnemonic() == Mnemonic::Jbe;
    is_check.then(|| branch.next_ip())
}

/// The start of an instruction, unless it is a breakpoint, a system call, or one that the supervisor replaces.
pub fn opcode(code: &[u8]) -> Option<Opcode> {
    match code {
        [] | [INT3, ..] | [0x0f, 0x05, ..] | [0x0f, 0xc7, 0xf0..=0xff, ..] => None,
        [first, ..] => Some([*first]),
    }
}

/// The offsets of the bytes that look like the opcode of `RDRAND` or `RDSEED`. They may be data, or part of another instruction.
pub fn random_candidates(bytes: &[u8]) -> impl Iterator<Item = usize> {
    memchr::memmem::find_iter(bytes, &[0x0f, 0xc7])
        .filter(|at| bytes.get(at + 2).is_some_and(|operand| *operand >= 0xf0))
}

/// The replacement for the start of such an opcode. It faults, and [`super::emulate`] recognizes it.
pub fn trap_for_random(_: Opcode) -> Opcode {
    [HLT]
}
