//! The released Rust API of paxosctl's harness: plans, schedules, the run loop, histories, checks and reports.
//!
//! This crate is a frozen facade over `paxosctl-engine`, which is internal and changes freely. A type that the engine
//! has kept is re-exported. Any other type is a copy of the released one, and functions convert it on each call.

mod aliases;
pub mod bench;
pub mod chat;
pub mod check;
pub mod checker;
pub mod explore;
pub mod external;
pub mod fault;
pub mod history;
#[doc(hidden)]
pub mod internal;
pub mod name;
pub mod passwords;
pub mod plan;
mod renamed_methods;
pub mod report;
pub mod run;
pub mod schedule;
pub mod shrink;
pub mod system;
pub mod under_test;
pub mod wilson;
pub mod workload;

pub use paxosctl_engine::fnv;

#[doc(hidden)]
pub use crate::aliases::root::*;
