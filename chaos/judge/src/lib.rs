#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

mod clip;
mod compact_sort;
mod failure_class;
mod format;
mod int_map;
pub mod interner;
pub mod linearizability;
pub mod parallel;
pub mod txn;
pub mod workloads;

pub use compact_sort::OrderBy;
pub use int_map::IntMap;
