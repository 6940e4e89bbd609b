//! Runs unmodified Linux programs deterministically, in virtual time. **Internal to paxosctl: this is not an API.**
//!
//! A *supervisor* traces every thread of a process tree, and lets one run at a time. It emulates waiting, clocks,
//! randomness and IP sockets. Files, pipes, epoll sets, namespaces and signal queues stay in the kernel, where they are
//! deterministic under serial access.
//!
//! The first process of the tree is the *harness*, which cooperates through [`guest`]. The programs that it starts are
//! *subjects*. Only subjects are preempted, are charged virtual time for their calls, and enter the digest. The harness
//! can therefore print progress or read the machine's mount table without changing the execution.

mod abi;
pub mod code;
mod filter;
pub mod guest;
mod kernel_files;
pub mod lineage;
pub mod mount_table;
mod placement;
pub mod platform;
pub mod preallocation;
pub mod stdio;
mod summary;
mod supervisor;
mod symbols;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::path::PathBuf;
use std::time::Duration;

pub use kernel_files::cover_sysctls;
pub use placement::{Placement, place};
pub use summary::{
    CHECKPOINT_INTERVAL, Gap, GapKind, Listing, StoppedProcess, Summary, Throttling, checksum,
    short_checksum,
};
pub use supervisor::Supervisor;
pub use symbols::with_inlined;

/// An empty tmpfs inside a simulation. Its inode numbers repeat, unlike those of a real disk.
pub const PRIVATE_DIR: &str = "/dev/shm";

/// Increases with each release whose emulation changes executions.
pub const EMULATION_VERSION: u32 = 8;

/// The parameters of one simulation.
#[derive(Debug, Default)]
pub struct Options {
    /// The arguments with which this program is executed again as the harness. It must call [`guest::run`] first.
    pub harness: Vec<OsString>,
    pub seed: u64,
    /// The wall clock at the start, since 1970.
    pub epoch: Duration,
    /// Receives one line for each intercepted system call.
    pub trace: Option<File>,
    /// The canonical path of the checkout under test. Programs see its files without what differs between two clones.
    pub project: Option<PathBuf>,
    /// The entries that the project's directories appear to have, by path.
    pub listings: BTreeMap<String, Listing>,
    /// Whether the harness may arm failpoints.
    pub has_failpoints: bool,
    pub coverage: Option<code::CoverageOptions>,
}
