//! The searches of paxosctl, which choose plans and learn from their results: [`explore`] looks for a failure, [`shrink`]
//! minimizes its plan, and [`explain`] looks for its cause. None of them runs a plan itself.
//!
//! **This crate is internal and offers no API.** Any item may change in any release.

pub mod explain;
pub mod explore;
mod report;
pub mod shrink;
