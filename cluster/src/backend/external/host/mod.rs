//! An isolated host, and the commands that run in it.

mod exec;
mod sandbox;
mod transcript;

pub use exec::{Exec, ExecResult};
pub use sandbox::{CommandHandle, SMALL_CLUSTER, Sandbox};
pub use transcript::Transcript;
