//! `/proc` utilities: for monitoring the processes that [`Host::alive`](crate::Host::alive) returns, and for closing
//! inherited file descriptors.

mod inherited;
mod proc_stat;
mod unreaped;

pub use inherited::{close_inherited, open_files};
pub use proc_stat::{Identity, ProcStat};
pub(crate) use unreaped::count_unreaped;
pub use unreaped::unreaped_cpu_time;
