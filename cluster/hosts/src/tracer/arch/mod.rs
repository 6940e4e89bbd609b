//! Everything that depends on the processor architecture. The list below is the whole interface, and `x86_64` documents it.

use nix::libc::c_long;

#[cfg_attr(target_arch = "x86_64", path = "x86_64.rs")]
#[cfg_attr(target_arch = "aarch64", path = "aarch64.rs")]
#[cfg_attr(
    not(any(target_arch = "x86_64", target_arch = "aarch64")),
    path = "unsupported.rs"
)]
mod target;

pub use target::ABI;
pub(super) use target::{Registers, Restart, code, function_offsets, trampoline};

/// The constants of an architecture.
pub struct Abi {
    /// `AUDIT_ARCH_*`, for seccomp filters. `None` if the architecture is not supported.
    pub audit_arch: Option<u32>,
    /// The instruction that makes a system call, and the alignment of instructions.
    pub syscall: &'static [u8],
    pub alignment: usize,
    /// The prefix of the vDSO's symbols, and the functions that are replaced.
    pub vdso_prefix: &'static str,
    pub vdso_functions: &'static [&'static str],
    /// The calls that read the time, apart from `clock_gettime`.
    pub time_calls: &'static [c_long],
    /// The variants of `epoll_wait` whose fourth argument is a timeout in milliseconds.
    pub epoll_waits: &'static [c_long],
    /// The variants of `chown` that take only a path.
    pub path_chowns: &'static [c_long],
}
