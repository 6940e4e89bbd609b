//! Plans, schedules, the run loop, history, checks and reports.
//!
//! Nothing here knows whether the cluster under test runs as processes or in simulation: it is reached through
//! [`under_test::Backend`] alone.

pub mod bench;
pub mod chat;
pub mod check;
pub mod checker;
pub mod explore;
pub mod external;
pub mod fault;
pub mod history;
pub mod name;
pub mod passwords;
pub mod plan;
pub mod report;
pub mod result;
mod rss;
pub mod run;
pub mod schedule;
pub mod shrink;
pub mod stored;
pub mod system;
pub mod under_test;
mod units;
pub mod wilson;
pub mod workload;

pub use paxosctl_tables::fnv;
