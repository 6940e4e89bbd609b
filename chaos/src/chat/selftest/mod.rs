//! Self-test of the harness by mutation testing. Bugs known from real systems are planted one at a time in a simulated
//! cluster, and plans that trigger them run until a check fails. The same plans run equally often without a bug, when
//! no check may fail.
//!
//! `catalogue` maps bugs to plans, and `seed_search` runs them.

mod catalogue;
mod seed_search;

pub use catalogue::{PLANS, Trial, plan, trials};
pub use seed_search::{
    Detection, SeedSearch, failure_reasons, false_alarms, hunt, search_seeds_with,
};
