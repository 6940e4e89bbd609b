//! An architecture that cannot simulate. [`crate::platform::obstacle`] says so before any of these functions is called.

use std::{io, iter};

use super::{Abi, FrameRegisters, Instruction};
use crate::abi::tracee::{Frame, Stop, Tid};

pub type Opcode = [u8; 1];

pub const ABI: Abi = Abi {
    min_kernel: None,
    audit_arch: 0,
    page_address: 0,
    syscall: &[],
    breakpoint: [0],
    breakpoint_advance: 0,
    breakpoint_code: 0,
    random_bytes: 1,
    has_aligned_instructions: false,
    plt_instructions: 0,
    dwarf_registers: [0; 3],
    vdso_version: "",
    vdso_functions: &[],
    capabilities: [0; 2],
    model_fields: &[],
    features_field: "",
    features: "",
};

#[derive(Clone, Copy)]
pub struct Registers(u64);

#[rustfmt::skip]
impl Registers {
    pub fn read(_: Tid) -> nix::Result<Registers> { Err(nix::Error::ENOSYS) }
    pub fn write(&self, _: Tid) {}
    pub fn frame(&self) -> FrameRegisters { unreachable!("no registers can be read") }
    pub fn set_pc(&mut self, _: u64) {}
    pub fn set_sp(&mut self, _: u64) {}
    pub fn call(&self) -> i64 { 0 }
    pub fn set_call(&mut self, _: i64) {}
    pub fn argument(&mut self, _: usize) -> &mut u64 { &mut self.0 }
    pub fn result(&mut self) -> &mut u64 { &mut self.0 }
    pub fn rewound(self) -> Registers { self }
}

pub use functions::*;

#[rustfmt::skip]
mod functions {
    use super::*;

    pub fn cpu_info(_: u64, _: u64, _: &str) -> String { String::new() }
    pub fn repeat_interrupted_call(_: Tid, _: Registers) {}
    pub fn state_checksum(_: Tid) -> nix::Result<u32> { Err(nix::Error::ENOSYS) }
    pub fn can_step(_: Tid) -> bool { false }
    pub fn step(tid: Tid) -> Stop { tid.single_step(0) }
    pub fn emulate(_: Tid, _: u64, _: impl FnOnce(usize) -> Vec<u8>) -> bool { false }
    pub fn prepare_supervisor() -> io::Result<()> { Err(io::ErrorKind::Unsupported.into()) }
    pub fn prepare_subject(_: &mut Frame) -> nix::Result<()> { Err(nix::Error::ENOSYS) }
    pub fn vdso_code() -> &'static [u8] { &[] }
    pub fn instructions(_: &[u8], _: u64) -> impl Iterator<Item = Instruction> { iter::empty() }
    pub fn after_stack_check(_: &[u8], _: u64) -> Option<u64> { None }
    pub fn opcode(_: &[u8]) -> Option<Opcode> { None }
    pub fn random_candidates(_: &[u8]) -> impl Iterator<Item = usize> { iter::empty() }
    pub fn trap_for_random(opcode: Opcode) -> Opcode { opcode }
}
