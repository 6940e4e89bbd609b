//! An architecture without a tracer. Hosts refuse clocks and breakable disks there, so none of these functions is called.

use nix::errno::Errno;
use nix::libc::c_int;

use super::Abi;
use crate::tracer::procfs::Proc;
use crate::tracer::ptrace::{Stop, Thread};
use crate::tracer::seccomp::Syscall;

pub const ABI: Abi = Abi {
    audit_arch: None,
    syscall: &[],
    alignment: 1,
    vdso_prefix: "",
    vdso_functions: &[],
    time_calls: &[],
    epoll_waits: &[],
    path_chowns: &[],
};

pub fn code() -> &'static [u8] {
    &[]
}

pub fn function_offsets() -> [u64; 0] {
    []
}

pub fn trampoline(_: i32) -> Vec<u8> {
    Vec::new()
}

#[derive(Clone, Copy)]
pub enum Registers {}

#[rustfmt::skip]
impl Registers {
    pub fn of(_: Thread) -> nix::Result<Registers> { Err(Errno::ENOSYS) }
    pub fn store(&self, _: Thread) -> nix::Result<()> { match *self {} }
    pub fn syscall(self) -> Syscall { match self {} }
    pub fn argument(&mut self, _: usize) -> &mut u64 { match *self {} }
    pub fn result(&mut self) -> &mut u64 { match *self {} }
    pub fn stack_pointer(&self) -> u64 { match *self {} }
    pub fn calling(self, _: u64, _: i64) -> Registers { match self {} }
}

pub enum Restart {}

#[rustfmt::skip]
impl Restart {
    pub fn begin(_: &Proc, _: Thread, _: c_int) -> Option<Restart> { None }
    pub fn advance(self, _: Thread, _: Stop) -> Option<Restart> { match self {} }
}
