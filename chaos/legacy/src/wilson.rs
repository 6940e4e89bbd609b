//! Wilson score confidence interval for a rate measured in a few runs.

pub use paxosctl_engine::wilson::{rate, wilson};
