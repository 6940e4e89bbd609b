#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

mod born;
mod channel;
mod container;
mod disk;
mod enter;
mod host;
pub mod image;
mod init;
mod instance;
mod interface;
mod link;
mod network;
mod orders;
mod packet;
mod place;
pub mod process;
mod program;
mod prompt;
mod refused;
mod role;
mod segment;
mod subnet;
mod switch;
mod tracer;

pub use disk::{Choice, Disk, Files, Flipped, Lost, Missing, Recording, Replay, Spare};
pub use enter::{enter, enter_image};
pub use host::{Host, HostSpec, Program};
pub use instance::{Access, Instance, Mount, remove_all};
pub use link::{Count, LinkTraffic};
pub use network::Network;
pub use nix::{sys::signal::Signal, unistd::Pid};
pub use paxosctl_tables::link::{Distribution, LinkHits, Rule, Side, Table, TableError, What};
pub use paxosctl_tables::machine::{
    FilePattern, Keep, Machine, MachineRule, Place, Strike, Trouble,
};
pub use place::short_dir;
pub use refused::Refused;
pub use tracer::{ClockSet, ClockSetting};
