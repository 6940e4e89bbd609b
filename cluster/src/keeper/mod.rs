//! Keepers of clusters that stay.
//!
//! Hosts, and the switch between them, end with the process that made them. So whoever starts a system
//! that is to stay goes on as its keeper: the process of an `up` in the foreground, or one that goes on
//! [`apart`] from its command, as after `up -d` and `run --keep`. It serves other commands on a socket in the
//! cluster's directory, one JSON object a line, and only to its own user. All of the cluster ends with it, in
//! whatever way it ends.

mod apart;
mod connection;
mod questions;
mod serve;
mod socket;
mod watched;

pub use apart::{Stay, apart};
pub use connection::{Connection, killed};
pub use questions::{Answer, Request};
pub use serve::{Keeper, Kept};
pub use watched::Sight;
