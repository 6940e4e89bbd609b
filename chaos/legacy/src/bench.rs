//! Benchmarks of the checkers on correct synthetic histories, which are read and checked like any other.

pub use paxosctl_engine::bench::{
    BENCH_SIZES, ClaimRun, LinearizabilityRun, TransactionsRun, claims, linear, transactions,
};
