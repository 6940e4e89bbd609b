//! The binary interface to a traced program: its registers, the numbers of its calls, and the memory that it gets from the supervisor.

pub mod arch;
pub mod page;
pub mod sysno;
pub mod tracee;
pub mod vdso;
