//! The engine of paxosctl: plans, schedules, the run loop, history, checks and reports.
//!
//! **This crate is internal and offers no API.** Any item may change in any release, and dependents must pin its exact
//! version.
//!
//! Nothing here knows whether the cluster under test runs as processes or in simulation: it is reached through
//! [`under_test::Backend`] alone.

pub mod bench;
pub mod chat;
pub mod check;
pub mod crash_report;
pub mod external;
pub mod fail_fast;
pub mod fault;
pub mod input_files;
pub mod load_calls;
pub mod name;
pub mod passwords;
pub mod plan;
pub mod report;
mod rss;
pub mod run;
pub mod saved;
pub mod schedule;
pub mod system;
pub mod under_test;
pub mod units;
pub mod wilson;
pub mod workload;

pub use paxosctl_faults::fnv;
