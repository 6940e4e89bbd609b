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

pub use monotonic::monotonic;
pub use server_id::ServerId;

/// Items that paxosctl's own crates share. **They are no part of the API.**
#[doc(hidden)]
pub mod internal {
    pub use crate::hold::Hold;
    pub use crate::host::disk_faults::{SyncHooks, disk_faults, fuse};
    pub use crate::host::server_fault::{AddressFault, IoFault, ServerFault, ServerRule};
    pub use crate::link::decide::LinkHolds;
    pub use crate::link::delay_queue::HoldQueue;
}
