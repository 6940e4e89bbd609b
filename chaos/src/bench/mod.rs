//! Benchmarks of the checkers on correct synthetic histories, which are read and checked like any other. Results are
//! returned as data for the caller to render.

pub(crate) mod claims;
mod linear;
pub(crate) mod store;
mod transactions;

pub use claims::{ClaimRun, claims, claims_with_progress};
pub use linear::{BENCH_SIZES, LinearizabilityRun, linear};
pub use transactions::{TransactionsRun, transactions};
