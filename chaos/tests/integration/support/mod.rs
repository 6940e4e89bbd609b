//! Fixtures and generators that the integration tests share.

#[allow(dead_code)] // Reads are checked from the clients' side here.
#[path = "../../../../node/tests/support/audit.rs"]
pub mod audit;
pub mod judge;
pub mod plans;
pub mod random_described;
pub mod random_plans;
pub mod read;
pub mod smaller;
