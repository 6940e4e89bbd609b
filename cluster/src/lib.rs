//! The paxosctl command line, and the backends that run clusters of real processes.
//!
//! The program is the private module `program`. All public paths but [`main`] belong to the facade in `compat`.

mod compat;
// With `path`, the submodules are the files of this folder.
#[path = "program.rs"]
mod program;

pub use compat::*;
pub use program::main;
