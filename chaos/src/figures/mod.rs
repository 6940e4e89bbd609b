//! How quick judging is: made-up histories that are sound, read and judged as any other. What it comes to is data,
//! for whoever shows it.

pub(crate) mod claims;
mod linear;
pub(crate) mod store;
mod transactions;

pub use claims::{ClaimRun, claims};
pub use linear::{LinearRun, SET, linear};
pub use transactions::{TransactionsRun, transactions};
