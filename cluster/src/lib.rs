//! The paxosctl command line, and the backends that run clusters of real processes.

mod compat;
// With `path`, the submodules are the files of this folder.
#[path = "program.rs"]
mod program;

pub use compat::{cli, commands};
pub use program::*;
