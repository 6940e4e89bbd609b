#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

mod clip;
pub mod linear;
mod numbers;
pub mod operations;
pub mod parallel;
mod sorting;
pub mod txn;
pub mod values;

pub use numbers::ByNumber;
pub use sorting::OrderBy;
