//! Definitions shared by otherwise independent paxosctl crates: rules for network faults ([`link`]) and for disk and
//! clock faults ([`host`]), and directory naming.
//!
//! Everything but [`monotonic()`] is deterministic.

#![warn(missing_docs)]

pub mod fnv;
mod hold;
pub mod host;
pub mod link;
mod monotonic;
pub mod name;
mod server_id;

pub use hold::Hold;
pub use monotonic::monotonic;
pub use server_id::ServerId;
